//! Workflows of the real agentd call the tools of `--mcp-config` through the worker.

use quorate_load::client;
use quorate_load::server_process::ServerProcess;
use serde_json::{Value, json};

use crate::agentd::{LIVE, agentd, finish, post, service, workflow};
use crate::bank::{Bank, Route, outcomes, settle};
use crate::chat::{Chat, assert_not_escalated, calls, says};
use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains, eventually};
use crate::refunds::{CONFIG, ledger};

const RULES: &str = "tools: { work: { shop/get_order: {}, shop/refund: { calls: 5 } } }";
const ONE_CALL: &str = "tools: { work: { shop/get_order: {}, shop/refund: { calls: 1 } } }";
const SHORT_LEASE_S: u32 = 6;

/// The bank has the tools `get_order`, which says that it only reads, `refund` and `close`. Its ledger gets the calls of each.
async fn shop(lease_s: u32, route: Route) -> (Fixture, Bank) {
    let fixture = Fixture::new(1, lease_s).await;
    let schema =
        json!({ "type": "object", "properties": { "order": { "type": "string" }, "amount": { "type": "number" } } });
    let tools = json!([
        { "name": "get_order", "inputSchema": schema, "annotations": { "readOnlyHint": true } },
        { "name": "refund", "inputSchema": schema },
        { "name": "close", "inputSchema": schema },
    ]);
    fixture.write("tools.json", &tools.to_string());
    let bank = Bank::new(&fixture, route).await;
    (fixture, bank)
}

fn agent_step(id: &str, sequence: &[Value]) -> Value {
    json!({ "id": id, "agent": "Do it.", "output": { "text": "string" }, "workflow": workflow(sequence)["workflow"] })
}

/// Publishes the process `flow`. Its step `work` has this workflow, and an approval and `later` follow.
fn publish_with(fixture: &Fixture, sequence: &[Value], later: Option<Value>, bindings: &str) {
    let review = json!({ "id": "review", "person": "initiator", "approve": "Is it right?", "on_reject": "work" });
    let steps = [agent_step("work", sequence), review].into_iter().chain(later);
    let steps: Value = steps.chain([json!({ "id": "done", "finish": "done" })]).collect();
    let head = "name: flow\ndescription: A test.\ninputs: { amount: number }";
    std::fs::create_dir_all(fixture.path("flow")).unwrap();
    fixture.write("flow/PROCESS.md", &format!("---\n{head}\nsteps: {steps}\n---\nA test.\n"));
    fixture.apply("flow", bindings);
}

async fn start_in(fixture: &Fixture, mode: &str) -> String {
    let view = fixture.call("start_run", json!({ "process": "flow", "mode": mode, "inputs": { "amount": 48 } })).await;
    view["run"]["id"].as_str().unwrap().to_owned()
}

/// Publishes the workflow, and starts a live run with an empty ledger.
async fn start(fixture: &Fixture, sequence: &[Value], bindings: &str) -> String {
    publish_with(fixture, sequence, None, bindings);
    fixture.write("ledger.jsonl", "");
    start_in(fixture, "live").await
}

fn call(tool: &str, order: &str, amount: u32) -> Value {
    json!({ "kind": "mcp.tool", "server": "shop", "tool": tool, "args": { "order": order, "amount": amount } })
}

fn with(mut step: Value, key: &str, value: Value) -> Value {
    step[key] = value;
    step
}

fn may_fail(step: Value) -> Value {
    with(step, "on_error", "continue".into())
}

fn pause() -> Value {
    json!({ "kind": "sleep", "duration": "3s" })
}

/// The tools that the bank has got calls of, separated by spaces.
fn reached(fixture: &Fixture) -> String {
    ledger(fixture).iter().map(|entry| entry["tool"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
}

async fn text(fixture: &Fixture, run: &str) -> String {
    fixture.accepted(run).await["output"]["text"].as_str().unwrap().to_owned()
}

/// Waits for the end of the run, and returns the output of its step `pay`.
async fn last_text(fixture: &Fixture, run: &str) -> String {
    eventually("the end of the run", async || fixture.view(run).await["run"]["state"] == "ended").await;
    fixture.view(run).await["data"]["steps"]["pay"]["output"]["text"].as_str().unwrap().to_owned()
}

/// Returns the worker, which is dead, as is its agentd.
async fn kill_at(fixture: &Fixture, file: &str, line: &str) -> ServerProcess {
    fixture.write("worker.log", "");
    let mut worker = fixture.worker(&agentd(CONFIG));
    fixture.wait_for(file, line).await;
    worker.kill().await.unwrap();
    eventually("the end of agentd", async || fixture.processes() == 0).await;
    worker
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_workflow_reads_and_pays_by_the_rules() {
    let (fixture, _bank) = shop(LONG_LEASE_S, Route::Stdio).await;
    let sequence = [
        call("get_order", "A", 0),
        may_fail(call("close", "A", 48)),
        call("refund", "{{steps.s1.output.payment}}", 48),
        may_fail(call("refund", "A", 4800)),
        finish("{{steps.s3.output.payment}} {{steps.s4.error}}"),
    ];
    let run = start(&fixture, &sequence, ONE_CALL).await;
    fixture.once(&agentd(CONFIG)).await.unwrap();
    let text = text(&fixture, &run).await;
    let [read, payment] = &ledger(&fixture)[..] else { panic!("{:?}", ledger(&fixture)) };
    assert_eq!(payment["arguments"], json!({ "order": read["payment"], "amount": 48 }));
    assert_eq!(payment["meta"]["quorate/run"], run);
    assert_contains(&text, payment["payment"].as_str().unwrap());
    assert_contains(&text, "may call shop/refund once");
    let story = fixture.story(&run);
    for part in ["shop/get_order", "4800", "shop/close"] {
        assert_contains(&story, part);
    }

    let run = start_in(&fixture, "test").await;
    fixture.once(&agentd(&format!("{CONFIG} --mode=test --test-tool=shop/get_order"))).await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "This is a test run, so shop/refund is not called");
    assert_eq!(reached(&fixture), "get_order refund get_order");
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn the_tool_gets_the_receipt_and_the_workflow_does_not() {
    let (fixture, _bank) = shop(LONG_LEASE_S, Route::Stdio).await;
    let pay = agent_step("pay", &[call("refund", "A", 48), finish("got {{inputs.extensions}}")]);
    let bindings = "tools: { pay: { shop/refund: { calls: 1 } } }\n\
        receipts: { pay: { approval: review, values: { amount: inputs.amount } } }";
    publish_with(&fixture, &[finish("ready")], Some(pay), bindings);
    let run = start_in(&fixture, "live").await;
    let _worker = fixture.worker(&agentd(CONFIG));
    fixture.decide(&run, "approved", "Fine.").await;
    let extensions = last_text(&fixture, &run).await;
    assert!(ledger(&fixture)[0]["meta"]["quorate/receipt"].as_str().unwrap().starts_with("eyJ"));
    assert!(extensions.contains("shop/refund") && !extensions.contains("eyJ"), "{extensions}");
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_killed_workflow_pays_once_whether_it_resumes_or_starts_over() {
    let (fixture, _bank) = shop(SHORT_LEASE_S, Route::Stdio).await;
    // The journal keeps the structured content as a line of the text.
    let answer = json!({ "content": [{ "type": "text", "text": "Paid." }], "structuredContent": { "id": "P-1" } });
    fixture.write("fault", &json!({ "reply": { "result": answer } }).to_string());
    let sequence = [
        call("get_order", "A", 0),
        call("refund", "A", 48),
        pause(),
        call("get_order", "{{steps.s2.output.id}}", 0),
        finish("{{steps.s2.output.id}}"),
    ];
    for (keeps_state, expected) in
        [(true, "get_order refund get_order"), (false, "get_order refund get_order get_order")]
    {
        let run = start(&fixture, &sequence, RULES).await;
        let mut worker = kill_at(&fixture, "worker.log", "workflow step s3").await;
        if !keeps_state {
            std::fs::remove_dir_all(fixture.path("work")).unwrap();
        }
        worker.start().unwrap();
        assert_eq!([text(&fixture, &run).await, reached(&fixture)], ["P-1", expected]);
        worker.terminate().await.unwrap();
    }
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn after_a_kill_during_a_payment_a_person_says_whether_it_happened() {
    let (fixture, _bank) = shop(SHORT_LEASE_S, Route::Stdio).await;
    let run = start(&fixture, &[call("refund", "A", 48), finish("{{steps.s1.output}}")], RULES).await;
    fixture.write("fault", r#"{"once": true, "delay_s": 60}"#);
    let mut worker = kill_at(&fixture, "ledger.jsonl", "refund").await;
    worker.start().unwrap();
    assert_contains(&fixture.escalated(&run).await, "shop/refund is unknown");
    settle(&fixture, &run, "work", 1, "happened").await;
    eventually("the step", async || fixture.view(&run).await["steps"][0]["state"] == "done").await;
    assert_eq!([text(&fixture, &run).await, reached(&fixture)], ["P-checked", "refund"]);
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn no_retry_has_a_second_effect() {
    let (fixture, _bank) = shop(LONG_LEASE_S, Route::Stdio).await;
    let (options, pay) = (agentd(CONFIG), call("refund", "A", 48));
    let retried = with(pay.clone(), "retry", json!({ "max": 5, "backoff": "100ms" }));
    let impatient = |step: &Value| with(step.clone(), "timeout", "1s".into());

    // agentd gives up on a slow call, and sends it again. This needs no bindings.
    let run = start(&fixture, &[impatient(&retried), finish("{{steps.s1.output.payment}}")], "").await;
    fixture.write("fault", r#"{"once": true, "delay_s": 2}"#);
    assert_contains(&fixture.once(&options).await.unwrap(), "is a retry");
    assert_eq!(ledger(&fixture)[0]["payment"], text(&fixture, &run).await);
    assert_eq!(reached(&fixture), "refund");

    // The workflow ends before its call does.
    let run = start(&fixture, &[may_fail(impatient(&pay)), finish("gave up")], RULES).await;
    fixture.write("fault", r#"{"once": true, "delay_s": 3}"#);
    fixture.once(&options).await.unwrap();
    assert_eq!([text(&fixture, &run).await, outcomes(&fixture, &run)], ["gave up", "done"]);

    // A call that has failed may have had an effect.
    let run = start(&fixture, &[retried, finish("paid")], RULES).await;
    let declined = json!({ "content": [{ "type": "text", "text": "The card is declined." }], "isError": true });
    fixture.write("fault", &json!({ "once": true, "reply": { "result": declined } }).to_string());
    fixture.once(&options).await.unwrap();
    let note = fixture.escalated(&run).await;
    assert_contains(&note, "A call of shop/refund has failed");
    assert_contains(&note, "The card is declined.");
    assert_eq!(reached(&fixture), "refund");

    // The result is refused, and the next try has another argument.
    let no_output = json!({ "kind": "finish", "output": { "summary": "Paid." } });
    let run = start(&fixture, &[call("refund", "try {{inputs.try}}", 48), no_output], ONE_CALL).await;
    assert_contains(&fixture.once(&options).await.unwrap(), "attempt 1 failed");
    fixture.escalated(&run).await;
    assert_eq!(reached(&fixture), "refund");

    // Two steps of the workflow make the same call.
    let run = start(&fixture, &[pay.clone(), call("refund", "B", 48), pay, finish("paid")], RULES).await;
    fixture.once(&options).await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "the same call has only one effect");
    assert_eq!(reached(&fixture), "refund refund");
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_workflow_proposes_and_a_later_one_gets_the_results() {
    let (fixture, _bank) = shop(SHORT_LEASE_S, Route::Stdio).await;
    let proposes =
        [call("refund", "A", 48), pause(), call("refund", "B", 7), finish("action {{steps.s3.output.action}}")];
    let reports = [may_fail(call("refund", "C", 1)), finish("got {{inputs.actions.1.result}}")];
    publish_with(&fixture, &proposes, Some(agent_step("pay", &reports)), "actions: { shop/refund: { receipt: true } }");
    let run = start_in(&fixture, "live").await;
    // The first proposal ends with this claim.
    let mut worker = kill_at(&fixture, "worker.log", "workflow step s2").await;
    worker.start().unwrap();
    assert_eq!([text(&fixture, &run).await, reached(&fixture)], ["action 2", ""]);

    fixture.decide(&run, "approved", "Fine.").await;
    let report = last_text(&fixture, &run).await;
    let [first, second] = &ledger(&fixture)[..] else { panic!("{:?}", ledger(&fixture)) };
    assert_eq!([&first["arguments"]["order"], &second["arguments"]["order"]], ["A", "B"]);
    assert!(first["meta"]["quorate/receipt"].as_str().unwrap().starts_with("eyJ"));
    assert_contains(&report, second["payment"].as_str().unwrap());
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn with_rules_a_workflow_reaches_no_service_of_its_own_configuration() {
    let (fixture, _bank) = shop(LONG_LEASE_S, Route::Stdio).await;
    let url = service(&fixture).await;
    fixture.write("own", &fixture.cluster.cli.agent_token("own").unwrap());
    let headers = json!({ "Authorization": format!("Bearer {{{{secret-file:{}}}}}", fixture.path("own").display()) });
    let server = json!({ "name": "own", "endpoint": fixture.cluster.mcp_urls()[0], "headers": headers });
    let config = format!("{}mcp: {}\n", fixture.read("live.yaml"), json!({ "servers": [server] }));
    fixture.write("live.yaml", &config);
    let options = agentd(&format!("{CONFIG} {LIVE} --agentd-read=own"));
    let describe = json!({ "kind": "mcp.tool", "server": "own", "tool": "describe" });
    let computed = with(describe.clone(), "server", "{{steps.s1.output}}".into());
    let steps = [describe, computed, post(&url, "plain"), post("{{steps.s2.output}}", "computed")];
    let names = ["own", &url].map(|value| json!({ "kind": "assign", "value": value }));
    for step in &steps {
        let run = start(&fixture, &[&names[..], &[step.clone(), finish("reached")]].concat(), RULES).await;
        fixture.once(&options).await.unwrap();
        assert_contains(&fixture.escalated(&run).await, "can call only the MCP servers of --mcp-config");
    }
    assert_eq!(fixture.read("notes"), "");

    // Without rules, the workflow has the services of both files.
    let run = start(&fixture, &[&names[..], &steps, &[call("refund", "A", 48), finish("reached")]].concat(), "").await;
    fixture.once(&options).await.unwrap();
    assert_eq!([text(&fixture, &run).await, outcomes(&fixture, &run)], ["reached", "done"]);
    assert_eq!(fixture.read("notes"), "plain\ncomputed\n");

    fixture.write("live.yaml", &config.replace(r#""name":"own""#, r#""name":"shop""#));
    // A name in both files stops no worker. With rules, the workflow gets the server of the worker.
    let run = start(&fixture, &[call("refund", "A", 48), finish("reached")], RULES).await;
    fixture.once(&options).await.unwrap();
    assert_eq!([text(&fixture, &run).await, outcomes(&fixture, &run)], ["reached", "done"]);
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_workflow_does_not_go_on_after_a_call_that_was_not_made_or_has_no_outcome() {
    let (fixture, _bank) = shop(LONG_LEASE_S, Route::Http).await;
    let url = service(&fixture).await;
    let sequence = [may_fail(call("refund", "A", 48)), post(&url, "went on"), finish("paid")];
    let options = agentd(&format!("{CONFIG} {LIVE}"));

    let run = start(&fixture, &sequence, "").await;
    fixture.write("fault", r#"{"once": true, "status": 429, "pays": false}"#);
    assert_contains(&fixture.once(&options).await.unwrap(), "given back");
    assert_eq!(outcomes(&fixture, &run), "not_made");
    assert_not_escalated(&fixture, &run).await;

    let run = start_in(&fixture, "live").await;
    fixture.write("fault", r#"{"once": true, "cut": 0}"#);
    fixture.once(&options).await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "shop/refund is unknown");
    assert_eq!([reached(&fixture), fixture.read("notes")], ["refund", ""]);
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_step_waits_for_its_tool_server() {
    let (fixture, mut bank) = shop(LONG_LEASE_S, Route::Http).await;
    let _worker = fixture.worker(&agentd(CONFIG));
    fixture.wait_for("worker.log", "tools: shop/").await;
    bank.stop(&fixture).await;
    let run = start(&fixture, &[may_fail(call("refund", "A", 48)), finish("{{steps.s1.output.payment}}")], RULES).await;
    fixture.wait_for("worker.log", "given back").await;
    bank.start(&fixture).await;
    let payment = text(&fixture, &run).await;
    assert_eq!(
        (ledger(&fixture)[0]["payment"].as_str(), reached(&fixture).as_str()),
        (Some(payment.as_str()), "refund")
    );
}

/// agentd asks models from further processes, which need the secret too.
#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn a_model_in_a_workflow_gets_the_tools_of_its_step() {
    let (fixture, _bank) = shop(LONG_LEASE_S, Route::Stdio).await;
    let chat = Chat::start((404, json!("")), |request| {
        match request.messages().iter().filter(|message| message["role"] == "tool").count() {
            0 => calls("refund", r#"{"order": "A", "amount": 4800}"#),
            1 | 2 => calls("refund", r#"{"order": "A", "amount": 48}"#),
            _ => says("Paid."),
        }
    })
    .await;
    let model = json!({ "endpoints": format!("{}/v1/chat/completions", chat.origin), "model": "scripted" });
    fixture.write("live.json", &json!({ "intelligence": model }).to_string());
    let sequence = [json!({ "kind": "agent", "instruction": "Refund." }), finish("{{steps.s1.output}}")];
    let run = start(&fixture, &sequence, RULES).await;
    fixture.once(&agentd(&format!("{CONFIG} --agentd-config=live.json"))).await.unwrap();
    assert_eq!([text(&fixture, &run).await, reached(&fixture)], ["Paid.", "refund"]);
    assert_eq!(ledger(&fixture)[0]["arguments"]["amount"], 48);
    let requests = chat.take_requests();
    let offered = ["get_order", "refund", "close"].map(|tool| requests[0].tool_names().contains(&tool));
    assert_eq!(offered, [true, true, false]);
}

#[tokio::test]
#[ignore = "needs agentd: make check NAME=worker-agentd"]
async fn the_endpoint_needs_the_secret_and_ends_with_its_step() {
    let (fixture, _bank) = shop(LONG_LEASE_S, Route::Stdio).await;
    let run = start(&fixture, &[pause(), finish("slept")], RULES).await;
    let _worker = fixture.worker(&agentd(CONFIG));
    fixture.wait_for("worker.log", "workflow step s1").await;
    let only_entry = |folder: std::path::PathBuf| folder.read_dir().unwrap().next().unwrap().unwrap().path();
    let config = std::fs::read(only_entry(only_entry(fixture.path("work"))).join("try-1/agentd.json")).unwrap();
    let config: Value = serde_json::from_slice(&config).unwrap();
    let url = config["mcp"]["servers"][0]["endpoint"].as_str().unwrap();
    let params = json!({ "name": "refund", "arguments": { "order": "A", "amount": 48 } });
    let pay = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
    let request =
        || client::http(1).unwrap().post(url).header("accept", "application/json, text/event-stream").json(&pay);
    for request in [request(), request().bearer_auth("wrong")] {
        assert_eq!(request.send().await.unwrap().status(), 401);
    }
    assert_eq!([text(&fixture, &run).await, reached(&fixture)], ["slept", ""]);
    let address = url.split('/').nth(2).unwrap();
    eventually("a free port", async || std::net::TcpListener::bind(address).is_ok()).await;
}
