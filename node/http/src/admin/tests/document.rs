//! Compares the `OpenAPI` document with the behaviour of the routes.

use serde_json::json;

use super::{BASE, TestCaller, TestServer};

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "it names each route")]
async fn the_document_describes_every_route() {
    let server = TestServer::new();
    let document = server.ok("GET", "/openapi.json", "").await;
    assert!(document["openapi"].as_str().unwrap().starts_with("3.1"), "{}", document["openapi"]);
    assert_eq!(document["security"], json!([{ "bearer": [] }]));
    let paths: Vec<_> = document["paths"].as_object().unwrap().keys().map(String::as_str).collect();
    let expected = [
        "/admin/v1/agent-keys",
        "/admin/v1/agent-keys/{key}",
        "/admin/v1/audit",
        "/admin/v1/audit/entries",
        "/admin/v1/audit/keys",
        "/admin/v1/backup",
        "/admin/v1/backup/move",
        "/admin/v1/backup/waive",
        "/admin/v1/calls",
        "/admin/v1/calls/csv",
        "/admin/v1/cluster",
        "/admin/v1/cluster/gate",
        "/admin/v1/cluster/join-tokens",
        "/admin/v1/cluster/nodes/{node}",
        "/admin/v1/cluster/nodes/{node}/drain",
        "/admin/v1/cluster/plan",
        "/admin/v1/cluster/reclaim",
        "/admin/v1/cluster/shards",
        "/admin/v1/deputies",
        "/admin/v1/deputies/remove",
        "/admin/v1/diagnostics",
        "/admin/v1/drafts",
        "/admin/v1/drafts/{process}",
        "/admin/v1/escalations",
        "/admin/v1/escalations/{group}/return",
        "/admin/v1/groups",
        "/admin/v1/keys",
        "/admin/v1/keys/{key}",
        "/admin/v1/limits",
        "/admin/v1/processes",
        "/admin/v1/processes/{process}",
        "/admin/v1/processes/{process}/apply",
        "/admin/v1/processes/{process}/bindings",
        "/admin/v1/processes/{process}/cases",
        "/admin/v1/processes/{process}/figures",
        "/admin/v1/processes/{process}/figures/csv",
        "/admin/v1/processes/{process}/figures/runs",
        "/admin/v1/processes/{process}/limits",
        "/admin/v1/processes/{process}/limits/confirm",
        "/admin/v1/processes/{process}/publish",
        "/admin/v1/processes/{process}/restore",
        "/admin/v1/processes/{process}/retire",
        "/admin/v1/processes/{process}/schedules",
        "/admin/v1/processes/{process}/schedules/{name}/pause",
        "/admin/v1/processes/{process}/schedules/{name}/resume",
        "/admin/v1/processes/{process}/schedules/{name}/run",
        "/admin/v1/processes/{process}/versions/{version}",
        "/admin/v1/processes/{process}/versions/{version}/restore",
        "/admin/v1/processes/{process}/versions/{version}/retire",
        "/admin/v1/processes/{process}/versions/{version}/roles",
        "/admin/v1/processes/{process}/versions/{version}/source",
        "/admin/v1/processes/{process}/webhooks",
        "/admin/v1/processes/{process}/webhooks/{name}/messages/{message}",
        "/admin/v1/processes/{process}/webhooks/{name}/retry",
        "/admin/v1/record",
        "/admin/v1/rehearsals",
        "/admin/v1/restore",
        "/admin/v1/restore/checklist",
        "/admin/v1/restore/release",
        "/admin/v1/restore/skip",
        "/admin/v1/restore/take-over",
        "/admin/v1/restored-runs",
        "/admin/v1/restored-runs/confirm",
        "/admin/v1/retention",
        "/admin/v1/retention/pause",
        "/admin/v1/retention/preview",
        "/admin/v1/retention/resume",
        "/admin/v1/rights",
        "/admin/v1/rights/review",
        "/admin/v1/runs",
        "/admin/v1/runs/cancel",
        "/admin/v1/runs/remind",
        "/admin/v1/runs/stuck",
        "/admin/v1/runs/{run}",
        "/admin/v1/runs/{run}/actions",
        "/admin/v1/runs/{run}/calls",
        "/admin/v1/runs/{run}/decline-stop",
        "/admin/v1/runs/{run}/end-claim",
        "/admin/v1/runs/{run}/erase",
        "/admin/v1/runs/{run}/escalate",
        "/admin/v1/runs/{run}/hold",
        "/admin/v1/runs/{run}/record",
        "/admin/v1/runs/{run}/release",
        "/admin/v1/runs/{run}/remove-reader",
        "/admin/v1/runs/{run}/request-stop",
        "/admin/v1/runs/{run}/settle-call",
        "/admin/v1/sessions/end",
        "/admin/v1/test/clock",
        "/admin/v1/unsettled-calls",
        "/admin/v1/work",
        "/admin/v1/work/reassign",
        "/admin/v1/work/{item}/approve-some",
        "/admin/v1/work/{item}/correct",
        "/admin/v1/work/{item}/made-by-hand",
        "/admin/v1/work/{item}/release",
        "/admin/v1/work/{item}/skip-action",
        "/admin/v1/work/{item}/take",
        "/admin/v1/writes/pause",
        "/admin/v1/writes/pauses",
        "/admin/v1/writes/resume",
    ];
    assert_eq!(paths, expected);
}

#[tokio::test]
async fn each_operation_is_complete() {
    let document = TestServer::new().ok("GET", "/openapi.json", "").await;
    let mut ids = std::collections::BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            assert!(operation["summary"].is_string(), "{method} {path} has no summary");
            assert!(ids.insert(operation["operationId"].as_str().unwrap()), "{method} {path} repeats an id");
            assert!(operation["responses"]["403"].is_object(), "{method} {path} does not document 403");
            let parameters = operation["parameters"].as_array().map_or(&[][..], Vec::as_slice);
            for parameter in parameters {
                let is_in_path = path.contains(&format!("{{{}}}", parameter["name"].as_str().unwrap()));
                assert_eq!(parameter["in"] == "path", is_in_path, "{method} {path}: {parameter}");
            }
            let takes_key = parameters.iter().any(|parameter| parameter["name"] == "Idempotency-Key");
            let is_remembered = !["/admin/v1/test/clock", "/admin/v1/rehearsals"].contains(&path.as_str());
            assert_eq!(takes_key, method != "get" && is_remembered, "{method} {path}");
        }
    }
    for reference in document.to_string().split("\"#/components/schemas/").skip(1) {
        let name = reference.split('"').next().unwrap();
        assert!(document["components"]["schemas"][name].is_object(), "{name}");
    }
}

/// Sends valid and invalid requests of different callers to all routes.
#[tokio::test]
async fn the_document_describes_every_status() {
    let server = TestServer::new();
    server.import_and_publish(BASE, json!({})).await;
    let document = server.ok("GET", "/openapi.json", "").await;
    let tokens = [None, Some("x"), Some(server.token(TestCaller::Agent)), Some(server.token(TestCaller::Operator))];
    let queries = ["", "?limit=0", "?limit=x", "?after=%00", "?folder=q", "?unknown=1"];
    let bodies = ["", "{}", "[]", "not JSON", r#"{"roles":{"x":"y"}}"#, r#"{"advance":"soon"}"#];
    let (mut called, mut seen) = (0, std::collections::BTreeSet::new());
    for (path, item) in document["paths"].as_object().unwrap() {
        for (method, operation) in item.as_object().unwrap() {
            for (process, version) in [("p", "1"), ("p", "9"), ("q", "1"), ("p", "x"), ("%FF", "1")] {
                let path = path.replace("{process}", process).replace("{version}", version).replace("{node}", version);
                for token in tokens {
                    // Other callers are refused whatever they send.
                    let count = if token == Some(server.token(TestCaller::Operator)) { queries.len() } else { 1 };
                    for query in &queries[..count] {
                        for body in &bodies[..count] {
                            let uri = format!("{path}{query}");
                            let (status, answer) = server.send(token, &method.to_uppercase(), &uri, *body).await;
                            let documented = &operation["responses"][status.as_str()];
                            assert!(
                                documented.is_object(),
                                "{method} {uri} {body}: {status} is not documented ({answer})"
                            );
                            if !status.is_success() {
                                let name = if status == 401 { "error_description" } else { "error" };
                                assert!(!answer[name].is_null(), "{method} {uri} {body}: {status} {answer}");
                            }
                            called += 1;
                            seen.insert(status.as_u16());
                        }
                    }
                }
            }
            for status in ["401", "500", "503"] {
                assert!(operation["responses"][status].is_object(), "{method} {path} does not document {status}");
            }
        }
    }
    assert!(called > 1000 && [200, 401, 403, 404, 422].iter().all(|status| seen.contains(status)), "{called} {seen:?}");
}
