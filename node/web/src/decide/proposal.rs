//! What the page of an approval with actions has besides that of other decisions: a headline, controls, and what follows.

use std::collections::BTreeSet;

use agentprocess::StepKind;
use agentprocess::time::Span;
use quorate_model::bindings::is_for_pending_calls;
use quorate_model::sentence::{Consequence, after, exactly, list};
use quorate_model::view::Actions;
use quorate_proto::question::Answer;

use super::amend::{self, open_actions};
use super::approval::Approval;
use super::send::is_refusal;
use crate::actions::controls::{Controls, watched};
use crate::actions::{CallList, HeadlineHtml};
use crate::form::FormData;
use crate::item::run::{Item, Run};
use crate::item::take::DecisionEligibility;

#[expect(clippy::struct_excessive_bools, reason = "each chooses one text of the page")]
pub(super) struct Proposal {
    pub(super) headline: HeadlineHtml,
    /// Whether a gateway holds the call for its agent.
    pub(super) is_held: bool,
    pub(super) next_call: Option<CallList>,
    /// The shortest time for which the approval is valid.
    pub(super) valid_for: Option<String>,
    pub(super) after_approval: Consequence,
    pub(super) after_rejection: Option<Consequence>,
    /// Whether a value has made the approval necessary.
    pub(super) has_threshold: bool,
    pub(super) has_rework: bool,
    /// Whether leaving out an action sends the run back to an earlier approval.
    pub(super) goes_back: bool,
    pub(super) is_rejecting: bool,
}

impl Proposal {
    /// Builds the proposal, and gives the calls of `approval` their controls. `None` unless approving makes an action.
    pub(super) fn new(
        (run, item): (&Run, &Item),
        approval: &mut Approval,
        standing: &DecisionEligibility,
        posted: &FormData,
    ) -> Option<Self> {
        let StepKind::Approve { on_reject, .. } = &run.step(item).kind else { return None };
        let actions = &approval.actions;
        open_actions(actions).next()?;
        let calls = approval.allows.as_mut()?;
        calls.has_headline = true;
        if standing.can_decide {
            calls.controls = controls(run, actions, calls, standing, posted);
        }
        let process = &run.version.process;
        let spans = open_actions(actions).filter_map(|action| Span::parse(action.valid_for.as_deref()?));
        Some(Self {
            headline: calls.headline(),
            is_held: is_for_pending_calls(process),
            next_call: None,
            valid_for: spans.min_by_key(|span| span.0).map(exactly),
            after_approval: after_approval(run, item, actions),
            after_rejection: after(process, &run.titles, item.step, "rejected"),
            has_threshold: actions.reasons.iter().any(|reason| reason.pointer.is_some()),
            has_rework: on_reject.is_some(),
            goes_back: !actions.returns_to.is_empty(),
            is_rejecting: is_refusal(posted),
        })
    }
}

fn controls(
    run: &Run,
    actions: &Actions,
    calls: &CallList,
    standing: &DecisionEligibility,
    posted: &FormData,
) -> Controls {
    let mut offered: BTreeSet<_> = open_actions(actions).map(|action| action.action).collect();
    if offered.len() < 2 || !standing.offer.has(Answer::LeaveOut) {
        offered.clear();
    }
    Controls {
        unticked: if offered.is_empty() { BTreeSet::new() } else { amend::unticked(actions, posted) },
        watched: watched(&calls.allowed.calls, &offered),
        offered,
        can_correct: standing.offer.has(Answer::Correct),
        side_effect: side_effect(run, actions),
        editing: amend::editing(posted),
    }
}

/// What a correction, or leaving out an action, does to the approvals of others.
fn side_effect(run: &Run, actions: &Actions) -> Option<String> {
    let voided: Vec<_> = actions.voids.iter().map(|step| format!("“{}”", run.titles.step(step))).collect();
    let mut sentences = Vec::new();
    if !voided.is_empty() {
        sentences.push(format!("After a change, {} must approve again.", list(&voided)));
    }
    if actions.excludes_correctors {
        sentences.push("Somebody else must approve a value that you correct.".to_owned());
    } else if !actions.returns_to.is_empty() {
        sentences.push("Then it comes back to you.".to_owned());
    }
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

fn after_approval(run: &Run, item: &Item, actions: &Actions) -> Consequence {
    let process = &run.version.process;
    let next = run.step(item).next_targets().first().and_then(|target| process.steps.get(target.step()?));
    let name = after(process, &run.titles, item.step, "approved").map_or_default(|then| then.name);
    let is_executed_next = next.is_some_and(|next| open_actions(actions).any(|action| action.executed_in == next.id));
    let text = match next.map(|next| &next.kind) {
        Some(StepKind::Approve { .. }) => "Nothing runs yet. Next to approve:",
        _ if actions.test => "Next:",
        _ if is_executed_next && is_for_pending_calls(process) => {
            return Consequence { text: "Runs next. The agent gets the result.".to_owned(), name: String::new() };
        }
        _ if is_executed_next => "Runs as shown. Next:",
        _ => "Nothing runs yet. Next:",
    };
    Consequence { text: text.to_owned(), name }
}
