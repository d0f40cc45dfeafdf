//! Judges the calls and the result of a new try as a shard would, without a shard.
//!
//! A journal names steps by their position, which a draft can change. So a trial builds a run of the draft from the data of the claim.

use std::sync::Arc;

use agentprocess::StepIndex;
use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::call_state::CallNews;
use quorate_proto::controls::Controls;
use quorate_proto::limits::Clearance;
use quorate_proto::shard::Submission;
use quorate_proto::tools::{CallOutcome, ToolCall, Try};
use quorate_proto::{Claim, FeatureLevels, RunId, codec};
use quorate_views::claim::{ClaimAnswer, Extensions};
use quorate_views::record::{self, StepDecision};
use quorate_views::run::{Data, StepEntry};
use quorate_views::{Lenient as _, View as _};

use crate::shard::actions::propose;
use crate::shard::effects::admit::{Verdict, admit};
use crate::shard::effects::candidate::{Candidate, Request};
use crate::shard::effects::identity::identity;
use crate::shard::effects::judge;
use crate::shard::effects::new_call::NewCall;
use crate::shard::refuse::CommandError;
use crate::shard::run::advance::complete;
use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, Record, Started, WorkRecord};
use crate::shard::run::facts::Facts;
use crate::shard::run::gates;
use crate::shard::run::head::position;
use crate::shard::storage::keys::Key;
use crate::shard::storage::rows::Definition;
use crate::shard::submission::accept::{SubmittedWork, accept};
use crate::shard::view;
use crate::store::{Fatal, MemoryStore, Store as _};

const AGENT: &str = "backtest";

/// The version and the rules that cases are tried with.
pub struct Draft {
    definition: Arc<Definition>,
    controls: Controls,
    step: StepIndex,
    store: MemoryStore,
}

impl Draft {
    /// Prepares a draft for a trial of this step. `None` if the process has no such agent step.
    pub fn new(definition: Definition, controls: Controls, step: &str) -> Option<Self> {
        let process = &definition.process;
        let step = process.step_index(step).filter(|step| process.steps[*step].kind_name() == "agent")?;
        let (mut store, org, process) = (MemoryStore::default(), String::new(), process.name.clone());
        store.put(Key::FeatureLevel.encode(), codec::encode(&FeatureLevels::SERVED.newest));
        store.put(
            Key::Gates { org: org.clone(), process: process.clone() }.encode(),
            codec::encode(&controls.all_gates()),
        );
        store.put(Key::ToolRules { org, process }.encode(), codec::encode(&controls.tools));
        Some(Self { definition: Arc::new(definition), controls, step, store })
    }

    pub fn process(&self) -> &agentprocess::Process {
        &self.definition.process
    }
}

/// Why a shard would not accept a result.
pub struct NotAccepted {
    pub issues: Vec<String>,
    pub is_by_gate: bool,
}

/// What a shard would do with a call that may write.
pub enum TrialCall {
    Executed,
    /// The agent gets the result of the call with this number. Numbers start at 1.
    Repeated(u32),
    /// The call would be stored as the action with this number.
    Proposed(u32),
    Refused(String),
}

pub struct Trial<'a> {
    draft: &'a Draft,
    change: Change<'a>,
    claim: Claim,
}

impl<'a> Trial<'a> {
    /// `data` is that of the claim. `open` has the ids of the other steps that were open.
    pub fn new(draft: &'a Draft, run: RunId, data: &Value, open: &[String]) -> Result<Self, Fatal> {
        let (process, at) = (&draft.definition.process, Timestamp(0));
        let Data { inputs, steps } = Data::from_json_lenient(data).unwrap_or_default();
        let started = Started {
            org: String::new(),
            process: process.name.clone(),
            version: 0,
            hash: String::new(),
            test: false,
            by: AGENT.to_owned(),
            initiator: None,
            inputs,
            bytes: 0,
            steps: position(process.steps.len())?,
        };
        let mut change = Change::begin(&draft.store, Arc::clone(&draft.definition), (run, at), started);
        let (mut records, mut rewound) = (Vec::new(), Vec::new());
        for (id, entry) in steps.iter() {
            let Some((step, entry)) = process.step_index(id).zip(entry.as_object()) else { continue };
            let StepEntry { record, history } = StepEntry::read_lenient(entry);
            rewound.extend(Timestamp::parse(&record.at).is_none().then_some(position(step)?));
            let all = history.iter().filter_map(Value::as_object).map(record::Record::read_lenient).chain([record]);
            records.extend(all.filter_map(|record| Some((Timestamp::parse(&record.at)?, step, record))));
        }
        records.sort_by_key(|(at, step, _)| (*at, *step));
        for (_, step, record) in records {
            complete(&mut change, step, AGENT, read_record(&record))?;
        }
        change.emit(Event::Rewound { steps: rewound })?;
        for step in open.iter().filter_map(|id| process.step_index(id)).chain([draft.step]) {
            change.emit(Event::Reached {
                step: position(step)?,
                claimable: step == draft.step,
                due: None,
                fires: None,
            })?;
        }
        let claim =
            Claim { run, step: position(draft.step)?, number: 1, holder: AGENT.to_owned(), key: 0, expires: at };
        change.emit(Event::Claimed { step: claim.step, holder: AGENT.to_owned(), expires: at })?;
        Ok(Self { draft, change, claim })
    }

    /// The claim of the case, with the step, the body and the tools of the draft.
    pub fn claim(&self, mut old: Object) -> Result<Object, Fatal> {
        let Change { head, definition, journal, .. } = &self.change;
        let new = view::claim(&self.draft.store, head, definition, journal, &self.claim)?
            .as_object()
            .cloned()
            .unwrap_or_default();
        let of =
            |claim: &Object| claim.get(ClaimAnswer::EXTENSIONS).and_then(Value::as_object).cloned().unwrap_or_default();
        let mut extensions = of(&old);
        extensions.remove(Extensions::TOOLS);
        if let Some(tools) = of(&new).remove(Extensions::TOOLS) {
            extensions.set(Extensions::TOOLS, tools);
        }
        for (name, value) in new.iter().filter(|(name, _)| [ClaimAnswer::STEP, ClaimAnswer::BODY].contains(name)) {
            old.set(name, value.clone());
        }
        old.set(ClaimAnswer::EXTENSIONS, (!extensions.is_empty()).then_some(extensions));
        Ok(old)
    }

    /// Returns a call's identity, which is equal for two calls that a shard treats as one.
    pub fn identity(&self, call: &ToolCall, may_write: bool) -> String {
        let rule = self.draft.controls.tools.rule(&self.change.process().steps[self.draft.step].id, &call.tool);
        identity((self.claim.run, self.claim.step), call, rule.filter(|_| may_write))
    }

    /// Whether the `reads_if` of an action says so.
    pub fn only_reads(&self, call: &ToolCall) -> Result<bool, Fatal> {
        judge::only_reads(Facts::of(&self.change), &self.draft.controls.tools, self.draft.step, call)
    }

    /// Begins a call in the trial. If the call is made, it ends with `outcome`.
    pub fn begin_call(&mut self, call: &ToolCall, in_try: Try, outcome: CallOutcome) -> Result<TrialCall, Fatal> {
        let (rules, step) = (&self.draft.controls.tools, self.draft.step);
        let lacking_approval = gates::lacking_at(&self.change, step)?.into_iter().next();
        let clearance = &Clearance::default();
        let request = Request { step, claim: self.claim.number, clearance, lacking_approval, recounting: [].into() };
        let Some(candidate) = Candidate::of_call(&self.change, rules, request, call, Some(in_try))? else {
            let proposed = propose::add(&mut self.change, rules, step, call, Some(in_try), None)?;
            return Ok(proposed.map_or_else(|objection| TrialCall::Refused(objection.for_model()), TrialCall::Proposed));
        };
        let verdict = admit(&candidate);
        let NewCall { mut calls, mut row, .. } = candidate.new;
        let answer = match verdict {
            Verdict::Begin(_) => {
                row.learn(CallNews::Ended(outcome), 0);
                calls.rows.push(row);
                TrialCall::Executed
            }
            Verdict::Repeat(number) => {
                if let Some(row) = calls.get_mut(number).filter(|row| row.outcome() == CallOutcome::Done) {
                    row.details.seen_in = Some(in_try.number);
                }
                TrialCall::Repeated(number)
            }
            Verdict::Refuse(objection) => TrialCall::Refused(objection.for_model()),
            Verdict::Finished
            | Verdict::OutOfTurn(_)
            | Verdict::Ask(_)
            | Verdict::ForeignIntent(_)
            | Verdict::Unprepared(_)
            | Verdict::Wait(..) => return Err(Fatal(format!("a backtest has no past, but got {verdict:?}"))),
        };
        self.change.rows.put(&calls.key(), calls.encode());
        Ok(answer)
    }

    /// Takes back a proposal.
    pub fn withdraw(&mut self, action: u32) -> Result<(), Fatal> {
        propose::withdraw(&mut self.change, self.claim.step, Some(action)).map(drop)
    }

    /// No model checks the result.
    pub fn submit(&self, submission: &Submission) -> Result<Option<NotAccepted>, Fatal> {
        let step = self.draft.step;
        let Some(work) = self.change.process().steps[step].work() else { return Ok(None) };
        match accept(
            &self.change,
            step,
            work,
            &SubmittedWork { by: AGENT, is_person: false, submission, check: None },
            u64::MAX,
        ) {
            Ok(_) => Ok(None),
            Err(CommandError::NotAccepted { issues, is_by_gate, .. }) => Ok(Some(NotAccepted { issues, is_by_gate })),
            Err(CommandError::Refused(refusal) | CommandError::Recorded { refusal, .. }) => Err(Fatal(refusal.message)),
            Err(CommandError::Unprepared(_)) => Err(Fatal("a backtest makes no call".to_owned())),
            Err(CommandError::Fatal(fatal)) => Err(fatal),
        }
    }
}

/// Reads a step's record as far as gates and the rules of tools need it.
fn read_record(record: &record::Record) -> Record {
    match record.decision.as_str().map(StepDecision::parse) {
        Some(Some(StepDecision::Approved)) => Record::Approved { note: None },
        Some(_) => Record::Rejected { note: String::new(), kept: true },
        None => Record::Work(WorkRecord {
            output: record.output(),
            evidence: Vec::new(),
            summary: None,
            next: None,
            reason: None,
            check: None,
        }),
    }
}
