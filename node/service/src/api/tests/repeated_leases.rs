//! Steps whose lease ends again and again (LEASE-REPEATED).

use agentprocess::json::Value;
use quorate_proto::catalog::ChangeId;
use quorate_proto::{Code, GroupId};
use quorate_statemachine::shard::read;

use super::fleets::{claim, runs_of, with_runs};
use super::server::{TestServer, at, caller, text, wait};

const LEASE_MINUTES: u64 = 10;

/// Claims a step and lets the lease end. Returns the count in the claim.
fn crash(server: &TestServer, run: &str, n: u32) -> Option<u64> {
    let claimed = server.ok("a1", "claim", &claim(run, &format!("crash{n}")));
    server.advance(LEASE_MINUTES);
    at(&claimed, "extensions.leasesEnded").and_then(Value::as_u64)
}

fn list(server: &TestServer, arguments: &str) -> Vec<String> {
    runs_of(&server.ok("a1", "get_work", arguments))
}

fn escalate(server: &TestServer, who: &str, request: u8, run: &str, step: &str) -> Result<(), Code> {
    let id = ChangeId { request: [request; 16], body: [0; 16] };
    let (step, note) = (step.to_owned(), "It crashes.".to_owned());
    wait(server.api.escalate_step(&caller(who), id, run.parse().unwrap(), step, note)).map_err(|refusal| refusal.code)
}

#[test]
fn claims_carry_the_count_and_operators_are_told() {
    let (server, runs) = with_runs(1);
    let counts: Vec<_> = (0..7).map(|n| crash(&server, &runs[0], n)).collect();
    assert_eq!(counts, [None, None, None, Some(3), Some(4), Some(5), Some(6)]);
    assert_eq!(crash(&server, &runs[0], 3), Some(3), "a repeated claim gets its original result");
    for rows in [read::outbox, read::notices] {
        let found = (0..4).flat_map(|shard| rows(&server.groups.store(GroupId::Shard(shard)), 0, 10).unwrap());
        let told: Vec<_> = found.map(|(_, told)| (told.kind, told.groups)).collect();
        assert_eq!(told, vec![("lease_repeated".to_owned(), vec!["g_ops".to_owned()]); 2], "after 3 and 6 leases");
    }
}

#[test]
fn a_failing_step_is_left_out_for_a_growing_time() {
    let (server, runs) = with_runs(3);
    for n in 0..3 {
        assert_eq!(list(&server, "{}"), runs);
        crash(&server, &runs[0], n);
    }
    for (n, minutes) in [(3, 10), (4, 20)] {
        assert_eq!(list(&server, r#"{"limit":1}"#), runs[1..2]);
        server.advance(minutes - 1);
        assert_eq!(list(&server, "{}"), runs[1..]);
        server.advance(1);
        assert_eq!(list(&server, "{}"), runs);
        crash(&server, &runs[0], n);
    }
    for run in &runs[1..] {
        server.ok("a2", "claim", &claim(run, run));
    }
    assert_eq!(list(&server, "{}"), [""; 0], "also when no other work is ready");
}

/// The agent restarts every five minutes, and crashes on the first step that it gets.
#[test]
fn steps_that_crash_their_agents_are_rarely_handed_out_and_stay_claimable() {
    let (server, runs) = with_runs(2);
    let mut handed_out = [[0; 2]; 2];
    for (day, n) in (0..2 * 288).map(|n| (n / 288, n)) {
        if let Some(run) = list(&server, "{}").first() {
            server.ok("a1", "claim", &claim(run, &format!("crash{n}")));
            handed_out[day][runs.iter().position(|other| other == run).unwrap()] += 1;
        }
        server.advance(5);
    }
    assert!(handed_out[0].iter().all(|count| (10..=13).contains(count)), "{handed_out:?}");
    assert!(handed_out[1].iter().all(|count| (5..=6).contains(count)), "every four hours: {handed_out:?}");
    server.advance(LEASE_MINUTES);
    crash(&server, &runs[0], 1000);
    assert!(!list(&server, "{}").contains(&runs[0]));
    server.ok("a2", "claim", &claim(&runs[0], "by hand"));
}

#[test]
fn an_operator_escalates_a_failing_step() {
    let (server, runs) = with_runs(1);
    let run = &runs[0];
    server.ok("a1", "claim", &claim(run, "first"));
    assert_eq!(escalate(&server, "olga", 1, run, "a"), Err(Code::Conflict), "its agent may be healthy");
    server.advance(LEASE_MINUTES);
    for n in 0..2 {
        crash(&server, run, n);
    }
    let token = text(&server.ok("a1", "claim", &claim(run, "last")), "token");
    assert_eq!(escalate(&server, "fin", 2, run, "a"), Err(Code::Forbidden));
    assert_eq!(escalate(&server, "olga", 3, run, "none"), Err(Code::NotFound));
    for _ in 0..2 {
        assert_eq!(escalate(&server, "olga", 4, run, "a"), Ok(()));
    }
    assert_eq!(escalate(&server, "olga", 5, run, "a"), Err(Code::Conflict), "it waits for a person");
    assert_eq!(server.refused("a1", "renew", &format!(r#"{{"token":"{token}","requestId":"n"}}"#)).0, "stale");

    let work = server.ok("olga", "get_work", "{}");
    let field = |name: &str| text(&work, &format!("items.0.workItem.{name}"));
    assert_eq!([field("escalation.by"), field("escalation.note")], ["olga", "It crashes."]);
    let (item, snapshot) = (field("id"), field("snapshot"));
    let returned = format!(
        r#"{{"runId":"{run}","workItemId":"{item}","snapshot":"{snapshot}","decision":"returned","note":"Fixed.","requestId":"d"}}"#
    );
    server.ok("olga", "decide", &returned);
    assert_eq!(crash(&server, run, 9), None, "the count starts again");
    assert_eq!(escalate(&server, "olga", 6, run, "a"), Ok(()), "a ready step");
}
