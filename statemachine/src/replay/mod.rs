//! All that only the entries and rows of earlier releases need. **This module is frozen**: it must compute what those releases did.
//!
//! The log and the backups hold commands, not their results. So an old entry must be applied by the rules of its time. For example,
//! level 7 demands one more intent record before an action. An entry of level 6 lacks it, and the present rule would refuse a payment
//! that has happened. Such entries keep arriving: a restore replays them, and a follower can have some from before its upgrade.
//!
//! [`rules`] names each rule that a release has added or replaced, with its level. Other modules ask [`Rule::applies`], and know no
//! numbers (`scripts/purity`). Only `apply` needs to ask: a node answers no query from a group below
//! [`FeatureLevels::SERVED`](quorate_proto::FeatureLevels::SERVED). Prefer a new command or field to a new rule, since no old entry has it.

pub mod backfill;
pub(crate) mod level_4;
pub(crate) mod level_6;
pub(crate) mod level_7;
mod migrations;
mod old_calls;
pub mod questions;
pub mod reindex;
mod rules;

use quorate_proto::reading::ReadingRules;

pub use self::migrations::{migrate, raise_catalog, raise_shard, restore_warning};
pub use self::rules::*;
use crate::store::{Fatal, Read};
use crate::{catalog, shard};

/// A rule that holds for a group from a feature level on.
#[derive(Clone, Copy)]
pub struct Rule {
    level: u32,
    level_of_group: fn(&dyn Read) -> Result<u32, Fatal>,
}

impl Rule {
    const fn of_shards(level: u32) -> Self {
        Self { level, level_of_group: shard::read::feature_level }
    }

    const fn of_catalog(level: u32) -> Self {
        Self { level, level_of_group: catalog::read::feature_level }
    }

    pub fn applies(self, store: &dyn Read) -> Result<bool, Fatal> {
        Ok((self.level_of_group)(store)? >= self.level)
    }

    /// The first level with this rule.
    pub const fn level(self) -> u32 {
        self.level
    }
}

/// The feature level of a shard, for code that reads no store.
#[derive(Clone, Copy)]
pub(crate) struct Level(u32);

impl Level {
    #[cfg(test)]
    pub(crate) const NEWEST: Self = Self(quorate_proto::FeatureLevels::SERVED.newest);

    pub(crate) fn of(store: &dyn Read) -> Result<Self, Fatal> {
        shard::read::feature_level(store).map(Self)
    }

    pub(crate) fn has(self, rule: Rule) -> bool {
        self.0 >= rule.level
    }
}

/// How this shard reads the arguments of calls.
pub(crate) fn reading_rules(store: &dyn Read) -> Result<ReadingRules, Fatal> {
    Ok(if MONEY.applies(store)? { ReadingRules::Declared } else { ReadingRules::Literal })
}
