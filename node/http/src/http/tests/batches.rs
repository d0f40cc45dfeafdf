//! Batches, and other requests of ordinary clients that the SDK alone would refuse.

use serde_json::json;

use super::*;

const WITH_BATCHES: &str = "2025-03-26";

fn echo(id: u32, arguments: &str) -> String {
    format!(r#"{{"jsonrpc":"2.0","id":{id},"method":"tools/call","params":{{"name":"echo","arguments":{arguments}}}}}"#)
}

const INITIALIZED: &str = r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#;

#[tokio::test]
async fn each_request_of_a_batch_gets_the_answer_of_a_single_one() {
    let server = Server::start().await;
    let list = r#"{"jsonrpc":"2.0","id":"list","method":"tools/list"}"#.to_owned();
    let requests = [echo(1, r#"{"n":12345678901234567890.5}"#), list, echo(2, "[]"), "[7]".to_owned()];
    let batch = format!("[{INITIALIZED}, {}]", requests.join(",\n"));
    let (status, answers) = server.send(WITH_BATCHES, batch).await;
    let answers = answers.as_array().unwrap();
    assert_eq!((status, answers.len()), (StatusCode::OK, 4));
    for (request, answer) in requests.iter().zip(answers).take(3) {
        assert_eq!(*answer, server.send(WITH_BATCHES, request.clone()).await.1);
    }
    assert!(answers[3].to_string().contains("-32600"), "{}", answers[3]);
    let notified = server.post(WITH_BATCHES, format!("[{INITIALIZED}]")).send().await.unwrap();
    assert_eq!(notified.status(), StatusCode::ACCEPTED);
}

#[tokio::test]
async fn a_batch_needs_its_revision_a_token_and_a_limited_size() {
    let server = Server::start().await;
    let batch = |count| format!("[{}]", vec![echo(1, "{}"); count].join(","));
    for (revision, count, reason) in
        [("2025-06-18", 1, "only revision 2025-03-26"), (WITH_BATCHES, 0, "1 to 100"), (WITH_BATCHES, 101, "1 to 100")]
    {
        let (status, refusal) = server.send(revision, batch(count)).await;
        assert!(status == StatusCode::BAD_REQUEST && refusal.to_string().contains(reason), "{refusal}");
    }
    let anonymous = server.request(Method::POST, "/mcp").json(&json!([])).send().await.unwrap();
    assert_eq!(anonymous.status(), StatusCode::UNAUTHORIZED);
}

#[tokio::test]
async fn null_arguments_and_a_slash_after_the_path_change_nothing() {
    let server = Server::start().await;
    let expected = server.send("2025-06-18", echo(1, "{}")).await;
    assert_eq!(server.send("2025-06-18", echo(1, "null")).await, expected);
    let mut request = server.post("2025-06-18", echo(1, "{}")).build().unwrap();
    request.url_mut().set_path("/mcp/");
    assert_eq!(read(server.client.execute(request).await.unwrap()).await, expected);
}
