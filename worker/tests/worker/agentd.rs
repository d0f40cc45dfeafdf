//! With the real agentd that the variable `AGENTD` names.

use std::io::Write;

use axum::http::HeaderMap;
use serde_json::{Value, json};

use crate::connection::proxy;
use crate::fixture::{DONE, Fixture, LONG_LEASE_S, assert_contains, download, eventually, serve};

const TEXT: &str = "{{inputs.data.inputs.text}}";

pub fn agentd(options: &str) -> String {
    format!("--agentd={} {options}", std::env::var("AGENTD").unwrap())
}

/// The key `workflow`, with these steps in sequence. Their ids are `s1`, `s2` and so on.
pub fn workflow(sequence: &[Value]) -> Value {
    let mut steps = json!({ "s0": { "kind": "manual" } });
    for (previous, mut step) in sequence.iter().cloned().enumerate() {
        step["depends_on"] = json!([format!("s{previous}")]);
        steps[format!("s{}", previous + 1)] = step;
    }
    json!({ "workflow": { "name": "outer", "steps": steps } })
}

pub fn finish(text: &str) -> Value {
    let files = json!([{ "name": "key.txt", "text": "{{inputs.key}}" }]);
    json!({ "kind": "finish", "output": { "output": { "text": text }, "summary": "Done.", "files": files } })
}

pub fn post(url: &str, note: &str) -> Value {
    json!({ "kind": "http", "method": "POST", "url": url, "headers": { "x-note": note } })
}

/// A service, declared in live.yaml, that appends each note to the file `notes`. It never answers the first note `block`.
pub async fn service(fixture: &Fixture) -> String {
    let notes = fixture.path("notes");
    let record = move |headers: HeaderMap| async move {
        let note = headers["x-note"].to_str().unwrap();
        writeln!(std::fs::File::options().create(true).append(true).open(&notes).unwrap(), "{note}").unwrap();
        if note == "block" && std::fs::read_to_string(&notes).unwrap().matches("block").count() == 1 {
            std::future::pending::<()>().await;
        }
    };
    let url = serve(axum::Router::new().fallback(record)).await;
    fixture.write("live.yaml", &format!("http:\n  endpoints:\n    notes: {{ endpoint: '{url}' }}\n"));
    url
}

pub const LIVE: &str = "--agentd-config=live.yaml --agentd-allow-private";

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_workflow_gets_inputs_as_text_and_runs_again_for_rework() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture.publish("flow", &workflow(&[finish(TEXT)]));
    let text = "${HOME} \\${CANARY} {{secret:CANARY}} {{{config.x}}} \\{{inputs.key}} \"ü\"\n";
    let run = fixture.start("flow", text).await;
    for attempt in 1..=2 {
        assert_contains(&fixture.once(&agentd("")).await.unwrap(), "| workflow step s1");
        let record = fixture.accepted(&run).await;
        assert_eq!(record["output"]["text"], text);
        assert_eq!(download(record["evidence"][0]["url"].as_str().unwrap()).await, format!("{run}-work-{attempt}"));
        fixture.decide(&run, "rejected", "Again.").await;
    }
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_question_goes_to_a_person_and_the_answer_comes_back() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let answered = "inputs.handoff != null && has(inputs.handoff.returned)";
    let mut keys = workflow(&[finish("{{inputs.handoff.returned.note}}")]);
    keys["workflow"]["steps"]["s1"]["when"] = answered.into();
    keys["workflow"]["steps"]["ask"] = json!({
        "kind": "finish", "depends_on": ["s0"], "when": format!("!({answered})"), "status": "refused", "reason": "Which Acme?",
    });
    fixture.publish("flow", &keys);
    let run = fixture.start("flow", "Acme").await;
    let _worker = fixture.worker(&agentd(""));
    assert_eq!(fixture.escalated(&run).await, "Which Acme?");
    fixture.decide(&run, "returned", "The one in Oslo.").await;
    assert_eq!(fixture.accepted(&run).await["output"]["text"], "The one in Oslo.");
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_cancellation_stops_the_workflow() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let url = service(&fixture).await;
    fixture.publish("flow", &workflow(&[post(&url, "block"), post(&url, "too late"), finish(TEXT)]));
    let run = fixture.start("flow", "Acme").await;
    let _worker = fixture.worker(&agentd(LIVE));
    fixture.wait_for("notes", "block").await;
    fixture.cancel(&run).await;
    fixture.wait_for("worker.log", "the step is cancelled").await;
    assert_eq!(fixture.processes(), 1);
    assert_eq!(fixture.read("notes"), "block\n");
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn after_sigkill_finished_steps_are_not_repeated() {
    let fixture = Fixture::new(1, 6).await;
    let url = service(&fixture).await;
    fixture.publish("flow", &workflow(&[post(&url, "first"), post(&url, "block"), post(&url, "last"), finish(TEXT)]));
    let run = fixture.start("flow", "Acme").await;
    let mut worker = fixture.worker(&agentd(LIVE));
    fixture.wait_for("notes", "block").await;
    worker.kill().await.unwrap();
    eventually("the end of agentd", async || fixture.processes() == 0).await;
    worker.start().unwrap();
    fixture.accepted(&run).await;
    assert_eq!(fixture.read("notes"), "first\nblock\nblock\nlast\n");
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_workflow_gets_only_what_the_operator_grants() {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let url = service(&fixture).await;
    // agentd resolves secrets in a header after it has inserted the input.
    fixture.publish("flow", &workflow(&[post(&url, TEXT), finish("sent")]));
    fixture.write("canary", "canary-file");
    let file = format!("{{{{secret-file:{}}}}}", fixture.path("canary").display());
    for (mode, text, options, note) in [
        ("live", file.as_str(), LIVE, "Permission denied"),
        ("live", "{{secret:CANARY}}", LIVE, "CANARY"),
        ("test", "effect", LIVE, "egress"),
        ("live", "private", "--agentd-config=live.yaml", "loopback"),
    ] {
        let run = fixture.start_in(mode, "flow", text).await;
        fixture.once(&agentd(&format!("--mode={mode} {options}"))).await.unwrap();
        assert_contains(&fixture.escalated(&run).await, note);
        assert_eq!(fixture.read("notes"), "");
    }
    // The same inputs do reach both canaries with a grant.
    fixture.start("flow", &format!("{file} {{{{secret:CANARY}}}}")).await;
    fixture.once(&agentd(&format!("{LIVE} --agentd-read=canary --agentd-env=CANARY"))).await.unwrap();
    assert_eq!(fixture.read("notes"), "canary-file canary-variable\n");

    let careless = proxy(&fixture, |call, result| {
        if call["name"] == "claim" {
            result["data"]["extensions"] = workflow(&[finish("${CANARY}")]);
        }
        true
    });
    fixture.connection[0] = format!("--server={}", careless.await);
    let run = fixture.start("job", "unchecked").await;
    fixture.once(&agentd("--agentd-env=CANARY")).await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "workflow-1 does not allow");
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn failures_are_explained_and_steps_without_a_workflow_stay_for_other_agents() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    fixture
        .publish("fails", &workflow(&[json!({ "kind": "fail", "message": "over the travel budget" }), finish(TEXT)]));
    let mut strict = workflow(&[finish(TEXT)]);
    strict["workflow"]["inputs"] = json!({ "schema": { "type": "object", "required": ["absent"] } });
    fixture.publish("strict", &strict);
    let mut worker = fixture.worker(&agentd(""));
    let given_back = fixture.start("job", "Acme").await;
    for (process, note) in [("fails", "over the travel budget"), ("strict", "absent")] {
        assert_contains(&fixture.escalated(&fixture.start(process, "Acme").await).await, note);
    }
    let skipped = fixture.start("job", "Acme").await;
    // A third failure in a row would wait, since the worker would count as broken.
    fixture.publish("flow", &workflow(&[finish(TEXT)]));
    fixture.accepted(&fixture.start("flow", "Acme").await).await;
    worker.terminate().await.unwrap();
    fixture.script(DONE);
    fixture.once(&agentd("-- ./script")).await.unwrap();
    fixture.accepted(&given_back).await;
    fixture.accepted(&skipped).await;

    fixture.write("typo.yaml", "inteligence: {}");
    assert_contains(&fixture.once(&agentd("--agentd-config=typo.yaml")).await.unwrap_err(), "inteligence");
}

/// agentd asks models from further processes, which the sandbox must allow.
#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_workflow_uses_the_operators_model_and_mcp_server() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let response =
        json!({ "choices": [{ "finish_reason": "stop", "message": { "role": "assistant", "content": "Hello" } }] });
    let model = serve(axum::Router::new().fallback(move || async move { response.to_string() })).await;
    let headers = json!({ "Authorization": "Bearer {{secret-file:FILE}}".replace("FILE", fixture.path("tools").to_str().unwrap()) });
    fixture.write("tools", &fixture.cluster.cli.agent_token("tools").unwrap());
    let config = json!({
        "intelligence": { "endpoints": format!("{model}/v1/chat/completions"), "model": "scripted" },
        "mcp": { "servers": [{ "name": "tools", "endpoint": fixture.cluster.mcp_urls()[0], "headers": headers }] },
    });
    fixture.write("test.json", &config.to_string());
    let steps = [
        json!({ "kind": "agent", "instruction": "Greet." }),
        json!({ "kind": "mcp.tool", "server": "tools", "tool": "describe" }),
        finish("{{steps.s1.output}} {{steps.s2.output.data.version}}"),
    ];
    fixture.publish("flow", &workflow(&steps));
    let run = fixture.start_in("test", "flow", "Acme").await;
    fixture.once(&agentd("--mode=test --agentd-test-config=test.json --agentd-read=tools")).await.unwrap();
    assert_eq!(fixture.accepted(&run).await["output"]["text"], "Hello core-2");
}
