//! The page with the bindings of a process.

use super::{Browser, Page, assert_in_order, hidden};
use crate::test_support::admin::{TestCaller, with_role};

const PATH: &str = "/processes/p/bindings";

async fn send(browser: &Browser, page: &str, fields: &[(&str, &str)]) -> Page {
    let known = ["request", "revision"].map(|name| (name, hidden(page, name)));
    browser.post(TestCaller::Operator, PATH, &[&known[..], fields].concat()).await
}

#[tokio::test]
async fn bindings_are_checked_saved_and_never_overwritten_unseen() {
    let browser = Browser::new().await;
    browser.server.import(&with_role("")).await;
    assert_eq!(browser.open(TestCaller::Person, PATH).await.status, 403);
    let page = browser.show(TestCaller::Operator, PATH).await;
    let wrong = send(&browser, &page, &[("text", "\r\nkey: <marquee>")]).await;
    assert_in_order(&wrong.text, &["line 2: key: the process has no input", "<textarea", "marquee"]);
    assert!(wrong.status == 422 && !wrong.text.contains("<marquee>"));
    let text = ("text", "roles: { lead: g_1 }");
    let checked = send(&browser, &page, &[text, ("check", "true")]).await;
    assert_in_order(&checked.text, &["Not saved yet", "roles.lead: set to g_1"]);
    let saved = send(&browser, &checked.text, &[text, ("publish", hidden(&page, "publish"))]).await;
    assert_in_order(&saved.text, &["The bindings are saved", "Version 1 is published"]);
    let late = send(&browser, &page, &[("text", "roles: { lead: g_2 }")]).await;
    assert_eq!(late.status, 409);
    assert_in_order(&late.text, &["The present bindings", "lead: g_1", "<textarea", "lead: g_2"]);
    assert_in_order(&browser.show(TestCaller::Operator, "/audit").await, &["changed the bindings of", "set to g_1"]);
}
