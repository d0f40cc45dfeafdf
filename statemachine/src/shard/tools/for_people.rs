//! Shows calls to the people who reconcile them, or who decide whether a step is done again.

use std::cmp::Reverse;
use std::sync::Arc;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{StepIndex, StepKind};
use quorate_proto::bindings::RunRules;
use quorate_proto::call_state::{CallState, KnownOutcome};
use quorate_proto::money::AmountRule;
use quorate_proto::tools::{CallAnswer, CallOutcome, ToolRules};
use quorate_proto::views::{self, CallDisplay, CallEvent, CallStatus, CallStatusList, OnRepeat};
use quorate_proto::{Caller, RunId, WorkKey};
use quorate_views::{Fields, OrderedMap, Raw};

use super::masking::Secrets;
use super::{timeline, unreconciled};
use crate::shard::effects::calls::{CallKind, CallRow, Calls};
use crate::shard::effects::plan::ActionRow;
use crate::shard::effects::results;
use crate::shard::questions::pending::PendingQuestion;
use crate::shard::questions::respondent::Respondent;
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::Head;
use crate::shard::run::rework::steps_to_rewind;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// Maximum number of calls in the answer about one run.
const CALLS_MAX: usize = 100;

/// The unreconciled calls of a run, and then its latest ones. `only` is the step id and the number of one call.
pub(crate) fn of_run(
    store: &dyn Read,
    definitions: &Definitions,
    (org, run): (&str, RunId),
    only: Option<&(String, u32)>,
    reader: Option<&Caller>,
    at: Timestamp,
) -> Result<Option<Object>, Fatal> {
    let Some(head) = read::head(store, org, run)? else { return Ok(None) };
    let mut steps = unreconciled::calls_of_run(store, &head)?;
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
    found.sort_by_key(|(.., row)| Reverse((row.details.is_unreconciled, row.begun)));
    let shown =
        found.iter().take(CALLS_MAX).map(|(position, number, row)| context.show(*position, *number, row, reader));
    let calls = shown.collect::<Result<_, _>>()?;
    let omitted = if only.is_some() { 0 } else { found.len().saturating_sub(CALLS_MAX) + unread };
    Ok(Some(context.masked(CallStatusList { process: head.process.clone(), calls, omitted: omitted as u64 })))
}

/// The unreconciled calls at a place of their index.
pub(crate) fn at_place(
    store: &dyn Read,
    definitions: &Definitions,
    head: &Head,
    place: WorkKey,
    at: Timestamp,
) -> Result<Vec<Value>, Fatal> {
    let context = Context::new(store, definitions, head.clone(), at)?;
    let calls = Calls::of_step(store, place.run, place.position)?;
    let rows = calls.numbered().filter(|(_, row)| row.details.is_unreconciled && row.details.at == place.since);
    let shown = rows.take(CALLS_MAX).map(|(number, row)| context.show(place.position, number, row, None));
    shown.map(|call| Ok(context.masked(call?).into())).collect()
}

/// Adds the display rules of tools to the call events of a timeline's change.
pub(crate) fn add_displays(rules: &ToolRules, change: &mut Object) {
    let Some(Value::Array(events)) = change.get_mut(views::Change::EVENTS) else { return };
    for event in events {
        let Value::Object(event) = event else { continue };
        let step = event.get(views::Event::STEP).and_then(Value::as_str);
        let tool = event.get(CallEvent::ARGUMENTS).and(event.get(CallEvent::TOOL)).and_then(Value::as_str);
        if let Some(display) = step.zip(tool).and_then(|(step, tool)| display(rules, step, tool)) {
            event.set(CallEvent::DISPLAY, display.into_object());
        }
    }
}

pub(crate) fn display(rules: &ToolRules, step: &str, tool: &str) -> Option<CallDisplay> {
    let rule = rules.proposal(step, tool)?.action;
    let amount = rule.amount.as_ref().map(AmountRule::to_json);
    Some(CallDisplay { show: rule.show_json(), headline: rule.headline.clone(), amount })
}

struct Context<'a> {
    /// The opened run. It is only read.
    change: Change<'a>,
    rules: Arc<RunRules>,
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

    fn masked(&self, view: impl Fields) -> Object {
        let mut fields = view.into_object();
        self.secrets.hide(&mut fields);
        fields
    }

    fn show(&self, position: u32, number: u32, row: &CallRow, reader: Option<&Caller>) -> Result<CallStatus, Fatal> {
        let Change { head, journal, definition, .. } = &self.change;
        let step = definition.process.steps[position as StepIndex].id.as_str();
        let is_running = !row.is_freed() && row.is_running(&head.steps[position as StepIndex]);
        let begun = timeline::call_event(results::event_at(journal, row.begun)?);
        let outcome = match row.outcome() {
            _ if is_running => KnownOutcome::Running,
            _ if row.state() == CallState::ExecutedByHand => KnownOutcome::ExecutedByHand,
            CallOutcome::Done if row.reconciled_in().is_some() => KnownOutcome::Happened,
            CallOutcome::Done if !begun.rule().bound.success.is_present() => KnownOutcome::Answered,
            CallOutcome::Done => KnownOutcome::Done,
            CallOutcome::Failed => KnownOutcome::Failed,
            CallOutcome::Unknown => KnownOutcome::Unknown,
            CallOutcome::NotExecuted => KnownOutcome::NotExecuted,
        };
        let result = row.recorded().map(|revision| results::result(journal, revision)).transpose()?;
        let is_possible = |answer: &CallAnswer| !is_running && unreconciled::check_answer(head, row, *answer).is_ok();
        let answers = [CallAnswer::Happened, CallAnswer::NotHappened, CallAnswer::Again, CallAnswer::Skip];
        let answers: Vec<_> = answers.into_iter().filter(is_possible).collect();
        let refused = reader.filter(|_| !answers.is_empty()).map(|reader| {
            self.refused(&PendingQuestion::of_call(position as StepIndex, number, row), &answers, reader)
        });
        let action = row.details.action.map(|number| ActionRow::of(Facts::of(&self.change), number)).transpose()?;
        let is_skipped = !row.counts() && action.is_some_and(|action| action.is_skipped);
        let approvals = self.reworks.iter().filter(|(_, steps)| steps.contains(&position));
        Ok(CallStatus {
            begun: CallEvent { rule: Raw::default(), ..begun },
            run: head.run.to_string(),
            process: head.process.clone(),
            step: step.to_owned(),
            at: row.details.at.to_string(),
            outcome: Raw::new(outcome),
            result: result.map(|result| results::shortened(result).text),
            unreconciled: row.details.is_unreconciled,
            freed: row.is_freed(),
            answers,
            refused: refused.transpose()?,
            again_asked_by: row.details.asked_by.first().filter(|_| !row.is_freed()).cloned(),
            on_repeat: Raw::new(if is_skipped { OnRepeat::Skipped } else { self.on_repeat(step, row) }),
            reworked_by: approvals.map(|(id, _)| id.clone()).collect(),
        })
    }

    /// Returns the answers that the reader may not give, each with the reason.
    fn refused(
        &self,
        pending: &PendingQuestion,
        answers: &[CallAnswer],
        reader: &Caller,
    ) -> Result<OrderedMap<String>, Fatal> {
        let respondent = Respondent::new(&self.change, &self.rules, pending, reader)?;
        let refused = |answer: &CallAnswer| {
            Some((answer.as_str().to_owned(), respondent.permit((*answer).into()).err()?.message))
        };
        Ok(answers.iter().filter_map(refused).collect())
    }

    fn on_repeat(&self, step: &str, row: &CallRow) -> OnRepeat {
        let rules = &self.rules.controls.tools;
        let rule = rules.rule(step, &row.tool);
        let has_rule = rule.is_some() || row.details.kind == CallKind::WithRule;
        let is_safe = row.is_repeatable && rules.is_repeatable(rule, &row.tool);
        match row.outcome() {
            _ if !row.counts() || !has_rule => OnRepeat::Executed,
            CallOutcome::Failed | CallOutcome::Unknown if is_safe => OnRepeat::Executed,
            CallOutcome::Failed if row.details.action.is_some() => OnRepeat::Refused,
            CallOutcome::Done | CallOutcome::Failed => OnRepeat::Recorded,
            CallOutcome::Unknown | CallOutcome::NotExecuted => OnRepeat::Refused,
        }
    }
}
