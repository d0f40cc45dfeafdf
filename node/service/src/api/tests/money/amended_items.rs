//! The work item that a correction opens: its cancellation, its deputy, its expiry and its reminders.

use agentprocess::time::Span;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Absence, Assigned, GroupId, Reassign, RunId};
use quorate_raft::groups::Groups as _;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::Read as _;

use super::amendments::{APPROVE, correct, euros, leave_out, rule};
use super::{Company, assert_has, treasurer};
use crate::api::tests::action_record::Record;
use crate::api::tests::server::{TestServer, caller, text, wait};
use crate::api::tests::tool_calls::refusal;
use crate::jobs::deputies::hand_over;

fn shard_of(run: &str) -> GroupId {
    GroupId::Shard(run.parse::<RunId>().unwrap().0.shard)
}

#[test]
fn a_cancellation_ends_a_corrected_approval() {
    let server = TestServer::new();
    let run = Company::new(&server, &rule("")).start();
    run.assess(&[euros(480), euros(1)], "ok");
    run.give("kim", correct(1, "/amount", "4000"));
    let page = run.item();
    let cancel = format!(r#""runId":"{}","reason":"r""#, run.run);
    assert_eq!(refusal(&run.write(&caller("olga"), "cancel", &cancel)), "");
    for decision in [APPROVE, leave_out(&[2]), correct(3, "/amount", "100")] {
        assert_has(&run.send_for(&page, "lee", decision), "was cancelled");
    }
    Record::of(&run);
}

#[test]
fn a_deputy_keeps_the_item_that_she_corrects() {
    let server = TestServer::new();
    let run = Company::new(&server, &rule("")).at("ok", &euros(480));
    let [person, deputy] = ["kim@example.com", "sam@example.com"].map(|who| Assigned::Person(who.to_owned()));
    let item = text(&run.item(), "id").parse().unwrap();
    let reassign = Reassign { item, to: person.clone(), reason: "Hers.".to_owned(), announced: 0 };
    assert_eq!(run.act("olga", WriteAction::Reassign(Box::new(reassign))), "");
    let absence = Some(Absence { deputy, since: server.clock.now(), until: None });
    server.catalog(CatalogCommand::SetDeputy { org: "demo".to_owned(), by: "kim".to_owned(), person, absence });
    wait(hand_over(&*server.groups, shard_of(&run.run), server.clock.now())).unwrap();

    run.give("sam", correct(1, "/amount", "4000"));
    assert_eq!(text(&run.item(), "assignedTo.person"), "sam@example.com");
    assert_has(&run.refusal_of("kim", APPROVE), "assigned to");
    run.give("sam", APPROVE);
    assert_eq!(run.ledger(), [euros(40)]);
    Record::of(&run);
}

#[test]
fn a_corrected_action_expires_from_the_time_of_its_approval() {
    for (minutes, has_expired) in [(59, false), (60, true)] {
        let server = TestServer::new();
        let run = Company::new(&server, &rule("valid_for: 1h")).at("ok", &euros(480));
        run.give("kim", correct(1, "/amount", "4000"));
        server.advance(90);
        run.give("kim", APPROVE);
        server.advance(minutes);
        if has_expired {
            assert_has(&run.stopped_at(&run.claim("pay"), 2), "the approval ok is valid for 1h");
            assert_eq!(run.allow_as(&treasurer("kim")), "");
        }
        assert_eq!(run.ledger(), [euros(40)]);
        Record::of(&run);
    }
}

/// Reminders are for work that nobody looks at, and the corrected value is a new question.
#[test]
fn reminders_count_from_the_correction() {
    const DAY: Span = Span(24 * 3_600_000);
    let server = TestServer::new();
    let run = Company::new(&server, &rule("")).at("ok", &euros(480));
    let in_a_day = |item| Key::Reminder { at: server.clock.now().plus(DAY), run: run.run.parse().unwrap(), item };
    let exists =
        |key: &Key| wait(server.groups.state(shard_of(&run.run))).unwrap().get(&key.encode()).unwrap().is_some();
    let first = in_a_day(1);
    assert!(exists(&first));
    server.advance(60);
    run.give("kim", correct(1, "/amount", "4000"));
    assert!(!exists(&first));
    assert!(exists(&in_a_day(2)));
}
