//! The features that a seed turns on, and the pairs of them that have met.

use std::collections::BTreeSet;

use crate::dice::Dice;
use crate::report;

pub const TOPIC: &str = "pair";
/// Each pair must meet within this many seeds of the swarm.
pub const SEEDS_PER_MEETING_MAX: u64 = 200;

/// Each comment says when the feature has acted on an invoice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// An approver has corrected its amount or its account.
    Corrections,
    /// A person has skipped it, or has left it out.
    Skips,
    /// A person has recorded it as executed by hand, or has completed its step.
    ByHand,
    /// A limit has stopped it.
    Limits,
    /// Two limits have stopped it at once.
    SeveralLimits,
    /// Its approval has expired.
    Expiry,
    /// Its work item has waited while the manager had a deputy.
    Deputies,
    /// A rejection has sent its run back.
    Rework,
    /// Its run was cancelled.
    Cancellation,
    /// Its run was erased.
    Erasure,
    /// A restore has lost a change of its run.
    Restore,
    /// The agent has proposed it again in other words.
    Rewording,
    /// Its run has begun at the previous feature level.
    OldLevel,
    /// A person has decided about it in a protected process.
    Protected,
    /// Two tiers have approved it.
    SeveralTiers,
    /// The agent has proposed it for the second tool.
    SecondTool,
    /// The agent has proposed it on the second route.
    SecondRoute,
    /// The owner has changed `valid_for` while its run was open.
    OtherValidity,
    /// The agent has proposed it in two [instalments](super::order::Order::instalments).
    Instalments,
    /// The agent has proposed it under a [maximum](super::maximum).
    Maximum,
    /// The agent has chosen to pay it by card, which is a direct call.
    DirectCalls,
    /// The agent has proposed it in a list that two parallel branches pay.
    Branches,
}

const ALL: [Feature; 22] = [
    Feature::Corrections,
    Feature::Skips,
    Feature::ByHand,
    Feature::Limits,
    Feature::SeveralLimits,
    Feature::Expiry,
    Feature::Deputies,
    Feature::Rework,
    Feature::Cancellation,
    Feature::Erasure,
    Feature::Restore,
    Feature::Rewording,
    Feature::OldLevel,
    Feature::Protected,
    Feature::SeveralTiers,
    Feature::SecondTool,
    Feature::SecondRoute,
    Feature::OtherValidity,
    Feature::Instalments,
    Feature::Maximum,
    Feature::DirectCalls,
    Feature::Branches,
];

impl Feature {
    /// In percent. Those that several [rare states](crate::rare) need are on more often, and those that prevent one less often.
    fn chance(self) -> u64 {
        match self {
            Self::ByHand
            | Self::Limits
            | Self::SeveralLimits
            | Self::Cancellation
            | Self::SeveralTiers
            | Self::Restore => 75,
            Self::Corrections | Self::Skips | Self::Rework => 60,
            Self::Expiry
            | Self::Deputies
            | Self::Erasure
            | Self::Rewording
            | Self::OldLevel
            | Self::SecondTool
            | Self::SecondRoute
            | Self::OtherValidity
            | Self::Instalments => 50,
            Self::Protected | Self::Maximum | Self::DirectCalls | Self::Branches => 35,
        }
    }
}

/// One bit for each feature.
#[derive(Clone, Copy, Default)]
pub struct Features(u32);

impl Features {
    pub fn draw(dice: &mut Dice) -> Self {
        let mut features = Self::default();
        for feature in ALL.into_iter().filter(|feature| dice.percent(feature.chance())) {
            features.0 |= 1 << feature as u32;
        }
        features
    }

    pub fn has(self, feature: Feature) -> bool {
        self.0 & (1 << feature as u32) != 0
    }

    pub fn iter(self) -> impl Iterator<Item = Feature> {
        ALL.into_iter().filter(move |feature| self.has(*feature))
    }
}

impl std::fmt::Debug for Features {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// The names of all pairs, such as `Skips+Rework`.
pub fn pairs() -> Vec<String> {
    pairs_of(&ALL.into())
}

/// For the features that have acted on one invoice.
pub fn count_meetings(features: &BTreeSet<Feature>) {
    for pair in pairs_of(features) {
        report::count(TOPIC, &pair);
    }
}

fn pairs_of(features: &BTreeSet<Feature>) -> Vec<String> {
    let with_later = |first| features.range(first..).skip(1).map(move |second| format!("{first:?}+{second:?}"));
    features.iter().copied().flat_map(with_later).collect()
}
