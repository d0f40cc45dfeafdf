//! `--sample`, and the example in Python. No server runs.

use std::path::Path;
use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use crate::fixture::{assert_contains, binary, serve};

/// Returns the result, or the log if the exit status is not 0.
async fn try_sample(claim: &str, program: &[&str], payments_url: &str) -> Result<String, String> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("claim.json"), claim).unwrap();
    std::fs::write(folder.path().join("lines.csv"), "17").unwrap();
    let mut command = tokio::process::Command::new(binary());
    command.args(["worker", "--timeout=2m", "--work-dir"]).arg(folder.path());
    command.arg("--sample").arg(folder.path().join("claim.json")).arg("--").args(program);
    let output = command.env("PAYMENTS_URL", payments_url).env("no_proxy", "127.0.0.1").output().await.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[tokio::test]
async fn a_sample_shows_the_result_and_what_the_server_would_refuse() {
    let claim = r#"{
        "step": { "id": "book", "output": { "sum": "number" }, "next": [{ "to": "pay" }, { "to": "stop" }] },
        "data": { "inputs": { "amount": 1.10 },
                  "steps": {} },
        "files": [{ "step": "extract", "path": "lines.csv" }]
    }"#;
    let good = r#"read -r claim; case $claim in *'"stepId":"book"'*'"mode":"test"'*1.10*'"key":"sample_'*) ;; *) exit 9 ;; esac
        printf '{"output": {"sum": %s}, "summary": "s", "next": "pay", "reason": "r"}' "$(cat "$QUORATE_INPUT_FILES/extract/lines.csv")""#;
    assert_contains(&try_sample(claim, &["sh", "-c", good], "").await.unwrap(), r#""sum": 17"#);
    let wrong = "output.sum: expected number\nsummary: missing\nnext: expected one of pay, stop\nreason: missing";
    for (claim, script, error) in [
        (claim, r#"echo '{"output": {"sum": "17"}, "next": "pya"}'"#, wrong),
        ("{}", "echo no database >&2; exit 3", "status 3. Its last messages:\nno database"),
        ("{}", "exit 75", "would wait"),
        ("{}", r#"echo '{"retry": 30}'"#, "would wait"),
        ("{}", r#"echo '{"retry": "soon"}'"#, "retry: expected a duration"),
        ("{}", r#"echo '{"retry": "5m", "output": {"a": 1}}'"#, "either retry or output"),
        (r#"{"step": {"evidence": ["file"]}}"#, r#"echo '{"files": [{"name": "log", "text": ""}]}'"#, "log is empty"),
        (r#"{"inputs": {}}"#, "true", "unknown field `inputs`"),
        (r#"{"step": {"output": {"sum": "int"}}}"#, "true", "step.output.sum"),
        (r#"{"files": [{"path": "absent"}]}"#, "true", "files[0].path"),
    ] {
        assert_contains(&try_sample(claim, &["sh", "-c", script], "").await.unwrap_err(), error);
    }
}

#[tokio::test]
async fn the_python_example_waits_for_its_service_and_sends_its_key() {
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/agents");
    let script = examples.join("refund.py");
    let program = [script.to_str().unwrap()];
    let keys = Arc::new(Mutex::new(Vec::new()));
    let seen = keys.clone();
    let url = serve(axum::Router::new().fallback(move |headers: HeaderMap| async move {
        let mut seen = seen.lock().unwrap();
        seen.push(headers["idempotency-key"].to_str().unwrap().to_owned());
        (if seen.len() == 1 { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK }, r#"{"id": "pay-7"}"#)
    }))
    .await;
    let mut claim: Value = serde_json::from_slice(&std::fs::read(examples.join("refund-claim.json")).unwrap()).unwrap();
    assert_contains(&try_sample(&claim.to_string(), &program, &url).await.unwrap(), "this is a test");
    claim["mode"] = "live".into();
    claim["runId"] = "r_1".into();
    assert_contains(&try_sample(&claim.to_string(), &program, &url).await.unwrap_err(), "wait for a later try");
    assert_contains(&try_sample(&claim.to_string(), &program, &url).await.unwrap(), "pay-7");
    assert_eq!(*keys.lock().unwrap(), ["r_1-pay-1"; 2]);
    claim["stepId"] = "assess".into();
    claim["step"] = json!({ "output": { "cause": "string", "earlierRefunds": "number", "proposal": "number" }, "evidence": ["link"] });
    try_sample(&claim.to_string(), &program, &url).await.unwrap();
}
