use axum::http::StatusCode;
use serde_json::json;

use super::{BASE, TestCaller, TestServer, with_role};

/// D/B-01: a draft is not listed and cannot be started. The response has the roles, the required systems and the hash.
#[tokio::test]
async fn an_import_is_a_draft() {
    let server = TestServer::new();
    let file = with_role("Body.").replace("steps:", "requires: { systems: [erp, crm] }\nsteps:");
    let draft = server.import(&file).await;
    assert_eq!(draft["roles"], json!([{ "role": "lead", "group": null }]));
    assert_eq!(draft["systems"], json!(["erp", "crm"]));
    assert_eq!(draft["hash"].as_str().unwrap().len(), 64);
    assert_eq!(draft["latestVersion"], json!(null));
    assert_eq!(server.list_processes("demo").await, json!([]));
    let start = server.call_tool("demo", "start_run", json!({ "process": "p", "inputs": {}, "requestId": "1" })).await;
    assert_eq!(start["error"]["code"], "not_found", "{start}");
    assert_eq!(server.ok("GET", "/drafts", "").await["items"][0]["process"], "p");
    assert_eq!(server.ok("GET", "/drafts/p", "").await["hash"], draft["hash"]);
}

/// D/B-02: each role needs a group, unknown roles are refused, and the settings can limit the groups.
#[tokio::test]
async fn roles_are_bound_to_known_groups() {
    let mut server = TestServer::new();
    server.import(&with_role("Body.")).await;
    let publish = "/processes/p/publish";
    let (code, issues) = server.error("POST", publish, "").await;
    assert_eq!((code.as_str(), issues.len()), ("invalid", 1));
    assert!(issues[0].starts_with("roles.lead: "), "{issues:?}");
    let both = json!({ "roles": { "lead": "g_1", "boss": "g_1" } }).to_string();
    let (_, issues) = server.error("POST", publish, both).await;
    assert!(issues.len() == 1 && issues[0].starts_with("roles.boss: "), "{issues:?}");

    let tools = quorate_service::api::tools().iter().map(|tool| tool.name).collect();
    server.restart(vec!["parallel-1"], tools, Some(&["g_known"]));
    let unknown = json!({ "roles": { "lead": "g_1" } }).to_string();
    let (_, issues) = server.error("POST", publish, unknown.clone()).await;
    assert!(issues.len() == 1 && issues[0].starts_with("roles.lead: ") && issues[0].contains("g_1"), "{issues:?}");
    assert_eq!(server.list_processes("demo").await, json!([]));
    let published = server.publish("p", json!({ "lead": "g_known" })).await;
    assert_eq!(published["warnings"], json!([]));

    // Without groups in the settings, any valid id is accepted, with a warning if it has no known members.
    let server = TestServer::new();
    server.import(&with_role("Body.")).await;
    let published = server.publish("p", json!({ "lead": "g_1" })).await;
    assert!(published["warnings"][0].as_str().unwrap().contains("g_1"), "{published}");
    server.import(&with_role("Other.")).await;
    assert_eq!(server.publish("p", json!({ "lead": "g_seen" })).await["warnings"], json!([]));
    assert_eq!(server.import_and_publish(&BASE.replace("name: p", "name: q"), json!({})).await, (1, true));
}

/// D/B-08: requests of agents, and of people who are not operators, are refused and change nothing.
#[tokio::test]
async fn only_human_operators_have_access() {
    let server = TestServer::new();
    server.import(BASE).await;
    let draft = server.ok("GET", "/drafts/p", "").await;
    for who in [TestCaller::Agent, TestCaller::Person] {
        for (method, path, body) in [
            ("POST", "/drafts", BASE),
            ("GET", "/drafts", ""),
            ("POST", "/processes/p/publish", "{}"),
            ("GET", "/processes", ""),
            ("PUT", "/processes/p/versions/1/roles", r#"{"roles":{}}"#),
            ("POST", "/processes/p/retire", ""),
            ("GET", "/record", ""),
            ("POST", "/test/clock", r#"{"advance":"1m"}"#),
        ] {
            let (status, answer) = server.call(who, method, path, body).await;
            assert_eq!(
                (status, &answer["error"]["code"]),
                (StatusCode::FORBIDDEN, &json!("forbidden")),
                "{method} {path}"
            );
        }
    }
    assert_eq!(server.ok("GET", "/drafts/p", "").await, draft);
    assert_eq!(server.list_processes("demo").await, json!([]));
}

#[tokio::test]
async fn all_issues_of_a_file_are_reported() {
    let server = TestServer::new();
    let bad = BASE.replace("description: d", "descripton: d").replace("next: z", "next: y");
    let (code, issues) = server.error("POST", "/drafts", bad).await;
    assert_eq!(code, "invalid");
    assert!(issues.len() >= 3, "{issues:?}");
    // JSON-LIMITS: the same issue for any larger size.
    for bytes in [(1 << 20) + 1, 3 << 20, 40 << 20] {
        let large = format!("{BASE}{}", "x".repeat(bytes - BASE.len()));
        let (code, issues) = server.error("POST", "/drafts", large).await;
        assert_eq!((code.as_str(), issues), ("invalid", vec!["file: larger than 1048576 bytes".to_owned()]));
    }
    // D/V-32: the folder must have the name of the process.
    let (_, issues) = server.error("POST", "/drafts?folder=supplier", BASE).await;
    assert!(issues[0].starts_with("line 2: name: folder is named supplier"), "{issues:?}");
    server.ok("POST", "/drafts?folder=p", BASE).await;
    for folder in ["..%2Fp", "..%2F..%2Fetc%2Fpasswd", "%2Ftmp%2Fp", "p%2F..", "p%00", "%E2%80%AEp"] {
        let (_, issues) = server.error("POST", &format!("/drafts?folder={folder}"), BASE).await;
        assert!(issues[0].starts_with("line 2: name: folder is named "), "{folder}: {issues:?}");
    }
    // No name of a process or run reaches a file system, and none of them leads to another resource.
    for name in ["..%2Fp", "%2e%2e%2fp", "..%5Cp", "p%2F..%2Fp", "%2Fetc%2Fpasswd", "p%00"] {
        for path in ["/drafts/", "/processes/", "/runs/"] {
            let (code, _) = server.error("GET", &format!("{path}{name}"), "").await;
            assert_eq!(code, "not_found", "{path}{name}");
        }
    }
}

#[tokio::test]
async fn a_changed_draft_has_a_diff() {
    let server = TestServer::new();
    server.import(&with_role("Body.")).await;
    server.publish("p", json!({ "lead": "g_1" })).await;
    let draft = server.import(&with_role("Body two.")).await;
    assert_eq!(draft["roles"], json!([{ "role": "lead", "group": "g_1" }]));
    assert_eq!((&draft["latestVersion"], &draft["identical"]), (&json!(1), &json!(false)));
    let difference = draft["difference"].as_str().unwrap();
    assert!(difference.contains("-Body.") && difference.contains("+Body two."), "{difference}");
    // Roles keep their groups from the latest version.
    assert_eq!(server.publish("p", json!({})).await["version"]["roles"], json!({ "lead": "g_1" }));
    let changed = json!({ "hash": "0".repeat(64) }).to_string();
    assert_eq!(server.error("POST", "/processes/p/publish", changed).await.0, "conflict");
}

#[tokio::test]
async fn changes_are_recorded() {
    let server = TestServer::new();
    server.import(&with_role("Body.")).await;
    server.publish("p", json!({ "lead": "g_1" })).await;
    let map = json!({ "roles": { "lead": "g_2" } }).to_string();
    let version = server.ok("PUT", "/processes/p/versions/1/roles", map.clone()).await;
    assert_eq!(version["roles"], json!({ "lead": "g_2" }));
    assert_eq!(server.error("PUT", "/processes/p/versions/7/roles", map).await.0, "not_found");
    server.ok("POST", "/processes/p/retire", "").await;
    assert_eq!(server.list_processes("demo").await, json!([]));
    let start = server.call_tool("demo", "start_run", json!({ "process": "p", "inputs": {}, "requestId": "1" })).await;
    assert_eq!(start["error"]["code"], "not_found");
    assert_eq!(server.ok("GET", "/processes", "").await["items"][0]["retired"], true);
    server.ok("POST", "/processes/p/restore", "").await;
    assert_eq!(server.list_processes("demo").await[0]["name"], "p");
    let record = server.ok("GET", "/record?limit=4", "").await;
    let whats: Vec<_> = record["items"].as_array().unwrap().iter().map(|i| i["what"].as_str().unwrap()).collect();
    assert_eq!(whats, ["restored", "retired", "mapped", "published"]);
    let after = format!("/record?after={}", record["next"].as_str().unwrap());
    assert_eq!(server.ok("GET", &after, "").await["items"][0]["what"], "imported");
}

#[tokio::test]
async fn changes_of_the_cluster_are_recorded() {
    let server = TestServer::new();
    server.ok("POST", "/cluster/join-tokens", "{}").await;
    server.ok("POST", "/cluster/shards", r#"{"add":2}"#).await;
    let record = server.ok("GET", "/record", "").await;
    let items = record["items"].as_array().unwrap();
    assert_eq!(items.len(), 2, "{record}");
    assert_eq!((&items[0]["what"], &items[0]["process"]), (&json!("shards_added"), &json!(null)));
    assert!(items[0]["shards"].as_u64().unwrap() > 2, "{record}");
    assert_eq!((&items[1]["what"], &items[1]["by"]), (&json!("join_token_created"), &items[0]["by"]));
    // The code `retry` would make clients repeat the call for ever.
    for (method, path, advice) in [
        ("PUT", "/cluster/nodes/1/drain", "Before maintenance, just stop it."),
        ("DELETE", "/cluster/nodes/1/drain", "It is never drained."),
        ("DELETE", "/cluster/nodes/1", "It has no other node to remove."),
    ] {
        let (status, refused) = server.call(TestCaller::Operator, method, path, "").await;
        assert!(
            status == StatusCode::CONFLICT && refused["error"]["message"].as_str().unwrap().ends_with(advice),
            "{refused}"
        );
    }
}

#[tokio::test]
async fn wrong_calls_are_refused_in_the_same_form() {
    let server = TestServer::new();
    for (method, path, body, code) in [
        ("POST", "/processes/p/publish", "{", "invalid"),
        ("POST", "/processes/p/publish", r#"{"rolls":{}}"#, "invalid"),
        ("POST", "/processes/p/publish", r#"{"roles":{"lead":"g_1","lead":"g_2"}}"#, "invalid"),
        ("PUT", "/processes/p/versions/1/roles", r#"{"roles":{"lead":"g_1","\u006cead":"g_2"}}"#, "invalid"),
        ("POST", "/processes/p/publish", "{}", "not_found"),
        ("GET", "/processes?limit=0", "", "invalid"),
        ("GET", "/processes?page=2", "", "invalid"),
        ("GET", "/processes/p/versions/one", "", "not_found"),
        ("GET", "/processes/p/versions/1/source", "", "not_found"),
        ("POST", "/processes/p/retire", "", "not_found"),
        ("POST", "/test/clock", r#"{"advance":"soon"}"#, "invalid"),
    ] {
        assert_eq!(server.error(method, path, body).await.0, code, "{method} {path} {body}");
    }
}

#[tokio::test]
async fn only_a_test_clock_can_be_advanced() {
    let server = TestServer::new();
    let before = server.api.clock().now();
    let clock = server.ok("POST", "/test/clock", r#"{"advance":"10m"}"#).await;
    assert_eq!(clock["now"], before.plus(agentprocess::time::Span(600_000)).to_string());
    let server = TestServer::with_clock(quorate_env::clock::Clock::system());
    assert_eq!(server.error("POST", "/test/clock", r#"{"advance":"10m"}"#).await.0, "not_found");
}

#[tokio::test]
async fn reminders_say_why_nobody_was_reminded() {
    let server = TestServer::new();
    let reminded = server.ok("POST", "/runs/remind", r#"{"runs":["r_unknown"],"dryRun":true}"#).await;
    let run = json!({ "run": "r_unknown", "items": [], "reason": "There is no such run." });
    assert_eq!(reminded, json!({ "dryRun": true, "runs": [run] }));
    let many = json!({ "runs": vec!["r"; 1001] }).to_string();
    assert_eq!(server.error("POST", "/runs/remind", many).await.0, "invalid");
}
