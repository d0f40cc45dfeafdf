//! People decide on the pages, over HTTP.
#![expect(clippy::unwrap_used, reason = "tests")]

mod actions;
mod amending;
mod calls;
mod evidence;
mod money;
mod notes;
mod overviews;
mod people;
mod rules;
mod shown;
mod site;
mod typed;
mod views;

use std::sync::Arc;

use agentprocess::json::{Number, Value};
use axum::http::{StatusCode, header};
use futures_util::future::BoxFuture;
use quorate_env::evaluator::{Evaluated, EvaluatorRequest};
use quorate_proto::{Caller, EvaluatorAnswer};
use quorate_service::api::Evaluate;

use crate::test_support::api::{SUPPLIER, at, caller, text};

use site::{BODY_BYTES_MAX, Site, finance};

const CLEARED: &str = r#""output":{"cleared":true,"summary":"OFAC and EU"},"summary":"No match for two names.","next":"approve","reason":"Clear.""#;

/// A supplier that waits for its approval.
fn supplier(site: &Site) -> String {
    site.server.publish(SUPPLIER);
    let run = site.start("supplier-onboarding", r#"{"vendorName":"Northwind","amount":48000.10}"#);
    screened(site, &run, CLEARED, "report.txt");
    run
}

fn screened(site: &Site, run: &str, work: &str, file: &str) {
    let file = site.upload(file, "text/plain", "Tm8gbWF0Y2gu");
    site.work(run, "check_vendor", "submit", &format!(r#"{work},"evidence":[{{"kind":"file","ref":"{file}"}}]"#));
}

#[test]
fn an_approval_shows_what_it_needs_and_what_follows() {
    let site = Site::new(None);
    let run = supplier(&site);
    let page = site.page(&finance("fin"), &site.item(&run));
    for text in [
        "<h1>Northwind</h1>",
        "Outcome: <strong>onboarded</strong>",
        "No match for two names.",
        "report.txt",
        "No match.</pre>",
        "48\u{202f}000.10",
        "<strong>Check vendor</strong>",
        "Thursday, 11:00",
    ] {
        assert!(page.contains(text), "{text}\n{page}");
    }
    // Others can read it, and have nothing to send.
    let page = site.page(&caller("mira"), &site.item(&run));
    assert!(page.contains("Anybody in Finance approver may decide") && !page.contains("name=\"decision\""));
}

#[test]
fn one_of_two_people_decides_and_the_other_is_told() {
    let site = Site::new(None);
    let run = supplier(&site);
    let (path, fin, pia) = (site.item(&run), finance("fin"), finance("pia"));
    let (page, late_page) = (site.page(&fin, &path), site.page(&pia, &path));
    assert!(site.get(&fin, &path).status.is_success() && site.item(&run) == path, "opening a page never decides");
    for _ in 0..2 {
        let answer = site.submit(&fin, &path, &page, &[("decision", "approved")], &[]);
        assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.html());
        let inbox = site.page(&fin, answer.location());
        assert!(inbox.contains("You approved Northwind</strong>. Outcome: onboarded"), "{inbox}");
    }
    assert_eq!(text(&site.run(&run), "run.outcome"), "onboarded");
    let answer = site.submit(&pia, &path, &late_page, &[("decision", "rejected"), ("note", "A <b>doubt</b>.")], &[]);
    assert_eq!(answer.status, StatusCode::CONFLICT);
    let html = answer.html();
    assert!(html.contains("<h1>fin has decided this already</h1>") && html.contains("A &#60;b&#62;doubt"), "{html}");
    assert!(site.page(&pia, &path).contains("fin approved <strong>Northwind</strong>"));
    assert!(site.page(&fin, &path).contains("<h1>You have decided this already</h1>"));
    let changes = |who, snapshot| site.get(who, &format!("{path}/changes?snapshot={snapshot}"));
    assert_eq!(changes(&pia, "x").html(), r#"{"state":"closed"}"#);
}

#[test]
fn a_rejection_needs_a_note_and_shows_what_changed_since() {
    let site = Site::new(None);
    let run = supplier(&site);
    let (path, fin) = (site.item(&run), finance("fin"));
    let answer = site.submit(&fin, &path, &site.page(&fin, &path), &[("decision", "rejected")], &[]);
    assert_eq!(answer.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(answer.html().contains(r##"<a href="#note">Note: say why</a>"##), "{}", answer.html());
    let answer = site.submit(&fin, &path, &answer.html(), &[("note", "Search the trade names.")], &[]);
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "the choice was kept: {}", answer.html());
    site.server.advance(5);
    screened(&site, &run, &CLEARED.replace("OFAC and EU", "With trade names"), "second.txt");
    let page = site.page(&fin, &site.item(&run));
    for text in [
        "Search the trade names.",
        "<del>OFAC and EU</del>",
        "With trade names</ins>",
        "<del>report.txt</del>",
        "As before",
    ] {
        assert!(page.contains(text), "{text}\n{page}");
    }
}

const PARALLEL: &str = "---\nname: p\ndescription: Test.\nsteps:\n  - { id: both, parallel: [sign, count], next: done }
  - { id: sign, person: finance-approver, approve: Sign it., next: join }
  - { id: count, agent: Count., output: { total: number }, next: join }\n  - { id: done, finish: ok }\n---\n";

#[test]
fn data_that_change_while_somebody_reads_are_shown_first() {
    let site = Site::new(None);
    site.server.publish(PARALLEL);
    let run = site.start("p", "{}");
    let (path, fin) = (site.item(&run), finance("fin"));
    let page = site.page(&fin, &path);
    site.work(&run, "count", "submit", r#""output":{"total":12.50},"summary":"Counted.""#);
    let choice = [("decision", "approved"), ("note", "Fine.")];
    let answer = site.submit(&fin, &path, &page, &choice, &[]);
    assert_eq!(answer.status, StatusCode::CONFLICT);
    let html = answer.html();
    assert!(html.contains("The data changed while you were reading") && html.contains("12.50</ins>"), "{html}");
    let controls = crate::browser::controls(&html);
    assert!(choice.iter().all(|(name, value)| controls.contains(&((*name).to_owned(), (*value).to_owned()))));
    assert_eq!(site.submit(&fin, &path, &html, &[], &[]).status, StatusCode::SEE_OTHER);
    assert_eq!(text(&site.run(&run), "run.outcome"), "ok");
}

const TASK: &str = "---\nname: t\ndescription: Test.\nsteps:\n  - id: book\n    person: finance-approver\n    task: Book it.
    output: { venue: string, price: number, paid: boolean, day: date, doors: datetime, host: person, rooms: { type: list, items: string }, address: object }
    evidence: [file, link]\n    next: [{ to: done, when: Booked }, none]\n  - { id: done, finish: booked }\n  - { id: none, finish: none }\n---\n";

#[test]
fn a_task_is_filled_in_with_files_and_every_issue_is_named_at_once() {
    let site = Site::new(None);
    site.server.publish(TASK);
    let run = site.start("t", "{}");
    let (path, fin) = (site.item(&run), finance("fin"));
    let first = [("decision", "to.done"), ("field.venue", "Alte Börse"), ("field.price", "about 4000")];
    let answer =
        site.submit(&fin, &path, &site.page(&fin, &path), &first, &[("offer.pdf", "application/pdf", b"%PDF")]);
    assert_eq!(answer.status, StatusCode::UNPROCESSABLE_ENTITY, "{}", answer.html());
    let html = answer.html();
    for issue in
        ["Price: a number is needed", "Paid: an answer is needed", "A link or a document number", "Reason: say why"]
    {
        assert!(html.contains(issue), "{issue}\n{html}");
    }
    // The file is kept, and the rest of the form.
    let rest = [
        ("field.price", "4250.00"),
        ("field.paid", "false"),
        ("field.day", "2027-03-18"),
        ("field.doors", "2027-03-18T08:30"),
        ("field.host", "fin@example.com"),
        ("field.rooms", "Hall"),
        ("field.address", "town: Leipzig"),
        ("links", "https://example.com/offer\r\nHRB 1"),
        ("reason", "In budget."),
    ];
    let answer = site.submit(&fin, &path, &html, &rest, &[]);
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.html());
    let record = at(&site.run(&run), "data.steps.book").unwrap().clone();
    let output = r#"{"venue":"Alte Börse","price":4250.00,"paid":false,"day":"2027-03-18","doors":"2027-03-18T08:30:00+01:00","host":"fin@example.com","rooms":["Hall"],"address":{"town":"Leipzig"}}"#;
    assert_eq!(at(&record, "output").unwrap().to_string(), output);
    assert_eq!(at(&record, "evidence").and_then(Value::as_array).unwrap().len(), 3);
}

#[test]
fn a_form_with_too_many_bytes_is_refused() {
    let site = Site::new(None);
    site.server.publish(TASK);
    let run = site.start("t", "{}");
    let (path, fin) = (site.item(&run), finance("fin"));
    let large = vec![b'x'; BODY_BYTES_MAX];
    let answer = site.submit(&fin, &path, &site.page(&fin, &path), &[], &[("a.bin", "a/b", &large)]);
    assert_eq!(answer.status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(answer.html().contains("your answers are still there"));
}

#[test]
fn escalations_are_given_back_completed_or_ended() {
    let site = Site::new(None);
    site.server.publish(SUPPLIER);
    let olga = caller("olga");
    let escalated = || {
        let run = site.start("supplier-onboarding", r#"{"vendorName":"Baltic","amount":1}"#);
        site.work(&run, "check_vendor", "escalate", r#""note":"The list does not answer.""#);
        run
    };
    let (back, done, failed) = (escalated(), escalated(), escalated());
    let decide = |run: &str, changes: &[(&str, &str)]| {
        let path = site.item(run);
        let page = site.page(&olga, &path);
        assert!(page.contains("The list does not answer.") && page.contains("Escalation: Check vendor"), "{page}");
        let answer = site.submit(&olga, &path, &page, changes, &[("report.txt", "text/plain", b"None.")]);
        assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.html());
    };
    decide(&back, &[("decision", "returned"), ("note", "It answers again.")]);
    assert_eq!(text(&site.run(&back), "steps.0.state"), "ready");
    let result = [
        ("decision", "completed"),
        ("field.cleared", "true"),
        ("field.summary", "None"),
        ("next", "approve"),
        ("reason", "Clear"),
    ];
    decide(&done, &result);
    assert_eq!(text(&site.run(&done), "data.steps.check_vendor.next"), "approve");
    decide(&failed, &[("decision", "failed"), ("note", "Not needed.")]);
    assert_eq!(text(&site.run(&failed), "run.outcome"), "failed");
}

/// Is unsure of all work.
struct Unsure;

impl Evaluate for Unsure {
    fn evaluate<'a>(&'a self, _: &'a Caller, _: &'a EvaluatorRequest) -> BoxFuture<'a, Option<Evaluated>> {
        let answers = vec![EvaluatorAnswer::YesNo(Number::parse("0.62").unwrap())];
        Box::pin(async { Some(Evaluated { model: "model-1".to_owned(), answers, tokens: 0 }) })
    }
}

#[test]
fn work_that_a_check_is_unsure_about_is_accepted_or_corrected() {
    let site = Site::new(Some(Arc::new(Unsure)));
    site.server.publish(
        "---\nname: c\ndescription: Test.\nsteps:\n  - { id: a, agent: Write., output: { answer: string }, check: [{ ask: Is it polite?, pass: 0.9, fail: 0.5 }] }
  - { id: z, finish: ok }\n---\n",
    );
    let olga = caller("olga");
    for (choice, answer) in [("accepted", "Hello"), ("corrected", "Good morning")] {
        let run = site.start("c", "{}");
        site.work(&run, "a", "submit", r#""output":{"answer":"Hello"},"summary":"Wrote.""#);
        let path = site.item(&run);
        let page = site.page(&olga, &path);
        assert!(page.contains("Unsure check: A") && page.contains("Is it polite?"), "{page}");
        let changes = [("decision", choice), ("field.answer", answer)];
        let sent = site.submit(&olga, &path, &page, &changes, &[]);
        assert_eq!(sent.status, StatusCode::SEE_OTHER, "{}", sent.html());
        assert_eq!(text(&site.run(&run), "data.steps.a.output.answer"), answer);
    }
}

#[test]
fn other_organizations_find_nothing() {
    let site = Site::new(None);
    let run = supplier(&site);
    let (path, fin) = (site.item(&run), finance("fin"));
    let page = site.page(&fin, &path);
    let stranger = Caller { org: "other".to_owned(), ..finance("fin") };
    let file = text(&site.run(&run), "data.steps.check_vendor.evidence.0.ref");
    for path in [path.clone(), format!("{path}/changes?snapshot=x"), format!("/runs/{run}/files/{file}")] {
        assert_eq!(site.get(&stranger, &path).status, StatusCode::NOT_FOUND, "{path}");
    }
    let answer = site.submit(&stranger, &path, &page, &[("decision", "approved")], &[]);
    assert_eq!(answer.status, StatusCode::NOT_FOUND);
    assert_eq!(site.item(&run), path, "nothing was decided");
    // A closed item, and one that never existed.
    assert_eq!(site.submit(&fin, &path, &page, &[("decision", "approved")], &[]).status, StatusCode::SEE_OTHER);
    assert_eq!(site.get(&stranger, &path).status, StatusCode::NOT_FOUND);
    assert_eq!(site.get(&fin, &format!("{path}7")).status, StatusCode::NOT_FOUND);
}

#[test]
fn scripts_in_what_agents_and_people_write_are_text() {
    let site = Site::new(None);
    let evil = r#"</textarea></pre>\"'><script>alert(1)</script><img src=x onerror=alert(1)>"#;
    let document = SUPPLIER.replace("Approve when the supplier is cleared", "<script>alert(1)</script> Approve");
    site.server.publish(&document);
    let run = site.start("supplier-onboarding", &format!(r#"{{"vendorName":"{evil}","amount":1}}"#));
    let work = CLEARED.replace("OFAC and EU", evil).replace("No match for two names.", evil).replace("Clear.", evil);
    let file = site.upload(&evil.replace("\\\"", "\""), "text/plain", "PHNjcmlwdD5hbGVydCgxKTwvc2NyaXB0Pg==");
    let evidence =
        format!(r#""evidence":[{{"kind":"file","ref":"{file}"}},{{"kind":"link","ref":"javascript:alert(1)"}}]"#);
    site.work(&run, "check_vendor", "submit", &format!("{work},{evidence}"));
    let (path, fin) = (site.item(&run), finance("fin"));
    let clean = |html: &str| {
        let scripts = html.matches("<script").count();
        assert_eq!(scripts, html.matches("<script src=\"/assets/").count(), "{html}");
        assert!(!html.contains("<img src=x") && !html.contains("href=\"javascript:"), "{html}");
    };
    let page = site.page(&fin, &path);
    clean(&page);
    clean(&site.submit(&fin, &path, &page, &[("decision", evil), ("note", evil), ("seen", evil)], &[]).html());
    let answer = site.submit(&fin, &path, &page, &[("decision", "failed"), ("note", evil)], &[]);
    assert_eq!(answer.status, StatusCode::SEE_OTHER);
    clean(&site.page(&fin, &path));
    clean(&site.submit(&finance("pia"), &path, &page, &[("note", evil)], &[]).html());
}

#[test]
fn files_cannot_run_in_the_browser() {
    let site = Site::new(None);
    site.server.publish(SUPPLIER);
    let run = site.start("supplier-onboarding", r#"{"vendorName":"Northwind","amount":1}"#);
    let kinds = [("text/html", false), ("image/svg+xml", false), ("image/png", true), ("text/plain", true)];
    let files = kinds.map(|(kind, is_shown)| (site.upload("f", kind, "PHNjcmlwdD4="), is_shown));
    let evidence: Vec<_> = files.iter().map(|(file, _)| format!(r#"{{"kind":"file","ref":"{file}"}}"#)).collect();
    site.work(&run, "check_vendor", "submit", &format!(r#"{CLEARED},"evidence":[{}]"#, evidence.join(",")));
    for (file, is_shown) in files {
        let answer = site.get(&finance("fin"), &format!("/runs/{run}/files/{file}"));
        let header = |name: header::HeaderName| answer.headers.get(name).unwrap().to_str().unwrap().to_owned();
        assert_eq!(answer.body, b"<script>");
        assert_eq!(header(header::CONTENT_DISPOSITION).starts_with("inline"), is_shown);
        assert_eq!(header(header::CONTENT_SECURITY_POLICY), "default-src 'none'; sandbox");
        assert_eq!(header(header::X_CONTENT_TYPE_OPTIONS), "nosniff");
    }
    let not_cited = site.upload("f", "text/plain", "eA==");
    assert_eq!(site.get(&finance("fin"), &format!("/runs/{run}/files/{not_cited}")).status, StatusCode::NOT_FOUND);
}
