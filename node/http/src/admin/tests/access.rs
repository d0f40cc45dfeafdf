//! Who may call each route.

use std::collections::BTreeSet;

use quorate_env::live::Live;
use quorate_service::operations::{OperatedBy, Operations};

use super::*;

/// Who may call a route. Each includes those after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    Anybody,
    Human,
    /// The route reads and changes only data of the caller's organization.
    Operator,
    /// The route reads or changes something that all organizations share.
    ServerOperator,
}

const ROUTES: [(Access, &[&str]); 4] = [
    (Access::Anybody, &["POST /rehearsals", "GET /rights"]),
    (
        Access::Human,
        &[
            "GET /calls",
            "GET /calls/csv",
            "GET /deputies",
            "PUT /deputies",
            "POST /deputies/remove",
            "GET /runs/{run}/actions",
            "POST /runs/{run}/request-stop",
            "GET /work",
            "POST /work/reassign",
            "POST /work/{item}/approve-some",
            "POST /work/{item}/correct",
            "POST /work/{item}/made-by-hand",
            "POST /work/{item}/release",
            "POST /work/{item}/skip-action",
            "POST /work/{item}/take",
        ],
    ),
    (
        Access::Operator,
        &[
            "GET /agent-keys",
            "POST /agent-keys",
            "DELETE /agent-keys/{key}",
            "GET /audit",
            "GET /audit/entries",
            // All organizations share these public keys, and need them to verify their exports.
            "GET /audit/keys",
            "GET /drafts",
            "POST /drafts",
            "GET /drafts/{process}",
            "PUT /drafts/{process}",
            "GET /escalations",
            "POST /escalations/{group}/return",
            "GET /restore/checklist",
            "GET /restored-runs",
            "POST /restored-runs/confirm",
            "GET /groups",
            "GET /limits",
            "GET /processes",
            "GET /processes/{process}",
            "POST /processes/{process}/apply",
            "GET /processes/{process}/bindings",
            "PUT /processes/{process}/bindings",
            "GET /processes/{process}/cases",
            "GET /processes/{process}/figures",
            "GET /processes/{process}/figures/csv",
            "GET /processes/{process}/figures/runs",
            "POST /processes/{process}/publish",
            "POST /processes/{process}/restore",
            "POST /processes/{process}/retire",
            "GET /processes/{process}/limits",
            "POST /processes/{process}/limits/confirm",
            "GET /processes/{process}/schedules",
            "POST /processes/{process}/schedules/{name}/pause",
            "POST /processes/{process}/schedules/{name}/resume",
            "POST /processes/{process}/schedules/{name}/run",
            "GET /processes/{process}/versions/{version}",
            "POST /processes/{process}/versions/{version}/restore",
            "POST /processes/{process}/versions/{version}/retire",
            "PUT /processes/{process}/versions/{version}/roles",
            "GET /processes/{process}/versions/{version}/source",
            "GET /processes/{process}/webhooks",
            "DELETE /processes/{process}/webhooks/{name}/messages/{message}",
            "POST /processes/{process}/webhooks/{name}/retry",
            "GET /record",
            "GET /retention",
            "GET /retention/preview",
            "GET /rights/review",
            "GET /runs",
            "POST /runs/cancel",
            "POST /runs/remind",
            "GET /runs/stuck",
            "GET /runs/{run}",
            "POST /runs/{run}/decline-stop",
            "POST /runs/{run}/end-claim",
            "POST /runs/{run}/settle-call",
            "GET /runs/{run}/calls",
            "GET /unsettled-calls",
            "POST /runs/{run}/erase",
            "POST /runs/{run}/escalate",
            "POST /runs/{run}/hold",
            "GET /runs/{run}/record",
            "POST /runs/{run}/release",
            "POST /runs/{run}/remove-reader",
            "POST /sessions/end",
            "GET /writes/pauses",
            "POST /writes/pause",
            "POST /writes/resume",
            // Only `quorate dev` has a test clock, and there anybody can be any operator.
            "POST /test/clock",
        ],
    ),
    (
        Access::ServerOperator,
        &[
            "GET /backup",
            "POST /backup",
            "POST /backup/move",
            "POST /backup/waive",
            "GET /cluster",
            "GET /cluster/gate",
            "POST /cluster/join-tokens",
            "DELETE /cluster/nodes/{node}",
            "PUT /cluster/nodes/{node}/drain",
            "DELETE /cluster/nodes/{node}/drain",
            "GET /cluster/plan",
            "POST /cluster/reclaim",
            "POST /cluster/shards",
            "GET /diagnostics",
            "GET /keys",
            "POST /keys",
            "DELETE /keys/{key}",
            "GET /restore",
            "POST /restore/release",
            "POST /restore/skip",
            "POST /restore/take-over",
            "POST /retention/pause",
            "POST /retention/resume",
        ],
    ),
];

fn routes() -> impl Iterator<Item = (Access, &'static str)> {
    ROUTES.into_iter().flat_map(|(access, routes)| routes.iter().map(move |route| (access, *route)))
}

/// Calls a route without a body. Its parameters name `run` and the first version of the process `p`.
async fn call(server: &TestServer, who: TestCaller, route: &str, run: &str) -> (StatusCode, Value) {
    call_with(server, server.token(who), route, run).await
}

async fn call_with(server: &TestServer, token: &str, route: &str, run: &str) -> (StatusCode, Value) {
    let (method, path) = route.split_once(' ').unwrap();
    let path = path.replace("{process}", "p").replace("{run}", run);
    let path = ["{version}", "{node}", "{item}", "{key}", "{group}"]
        .into_iter()
        .fold(path, |path, name| path.replace(name, "1"));
    server.send(Some(token), method, &format!("/admin/v1{path}"), "").await
}

#[tokio::test]
async fn every_route_is_classified() {
    let document = TestServer::new().ok("GET", "/openapi.json", "").await;
    let mut served = BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        let path = path.strip_prefix("/admin/v1").unwrap();
        served.extend(item.as_object().unwrap().keys().map(|method| format!("{} {path}", method.to_uppercase())));
    }
    let classified: BTreeSet<_> = routes().map(|(_, route)| route.to_owned()).collect();
    let different: Vec<_> = served.symmetric_difference(&classified).collect();
    assert!(different.is_empty(), "decide who may call these routes, and change ROUTES: {different:?}");
}

#[tokio::test]
async fn every_route_refuses_exactly_the_callers_without_its_access() {
    let demo = || "demo".to_owned();
    for (operated_by, access_of_demo, advice) in [
        (OperatedBy::Setting(demo()), Access::ServerOperator, "organization in the setting operated_by"),
        (OperatedBy::OnlyOrganization(demo()), Access::ServerOperator, "set operated_by to"),
        (OperatedBy::Nobody, Access::Operator, "set operated_by to"),
    ] {
        let mut server = TestServer::new();
        server.serve(Operations { operated_by: Live::fixed(operated_by.clone()), ..(*server.operations).clone() });
        for (who, has) in [
            (TestCaller::Agent, Access::Anybody),
            (TestCaller::Person, Access::Human),
            (TestCaller::OtherOperator, Access::Operator),
            (TestCaller::Operator, access_of_demo),
        ] {
            for (needs, route) in routes() {
                let (status, answer) = call(&server, who, route, "r").await;
                let case = format!("{route} as {has:?} with {operated_by:?}: {answer}");
                assert_eq!(status == StatusCode::FORBIDDEN, has < needs, "{case}");
                if (has, needs) == (Access::Operator, Access::ServerOperator) {
                    assert!(answer["error"]["message"].as_str().unwrap().contains(advice), "{case}");
                }
            }
        }
    }
}

#[tokio::test]
async fn no_route_shows_data_of_another_organization() {
    const SECRET: &str = "Merger with Globex";
    let server = TestServer::new();
    server.import_and_publish(&BASE.replace("description: d", &format!("description: {SECRET}")), json!({})).await;
    let started =
        server.call_tool("demo", "start_run", json!({ "process": "p", "inputs": {}, "requestId": "1" })).await;
    let run = started["data"]["run"]["id"].as_str().unwrap();
    let reason = json!({ "reason": SECRET }).to_string();
    server.ok("POST", &format!("/runs/{run}/hold"), reason.clone()).await;
    server.ok("POST", "/retention/pause", reason).await;

    let reveals = |answer: &Value| [SECRET, "ops@example.com", run].iter().any(|it| answer.to_string().contains(it));
    for (_, route) in routes().filter(|(_, route)| route.starts_with("GET ")) {
        let (_, answer) = call(&server, TestCaller::OtherOperator, route, run).await;
        assert!(!reveals(&answer), "{route}: {answer}");
    }
    let own = server.ok("GET", "/retention/preview", "").await;
    assert!(reveals(&own) && own["expiredElsewhere"] == 0, "{own}");
    let (_, other) = server.call(TestCaller::OtherOperator, "GET", "/retention/preview", "").await;
    assert!(other["paused"].is_string() && other["expiredElsewhere"].is_null(), "{other}");
}

#[tokio::test]
async fn an_auditor_reads_all_that_an_operator_reads_and_changes_nothing() {
    let server = TestServer::new();
    for (needs, route) in routes().filter(|(needs, _)| *needs >= Access::Operator) {
        let (status, answer) = call(&server, TestCaller::Auditor, route, "r").await;
        let is_allowed = needs == Access::Operator && route.starts_with("GET ");
        assert_eq!(status != StatusCode::FORBIDDEN, is_allowed, "{route}: {answer}");
    }
}

#[tokio::test]
async fn a_key_calls_only_the_routes_of_its_rights() {
    let server = TestServer::new();
    let publishing = [
        "POST /processes/{process}/apply",
        "GET /drafts",
        "POST /drafts",
        "GET /drafts/{process}",
        "PUT /drafts/{process}",
        "GET /processes",
        "GET /processes/{process}",
        "GET /processes/{process}/bindings",
        "POST /processes/{process}/publish",
        "GET /processes/{process}/versions/{version}",
        "GET /processes/{process}/versions/{version}/source",
    ];
    for (rights, expected) in [
        (json!({}), &[][..]),
        (json!({ "backup": true }), &["GET /backup", "POST /backup"]),
        (json!({ "clusterStatus": true }), &["GET /cluster", "GET /cluster/gate", "GET /cluster/plan"]),
        (json!({ "publishes": ["p"] }), &publishing),
        (json!({ "publishes": ["q"] }), &["GET /drafts", "POST /drafts", "GET /processes"]),
    ] {
        let token = super::agent_keys::create(&server, &rights).await;
        let mut allowed = BTreeSet::new();
        for (_, route) in routes().filter(|(needs, _)| *needs > Access::Anybody) {
            if call_with(&server, &token, route, "r").await.0 != StatusCode::FORBIDDEN {
                allowed.insert(route);
            }
        }
        assert_eq!(allowed, expected.iter().copied().collect(), "{rights}");
    }
}

#[tokio::test]
async fn an_owner_is_refused_for_other_processes_and_for_the_organization() {
    let server = super::owners::server().await;
    let of_operators = [
        "/agent-keys",
        "/audit",
        "/record",
        "/retention",
        "GET /limits",
        "/erase",
        "/hold",
        "/release",
        "/sessions",
        "/test",
    ];
    for (needs, route) in routes().filter(|(needs, _)| *needs >= Access::Operator) {
        let is_refused = needs == Access::ServerOperator || of_operators.iter().any(|part| route.contains(part));
        let (status, answer) = call(&server, TestCaller::Person, route, "r").await;
        assert_eq!(status == StatusCode::FORBIDDEN, is_refused, "{route}: {answer}");
        if route.contains("{process}") {
            let (status, answer) = call(&server, TestCaller::Person, &route.replace("{process}", "q"), "r").await;
            assert_eq!(status, StatusCode::FORBIDDEN, "{route} of another process: {answer}");
        }
    }
}
