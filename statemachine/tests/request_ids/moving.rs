//! Request ids whose home moves: to shard 1 by its hash, and to shard 2 because it starts with the id of a run there.

use quorate_proto::homes::HomesCommand;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Attempt, Reply, RequestCommand, RequestIdStatus, RequestReply};
use quorate_statemachine::Machine;
use quorate_statemachine::shard::homes::ROWS_PER_ENTRY;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::read;

use crate::broken_rules::{Rule, execute};
use crate::calls::{CALLS, Call};
use crate::explore::{explore_move, report};
use crate::mover::{Mover, home_in};
use crate::shards::{HOME, ID, Shards, request, run, write_command};
use crate::support::refused;

#[test]
fn the_id_has_three_homes() {
    assert!(ID.starts_with(&format!("{}:", run(2, 1))));
    assert_eq!([0, 2, 3].map(home_in), [HOME, 1, 2]);
}

#[test]
fn one_call_with_one_fault_during_a_move() {
    use Call::{Claim, ClaimInShard2, ClaimNotReady, ClaimNotReadyAtHome, StartAnywhere};
    let calls = [Claim, ClaimInShard2, ClaimNotReady, ClaimNotReadyAtHome, StartAnywhere];
    let explored = calls.map(|call| explore_move(&[call], 1, Rule::None, Some(2)).unwrap());
    report("one call, a move, one fault", &explored);
}

#[test]
fn two_calls_during_a_move() {
    use Call::{Claim, ClaimInShard2, NoStep, Start};
    let meetings = [
        ([Claim, Start], 2, 0),
        ([Claim, Claim], 2, 0),
        ([NoStep, Start], 3, 0),
        ([ClaimInShard2, Start], 3, 0),
        ([Claim, ClaimInShard2], 2, 1),
    ];
    let explored = meetings.map(|(calls, to, faults)| explore_move(&calls, faults, Rule::None, Some(to)).unwrap());
    report("two calls, a move", &explored);
}

#[test]
fn broken_rules_of_a_move_are_detected() {
    for rule in [Rule::ForgetMovedIds, Rule::KeepMovedIds] {
        let found = explore_move(&[Call::Start, Call::ClaimInShard2], 0, rule, Some(2));
        assert!(found.is_err(), "{rule:?}: {found:?}");
    }
}

#[test]
fn an_id_replays_and_conflicts_after_two_moves() {
    let machine = Machine::default();
    for call in [Call::Start, Call::Claim, Call::ClaimInShard2] {
        let mut shards = Shards::new(&machine);
        let original = execute(Rule::None, &mut shards, &machine, call, 1);
        for layouts in [(0, 2), (2, 3)] {
            Mover::start(&mut shards, &machine, layouts).finish(&mut shards, &machine);
        }
        // Nodes that know each of the three layouts.
        for home in 0..3 {
            shards.home = home;
            assert_eq!(execute(Rule::None, &mut shards, &machine, call, 3), original);
            for other in CALLS.into_iter().filter(|other| *other != call) {
                assert!(execute(Rule::None, &mut shards, &machine, other, 5).is_err(), "{call:?}, {other:?}");
            }
        }
        for old in shards.stores.iter().take(2) {
            let row = read::request(old.as_ref(), "o", ID).unwrap();
            assert!(!matches!(row, Some(read::RequestRow::Reserved { .. })), "{call:?}: {row:?}");
        }
    }
}

#[test]
fn the_fence_of_an_old_home_stops_no_attempt_of_the_new_one() {
    let machine = Machine::default();
    let mut shards = Shards::new(&machine);
    let (old, new) = (|number| Attempt { home: HOME, number }, |number| Attempt { home: 2, number });
    let claim = |shards: &mut Shards, attempt| {
        shards.apply(&machine, 1, &write_command(RequestIdStatus::Reserved(attempt), &Call::Claim.write()))
    };
    let other = ShardCommand::Request {
        org: "o".to_owned(),
        request: "other".to_owned(),
        command: RequestCommand::Fence(new(1)),
    };
    for fence in [other, request(RequestCommand::Fence(old(50))), request(RequestCommand::Fence(new(2)))] {
        assert_eq!(shards.apply(&machine, 1, &fence), Ok(Reply::Request(RequestReply::Fenced)));
    }
    for fenced in [old(50), new(2)] {
        assert!(matches!(claim(&mut shards, fenced), Ok(Reply::Request(RequestReply::Stale { .. }))), "{fenced:?}");
    }
    assert!(matches!(claim(&mut shards, new(3)), Ok(Reply::Claimed { .. })));
}

#[test]
fn a_shard_sends_its_ids_in_parts_and_continues_where_it_was() {
    let machine = Machine::default();
    let mut shards = Shards::new(&machine);
    let store = std::rc::Rc::make_mut(&mut shards.stores[0]);
    let row = read::RequestRow::Recorded { fingerprint: [1; 32], reply: Reply::Done };
    for n in 0..ROWS_PER_ENTRY * 3 / 2 {
        let key = Key::Request { org: "o".to_owned(), id: n.to_string() };
        quorate_statemachine::store::Store::put(store, key.encode(), quorate_proto::codec::encode(&row));
    }
    shards.refresh(0);
    let send = |shards: &mut Shards, received| {
        shards.apply(&machine, 0, &ShardCommand::Homes(HomesCommand::Send { to: 2, received }))
    };
    assert_eq!(refused(send(&mut shards, None)).0, quorate_proto::Code::Retry, "the move was not announced");
    Mover::start(&mut shards, &machine, (0, 2));
    let Ok(Reply::Leaving(first)) = send(&mut shards, None) else { panic!("no first part") };
    let Ok(Reply::Leaving(second)) = send(&mut shards, Some(first.until.clone())) else { panic!("no second part") };
    assert!((400..600).contains(&first.ids.len()) && (150..350).contains(&second.ids.len()));
    for repeated in [None, Some(first.until)] {
        assert_eq!(send(&mut shards, repeated), Ok(Reply::Leaving(second.clone())));
    }
    assert_eq!(send(&mut shards, Some(second.until)), Ok(Reply::Done));
}
