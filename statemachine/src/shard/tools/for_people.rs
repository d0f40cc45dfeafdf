//! Shows calls to the people who settle them, or who decide whether a step is done again. Since feature level 5.

use std::cmp::Reverse;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{StepIndex, StepKind};
use quorate_proto::bindings::RunRules;
use quorate_proto::call_state::CallState;
use quorate_proto::tools::{CallAnswer, CallOutcome, ToolRules};
use quorate_proto::{Caller, RunId, WorkKey};

use super::calls::{CallKind, CallRow, Calls};
use super::masking::Secrets;
use super::{conceal, unsettled, view};
use crate::shard::actions::plan::ActionRow;
use crate::shard::questions::pending::PendingQuestion;
use crate::shard::questions::respondent::Respondent;
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::gates::Facts;
use crate::shard::run::head::Head;
use crate::shard::run::rework::steps_to_rewind;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// In the answer about one run.
const CALLS_MAX: usize = 100;

/// The unsettled calls of a run, and then its latest ones. `only` is the step id and the number of one call.
pub(crate) fn of_run(
    store: &dyn Read,
    definitions: &Definitions,
    (org, run): (&str, RunId),
    only: Option<&(String, u32)>,
    reader: Option<&Caller>,
    at: Timestamp,
) -> Result<Option<Object>, Fatal> {
    let Some(head) = read::head(store, org, run)? else { return Ok(None) };
    let mut steps = unsettled::calls_of_run(store, &head)?;
    let context = Context::new(store, definitions, head, at)?;
    let Change { head, journal, definition, .. } = &context.change;
    for calls in steps.iter_mut().filter(|calls| !calls.has_details) {
        calls.add_details(journal, &head.steps[calls.position as StepIndex])?;
    }
    let mut past = Vec::new();
    for calls in &steps {
        let (until, limit) = only.map_or((calls.offset, CALLS_MAX), |(_, number)| (*number, 1));
        past.extend(calls.past(store, until, limit)?);
    }
    let unread = steps.iter().map(|calls| calls.offset as usize).sum::<usize>()
        - past.iter().map(|calls| calls.rows.len()).sum::<usize>();
    let mut found = Vec::new();
    for calls in steps.iter().chain(&past) {
        let id = &definition.process.steps[calls.position as StepIndex].id;
        for (number, row) in calls.numbered() {
            if only.map_or(row.details.kind != CallKind::Read, |(step, call)| step == id && *call == number) {
                found.push((calls.position, number, row));
            }
        }
    }
    found.sort_by_key(|(.., row)| Reverse((row.details.is_unsettled, row.begun)));
    let shown =
        found.iter().take(CALLS_MAX).map(|(position, number, row)| context.show(*position, *number, row, reader));
    let mut fields = Object::new();
    fields.set("process", head.process.as_str()).set("calls", shown.collect::<Result<Vec<_>, _>>()?);
    let omitted = if only.is_some() { 0 } else { found.len().saturating_sub(CALLS_MAX) + unread };
    fields.set("omitted", omitted as u64);
    Ok(Some(fields))
}

/// The unsettled calls at a place of their index.
pub(crate) fn at_place(
    store: &dyn Read,
    definitions: &Definitions,
    head: &Head,
    place: WorkKey,
    at: Timestamp,
) -> Result<Vec<Value>, Fatal> {
    let context = Context::new(store, definitions, head.clone(), at)?;
    let calls = Calls::of_step(store, place.run, place.position)?;
    let rows = calls.numbered().filter(|(_, row)| row.details.is_unsettled && row.details.at == place.since);
    rows.take(CALLS_MAX).map(|(number, row)| context.show(place.position, number, row, None)).collect()
}

/// For a change in a timeline.
pub(crate) fn add_displays(rules: &ToolRules, change: &mut Object) {
    let Some(Value::Array(events)) = change.get_mut("events") else { return };
    for event in events {
        if let Value::Object(event) = event {
            add_display(rules, event);
        }
    }
}

/// Adds how the present rule shows the arguments of a call. Signed exports lack it, since it changes with the bindings.
pub(crate) fn add_display(rules: &ToolRules, call: &mut Object) {
    let text = |name| call.get(name).and_then(Value::as_str);
    let Some((step, tool)) = text("step").zip(text("tool")) else { return };
    let Some(bound) = rules.proposal(step, tool).filter(|_| call.get("arguments").is_some()) else { return };
    let mut display = Object::new();
    display.set("show", bound.action.show_json()).set("headline", bound.action.headline.clone());
    if let Some(amount) = &bound.action.amount {
        display.set("amount", amount.to_json());
    }
    call.set("display", display);
}

struct Context<'a> {
    /// It is only read.
    change: Change<'a>,
    rules: RunRules,
    secrets: Secrets,
    /// The id of each open approval, with the steps that its rejection would rewind.
    reworks: Vec<(String, Vec<u32>)>,
}

impl<'a> Context<'a> {
    fn new(store: &'a dyn Read, definitions: &Definitions, head: Head, at: Timestamp) -> Result<Self, Fatal> {
        let rules = rules::get(store, &head.org, &head.process)?;
        let secrets = Secrets::of_run(store, head.run)?;
        let change = Change::open(store, definitions, head, at)?;
        let mut reworks = Vec::new();
        for (index, step) in change.process().steps.iter().enumerate() {
            if let StepKind::Approve { on_reject: Some(target), .. } = step.kind
                && change.head.steps[index].item.is_some()
            {
                reworks.push((step.id.clone(), steps_to_rewind(&change, index, target)?));
            }
        }
        Ok(Self { change, rules, secrets, reworks })
    }

    fn show(&self, position: u32, number: u32, row: &CallRow, reader: Option<&Caller>) -> Result<Value, Fatal> {
        let Change { head, journal, definition, .. } = &self.change;
        let step = definition.process.steps[position as StepIndex].id.as_str();
        let is_running = !row.is_freed() && row.is_running(&head.steps[position as StepIndex]);
        let mut fields = Object::new();
        view::add_details(&mut fields, &view::event_at(journal, row.begun)?);
        let success = fields.get("rule").and_then(Value::as_object).and_then(|rule| rule.get("success"));
        let outcome = match row.outcome() {
            _ if is_running => "running",
            _ if row.state() == CallState::MadeByHand => "made_by_hand",
            CallOutcome::Done if row.settled_in().is_some() => "happened",
            CallOutcome::Done if success.is_none() => "answered",
            other @ (CallOutcome::Done | CallOutcome::Failed | CallOutcome::Unknown | CallOutcome::NotMade) => {
                other.as_str()
            }
        };
        fields.remove("rule");
        fields.set("run", head.run.to_string()).set("process", head.process.as_str()).set("step", step);
        fields.set("at", row.details.at.to_string()).set("outcome", outcome);
        if let Some(revision) = row.recorded() {
            fields.set("result", conceal::shortened(view::result(journal, revision)?).text);
        }
        fields.set("unsettled", row.details.is_unsettled).set("freed", row.is_freed());
        let is_possible = |answer: &CallAnswer| !is_running && unsettled::check_answer(head, row, *answer).is_ok();
        let answers = [CallAnswer::Happened, CallAnswer::NotHappened, CallAnswer::Again, CallAnswer::Skip];
        let answers: Vec<_> = answers.into_iter().filter(is_possible).collect();
        fields.set("answers", answers.iter().map(|answer| answer.as_str().into()).collect::<Vec<Value>>());
        if let Some(reader) = reader.filter(|_| !answers.is_empty()) {
            let pending = PendingQuestion::of_call(position as StepIndex, number, row);
            fields.set("refused", self.refused(&pending, &answers, reader)?);
        }
        fields.set("againAskedBy", row.details.asked_by.first().filter(|_| !row.is_freed()).map(String::as_str));
        let action = row.details.action.map(|number| ActionRow::of(Facts::of(&self.change), number)).transpose()?;
        let is_skipped = !row.counts() && action.is_some_and(|action| action.is_skipped);
        fields.set("onRepeat", if is_skipped { "skipped" } else { self.on_repeat(step, row) });
        let approvals = self.reworks.iter().filter(|(_, steps)| steps.contains(&position));
        fields.set("reworkedBy", approvals.map(|(id, _)| id.as_str().into()).collect::<Vec<Value>>());
        self.secrets.hide(&mut fields);
        Ok(fields.into())
    }

    /// Those of the answers that the reader may not give, each with the reason.
    fn refused(&self, pending: &PendingQuestion, answers: &[CallAnswer], reader: &Caller) -> Result<Object, Fatal> {
        let respondent = Respondent::new(&self.change, &self.rules, pending, reader)?;
        let mut refused = Object::new();
        for answer in answers {
            if let Err(refusal) = respondent.permit((*answer).into()) {
                refused.set(answer.as_str(), refusal.message);
            }
        }
        Ok(refused)
    }

    /// What becomes of the same call after a return or a rework.
    fn on_repeat(&self, step: &str, row: &CallRow) -> &'static str {
        let rules = &self.rules.controls.tools;
        let rule = rules.rule(step, &row.tool);
        let has_rule = rule.is_some() || row.details.kind == CallKind::WithRule;
        let is_safe = row.is_repeatable && rules.is_repeatable(rule, &row.tool);
        match row.outcome() {
            _ if !row.counts() || !has_rule => "made",
            CallOutcome::Failed | CallOutcome::Unknown if is_safe => "made",
            CallOutcome::Failed if row.details.action.is_some() => "refused",
            CallOutcome::Done | CallOutcome::Failed => "recorded",
            CallOutcome::Unknown | CallOutcome::NotMade => "refused",
        }
    }
}
