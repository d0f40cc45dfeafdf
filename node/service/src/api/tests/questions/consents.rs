//! A renewal needs the rights of an approval, and the entry of a call names each consent.

use agentprocess::json::Value;
use quorate_proto::call_list::{CallFacet, CallFilter};
use quorate_proto::shard::ShardCommand;
use quorate_proto::tools::CallAnswer;
use quorate_proto::{Assigned, Command};
use quorate_raft::groups::Groups as _;
use quorate_testing::bindings::TRUSTED_REQUESTER;

use super::effects::{GOODS, start};
use super::scenes::{Run, begins, member, shard};
use super::ways::Way;
use crate::api::tests::action_limits::assert_has;
use crate::api::tests::call_list::{entries, list};
use crate::api::tests::server::{TestServer, at, caller, text, wait};

const WEEK: u64 = 7 * 24 * 60;
const PROTECTED: &str = "protected: true\naccess: { owners: [kim@example.com] }";

fn expire(run: &Run<'_>) {
    run.server.advance(WEEK + 1);
    assert_has(&run.stopped_at(&run.claim("pay"), 1), "has waited too long");
}

fn hand_over(run: &Run<'_>, deputy: Assigned) {
    let person = Assigned::Person("fin@example.com".to_owned());
    let command = ShardCommand::HandOver { org: "demo".to_owned(), person, deputy };
    wait(run.server.groups.propose(shard(run), Command::Shard(command))).unwrap().unwrap();
}

fn last_call(server: &TestServer) -> Value {
    entries(server).into_iter().rfind(|entry| text(entry, "what") == "call_begun").unwrap()
}

#[test]
fn the_requester_does_not_renew_her_own_request_as_a_deputy() {
    let server = TestServer::new();
    let run = start(&server, ", valid_for: 7d", TRUSTED_REQUESTER);
    run.get_approved(&[GOODS]);
    expire(&run);
    hand_over(&run, Assigned::Person("mira@example.com".to_owned()));
    assert_eq!(text(&run.item(), "assignedTo.person"), "fin@example.com");

    hand_over(&run, Assigned::Group("g_other".to_owned()));
    assert_has(&run.answer(&member("mira"), Way::Return).unwrap_err(), "as a deputy");
    run.answer(&member("max"), Way::Return).unwrap();
    assert!(begins(&run));
}

#[test]
fn under_protection_nobody_approves_or_renews_a_value_that_she_has_typed() {
    let server = TestServer::new();
    let run = start(&server, ", valid_for: 7d", PROTECTED);
    run.assess(&[r#"{"amount":250}"#], "ok");
    assert!(run.shown().excludes_correctors);
    run.answer(&caller("fin"), Way::Correct).unwrap();
    assert_has(&run.answer(&caller("fin"), Way::Approve).unwrap_err(), "a value that she has entered");
    run.answer(&caller("kim"), Way::Reassign("g_other")).unwrap();
    run.answer(&member("max"), Way::Approve).unwrap();

    server.advance(WEEK + 1);
    run.stopped_at(&run.claim("pay"), 2);
    assert_has(&run.answer(&caller("fin"), Way::Return).unwrap_err(), "a value that she has entered");
}

#[test]
fn without_protection_she_approves_her_own_correction() {
    let server = TestServer::new();
    let run = start(&server, "", &PROTECTED.replace("protected: true", ""));
    run.assess(&[r#"{"amount":250}"#], "ok");
    run.answer(&caller("fin"), Way::Correct).unwrap();
    run.answer(&caller("fin"), Way::Approve).unwrap();
}

#[test]
fn a_call_names_its_approver_its_renewer_and_who_let_it_be_tried_again() {
    let server = TestServer::new();
    let run = start(&server, ", valid_for: 7d", "");
    run.get_approved(&[GOODS]);
    expire(&run);
    run.answer(&caller("olga"), Way::Reassign("g_other")).unwrap();
    run.answer(&member("flo"), Way::Return).unwrap();
    run.execute(&run.claim("pay"), 1, "unknown", "");
    run.answer(&caller("olga"), Way::Reconcile("pay", CallAnswer::NotHappened)).unwrap();
    run.execute(&run.claim("pay"), 1, "done", "");

    let entry = last_call(&server);
    assert_eq!(at(&entry, "approvedBy").unwrap().to_string(), r#"["fin","flo"]"#);
    let consents = at(&entry, "consents").and_then(Value::as_array).unwrap();
    let consents: Vec<_> = consents.iter().map(|it| format!("{} {}", text(it, "by"), text(it, "answer"))).collect();
    assert_eq!(consents, ["fin approved", "flo returned", "olga not_happened"]);
    for (person, calls) in [("fin", 2), ("flo", 2), ("olga", 1), ("kim", 0)] {
        let filter = CallFilter { facets: vec![CallFacet::Approver(person.to_owned())], ..CallFilter::default() };
        assert_eq!(list(&server, &caller("olga"), &filter).len(), calls, "{person}");
    }
}

/// So an export of any period shows it, also one that lacks her answer.
#[test]
fn the_entry_of_a_call_says_that_the_requester_has_renewed_it() {
    let server = TestServer::new();
    let run = start(&server, ", valid_for: 7d", TRUSTED_REQUESTER);
    run.get_approved(&[GOODS]);
    expire(&run);
    run.answer(&caller("olga"), Way::Reassign("g_other")).unwrap();
    run.answer(&member("mira"), Way::Return).unwrap();
    server.advance(12 * 60);
    assert!(begins(&run));
    let entry = last_call(&server);
    assert_eq!(at(&entry, "samePerson"), Some(&Value::Bool(true)));
    assert_eq!(at(&entry, "approvedBy").unwrap().to_string(), r#"["fin","mira"]"#);
}
