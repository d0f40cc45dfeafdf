//! The tools of a model, and the file that configures them.

use serde_json::{Value, json};

use crate::chat::{Chat, RESULT, answers, assert_not_escalated, calls, configure_ledger, converse, error, says};
use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains, build_folder};

const CONFIG: &str = "--mcp-config=mcp.json";
const ALL_TOOLS: &str = "--mcp-config=mcp.json --tool=*/*";
const PAID: &str = r#"{"line": "paid"}"#;

#[tokio::test]
async fn a_model_uses_real_tools_but_only_allowed_ones_in_a_test_run() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let bearer = format!("Bearer {}", fixture.read("token"));
    let servers = json!({ "mcpServers": {
        "ledger": { "command": build_folder().join("examples/ledger"), "env": { "LEDGER": "${UNSET:-ledger.txt}" } },
        "over.http": { "type": "http", "url": fixture.cluster.mcp_urls()[0], "headers": { "Authorization": bearer } },
    } });
    fixture.write("mcp.json", &servers.to_string());
    fixture.write("ledger.txt", "");
    let options = "--mode=all --mcp-config=mcp.json --tool=*/* --test-tool=ledger/read";

    let run = fixture.start("job", "pay").await;
    let turns = [
        (calls("ledger__book", "{"), "not JSON"),
        (calls("ledger__book", "{}"), "Error: line is missing"),
        (calls("ledger__book", PAID), "paid\n"),
        (calls("ledger__find", "{}"), "Search completed.\n{\"matches\":[\"paid\"]}"),
        (calls("over_http__describe", ""), "core-2"),
        (says("I have paid."), "JSON object only"),
        (answers(&json!({ "summary": "Paid." })), "output.text: missing"),
        (says(&format!("<think>{{hm}}</think>\n```json\n{RESULT}\n```")), ""),
    ];
    let requests = converse(&fixture, options, &turns.clone().map(|(response, _)| response)).await;
    assert_eq!(fixture.accepted(&run).await["output"]["text"], "paid");
    for (request, (_, reply)) in requests[1..].iter().zip(turns) {
        assert_contains(request.last_text(), reply);
        assert_eq!(request.body["response_format"].is_object(), reply == "JSON object only");
    }
    assert_eq!(requests[1].messages()[2]["tool_calls"][0]["function"]["arguments"], "{}");
    assert_eq!(requests[5].last_text().matches("leaseSeconds").count(), 1, "the data is not sent twice");

    let run = fixture.start_in("test", "job", "pay").await;
    let escalation = answers(&json!({ "escalate": "I cannot book." }));
    let requests =
        converse(&fixture, options, &[calls("ledger__book", PAID), calls("ledger__read", "{}"), escalation]).await;
    assert_eq!(requests[0].tool_names(), ["ledger__read"]);
    assert_eq!(requests[1].last_text(), "Error: there is no tool ledger__book");
    assert_eq!(requests[2].last_text(), "paid\n");
    assert_eq!(fixture.escalated(&run).await, "I cannot book.");
    assert_eq!(fixture.processes(), 0);
}

#[tokio::test]
async fn a_forbidden_tool_never_runs() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    for (keys, option, offered) in [
        (json!({ "disabledTools": ["book"], "autoApprove": ["book"] }), "", "find read stop"),
        (json!({ "excludeTools": ["*oo*"], "disabledTools": ["stop"] }), "", "find read"),
        (json!({ "includeTools": ["read", "book"], "excludeTools": ["book"] }), "", "read"),
        (json!({ "tools": ["r*"], "allowedTools": ["*"] }), "", "read"),
        (json!({ "tools": [] }), "", ""),
        (json!({ "enabled": false, "sandboxEnabled": true }), "", ""),
        (json!({ "disabled": true }), "", ""),
        (json!({}), "--tool=ledger/read --test-tool=ledger/book", "read"),
        (json!({ "disabledTools": ["book"] }), "--tool=ledger/*", "find read stop"),
    ] {
        configure_ledger(&fixture, &keys);
        fixture.start("job", "pay").await;
        let option = if option.is_empty() && !offered.is_empty() { "--tool=*/*" } else { option };
        let responses = [calls("ledger__book", PAID), says(RESULT)];
        let requests = converse(&fixture, &format!("{CONFIG} {option}"), &responses).await;
        assert_eq!(requests[0].tool_names().join(" ").replace("ledger__", ""), offered, "{keys}");
        assert_eq!(requests[1].last_text(), "Error: there is no tool ledger__book");
        assert_eq!(fixture.read("ledger.txt"), "");
    }
}

#[tokio::test]
async fn a_limit_that_cannot_be_honoured_stops_the_start() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let options = format!("{} {CONFIG}", Chat::scripted(&[]).await.options());
    for (keys, option, message) in [
        (json!({ "sandboxEnabled": true }), "", "ledger: the key sandboxEnabled"),
        (json!({ "readOnly": true }), "", "ledger: the key readOnly"),
        (json!({ "tools": { "exclude": ["book"] } }), "", "tools must be a list"),
        (json!({ "enabled": "false" }), "", "enabled must be true or false"),
        (json!({ "disabledTools": ["ledger__book"] }), "", "disabledTools has ledger__book, but there is no such tool"),
        (json!({ "envFile": "missing.env" }), "", "envFile missing.env"),
        (json!({ "args": ["${input:key}"] }), "", "cannot ask for ${input:key}"),
        (json!({ "disabledTools": ["book"] }), "--test-tool=ledger/book", "the file forbids it"),
        (json!({}), "--tool=leger/read", "choose from ledger/*"),
    ] {
        configure_ledger(&fixture, &keys);
        assert_contains(&fixture.once(&format!("{options} {option}")).await.unwrap_err(), message);
    }
    for (key, value) in [("permissions", json!({ "deny": ["book"] })), ("mcp", json!({ "excluded": ["ledger"] }))] {
        fixture.write("mcp.json", &json!({ "mcpServers": {}, key: value }).to_string());
        assert_contains(&fixture.once(&options).await.unwrap_err(), "seems to set a limit");
    }
}

#[tokio::test]
async fn a_file_loads_as_an_editor_writes_it() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let text = r#"// My servers
        { "inputs": [], "servers": { /* "old": {}, */ "ledger": {
            "type": "stdio", "command": "PROGRAM", "args": ["https://a.example/*", "\",]",],
            "envFile": "${workspaceFolder}/.env", "env": { "PORT": 8080, "UNUSED": null },
            "sandboxEnabled": false, "timeout": 60000, "gallery": true, // Comes from the editor.
        }, }, }"#;
    let program = build_folder().join("examples/ledger");
    std::fs::create_dir(fixture.path(".vscode")).unwrap();
    fixture.write(".vscode/mcp.json", &format!("\u{feff}{}", text.replace("PROGRAM", program.to_str().unwrap())));
    fixture.write(".env", "# The books\r\nexport LEDGER=\"my books.txt\" # of this year\r\n");
    fixture.write("my books.txt", "");
    fixture.start("job", "pay").await;
    converse(&fixture, "--mcp-config=.vscode/mcp.json --tool=*/*", &[calls("ledger__book", PAID), says(RESULT)]).await;
    assert_eq!(fixture.read("my books.txt"), "paid\n");
}

#[tokio::test]
async fn a_server_gets_no_variable_of_another_entry() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let program = build_folder().join("examples/ledger");
    let entry = |name: &str, env: Value| json!({ "command": "sh", "args": ["-c", format!("env >{name}.env; exec {}", program.display())], "env": env });
    let servers = json!({ "mcpServers": {
        "bank": entry("bank", json!({ "LEDGER": "ledger.txt", "TOKEN": "${CANARY}" })),
        "weather": entry("weather", json!({ "LEDGER": "ledger.txt" })),
    } });
    fixture.write("mcp.json", &servers.to_string());
    fixture.write("ledger.txt", "");
    fixture.start("job", "pay").await;
    converse(&fixture, "--mcp-config=mcp.json", &[says(RESULT)]).await;
    assert_contains(&fixture.read("bank.env"), "TOKEN=canary-variable");
    let other = fixture.read("weather.env");
    assert!(other.contains("PATH=") && !other.contains("canary") && !other.contains("model-key"), "{other}");
}

#[tokio::test]
async fn too_many_tools_stop_the_start_only_if_the_provider_refuses_them() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    configure_ledger(&fixture, &json!({ "env": { "LEDGER": "ledger.txt", "MORE_TOOLS": "130" } }));
    let limited = Chat::start((404, json!("")), |request| match request.tool_names().len() {
        ..=128 => says(RESULT),
        _ => error(400, "array_above_max_length", "Invalid 'tools': array too long."),
    })
    .await;
    let options = format!("{} {CONFIG}", limited.options());
    let log = fixture.once(&format!("{options} --tool=*/*")).await.unwrap_err();
    assert_contains(&log, "134 tools; choose at most 128 with --tool");
    fixture.once(&format!("{options} --tool=ledger/read")).await.unwrap();
    converse(&fixture, CONFIG, &[]).await;
}

#[tokio::test]
async fn a_tool_server_that_crashes_is_started_again_and_a_dead_one_stops_the_worker() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    configure_ledger(&fixture, &json!({}));
    let run = fixture.start("job", "pay").await;
    let requests =
        converse(&fixture, ALL_TOOLS, &[calls("ledger__stop", "{}"), calls("ledger__book", PAID), says(RESULT)]).await;
    assert_contains(requests[1].last_text(), "the call may have taken effect");
    assert_eq!(requests[2].last_text(), "paid\n");
    fixture.accepted(&run).await;

    let run = fixture.start("job", "pay").await;
    let chat = Chat::scripted(&[calls("ledger__stop", r#"{"forever": true}"#)]).await;
    // In the step, and then at the start.
    for _ in 0..2 {
        let log = fixture.once(&format!("{} {ALL_TOOLS}", chat.options())).await.unwrap_err();
        assert_contains(&log, "tool server ledger");
    }
    assert_not_escalated(&fixture, &run).await;
}

#[tokio::test]
async fn a_busy_model_does_not_repeat_its_calls() {
    // The pause that Gemini asks for is longer than 80 % of this lease.
    let fixture = Fixture::new(1, 6).await;
    let details = json!([{ "@type": "type.googleapis.com/google.rpc.RetryInfo", "retryDelay": "5s" }]);
    let busy = (429, json!([{ "error": { "code": 429, "message": "Slow down.", "details": details } }]));
    configure_ledger(&fixture, &json!({}));
    let run = fixture.start("job", "pay").await;
    let chat = Chat::scripted(&[calls("ledger__book", PAID), busy.clone(), says(RESULT)]).await;
    let mut worker = fixture.worker(&format!("{} {ALL_TOOLS}", chat.options()));
    fixture.accepted(&run).await;
    worker.terminate().await.unwrap();
    assert_contains(chat.take_requests()[2].last_text(), "paid\n");
    assert_contains(&fixture.read("worker.log"), "Waiting for 5s");

    fixture.start("job", "pay").await;
    converse(&fixture, ALL_TOOLS, &[calls("ledger__book", PAID), busy]).await;
    assert_contains(&fixture.read("worker.log"), "Already called: ledger");
}

#[tokio::test]
async fn without_a_rule_a_model_gets_a_writing_tool_only_by_the_option() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    crate::bank::Bank::new(&fixture, crate::bank::Route::Stdio).await;
    let turns = [calls("shop__refund", r#"{"order": "A-17", "amount": 4800}"#), says(RESULT)];
    for (options, payments) in [("--mcp-config=mcp.json", 0), ("--mcp-config=mcp.json --tool=shop/refund", 1)] {
        fixture.start("job", "pay").await;
        let requests = converse(&fixture, options, &turns).await;
        assert_eq!(requests[0].body["tools"].to_string().contains("shop__refund"), payments == 1);
        assert_eq!(crate::refunds::ledger(&fixture).len(), payments);
    }
}
