//! What people type into the start form, and the files that they import.

use super::*;

const CLAIM: &str = "---\nname: claim\ndescription: Test.\ninputs: { amount: number, manager: person }
steps: [{ id: agree, approve: Is it due?, person: inputs.manager }, { id: done, finish: paid }]\n---\n";

#[tokio::test]
async fn the_start_form_cleans_an_address_and_warns_of_an_unknown_one() {
    let (browser, path) = (Browser::new().await, "/processes/claim/start");
    browser.server.import_and_publish(CLAIM, json!({})).await;
    let form = browser.show(TestCaller::Person, path).await;
    assert!(form.contains("Everyone in your organization can read this run"), "{form}");
    let (request, manager) = (("request", "r"), ("field.manager", "Ana Roy <ana@example.org>;"));
    let warned = browser.post(TestCaller::Person, path, &[request, manager, ("field.amount", "48.000")]).await;
    assert_eq!(warned.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert_in_order(&warned.text, &["has more than one meaning", "nobody has signed in as ana@example.org;"]);
    let (amount, seen) = (("field.amount", "1.250,00"), ("warned.manager", hidden(&warned.text, "warned.manager")));
    let other =
        browser.post(TestCaller::Person, path, &[request, amount, seen, ("field.manager", "an@example.org")]).await;
    assert_in_order(&other.text, &["nobody has signed in as an@example.org;"]);
    let started = browser.post(TestCaller::Person, path, &[request, amount, seen, manager]).await;
    let run = browser.show(TestCaller::Person, &started.location).await;
    assert!(run.contains("ana@example.org") && !run.contains("Ana Roy"), "{run}");
}

#[tokio::test]
async fn the_import_page_names_an_archive_and_a_code_fence() {
    let browser = Browser::new().await;
    let head = "--limit\r\nContent-Disposition: form-data; name=\"file\"; filename=\"claim.zip\"\r\n\r\n";
    let body = [head.as_bytes(), b"PK\x03\x04\xff\xfe", b"\r\n--limit--\r\n"].concat();
    let zip = browser.send(TestCaller::Operator, "POST", "/import", "multipart/form-data; boundary=limit", body).await;
    assert_in_order(&zip.text, &["Not imported yet", "an archive"]);
    let fenced = format!("```markdown\n{CLAIM}```\n");
    let page = browser.import(TestCaller::Operator, &[("request", "r"), ("text", fenced.as_str())]).await;
    assert_in_order(&page.text, &["Not imported yet", "code fence"]);
}
