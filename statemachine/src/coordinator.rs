//! Coordinates a write between two shards: the home shard of its request id, and the target shard that executes the
//! write (`docs/contributors/adr/request-ids.md`).
//!
//! A coordinator does no I/O: its caller proposes the commands. If a coordinator is lost, the client repeats the call,
//! and a new coordinator finds all state in the shards.
//!
//! For example, a write to a run in shard 1 has a request id whose home is shard 0. The coordinator first reserves the id in shard 0,
//! and then proposes the write in shard 1. If another call has reserved the id, the coordinator fences that call in its target shard.
//! If that call never took effect, it frees the id and starts over.

use quorate_proto::homes::{HomesCommand, MovedId};
use quorate_proto::shard::{ShardCommand, Write, WriteAction};
use quorate_proto::{
    Attempt, Code, Evaluation, IdHolder, Outcome, Refusal, Reply, RequestCommand, RequestIdStatus, RequestReply,
    Reservation, RunRevision,
};

/// How often a call starts over because another call used its id at the same time.
const ROUNDS_MAX: u32 = 16;

/// A write in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coordinator {
    home: u16,
    target: u16,
    write: Write,
    last_attempt: u64,
    rounds: u32,
    /// What the old home has stored for the id. The new home gets it before the next step.
    moved: Option<IdHolder>,
    step: Step,
}

/// The proposal whose outcome the coordinator waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// Ask the home shard to reserve the id for this call.
    Reserve,
    /// Propose the write itself in the target shard.
    Write(RequestIdStatus),
    /// Nothing to propose: an evaluator answers questions about the submitted work first.
    Evaluate(RequestIdStatus, RunRevision, u32),
    /// Ask the shard for which another call reserved the id whether that call took effect. If not, prevent that it ever
    /// does.
    Fence(Reservation),
    /// Fence an earlier try of this call, for which a business key led to another shard.
    FenceEarlierTry(Reservation),
    /// Ask the home shard to free the id from an attempt that can no longer take effect. Then refuse the call, or start
    /// over.
    Release(Attempt, Option<Refusal>),
    /// Nothing to propose: an earlier try of this call reserved the id for this shard, or it is the new home of an upload's id.
    RetryInShard(u16),
    /// Nothing to propose: this is the outcome of the call.
    Done(Outcome),
}

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextAction {
    /// Propose a command to a shard, and pass its outcome to [`Coordinator::handle_outcome`].
    Propose(u16, ShardCommand),
    /// Ask the evaluator about the submitted work for this step, and pass the result to [`Coordinator::handle_evaluation`].
    Evaluate(RunRevision, u32),
    /// Repeat the call with this target shard. An earlier try chose it, and may have taken effect there.
    RetryInShard(u16),
    Done(Outcome),
}

impl Coordinator {
    /// `home` can be an earlier home of the id, but not a future one.
    ///
    /// `last_attempt` is the last attempt number of the home shard that this node knows. A number that is too low, such
    /// as 0, only costs one more proposal.
    pub fn new(write: Write, home: u16, target: u16, last_attempt: u64) -> Self {
        let mut coordinator = Self { home, target, write, last_attempt, rounds: 0, moved: None, step: Step::Reserve };
        coordinator.step = coordinator.first_step();
        coordinator
    }

    /// What to do next. Does not change until [`handle_outcome`](Self::handle_outcome) is called.
    pub fn next_action(&self) -> NextAction {
        if let Some(holder) = self.moved {
            let id = MovedId { org: self.write.caller.org.clone(), request: self.write.request.clone(), holder };
            return NextAction::Propose(self.home, ShardCommand::Homes(HomesCommand::Receive(vec![id])));
        }
        let (shard, command) = match &self.step {
            Step::Reserve => {
                let (home, target, fingerprint) = (self.home, self.target, self.write.fingerprint);
                (home, self.request(RequestCommand::Reserve { home, target, fingerprint }))
            }
            Step::Write(id_status) => {
                (self.target, ShardCommand::Write { id_status: *id_status, write: Box::new(self.write.clone()) })
            }
            Step::Fence(held) | Step::FenceEarlierTry(held) => {
                (held.target, self.request(RequestCommand::Fence(held.attempt)))
            }
            Step::Release(attempt, _) => (self.home, self.request(RequestCommand::Release(*attempt))),
            Step::Evaluate(_, revision, step) => return NextAction::Evaluate(*revision, *step),
            Step::RetryInShard(target) => return NextAction::RetryInShard(*target),
            Step::Done(outcome) => return NextAction::Done(outcome.clone()),
        };
        NextAction::Propose(shard, command)
    }

    /// The refusal of the call, if it no longer depends on the outcome of the current proposal.
    pub fn final_refusal(&self) -> Option<&Refusal> {
        match &self.step {
            Step::Release(_, refusal) => refusal.as_ref(),
            Step::Reserve
            | Step::Write(_)
            | Step::Evaluate(..)
            | Step::Fence(_)
            | Step::FenceEarlierTry(_)
            | Step::RetryInShard(_)
            | Step::Done(_) => None,
        }
    }

    pub fn write(&self) -> &Write {
        &self.write
    }

    /// The last known home of the id.
    pub fn home(&self) -> u16 {
        self.home
    }

    /// The last known attempt number of the home shard.
    pub fn last_attempt(&self) -> u64 {
        self.last_attempt
    }

    pub fn handle_outcome(&mut self, outcome: Outcome) {
        use RequestReply::{Fenced, Moved, Reserved, ReservedByOther, Stale, Used};
        if self.moved.take().is_some() {
            return;
        }
        let step = std::mem::replace(&mut self.step, Step::Reserve);
        self.step = match (step, outcome) {
            (step, Ok(Reply::Request(Moved { home, holder }))) => {
                (self.home, self.moved, self.last_attempt) = (home, holder, 0);
                self.rounds += 1;
                if matches!(step, Step::Release(..)) && self.rounds <= ROUNDS_MAX { step } else { self.first_step() }
            }
            (Step::Release(_, Some(refusal)), _) => Step::Done(Err(refusal)),
            (Step::Release(_, None), Ok(_)) => self.start_over(),
            (Step::Reserve | Step::Write(_), Ok(Reply::Request(Reserved(reservation)))) => {
                if self.is_upload() {
                    Step::Fence(reservation)
                } else if reservation.target == self.target {
                    Step::Write(RequestIdStatus::Reserved(reservation.attempt))
                } else if self.follows_key() {
                    Step::FenceEarlierTry(reservation)
                } else {
                    Step::RetryInShard(reservation.target)
                }
            }
            (Step::Reserve | Step::Write(_), Ok(Reply::Request(ReservedByOther(reservation)))) => {
                Step::Fence(reservation)
            }
            // The file is in an earlier home, which has the reply.
            (Step::Fence(held), Ok(Reply::Request(Used))) if self.is_upload() => {
                self.target = held.target;
                Step::Write(RequestIdStatus::Used)
            }
            (Step::FenceEarlierTry(held), Ok(Reply::Request(Used))) => {
                self.target = held.target;
                Step::Write(RequestIdStatus::Used)
            }
            // Do not refuse the call here: the target shard may have a refusal that comes earlier in ERR-ORDER.
            (Step::Reserve | Step::Fence(_), Ok(Reply::Request(Used))) => Step::Write(RequestIdStatus::Used),
            (Step::Fence(held) | Step::FenceEarlierTry(held), Ok(Reply::Request(Fenced))) => {
                Step::Release(held.attempt, None)
            }
            (Step::Write(RequestIdStatus::Reserved(attempt)), Ok(Reply::Request(Stale { .. }))) => {
                Step::Release(attempt, None)
            }
            (Step::Write(RequestIdStatus::AtHome(_)), Ok(Reply::Request(Stale { last }))) => {
                self.last_attempt = last;
                self.start_over()
            }
            (Step::Write(id_status), Ok(Reply::NeedsEvaluation { revision, step })) => {
                Step::Evaluate(id_status, revision, step)
            }
            (Step::Write(RequestIdStatus::Reserved(attempt)), Err(refusal)) => Step::Release(attempt, Some(refusal)),
            (_, Ok(Reply::Request(_))) => Step::Done(Err(busy("two shards disagree about it"))),
            (_, outcome) => Step::Done(outcome),
        };
    }

    /// Proposes the write again, with its evaluation. `None` repeats it without one, because another try of the same call has
    /// asked the evaluator meanwhile.
    pub fn handle_evaluation(&mut self, evaluation: Option<Evaluation>) {
        if let Step::Evaluate(id_status, ..) = self.step {
            self.write.evaluation = evaluation;
            self.step = Step::Write(id_status);
        }
    }

    /// An upload takes effect only in the home of its id, since the row of a file names no reservation that retention could release.
    fn is_upload(&self) -> bool {
        matches!(self.write.action, WriteAction::Upload { .. })
    }

    /// Whether a business key determines the target, so that the write cannot take effect in the shard of an earlier try.
    fn follows_key(&self) -> bool {
        let action = &self.write.action;
        matches!(action, WriteAction::SendEventByKey { .. })
            || matches!(action, WriteAction::StartBound(start) if start.key.is_some())
    }

    fn first_step(&self) -> Step {
        if self.rounds > ROUNDS_MAX {
            Step::Done(Err(busy("other calls use it at the same time")))
        } else if self.home == self.target {
            let attempt = Attempt { home: self.home, number: self.last_attempt.saturating_add(1) };
            Step::Write(RequestIdStatus::AtHome(attempt))
        } else if self.is_upload() {
            Step::RetryInShard(self.home)
        } else {
            Step::Reserve
        }
    }

    fn start_over(&mut self) -> Step {
        self.rounds += 1;
        self.first_step()
    }

    fn request(&self, command: RequestCommand) -> ShardCommand {
        ShardCommand::Request { org: self.write.caller.org.clone(), request: self.write.request.clone(), command }
    }
}

fn busy(why: &str) -> Refusal {
    Refusal::new(Code::Retry, format!("The requestId is busy: {why}. Send the same call again."))
}
