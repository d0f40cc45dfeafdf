use serde_json::json;

use super::{BASE, TestServer, with_role};

/// D/B-03: a refused request uses no number. See [`super::racing`] for concurrent requests.
#[tokio::test]
async fn versions_are_numbered_without_gaps() {
    let server = TestServer::new();
    assert_eq!(server.import_and_publish(BASE, json!({})).await, (1, true));
    server.import(&with_role("Body.")).await;
    server.error("POST", "/processes/p/publish", "{}").await;
    assert_eq!(server.publish("p", json!({ "lead": "g" })).await["version"]["version"], 2);
    let page = server.ok("GET", "/processes/p", "").await;
    let numbers: Vec<_> = page["items"].as_array().unwrap().iter().map(|v| v["version"].as_u64().unwrap()).collect();
    assert_eq!(numbers, [2, 1]);
}

/// D/B-04: publishing the latest content again changes nothing. Older content becomes a new version with the same hash.
#[tokio::test]
async fn publishing_the_latest_content_changes_nothing() {
    let server = TestServer::new();
    server.import_and_publish(BASE, json!({})).await;
    let first = server.ok("GET", "/processes/p/versions/1", "").await;
    assert_eq!(server.import_and_publish(BASE, json!({})).await, (1, false));
    assert_eq!(server.ok("GET", "/processes/p/versions/1", "").await, first);
    assert!(server.import(BASE).await["identical"].as_bool().unwrap());
    server.import_and_publish(&BASE.replace("Body.", "Other."), json!({})).await;
    assert_eq!(server.import_and_publish(BASE, json!({})).await, (3, true));
    assert_eq!(server.ok("GET", "/processes/p/versions/3", "").await["hash"], first["hash"]);
}

/// D/B-07: later imports and versions do not change a published version.
#[tokio::test]
async fn published_versions_never_change() {
    let server = TestServer::new();
    server.import_and_publish(BASE, json!({})).await;
    server.import(&BASE.replace("Body.", "Draft.")).await;
    server.import_and_publish(&BASE.replace("Body.", "Two.").replace("do it", "do it well"), json!({})).await;
    let arguments = json!({ "process": "p", "version": 1, "inputs": {}, "requestId": "1" });
    let run = server.call_tool("demo", "start_run", arguments).await;
    assert_eq!(run["data"]["run"]["version"], 1, "{run}");
    let arguments = json!({ "runId": run["data"]["run"]["id"], "stepId": "a", "requestId": "2" });
    let claim = server.call_tool("demo", "claim", arguments).await;
    assert_eq!(claim["data"]["body"], "\nBody.\n", "{claim}");
    assert_eq!(claim["data"]["step"]["instructions"], "do it", "{claim}");
    assert_eq!(server.ok("GET", "/processes/p/versions/1/source", "").await, BASE);
}

#[tokio::test]
async fn only_operators_of_one_organization_manage_the_nodes() {
    let server = TestServer::new();
    let calls = [
        ("GET", "/cluster"),
        ("GET", "/cluster/plan"),
        ("POST", "/cluster/join-tokens"),
        ("DELETE", "/cluster/nodes/1"),
        ("PUT", "/cluster/nodes/1/drain"),
        ("DELETE", "/cluster/nodes/1/drain"),
    ];
    for (method, path) in calls {
        let (status, response) = server.call(super::TestCaller::OtherOperator, method, path, "").await;
        assert_eq!(status, 403, "{method} {path}: {response}");
        assert!(response["error"]["message"].as_str().unwrap().contains("cluster.operated_by"), "{response}");
        let (status, response) = server.call(super::TestCaller::Operator, method, path, "").await;
        assert_ne!(status, 403, "{method} {path}: {response}");
    }
}

/// D/B-09: organizations share no processes.
#[tokio::test]
async fn organizations_have_separate_catalogs() {
    let server = TestServer::new();
    server.import_and_publish(BASE, json!({})).await;
    server.import_and_publish(&BASE.replace("Body.", "Two."), json!({})).await;
    assert_eq!(server.list_processes("other").await, json!([]));
    let start = server.call_tool("other", "start_run", json!({ "process": "p", "inputs": {}, "requestId": "1" })).await;
    assert_eq!(start["error"]["code"], "not_found");
    let call = async |method, path, body: &str| {
        server.call(super::TestCaller::OtherOperator, method, path, body.to_owned()).await
    };
    assert_eq!(call("GET", "/processes", "").await.1["items"], json!([]));
    assert_eq!(call("GET", "/drafts/p", "").await.0, 404);
    call("POST", "/drafts", BASE).await;
    assert_eq!(call("POST", "/processes/p/publish", "{}").await.1["version"]["version"], 1);
    assert_eq!(server.ok("GET", "/processes/p", "").await["latestVersion"], 2);
}
