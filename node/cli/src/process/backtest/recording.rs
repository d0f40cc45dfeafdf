//! Stands in for the tools and the server while a case is done again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use agentprocess::EvidenceKind;
use agentprocess::json::Value;
use anyhow::Context;
use quorate_proto::actions::{REFERENCE, Reference};
use quorate_proto::released_texts::{ACTIONS_ISSUE, CALLS_ISSUE};
use quorate_proto::shard::{Evidence, FileCheck, Submission};
use quorate_proto::tools::{CallOutcome, ToolCall, Try};
use quorate_proto::views::{BacktestCase, CallEvent, CaseAction};
use quorate_statemachine::shard::backtest::trial::{Draft, Trial, TrialCall};
use quorate_statemachine::shard::subject::shorten;
use quorate_views::Lenient as _;
use quorate_views::claim::ClaimAnswer;
use quorate_views::record::Record;
use quorate_views::texts::DO_NOT_CALL;
use quorate_worker::{Replay, Replayed};

use super::cases::parse;

/// Maximum length of a value in the report. The comparison uses the whole value.
pub(super) const SHOWN_MAX: usize = 2000;

/// Answers from the journal of a case, and keeps what a try has done.
pub(super) struct Recording<'a> {
    draft: &'a Draft,
    case: &'a BacktestCase,
    log: Mutex<Log>,
}

#[derive(Default)]
pub(super) struct Log {
    /// The number of the script's present try. A model has one conversation for all its tries.
    script_try: Option<u32>,
    /// The calls that a shard would have allowed, with their repeats.
    allowed: Vec<(ToolCall, Try, CallOutcome)>,
    /// The calls that would have been made, with their answers.
    pub(super) writes: Vec<(ToolCall, Replayed)>,
    /// The proposals of the present try, with their repeats.
    proposed: Vec<(ToolCall, Try, CallOutcome)>,
    /// The actions that the proposed calls would become, with their numbers.
    pub(super) actions: Vec<(u32, ToolCall)>,
    /// The numbers of the proposals that were taken back.
    withdrawn: BTreeSet<u32>,
    /// How often each call was made so far, by its identity.
    executed: BTreeMap<String, usize>,
    pub(super) gate_refusals: Vec<String>,
    pub(super) tool_refusals: Vec<String>,
    pub(super) unanswered: Vec<String>,
}

fn read_call(call: &CallEvent) -> ToolCall {
    let hashed = call.hashed.iter().filter_map(|(name, hash)| Some((name.to_owned(), hash.as_str()?.to_owned())));
    ToolCall { tool: call.tool.clone(), arguments: call.arguments(), hashed: hashed.collect() }
}

pub(super) fn recorded_writes(case: &BacktestCase) -> Vec<ToolCall> {
    case.calls().filter(|call| call.may_write != Some(false)).map(|call| read_call(&call.event)).collect()
}

pub(super) fn recorded_actions(case: &BacktestCase) -> Vec<(u32, ToolCall)> {
    let numbered =
        |CaseAction { action, tool, arguments }| Some((action?, ToolCall { tool, arguments, hashed: BTreeMap::new() }));
    case.actions.iter().flatten().cloned().filter_map(numbered).collect()
}

/// The calls, whose references count the actions from 1. After a rework, a run gives the same list other numbers.
pub(super) fn renumbered(actions: &[(u32, ToolCall)]) -> Vec<ToolCall> {
    fn renumber(value: &mut Value, actions: &[(u32, ToolCall)]) {
        let position = Reference::of(value).and_then(|it| actions.iter().position(|(number, _)| *number == it.action));
        match value {
            Value::Object(fields) => match (position, fields.get_mut(REFERENCE)) {
                (Some(position), Some(Value::Object(reference))) => _ = reference.set("action", position as u64 + 1),
                _ => fields.iter_mut().for_each(|(_, value)| renumber(value, actions)),
            },
            Value::Array(items) => items.iter_mut().for_each(|item| renumber(item, actions)),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
    let mut calls: Vec<_> = actions.iter().map(|(_, call)| call.clone()).collect();
    for (_, value) in calls.iter_mut().flat_map(|call| call.arguments.iter_mut()) {
        renumber(value, actions);
    }
    calls
}

pub(super) fn show(call: &ToolCall) -> String {
    shorten(&format!("{} {}", call.tool, call.arguments), SHOWN_MAX)
}

impl<'a> Recording<'a> {
    pub(super) fn new(draft: &'a Draft, case: &'a BacktestCase) -> Self {
        Self { draft, case, log: Mutex::default() }
    }

    pub(super) fn into_log(self) -> Log {
        self.log.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A trial cannot wait for another thread, so each use builds it anew.
    pub(super) fn trial(&self, calls: &[(ToolCall, Try, CallOutcome)]) -> anyhow::Result<Trial<'a>> {
        let run = self.case.run_id.as_ref().and_then(|run| run.parse().ok()).context("it has no valid runId")?;
        let data = self.case.claim.get(ClaimAnswer::DATA).context("it has no claim.data")?;
        let mut trial = Trial::new(self.draft, run, data, &self.case.open_steps)?;
        for (call, in_try, outcome) in calls {
            trial.begin_call(call, *in_try, *outcome)?;
        }
        Ok(trial)
    }

    /// A trial in the state that the try has reached.
    fn present_trial(&self, log: &Log) -> anyhow::Result<Trial<'a>> {
        let mut trial = self.trial(&[&log.allowed[..], &log.proposed].concat())?;
        for action in &log.withdrawn {
            trial.withdraw(*action)?;
        }
        Ok(trial)
    }

    fn answer(&self, tool: &str, arguments: &str, is_write: bool) -> anyhow::Result<Replayed> {
        let log = &mut *self.log();
        let call = ToolCall { tool: tool.to_owned(), arguments: parse(arguments)?, hashed: BTreeMap::new() };
        let mut trial = if is_write { self.present_trial(log)? } else { self.trial(&[])? };
        let identity = trial.identity(&call, is_write);
        let same: Vec<_> = self
            .case
            .calls()
            .map(|old| old.event)
            .filter(|old| trial.identity(&read_call(old), is_write) == identity)
            .collect();
        // A tool can answer a repeated call differently.
        let executed = log.executed.entry(identity).or_default();
        let old = same.get(*executed).or(same.last()).filter(|old| old.result_cut == Some(false));
        let answer = match old.and_then(|old| old.outcome.as_str().zip(old.result.clone())) {
            Some((outcome, result)) if outcome == CallOutcome::Done.as_str() => Replayed::Done(result),
            Some((_, result)) => Replayed::Failed(result),
            None => Replayed::NoAnswer,
        };
        if is_write {
            let in_try = Try { number: log.script_try.unwrap_or(1), is_program: log.script_try.is_some() };
            let outcome = if matches!(answer, Replayed::Failed(_)) { CallOutcome::Failed } else { CallOutcome::Done };
            match trial.begin_call(&call, in_try, outcome)? {
                TrialCall::Executed => {
                    log.allowed.push((call.clone(), in_try, outcome));
                    log.writes.push((call.clone(), answer.clone()));
                }
                TrialCall::Repeated(number) => {
                    log.allowed.push((call, in_try, outcome));
                    return Ok(log.writes[number as usize - 1].1.clone());
                }
                TrialCall::Proposed(number) => {
                    if log.actions.iter().all(|(known, _)| *known != number) {
                        log.actions.push((number, call.clone()));
                    }
                    log.withdrawn.remove(&number);
                    log.proposed.push((call, in_try, outcome));
                    return Ok(Replayed::Proposed(number));
                }
                TrialCall::Refused(reason) => {
                    log.tool_refusals.push(format!("{}: {reason}", show(&call)));
                    return Ok(Replayed::Refused(format!("{DO_NOT_CALL}{reason}")));
                }
            }
        }
        *executed += 1;
        if matches!(answer, Replayed::NoAnswer) {
            log.unanswered.push(show(&call));
        }
        Ok(answer)
    }

    fn check(&self, submission: &str) -> anyhow::Result<Vec<String>> {
        let Record { output, evidence, summary, next, reason, .. } = Record::read_lenient(&parse(submission)?);
        let evidence = evidence.into_iter().flatten().map(|item| Evidence {
            kind: if item.is_file() { EvidenceKind::File } else { EvidenceKind::Link },
            reference: item.reference,
            file: FileCheck::NotAFile,
        });
        let submission = Submission { output, evidence: Some(evidence.collect()), summary, next, reason };
        let mut log = self.log();
        let Some(refused) = self.present_trial(&log)?.submit(&submission)? else { return Ok(Vec::new()) };
        if refused.is_by_gate {
            log.gate_refusals.extend(refused.issues.clone());
        }
        // The agent has claimed a result without a required call, or with actions that break a rule together.
        let is_about_calls = |issue: &&String| issue.starts_with(CALLS_ISSUE) || issue.starts_with(ACTIONS_ISSUE);
        log.tool_refusals.extend(refused.issues.iter().filter(is_about_calls).cloned());
        Ok(refused.issues)
    }
}

impl Replay for Recording<'_> {
    fn begin_script(&self) {
        let mut log = self.log();
        *log.script_try.get_or_insert(0) += 1;
        log.proposed.clear();
        log.actions.clear();
        log.withdrawn.clear();
    }

    fn withdraw(&self, action: Option<u32>) {
        let Log { actions, withdrawn, .. } = &mut *self.log();
        let taken = actions.extract_if(.., |(number, _)| action.is_none_or(|action| action == *number));
        withdrawn.extend(taken.map(|(number, _)| number));
    }

    fn call(&self, tool: &str, arguments: &str, may_write: bool) -> Replayed {
        self.answer(tool, arguments, may_write).unwrap_or_else(|error| {
            self.log().tool_refusals.push(format!("{tool}: {error}"));
            Replayed::Refused(format!("The call cannot be recorded: {error}"))
        })
    }

    fn issues(&self, submission: &str) -> Vec<String> {
        self.check(submission).unwrap_or_else(|error| vec![format!("the result is invalid: {error}")])
    }
}
