//! Shards that break one rule of the protocol, to show that the exploration detects this.

use std::rc::Rc;

use quorate_proto::homes::HomesCommand;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Outcome, Reply, RequestCommand, RequestIdStatus, RequestReply};
use quorate_statemachine::Machine;
use quorate_statemachine::coordinator::NextAction;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::read::{self, RequestRow};
use quorate_statemachine::store::{MemoryStore, Store};

use crate::calls::Call;
use crate::shards::{HOME, ID, Shards};

/// The rule that the shards break.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    None,
    /// The target replies that an attempt is fenced, but does not fence it.
    NoFence,
    /// A refused attempt is not fenced.
    NoFenceOnRefusal,
    /// An attempt that was refused at home is not fenced.
    NoFenceOnRefusalAtHome,
    /// A release frees the id even if another attempt has it.
    ReleaseAnyAttempt,
    /// A write at home ignores the reservation of another call.
    IgnoreReservation,
    /// The home shard gives the same number twice.
    ReuseNumbers,
    /// A new home does not store the ids that it receives.
    ForgetMovedIds,
    /// An old home goes on with the ids that it has handed over.
    KeepMovedIds,
}

/// Applies a command, and breaks `rule`.
pub fn apply(rule: Rule, shards: &mut Shards, machine: &Machine, shard: u16, command: &ShardCommand) -> Outcome {
    let store = &shards.stores[usize::from(shard)];
    let row = || read::request(store.as_ref(), "o", ID).unwrap();
    match (rule, command) {
        (Rule::NoFence, ShardCommand::Request { command: RequestCommand::Fence(_), .. }) => match row() {
            Some(RequestRow::Recorded { .. }) => shards.apply(machine, shard, command),
            _ => Ok(Reply::Request(RequestReply::Fenced)),
        },
        (Rule::NoFenceOnRefusal, ShardCommand::Write { id_status: RequestIdStatus::Reserved(_), .. })
        | (Rule::NoFenceOnRefusalAtHome, ShardCommand::Write { id_status: RequestIdStatus::AtHome(_), .. }) => {
            let before = store.clone();
            let outcome = shards.apply(machine, shard, command);
            if outcome.is_err() {
                restore_fences(Rc::make_mut(&mut shards.stores[usize::from(shard)]), &before);
                shards.refresh(shard);
            }
            outcome
        }
        (
            Rule::ReleaseAnyAttempt,
            ShardCommand::Request { org, request, command: RequestCommand::Release(attempt) },
        ) => {
            let attempt = match row() {
                Some(RequestRow::Reserved { reservation, .. }) => reservation.attempt,
                _ => *attempt,
            };
            let (org, request, command) = (org.clone(), request.clone(), RequestCommand::Release(attempt));
            shards.apply(machine, shard, &ShardCommand::Request { org, request, command })
        }
        (Rule::IgnoreReservation, ShardCommand::Write { id_status: RequestIdStatus::AtHome(_), .. }) => {
            if matches!(row(), Some(RequestRow::Reserved { .. })) {
                let key = Key::Request { org: "o".to_owned(), id: ID.to_owned() };
                Rc::make_mut(&mut shards.stores[usize::from(shard)]).delete(key.encode());
            }
            shards.apply(machine, shard, command)
        }
        (Rule::ReuseNumbers, ShardCommand::Request { command: RequestCommand::Reserve { .. }, .. }) => {
            let outcome = shards.apply(machine, shard, command);
            Rc::make_mut(&mut shards.stores[usize::from(HOME)]).delete(Key::AttemptLast.encode());
            shards.refresh(HOME);
            outcome
        }
        (Rule::ForgetMovedIds, ShardCommand::Homes(HomesCommand::Receive(_))) => Ok(Reply::Done),
        (Rule::KeepMovedIds, ShardCommand::Write { .. } | ShardCommand::Request { .. }) if shard == HOME => {
            let homes = store.rows().find(|(key, _)| *key == Key::Homes.encode()).map(|(_, row)| row.to_vec()).unwrap();
            Rc::make_mut(&mut shards.stores[usize::from(HOME)]).delete(Key::Homes.encode());
            shards.refresh(HOME);
            let outcome = shards.apply(machine, shard, command);
            Rc::make_mut(&mut shards.stores[usize::from(HOME)]).put(Key::Homes.encode(), homes);
            shards.refresh(HOME);
            outcome
        }
        _ => shards.apply(machine, shard, command),
    }
}

/// Executes a call without interruption.
pub fn execute(rule: Rule, shards: &mut Shards, machine: &Machine, call: Call, number: u8) -> Outcome {
    let mut coordinator = call.start_at(shards.home, number);
    loop {
        match coordinator.next_action() {
            NextAction::Propose(shard, command) => {
                coordinator.handle_outcome(apply(rule, shards, machine, shard, &command));
            }
            NextAction::RetryInShard(target) => coordinator = call.start_in(target, number),
            NextAction::Evaluate(..) => panic!("a step without a check needs an evaluation"),
            NextAction::Done(outcome) => return outcome,
        }
    }
}

/// Restores the fences from `before`.
fn restore_fences(store: &mut MemoryStore, before: &MemoryStore) {
    let is_fence = |key: &[u8]| {
        matches!(
            Key::decode(key),
            Some(Key::Fence { .. } | Key::FenceAge { .. } | Key::Fences { .. } | Key::AttemptLast)
        )
    };
    let new: Vec<_> = store.rows().filter(|(k, _)| is_fence(k)).map(|(k, _)| k.to_vec()).collect();
    for key in new {
        store.delete(key);
    }
    for (key, value) in before.rows().filter(|(k, _)| is_fence(k)) {
        store.put(key.to_vec(), value.to_vec());
    }
}
