//! Comments, questions and suggested drafts are still on the pages. `one-node` has them since feature level 4.

use serde_json::Value;

use crate::client::Client;
use crate::eventually;
use crate::sample::text;

const OPEN_QUESTION: &str = "Questions for you";

pub async fn are_kept(client: &Client, runs: &Value) {
    let path = |name: &str| format!("/runs/{}", text(&runs[name]));
    for part in ["Why this amount?", "It was broken."] {
        wait_for_page(client, "fin", &path("answered"), |page| page.contains(part)).await;
    }
    wait_for_page(client, "fin", &path("together"), |page| page.contains("One of several: 2 at once")).await;
    let suggestion = "/editor?suggestion=refund&by=mira%40example.com";
    wait_for_page(client, "ops", suggestion, |page| page.contains("Pay at once.")).await;
    // Since feature level 6, a suggestion can have bindings.
    if let Some(process) = runs["suggestedWithBindings"].as_str() {
        let suggestion = format!("/editor?suggestion={process}&by=mira%40example.com");
        wait_for_page(client, "ops", &suggestion, |page| page.contains("correctable")).await;
    }

    let comments = format!("{}/comments", path("asked"));
    wait_for_page(client, "mira", "/", |page| page.contains(OPEN_QUESTION) && page.contains(&comments)).await;
    let answer = (client.http.post(format!("{}{comments}", client.public_url)))
        .header("cookie", client.sign_in("mira").await)
        .header("content-type", "application/x-www-form-urlencoded")
        .body("request=answer&text=It+came+late.");
    assert_eq!(answer.send().await.unwrap().status(), 303);
    wait_for_page(client, "fin", &comments, |page| page.contains("It came late.")).await;
    wait_for_page(client, "mira", "/", |page| !page.contains(OPEN_QUESTION)).await;
}

async fn wait_for_page(client: &Client, person: &str, path: &str, is_expected: impl Fn(&str) -> bool) {
    let cookie = client.sign_in(person).await;
    eventually(async || {
        let request = client.http.get(format!("{}{path}", client.public_url)).header("cookie", &cookie);
        let response = request.send().await.unwrap();
        let is_shown = response.status().is_success();
        let page = response.text().await.unwrap();
        (is_shown && is_expected(&page)).then_some(()).ok_or(format!("{person} sees at {path}: {page}"))
    })
    .await;
}
