//! Reassignment (ITEM-REASSIGN), deputies and retired versions (VERSIONS), over two shards.

use quorate_proto::GroupId;
use quorate_service::jobs::deputies::hand_over;
use quorate_statemachine::shard::read::notices;

use super::*;

const PROCESS: &str = "---\nname: p\ndescription: d\ninputs: { who: person }\nsteps:\n  \
     - { id: a, approve: Fine?, person: inputs.who, next: z }\n  - { id: z, finish: ok }\n---\n";

async fn start(server: &TestServer, version: u32, request: &str) -> Value {
    let inputs = json!({ "who": "mira@example.com" });
    let arguments = json!({ "process": "p", "version": version, "inputs": inputs, "requestId": request });
    server.call_tool("demo", "start_run", arguments).await
}

/// A server at which so many items wait for mira.
pub(super) async fn with_items(count: usize) -> TestServer {
    let server = TestServer::new();
    server.import_and_publish(PROCESS, json!({})).await;
    for number in 0..count {
        assert_eq!(start(&server, 1, &number.to_string()).await["ok"], true);
    }
    server
}

pub(super) async fn items_of(server: &TestServer, name: &str) -> Vec<Value> {
    let page = server.ok("GET", &format!("/work?person={name}%40example.com"), "").await;
    page["items"].as_array().unwrap().iter().map(|item| item["id"].clone()).collect()
}

#[tokio::test]
async fn many_items_are_reassigned_with_one_notice() {
    let server = with_items(12).await;
    let mut items = items_of(&server, "mira").await;
    items.push(json!("nothing"));
    let request = |dry_run| json!({ "items": items, "to": { "person": "sam@example.com" }, "reason": "Left.", "dryRun": dry_run });
    let tried = server.ok("POST", "/work/reassign", request(true).to_string()).await;
    assert_eq!(tried["warnings"].as_array().unwrap().len(), 2, "sam is unknown, and mira has no deputy: {tried}");
    assert_eq!(items_of(&server, "mira").await.len(), 12);
    for _ in 0..2 {
        let done = server.ok("POST", "/work/reassign", request(false).to_string()).await;
        let failed: Vec<_> = done["items"].as_array().unwrap().iter().filter(|item| !item["error"].is_null()).collect();
        assert!(failed.len() == 1 && failed[0]["error"]["code"] == "not_found", "{done}");
    }
    assert_eq!((items_of(&server, "mira").await.len(), items_of(&server, "sam").await.len()), (0, 12));
    let all = [0, 1].map(|shard| notices(&server.groups.store(GroupId::Shard(shard)), 0, 100).unwrap());
    assert!(all.iter().all(|notices| !notices.is_empty()), "both shards have runs");
    let to_sam: Vec<_> = all.iter().flatten().filter(|(_, notice)| notice.people == ["sam@example.com"]).collect();
    assert!(to_sam.len() == 1 && to_sam[0].1.details.to_string().contains(r#""count":12"#), "{to_sam:?}");
    let log = server.ok("GET", "/audit/entries?text=reassigned", "").await;
    assert_eq!(log["items"].as_array().unwrap().len(), 12);
    assert_eq!(log["items"][0]["assignedTo"], json!({ "person": "sam@example.com" }));
}

#[tokio::test]
async fn work_goes_only_to_people_and_groups() {
    let server = with_items(1).await;
    let items = items_of(&server, "mira").await;
    for to in [
        json!({ "person": "agent-1" }),
        json!({ "group": "a\tb" }),
        json!({}),
        json!({ "group": "g", "person": "a@b" }),
    ] {
        let request = json!({ "items": items, "to": to, "reason": "r" }).to_string();
        let (code, issues) = server.error("POST", "/work/reassign", request).await;
        assert!(code == "invalid" && issues[0].starts_with("to"), "{to}: {issues:?}");
    }
    let request = json!({ "items": items, "to": { "group": "g_x" }, "reason": "r" }).to_string();
    let (status, _) = server.call(TestCaller::Agent, "POST", "/work/reassign", request.clone()).await;
    assert_eq!(status, StatusCode::FORBIDDEN);
    let (_, foreign) = server.call(TestCaller::OtherOperator, "POST", "/work/reassign", request.clone()).await;
    assert_eq!(foreign["items"][0]["error"]["code"], "not_found");
    let (_, own) = server.call(TestCaller::Person, "POST", "/work/reassign", request).await;
    assert_eq!((&own["items"][0]["error"], items_of(&server, "mira").await.len()), (&Value::Null, 0), "{own}");
}

/// The number of items of mira, sam and kim after the leaders have looked for deputies.
async fn after_hand_over(server: &TestServer) -> [usize; 3] {
    for shard in 0..2 {
        hand_over(&**server.api.groups(), GroupId::Shard(shard), server.api.clock().now()).await.unwrap();
    }
    [items_of(server, "mira").await.len(), items_of(server, "sam").await.len(), items_of(server, "kim").await.len()]
}

#[tokio::test]
async fn a_deputy_gets_work_only_during_the_absence() {
    let server = with_items(3).await;
    // The clock is at 2027-01-15.
    let own = json!({ "deputy": { "person": "sam@example.com" }, "since": "2027-01-16", "until": "2027-01-18" });
    assert_eq!(server.call(TestCaller::Person, "PUT", "/deputies", own.to_string()).await.0, StatusCode::OK);
    assert_eq!(server.ok("GET", "/record", "").await["items"][0]["what"], "deputy_set");
    let of_sam = |deputy: &str| json!({ "person": "sam@example.com", "deputy": { "person": deputy } }).to_string();
    assert_eq!(server.call(TestCaller::Person, "PUT", "/deputies", of_sam("a@b")).await.0, StatusCode::FORBIDDEN);
    assert_eq!(after_hand_over(&server).await, [3, 0, 0]);

    server.ok("PUT", "/deputies", of_sam("mira@example.com")).await;
    server.ok("POST", "/test/clock", r#"{"advance":"1d"}"#).await;
    assert_eq!(after_hand_over(&server).await, [3, 0, 0], "both are absent");
    server.ok("PUT", "/deputies", of_sam("kim@example.com")).await;
    assert_eq!(after_hand_over(&server).await, [0, 0, 3]);
    server.ok("POST", "/deputies/remove", r#"{"person":"sam@example.com"}"#).await;
    start(&server, 1, "during").await;
    assert_eq!(after_hand_over(&server).await, [0, 1, 3]);

    server.ok("POST", "/test/clock", r#"{"advance":"2d"}"#).await;
    start(&server, 1, "after").await;
    assert_eq!(after_hand_over(&server).await, [1, 1, 3]);
    assert_eq!(server.ok("GET", "/deputies", "").await["items"], json!([]));
    assert_eq!(server.ok("GET", "/record", "").await["items"][0]["what"], "deputy_removed");
}

/// A colleague whose identity id is not her address.
async fn kim(server: &TestServer) -> Caller {
    let mira = server.authenticator.get().authenticate(server.token(TestCaller::Person)).await.unwrap();
    Caller { id: "7f3a".to_owned(), person: Some("kim@example.com".to_owned()), ..mira }
}

#[tokio::test]
async fn only_operators_and_the_person_see_the_groups_of_a_person() {
    let server = with_items(1).await;
    let items = items_of(&server, "mira").await;
    let request = json!({ "items": items, "to": { "person": "kim@example.com" }, "reason": "r" });
    server.ok("POST", "/work/reassign", request.to_string()).await;
    let mira = server.authenticator.get().authenticate(server.token(TestCaller::Person)).await.unwrap();
    for person in [mira, kim(&server).await] {
        server.api.remember_person(&person, None).await.unwrap();
    }
    for (caller, person, groups, items) in [
        (TestCaller::Operator, "kim%40example.com", json!(["g_seen"]), 1),
        (TestCaller::Person, "mira%40example.com", json!(["g_seen"]), 0),
        (TestCaller::Person, "kim%40example.com", json!([]), 1),
        (TestCaller::Person, "7f3a", json!([]), 1),
    ] {
        let (_, page) = server.call(caller, "GET", &format!("/work?person={person}"), "").await;
        assert_eq!((&page["groups"], page["items"].as_array().unwrap().len()), (&groups, items), "{person}");
    }
}

#[tokio::test]
async fn only_an_unknown_deputy_gets_a_warning() {
    let server = TestServer::new();
    server.api.name_person(&kim(&server).await, None).await.unwrap();
    for (deputy, warnings) in [("Kim@example.com", 0), ("ops@example.com", 0), ("kin@example.com", 1)] {
        let request = json!({ "person": "sam@example.com", "deputy": { "person": deputy } });
        let list = server.ok("PUT", "/deputies", request.to_string()).await;
        assert_eq!(list["warnings"].as_array().unwrap().len(), warnings, "{list}");
    }
}

#[tokio::test]
async fn an_absence_does_not_start_in_a_mistyped_year() {
    let server = TestServer::new();
    let request = |since: &str| json!({ "deputy": { "group": "g_seen" }, "since": since }).to_string();
    let (code, issues) = server.error("PUT", "/deputies", request("2026-02-01")).await;
    assert!(code == "invalid" && issues[0].contains("correct the year"), "{issues:?}");
    server.ok("PUT", "/deputies", request("2027-01-08")).await;
}

#[tokio::test]
async fn a_retired_version_cannot_be_started_and_its_runs_are_found() {
    let server = with_items(2).await;
    assert_eq!(server.error("POST", "/processes/p/versions/1/retire", "").await.0, "conflict", "it is the latest");
    server.import_and_publish(&format!("{PROCESS}Newer."), json!({})).await;
    assert_eq!(server.ok("POST", "/processes/p/versions/1/retire", "").await["retired"], true);
    assert_eq!(start(&server, 1, "old").await["error"]["code"], "not_found");
    assert_eq!(start(&server, 1, "0").await["ok"], true, "a repeated call gets its answer");
    assert_eq!(start(&server, 2, "new").await["ok"], true);
    for (version, count) in [(1, 2), (2, 1), (3, 0)] {
        let found = server.ok("GET", &format!("/runs?process=p&version={version}&state=open"), "").await;
        assert_eq!(found["items"].as_array().unwrap().len(), count);
    }
    assert_eq!(server.error("GET", "/runs?version=1", "").await.0, "invalid");
    assert_eq!(server.ok("GET", "/record", "").await["items"][0]["what"], "version_retired");
    server.ok("POST", "/processes/p/versions/1/restore", "").await;
    assert_eq!(server.ok("GET", "/record", "").await["items"][0]["what"], "version_restored");
    assert_eq!(start(&server, 1, "old").await["ok"], true);
}
