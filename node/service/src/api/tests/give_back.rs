//! The extension `quorate-claims-1` (CLAIM-GIVE-BACK).

use std::sync::Arc;
use std::time::Duration;

use agentprocess::json::Value;
use quorate_proto::catalog::ChangeId;
use quorate_proto::{GroupId, RunId, codec};
use quorate_statemachine::shard::give_backs::{COUNT_MAX, GiveBacks};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::verify::verify;
use quorate_testing::results::{ours, read, validator};
use tokio::time::timeout;

use super::fleets::{claim, runs_of, with_runs};
use super::retention::{cancel, clean, on_node, rows, upload};
use super::server::{TestServer, at, caller, simple, text, value, wait};
use super::stored_formats::start;
use crate::api::extension_tools;
use crate::api::resources::WORK;
use crate::api::updates::changes::FollowChanges;
use crate::api::updates::waves::WidenWaves;
use crate::jobs::retention::Rules;
use crate::jobs::timers;
use crate::runner::{Runner, shard_number};

const TWO_STEPS: &str = "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: Work., output: { n: number } }\n  \
     - { id: b, agent: More. }\n  - { id: sign, approve: Fine?, person: finance-approver, on_reject: a }\n  \
     - { id: done, finish: done }\n---\n";

/// Calls a tool with a token, and returns the envelope. `more` starts with a comma.
fn call(server: &TestServer, who: &str, tool: &str, token: &str, more: &str) -> Value {
    value(&wait(server.api.call(&caller(who), tool, format!(r#"{{"token":"{token}"{more}}}"#))).unwrap())
}

/// `ok`, or the code and the issues.
fn outcome(envelope: &Value) -> String {
    let Some(code) = at(envelope, "error.code").and_then(Value::as_str) else { return "ok".to_owned() };
    let issues = at(envelope, "error.issues").and_then(Value::as_array).unwrap_or_default();
    [code].into_iter().chain(issues.iter().filter_map(Value::as_str)).collect::<Vec<_>>().join(" ")
}

fn take(server: &TestServer, run: &str, step: &str, request: &str) -> Value {
    server.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"{step}","requestId":"{request}"}}"#))
}

/// Claims the step `a` and gives it back. Returns the result of the claim.
fn give_back(server: &TestServer, run: &str, n: u32, more: &str) -> Value {
    let claimed = take(server, run, "a", &format!("{run}:c{n}"));
    let more = format!(r#","requestId":"{run}:g{n}"{more}"#);
    assert_eq!(outcome(&call(server, "a1", "quorate_give_back", &text(&claimed, "token"), &more)), "ok");
    claimed
}

fn list(server: &TestServer) -> Vec<String> {
    runs_of(&server.ok("a2", "get_work", "{}"))
}

fn with_two_steps() -> (TestServer, String) {
    let server = TestServer::new();
    server.publish(TWO_STEPS);
    let run = text(&server.ok("mira", "start_run", r#"{"process":"p","inputs":{},"requestId":"s"}"#), "run.id");
    (server, run)
}

fn submit(server: &TestServer, token: &str, output: &str, files: &[&str], request: &str) -> String {
    let evidence: Vec<_> = files.iter().map(|file| format!(r#"{{"kind":"file","ref":"{file}"}}"#)).collect();
    let more =
        format!(r#","output":{output},"evidence":[{}],"summary":"s","requestId":"{request}""#, evidence.join(","));
    outcome(&call(server, "a1", "submit", token, &more))
}

fn decide(server: &TestServer, who: &str, run: &str, decision: &str) {
    let view = server.ok(who, "get_run", &format!(r#"{{"runId":"{run}"}}"#));
    let (item, snapshot) = (text(&view, "workItems.0.id"), text(&view, "workItems.0.snapshot"));
    let ids = format!(r#""runId":"{run}","workItemId":"{item}","snapshot":"{snapshot}","requestId":"{item}""#);
    server.ok(who, "decide", &format!(r#"{{{ids},"decision":"{decision}","note":"Again."}}"#));
}

#[test]
fn describe_names_the_extension_but_not_its_tools() {
    let described = TestServer::new().ok("a1", "describe", "{}");
    assert!(at(&described, "profiles").unwrap().to_string().contains("quorate-claims-1"));
    assert!(!at(&described, "tools").unwrap().to_string().contains("quorate"));
    for tool in extension_tools() {
        validator(&read(&ours().join(format!("extensions/{}.arguments.json", tool.name))));
    }
}

#[test]
fn a_step_that_is_given_back_is_ready_at_once_and_counts_as_no_crash() {
    let (server, runs) = with_runs(1);
    let first = text(&take(&server, &runs[0], "a", "first"), "token");
    let token = text(&call(&server, "a1", "renew", &first, r#","progress":"Half.","requestId":"n""#), "data.token");
    let send = |who, token, more: &str| call(&server, who, "quorate_give_back", token, more);
    for (who, token, more, expected) in [
        ("a1", first.as_str(), "", "stale"),
        ("a2", &token, "", "forbidden"),
        ("olga", &token, "", "forbidden"),
        ("b1", &token, "", "invalid token"),
        ("a1", &token, r#","pauseSeconds":86401"#, "invalid pauseSeconds: must be an integer from 0 to 86400"),
        ("a1", &token, r#","pause":1"#, "invalid pause: not an argument"),
    ] {
        let refused = outcome(&send(who, token, &format!(r#","requestId":"g"{more}"#)));
        assert!(refused.starts_with(expected), "{who} {more}: {refused}");
    }
    let answer = send("a1", &token, r#","note":" ","requestId":"g""#);
    assert_eq!(at(&answer, "data").unwrap().to_string(), r#"{"pausedUntil":null}"#);
    assert_eq!(submit(&server, &token, "{}", &[], "late"), "stale");
    for n in 0..10 {
        assert_eq!(list(&server), runs);
        let claimed = give_back(&server, &runs[0], n, "");
        assert_eq!((text(&claimed, "handoff.progress").as_str(), at(&claimed, "extensions")), ("Half.", None));
    }
    take(&server, &runs[0], "a", "last");
    assert_eq!(send("a1", &token, r#","note":" ","requestId":"g""#), answer, "a repeated call");
    assert!(list(&server).is_empty(), "it does not end the later claim");
    assert!(wait(server.api.stuck_steps(&caller("olga"))).unwrap().is_empty());
}

#[test]
fn a_paused_step_is_in_no_list_until_its_pause_ends_but_can_be_claimed() {
    let (server, runs) = with_runs(2);
    give_back(&server, &runs[0], 0, r#","note":"HTTP 503","pauseSeconds":120"#);
    let is_listed = |(key, _): &(Key, _)| matches!(key, Key::Ready { place, .. } if place.run.to_string() == runs[0]);
    assert!(!rows(&server).iter().any(is_listed), "get_work reads no row of it");
    server.advance(1);
    assert_eq!(list(&server), runs[1..]);
    server.advance(1);
    assert_eq!(list(&server), runs, "it keeps its place");
    give_back(&server, &runs[0], 1, r#","pauseSeconds":3600"#);
    assert_eq!(text(&give_back(&server, &runs[0], 2, ""), "handoff.progress"), "HTTP 503");
    assert_eq!(list(&server), runs, "a claim ends the pause");
    give_back(&server, &runs[0], 3, r#","pauseSeconds":60"#);
    cancel(&server, 0, runs[0].parse().unwrap());
    let is_left = |key: &Key| matches!(key, Key::Timer { .. } | Key::Stuck { .. });
    assert!(!rows(&server).iter().any(|(key, _)| is_left(key)));
}

#[test]
fn claims_say_how_often_and_since_when_the_step_was_paused() {
    let (server, runs) = with_runs(1);
    let counts = |claimed: &Value| at(claimed, "extensions.givenBack").map_or_default(ToString::to_string);
    give_back(&server, &runs[0], 0, "");
    server.advance(59);
    for n in 1..=3 {
        give_back(&server, &runs[0], n, &format!(r#","pauseSeconds":{}"#, 10 * n));
        server.advance(1);
    }
    let expected = r#"{"count":3,"since":"2026-10-06T10:00:00.000Z","seconds":180,"pausedSeconds":60}"#;
    assert_eq!(counts(&give_back(&server, &runs[0], 4, "")), expected);
    let stuck = wait(server.api.stuck_steps(&caller("olga"))).unwrap();
    assert_eq!((&*stuck[0].cause, stuck[0].steps[0].given_back), ("given_back", 3));
    let claimed = take(&server, &runs[0], "a", "last");
    assert_eq!(counts(&claimed), expected, "a stop counts for nothing");
    call(&server, "a1", "escalate", &text(&claimed, "token"), r#","note":"Down.","requestId":"e""#);
    server.advance(1);
    decide(&server, "olga", &runs[0], "returned");
    assert_eq!(take(&server, &runs[0], "a", "last"), claimed, "a repeated claim");
    assert_eq!(counts(&take(&server, &runs[0], "a", "again")), "", "a return starts again");
}

#[test]
fn those_who_wait_for_work_are_woken_by_a_give_back_and_by_the_end_of_a_pause() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let (_, server) = start(&[], 0);
    server.publish(&simple("p"));
    let run = text(&server.ok("mira", "start_run", r#"{"process":"p","inputs":{},"requestId":"s"}"#), "run.id");
    let api = Arc::clone(&server.api);
    let (groups, clock) = (Arc::clone(&server.groups), Arc::clone(&server.clock));
    let runner = Runner::new(Arc::clone(api.groups()));
    runtime.spawn(async move {
        let changes = runner.run(|shard| FollowChanges { api: &api, shard: shard_number(shard), after: None });
        tokio::join!(
            changes,
            runner.run(|_| WidenWaves(&api)),
            runner.run(|shard| timers::Timers::new(&groups, &clock, shard))
        )
    });
    let waiting = wait(server.api.subscribe(&caller("a2"), [WORK.to_owned()].into())).unwrap();
    let is_woken = |millis| wait(timeout(Duration::from_millis(millis), waiting.changed())).is_ok();
    let give_back = |n: u32, seconds: u32| {
        let token = text(&server.ok("a1", "claim", &claim(&run, &format!("c{n}"))), "token");
        // A new subscription is woken without a change.
        while is_woken(300) {}
        let arguments = format!(r#"{{"token":"{token}","pauseSeconds":{seconds},"requestId":"g{n}"}}"#);
        assert_eq!(wait(server.api.call(&caller("a1"), "quorate_give_back", arguments)).unwrap().code(), "ok");
    };
    give_back(0, 0);
    assert!(is_woken(30_000));
    give_back(1, 60);
    while is_woken(300) {}
    server.advance(1);
    assert!(is_woken(30_000), "without any call");
}

#[test]
fn give_backs_are_limited_and_do_not_make_the_run_grow() {
    let (server, runs) = with_runs(1);
    let run: RunId = runs[0].parse().unwrap();
    let sizes = || {
        let head = rows(&server).into_iter().find(|(key, _)| matches!(key, Key::Head { .. })).unwrap().1;
        (head.len(), server.ok("a1", "get_run", &format!(r#"{{"runId":"{run}"}}"#)).to_string().len())
    };
    let more = r#","note":"HTTP 503","pauseSeconds":1"#;
    give_back(&server, &runs[0], 0, more);
    let before = sizes();
    (1..300).for_each(|n| drop(give_back(&server, &runs[0], n, more)));
    let after = sizes();
    assert!(after.0 <= before.0 + 8 && after.1 == before.1, "only numbers get longer: {before:?} {after:?}");
    verify(&server.groups.store(GroupId::Shard(run.0.shard))).unwrap();

    let (key, counts) = rows(&server).into_iter().find(|(key, _)| matches!(key, Key::Stuck { .. })).unwrap();
    let counts = GiveBacks { count: COUNT_MAX - 1, ..codec::decode(&counts).unwrap() };
    let (key, value) = (key.encode(), codec::encode(&counts));
    let keys = key.clone()..[key.as_slice(), &[0]].concat();
    let replace = quorate_proto::Command::ReplaceRows { keys, rows: vec![quorate_proto::StateRow { key, value }] };
    wait(server.api.groups().propose(GroupId::Shard(run.0.shard), replace)).unwrap().unwrap();
    give_back(&server, &runs[0], 300, more);
    let token = text(&take(&server, &runs[0], "a", "last"), "token");
    let refused = call(&server, "a1", "quorate_give_back", &token, r#","requestId":"g""#);
    assert_eq!(outcome(&refused), "conflict given_back_too_often");
    assert_eq!(outcome(&call(&server, "a1", "escalate", &token, r#","note":"Down.","requestId":"e""#)), "ok");
}

#[test]
fn a_report_belongs_to_the_result_of_its_claim() {
    let (server, run) = with_two_steps();
    let reports = || {
        let found = wait(server.api.reports(&caller("olga"), run.parse().unwrap())).unwrap();
        found
            .iter()
            .map(|(step, report)| format!("{step}: {}", quorate_model::view::report::text(report)))
            .collect::<Vec<_>>()
    };
    let report = |token: &str, fields: &str, request: &str| {
        outcome(&call(&server, "a1", "quorate_report", token, &format!(r#",{fields},"requestId":"{request}""#)))
    };
    let token = text(&take(&server, &run, "a", "c1"), "token");
    let tools = vec![r#"{"name":"t","calls":1}"#; 201].join(",");
    assert_eq!(report(&token, &format!(r#""tools":[{tools}]"#), "r0"), "invalid tools: over 200 items");
    assert_eq!(report(&token, r#""model":"first""#, "r1"), "ok");
    let full = r#""model":"m","tools":[{"name":"search","calls":2}],"turns":1,"inputTokens":900,"outputTokens":80"#;
    assert_eq!([report(&token, full, "r2"), report(&token, r#""files":[]"#, "r3")], ["ok", "ok"]);
    assert_eq!(submit(&server, &token, r#"{"n":1}"#, &[], "w1"), "ok");
    assert_eq!(report(&token, full, "r4"), "stale");

    let token = text(&take(&server, &run, "b", "c2"), "token");
    report(&token, r#""model":"failed""#, "r5");
    call(&server, "a1", "quorate_give_back", &token, r#","requestId":"g""#);
    let claimed = take(&server, &run, "b", "c3");
    assert!(!claimed.to_string().contains("search"), "reports are no run data");
    assert_eq!(submit(&server, &text(&claimed, "token"), "{}", &[], "w2"), "ok");
    assert_eq!(reports(), ["a: model m; called search (2×); 1 turn; 900 input tokens; 80 output tokens"]);
    assert!(wait(server.api.reports(&caller("b1"), run.parse().unwrap())).unwrap().is_empty());

    decide(&server, "fin", &run, "rejected");
    let token = text(&take(&server, &run, "a", "c4"), "token");
    report(&token, r#""model":"next""#, "r6");
    call(&server, "a1", "escalate", &token, r#","note":"Unclear.","requestId":"e""#);
    assert_eq!(reports(), ["a: model next; no tool calls"]);
}

#[test]
fn the_holder_gets_the_names_of_earlier_files_with_new_urls() {
    let (server, run) = with_two_steps();
    let files = [0, 1].map(|n| {
        let file = format!(r#""fileName":"lines{n}.csv","contentType":"text/csv","contentBase64":"aGVsbG8=""#);
        text(&server.ok("a1", "upload", &format!(r#"{{{file},"requestId":"u{n}"}}"#)), "id")
    });
    let mut token = String::new();
    for (n, file) in files.iter().enumerate() {
        if n == 1 {
            submit(&server, &token, "{}", &[], "more");
            decide(&server, "fin", &run, "rejected");
        }
        let first = text(&take(&server, &run, "a", &format!("a{n}")), "token");
        assert_eq!(submit(&server, &first, r#"{"n":1}"#, &[file, file], &format!("w{n}")), "ok");
        token = text(&take(&server, &run, "b", &format!("b{n}")), "token");
    }
    let list = |who| call(&server, who, "quorate_files", &token, "");
    let listed = list("a1");
    let shown = at(&listed, "data.files").and_then(Value::as_array).unwrap().iter().map(|file| {
        ["step", "name", "contentType", "bytes", "current"].map(|name| at(file, name).unwrap().to_string()).join(" ")
    });
    let expected = [r#""a" "lines1.csv" "text/csv" 5 true"#, r#""a" "lines0.csv" "text/csv" 5 false"#];
    assert_eq!(shown.collect::<Vec<_>>(), expected);
    assert!(
        text(&listed, "data.files.0.sha256").starts_with("2cf24dba") && text(&listed, "data.files.0.id") == files[1]
    );
    server.advance(9);
    let url = text(&list("a1"), "data.files.0.url");
    assert_ne!(url, text(&listed, "data.files.0.url"));
    assert!(wait(server.api.file(&files[1], url.split_once('?').unwrap().1)).is_ok());
    assert_eq!(outcome(&list("a2")), "forbidden");
    server.advance(1);
    assert_eq!(outcome(&list("a1")), "stale");
}

#[test]
fn erasing_a_run_leaves_no_copy_of_an_upload_that_its_work_has_named() {
    let (server, run) = with_two_steps();
    let [refused, again, reported, late, of_other_caller] = [0, 1, 2, 3, 4].map(|n| upload(&server, n));
    let foreign = r#"{"fileName":"r","contentType":"text/plain","contentBase64":"aGVsbG8=","requestId":"u"}"#;
    let foreign = text(&server.ok("b1", "upload", foreign), "id");
    let token = text(&take(&server, &run, "a", "c1"), "token");
    assert!(submit(&server, &token, "{}", &[&refused, &foreign], "w1").starts_with("not_accepted"));
    let named = format!(r#","files":["{reported}","{foreign}","no id"],"requestId":"r""#);
    assert_eq!(outcome(&call(&server, "a1", "quorate_report", &token, &named)), "ok");
    let work = format!(
        r#","output":{{}},"evidence":[{{"kind":"file","ref":"{of_other_caller}"}}],"summary":"s","requestId":"x""#
    );
    assert_eq!(outcome(&call(&server, "a2", "submit", &token, &work)), "forbidden");
    assert_eq!(submit(&server, &token, r#"{"n":1}"#, &[&again], "w2"), "ok");
    let (token, id) = (text(&take(&server, &run, "b", "c2"), "token"), run.parse().unwrap());
    cancel(&server, 0, id);
    assert_ne!(submit(&server, &token, "{}", &[&late, &foreign], "w3"), "ok");

    let change = ChangeId { request: [1; 16], body: [1; 16] };
    wait(server.api.erase_run(&caller("olga"), change, id, "Asked for.".to_owned())).unwrap();
    clean(&server, &on_node(&server, 1, Rules::default()));
    let mut left = Vec::new();
    for (key, _) in rows(&server) {
        assert!(!matches!(key, Key::AttachedFile { .. } | Key::FileUse { .. } | Key::Journal { .. }), "{key:?}");
        if let Key::FileChunk { file, .. } = key {
            left.push(file.to_string());
        }
    }
    let mut expected = [of_other_caller, foreign];
    expected.sort();
    left.sort();
    assert_eq!(left, expected);
}
