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

#[tokio::test]
async fn the_form_of_a_retired_version_becomes_the_new_form_with_its_answers() {
    let (browser, path) = (Browser::new().await, "/processes/claim/start");
    browser.server.import_and_publish(&CLAIM.replace("amount:", "gone: string, day: string, amount:"), json!({})).await;
    browser.server.import_and_publish(&CLAIM.replace("amount:", "day: date, amount:"), json!({})).await;
    browser.post(TestCaller::Operator, "/processes/claim/versions/1/retire", &[("request", "r")]).await;
    let form = [
        ("request", "r"),
        ("version", "1"),
        ("mode", "test"),
        ("field.gone", "<b>Fair"),
        ("field.day", "Monday"),
        ("field.amount", "12,50"),
        ("field.manager", "ana@example.org"),
    ];
    for button in [&[][..], &[("add", "amount")]] {
        let page = browser.post(TestCaller::Person, path, &[&form[..], button].concat()).await;
        assert_eq!(page.status, StatusCode::CONFLICT, "{}", page.text);
        assert_in_order(&page.text, &["form of version 2", "Gone", "&#60;b&#62;Fair", "Day", "Monday"]);
        let kept: BTreeMap<_, _> = browser::controls(&page.text).into_iter().collect();
        let names = ["version", "mode", "field.day", "field.amount", "field.manager"];
        assert_eq!(names.map(|name| kept[name].as_str()), ["2", "test", "", "12,50", "ana@example.org"]);
    }
    browser.server.ok("POST", "/processes/claim/retire", "").await;
    let page = browser.post(TestCaller::Person, path, &form).await;
    assert_in_order(&page.text, &["This process is retired.", "Fair", "12,50", "ana@example.org"]);
}

#[test]
fn a_choice_alone_does_not_name_a_run() {
    let inputs = "kind: { type: string, one_of: [maternity] }, pay: { type: string, one_of: [full] }, manager: person, \
        employee: person, note: string, from: date, at: datetime, weeks: number";
    let file = CLAIM.replace("amount: number, manager: person", inputs);
    let process = agentprocess::Document::read(file.as_bytes()).unwrap().process;
    for (more, name) in [
        (r#""employee":"mira@example.com""#, "mira@example.com"),
        (r#""pay":"full","note":"Twins""#, "Twins"),
        (r#""manager":"fin@example.com","note":"Twins""#, "Twins"),
        (r#""manager":"fin@example.com","from":"2027-03-01","weeks":14"#, "maternity, 2027-03-01, weeks 14"),
        (r#""note":" ","at":"2027-03-01T10:00:00Z""#, "maternity, 2027-03-01"),
        (r#""weeks":null"#, "maternity"),
    ] {
        let inputs = agentprocess::json::parse(format!(r#"{{"kind":"maternity",{more}}}"#).as_bytes(), 9).unwrap();
        let found = quorate_statemachine::shard::subject::subject(&process, inputs.as_object().unwrap());
        assert_eq!(found.unwrap().1, name);
    }
}
