//! Tokens, lost answers, other servers, and wrong options.

use std::collections::HashSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use crate::fixture::{DONE, Fixture, LONG_LEASE_S, assert_contains, serve};
use crate::issuer::Issuer;

/// A proxy that knows only the MCP of 2025, and lets `change` see each tool call and its result. It loses the answer if
/// `change` returns false.
pub async fn proxy(fixture: &Fixture, change: impl FnMut(&Value, &mut Value) -> bool + Send + 'static) -> String {
    let (url, http) = (fixture.cluster.mcp_urls().remove(0), quorate_load::client::http(4).unwrap());
    let change = Arc::new(Mutex::new(change));
    let forward = move |mut headers: HeaderMap, body: String| async move {
        let request: Value = serde_json::from_str(&body).unwrap();
        let mut response =
            json!({ "jsonrpc": "2.0", "id": request["id"], "error": { "code": -32601, "message": "unknown" } });
        if request["id"].is_null() {
            return Err(StatusCode::ACCEPTED);
        }
        if request["method"] == "initialize" || request["method"] == "tools/call" {
            headers.remove("host");
            response = http.post(url).headers(headers).body(body).send().await.unwrap().json().await.unwrap();
        }
        if request["method"] == "tools/call" {
            response["result"]["content"] = json!([]);
            if !change.lock().unwrap()(&request["params"], &mut response["result"]["structuredContent"]) {
                return Err(StatusCode::BAD_GATEWAY);
            }
        }
        Ok(([("content-type", "application/json")], response.to_string()))
    };
    serve(axum::Router::new().route("/mcp", axum::routing::post(forward))).await
}

#[tokio::test]
async fn it_polls_an_older_server_and_repeats_writes_whose_answer_is_lost() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let (mut seen, listed) = (HashSet::new(), fixture.path("listed"));
    let lossy = proxy(&fixture, move |call, _| {
        if call["name"] == "get_work" {
            std::fs::write(&listed, "listed").unwrap();
        }
        call["arguments"]["requestId"].as_str().is_none_or(|id| !seen.insert(id.to_owned()))
    })
    .await;
    let broken = serve(axum::Router::new().fallback(async || StatusCode::SERVICE_UNAVAILABLE)).await;
    fixture.connection[0] = format!("--server={broken},{lossy}");
    fixture.script(&format!("echo ran >>ran; {DONE}"));
    let _worker = fixture.worker("--poll=200ms -- ./script");
    fixture.wait_for("listed", "listed").await;
    fixture.accepted(&fixture.start("job", "late").await).await;
    fixture.wait_for("worker.log", "accepted after").await;
    assert_eq!(fixture.read("ran"), "ran\n");
}

#[tokio::test]
async fn without_renew_a_step_is_escalated_before_its_lease_ends() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let minimal = proxy(&fixture, |call, result| {
        if call["name"] == "describe" {
            result["data"]["tools"].as_array_mut().unwrap().retain(|tool| tool != "renew");
            result["data"]["leaseSeconds"] = 1.0.into();
        }
        call["name"] != "renew"
    });
    fixture.connection[0] = format!("--server={}", minimal.await);
    let run = fixture.start("job", "long").await;
    fixture.once("-- sleep 600").await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "this server does not renew leases");
}

#[tokio::test]
async fn expired_tokens_are_replaced() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let issuer = Issuer::new(&fixture);
    fixture.write("expired", &issuer.token("worker", -10));
    fixture.script(&format!("mv expired token; {DONE}"));
    let run = fixture.start("job", "file").await;
    let mut worker = fixture.worker("-- ./script");
    fixture.wait_for("worker.log", "the token is refused").await;
    fixture.write("token", &issuer.token("worker", 3600));
    fixture.accepted(&run).await;
    worker.terminate().await.unwrap();

    fixture.connection.pop();
    fixture.script(DONE);
    let options = issuer.serve(3600).await;
    for (client, method) in [("basic", ""), ("form", " --client-auth=post")] {
        let run = fixture.start("job", client).await;
        fixture.once(&format!("{options} --client-id={client}{method} -- ./script")).await.unwrap();
        assert_eq!(fixture.accepted(&run).await["by"], client);
    }
    assert_eq!(issuer.issued.load(Ordering::Relaxed), 3);
    let wrong_url = format!("{} --client-id=basic -- true", options.replace("/token ", "/other "));
    assert_contains(&fixture.once(&wrong_url).await.unwrap_err(), "status 404");
    assert_contains(
        &fixture.once(&format!("{options} --client-id=form -- true")).await.unwrap_err(),
        "invalid_client; check the client's id, its secret and --client-auth",
    );
}

#[tokio::test]
async fn wrong_options_fail_before_any_claim() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let run = fixture.start("job", "untouched").await;
    fixture.write("mcp.json", r#"{"mcpServers": {"crm": {"command": "${NO_SUCH_VARIABLE}"}}}"#);
    fixture.write("open.yaml", "security: { egress: open }");
    let model = format!("--model=m --base-url={} --mcp-config=mcp.json", serve(axum::Router::new()).await);
    let locked = serve(axum::Router::new().fallback(async || StatusCode::UNAUTHORIZED)).await;
    for (options, error) in [
        ("", "required arguments"),
        ("-- ./absent", "./absent: no such file"),
        ("-- ./mcp.json", "chmod +x ./mcp.json"),
        ("--timeout=5 -- true", "such as 90s"),
        ("--model=m", "--base-url"),
        (&format!("--model=m --base-url={locked}"), "check OPENAI_API_KEY"),
        (&model, "crm: the variable NO_SUCH_VARIABLE is not set"),
        ("--agentd=absent", "absent is not on PATH"),
        ("--agentd=true --agentd-config=open.yaml", "security.egress must be closed"),
    ] {
        assert_contains(&fixture.once(options).await.unwrap_err(), error);
    }
    fixture.connection.clear();
    assert_contains(&fixture.once("-- true").await.unwrap_err(), "start quorate dev");
    assert_eq!(fixture.view(&run).await["steps"][0]["state"], "ready");
}
