//! Explores all interleavings of a few calls with the same request id, with faults at any point.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use quorate_proto::shard::ShardCommand;
use quorate_proto::{Reply, RequestReply};
use quorate_statemachine::coordinator::NextAction;
use quorate_statemachine::{Coordinator, Machine};

use crate::broken_rules::{self, Rule};
use crate::calls::{CALLS, Call};
use crate::invariants;
use crate::mover::Mover;
use crate::shards::Shards;

/// Makes a call, and repeats it if there is no answer.
#[derive(Clone)]
pub struct Actor {
    pub call: Call,
    tries: u8,
    coordinator: Option<Coordinator>,
}

#[derive(Clone)]
pub struct State {
    pub shards: Shards,
    pub actors: Vec<Actor>,
    /// Proposals that may still be applied at any time, or never.
    pub delayed: Vec<(u16, ShardCommand)>,
    /// Refused calls without another pending try. They must not take effect any more.
    pub refused: Vec<Call>,
    /// The number of faults that can still happen.
    faults: u8,
    /// The number of conflicts that are still explored.
    conflicts: u8,
    /// Whether another agent still has to complete the work that some calls depend on ([`Call::needs_other_work`]).
    work_left: bool,
    /// The move of the id's home.
    mover: Option<Mover>,
}

/// The number of conflicts in one exploration. Two different calls can take the id from each other many times, until
/// both get `retry`. After the last conflict, only the invariants are checked.
const CONFLICTS_MAX: u8 = 3;

/// The result of an exploration.
#[derive(Clone, Copy, Debug, Default)]
pub struct Explored {
    /// Number of interleavings.
    pub interleavings: u64,
    /// Number of different states.
    pub states: u64,
}

/// Explores all interleavings of calls, with at most `faults` faults.
///
/// There are two faults: a proposal gets no answer, and two copies of it may still arrive; or it gets an answer, and
/// one copy may still arrive. Copies arrive at any later time, or never.
pub fn explore(calls: &[Call], faults: u8, rule: Rule) -> Result<Explored, String> {
    explore_move(calls, faults, rule, None)
}

/// The same while the id moves to its home in the layout `to`. The calls start on nodes that do not know of that.
pub fn explore_move(calls: &[Call], faults: u8, rule: Rule, to: Option<u16>) -> Result<Explored, String> {
    let machine = Machine::default();
    let mut shards = Shards::new(&machine);
    let mover = to.map(|to| Mover::start(&mut shards, &machine, (0, to)));
    let actor =
        |(number, call): (u8, &Call)| Actor { call: *call, tries: 1, coordinator: Some(call.start(10 * number)) };
    let start = State {
        shards,
        mover,
        actors: (1..).zip(calls).map(actor).collect(),
        delayed: Vec::new(),
        refused: Vec::new(),
        faults,
        conflicts: CONFLICTS_MAX,
        work_left: calls.iter().any(|call| call.needs_other_work()),
    };
    let mut explorer = Explorer { machine, rule, visited: BTreeMap::new() };
    let interleavings = explorer.interleavings(&start).map_err(|e| format!("{calls:?}: {e}"))?;
    Ok(Explored { interleavings, states: explorer.visited.len() as u64 })
}

struct Explorer {
    machine: Machine,
    rule: Rule,
    /// The number of interleavings from each state to the end.
    visited: BTreeMap<u64, u64>,
}

impl Explorer {
    fn interleavings(&mut self, state: &State) -> Result<u64, String> {
        let hash = state_hash(state);
        if let Some(interleavings) = self.visited.get(&hash) {
            return Ok(*interleavings);
        }
        let (mut interleavings, stops) = (0u64, state.conflicts == 0);
        if !stops {
            for next in self.next_states(state)? {
                interleavings = interleavings.saturating_add(self.interleavings(&next)?);
            }
        }
        if stops || (!state.work_left && state.actors.iter().all(|actor| actor.coordinator.is_none())) {
            invariants::check_end_state(&self.machine, self.rule, state)?;
            interleavings = interleavings.saturating_add(1);
        }
        self.visited.insert(hash, interleavings);
        Ok(interleavings)
    }

    /// All states that can follow this one.
    fn next_states(&self, state: &State) -> Result<Vec<State>, String> {
        let mut next_states = Vec::new();
        for at in 0..state.delayed.len() {
            let mut next = state.clone();
            let (shard, command) = next.delayed.remove(at);
            drop(broken_rules::apply(self.rule, &mut next.shards, &self.machine, shard, &command));
            next_states.push(next);
        }
        if state.work_left {
            let mut next = state.clone();
            next.shards.complete_other_work(&self.machine);
            next.work_left = false;
            next_states.push(next);
        }
        next_states.extend(self.next_states_of_move(state));
        for at in 0..state.actors.len() {
            let Some(coordinator) = &state.actors[at].coordinator else { continue };
            let NextAction::Propose(shard, command) = coordinator.next_action() else {
                panic!("a finished call is still active")
            };
            let mut answered = state.clone();
            let outcome = broken_rules::apply(self.rule, &mut answered.shards, &self.machine, shard, &command);
            if matches!(outcome, Ok(Reply::Request(RequestReply::ReservedByOther(_) | RequestReply::Stale { .. }))) {
                answered.conflicts -= 1;
            }
            let mut coordinator = coordinator.clone();
            coordinator.handle_outcome(outcome);
            handle_progress(&mut answered, at, coordinator)?;
            if state.faults > 0 {
                let mut repeated = answered.clone();
                repeated.faults -= 1;
                repeated.delayed.push((shard, command.clone()));
                next_states.push(repeated);
                let mut lost = state.clone();
                lost.faults -= 1;
                lost.delayed.extend([(shard, command.clone()), (shard, command)]);
                lose_answer(&mut lost, at)?;
                next_states.push(lost);
            }
            next_states.push(answered);
        }
        for next in &next_states {
            invariants::check_state(next)?;
        }
        Ok(next_states)
    }

    /// The next step of the move, with the same faults as a call.
    fn next_states_of_move(&self, state: &State) -> Vec<State> {
        let Some((mover, (shard, command))) = state.mover.as_ref().and_then(|mover| Some((mover, mover.next()?)))
        else {
            return Vec::new();
        };
        let (mut answered, mut advanced) = (state.clone(), mover.clone());
        let outcome = broken_rules::apply(self.rule, &mut answered.shards, &self.machine, shard, &command);
        advanced.handle_outcome(&mut answered.shards, outcome);
        answered.mover = Some(advanced);
        if state.faults == 0 {
            return vec![answered];
        }
        let (mut repeated, mut lost) = (answered.clone(), state.clone());
        lost.mover.iter_mut().for_each(Mover::restart);
        for next in [&mut repeated, &mut lost] {
            next.faults -= 1;
            next.delayed.push((shard, command.clone()));
        }
        vec![answered, repeated, lost]
    }
}

/// Continues an actor's call, or records its answer.
fn handle_progress(state: &mut State, at: usize, coordinator: Coordinator) -> Result<(), String> {
    match coordinator.next_action() {
        NextAction::Propose(..) => state.actors[at].coordinator = Some(coordinator),
        NextAction::Evaluate(..) => return Err("a step without a check needs an evaluation".to_owned()),
        NextAction::RetryInShard(target) => {
            state.actors[at].coordinator = Some(state.actors[at].call.start_in(target, 77));
        }
        NextAction::Done(outcome) => {
            state.actors[at].coordinator = None;
            let call = state.actors[at].call;
            let is_same_call = |(n, other): (usize, &Actor)| n != at && other.call == call;
            let alone = !state.actors.iter().enumerate().any(is_same_call);
            let others = state.actors.iter().any(|other| other.call == call && other.coordinator.is_some());
            invariants::check_answer(state, call, &outcome, alone)?;
            if invariants::is_refused(&outcome) && !others && !invariants::took_effect(state, call) {
                state.refused.push(call);
            }
        }
    }
    Ok(())
}

/// An actor's proposal gets no answer. Returns the refusal if it is already final. Otherwise the actor repeats the
/// call.
fn lose_answer(state: &mut State, at: usize) -> Result<(), String> {
    let actor = &mut state.actors[at];
    let known =
        actor.coordinator.take().and_then(|coordinator| coordinator.final_refusal().is_some().then_some(coordinator));
    if let Some(mut coordinator) = known {
        while coordinator.final_refusal().is_some() {
            coordinator.handle_outcome(Ok(Reply::Done));
        }
        return handle_progress(state, at, coordinator);
    }
    if actor.tries > 0 {
        actor.tries -= 1;
        actor.coordinator = Some(actor.call.start(10 * u8::try_from(at).unwrap() + 11));
    }
    Ok(())
}

/// A hash that identifies a state.
fn state_hash(state: &State) -> u64 {
    let State { shards, actors, delayed, refused, faults, conflicts, work_left, mover } = state;
    let mut delayed: Vec<_> = delayed.iter().map(quorate_proto::codec::encode).collect();
    delayed.sort();
    let mut hash = DefaultHasher::new();
    (&shards.digests, delayed, faults, conflicts, work_left).hash(&mut hash);
    format!("{refused:?} {mover:?}").hash(&mut hash);
    for Actor { call, tries, coordinator } in actors {
        (*call as u8, tries).hash(&mut hash);
        // All tries of a call are the same, except for the id of a new run.
        match coordinator.as_ref().map(Coordinator::next_action) {
            Some(NextAction::Propose(shard, command)) => {
                (shard, quorate_proto::codec::encode(&command)).hash(&mut hash);
            }
            Some(NextAction::Evaluate(..) | NextAction::RetryInShard(_) | NextAction::Done(_)) | None => {}
        }
        format!(
            "{:?}",
            coordinator.as_ref().map(|coordinator| (
                coordinator.final_refusal(),
                coordinator.home(),
                coordinator.last_attempt()
            ))
        )
        .hash(&mut hash);
    }
    hash.finish()
}

pub fn report(what: &str, explored: &[Explored]) {
    let interleavings = explored.iter().fold(0u64, |all, e| all.saturating_add(e.interleavings));
    let states: u64 = explored.iter().map(|e| e.states).sum();
    println!("{what}: {} explorations, {states} states, {interleavings} interleavings", explored.len());
}

#[test]
fn two_calls_with_one_fault() {
    let mut explored = Vec::new();
    for (n, first) in CALLS.iter().enumerate() {
        for second in &CALLS[n..] {
            explored.push(explore(&[*first, *second], 1, Rule::None).unwrap());
        }
    }
    report("two calls, one fault", &explored);
}

#[test]
fn two_calls_with_two_faults() {
    use Call::{Claim, ClaimNotReadyAtHome, NoStep, Start};
    let meetings = [[Claim, Start], [ClaimNotReadyAtHome, NoStep]];
    let explored: Vec<_> = meetings.iter().map(|calls| explore(calls, 2, Rule::None).unwrap()).collect();
    report("two calls, two faults", &explored);
}

#[test]
fn three_calls_with_one_fault() {
    use Call::{Claim, ClaimInShard2, ClaimNotReady, NoStep, Start};
    let meetings = [[Claim, Claim, ClaimInShard2], [Claim, ClaimInShard2, Start], [ClaimNotReady, NoStep, Start]];
    let explored: Vec<_> = meetings.iter().map(|calls| explore(calls, 1, Rule::None).unwrap()).collect();
    report("three calls, one fault", &explored);
}

/// Shows that each rule is necessary, and that the exploration detects errors.
#[test]
fn broken_rules_are_detected() {
    use Call::{Claim, ClaimInShard2, ClaimNotReady, ClaimNotReadyAtHome, Start};
    let breaks = [
        (Rule::NoFence, vec![Claim, Start], 1),
        (Rule::NoFenceOnRefusal, vec![ClaimNotReady, ClaimInShard2], 1),
        (Rule::NoFenceOnRefusalAtHome, vec![ClaimNotReadyAtHome, ClaimInShard2], 1),
        (Rule::ReleaseAnyAttempt, vec![Claim, ClaimInShard2], 1),
        (Rule::IgnoreReservation, vec![Claim, Start], 0),
        (Rule::ReuseNumbers, vec![ClaimNotReady, ClaimInShard2], 1),
    ];
    for (rule, calls, faults) in breaks {
        let found = explore(&calls, faults, rule).map(|e| format!("nothing in {} states", e.states));
        println!("{rule:?}: {}", found.clone().unwrap_or_else(|e| e));
        assert!(found.is_err(), "{rule:?}: {found:?}");
    }
}
