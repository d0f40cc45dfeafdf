//! Tells of tool calls and actions.

use std::collections::BTreeSet;

use quorate_proto::call_state::{CallNews, CallState};
use quorate_proto::tools::{CallAnswer, CallOutcome};
use quorate_proto::views::{CallEvent, Objection};
use quorate_views::Lenient;

use super::amendments::is_amendment;
use super::{ATTEMPTED, Builder, OpenClaim, POSSIBLY_TWICE, READ, RECEIPT, REFUSED_CALL, REPEATED_CALL};
use crate::story::calls::StepCalls;
use crate::story::entry::CALL;
use crate::story::{Act, Fact, LineKind, actions};
use crate::view::{Change, Event, EventKind, tool_calls};

const NO_OUTCOME: &str = " → unknown";

impl OpenClaim {
    pub(super) fn add_read(&mut self, call: &CallEvent) {
        let text = format!("{} → {}", tool_calls::text(call), tool_calls::outcome_text(call, false));
        self.entry.line_of(LineKind::Detail, READ, text);
    }

    /// Returns false if the try has no line for this call.
    fn add_outcome(&mut self, number: u64, outcome: &str, at: &str, executed_action: Option<u64>) -> bool {
        let start = format!("{number}. ");
        let is_begun = |fact: &Fact| matches!(fact, Fact::Line { label: CALL, text, .. } if text.starts_with(&start) && text.ends_with(NO_OUTCOME));
        let Some(position) = self.entry.facts.iter().position(is_begun) else { return false };
        if executed_action.is_some() && !self.actions.has_room() {
            self.entry.facts.remove(position);
        } else if let Fact::Line { text, kind, .. } = &mut self.entry.facts[position] {
            text.replace_range(text.len() - NO_OUTCOME.len().., &format!(" → {outcome}"));
            if let Some(headline) = self.headlines.remove(&number).filter(|_| executed_action.is_some()) {
                *kind = LineKind::Execution(format!("Executed: {headline} ({at})"));
            }
        }
        if let Some(action) = executed_action {
            self.actions.add_executed(action);
        }
        true
    }
}

impl Builder<'_> {
    fn calls_of(&mut self, step: &str) -> &mut StepCalls {
        self.calls.entry(step.to_owned()).or_default()
    }

    /// A record from before feature level 6 has only the message that the agent got.
    pub(super) fn add_refusal(&mut self, change: &Change, step: &str, call: &CallEvent) {
        let explained = change.events.iter().find_map(|event| {
            let EventKind::RefusalExplained(objection) = &event.kind else { return None };
            Some(tool_calls::refusal_text(call, &Objection::read_lenient(objection), self.wording.time))
        });
        let entry = &mut self.open_try(change, step).entry;
        if let Some(text) = explained {
            entry.facts.push(Fact::Warning { label: REFUSED_CALL, text });
            entry.line_of(LineKind::Bookkeeping, ATTEMPTED, tool_calls::text(call));
        } else {
            let text = format!("{}. {}", tool_calls::text(call), call.reason.as_deref().unwrap_or_default());
            entry.facts.push(Fact::Warning { label: REFUSED_CALL, text });
        }
    }

    pub(super) fn add_proposal(&mut self, change: &Change, step: &str, call: &CallEvent) {
        self.actions.displays.extend(call.action.zip(call.display.clone()));
        self.actions.keep_headline(call, self.wording.time);
        if !is_amendment(change) {
            let format = self.wording.time;
            let open = self.open_try(change, step);
            open.actions.propose(&mut open.entry, call, format);
        }
    }

    pub(super) fn add_call(&mut self, change: &Change, step: &str, call: &CallEvent) {
        self.calls_of(step).begin(call, CallState::Unknown);
        let allowed_by: Vec<_> = call.rule().overriders().map(self.wording.name).collect();
        let display = call.action.and_then(|action| self.actions.displays.get(&action).cloned());
        let format = self.wording.time;
        let open = self.open_try(change, step);
        if open.actions.has_room() {
            let headline = tool_calls::headline(&CallEvent { display, ..call.clone() }, format);
            open.headlines.extend(headline.map(|headline| (call.number(), headline)));
        }
        open.calls.push(call.number());
        open.has_called_tools = true;
        open.entry.line(CALL, format!("{}. {}{NO_OUTCOME}", call.number(), actions::call_text(call)));
        if !allowed_by.is_empty() {
            let people = allowed_by.join(" and ");
            open.entry.line(
                "Executed anyway",
                format!("The server had stopped call {}, and {people} allowed it.", call.number()),
            );
        }
    }

    pub(super) fn add_foreign_intent(&mut self, change: &Change, event: &Event, call: &CallEvent) {
        self.calls_of(event.step.as_deref().unwrap_or_default()).begin(call, CallState::Unknown);
        let text = format!("{}. {}{NO_OUTCOME}", call.number(), actions::call_text(call));
        self.push(change, event, Act::IntentFound, &change.by).line(CALL, text);
    }

    pub(super) fn add_executed_by_hand(&mut self, change: &Change, event: &Event, call: &CallEvent) {
        self.calls_of(event.step.as_deref().unwrap_or_default()).begin(call, CallState::ExecutedByHand);
        let text = format!("{}. {}", call.number(), actions::call_text(call));
        self.push(change, event, Act::ExecutedByHand, &change.by)
            .line(CALL, text)
            .said("Reference", call.result.as_deref());
    }

    pub(super) fn skip_action(&mut self, change: &Change, event: &Event, action: u64, tool: &str, note: &str) {
        let text = format!("action {action}, of {tool}");
        self.push(change, event, Act::ActionSkipped, &change.by).line("Skipped", text).said("Note", Some(note));
    }

    /// The outcome joins its call while that try is open. A later one is an act of its own.
    pub(super) fn end_call(&mut self, change: &Change, event: &Event, call: &CallEvent) {
        let step = event.step.as_deref().unwrap_or_default();
        let outcome = tool_calls::outcome_text(call, self.calls_of(step).has_success_rule(call.number()));
        let executed_action =
            self.calls_of(step).action(call.number()).filter(|_| call.outcome.get() == Some(CallOutcome::Done));
        self.actions.executed.extend(executed_action);
        let at = self.wording.moment(&change.at);
        if !self.tries.get_mut(step).is_some_and(|open| open.add_outcome(call.number(), &outcome, &at, executed_action))
        {
            let text = format!("{}. {} → {outcome}", call.number(), call.tool);
            self.push(change, event, Act::CallEnded, &change.by).line(CALL, text);
        }
        let outcome = call.outcome.get().unwrap_or(CallOutcome::Unknown);
        self.learn(step, call.number(), CallNews::Ended(outcome));
    }

    fn learn(&mut self, step: &str, number: u64, news: CallNews) {
        if self.calls_of(step).learn(number, news)
            && let Some(entry) = self.entries.last_mut()
        {
            let text = format!("Call {number} was retried after a person had said that it did not happen.");
            entry.facts.push(Fact::Warning { label: POSSIBLY_TWICE, text });
        }
    }

    pub(super) fn free_call(&mut self, change: &Change, event: &Event, call: &CallEvent) {
        self.learn(event.step.as_deref().unwrap_or_default(), call.number(), CallNews::Freed);
        let text = format!("{}, of {}", call.number(), call.tool);
        self.push(change, event, Act::CallFreed, &change.by)
            .line("Freed call", text)
            .said("Reason", call.reason.as_deref());
    }

    pub(super) fn repeat_call(&mut self, change: &Change, step: &str, call: &CallEvent) {
        let is_done = self.calls_of(step).is_done(call.number());
        let open = self.open_try(change, step);
        open.calls.extend(is_done.then_some(call.number()));
        let text = format!("The agent got the recorded result of call {}, of {}.", call.number(), call.tool);
        open.entry.line(REPEATED_CALL, text);
    }

    pub(super) fn reconcile_call(&mut self, change: &Change, event: &Event, call: &CallEvent) {
        let (act, answer, note) = match call.answer.get() {
            Some(CallAnswer::Happened) => (Act::CallReconciled, "It happened", "Reference"),
            Some(CallAnswer::NotHappened) => (Act::CallReconciled, "It did not happen", "Note"),
            Some(CallAnswer::Skip) => (Act::CallReconciled, "It did not happen, and is skipped", "Note"),
            _ if call.needs_second_person() => (Act::SecondEffect, "A second person must agree", "Reason"),
            Some(CallAnswer::Again) | None => (Act::SecondEffect, "It may be executed once more", "Reason"),
        };
        let step = event.step.as_deref().unwrap_or_default();
        let action = self.calls_of(step).action(call.number()).map(|action| format!(" (action {action})"));
        let text = format!("call {}, of {}{}", call.number(), call.tool, action.unwrap_or_default());
        self.push(change, event, act, &change.by).line(answer, text).said(note, call.note.as_deref());
        if call.answer.get() == Some(CallAnswer::Happened) {
            self.learn(step, call.number(), CallNews::Happened);
        } else if !call.needs_second_person() {
            self.learn(step, call.number(), CallNews::Freed);
        }
    }

    /// Notes in the entry of a completed step that the record has no successful call of this tool.
    pub(super) fn omit_call(&mut self, step: &str, tool: &str) {
        if let Some(done) = self.entries.iter_mut().rfind(|entry| entry.step.as_deref() == Some(step)) {
            let text = format!("The record has no successful call of {tool}.");
            done.facts.push(Fact::Warning { label: "The call was not executed", text });
        }
    }

    /// Adds the finally proposed actions to the entry of a completed step.
    pub(super) fn fix_actions(&mut self, step: &str, numbers: &[u64]) {
        if let Some(done) = self.entries.iter_mut().rfind(|entry| entry.step.as_deref() == Some(step)) {
            done.line_of(LineKind::Bookkeeping, "Final proposal", actions::numbers(numbers));
            // A step that has only read and proposed has had no effect.
            if self.calls.get(step).is_none_or(StepCalls::is_empty) {
                done.facts.retain(|fact| !matches!(fact, Fact::Warning { label: POSSIBLY_TWICE, .. }));
            }
        }
        self.actions.fixed.insert(step.to_owned(), numbers.to_vec());
    }

    /// Adds the actions that were never made, at the end of the run. Without the run's start, the story could miss a call, so it adds none.
    pub(super) fn add_not_executed(&mut self) {
        if self.entries.first().is_some_and(|entry| entry.act == Act::Started) {
            let called: BTreeSet<_> = self.calls.values().flat_map(StepCalls::called_actions).collect();
            self.add_consequence(LineKind::Main, "Not executed", actions::numbers(&self.actions.not_executed(&called)));
        }
    }

    pub(super) fn add_receipt(&mut self, change: &Change, step: &str, expires: &str) {
        let text = format!("valid until {} at the latest", self.wording.moment(expires));
        let open = self.open_try(change, step);
        if open.actions.has_room() {
            open.entry.line_of(LineKind::Detail, RECEIPT, text);
        }
    }
}
