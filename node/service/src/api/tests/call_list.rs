//! The list of the calls of all runs, and their entries in the audit log.

use std::collections::BTreeSet;

use agentprocess::json::{self, Object, Value};
use agentprocess::time::Span;
use futures_util::TryStreamExt as _;
use quorate_model::admin::{CallQuery, ListedCall};
use quorate_proto::call_list::CallFilter;
use quorate_proto::catalog::ChangeId;
use quorate_proto::tools::CallAnswer;
use quorate_proto::{Caller, Grant, GroupId};
use quorate_raft::groups::Groups as _;
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::shard::keys::{Key, Tag};
use quorate_statemachine::shard::verify::verify;
use quorate_statemachine::store::{Read as _, Store as _};
use quorate_testing::bindings::TRUSTED_REQUESTER;

use super::actions::{self, ABOVE_100, amount};
use super::outcomes::settle;
use super::retention::{DAY_MINUTES, clean, keep_for, on_node, rows};
use super::server::{TestGroups, TestServer, at, caller, simple, text, wait};
use super::tool_calls::{RIGHT, Refund, refusal, tools};
use crate::api::AuditRange;
use crate::api::calls::route::group_of;

/// From pages of two. Also checks the rows of all shards.
pub(super) fn list<G: TestGroups>(server: &TestServer<G>, who: &Caller, filter: &CallFilter) -> Vec<ListedCall> {
    for shard in server.groups.shards().groups() {
        verify(&wait(server.groups.state(shard)).unwrap()).unwrap();
    }
    let (mut all, mut cursor) = (Vec::new(), None);
    loop {
        let (calls, next) = wait(server.api.list_calls(who, filter, cursor.as_deref(), 2)).unwrap();
        all.extend(calls);
        cursor = next;
        if cursor.is_none() {
            return all;
        }
    }
}

pub(super) fn all<G: TestGroups>(server: &TestServer<G>) -> Vec<ListedCall> {
    list(server, &caller("olga"), &CallFilter::default())
}

fn outcomes(server: &TestServer) -> Vec<String> {
    all(server).into_iter().map(|call| call.outcome).collect()
}

/// The entries about calls in the signed log, without the fields of their lines.
pub(super) fn entries<G: TestGroups>(server: &TestServer<G>) -> Vec<Value> {
    let export = server.api.audit_log("demo", AuditRange::default(), |_| Object::new());
    let lines = wait(async { export.await?.try_collect::<Vec<_>>().await }).unwrap().concat();
    let lines = lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    let entries = lines.map(|line| json::parse(line, 100).unwrap().as_object().unwrap().clone());
    let without_chain = |mut entry: Object| {
        entry.remove("prev");
        entry.remove("type");
        Value::from(entry)
    };
    entries.filter(|entry| entry.get("tool").is_some()).map(without_chain).collect()
}

fn shard_of(run: &str) -> GroupId {
    group_of(run.parse().unwrap())
}

fn cancel(server: &TestServer, run: &str) {
    server.ok("olga", "cancel", &format!(r#"{{"runId":"{run}","reason":"r","requestId":"{run}:cancel"}}"#));
}

fn erase(server: &TestServer, run: &str) {
    let id = ChangeId { request: [9; 16], body: [9; 16] };
    wait(server.api.erase_run(&caller("olga"), id, run.parse().unwrap(), "r".to_owned())).unwrap();
}

/// Starts a run of the process `p`, in which the agent makes calls of these tools with these outcomes. Then a minute passes.
pub(super) fn run_with_calls(server: &TestServer, name: usize, agent: &str, calls: &[(&str, &str)]) -> String {
    let view = server.ok("mira", "start_run", &format!(r#"{{"process":"p","inputs":{{}},"requestId":"{name}"}}"#));
    let [run, step] = ["run.id", "steps.0.id"].map(|path| text(&view, path));
    let claim = server.ok(agent, "claim", &format!(r#"{{"runId":"{run}","stepId":"{step}","requestId":"{run}:c"}}"#));
    for (number, (tool, outcome)) in (1..).zip(calls) {
        // A deletion removes all audit entries that a run has at one time together.
        if number % 50 == 0 {
            server.clock.advance(Span(1));
        }
        for (name, fields) in [
            ("quorate_begin_call", format!(r#""tool":"{tool}","arguments":{{"n":{number}}}"#)),
            ("quorate_end_call", format!(r#""call":{number},"outcome":"{outcome}""#)),
        ] {
            let about = format!(r#""token":"{}","requestId":"{run}:{name}:{number}""#, text(&claim, "token"));
            let answer = wait(server.api.call(&caller(agent), name, format!("{{{about},{fields}}}"))).unwrap();
            assert_eq!(answer.refusal(), None);
        }
    }
    server.advance(1);
    run
}

/// A refused call, and one whose outcome a person has settled.
fn settled_refund<'a>(server: &'a TestServer, more_bindings: &str) -> Refund<'a, MemoryGroups> {
    let refund = Refund::new(server, &(tools("") + more_bindings));
    let claim = refund.approve();
    refund.pay(&claim, r#"{"order":"A","amount":4800}"#);
    refund.pay(&claim, RIGHT);
    refund.end(&claim, 1, "unknown");
    settle(&refund, "olga", 1, CallAnswer::Happened).unwrap();
    refund
}

#[test]
fn the_list_follows_what_becomes_of_a_call() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(""));
    let claim = refund.approve();
    refund.pay(&claim, "{}");
    refund.pay(&claim, RIGHT);
    assert_eq!(outcomes(&server), ["running", "refused"]);
    server.advance(60);
    assert_eq!(outcomes(&server), ["unknown", "refused"], "its lease has ended");
    settle(&refund, "olga", 1, CallAnswer::NotHappened).unwrap();
    assert_eq!(outcomes(&server), ["not_made", "refused"]);
    assert_eq!(all(&server)[0].reconciled_by.as_deref(), Some("olga"));
    refund.end(&claim, 1, "done");

    let [done, refused] = &all(&server)[..] else { panic!("not two calls") };
    assert_eq!((&*done.outcome, done.result.as_deref(), &done.reconciled_by), ("done", Some("P-1 s3cret"), &None));
    assert_eq!([&done.agent, &done.requester, &done.approved_by.concat()], ["a1", "mira", "fin"]);
    assert_eq!((done.arguments.get(), done.same_person), (RIGHT, false));
    assert!(refused.reason.as_ref().unwrap().contains("amount must be 48") && refused.key.is_none());
}

#[test]
fn filters_combine_over_all_shards() {
    let server = TestServer::new();
    server.publish(&simple("p"));
    let mut expected = Vec::new();
    for n in 0..12 {
        let (agent, outcome) = (["a1", "a2"][n % 2], ["done", "failed", "not_made"][n % 3]);
        let run = run_with_calls(&server, n, agent, &[("a/b", "done"), ("a/c", outcome)]);
        expected.extend([(n, run.clone(), agent, "a/b", "done"), (n, run, agent, "a/c", outcome)]);
    }
    expected.reverse();
    let shards: BTreeSet<_> = expected.iter().map(|(_, run, ..)| shard_of(run)).collect();
    assert!(shards.len() > 1, "{shards:?}");
    let owned = |text: Option<&str>| text.map(str::to_owned);
    for (agent, tool, outcome, minutes) in [
        (None, None, None, 0..12),
        (Some("a2"), None, None, 0..12),
        (None, Some("a/c"), Some("done"), 0..12),
        (Some("a1"), Some("a/c"), Some("failed"), 0..12),
        (None, Some("a/b"), Some("failed"), 0..12),
        (None, Some("a/c"), None, 3..7),
    ] {
        let [since, until] = [minutes.start, minutes.end].map(|minute| Some(format!("2026-10-06T09:{minute:02}:00Z")));
        let query = CallQuery {
            agent: owned(agent),
            tool: owned(tool),
            outcome: owned(outcome),
            since,
            until,
            ..CallQuery::default()
        };
        let found = list(&server, &caller("sam"), &query.filter(|_| None).unwrap());
        let found: Vec<_> = found.iter().map(|call| (call.run.as_str(), call.tool.as_str())).collect();
        let fits = |wanted: Option<&str>, own: &str| wanted.is_none_or(|wanted| wanted == own);
        let wanted = expected.iter().filter(|(n, _, own_agent, own_tool, own_outcome)| {
            minutes.contains(n) && fits(agent, own_agent) && fits(tool, own_tool) && fits(outcome, own_outcome)
        });
        assert_eq!(found, wanted.map(|(_, run, _, tool, _)| (run.as_str(), *tool)).collect::<Vec<_>>(), "{query:?}");
    }
}

#[test]
fn only_the_readers_of_a_run_see_its_calls() {
    let server = TestServer::new();
    let agents = "agents: { assess: [agent:a1], pay: [agent:a1] }";
    settled_refund(&server, &format!("access: {{ owners: [kim@example.com], readers: [id:hana], {agents} }}"));
    let mut auditor = caller("ida");
    auditor.grant(Grant::Auditor);
    let count = |who: &Caller| list(&server, who, &CallFilter::default()).len();
    assert_eq!(["olga", "kim", "hana", "mira", "fin"].map(|who| count(&caller(who))), [2; 5]);
    assert_eq!([&auditor, &caller("sam"), &caller("b1")].map(count), [2, 0, 0]);
}

#[test]
fn an_action_names_only_those_who_saw_it_and_a_read_is_not_listed() {
    for (next, approvers) in [("ok", "fin"), ("pay", "")] {
        let server = TestServer::new();
        let refund = actions::start(&server, &format!("{ABOVE_100}, reads_if: {{ /dry: {{ equals: true }} }}"));
        let claim = refund.claim("assess");
        assert_eq!(refusal(&refund.propose_with(&claim, r#"{"dry":true}"#, r#""try":1"#)), "");
        refund.end(&claim, 1, "done");
        for sum in [10, 20] {
            refund.propose(&claim, &amount(sum));
        }
        assert_eq!(refund.route(&claim, next), "");
        if next == "ok" {
            refund.decide("fin", "approved");
        }
        let claim = refund.claim("pay");
        for action in [1, 2] {
            refund.execute(&claim, action, "done", "ok");
        }
        let found: Vec<_> = all(&server).iter().map(|call| (call.action, call.approved_by.concat())).collect();
        assert_eq!(found, [2, 1].map(|action| (Some(action), approvers.to_owned())));
        assert_eq!(entries(&server).len(), 4);
        let query = CallQuery { approver: Some("fin@example.com".to_owned()), ..CallQuery::default() };
        let approved = list(&server, &caller("sam"), &query.filter(|_| Some("fin".to_owned())).unwrap());
        assert_eq!(approved.len(), if next == "ok" { 2 } else { 0 });
    }
}

#[test]
fn an_approval_by_the_requester_or_for_her_assistant_is_marked() {
    let mut assistant = caller("a7");
    assistant.grant(Grant::ActsFor("fin@example.com"));
    for (starter, is_same) in [(caller("fin"), true), (assistant, true), (caller("a7"), false)] {
        let server = TestServer::new();
        let mut refund = Refund::new(&server, &(tools("") + TRUSTED_REQUESTER));
        let view = refund.write(&starter, "start_run", r#""process":"refund","inputs":{"order":"A"}"#);
        refund.run = text(&view, "data.run.id");
        refund.pay(&refund.approve(), RIGHT);
        assert_eq!(all(&server)[0].same_person, is_same, "{}", starter.id);
        assert_eq!(at(&entries(&server)[0], "samePerson"), Some(&is_same.into()));
    }
}

#[test]
fn the_audit_log_has_each_call_and_its_settlement() {
    let server = TestServer::new();
    let refund = settled_refund(&server, "");
    settle(&refund, "olga", 1, CallAnswer::Again).unwrap();
    let entries = entries(&server);
    let expected = [
        ("call_refused", "a1", "reason", "amount must be 48"),
        ("call_begun", "a1", "approvedBy", r#"["fin"]"#),
        ("call_ended", "a1", "result", "P-1 s3cret"),
        ("call_settled", "olga", "answer", "happened"),
        ("call_settled", "olga", "answer", "again"),
    ];
    assert_eq!(entries.len(), expected.len(), "{entries:?}");
    for (entry, (what, by, field, part)) in entries.iter().zip(expected) {
        assert_eq!(["what", "by", "step", "tool"].map(|name| text(entry, name)), [what, by, "pay", "shop/refund"]);
        assert!(at(entry, field).unwrap().to_string().contains(part), "{entry}");
    }
    let key = all(&server).remove(0).key.unwrap();
    assert!(entries[1..].iter().all(|entry| text(entry, "key") == key));
    assert_eq!(at(&entries[1], "arguments").unwrap().to_string(), RIGHT);
    assert_eq!(["requester", "rule.approval"].map(|name| text(&entries[1], name)), ["mira", "ok"]);
}

#[test]
fn only_an_erasure_keeps_that_the_calls_happened() {
    for (is_protected, is_erased) in [(true, true), (true, false), (false, true)] {
        let server = TestServer::new();
        let refund =
            settled_refund(&server, &format!("access: {{ owners: [id:kim, id:hana] }}\nprotected: {is_protected}"));
        cancel(&server, &refund.run);
        let without_content = |entry: Value| {
            let mut fields = entry.as_object().unwrap().clone();
            for name in ["arguments", "hashed", "result", "reason", "objection", "from"] {
                fields.remove(name);
            }
            if fields.remove("answered").is_some() {
                fields.remove("requester");
            }
            fields.set("erased", true);
            if !is_protected {
                quorate_statemachine::shard::call_index::erasure::anonymize(&mut fields);
                fields.set("anonymous", true);
            }
            json::canonical(&fields.into())
        };
        let kept: Vec<_> = entries(&server).into_iter().filter(|_| is_erased).map(without_content).collect();
        assert_eq!(kept.len(), if is_erased { 4 } else { 0 });
        if is_erased {
            erase(&server, &refund.run);
        }
        server.advance(2 * DAY_MINUTES);
        clean(&server, &on_node(&server, 1, keep_for(1)));

        assert_eq!(entries(&server).iter().map(json::canonical).collect::<Vec<_>>(), kept);
        assert!(all(&server).is_empty() && !refund.stores("s3cret") && !refund.stores("4800"));
        assert_eq!(refund.stores(r#""requester":"mira""#), is_protected && is_erased);
        let left = rows(&server).into_iter().map(|(key, _)| key).filter(|key| {
            matches!(key, Key::CallEntry { .. } | Key::ListedCall { .. } | Key::CallList { .. } | Key::Audit { .. })
        });
        assert_eq!(left.count(), 2 * kept.len());
    }
}

#[test]
fn a_long_run_that_is_half_deleted_hides_no_later_entries() {
    let server = TestServer::new();
    server.publish(&simple("p"));
    let long = run_with_calls(&server, 0, "a1", &[("a/b", "done"); 310]);
    let mut later = 0;
    // Until one is in the same shard.
    while shard_of(&run_with_calls(&server, later + 1, "a1", &[("a/c", "done")])) != shard_of(&long) {
        later += 1;
    }
    cancel(&server, &long);
    // Retention keeps no entry of the run, as an erasure would.
    server.advance(2 * DAY_MINUTES);
    let runs = vec![long.parse().unwrap()];
    wait(crate::api::runs::counting::count_before_deletion(&*server.groups, shard_of(&long), "demo", &runs)).unwrap();
    let delete = quorate_proto::shard::ShardCommand::DeleteRuns { runs, ended_for: super::retention::days(1) };
    wait(server.groups.propose(shard_of(&long), quorate_proto::Command::Shard(delete))).unwrap().unwrap();
    assert!(rows(&server).iter().filter(|(key, _)| matches!(key, Key::Audit { .. })).count() > 100);
    assert_eq!([all(&server).len(), entries(&server).len() / 2], [later + 1; 2]);
}

#[test]
fn a_missing_or_stale_row_of_an_index_is_found() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(""));
    let claim = refund.approve();
    refund.pay(&claim, RIGHT);
    let shard = shard_of(&refund.run);
    let mut running = server.groups.store(shard);
    refund.end(&claim, 1, "done");
    let mut done = server.groups.store(shard);
    let listed = running.scan(Tag::CallList.all(), true, usize::MAX).unwrap();
    let (key, value) = listed.into_iter().find(|(key, _)| done.get(key).unwrap().is_none()).unwrap();
    running.delete(key.clone());
    done.put(key, value);
    assert!(verify(&running).is_err() && verify(&done).is_err());
}
