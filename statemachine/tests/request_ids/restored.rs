//! Request ids after a restore that has each shard as of another moment (`docs/contributors/adr/request-ids.md`).

use std::rc::Rc;

use quorate_proto::Code;
use quorate_statemachine::Machine;
use quorate_statemachine::coordinator::NextAction;
use quorate_statemachine::shard::restore::{Repair, finish_move, repair_request_ids, restored_layout};
use quorate_statemachine::store::{MemoryStore, Store};

use crate::calls::{CALLS, Call};
use crate::mover::{Mover, home_in};
use crate::shards::{ID, Shards};

/// The states that each shard had, oldest first.
type History = Vec<Vec<Rc<MemoryStore>>>;

/// Executes calls one after another.
fn history(machine: &Machine, calls: &[Call]) -> History {
    let mut shards = Shards::new(machine);
    let mut history: History = shards.stores.iter().map(|store| vec![Rc::clone(store)]).collect();
    for (number, call) in (1..).zip(calls) {
        let mut coordinator = call.start(10 * number);
        loop {
            match coordinator.next_action() {
                NextAction::Propose(shard, command) => {
                    coordinator.handle_outcome(shards.apply(machine, shard, &command));
                    history[usize::from(shard)].push(Rc::clone(&shards.stores[usize::from(shard)]));
                }
                NextAction::RetryInShard(target) => coordinator = call.start_in(target, 10 * number + 1),
                NextAction::Evaluate(..) => panic!("a step without a check needs an evaluation"),
                NextAction::Done(_) => break,
            }
        }
    }
    history
}

/// Restores each shard as of one of its states.
fn restore(machine: &Machine, stores: [&Rc<MemoryStore>; 3], repair: bool) -> Shards {
    let mut shards = Shards::new(machine);
    shards.stores = stores.map(Rc::clone).to_vec();
    if repair {
        let states = stores.map(|store| store.as_ref().clone());
        let layout = restored_layout(&states, 1, 0).unwrap();
        write(&mut shards, finish_move(&states, layout).unwrap());
        let home = home_in(layout.shards);
        shards.home = home;
        // The other ids of this test are used in each shard.
        let home_of =
            |shard, used: &quorate_statemachine::shard::restore::UsedId| if used.id == ID { home } else { shard };
        let states: Vec<_> = shards.stores.iter().map(|store| store.as_ref().clone()).collect();
        write(&mut shards, repair_request_ids(&states, home_of).unwrap());
    }
    (0..3).for_each(|shard| shards.refresh(shard));
    shards
}

fn write(shards: &mut Shards, repairs: Vec<Repair>) {
    for (store, changes) in shards.stores.iter_mut().zip(repairs) {
        for (key, value) in changes {
            match value {
                Some(value) => Rc::make_mut(store).put(key, value),
                None => Rc::make_mut(store).delete(key),
            }
        }
    }
}

/// Makes a call after the restore, and then each other call.
fn check(machine: &Machine, shards: &Shards, call: Call) -> Result<(), String> {
    let execute = |shards: &mut Shards, call: Call, number| {
        crate::broken_rules::execute(crate::broken_rules::Rule::None, shards, machine, call, number)
    };
    let before = shards.recorded().first().map(|(fingerprint, reply)| (*fingerprint, reply.clone()));
    let mut after = shards.clone();
    let outcome = execute(&mut after, call, 99);
    match (&before, &outcome) {
        (_, Err(refusal)) if refusal.code == Code::Retry => return Err(format!("{call:?} gets {refusal:?}")),
        (Some((of, reply)), _) if *of == call.fingerprint() && outcome.as_ref() != Ok(reply) => {
            return Err(format!("{call:?} is not replayed, but gets {outcome:?}"));
        }
        _ => {}
    }
    for other in CALLS {
        drop(execute(&mut after, other, 98));
        let (effects, recorded) = (after.effects(), after.recorded().len());
        if effects > 1 || recorded != effects {
            return Err(format!("{effects} effects and {recorded} records after {call:?} and {other:?}"));
        }
    }
    Ok(())
}

/// Restores all combinations of the states that the shards had, and returns their number.
fn check_all(calls: &[Call], repair: bool) -> Result<usize, String> {
    let machine = Machine::default();
    let history = history(&machine, calls);
    let mut restored = 0;
    for first in &history[0] {
        for second in &history[1] {
            for third in &history[2] {
                let shards = restore(&machine, [first, second, third], repair);
                for call in CALLS {
                    check(&machine, &shards, call).map_err(|e| format!("{calls:?}: {e}"))?;
                }
                restored += 1;
            }
        }
    }
    Ok(restored)
}

/// Each list starts with refused calls, which leave fences and release the id.
const HISTORIES: [&[Call]; 6] = {
    use Call::{Cancel, Claim, ClaimInShard2, NoProcess, NoRun, NoStep, Start, StartAnywhere};
    [
        &[Claim],
        &[NoStep, ClaimInShard2],
        &[NoRun, NoStep, Cancel],
        &[NoStep, NoProcess, NoRun, Start],
        &[NoStep, NoStep, NoStep, StartAnywhere],
        &[NoProcess, NoProcess, Claim, Cancel],
    ]
};

#[test]
fn ids_are_replayed_and_never_used_twice_after_a_restore() {
    let restored: Vec<_> = HISTORIES.iter().map(|calls| check_all(calls, true).unwrap()).collect();
    assert!(restored.iter().sum::<usize>() > 100, "{restored:?}");
}

#[test]
fn without_the_repair_an_id_is_used_twice() {
    let error = check_all(&[Call::Claim], false).unwrap_err();
    assert!(error.contains("2 effects"), "{error}");
}

/// Shard 1 has fenced many attempts, and the home does not know any of them.
#[test]
fn new_attempts_are_not_mistaken_for_old_ones() {
    let machine = Machine::default();
    let history = history(&machine, &[Call::NoStep; 20]);
    let restored = |repair| {
        let shards = restore(&machine, [&history[0][0], history[1].last().unwrap(), &history[2][0]], repair);
        check(&machine, &shards, Call::Claim)
    };
    assert!(restored(false).unwrap_err().contains("Retry"));
    restored(true).unwrap();
}

/// A refused call, an accepted one, and then the move.
#[test]
fn ids_are_kept_if_each_shard_has_seen_another_part_of_a_move() {
    let machine = Machine::default();
    for (call, to) in [(Call::Start, 2), (Call::Claim, 2), (Call::Claim, 3), (Call::ClaimInShard2, 2)] {
        let mut history = history(&machine, &[Call::NoStep, call]);
        let mut shards = restore(&machine, [0, 1, 2].map(|shard| history[shard].last().unwrap()), false);
        let mut mover = Mover::start(&mut shards, &machine, (0, to));
        while let Some((shard, command)) = mover.next() {
            let outcome = shards.apply(&machine, shard, &command);
            mover.handle_outcome(&mut shards, outcome);
            history[usize::from(shard)].push(Rc::clone(&shards.stores[usize::from(shard)]));
        }
        for first in &history[0] {
            for second in &history[1] {
                for third in &history[2] {
                    let restored = restore(&machine, [first, second, third], true);
                    check(&machine, &restored, call).unwrap();
                    check(&machine, &restored, Call::CancelHome).unwrap();
                }
            }
        }
    }
}
