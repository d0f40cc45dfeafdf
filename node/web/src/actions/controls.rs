//! The controls with which an approver leaves out or corrects actions.

use std::collections::BTreeSet;

use askama::Template;
use quorate_model::view::allowed::{AllowedCall, Argument, Input, InputKind};

/// `actions.css` watches the ticks of so many actions that others need. The server checks all.
const WATCHED_MAX: usize = 6;

/// The default has no controls.
#[derive(Default)]
pub(crate) struct Controls {
    /// The actions that have a checkbox.
    pub(crate) offered: BTreeSet<u32>,
    pub(crate) unticked: BTreeSet<u32>,
    /// See [`watched`].
    pub(crate) watched: Vec<u32>,
    pub(crate) can_correct: bool,
    /// What a correction does to other approvals.
    pub(crate) side_effect: Option<String>,
    pub(crate) editing: Option<OpenCorrection>,
}

/// The correction that is open when the page loads.
pub(crate) struct OpenCorrection {
    /// See [`key`].
    pub(crate) key: String,
    /// What she has sent, if it was not accepted.
    pub(crate) typed: Option<String>,
}

#[derive(Template)]
#[template(path = "correction.html")]
pub(super) struct Correction<'a> {
    action: u32,
    key: String,
    argument: &'a Argument,
    input: &'a Input,
    side_effect: Option<&'a str>,
    typed: &'a str,
    is_open: bool,
    /// A list has only a button that asks for the field, so that 1,000 actions do not bring 1,000 fields.
    is_on_request: bool,
}

/// Names an argument in a form, such as `2/amount`.
fn key(action: u32, pointer: &str) -> String {
    format!("{action}{pointer}")
}

/// The action and the pointer in a [`key`].
pub(crate) fn parse_key(key: &str) -> Option<(u32, &str)> {
    let (action, pointer) = key.split_at(key.find('/')?);
    Some((action.parse().ok()?, pointer))
}

/// The first of the offered actions whose results others need.
pub(crate) fn watched(calls: &[AllowedCall], offered: &BTreeSet<u32>) -> Vec<u32> {
    let needed: BTreeSet<_> = calls.iter().flat_map(|call| &call.needs).collect();
    offered.iter().filter(|action| needed.contains(action)).take(WATCHED_MAX).copied().collect()
}

pub(super) struct ActionCheckbox {
    pub(super) action: u32,
    pub(super) is_ticked: bool,
    /// The CSS classes, such as `needs-0 needed-1`, with positions in [`Controls::watched`].
    pub(super) classes: String,
}

impl Controls {
    pub(super) fn tick(&self, call: &AllowedCall) -> Option<ActionCheckbox> {
        let action = call.action.filter(|action| self.offered.contains(action))?;
        let mut classes = Vec::new();
        for (position, needed) in self.watched.iter().enumerate() {
            classes.extend((*needed == action).then(|| format!("needed-{position}")));
            classes.extend(call.needs.contains(needed).then(|| format!("needs-{position}")));
        }
        Some(ActionCheckbox { action, is_ticked: !self.unticked.contains(&action), classes: classes.join(" ") })
    }

    pub(super) fn correction<'a>(
        &'a self,
        call: &AllowedCall,
        argument: &'a Argument,
        is_in_list: bool,
    ) -> Option<Correction<'a>> {
        let input = argument.input.as_ref().filter(|_| self.can_correct)?;
        let action = call.action?;
        let key = key(action, &input.pointer);
        let editing = self.editing.as_ref().filter(|editing| editing.key == key);
        Some(Correction {
            action,
            key,
            argument,
            input,
            side_effect: self.side_effect.as_deref(),
            typed: editing.and_then(|editing| editing.typed.as_deref()).unwrap_or(&input.typed),
            is_open: editing.is_some(),
            is_on_request: is_in_list && editing.is_none(),
        })
    }
}
