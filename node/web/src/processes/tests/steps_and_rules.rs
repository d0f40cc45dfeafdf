//! Rules travel with their steps: from examples, into copies, through drafts and to other people.

use serde_json::{Value, json};

use super::editor::{send, text};
use super::{Browser, Page, assert_in_order, hidden};
use crate::browser::controls;
use crate::processes::examples;
use crate::test_support::admin::TestCaller::{self, Operator, Person};

const SOURCE: &str = "---
name: p
description: d
steps:
  - { id: assess, agent: Assess it. }
  - { id: ok, approve: Fine?, person: lead }
  - { id: pay, agent: Pay it. }
  - { id: z, finish: paid }
---
";
const RULES: &str = "actions: { shop/refund: { calls: 1, headline: 'Refund {/sum}', correctable: [/sum], show: { /pin: { kind: secret } } } }\n";
const SCHEDULE: &str = "schedules: { daily: { cron: '0 6 * * *', zone: UTC } }\n";
const OWNER: &str = "access: { owners: [mira@example.com] }\n";

fn named(name: &str) -> String {
    SOURCE.replace("name: p", &format!("name: {name}"))
}

async fn apply(browser: &Browser, name: &str, bindings: &str) {
    let bindings = quorate_testing::bindings::opened(&format!("roles: {{ lead: g_1 }}\n{bindings}"));
    let body = json!({ "source": named(name), "bindings": bindings });
    browser.server.ok("POST", &format!("/processes/{name}/apply"), body.to_string()).await;
}

async fn with_process(more: &str) -> Browser {
    let browser = Browser::new().await;
    apply(&browser, "p", &format!("{RULES}{more}")).await;
    browser
}

async fn bindings(browser: &Browser, name: &str) -> Value {
    browser.server.ok("GET", &format!("/processes/{name}/bindings"), "").await
}

/// Opens the editor, and continues with these changes. Returns the page before publishing.
async fn draft(browser: &Browser, origin: &str, changes: &[(&str, &str)]) -> String {
    let editor = browser.show(Operator, &format!("/editor?{origin}")).await;
    let sent = send(browser, Operator, &editor, &[changes, &[("do", "publish")]].concat()).await;
    assert_eq!(sent.status, 303, "{}", sent.text);
    browser.show(Operator, &sent.location).await
}

async fn publish(browser: &Browser, who: TestCaller, name: &str, page: &str) -> Page {
    let controls = controls(page);
    let fields =
        controls.iter().map(|(name, value)| (name.as_str(), if name.starts_with("role.") { "g_1" } else { value }));
    browser.post(who, &format!("/drafts/{name}"), &fields.collect::<Vec<_>>()).await
}

#[tokio::test]
async fn each_example_is_published_with_its_rules() {
    let browser = Browser::new().await;
    for example in examples::all().iter().filter(|example| !example.rules.is_empty()) {
        let page = draft(&browser, &format!("example={}", example.name), &[]).await;
        if example.name == "order-refund" {
            assert_in_order(&page, &["What can write", "shop/refund", "Each call needs", "Writes with shop/refund"]);
            assert!(!page.contains("data-unapproved"));
        }
        assert_eq!(bindings(&browser, &example.name).await, json!({}), "a draft changes nothing");
        let published = publish(&browser, Operator, &example.name, &page).await;
        assert_eq!(published.status, 303, "{}", published.text);
        let file = browser.show(Operator, &format!("/processes/{}/bindings?download=true", example.name)).await;
        assert!(file.ends_with(&example.rules.replace("[webhook:payment]", "[]")), "{file}");
        assert!(!file.contains("secret: "), "{file}");
    }
    assert_eq!(bindings(&browser, "order-refund").await["actions"]["shop/refund"]["made_in"], "pay");
}

#[tokio::test]
async fn a_copy_gets_the_rules_and_rights_but_no_triggers() {
    let browser = with_process(&format!("{OWNER}{SCHEDULE}")).await;
    let page = draft(&browser, "process=p", &[("text", &named("q"))]).await;
    assert!(page.contains("It has no schedules or webhooks"), "{page}");
    let without_group = browser.post(Operator, "/drafts/q", &[("request", "r"), ("hash", hidden(&page, "hash"))]).await;
    assert_eq!(without_group.status, 422);
    assert_eq!(browser.open(Operator, "/processes/q").await.status, 404);
    publish(&browser, Operator, "q", &without_group.text).await;
    let mut original = bindings(&browser, "p").await;
    original.as_object_mut().unwrap().remove("schedules").unwrap();
    assert_eq!(bindings(&browser, "q").await, original);
}

#[tokio::test]
async fn an_edit_changes_steps_and_rules_at_once_and_keeps_the_rest() {
    let browser = with_process(&format!("{OWNER}{SCHEDULE}")).await;
    let mut expected = bindings(&browser, "p").await;
    assert!(draft(&browser, "process=p", &[]).await.contains("There is nothing to publish"));
    let renamed = SOURCE.replace("id: pay", "id: settle");
    let editor = browser.show(Operator, "/editor?process=p").await;
    let warned = send(&browser, Operator, &editor, &[("text", &renamed)]).await;
    assert!(warned.text.contains("made_in: only versions up to 1 have the agent step pay"), "{}", warned.text);
    let unfit = draft(&browser, "process=p", &[("text", &renamed)]).await;
    assert_eq!(publish(&browser, Operator, "p", &unfit).await.status, 422);
    let page = draft(&browser, "process=p", &[("text", &renamed), ("bindings", RULES)]).await;
    assert_eq!(bindings(&browser, "p").await, expected);
    assert_eq!(publish(&browser, Operator, "p", &page).await.location, "/processes/p?published=2");
    expected["actions"]["shop/refund"]["made_in"] = json!("settle");
    expected["second_person"] = json!(true);
    assert_eq!(bindings(&browser, "p").await, expected);
    assert!(browser.show(Operator, "/drafts/p").await.contains("There is nothing to publish"));
}

#[tokio::test]
async fn a_draft_weakens_a_protected_process_only_with_a_second_person() {
    let browser = with_process(&format!("{OWNER}protected: true")).await;
    let before = bindings(&browser, "p").await;
    let page = draft(&browser, "process=p", &[("bindings", "{}")]).await;
    assert_in_order(
        &page,
        &["The rules get weaker", "No rule limits the tools of Assess and Pay", "Publish the rules"],
    );
    assert!(publish(&browser, Operator, "p", &page).await.text.contains("p is protected"));
    assert_eq!(bindings(&browser, "p").await, before);
    let page = browser.show(Person, "/drafts/p").await;
    assert_eq!(publish(&browser, Person, "p", &page).await.location, "/processes/p");
    assert!(browser.show(Person, "/processes/p").await.contains("No rule limits the tools of Assess and Pay"));
}

#[tokio::test]
async fn nobody_publishes_or_undoes_rules_unseen() {
    let browser = with_process(OWNER).await;
    let seen = draft(&browser, "process=p", &[("bindings", &RULES.replace("calls: 1", "calls: 2"))]).await;
    draft(&browser, "process=p", &[("text", &format!("{SOURCE}More.")), ("bindings", "{}")]).await;
    assert_eq!(publish(&browser, Operator, "p", &seen).await.status, 409);
    let hash = browser.server.ok("GET", "/drafts/p", "").await["hash"].take();
    for body in [json!({}), json!({ "hash": hash })] {
        assert_eq!(browser.server.call(Person, "POST", "/processes/p/publish", body.to_string()).await.0, 409);
    }
    let editor = browser.show(Operator, "/editor?process=p").await;
    apply(&browser, "p", &format!("{RULES}{OWNER}one_by_one: [ok]")).await;
    assert_in_order(&browser.show(Operator, "/drafts/p").await, &["Somebody has changed the bindings", "Not ready"]);
    assert_eq!(browser.server.error("POST", "/processes/p/publish", "{}").await.0, "conflict");
    let late = send(&browser, Operator, &editor, &[("do", "publish")]).await;
    assert!(late.text.contains("Somebody has changed the bindings"), "{}", late.text);
}

#[tokio::test]
async fn a_text_that_is_handed_over_keeps_its_rules_also_those_that_its_author_may_not_read() {
    let browser = with_process("").await;
    for (origin, name) in [("process=p", "p"), ("example=order-refund", "order-refund")] {
        let editor = browser.show(Person, &format!("/editor?{origin}")).await;
        assert_eq!(editor.contains("shop/refund:"), name == "order-refund");
        let copy = format!("{name}-2");
        let source = text(&editor).replace(&format!("name: {name}"), &format!("name: {copy}"));
        assert_eq!(send(&browser, Person, &editor, &[("text", &source), ("do", "hand_over")]).await.status, 200);
        let list = browser.show(Operator, "/processes").await;
        let link = list.split('"').find(|link| link.starts_with("/editor?suggestion=")).unwrap();
        let page = draft(&browser, &link.replace("/editor?", "").replace("&#38;", "&"), &[]).await;
        publish(&browser, Operator, &copy, &page).await;
        assert_eq!(bindings(&browser, &copy).await["actions"]["shop/refund"]["calls"], 1);
    }
    apply(&browser, "own", OWNER).await;
    let editor = browser.show(Person, "/editor?process=p").await;
    let refused = send(&browser, Person, &editor, &[("text", &named("own")), ("do", "publish")]).await;
    assert!(refused.text.contains("A copy needs the rules of p"), "{}", refused.text);
    assert_eq!(browser.open(Person, "/processes/p/bindings?download=true").await.status, 403);
}

#[tokio::test]
async fn the_download_of_the_editor_has_the_triggers_only_for_those_who_may_read_them() {
    let browser = with_process(SCHEDULE).await;
    for who in [Operator, Person] {
        let file = browser
            .post(who, "/editor", &[("text", SOURCE), ("bindings", RULES), ("do", "download_bindings")])
            .await
            .text;
        assert!(file.contains("shop/refund:") && file.contains("daily") == (who == Operator), "{file}");
    }
}

#[tokio::test]
async fn an_import_takes_both_files_and_a_corrected_text_keeps_the_rules() {
    let browser = Browser::new().await;
    let wrong = browser.import(Operator, &[("request", "r"), ("text", SOURCE), ("bindings", "action: {}")]).await;
    assert_in_order(&wrong.text, &["did you mean actions?", "name: p", "action: {}"]);
    assert_eq!(browser.open(Operator, "/drafts/p").await.status, 404);
    let file = format!("{RULES}access: {{ agents: {{ '*': [agent:payer] }} }}");
    browser.import(Operator, &[("request", "r"), ("text", SOURCE), ("bindings_file", &file)]).await;
    let without_rules = json!({ "source": SOURCE }).to_string();
    assert_eq!(browser.server.error("POST", "/processes/p/apply", without_rules).await.0, "conflict");
    browser.server.import_and_publish(&format!("{SOURCE}More."), json!({ "lead": "g_1" })).await;
    assert_eq!(bindings(&browser, "p").await["actions"]["shop/refund"]["calls"], 1);
}

#[tokio::test]
async fn a_form_of_the_rules_page_keeps_what_approvers_read() {
    let browser = with_process("").await;
    let mut expected = bindings(&browser, "p").await;
    let page = browser.show(Operator, "/processes/p/rules").await;
    assert_in_order(&page, &["Approvers read “Refund [sum]”", "can correct sum", "do not see pin"]);
    let fields = [
        ("request", "r"),
        ("revision", hidden(&page, "revision")),
        ("edit", "rights"),
        ("owners", "mira@example.com"),
        ("save", "yes"),
    ];
    browser.post(Operator, "/processes/p/rules", &fields).await;
    expected["access"]["owners"] = json!(["mira@example.com"]);
    assert_eq!(bindings(&browser, "p").await, expected);
}
