//! Checks the guarantees of §6.1 to §6.4 on the journal of a run.
//!
//! This is no second implementation of the rules. It checks for each event that an edge of the process, a valid claim or a
//! person allows it.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use agentprocess::{IssueList, Next, Process, StepKind, Target};
use quorate_statemachine::shard::data;
use quorate_statemachine::shard::event::{Event, JournalRow, Record, WorkRecord};
use quorate_statemachine::shard::head::Head;

/// Checks one journal for the guarantees of §6.1 to §6.4: order, one actor at a time, acceptance, and people decide.
pub fn check_journal(rows: &[JournalRow], process: &Process, bytes_max: u64) {
    let mut check = JournalCheck {
        process,
        next: BTreeSet::new(),
        open: BTreeMap::new(),
        joined: BTreeSet::new(),
        kept: BTreeSet::new(),
        evaluations: BTreeMap::new(),
        ended: false,
    };
    let mut head: Option<Head> = None;
    for (revision, row) in (1..).zip(rows) {
        for (position, event) in (0..).zip(&row.events) {
            assert!(!check.ended, "order: an event after the end: {event:?}");
            check.event(row, event);
            let run = quorate_proto::RunId(quorate_proto::ShardedId { shard: 0, random: [0; 10] });
            match (&mut head, event) {
                (None, Event::Started(started)) => {
                    head = Some(quorate_statemachine::shard::fold::begin(run, row.at, started));
                }
                (None, other) => panic!("order: a journal starts with {other:?}"),
                (Some(head), event) => {
                    let place = quorate_statemachine::shard::head::Pointer { revision, index: position };
                    quorate_statemachine::shard::fold::fold(head, place, row.at, event).unwrap();
                    if matches!(event, Event::Completed { record: Record::Work(_), .. } | Event::EventHeld { .. }) {
                        assert!(data::bytes(head, process) <= bytes_max, "acceptance: over the cap");
                    }
                }
            }
        }
    }
}

/// Who may act on an open step.
#[derive(Clone, Debug, PartialEq)]
enum Holder {
    Ready,
    Agent(String, Timestamp),
    People,
    Server,
}

struct JournalCheck<'a> {
    process: &'a Process,
    /// Steps that an edge has led to, and that have not started yet.
    next: BTreeSet<usize>,
    open: BTreeMap<usize, Holder>,
    joined: BTreeSet<usize>,
    /// Approvals whose rejection is still current (REWORK-KEPT).
    kept: BTreeSet<usize>,
    /// How long submitted work can wait for its evaluation, by step (CHK-LEASE).
    evaluations: BTreeMap<usize, Timestamp>,
    ended: bool,
}

impl JournalCheck<'_> {
    #[expect(clippy::too_many_lines, reason = "it names each event")]
    fn event(&mut self, row: &JournalRow, event: &Event) {
        match event {
            Event::Started(_) => {
                self.next.insert(0);
            }
            Event::Reached { step, claimable, .. } => {
                let step = *step as usize;
                assert!(self.next.remove(&step), "order: nothing leads to {}", self.process.steps[step].id);
                let kind = &self.process.steps[step].kind;
                assert_eq!(*claimable, matches!(kind, StepKind::Agent(_)), "people decide: step {step}");
                let holder = match kind {
                    StepKind::Agent(_) => Holder::Ready,
                    StepKind::Task { .. } | StepKind::Approve { .. } => Holder::People,
                    StepKind::Parallel { branches, .. } => {
                        self.next.extend(branches);
                        self.joined.clear();
                        Holder::Server
                    }
                    StepKind::Wait { .. }
                    | StepKind::WaitUntil { .. }
                    | StepKind::WaitFor { .. }
                    | StepKind::Finish { .. } => Holder::Server,
                };
                assert!(self.open.insert(step, holder).is_none(), "order: step {step} was open already");
            }
            Event::Claimed { step, holder, expires } => {
                let old = self.open.insert(*step as usize, Holder::Agent(holder.clone(), *expires));
                assert_eq!(old, Some(Holder::Ready), "one actor at a time: step {step}");
                assert!(holder.starts_with('a') && row.by == *holder, "people decide: {holder} claimed");
            }
            Event::Renewed { step, expires, .. } => {
                let Some(Holder::Agent(holder, until)) = self.open.get_mut(&(*step as usize)) else {
                    panic!("one actor at a time: renewed without a claim");
                };
                assert!(*holder == row.by && row.at < *until, "one actor at a time: renewed by {}", row.by);
                *until = *expires;
            }
            Event::LeaseEnded { step } => {
                let old = self.open.insert(*step as usize, Holder::Ready);
                let ended = matches!(old, Some(Holder::Agent(_, until)) if until <= row.at);
                assert!(ended, "one actor at a time: a lease ended early");
            }
            Event::Escalated { step, .. } => {
                let old = self.open.insert(*step as usize, Holder::People);
                let own = matches!(old, Some(Holder::Agent(holder, until)) if holder == row.by && row.at < until);
                assert!(own, "one actor at a time: escalated by {}", row.by);
            }
            Event::GivenBack { step, .. } | Event::Reported { step, .. } | Event::ClaimEnded { step, .. } => {
                self.during_claim(row, *step as usize, event);
            }
            Event::Blocked { .. } | Event::RuleHeld { .. } | Event::Tool { .. } => panic!("no bindings"),
            Event::Asked { .. } | Event::Answered { .. } => panic!("no calls"),
            Event::VerdictHidden { .. } | Event::SampleEnded { .. } => panic!("no blind samples"),
            Event::Restored { .. } | Event::Confirmed { .. } => panic!("no restores"),
            Event::ReaderRemoved { .. }
            | Event::Commented(_)
            | Event::OneOfSeveral { .. }
            | Event::ApprovalsVoided { .. } => panic!("no such call"),
            Event::Paused { step, .. } | Event::PauseEnded { step } => {
                assert_eq!(self.open.get(&(*step as usize)), Some(&Holder::Ready), "only a ready step has a pause");
            }
            Event::Returned { step, .. } => {
                let step = *step as usize;
                let is_task = matches!(self.process.steps[step].kind, StepKind::Task { .. });
                let old = self.open.insert(step, if is_task { Holder::People } else { Holder::Ready });
                assert_eq!(old, Some(Holder::People), "people decide: returned");
                assert!(is_person(&row.by), "people decide: {} returned", row.by);
            }
            Event::Completed { step, by, record, .. } => self.completed(row, *step as usize, by, record),
            Event::Passed { step } => self.passed(*step as usize),
            Event::Joined { entry, .. } => {
                assert!(self.joined.insert(*entry as usize), "order: a branch joined twice");
            }
            Event::Rewound { steps } => {
                for step in steps {
                    assert!(!self.open.contains_key(&(*step as usize)), "order: an open step was rewound");
                    assert!(!self.kept.contains(&(*step as usize)), "rework: a kept rejection was moved to history");
                }
            }
            Event::Ended { .. } => self.ended = true,
            Event::EvaluationStarted { step, until, .. } => {
                self.evaluations.insert(*step as usize, *until);
            }
            Event::EvaluationEnded { step, .. } | Event::CheckFailed { step, .. } | Event::Refused { step, .. } => {
                self.evaluations.remove(&(*step as usize));
            }
            Event::CheckEscalated(escalation) => {
                let step = escalation.step as usize;
                let old = self.open.insert(step, Holder::People);
                let own = match old {
                    Some(Holder::Agent(holder, until)) => holder == row.by && row.at < self.claim_end(step, until),
                    Some(Holder::People) => is_person(&row.by),
                    Some(Holder::Ready | Holder::Server) | None => false,
                };
                assert!(own && escalation.by == row.by, "one actor at a time: work of {}", row.by);
            }
            Event::ItemOpened { .. }
            | Event::EventHeld { .. }
            | Event::Overdue { .. }
            | Event::HoldSet { .. }
            | Event::HoldReleased { .. }
            | Event::Reassigned { .. }
            | Event::StopRequested { .. }
            | Event::StopDeclined { .. } => {}
        }
    }

    /// Only the holder reports or gives back, and only an operator ends the claim of another.
    fn during_claim(&mut self, row: &JournalRow, step: usize, event: &Event) {
        let Some(Holder::Agent(holder, until)) = self.open.get(&step) else {
            panic!("one actor at a time: {event:?} without a claim");
        };
        let allowed = if matches!(event, Event::ClaimEnded { .. }) { "olga" } else { holder };
        assert!(row.by == allowed && row.at < *until, "one actor at a time: {event:?} by {}", row.by);
        if !matches!(event, Event::Reported { .. }) {
            self.open.insert(step, Holder::Ready);
        }
    }

    /// A claim outlasts its lease while submitted work is evaluated.
    fn claim_end(&self, step: usize, lease: Timestamp) -> Timestamp {
        self.evaluations.get(&step).copied().unwrap_or(lease).max(lease)
    }

    fn completed(&mut self, row: &JournalRow, step: usize, by: &str, record: &Record) {
        let found = &self.process.steps[step];
        if matches!(record, Record::Failed { .. }) && by == "server" {
            assert!(self.open.remove(&step).is_some(), "order: failed without being reached");
            return;
        }
        let holder = self.open.remove(&step).unwrap_or_else(|| panic!("order: {} was not open", found.id));
        match holder {
            Holder::Ready => panic!("one actor at a time: {} completed unclaimed", found.id),
            Holder::Agent(holder, until) => {
                assert!(by == holder && row.by == holder, "one actor at a time: {by} completed {holder}'s step");
                assert!(row.at < self.claim_end(step, until), "one actor at a time: completed after the lease");
            }
            Holder::People => assert!(is_person(by) && row.by == by, "people decide: {by} completed {}", found.id),
            Holder::Server => {}
        }
        if matches!(record, Record::Rejected { kept: true, .. }) {
            self.kept.insert(step)
        } else {
            self.kept.remove(&step)
        };
        if let Some(target) = self.target(step, record) {
            match target {
                Target::Step(next) => {
                    self.next.insert(next);
                }
                Target::Join => assert!(found.branch.is_some(), "order: a join outside a branch"),
            }
        }
    }

    /// The edge that a step with this record follows.
    fn target(&self, step: usize, record: &Record) -> Option<Target> {
        match (&self.process.steps[step].kind, record) {
            (StepKind::Agent(work) | StepKind::Task { work, .. }, Record::Work(done)) => {
                check_accepted(work, done);
                Some(match (&done.next, &work.next) {
                    (Some(name), next) => self.process.find_route(next, name).expect("acceptance: an allowed next"),
                    (None, Next::One(target)) => *target,
                    (None, Next::Choice(_)) => panic!("acceptance: a next"),
                })
            }
            (StepKind::Approve { next, .. }, Record::Approved { .. }) => Some(*next),
            (StepKind::Approve { on_reject, .. }, Record::Rejected { .. }) => on_reject.map(Target::Step),
            (StepKind::Wait { next, .. } | StepKind::WaitUntil { next, .. }, Record::Waited) => Some(*next),
            (StepKind::WaitFor { on_timeout, .. }, Record::Waited) => Some(*on_timeout),
            (StepKind::WaitFor { next, .. }, Record::Delivered(_)) => Some(*next),
            (_, Record::Failed { .. }) => None,
            (kind, record) => panic!("acceptance: {record:?} on {kind:?}"),
        }
    }

    fn passed(&mut self, step: usize) {
        match &self.process.steps[step].kind {
            StepKind::Finish { .. } => assert!(self.next.remove(&step), "order: nothing leads to the finish"),
            StepKind::Parallel { branches, next } => {
                assert!(branches.iter().all(|b| self.joined.contains(b)), "order: joined before all branches");
                assert!(self.open.remove(&step).is_some(), "order: the parallel step was not open");
                self.next.insert(*next);
            }
            other => panic!("order: passed {other:?}"),
        }
    }
}

/// Checks that accepted work meets the step's requirements (§6.3).
fn check_accepted(work: &agentprocess::Work, done: &WorkRecord) {
    let mut issues = IssueList::default();
    work.output.validate("output", &done.output, &mut issues);
    assert!(issues.is_empty(), "acceptance: {issues:?} {:?}", done.output);
    for kind in work.evidence.iter().flatten() {
        assert!(done.evidence.iter().any(|e| e.kind == *kind), "acceptance: no {kind} evidence");
    }
    for item in &done.evidence {
        let file = item.kind == agentprocess::EvidenceKind::File;
        assert_eq!(item.sha256.is_some(), file, "acceptance: a file is verified");
    }
    assert_eq!(matches!(work.next, Next::One(_)), done.next.is_none(), "acceptance: next");
    assert_eq!(done.next.is_some(), done.reason.is_some(), "acceptance: reason");
}

fn is_person(id: &str) -> bool {
    ["rita", "fay", "olga", "sam"].contains(&id)
}
