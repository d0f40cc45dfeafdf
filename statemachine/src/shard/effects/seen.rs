//! An approval answers the question of a limit in advance, if its page has shown that question.
//!
//! For example, Kim reads that an invoice was paid once before, and approves it. If she may let a call go past that limit, the call can
//! bring its counter to 2. If a third run pays the invoice meanwhile, the counter has no room, and people are asked: that is news.

use std::fmt;

use agentprocess::StepIndex;
use quorate_proto::amount::Amount;
use quorate_proto::bindings::RunRules;
use quorate_proto::forecast::Demand;
use quorate_proto::share_name;
use serde::{Deserialize, Serialize};

use super::plan::Plan;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

/// One finding of a limit. Clients return it as a text, such as `1:0a1b2c3d4e5f6071:EUR:50480`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seen {
    pub(crate) action: u32,
    pub(crate) digest: String,
    pub(crate) extent: Extent,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Extent {
    NotJudged,
    /// What the counter has with this action. A restricted process does not tell it.
    UpTo {
        currency: String,
        total: Option<Amount>,
    },
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.action, self.digest)?;
        let Extent::UpTo { currency, total } = &self.extent else { return Ok(()) };
        write!(f, ":{currency}")?;
        total.map_or(Ok(()), |total| write!(f, ":{}", total.to_number().as_str()))
    }
}

impl Seen {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':');
        let action = parts.next()?.parse().ok()?;
        let digest = parts.next()?.to_owned();
        let extent = match (parts.next().map(str::to_owned), parts.next()) {
            (None, _) => Extent::NotJudged,
            (Some(currency), None) => Extent::UpTo { currency, total: None },
            (Some(currency), Some(total)) => Extent::UpTo { currency, total: Some(Amount::of_text(total)?) },
        };
        Some(Self { action, digest, extent })
    }
}

/// What one approver has accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Acceptance {
    /// The number of her work item.
    pub(crate) item: u32,
    /// Her identity id, and her other names.
    pub(crate) names: Vec<String>,
    pub(crate) seen: Seen,
}

/// All that one person has accepted of one action under one limit.
struct Approver {
    names: Vec<String>,
    extents: Vec<Extent>,
}

/// The people who have accepted that an action does not fit a limit.
#[derive(Default)]
pub(crate) struct LimitAcceptances {
    all: Vec<Approver>,
    /// Whether as many people have accepted as an answer to the question needs.
    is_enough: bool,
}

impl LimitAcceptances {
    /// Keeps the candidates whose approval still counts.
    pub(crate) fn of<'a>(
        facts: Facts<'_>,
        rules: &RunRules,
        plan: &Plan,
        candidates: impl Iterator<Item = &'a Acceptance>,
    ) -> Result<Self, Fatal> {
        let mut all = Vec::<Approver>::new();
        for Acceptance { item, names, seen } in candidates {
            if let Some((approval, _)) = plan.shown.get(item)
                && plan.items_of(*approval as StepIndex).next() == Some(*item)
                && facts.counts(*approval as StepIndex)?
            {
                match all.iter_mut().find(|known| share_name(&known.names, names.iter().map(String::as_str))) {
                    Some(known) => known.extents.push(seen.extent.clone()),
                    None => all.push(Approver { names: names.clone(), extents: vec![seen.extent.clone()] }),
                }
            }
        }
        let needed = if rules.controls.protected { 2 } else { 1 };
        // The last approvers have seen the most.
        let all = all.split_off(all.len().saturating_sub(needed));
        Ok(Self { is_enough: all.len() == needed, all })
    }

    pub(crate) fn is_enough(&self) -> bool {
        self.is_enough
    }

    pub(crate) fn has_not_judged(&self) -> bool {
        !self.all.is_empty() && self.all.iter().all(|approver| approver.extents.contains(&Extent::NotJudged))
    }

    /// How much the counter may hold by what all of them have seen.
    pub(crate) fn at_most(&self, demand: &Demand) -> Amount {
        let total = |extent: &Extent| match extent {
            Extent::UpTo { currency, total } if *currency == demand.counter.currency => total.unwrap_or(Amount::MAX),
            Extent::UpTo { .. } | Extent::NotJudged => demand.at_most,
        };
        let of_each = self.all.iter().filter_map(|approver| approver.extents.iter().map(total).max());
        of_each.min().unwrap_or_default().max(demand.at_most)
    }

    /// Returns the identity ids of the approvers.
    pub(crate) fn people(&self) -> impl Iterator<Item = &String> {
        self.all.iter().filter_map(|approver| approver.names.first())
    }

    /// The names of the only one, if it needs two.
    pub(crate) fn first_person(&self) -> Vec<String> {
        self.all.first().filter(|_| !self.is_enough).map_or_default(|approver| approver.names.clone())
    }
}
