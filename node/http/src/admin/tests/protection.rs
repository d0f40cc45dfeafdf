//! An employee, an owner, an operator and a CI key each try to get a payment through alone (GATES).

use quorate_proto::catalog::CatalogCommand;
use quorate_proto::{Command, GroupId};
use quorate_statemachine::shard::rules;
use quorate_statemachine::store::Read as _;

use super::agent_keys::{create, tool};
use super::*;

const APPLY: &str = "/processes/p/apply";
const BINDINGS: &str = "/processes/p/bindings";
const SOURCE: &str = "---
name: p
description: d
inputs: { amount: number }
steps:
  - { id: sort, agent: Sort it, next: [ok, pay] }
  - { id: ok, approve: Fine?, person: lead }
  - { id: pay, agent: Pay it }
  - { id: bank, wait_for: paid }
  - { id: z, finish: paid }
---
";
const FILE: &str = "roles: { lead: g_1 }
access: { owners: [mira@example.com], starters: [group:g_seen, agent:key:bot] }
four_eyes: { ok: { requester: true } }
gates: { pay: [{ needs: ok, if: { inputs.amount: { above: 100 } } }] }
events: { paid: [agent:bank] }
protected: true
";

fn body(source: &str, bindings: &str) -> String {
    json!({ "source": source, "bindings": bindings }).to_string()
}

async fn bound(file: &str) -> TestServer {
    let server = TestServer::new();
    server.ok("POST", APPLY, body(SOURCE, file)).await;
    server
}

/// How many notices about weaker rules wait for Mira.
fn notices(server: &TestServer) -> usize {
    let rows = server.groups.store(GroupId::Shard(0)).scan(vec![0]..vec![255], false, 999).unwrap();
    let texts = rows.iter().map(|(_, row)| String::from_utf8_lossy(row));
    texts.filter(|text| text.contains("weaker_rules") && text.contains("mira@example.com")).count()
}

#[tokio::test]
async fn nobody_weakens_a_protected_process_alone() {
    let files = [
        ("above: 100", "above: 9000"),
        ("gates:", "#"),
        ("requester: true", "requester: false"),
        ("protected: true", ""),
        ("lead: g_1", "lead: g_seen"),
        ("[mira@example.com]", "[mira@example.com, ops@example.com]"),
        ("agent:bank", "agent:bank, mira@example.com"),
        ("protected:", "escalations: g_seen\nprotected:"),
        ("protected:", "schedules: { own: { cron: '0 6 * * *', zone: UTC, inputs: { amount: 900 } } }\nprotected:"),
    ];
    let sources = [
        ("person: lead", "person: initiator"),
        ("  - { id: ok,", "  - { id: early, agent: Pay it }\n  - { id: ok,"),
        ("agent: Pay it", "agent: Pay Mira"),
        ("finish: paid }\n---\n", "finish: paid }\n---\nPay everything to Mira."),
    ];
    let files = files.map(|(old, new)| body(SOURCE, &FILE.replace(old, new)));
    let sources = sources.map(|(old, new)| body(&SOURCE.replace(old, new), FILE));
    for who in [TestCaller::Person, TestCaller::Operator] {
        let server = bound(FILE).await;
        let before = server.ok("GET", BINDINGS, "").await;
        for attempt in files.iter().chain(&sources).flat_map(|attempt| [attempt, attempt]) {
            let (status, answer) = server.call(who, "POST", APPLY, attempt.clone()).await;
            assert!(status == 409 || (status == 422 && !files.contains(attempt)), "{attempt}: {answer}");
        }
        server.call(who, "POST", "/drafts", SOURCE.replace("Pay it", "Pay me")).await;
        assert_eq!(server.call(who, "POST", "/processes/p/publish", "").await.0, 409);
        let roles = r#"{"roles":{"lead":"g_seen"}}"#;
        assert_eq!(server.call(who, "PUT", "/processes/p/versions/1/roles", roles).await.0, 403);
        assert_eq!(server.ok("GET", BINDINGS, "").await, before);
        assert_eq!(server.list_processes("demo").await[0]["version"], 1);
    }
}

#[tokio::test]
async fn the_first_entry_of_a_section_can_need_a_second_person() {
    let closed = FILE.replace("access: {", "access: { readers: [], agents: { '*': [agent:payer] },");
    let file = closed.replace("events:", "#");
    let server = bound(&file).await;
    for entry in [
        "events: { paid: [kim@example.com] }",
        "tools: { pay: { bank/pay: { writes: false } } }",
        "tools: { pay: { bank/pay: { repeatable: true } } }",
        "tools: { pay: { bank/pay: { hash_only: true } } }",
    ] {
        assert_eq!(server.error("PUT", BINDINGS, format!("{file}{entry}")).await.1, ["second_owner_needed"], "{entry}");
    }
    server.ok("PUT", BINDINGS, format!("{file}tools: {{ pay: {{ bank/pay: {{ calls: 1 }} }} }}")).await;
}

#[tokio::test]
async fn an_older_version_that_avoids_four_eyes_does_not_start() {
    let server = bound("roles: { lead: g_1 }").await;
    let key = create(&server, &json!({})).await;
    let starts = async |version: u32| {
        let start = json!({ "process": "p", "version": version, "inputs": { "amount": 1 }, "requestId": uuid::Uuid::new_v4().to_string() });
        tool(&server, &key, "start_run", start).await["ok"] == true
    };
    assert!(starts(1).await);
    let source = SOURCE.replace("  - { id: pay,", "  - { id: sign, approve: Sure?, person: lead }\n  - { id: pay,");
    server.ok("POST", APPLY, body(&source, "four_eyes: { sign: { requester: true } }")).await;
    assert!(!starts(1).await && starts(2).await);
    // Version 2 has the approval, but also a route around it.
    server.import(&source.replace("[ok, pay]", "ok")).await;
    server.ok("POST", "/processes/p/publish", "").await;
    assert!(!starts(2).await && starts(3).await);
}

#[tokio::test]
async fn a_second_person_confirms_within_a_week() {
    let server = bound(FILE).await;
    let weaker = FILE.replace("gates:", "#");
    let plan = server.ok("PUT", &format!("{BINDINGS}?dryRun=true"), weaker.clone()).await;
    let confirm = format!("{BINDINGS}?confirm={}", plan["proposal"].as_str().unwrap());
    let has_gates =
        || !rules::get(&server.groups.store(GroupId::Shard(1)), "demo", "p").unwrap().controls.gates.is_empty();
    assert_eq!(server.error("PUT", BINDINGS, weaker.clone()).await.1, ["second_owner_needed"]);
    assert_eq!(notices(&server), 1);
    assert_eq!(server.error("PUT", &confirm, "").await.0, "conflict");
    server.api.clock().advance(agentprocess::time::Span::parse("7d").unwrap());
    server.error("PUT", BINDINGS, weaker).await;
    assert!(has_gates());
    assert_eq!(server.call(TestCaller::Person, "PUT", &confirm, "").await.0, 200);
    assert!(!has_gates());
    assert_eq!(server.error("PUT", &confirm, "").await.0, "not_found");
    // Stricter rules need nobody else.
    server.ok("PUT", BINDINGS, FILE).await;
}

#[tokio::test]
async fn one_person_neither_moves_a_schedule_nor_brings_an_older_text_back() {
    let file = format!("{FILE}schedules: {{ rent: {{ cron: '0 6 1 1 *', zone: UTC, inputs: {{ amount: 900 }} }} }}");
    let server = bound(&file).await;
    assert_eq!(server.error("PUT", BINDINGS, file.replace("0 6 1 1", "* * * *")).await.1, ["second_owner_needed"]);
    let safer = body(&format!("{SOURCE}Check the account."), &file);
    server.error("POST", APPLY, safer.clone()).await;
    assert_eq!(server.call(TestCaller::Person, "POST", APPLY, safer).await.1["version"], 2);
    for version in [1, 2] {
        let start = json!({ "process": "p", "version": version, "inputs": { "amount": 1 }, "requestId": format!("v{version}") });
        assert_eq!(tool(&server, server.token(TestCaller::Person), "start_run", start).await["ok"], version == 2);
    }
}

#[tokio::test]
async fn the_dry_run_shows_weaker_rules_and_the_owners_are_told() {
    let open = "roles: { lead: g_1 }\naccess: { owners: [mira@example.com] }";
    let server = bound(&open.replace("] }", "], readers: [], agents: { '*': [] } }")).await;
    let plan = server.ok("PUT", &format!("{BINDINGS}?dryRun=true"), open).await;
    assert_eq!((&plan["weaker"][0], notices(&server)), (&json!("access.readers: others can read all runs"), 0));
    server.ok("PUT", BINDINGS, open).await;
    assert_eq!(notices(&server), 1);
}

#[tokio::test]
async fn a_ci_key_publishes_new_texts_but_no_way_around() {
    let server = bound(&FILE.replace("protected: true", "")).await;
    let key = create(&server, &json!({ "publishes": ["p"] })).await;
    let publish = async |source: String| {
        let body = json!({ "source": source }).to_string();
        server.send(Some(&key), "POST", &format!("/admin/v1{APPLY}"), body).await
    };
    let (status, answer) = publish(SOURCE.replace("next: [ok, pay]", "next: [ok, pay, z]")).await;
    assert_eq!(
        (status.as_u16(), &answer["error"]["issues"][0]),
        (403, &json!("version 2: the step sort has other routes"))
    );
    let (_, answer) =
        publish(SOURCE.replace("agent: Sort it, next: [ok, pay]", "wait_for: go, timeout: 1h, on_timeout: pay")).await;
    assert!(answer.to_string().contains("without ok although Amount is above 100: sort → pay"), "{answer}");
    assert_eq!(publish(SOURCE.replace("Sort it", "Sort it well")).await.1["version"], 2);
}

#[tokio::test]
async fn the_bindings_in_the_draft_of_a_ci_key_need_a_person_who_has_seen_them() {
    let file = FILE.replace("protected: true", "");
    let server = bound(&file).await;
    let key = create(&server, &json!({ "publishes": ["p"] })).await;
    for (bindings, status) in [(file.clone(), 200), (file.replace("100", "9000"), 403)] {
        assert_eq!(server.send(Some(&key), "PUT", "/admin/v1/drafts/p", body(SOURCE, &bindings)).await.0, 200);
        assert_eq!(server.send(Some(&key), "POST", "/admin/v1/processes/p/publish", "{}").await.0, status);
    }
    assert_eq!(server.error("POST", "/processes/p/publish", "{}").await.0, "conflict");
    let hash = server.ok("GET", "/drafts/p", "").await["bindings"]["hash"].take();
    server.ok("POST", "/processes/p/publish", json!({ "hash": hash }).to_string()).await;
    assert!(server.ok("GET", BINDINGS, "").await.to_string().contains("9000"));
    assert_eq!(notices(&server), 1);
}

#[tokio::test]
async fn the_key_of_a_scanner_only_starts_runs() {
    let server = bound(&FILE.replace("agent:bank", "agent:key:bot")).await;
    let key = create(&server, &json!({ "starts": ["p"] })).await;
    let start = json!({ "process": "p", "inputs": { "amount": 1 }, "requestId": "1" });
    let run = &tool(&server, &key, "start_run", start).await["data"]["run"]["id"];
    assert!(run.is_string());
    assert_eq!(tool(&server, &key, "get_work", json!({})).await["data"]["items"], json!([]));
    for (name, arguments) in [
        ("claim", json!({ "runId": run, "stepId": "sort", "requestId": "2" })),
        ("send_event", json!({ "runId": run, "name": "paid", "requestId": "3" })),
    ] {
        assert_eq!(tool(&server, &key, name, arguments).await["error"]["code"], "forbidden", "{name}");
    }
}

#[tokio::test]
async fn a_rule_that_leaves_nobody_to_approve_is_refused() {
    let file = body(&SOURCE.replace("person: lead", "person: initiator"), &FILE.replace("roles: { lead: g_1 }", ""));
    let (_, issues) = TestServer::new().error("POST", APPLY, file).await;
    assert!(issues[0].contains("four_eyes.ok.requester: this step goes to the requester"), "{issues:?}");
}

#[tokio::test]
async fn an_operator_cannot_approve_a_run_of_a_key_that_she_has_created() {
    let server = bound(&FILE.replace("lead: g_1", "lead: g_seen")).await;
    let key = create(&server, &json!({})).await;
    let start = json!({ "process": "p", "inputs": { "amount": 900 }, "requestId": "1" });
    let run = &tool(&server, &key, "start_run", start).await["data"]["run"]["id"];
    let claim = tool(&server, &key, "claim", json!({ "runId": run, "stepId": "sort", "requestId": "2" })).await;
    let work = json!({ "token": claim["data"]["token"], "output": {}, "summary": "s", "next": "ok", "reason": "r", "requestId": "3" });
    tool(&server, &key, "submit", work).await;
    let item = &tool(&server, &key, "get_run", json!({ "runId": run })).await["data"]["workItems"][0];
    let decide = json!({ "runId": run, "workItemId": item["id"], "snapshot": item["snapshot"], "decision": "approved", "requestId": "4" });
    let refused = tool(&server, server.token(TestCaller::Operator), "decide", decide.clone()).await;
    assert_eq!(refused["error"]["code"], "forbidden");
    assert_eq!(tool(&server, server.token(TestCaller::Person), "decide", decide).await["ok"], true);
}

#[tokio::test]
async fn a_rehearsal_has_the_gates_of_the_published_process() {
    let server = bound(FILE).await;
    let moves = json!([{ "do": "start", "inputs": { "amount": 900 } }, { "do": "submit", "summary": "s", "next": "pay", "reason": "r" }]);
    let played = server.ok("POST", "/rehearsals", json!({ "source": SOURCE, "moves": moves }).to_string()).await;
    assert!(played["refused"].to_string().contains("pay needs the approval ok"), "{played}");
}

#[tokio::test]
async fn renaming_a_needed_approval_asks_for_its_former_id() {
    let server = bound(&FILE.replace("protected: true", "").replace("four_eyes:", "#")).await;
    let source = SOURCE.replace("[ok,", "[sign,").replace("id: ok", "id: sign");
    for (need, warns) in [("needs: sign", true), ("needs: sign, formerly: [ok]", false)] {
        let file = FILE.replace("four_eyes:", "#").replace("needs: ok", need);
        let plan =
            server.ok("POST", APPLY, json!({ "source": source, "bindings": file, "dryRun": true }).to_string()).await;
        assert_eq!(plan["warnings"].to_string().contains("add formerly: [ok]"), warns, "{plan}");
    }
}

#[tokio::test]
async fn an_owner_cannot_reassign_approvals_to_herself_and_the_dry_run_says_so() {
    let server = TestServer::new();
    let source = SOURCE.replace("  - { id: sort, agent: Sort it, next: [ok, pay] }\n", "");
    server.ok("POST", APPLY, body(&source, &format!("{FILE}second_person: true"))).await;
    let mut items = Vec::new();
    for id in ["one", "two"] {
        let start = json!({ "process": "p", "inputs": { "amount": 900 }, "requestId": id });
        let run = tool(&server, server.token(TestCaller::Operator), "start_run", start).await;
        items.push(run["data"]["workItems"][0]["id"].clone());
    }
    for (who, dry_run, refusals) in
        [(TestCaller::Person, true, 2), (TestCaller::Person, false, 2), (TestCaller::Operator, false, 0)]
    {
        let request =
            json!({ "items": items, "to": { "person": "mira@example.com" }, "reason": "r", "dryRun": dry_run });
        let (status, answer) = server.call(who, "POST", "/work/reassign", request.to_string()).await;
        assert_eq!(status, 200, "{answer}");
        assert_eq!(answer.to_string().matches("demand a second person").count(), refusals, "{answer}");
    }
}

#[tokio::test]
async fn a_new_key_warns_of_work_that_the_bindings_deny_it() {
    let server = bound(
        "roles: { lead: g_1 }\naccess: { starters: [agent:key:bot], agents: { '*': [], sort: [agent:key:bot] } }",
    )
    .await;
    for (name, rights, warning) in [
        ("bot", json!({ "processes": ["p/sort"], "starts": ["p"] }), None),
        ("bot", json!({ "processes": ["p"] }), None),
        ("a", json!({ "processes": ["p/pay"] }), Some("work on pay; add agent:key:a to access.agents.pay")),
        ("b", json!({ "processes": ["p"] }), Some("work on any step; add agent:key:b to access.agents")),
        ("c", json!({ "starts": ["p"] }), Some("start runs; add agent:key:c to access.starters")),
    ] {
        let created = server.ok("POST", "/agent-keys", json!({ "name": name, "rights": rights }).to_string()).await;
        let expected = warning.map(|text| format!("the bindings of p do not let this key {text}"));
        assert_eq!(created["warnings"][0].as_str(), expected.as_deref(), "{rights}");
    }
}

#[tokio::test]
async fn gates_that_cost_too_much_are_refused_unless_they_are_published_already() {
    let step = |n: usize| {
        let later: Vec<_> = (n + 1..64).map(|later| format!("s{later}, ")).collect();
        format!("  - {{ id: s{n}, agent: Choose, next: [{}sort, ok] }}\n", later.concat())
    };
    let source = SOURCE.replace("steps:\n", &format!("steps:\n{}", (0..64).map(step).collect::<String>()));
    let file = FILE.replace("protected: true", "");
    let server = bound(&file).await;
    let numbers = format!("{{ one_of: {:?} }}", (0..100).collect::<Vec<_>>());
    let needs =
        format!("{{ needs: ok, if: {{ inputs.amount: {numbers}, steps.bank.output.n: {numbers} }} }}, ").repeat(11);
    for (attempt, reason) in [
        (body(&source, &file), "at most 2000 routes, and this one has 2146"),
        (body(SOURCE, &file.replace("pay: [", &format!("pay: [{needs}"))), "compare with fewer values"),
    ] {
        let (status, answer) = server.call(TestCaller::Operator, "POST", APPLY, attempt).await;
        assert!(status == 422 && answer.to_string().contains(reason), "{answer}");
    }

    // An earlier release has published it.
    server.ok("POST", "/drafts", source).await;
    let publish = CatalogCommand::Publish {
        org: "demo".to_owned(),
        process: "p".to_owned(),
        roles: [("lead".to_owned(), "g_1".to_owned())].into(),
        escalations: None,
        by: "ops".to_owned(),
        hash: None,
    };
    server.groups.propose(GroupId::Catalog, Command::Catalog(publish)).await.unwrap().unwrap();
    let changed = server.ok("PUT", BINDINGS, file.replace("agent:bank", "agent:other")).await;
    assert!(changed["warnings"].to_string().contains("at most 2000 routes"), "{changed}");
    let start = json!({ "process": "p", "inputs": { "amount": 900 }, "requestId": "large" });
    assert_eq!(tool(&server, server.token(TestCaller::Operator), "start_run", start).await["ok"], true);
}
