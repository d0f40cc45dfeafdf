//! Bindings on their way from a request to the shards (BINDINGS).

use quorate_env::live::Live;
use quorate_model::admin::{ApplyRequest, ErrorDetails, PublishRequest};
use quorate_proto::catalog::{CatalogCommand, ChangeId, SetBindings};
use quorate_proto::{Code, Command, Grant, GroupId};
use quorate_service::jobs::rules::repair;
use quorate_service::operations::{Operations, Publisher};
use quorate_service::organization::{Organization, Secret};
use quorate_statemachine::catalog::{bindings, restore};
use quorate_statemachine::shard::{read, rules};
use quorate_statemachine::store::MemoryStore;

use super::*;

const APPLY: &str = "/processes/p/apply";
const BINDINGS: &str = "/processes/p/bindings";
const FILE: &str = "roles: { lead: g_1 }\nescalations: g_help\nfour_eyes: { b: { requester: true } }\n";
const CLOSED: &str = "access: { starters: [] }";
const SHARDS: [GroupId; 2] = [GroupId::Shard(0), GroupId::Shard(1)];

fn body(source: &str, bindings: &str) -> String {
    json!({ "source": source, "bindings": bindings }).to_string()
}

fn renamed() -> String {
    with_role("").replace("next: b", "next: c").replace("id: b", "id: c")
}

async fn bound() -> TestServer {
    let server = TestServer::new();
    server.ok("POST", APPLY, body(&with_role(""), FILE)).await;
    server
}

/// Whether each shard has the rules of [`CLOSED`].
fn closed(server: &TestServer) -> [bool; 2] {
    SHARDS.map(|shard| rules::get(&server.groups.store(shard), "demo", "p").unwrap().access.starters.is_some())
}

async fn start(server: &TestServer) -> Value {
    server.call_tool("demo", "start_run", json!({ "process": "p", "inputs": {}, "requestId": "1" })).await
}

#[tokio::test]
async fn apply_changes_everything_once_or_nothing() {
    let server = TestServer::new();
    let plan = server
        .ok("POST", APPLY, json!({ "source": with_role(""), "bindings": FILE, "dryRun": true }).to_string())
        .await;
    assert_eq!(server.error("POST", APPLY, body(&with_role(""), "key: x")).await.1.len(), 2);
    assert_eq!(server.ok("GET", "/record", "").await["items"], json!([]));
    assert_eq!(server.ok("POST", APPLY, body(&with_role(""), FILE)).await, plan);
    let record = server.ok("GET", "/record", "").await;
    assert_eq!(record["items"][0]["changes"][1], "four_eyes.b: set to { requester: true }", "{record}");
    let again = server.ok("POST", APPLY, body(&with_role(""), FILE)).await;
    assert_eq!(json!([again["version"], again["created"], again["changes"]]), json!([1, false, []]));
    assert_eq!(server.ok("GET", "/record", "").await, record);
}

#[tokio::test]
async fn groups_alone_need_no_row_and_reach_the_shards() {
    let server = TestServer::new();
    server.ok("POST", APPLY, body(&with_role(""), "roles: { lead: g_1 }")).await;
    start(&server).await;
    server.ok("PUT", BINDINGS, "roles: { lead: g_2 }\nescalations: g_3").await;
    let installed = SHARDS
        .into_iter()
        .find_map(|shard| read::version(&server.groups.store(shard), "demo", "p", 1).unwrap())
        .unwrap();
    assert_eq!([&installed.roles["lead"], &installed.escalations], ["g_2", "g_3"]);
    assert_eq!(bindings::changes(&server.groups.store(GroupId::Catalog)).unwrap(), 0);
}

#[tokio::test]
async fn the_owner_of_a_draft_publishes_it_with_its_restriction() {
    let server = TestServer::new();
    server.import(&with_role("")).await;
    server.ok("PUT", BINDINGS, "roles: { lead: g_1 }\naccess: { owners: [mira@example.com], starters: [] }").await;
    let (_, published) = server.call(TestCaller::Person, "POST", "/processes/p/publish", "").await;
    assert_eq!(published["version"]["roles"]["lead"], "g_1", "{published}");
    assert_eq!(start(&server).await["error"]["code"], "forbidden");
    let other = body(&BASE.replace("name: p", "name: q"), "{}");
    assert_eq!(server.call(TestCaller::Person, "POST", APPLY, other.clone()).await.0, 422);
    assert_eq!(server.call(TestCaller::Person, "POST", "/processes/q/apply", other).await.0, 403);
    assert_eq!(server.call(TestCaller::OtherOperator, "GET", BINDINGS, "").await.0, 404);
}

#[tokio::test]
async fn a_version_that_does_not_fit_needs_new_bindings() {
    let server = bound().await;
    server.import(&renamed()).await;
    let (_, issues) = server.error("POST", "/processes/p/publish", "").await;
    assert!(
        issues.iter().any(|issue| issue.starts_with("four_eyes.b: the new version has no approval b")),
        "{issues:?}"
    );
    assert_eq!(server.error("POST", APPLY, body(&renamed(), FILE)).await.0, "invalid");
    let both = FILE.replace("{ b:", "{ c: { requester: true }, b:");
    assert_eq!(server.ok("POST", APPLY, body(&renamed(), &both)).await["version"], 2);
    assert_eq!(server.import_and_publish(&(renamed() + "More."), json!({})).await, (3, true));
    assert_eq!(server.ok("GET", BINDINGS, "").await["escalations"], "g_help");
}

#[tokio::test]
async fn a_machine_publishes_but_changes_no_bindings() {
    let server = bound().await;
    let mut machine = server.authenticator.get().authenticate(server.token(TestCaller::Agent)).await.unwrap();
    machine.grant(Grant::Publishes("p"));
    let machine: Publisher = server.operations.allow(&Arc::new(machine)).await.unwrap();
    let id = ChangeId { request: [1; 16], body: [1; 16] };
    let apply = async |source: String, file: &str| {
        let request = ApplyRequest { source, bindings: Some(file.to_owned()), dry_run: false };
        let applied = server.operations.apply_process(&machine, id, "p", &request).await;
        applied.map(|applied| applied.version).map_err(|error| ErrorDetails::from(error).code)
    };
    for file in ["{}".to_owned(), FILE.replace("g_1", "g_2"), FILE.replace("g_help", "g_2")] {
        assert_eq!(apply(with_role("Two."), &file).await.unwrap_err(), "forbidden");
    }
    assert_eq!(apply(BASE.to_owned(), "four_eyes: { b: { requester: true } }").await.unwrap_err(), "invalid");
    let added = with_role("").replace("next: b }", "next: c }\n  - { id: c, approve: fine, person: lead, next: b }");
    assert_eq!(apply(added, FILE).await.unwrap_err(), "invalid");
    let request = PublishRequest { roles: [("lead".to_owned(), "g_2".to_owned())].into(), ..PublishRequest::default() };
    let refused = server.operations.publish(&machine, id, "p", request).await.unwrap_err();
    assert_eq!(ErrorDetails::from(refused).code, "forbidden");
    for _ in 0..2 {
        assert_eq!(apply(with_role("Two."), FILE).await, Ok(Some(2)));
    }
}

#[tokio::test]
async fn an_edit_does_not_overwrite_an_unseen_change() {
    let server = bound().await;
    let send = async |method: &str, tag: &str| {
        let request = Request::builder().method(method).uri(format!("/admin/v1{BINDINGS}")).header("host", "localhost");
        let request = request.header("authorization", format!("Bearer {}", server.token(TestCaller::Operator)));
        server.router.clone().oneshot(request.header("if-match", tag).body(Body::from(CLOSED)).unwrap()).await.unwrap()
    };
    let tag = async || send("GET", "*").await.headers()["etag"].to_str().unwrap().to_owned();
    let seen = tag().await;
    server.ok("PUT", "/processes/p/versions/1/roles", r#"{"roles":{"lead":"g_2"}}"#).await;
    assert_eq!(send("PUT", &seen).await.status(), 409);
    assert_eq!(send("PUT", &tag().await).await.status(), 200);
    // The catalog catches a change between the validation and the entry.
    for (seen_number, seen_version) in [(Some(1), None), (Some(2), Some((1, 0)))] {
        let set = SetBindings {
            org: "demo".to_owned(),
            process: "p".to_owned(),
            seen_number,
            seen_version,
            ..SetBindings::default()
        };
        let outcome =
            server.groups.propose(GroupId::Catalog, Command::Catalog(CatalogCommand::SetBindings(Box::new(set)))).await;
        assert_eq!(outcome.unwrap().unwrap_err().code, Code::Conflict);
    }
}

#[tokio::test]
async fn a_dry_run_says_whether_all_shards_have_the_rules_and_roles() {
    let server = bound().await;
    let is_installed = async |bindings: &str| {
        let request = json!({ "source": with_role(""), "bindings": bindings, "dryRun": true });
        server.ok("POST", APPLY, request.to_string()).await["installed"] == true
    };
    assert!(is_installed(FILE).await);
    let remapped = FILE.replace("g_1", "g_2");
    assert!(!is_installed(&remapped).await, "it is a change");
    let before = server.groups.store(SHARDS[1]);
    server.groups.set_store(SHARDS[1], MemoryStore::default());
    assert!(!is_installed(FILE).await, "a shard lacks the rules");
    server.groups.set_store(SHARDS[1], before);
    start(&server).await;
    let before = SHARDS.map(|shard| (shard, server.groups.store(shard)));
    server.ok("POST", APPLY, body(&with_role(""), &remapped)).await;
    for (shard, store) in before {
        server.groups.set_store(shard, store);
    }
    assert!(!is_installed(&remapped).await, "a shard has the old roles");
}

#[tokio::test]
async fn a_start_the_job_or_a_second_call_completes_an_interrupted_change() {
    let server = bound().await;
    let before = server.groups.store(SHARDS[0]);
    server.ok("PUT", BINDINGS, CLOSED).await;
    assert_eq!(closed(&server), [true; 2]);
    // One shard has missed the change, and the other is new.
    let interrupt = || {
        server.groups.set_store(SHARDS[0], before.clone());
        server.groups.set_store(SHARDS[1], MemoryStore::default());
    };
    interrupt();
    assert_eq!(start(&server).await["error"]["code"], "forbidden");
    interrupt();
    for shard in SHARDS {
        repair(&*server.groups, shard).await.unwrap();
    }
    assert_eq!(closed(&server), [true; 2]);
    interrupt();
    server.ok("PUT", BINDINGS, CLOSED).await;
    assert_eq!(closed(&server), [true; 2]);
}

#[tokio::test]
async fn a_catalog_that_is_behind_takes_the_rules_of_a_shard() {
    let server = bound().await;
    let mut catalog = server.groups.store(GroupId::Catalog);
    let other = server.groups.store(SHARDS[1]);
    server.ok("PUT", BINDINGS, CLOSED).await;
    server.groups.set_store(GroupId::Catalog, catalog.clone());
    server.groups.set_store(SHARDS[1], other.clone());
    // After a restore.
    restore::adopt_rules(&mut catalog, &server.groups.store(SHARDS[0])).unwrap();
    restore::adopt_rules(&mut catalog, &other).unwrap();
    assert!(restore::missing_rules(&catalog, &other).unwrap()[0].rules.access.starters.is_some());
    // After a recovery, the older rules do not count as applied.
    assert_eq!(server.error("PUT", BINDINGS, FILE).await.0, "conflict");
    for shard in SHARDS {
        repair(&*server.groups, shard).await.unwrap();
    }
    assert_eq!(closed(&server), [true; 2]);
    server.ok("PUT", BINDINGS, FILE).await;
    assert_eq!(closed(&server), [false; 2]);
}

#[tokio::test]
async fn only_the_secrets_of_the_organization_and_process_can_be_named() {
    let mut server = bound().await;
    let mut limited = Secret::new("b");
    limited.processes = Some(["q".to_owned()].into());
    let own = Organization {
        secrets: [("own".to_owned(), Secret::new("a")), ("limited".to_owned(), limited)].into(),
        ..Organization::default()
    };
    let other = Organization { secrets: [("foreign".to_owned(), Secret::new("c"))].into(), ..Organization::default() };
    let organizations = Live::fixed([("demo".to_owned(), own), ("other".to_owned(), other)].into());
    server.serve(Operations { organizations, ..Operations::clone(&server.operations) });
    for (secret, status) in [("own", 200), ("limited", 422), ("foreign", 422), ("PATH", 422)] {
        let file = format!("inbound: {{ new: {{ secret: {secret} }} }}");
        assert_eq!(server.call(TestCaller::Operator, "PUT", BINDINGS, file).await.0.as_u16(), status, "{secret}");
    }
}
