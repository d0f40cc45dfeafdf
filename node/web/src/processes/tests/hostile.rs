//! Scripts in all texts that the author of a process can choose.

use axum::http::StatusCode;
use serde_json::json;

use super::{Browser, hidden};
use crate::test_support::admin::TestCaller::{Operator, Person};
use crate::test_support::admin::TestServer;

const SCRIPT: &str = "\"'></textarea></style><script>alert(1)</script><img src=x onerror=alert(1)>";

/// Every text of this process is a script, as far as the format allows it.
fn process(more: &str) -> String {
    let quoted = serde_json::to_string(&format!("{SCRIPT}{more}")).unwrap();
    let name = serde_json::to_string(&format!("x{SCRIPT}")).unwrap();
    format!(
        "---
name: hostile
description: {quoted}
inputs:
  {name}: {{ type: string, description: {quoted}, one_of: [{quoted}] }}
steps:
  - id: work
    agent: {quoted}
    output: {{ {name}: {{ type: string, description: {quoted} }} }}
    check: [{{ ask: {quoted} }}]
    next: [{{ to: approve, when: {quoted} }}, {{ to: done }}]
  - {{ id: approve, approve: {quoted}, person: {name}, next: done }}
  - {{ id: done, finish: {name} }}
---
# {SCRIPT}
{SCRIPT}
[x](javascript:alert(1))
"
    )
}

fn assert_harmless(path: &str, page: &str) {
    // The only scripts are the server's own.
    assert_eq!(page.matches("<script").count(), page.matches("<script src=\"/assets/").count(), "{path}: {page}");
    for part in ["<img", "</style", "onerror=alert(1)>", "href=\"javascript:"] {
        assert!(!page.contains(part), "{path} has {part}: {page}");
    }
    assert!(page.contains("alert(1)"), "{path} does not show the text");
}

#[tokio::test]
async fn no_text_of_a_process_becomes_a_script() {
    let mut server = TestServer::new();
    let tools = quorate_service::api::tools().iter().map(|tool| tool.name).collect();
    server.restart(vec!["parallel-1", "check-1"], tools, None);
    let browser = Browser::over(server).await;
    let role = format!("x{SCRIPT}");
    browser.server.import_and_publish(&process(""), json!({ role.clone(): "g_<script>" })).await;
    let draft = browser.import(Operator, &[("request", "r"), ("file", &process("more"))]).await;
    assert_eq!(draft.status, StatusCode::SEE_OTHER, "{}", draft.text);
    let page = browser.show(Operator, &draft.location).await;
    assert_harmless("the draft", &page);
    let field = format!("role.{role}");
    let no_group = format!("{SCRIPT}\tx");
    let fields =
        [("request", "r"), ("hash", hidden(&page, "hash")), (&*field, &*no_group), ("escalations", &*no_group)];
    let refused = browser.post(Operator, &draft.location, &fields).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert_harmless("the refused draft", &refused.text);
    let fields = [("request", "r"), ("hash", hidden(&page, "hash")), (&*field, "<script>")];
    assert_eq!(browser.post(Operator, &draft.location, &fields).await.status, StatusCode::SEE_OTHER);
    for path in
        ["", "?published=2", "?version=1", "/versions", "/start", "/start?field.x=%3Cscript%3E&mode=%3Cscript%3E"]
    {
        assert_harmless(path, &browser.show(Operator, &format!("/processes/hostile{path}")).await);
    }
    assert_harmless("the catalogue", &browser.show(Person, "/processes").await);
    let broken = process("").replace("finish:", "finnish:");
    let refused = browser.import(Operator, &[("request", "r"), ("text", &broken)]).await;
    assert_eq!(refused.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert_harmless("the import", &refused.text);
}
