//! Turns the journal of a run into cases: what an agent got, what it did, and what people made of it.

use std::collections::BTreeMap;

use agentprocess::json::Object;
use agentprocess::{Process, StepIndex};
use quorate_proto::tools::ToolCall;
use quorate_proto::views::{BacktestCase, CallEvent, CaseAction, CaseCall};
use quorate_proto::{Claim, RunId, RunRevision};
use quorate_views::record::{self, StepDecision};
use quorate_views::{Fields, Raw};

use crate::shard::run::data;
use crate::shard::run::event::{Event, JournalRow, Record, ToolEvent, WorkRecord};
use crate::shard::run::head::position;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::submission::blind;
use crate::shard::timeline::step_id;
use crate::shard::tools::timeline::call_event;
use crate::shard::{read, view};
use crate::store::{Fatal, Read};

/// A run gives its latest results, until they have this size.
const RUN_BYTES_MAX: u64 = 1 << 20;
/// Maximum number of tool calls in one case.
const CALLS_MAX: usize = 200;

/// A claim, with what happened during it.
struct RecordedClaim {
    revision: RunRevision,
    claim: Claim,
    /// Calls that may write have their number.
    calls: Vec<(Option<u32>, Object)>,
    /// The proposed calls by action number, including withdrawn ones.
    proposals: BTreeMap<u32, ToolCall>,
    /// The actions that belong to the result, in their order.
    fixed: Vec<u32>,
}

struct Case {
    claimed: RecordedClaim,
    work: WorkRecord,
    /// The approval, and the note if it has rejected.
    decision: Option<(u32, Option<String>)>,
    /// Whether the run still uses the work.
    is_current: bool,
}

/// One case for each result that an agent has submitted. Test runs have none.
pub(crate) fn of_step(
    store: &dyn Read,
    definitions: &Definitions,
    (org, run): (&str, RunId),
    id: &str,
) -> Result<Vec<Object>, Fatal> {
    let Some(head) = read::head(store, org, run)?.filter(|head| !head.test) else { return Ok(Vec::new()) };
    let (definition, journal) = (definitions.of(store, &head)?, Journal::new(store, run));
    let process = &definition.process;
    let Some(step) = process.step_index(id) else { return Ok(Vec::new()) };
    let mut walk = CaseCollector { process, step, position: position(step)?, claimed: None, cases: Vec::new() };
    for revision in 1..=head.revision {
        let row = journal.row(revision)?;
        for event in &row.events {
            walk.event(RunRevision { run, revision, at: row.at }, &row, event);
        }
    }
    let (hidden, mut shown, mut bytes) = (blind::hidden(&head, process, &journal)?, Vec::new(), 0);
    for (number, Case { claimed, work, decision, .. }) in walk.cases.into_iter().enumerate().rev() {
        let Some((then, journal)) = read::head_at(store, &claimed.revision)?.filter(|_| bytes < RUN_BYTES_MAX) else {
            break;
        };
        let mut claim = view::claim(store, &then, &definition, &journal, &claimed.claim)?;
        blind::hide_in_view(&hidden, &mut claim);
        let beside = process.steps.iter().zip(&then.steps).filter(|(other, state)| state.is_open() && other.id != id);
        let mut result =
            data::record(&Record::Work(WorkRecord { check: None, ..work }), "", claimed.revision.at, &journal)?
                .into_object();
        for name in [record::Record::BY, record::Record::AT, record::Record::EVIDENCE] {
            result.remove(name);
        }
        let (approval, note) = decision.unzip();
        let case = BacktestCase {
            run_id: Some(run.to_string()),
            number: Some(number as u64 + 1),
            version: Some(head.version.into()),
            claim: claim.as_object().cloned().unwrap_or_default(),
            open_steps: beside.map(|(other, _)| other.id.clone()).collect(),
            actions: (!claimed.fixed.is_empty()).then(|| claimed.actions()),
            calls: claimed.calls.into_iter().map(|(_, call)| call).collect(),
            result,
            decision: note
                .as_ref()
                .map(|note| if note.is_some() { StepDecision::Rejected } else { StepDecision::Approved }),
            decided_in: approval.and_then(|approval| step_id(process, approval)).map(str::to_owned),
            note: note.flatten(),
            files: Vec::new(),
        };
        let case = case.into_object();
        bytes += data::value_bytes(&case.clone().into());
        shown.push(case);
    }
    shown.reverse();
    Ok(shown)
}

struct CaseCollector<'a> {
    process: &'a Process,
    step: StepIndex,
    position: u32,
    claimed: Option<RecordedClaim>,
    cases: Vec<Case>,
}

impl CaseCollector<'_> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "most events say nothing about one step")]
    fn event(&mut self, revision: RunRevision, row: &JournalRow, event: &Event) {
        let own = self.position;
        match event {
            Event::Claimed { step, holder, expires } if *step == own => {
                let claim = Claim {
                    run: revision.run,
                    step: own,
                    number: 0,
                    holder: holder.clone(),
                    key: 0,
                    expires: *expires,
                };
                self.claimed = Some(RecordedClaim {
                    revision,
                    claim,
                    calls: Vec::new(),
                    proposals: BTreeMap::new(),
                    fixed: Vec::new(),
                });
            }
            // If a person completes the step now, that is no agent's result.
            Event::Escalated { step, .. } | Event::Asked { step, .. } if *step == own => self.claimed = None,
            Event::CheckEscalated(escalation) if escalation.step == own => self.claimed = None,
            Event::Reached { step, .. } if *step == own => self.end_result(),
            Event::Rewound { steps } if steps.contains(&own) => self.end_result(),
            Event::Tool { step, event } if *step == own => {
                if let Some(claimed) = &mut self.claimed {
                    claimed.add(event);
                } else if let ToolEvent::Fixed { actions } = &**event
                    && let Some(case) = self.cases.last_mut().filter(|case| case.is_current)
                {
                    case.claimed.fixed.clone_from(actions);
                }
            }
            // The approval that follows is not one of the agent's result.
            Event::Tool { step, .. } => {
                if let Some(amendment) = event.amendment()
                    && let Some(case) = self.cases.last_mut().filter(|case| case.is_current)
                    && amendment.old_actions().any(|action| case.claimed.fixed.contains(&action))
                {
                    let note = format!("{} {}", amendment.summary(), amendment.note);
                    case.decision = Some((*step, Some(note.trim_end().to_owned())));
                    case.is_current = false;
                }
            }
            Event::Completed { step, record: Record::Work(work), .. } if *step == own => {
                let case = |claimed| Case { claimed, work: work.clone(), decision: None, is_current: true };
                self.cases.extend(self.claimed.take().map(case));
            }
            Event::Completed { step, record, .. } if blind::judges(self.process, *step as usize, self.step) => {
                let Some(case) = self.cases.last_mut().filter(|case| case.is_current) else { return };
                // A rejection that sends the run back to a later step leaves this result valid.
                let undoes = |event: &Event| matches!(event, Event::Rewound { steps } if steps.contains(&own));
                match record {
                    Record::Approved { .. } => case.decision = Some((*step, None)),
                    Record::Rejected { note, kept } if !kept || row.events.iter().any(undoes) => {
                        case.decision = Some((*step, Some(note.clone())));
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }

    fn end_result(&mut self) {
        if let Some(case) = self.cases.last_mut() {
            case.is_current = false;
        }
    }
}

impl RecordedClaim {
    fn actions(&self) -> Vec<CaseAction> {
        let action = |number: &u32| {
            let ToolCall { tool, arguments, .. } = self.proposals.get(number)?.clone();
            Some(CaseAction { action: Some(*number), tool, arguments })
        };
        self.fixed.iter().filter_map(action).collect()
    }

    fn add(&mut self, event: &ToolEvent) {
        let number = match event {
            ToolEvent::Read { .. } => None,
            ToolEvent::Begun { number, .. } => Some(*number),
            ToolEvent::Ended { number, .. } => {
                if let Some((_, call)) = self.calls.iter_mut().find(|(begun, _)| *begun == Some(*number)) {
                    call_event(event.clone()).write_fields(call);
                }
                return;
            }
            ToolEvent::Proposed { action, call, .. } => {
                self.proposals.insert(*action, call.clone());
                return;
            }
            ToolEvent::Withdrawn { .. }
            | ToolEvent::Fixed { .. }
            | ToolEvent::Skipped { .. }
            | ToolEvent::ExecutedByHand { .. }
            | ToolEvent::Shown(_)
            | ToolEvent::Amended(_)
            | ToolEvent::Described { .. }
            | ToolEvent::Explained { .. }
            | ToolEvent::Refused { .. }
            | ToolEvent::Repeated { .. }
            | ToolEvent::Reconciled { .. }
            | ToolEvent::Omitted { .. }
            | ToolEvent::ReceiptIssued { .. }
            | ToolEvent::Freed { .. }
            | ToolEvent::TokensUsed { .. } => return,
        };
        if self.calls.len() < CALLS_MAX {
            let event = CallEvent { key: String::new(), rule: Raw::default(), ..call_event(event.clone()) };
            self.calls.push((number, CaseCall { may_write: Some(number.is_some()), event }.into_object()));
        }
    }
}
