//! The editor and its rehearsal, without JavaScript.

use axum::http::StatusCode;
use serde_json::json;

use super::{Browser, Page, SUPPLIER, assert_in_order, hidden};
use crate::browser::controls;
use crate::processes::examples;
use crate::test_support::admin::TestCaller::{self, Operator, OtherOperator, Person};

const EXAMPLE: &str = "/editor?example=supplier-onboarding";
const INPUTS: [(&str, &str); 3] = [("field.vendorName", "Northwind"), ("field.amount", "48000"), ("do", "start")];
const WORK: [(&str, &str); 3] = [("field.cleared", "true"), ("field.summary", "No match."), ("do", "submit")];

/// Sends the form of the page with these changes.
pub(super) async fn send(browser: &Browser, who: TestCaller, page: &str, changes: &[(&str, &str)]) -> Page {
    let controls = controls(page);
    let kept = controls.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let kept = kept.filter(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
    let fields: Vec<_> = kept.chain(changes.iter().copied()).collect();
    browser.post(who, "/editor", &fields).await
}

pub(super) fn text(page: &str) -> String {
    controls(page).into_iter().find(|(name, _)| name == "text").unwrap().1.replace("\r\n", "\n")
}

/// A rehearsal of the example that waits for the approval.
async fn at_approval(browser: &Browser) -> String {
    let page = browser.show(Person, EXAMPLE).await;
    let page = send(browser, Person, &page, &INPUTS).await.text;
    send(browser, Person, &page, &WORK).await.text
}

#[tokio::test]
async fn every_example_opens_with_its_map() {
    let browser = Browser::new().await;
    let list = browser.show(Person, "/editor").await;
    let processes =
        crate::EXAMPLES.dirs().filter(|folder| !["agents", "shop"].iter().any(|name| folder.path().ends_with(name)));
    assert_eq!(examples::all().len(), processes.count());
    for example in examples::all() {
        let address = format!("/editor?example={}", example.name);
        assert!(list.contains(&address), "{address}");
        let page = browser.show(Person, &address).await;
        assert_eq!(text(&page), example.source);
        assert_in_order(&page, &["Valid", "map-box", "Start the rehearsal", "/form.js"]);
    }
}

#[tokio::test]
async fn a_person_rehearses_undoes_and_leaves_no_run() {
    let browser = Browser::new().await;
    let page = at_approval(&browser).await;
    assert_in_order(&page, &["is-done", "An agent submitted Check vendor.", "Finance approver", "inputs.vendorName"]);
    let refused = send(&browser, Person, &page, &[("do", "reject")]).await.text;
    assert_in_order(&refused, &["The move was not played", "note: missing"]);
    let ended = send(&browser, Person, &refused, &[("do", "approve")]).await.text;
    assert!(ended.contains("The rehearsal ended as onboarded"), "{ended}");
    let undone = send(&browser, Person, &ended, &[("do", "undo")]).await.text;
    assert_eq!((hidden(&undone, "turn"), hidden(&undone, "moves")), ("approve", hidden(&page, "moves")));
    assert_eq!(browser.server.ok("GET", "/runs", "").await["items"], json!([]));
}

#[tokio::test]
async fn text_and_moves_survive_mistakes() {
    let browser = Browser::new().await;
    let page = at_approval(&browser).await;
    let broken = SUPPLIER.replace("next: done", "next: \"</textarea><script>\"");
    let invalid = send(&browser, Person, &page, &[("text", broken.as_str()), ("do", "approve")]).await.text;
    assert_eq!(text(&invalid), broken);
    assert!(invalid.contains("data-line=") && !invalid.contains("<script>"), "{invalid}");
    let other = SUPPLIER.replace("cleared: boolean", "cleared: number");
    let unfit = send(&browser, Person, &invalid, &[("text", other.as_str())]).await.text;
    assert_in_order(&unfit, &["Move 2 does not fit this text", "output.cleared"]);
    let fixed = send(&browser, Person, &unfit, &[("text", SUPPLIER)]).await.text;
    assert_eq!(hidden(&fixed, "turn"), "approve");
}

#[tokio::test]
async fn only_operators_continue_to_publish() {
    let browser = Browser::with_supplier().await;
    let current = "/editor?process=supplier-onboarding";
    assert_eq!(browser.open(OtherOperator, current).await.status, StatusCode::NOT_FOUND);
    let (page, changed) = (browser.show(Person, current).await, SUPPLIER.replace("due: 2d", "due: 3d"));
    assert!(text(&page) == SUPPLIER && !page.contains("Continue to publish"), "{page}");
    let publish = [("text", changed.as_str()), ("do", "publish")];
    let refused = send(&browser, Person, &page, &publish).await;
    assert_eq!((refused.status, text(&refused.text)), (StatusCode::UNPROCESSABLE_ENTITY, changed.clone()));
    assert_eq!(send(&browser, Person, &refused.text, &[("do", "download")]).await.text, changed);
    assert_eq!(send(&browser, Operator, &page, &publish).await.location, "/drafts/supplier-onboarding");
    let draft = "/editor?draft=supplier-onboarding";
    assert_eq!(text(&browser.show(Operator, draft).await), changed);
    assert_eq!(browser.open(Person, draft).await.status, StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn a_rehearsal_shows_values_for_paths() {
    let browser = Browser::new().await;
    let process = "---\nname: p\ndescription: d\ninputs: { weeks: number, who: string }\nsteps:
  - id: a
    agent: Grant inputs.weeks weeks to `inputs.who`.
    output: { paid: boolean }
    next: [{ to: b, when: inputs.weeks weeks fit }, z]
  - { id: b, person: hr, approve: Paid? steps.a.output.paid. Done? steps.a.summary Note? steps.b.note }
  - { id: z, finish: ok }\n---\n";
    let start = [("text", process), ("field.weeks", "12"), ("field.who", "<b>*Kim*"), ("do", "start")];
    let page = browser.post(Person, "/editor", &start).await.text;
    assert_in_order(&page, &["Grant <q class=\"value\">12</q> weeks", "&lt;b&gt;*Kim*</q>", "“12” weeks fit"]);
    let page = send(&browser, Person, &page, &[("field.paid", "true"), ("do", "submit")]).await.text;
    assert_in_order(&page, &[">Yes</q>", ">Done.</q> Note? steps.b.note"]);
}

#[tokio::test]
async fn issues_have_their_line_their_repair_and_a_section_of_the_reference() {
    let browser = Browser::new().await;
    let page = browser.post(Person, "/editor", &[("text", include_str!("broken.md"))]).await.text;
    assert_in_order(&page, &["Line 2<", "write supplier-onboarding", "/editor/reference#top-level"]);
    assert_in_order(
        &page,
        &["Line 5<", "write string", "#fields", "Line 14<", "#next", "Line 19<", "write 2d", "#due"],
    );
    let reference = browser.show(Person, "/editor/reference").await;
    let content = reference.split_once("aria-label=\"Contents\"").unwrap().1.split_once("</main>").unwrap().0;
    let links: Vec<_> = content.split("href=\"").skip(1).map(|rest| rest.split_once('"').unwrap().0).collect();
    assert!(links.contains(&"#wait_for"), "{links:?}");
    for link in links {
        assert_eq!(reference.matches(&format!(" id=\"{}\"", link.trim_start_matches('#'))).count(), 1, "{link}");
    }
}

#[tokio::test]
async fn a_form_from_the_history_replaces_the_draft_again() {
    let browser = Browser::new().await;
    let page = browser.show(Operator, EXAMPLE).await;
    for source in [SUPPLIER, &SUPPLIER.replace("due: 2d", "due: 3d"), SUPPLIER] {
        send(&browser, Operator, &page, &[("text", source), ("do", "publish")]).await;
        assert_eq!(text(&browser.show(Operator, "/editor?draft=supplier-onboarding").await), source);
    }
}

fn process_with_list(items: &str) -> String {
    let steps = "steps:\n  - { id: a, agent: do it, next: z }\n  - { id: z, finish: ok }";
    format!("---\nname: p\ndescription: d\ninputs:\n  l: {{ type: list, items: {{ {items} }} }}\n{steps}\n---\n")
}

#[tokio::test]
async fn a_small_form_cannot_ask_for_a_huge_page() {
    let browser = Browser::new().await;
    let names = |count: usize, rest: &str| (0..count).map(|n| format!("c{n}{rest}")).collect::<Vec<_>>().join(", ");
    let choices = process_with_list(&format!("type: string, one_of: [{}]", names(1000, "")));
    let columns = process_with_list(&format!("type: object, description: '{}'", names(100, ": string")));
    let (pasted, numbers) = ("a\tb\n".repeat(1000), "1;".repeat(100_000));
    for (process, rows) in [
        (&choices, vec![("field.l", "c1"); 2000]),
        (&columns, vec![("column.0.l", "a"); 2000]),
        (&columns, vec![("column.0.l", pasted.as_str()); 50]),
        (&process_with_list("type: number"), vec![("field.l", numbers.as_str())]),
    ] {
        for button in ["check", "start"] {
            let fields = [&[("text", process.as_str()), ("do", button)], &rows[..]].concat();
            let page = browser.post(Person, "/editor", &fields).await.text;
            assert!(page.len() < 500_000, "{} bytes", page.len());
            assert_in_order(&page, &["too many rows", "8 MiB", "Start the rehearsal"]);
            assert_eq!(text(&page), *process);
        }
    }
    let fields = [&[("text", choices.as_str()), ("do", "start")], &[("field.l", "c1"); 100][..]].concat();
    assert_eq!(
        hidden(&browser.post(Person, "/editor", &fields).await.text, "turn"),
        "a",
        "fewer rows start a rehearsal"
    );
}
