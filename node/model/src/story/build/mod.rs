//! Gives each event of a journal its place in the story.

mod amendments;
mod tool_calls;

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use quorate_proto::released_texts::{RELEASED_REASON, TAKEN_REASON};
use quorate_proto::views::{Assignee, Escalated, SentEvent};
use quorate_statemachine::replay::questions::notes;
use quorate_views::texts::MarkedNote;

use self::amendments::is_amendment;
use super::LineKind::{self, Bookkeeping, Detail, Main};
use super::actions::{self, RunActions, TryActions, WITHDRAWN};
use super::calls::StepCalls;
use super::{Act, Actor, Entry, Fact, Wording};
use crate::sentence::quantity;
use crate::view::{Change, Event, EventKind, Record, RunView};
use crate::view::{Comment, Evidence, report};

const SERVER: &str = "server";
const BLIND: &str = "people see the verdict of the check after the next decision";
const ONE_OF_SEVERAL: &str = "One of several";
const POSSIBLY_TWICE: &str = "Possibly done twice";
pub(super) const READ: &str = "Read";
pub(super) const REFUSED_CALL: &str = "Refused call";
pub(super) const ATTEMPTED: &str = "Attempted";
pub(super) const REPEATED_CALL: &str = "Not executed again";
pub(super) const RECEIPT: &str = "Receipt issued";
const ASSIGNED_TO: &str = "Assigned to";

pub(super) fn from_journal(changes: &[Change], wording: Wording<'_>) -> Vec<Entry> {
    let mut builder = Builder {
        wording,
        entries: Vec::new(),
        tries: BTreeMap::new(),
        lost: BTreeMap::new(),
        calls: BTreeMap::new(),
        actions: RunActions::default(),
        assignees: BTreeMap::new(),
    };
    for change in changes {
        let first = builder.entries.len();
        for event in &change.events {
            builder.add(change, event);
        }
        if let Some((entry, hash)) = builder.entries.get_mut(first).zip(change.snapshot.clone()) {
            entry.facts.push(Fact::Hash { label: "Hash of the data that this person saw", hash });
        }
    }
    for entry in builder.entries.iter_mut().filter(|entry| !entry.is_superseded && !entry.approved_actions.is_empty()) {
        if entry.approved_actions.iter().all(|action| builder.actions.executed.contains(action)) {
            entry.decision_lines.push("Executed exactly as approved".to_owned());
        }
    }
    builder.entries.extend(builder.tries.into_values().map(OpenClaim::into_entry));
    builder.entries.sort_by(|a, b| a.at.cmp(&b.at));
    builder.entries
}

/// The entries that the answer of `get_run` alone can tell.
pub(super) fn from_view(view: &RunView, wording: Wording<'_>) -> Vec<Entry> {
    let mut entries = vec![wording.entry(&view.run.started_at, None, Act::Started, &view.run.started_by)];
    let new = |at: &str, step: &str, act, by: &str| {
        let mut entry = wording.entry(at, Some(step), act, by);
        let is_agent_step = view.steps.iter().any(|known| known.id == step && known.kind == "agent");
        if let Some(by) = &mut entry.by {
            // A person can do an escalated step.
            by.is_agent = is_agent_step && by.name == by.id && !by.id.contains('@');
        }
        entry
    };
    for step in &view.data.steps {
        for (position, record) in step.history.iter().chain(&step.record).enumerate() {
            let mut entry = new(&record.at, &step.id, Act::of(record), &record.by);
            entry.is_superseded = position < step.history.len() && entry.act != Act::Rejected;
            entry.record(record, wording.time.titles());
            entries.push(entry);
        }
    }
    for item in &view.work_items {
        if let Some(returned) = item.handoff.as_ref().and_then(|handoff| handoff.returned.as_ref()) {
            let mut entry = wording.entry(&returned.at, Some(&item.step_id), Act::Returned, &returned.by);
            entry.said("Note", Some(&returned.note));
            entries.push(entry);
        }
        let Some(escalation) = &item.escalation else { continue };
        let mut entry;
        if let Some(work) = &escalation.candidate {
            entry = new(&work.at, &item.step_id, Act::Submitted, &work.by);
            entry.record(work, wording.time.titles()).check(escalation.check.get());
        } else {
            entry = new(&escalation.at, &item.step_id, Act::Escalated, &escalation.by);
            entry.said("Note", Some(&escalation.note));
        }
        entries.push(entry);
    }
    entries.sort_by(|a, b| a.at.cmp(&b.at));
    entries
}

impl Wording<'_> {
    fn entry(self, at: &str, step: Option<&str>, act: Act, by: &str) -> Entry {
        let by = (by != SERVER).then(|| Actor { id: by.to_owned(), name: (self.name)(by), is_agent: false });
        let step_title = step.map(|step| self.time.titles().step(step));
        Entry {
            at: at.to_owned(),
            step: step.map(str::to_owned),
            step_title,
            act,
            by,
            facts: Vec::new(),
            decision_lines: Vec::new(),
            approved_actions: Vec::new(),
            is_superseded: false,
        }
    }

    fn moment(self, at: &str) -> String {
        Timestamp::parse(at).map_or_else(|| at.to_owned(), |at| self.time.time(at))
    }
}

/// `quorate worker` begins each progress note with `[claim N]` or `[claim N since TIME]`, which tells people nothing.
fn without_claim_marker(note: &str) -> &str {
    let is_valid = |marked: &MarkedNote<'_>| {
        marked.count.is_some() && marked.since.is_none_or(|at| Timestamp::parse(at).is_some())
    };
    MarkedNote::read(note).filter(is_valid).map_or(note, |marked| marked.text)
}

/// A claim that has not ended.
struct OpenClaim {
    entry: Entry,
    /// When the step was claimed. Empty if the claim is older than the changes that were read.
    claimed: String,
    /// Agents repeat it with each renewal.
    progress: Option<String>,
    /// The last one, since each has the totals of the claim.
    report: String,
    has_called_tools: bool,
    /// The numbers of the calls that it has made, or knows to be done.
    calls: Vec<u64>,
    /// The headlines of its calls, by their number.
    headlines: BTreeMap<u64, String>,
    actions: TryActions,
}

impl OpenClaim {
    fn into_entry(mut self) -> Entry {
        self.actions.add_rest(&mut self.entry);
        self.entry.line("Agent’s report", self.report);
        self.entry
    }
}

struct Builder<'a> {
    wording: Wording<'a>,
    entries: Vec<Entry>,
    /// The current try of each step, by step id.
    tries: BTreeMap<String, OpenClaim>,
    /// The number of tries of the current attempt that may have left effects without a result, by step id.
    lost: BTreeMap<String, u64>,
    /// The tool calls of each step, by step id.
    calls: BTreeMap<String, StepCalls>,
    actions: RunActions,
    /// The name of the group or person that each open work item is assigned to, by step id.
    assignees: BTreeMap<String, String>,
}

impl Builder<'_> {
    #[expect(clippy::too_many_lines, reason = "it names each event")]
    fn add(&mut self, change: &Change, event: &Event) {
        let wording = self.wording;
        let step = event.step.as_deref().unwrap_or_default();
        let said = |builder: &mut Self, act, label, text: &str| {
            builder.push(change, event, act, &change.by).said(label, Some(text));
        };
        match &event.kind {
            EventKind::Started(started) => {
                let hash = Fact::Hash { label: "Hash of the process", hash: started.hash.clone() };
                self.push(change, event, Act::Started, &change.by).facts.push(hash);
            }
            EventKind::Reached { .. } => self.add_consequence(Bookkeeping, "Next", wording.time.titles().step(step)),
            EventKind::WorkItemOpened { assigned_to: to } => {
                self.assignees.insert(step.to_owned(), (wording.name)(to.name()));
                self.add_consequence(Bookkeeping, ASSIGNED_TO, (wording.name)(to.name()));
            }
            EventKind::Claimed { .. } => self.open_try(change, step).claimed = wording.moment(&change.at),
            EventKind::Renewed { progress, .. } => self.add_progress(change, step, progress.as_deref()),
            EventKind::Reported { report } => {
                if let Some(text) = Some(report::text(report)).filter(|text| !text.is_empty()) {
                    let open = self.open_try(change, step);
                    open.report = text;
                    open.has_called_tools |= !report.tools.is_empty();
                }
            }
            EventKind::Refused { issues } => _ = self.refused(change, event).line("Not accepted", issues.join("; ")),
            EventKind::CheckFailed { check, .. } => {
                let text = "a result failed this check".to_owned();
                self.refused(change, event).line("Not accepted", text).check(check.get());
            }
            EventKind::LeaseEnded => {
                self.open_try(change, step);
                self.end_try(change, step, Act::TimedOut, |_| {});
            }
            EventKind::GivenBack { note } => {
                self.open_try(change, step);
                self.end_try(change, step, Act::GivenBack, |entry| _ = entry.said("Note", note.as_deref()));
            }
            EventKind::ClaimEnded { holder, reason } => {
                self.conclude(change, event, Act::ClaimEnded, &change.by, |entry| {
                    entry.said("Reason", Some(reason)).line("Holder", holder.clone());
                });
            }
            EventKind::Escalated(escalated) => self.escalate(change, event, escalated),
            EventKind::Answered(answer) if answer.needs_second_person && answer.item.is_some() => {
                said(self, Act::AllowedFirst, "Note", answer.note.as_deref().unwrap_or_default());
            }
            EventKind::CallExecutedByHand(call) => self.add_executed_by_hand(change, event, call),
            EventKind::CheckEscalated { work, check, group, .. } => {
                self.conclude(change, event, Act::Submitted, &work.record.by, |entry| {
                    entry
                        .record(&work.record, wording.time.titles())
                        .check(check.get())
                        .line("Escalated by the check to", (wording.name)(group));
                });
            }
            EventKind::Completed(completed) => self.complete(change, event, &completed.record),
            EventKind::Rewound { steps } => {
                for step in steps {
                    self.supersede(step);
                }
                if is_amendment(change) {
                    self.void_approvals(steps);
                }
            }
            EventKind::Reassigned { assigned_before: from, assigned_to: to, reason } => {
                self.add_move(change, event, (from, to), reason);
            }
            EventKind::EventHeld(SentEvent { name, data }) => {
                self.push(change, event, Act::EventSent(name.clone()), &change.by).values(data);
            }
            EventKind::Overdue => _ = self.push(change, event, Act::Overdue, SERVER),
            EventKind::Ended { outcome, note } => {
                self.interrupt_all(change);
                self.push(change, event, Act::Ended(outcome.clone()), SERVER).said("Note", note.as_deref());
                self.add_not_executed();
            }
            EventKind::Cancelled { note } => {
                self.interrupt_all(change);
                said(self, Act::Cancelled, "Reason", note.as_deref().unwrap_or_default());
                self.add_not_executed();
            }
            EventKind::Returned { note } => {
                self.actions.shown.remove(step);
                said(self, Act::Returned, "Note", note);
            }
            EventKind::HoldSet { reason } => said(self, Act::HoldSet, "Reason", reason),
            EventKind::HoldReleased { reason } => said(self, Act::HoldReleased, "Reason", reason),
            EventKind::StopRequested { reason } => said(self, Act::StopRequested, "Reason", reason),
            EventKind::ReaderRemoved { reader, .. } => said(self, Act::ReaderRemoved, "Reader", reader),
            EventKind::StopDeclined { reason } => said(self, Act::StopDeclined, "Reason", reason),
            EventKind::Restored { summary, undone } => {
                self.push(change, event, Act::Restored, SERVER).restore(summary, undone);
            }
            EventKind::Confirmed { note } => said(self, Act::Confirmed, "Note", note),
            EventKind::Paused { until } => self.add_consequence(Main, "Paused until", wording.moment(until)),
            EventKind::Blocked { lacking } => {
                let approvals: Vec<_> = lacking.iter().map(|approval| wording.time.titles().step(approval)).collect();
                self.push(change, event, Act::Blocked, SERVER).line("Its gate needs", approvals.join(", "));
            }
            EventKind::CallBegun(call) if call.rule().foreign_intent_at.is_present() => {
                self.add_foreign_intent(change, event, call);
            }
            EventKind::CallBegun(call) => self.add_call(change, step, call),
            EventKind::CallEnded(call) => self.end_call(change, event, call),
            EventKind::ToolRead(call) => self.open_try(change, step).add_read(call),
            EventKind::CallRefused(call) => self.add_refusal(change, step, call),
            EventKind::CallRepeated(call) => self.repeat_call(change, step, call),
            EventKind::CallReconciled(call) => self.reconcile_call(change, event, call),
            EventKind::CallOmitted { tool } => self.omit_call(step, tool),
            EventKind::ReceiptIssued { expires_at } => self.add_receipt(change, step, expires_at),
            EventKind::CallFreed(call) => self.free_call(change, event, call),
            EventKind::ActionProposed { call, .. } => self.add_proposal(change, step, call),
            EventKind::ActionsAmended(amendment) => self.amend(change, event, amendment),
            EventKind::ActionSkipped { action, tool, note } => self.skip_action(change, event, *action, tool, note),
            EventKind::ActionsWithdrawn { actions } => {
                self.open_try(change, step).entry.line(WITHDRAWN, actions::numbers(actions));
            }
            EventKind::ActionsFixed { actions } => self.fix_actions(step, actions),
            EventKind::CallsShown { actions, .. } => {
                let is_question = change
                    .events
                    .iter()
                    .any(|other| other.step == event.step && matches!(other.kind, EventKind::Escalated(_)));
                let (kind, label) = if is_question { (Main, "About") } else { (Bookkeeping, "Shown for approval") };
                self.add_consequence(kind, label, actions::numbers(actions));
                self.actions.shown.insert(step.to_owned(), actions.clone());
                self.actions.undecided.insert(step.to_owned(), actions.clone());
            }
            EventKind::Commented(comment) => self.add_comment(change, event, comment),
            EventKind::OneOfSeveral { count } => self.add_consequence(Main, ONE_OF_SEVERAL, format!("{count} at once")),
            EventKind::VerdictHidden => self.add_consequence(Main, "Blind sample", BLIND.to_owned()),
            EventKind::Other => _ = self.push(change, event, Act::Unknown(event.what.clone()), &change.by),
            // The events around these tell all about them.
            EventKind::Passed
            | EventKind::Answered(_)
            | EventKind::ApprovalsVoided { .. }
            | EventKind::ToolDescribed { .. }
            | EventKind::RefusalExplained(_)
            | EventKind::Joined
            | EventKind::CheckStarted
            | EventKind::CheckEnded
            | EventKind::RuleHeld { .. }
            | EventKind::SampleEnded
            | EventKind::TokensUsed { .. }
            | EventKind::PauseEnded => {}
        }
    }

    fn push(&mut self, change: &Change, event: &Event, act: Act, by: &str) -> &mut Entry {
        let position = self.entries.len();
        self.entries.push(self.wording.entry(&change.at, event.step.as_deref(), act, by));
        &mut self.entries[position]
    }

    fn add_consequence(&mut self, kind: LineKind, label: &'static str, text: String) {
        if let Some(cause) = self.entries.last_mut() {
            cause.line_of(kind, label, text);
        }
    }

    fn open_try(&mut self, change: &Change, step: &str) -> &mut OpenClaim {
        self.tries.entry(step.to_owned()).or_insert_with(|| {
            let mut entry = self.wording.entry(&change.at, Some(step), Act::Claimed, &change.by);
            entry.by = entry.by.map(|by| Actor { is_agent: true, ..by });
            OpenClaim {
                entry,
                claimed: String::new(),
                progress: None,
                report: String::new(),
                has_called_tools: false,
                calls: Vec::new(),
                headlines: BTreeMap::new(),
                actions: TryActions::default(),
            }
        })
    }

    fn add_progress(&mut self, change: &Change, step: &str, progress: Option<&str>) {
        let label = format!("Progress, {}", self.wording.moment(&change.at));
        let open = self.open_try(change, step);
        if progress.is_some() && open.progress.as_deref() != progress {
            open.entry.said(&label, progress.map(without_claim_marker));
            open.progress = progress.map(str::to_owned);
        }
    }

    fn add_move(&mut self, change: &Change, event: &Event, (from, to): (&Assignee, &Assignee), reason: &str) {
        let wording = self.wording;
        let moved = format!("from {} to {}", (wording.name)(from.name()), (wording.name)(to.name()));
        let (act, reason) = match reason {
            TAKEN_REASON => (Act::Taken, None),
            RELEASED_REASON => (Act::Released, None),
            typed => (Act::Reassigned, Some(typed)),
        };
        if act == Act::Reassigned {
            self.assignees.extend(event.step.clone().map(|step| (step, (wording.name)(to.name()))));
        }
        self.push(change, event, act, &change.by).line("Moved", moved).said("Reason", reason);
    }

    fn add_comment(&mut self, change: &Change, event: &Event, comment: &Comment) {
        let asked = comment.to.as_deref().map(self.wording.name);
        let entry = self.push(change, event, if asked.is_some() { Act::Asked } else { Act::Commented }, &change.by);
        entry.said(&asked.map_or_else(|| "Text".to_owned(), |name| format!("To {name}")), Some(&comment.text));
        entry.facts.extend(comment.file.clone().map(|file| {
            Fact::Evidence(vec![Evidence {
                kind: "file".to_owned(),
                reference: file.id,
                url: None,
                sha256: Some(file.sha256),
            }])
        }));
    }

    /// The entry for refused work: the open try of an agent, or a new one for a person.
    fn refused(&mut self, change: &Change, event: &Event) -> &mut Entry {
        match event.step.as_deref().filter(|step| self.tries.contains_key(*step)) {
            Some(step) => &mut self.open_try(change, step).entry,
            None => self.push(change, event, Act::NotAccepted, &change.by),
        }
    }

    /// Does nothing if the step has no open try.
    fn end_try(&mut self, change: &Change, step: &str, act: Act, add_facts: impl FnOnce(&mut Entry)) {
        let Some(mut open) = self.tries.remove(step) else { return };
        // An agent that gives up by itself can say what it has done.
        let gave_up = matches!(act, Act::GivenBack | Act::Escalated);
        let may_have_acted =
            if gave_up { open.progress.is_some() || open.has_called_tools } else { act.is_unfinished_try() };
        if may_have_acted {
            *self.lost.entry(step.to_owned()).or_default() += 1;
        }
        add_facts(&mut open.entry);
        open.entry.line_of(Bookkeeping, "Claimed", std::mem::take(&mut open.claimed));
        self.entries.push(Entry { at: change.at.clone(), act, ..open.into_entry() });
    }

    /// An act of the holder ends its try. An act of somebody else interrupts the try, and gets an entry of its own.
    fn conclude(&mut self, change: &Change, event: &Event, act: Act, by: &str, add_facts: impl FnOnce(&mut Entry)) {
        let step = event.step.as_deref().unwrap_or_default();
        if self.tries.get(step).and_then(|open| open.entry.by.as_ref()).is_some_and(|holder| holder.id == by) {
            self.end_try(change, step, act, add_facts);
        } else {
            self.end_try(change, step, Act::Interrupted, |_| {});
            add_facts(self.push(change, event, act, by));
        }
    }

    fn escalate(&mut self, change: &Change, event: &Event, escalated: &Escalated) {
        let Escalated { note, group, question, action, .. } = escalated;
        let stops_action = if question.is_present() { action.is_some() } else { notes::stops_action(note) };
        let group = (self.wording.name)(group);
        let open = self.tries.get_mut(event.step.as_deref().unwrap_or_default());
        if let Some(open) = open.filter(|_| stops_action) {
            // Only its recorded calls count as effects.
            open.progress = None;
        }
        self.conclude(change, event, Act::Escalated, &change.by, |entry| {
            entry.said("Note", Some(note)).line_of(Bookkeeping, ASSIGNED_TO, group);
        });
    }

    fn complete(&mut self, change: &Change, event: &Event, record: &Record) {
        let step = event.step.as_deref().unwrap_or_default();
        self.supersede(step);
        let titles = self.wording.time.titles();
        let seen = self.tries.get(step).map_or(&[][..], |open| &open.calls);
        let is_ruled_out = self.calls.get(step).is_some_and(|calls| calls.rule_out_a_second_effect(seen));
        let warning = self.lost.remove(step).filter(|_| !is_ruled_out).map(|count| Fact::Warning {
            label: POSSIBLY_TWICE,
            text: format!("{} ended without a result.", quantity(count, "earlier claim")),
        });
        let shown = actions::numbers(&self.actions.shown.remove(step).unwrap_or_default());
        self.conclude(change, event, Act::of(record), &record.by, |entry| {
            entry.line_of(Detail, "Decided about", shown).record(record, titles).facts.extend(warning);
        });
        self.describe_decision(step);
    }

    /// Adds the actions and the assignee to the last entry, if that is an approval or a rejection.
    fn describe_decision(&mut self, step: &str) {
        let actions = self.actions.undecided.remove(step).unwrap_or_default();
        let assignee = self.assignees.remove(step);
        let Some(entry) = self.entries.last_mut().filter(|entry| matches!(entry.act, Act::Approved | Act::Rejected))
        else {
            return;
        };
        let verb = if entry.act == Act::Approved { "Approved" } else { "Rejected" };
        entry.decision_lines.extend(assignee.map(|name| format!("{ASSIGNED_TO}: {name}")));
        entry.decision_lines.extend(self.actions.names(&actions).iter().map(|name| format!("{verb}: {name}")));
        if entry.act == Act::Approved {
            entry.approved_actions = actions;
        }
    }

    fn interrupt_all(&mut self, change: &Change) {
        while let Some(step) = self.tries.keys().next().cloned() {
            self.end_try(change, &step, Act::Interrupted, |_| {});
        }
    }

    fn supersede(&mut self, step: &str) {
        self.actions.fixed.remove(step);
        let mut results = self.entries.iter_mut().filter(|entry| matches!(entry.act, Act::Done | Act::Approved));
        if let Some(last) = results.rfind(|entry| entry.step.as_deref() == Some(step)) {
            last.is_superseded = true;
        }
    }
}
