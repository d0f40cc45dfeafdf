//! The actions of a run, or what a work item allows (ACTIONS, `docs/reference/profiles/actions.md`).

use std::collections::BTreeSet;
use std::fmt::Display;

use agentprocess::json::Object;
use quorate_proto::forecast::LimitFinding;
use quorate_proto::money::AmountRule;
use quorate_proto::showing::ValueKind;
use quorate_views::Fields as _;
pub use quorate_views::actions::{Action, Actions, BoundCall, Corrected, Definition, Name, Show};
pub use quorate_views::amendment::AttributedAmendment;
pub use quorate_views::objection::{Objection, ObjectionKind, Reason};
use serde::de::Error as _;

use super::exact_object;

/// Reads the view from the text that a server has sent.
pub fn read(json: &impl Display) -> serde_json::Result<Actions> {
    of(&exact_object(&mut serde_json::Deserializer::from_str(&json.to_string()))?)
}

/// Fails if any part does not fit, since a person would approve without seeing it.
pub fn of(stored: &Object) -> serde_json::Result<Actions> {
    let actions = Actions::read_fields(stored).map_err(serde_json::Error::custom)?;
    limit_findings(&actions)?;
    Ok(actions)
}

pub(crate) fn limit_findings(actions: &Actions) -> serde_json::Result<Vec<LimitFinding>> {
    actions.limits.iter().flatten().map(super::read).collect()
}

fn declared_amount(action: &Action) -> Option<AmountRule> {
    AmountRule::from_json(action.amount.as_ref()?)
}

/// The pointers of the arguments that have a title or are money.
pub(crate) fn shown_pointers(action: &Action) -> BTreeSet<&str> {
    let amount = action.amount.as_ref().and_then(|rule| rule.get(AmountRule::AT)?.as_str());
    action.show.keys().map(String::as_str).chain(amount).collect()
}

/// `None` for a kind that only a newer release knows.
pub(crate) fn kind_of(show: &Show) -> Option<ValueKind> {
    ValueKind::parse(show.kind.as_deref()?)
}

pub(crate) fn amount_at(action: &Action, pointer: &str) -> Option<AmountRule> {
    declared_amount(action).filter(|amount| amount.at == pointer).or_else(|| {
        let show = action.show.get(pointer)?;
        let Show { title, currency, minor_units, .. } = show.clone();
        quorate_proto::actions::Show {
            title,
            currency,
            minor_units: minor_units == Some(true),
            kind: kind_of(show),
            name: None,
        }
        .amount(pointer)
    })
}
