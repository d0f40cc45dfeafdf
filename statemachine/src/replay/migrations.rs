//! Raises a group to a higher feature level, and starts the backfills that its older rows need.

use quorate_proto::{FeatureLevels, GroupId, codec};

use super::{
    CLOSED_BINDINGS, NOTIFICATION_DIGESTS, OUTCOMES, RECOUNTS, Rule, SEARCH_TERMS, backfill, level_7, reindex,
};
use crate::catalog;
use crate::shard::keys::Key;
use crate::shard::limits::recount;
use crate::shard::{Definitions, read};
use crate::store::{Fatal, Store};

/// The first level whose bindings say which steps write to other systems.
const TOOL_RULES_LEVEL: u32 = 4;

/// Raises the catalog to the level of an entry. The first entry sets the level of a new cluster.
pub fn raise_catalog(store: &mut dyn Store, level: u32) -> Result<(), Fatal> {
    let before = catalog::read::feature_level(store)?;
    if level > before {
        store.put(catalog::keys::Key::FeatureLevel.encode(), codec::encode(&level));
        if before < CLOSED_BINDINGS.level && CLOSED_BINDINGS.level <= level {
            level_7::close_bindings(store)?;
        }
    }
    Ok(())
}

/// Raises a shard to the level of an entry. It never goes back: a new leader may not know yet that the cluster's level was raised.
pub fn raise_shard(store: &mut dyn Store, level: u32) -> Result<(), Fatal> {
    let before = match store.cache().and_then(|cache| cache.feature_level) {
        Some(before) => before,
        None => read::feature_level(store)?,
    };
    if level > before {
        store.put(Key::FeatureLevel.encode(), codec::encode(&level));
        let begins = |rule: Rule| before < rule.level && rule.level <= level;
        if begins(NOTIFICATION_DIGESTS) {
            start_digests(store)?;
        }
        if begins(SEARCH_TERMS) {
            reindex::start(store)?;
        }
        if begins(OUTCOMES) {
            backfill::start(store)?;
        }
        if begins(RECOUNTS) {
            recount::after_upgrade(store)?;
        }
    }
    if let Some(cache) = store.cache() {
        cache.feature_level = Some(level.max(before));
    }
    Ok(())
}

/// Notifications that wait keep their ids. The restore of an earlier release has stored this row already.
fn start_digests(store: &mut dyn Store) -> Result<(), Fatal> {
    let (key, next) = (Key::OutboxDigestsFrom.encode(), read::counter(store, &Key::OutboxNext)?);
    if next > 0 && store.get(&key)?.is_none() {
        store.put(key, codec::encode(&next));
    }
    Ok(())
}

/// Raises the state of a stopped group to the lowest served level, and does one part of its backfills. Returns whether more parts follow.
/// Unlike an entry, it fires no timer and leaves the group's clock alone.
pub fn migrate(store: &mut dyn Store, group: GroupId, definitions: &Definitions) -> Result<bool, Fatal> {
    if group == GroupId::Catalog {
        raise_catalog(store, FeatureLevels::SERVED.oldest)?;
        return Ok(false);
    }
    raise_shard(store, FeatureLevels::SERVED.oldest)?;
    let at = read::clock(store)?;
    let more_runs = reindex::advance(store)?;
    let more_calls = backfill::advance(store, definitions, at)?;
    Ok(more_runs || more_calls)
}

/// What a restore or a recovery cannot do for data that were stored at this level. A state without entries has level 0.
pub fn restore_warning(level: u32) -> Option<&'static str> {
    (1..TOOL_RULES_LEVEL).contains(&level).then_some(
        "These data are from a release up to 0.2.0, and do not say which steps write to other systems. SO NO STEP WAITS: keep \
         your agents stopped until you have checked the open runs.",
    )
}
