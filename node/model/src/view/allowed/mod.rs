//! What approving does, as a person reads it (ACTIONS). Pages, mail and commands all show an [`Allowed`].
//!
//! Its texts are ready to show: amounts have their currency, and invisible characters their code. No argument is cut or left out.

mod arguments;
mod builder;
mod correction;
mod diff;
mod headline;
mod history;
mod joined;
mod kinds;
mod limits;
mod mail;
mod place;
mod reasons;
mod rework;
mod row;
mod sums;
#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeSet;

use super::Actions;
use super::shown::AnyFormat;
use builder::Builder;

pub use correction::{Corrected, Input, InputKind, corrected_value};
pub use diff::{Change, Line, Span};
pub use headline::{Headline, Phrase};
pub use history::{headline_of, refusal_text, value_text};
pub use limits::{Findings, Warning};
pub use mail::{Link, Mail};
pub use row::{Argument, Name, View, is_long};
pub use sums::Sums;

pub const CANNOT_BE_UNDONE: &str = "Cannot be undone";
/// The tag of a call that a rework has added.
pub const NEW_TAG: &str = "New";
/// The tag of a call whose arguments a rework has changed.
pub const CHANGED_TAG: &str = "Changed";
/// Actions with more arguments do not share a table.
const COLUMNS_MAX: usize = 5;
/// A call that may be repeated more often has no useful sum.
const SUMMED_REPEATS_MAX: u32 = 100;

#[derive(Clone, Debug, Default)]
pub struct Allowed {
    /// The actions in their order, and then the calls that `tools` and `receipts` allow.
    pub calls: Vec<AllowedCall>,
    /// What the approval showed before a rework, and nothing has replaced.
    pub removed: Vec<AllowedCall>,
    /// The run's other actions that were begun.
    pub executed: Vec<AllowedCall>,
    pub left_out: Vec<AllowedCall>,
    /// A sentence for each of the run's first refused calls.
    pub attempts: Vec<String>,
    /// A sentence for each time that a person has left out or corrected.
    pub amendments: Vec<String>,
    pub sums: Sums,
    pub limits: Findings,
    /// Sentences about all calls.
    pub notes: Vec<String>,
    /// The number of actions, if the server has not sent them. Nobody can approve here then.
    pub too_large: Option<u64>,
    /// Each reason as the server has written it, and as people read it.
    reasons: Vec<(String, String)>,
    subject: Subject,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Subject {
    #[default]
    Approval,
    Question,
    Run,
}

/// An action, or a call that a rule of `tools` or `receipts` allows.
#[derive(Clone, Debug, Default)]
pub struct AllowedCall {
    /// The number of the action, or `None` if the call is no action.
    pub action: Option<u32>,
    /// The tool as `SERVER/TOOL`, or “Receipt”.
    pub tool: String,
    /// The call's title, such as “Grant access”.
    pub title: String,
    pub description: Option<String>,
    pub is_destructive: bool,
    /// Where the call is sent.
    pub destination: Option<String>,
    /// The owner's template of the headline.
    template: Option<String>,
    /// The actions whose results it uses.
    pub needs: Vec<u32>,
    /// The JSON of all arguments, with masked secrets. Two calls can have the same rows, but never the same JSON.
    pub exact: String,
    /// The id of the step that makes it.
    pub step: String,
    /// The state, as in [`Action::state`].
    pub state: String,
    /// A label with the call's state, or with what a rework has done to it.
    pub tag: Option<&'static str>,
    pub arguments: Vec<Argument>,
    /// The arguments that it had before a rework, and no longer has.
    pub dropped: Vec<Argument>,
    pub notes: Vec<String>,
    /// Why amounts are not shown as money.
    pub warnings: BTreeSet<String>,
    /// The start of the tool's answer.
    pub result: Option<String>,
    pub sums: Sums,
    /// Remarks for a summary that the values do not convey, such as “up to 5 times”.
    caveats: Vec<String>,
}

impl Allowed {
    /// What an open approval allows, or what a question is about. `format` has the titles of the process.
    pub fn of(actions: &Actions, format: AnyFormat<'_>) -> Self {
        let mut builder = Builder::new(actions, format);
        let subject = if actions.is_question { Subject::Question } else { Subject::Approval };
        let mut allowed =
            Self { too_large: actions.too_large, sums: Sums::new(format.locale()), subject, ..Self::default() };
        let mut replaced: Vec<_> = actions.replaced.iter().collect();
        for action in &actions.actions {
            let mut call = builder.action(action);
            if call.is_finished() {
                call.tag = Some(if action.state == "skipped" { "Skipped" } else { "Already executed" });
                let note = if actions.is_question {
                    "It is not executed again."
                } else {
                    "Approving does not execute it again."
                };
                call.notes.push(note.to_owned());
            } else {
                allowed.sums.add(&call.sums);
            }
            if actions.is_again && action.state == "open" {
                let is_new = action.is_new == Some(true);
                call.tag = call.tag.or(Some(if is_new { NEW_TAG } else { "As before" }));
                if let Some(old) = is_new.then(|| rework::take_replaced(action, &mut replaced)).flatten() {
                    let old = builder.action(old);
                    rework::compare(&mut call, old, &mut builder.budget.differ);
                }
            }
            allowed.calls.push(call);
        }
        for bound in &actions.calls {
            let call = builder.bound(bound);
            match bound.tool.as_ref().map_or(Some(1), |_| bound.count).filter(|count| *count <= SUMMED_REPEATS_MAX) {
                Some(count) => (0..count).for_each(|_| allowed.sums.add(&call.sums)),
                None => allowed.sums.add_as_unknown(&call.sums),
            }
            allowed.calls.push(call);
        }
        let removed = replaced.into_iter().filter(|old| !rework::was_begun(old));
        allowed.removed = removed.map(|old| AllowedCall { tag: Some("Removed"), ..builder.action(old) }).collect();
        allowed.executed = actions.executed.iter().map(|action| builder.action(action)).collect();
        allowed.attempts = history::attempts(actions, format);
        allowed.limits = Findings::of(actions, format);
        allowed.reasons =
            actions.reasons.iter().map(|it| (it.text.clone(), reasons::text(it, actions, format))).collect();
        if actions.actions.is_empty() && (actions.expects_actions || actions.is_again) {
            allowed.notes.push("No action is proposed.".to_owned());
        }
        allowed.add_amendments(actions, &mut builder, format);
        allowed.add_general_notes(actions);
        allowed
    }

    /// The actions of a run or of a decided approval, each with its state. The sums leave out those that will not be made.
    pub fn of_run(actions: &Actions, format: AnyFormat<'_>) -> Self {
        let mut builder = Builder::new(actions, format);
        let sums = Sums::new(format.locale());
        let mut allowed = Self { too_large: actions.too_large, sums, subject: Subject::Run, ..Self::default() };
        for action in &actions.actions {
            let call = AllowedCall { tag: Some(state_text(&action.state)), ..builder.action(action) };
            if !matches!(action.state.as_str(), "skipped" | "not_made" | "left_out") {
                allowed.sums.add(&call.sums);
            }
            allowed.calls.push(call);
        }
        allowed.add_amendments(actions, &mut builder, format);
        allowed.add_general_notes(actions);
        allowed
    }

    fn add_amendments(&mut self, actions: &Actions, builder: &mut Builder<'_>, format: AnyFormat<'_>) {
        self.left_out = actions.left_out.iter().map(|action| builder.action(action)).collect();
        self.amendments = actions.amendments.iter().map(|it| history::amendment(it, actions, format)).collect();
    }

    fn add_general_notes(&mut self, actions: &Actions) {
        for tool in &actions.unseen_tools {
            self.notes.push(format!("Afterwards, an agent can propose calls of {tool}. Those that pass its threshold are executed without another approval."));
        }
        if actions.test && !actions.actions.is_empty() {
            self.notes.push("This is a test run, so no action is executed.".to_owned());
        }
        if self.too_large.is_some() {
            self.notes.push("The calls are too large to show here.".to_owned());
        }
    }

    /// What stands above the calls.
    pub fn heading(&self) -> &'static str {
        match self.subject {
            Subject::Approval => "Approving does this",
            Subject::Question => "This is about these calls",
            Subject::Run => "Actions",
        }
    }

    /// Whether there is nothing to show, as in a process without rules for calls.
    pub fn is_empty(&self) -> bool {
        self.calls.is_empty() && self.notes.is_empty() && self.left_out.is_empty()
    }

    /// Whether a call that is still to be made cannot be undone, according to its tool.
    pub fn is_destructive(&self) -> bool {
        self.calls.iter().any(|call| call.is_destructive && !call.is_finished())
    }

    pub fn has_folded_value(&self) -> bool {
        self.rows().any(|row| row.is_folded)
    }

    /// A sentence for each source of the names that stand for ids.
    pub fn name_sources(&self) -> Vec<String> {
        let sources: BTreeSet<_> = self.rows().filter_map(|row| Some(&row.named.as_ref()?.source)).collect();
        sources.into_iter().map(|source| format!("Names come from {source}.")).collect()
    }

    /// The labels, if the calls fit into one table: several actions of one tool, with the same few short arguments.
    pub fn columns(&self) -> Option<Vec<&str>> {
        let [first, _, ..] = &self.calls[..] else { return None };
        let is_alike = |call: &AllowedCall| {
            let has_same_rows =
                call.arguments.iter().map(|row| &row.name).eq(first.arguments.iter().map(|row| &row.name));
            has_same_rows && call.tool == first.tool && call.action.is_some() && call.dropped.is_empty()
        };
        let is_narrow = (1..=COLUMNS_MAX).contains(&first.arguments.len());
        let is_table =
            is_narrow && self.calls.iter().all(is_alike) && !self.rows().any(|row| row.is_block() || row.is_folded);
        is_table.then(|| first.arguments.iter().map(|row| row.label.as_str()).collect())
    }

    fn rows(&self) -> impl Iterator<Item = &Argument> {
        self.calls.iter().flat_map(|call| &call.arguments)
    }

    /// Why the approval is needed. `of_gates` is the `neededBecause` of the work item, which repeats the reasons of actions in raw form.
    pub fn reasons(&self, of_gates: &[String]) -> Vec<String> {
        let others = of_gates.iter().filter(|text| self.reasons.iter().all(|(raw, _)| raw != *text));
        let mut all = Vec::new();
        for text in self.reasons.iter().map(|(_, text)| text).chain(others) {
            if !all.contains(text) {
                all.push(text.clone());
            }
        }
        all
    }
}

impl AllowedCall {
    /// False if it had no room for them, and shows its JSON.
    fn has_rows(&self) -> bool {
        self.arguments.iter().all(|row| !row.pointer.is_empty())
    }

    /// Whether it is never made again.
    fn is_finished(&self) -> bool {
        matches!(self.state.as_str(), "done" | "made_by_hand" | "skipped")
    }
}

fn state_text(state: &str) -> &'static str {
    match state {
        "proposed" => "Proposed",
        "open" => "Not executed yet",
        "running" => "Under way",
        "done" => "Done",
        "failed" => "Failed",
        "skipped" => "Skipped",
        "not_made" => "Not executed",
        "made_by_hand" => "Executed by hand",
        "left_out" => "Left out",
        "expired" => "Approval expired",
        _ => "Outcome unknown",
    }
}
