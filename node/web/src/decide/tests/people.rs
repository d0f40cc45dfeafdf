//! People ask and answer, approve several items at once, and follow their requests.

use quorate_statemachine::shard::keys::Tag;
use quorate_statemachine::store::Read as _;

use super::*;
use crate::test_support::api::wait;

pub(super) const EXPENSES: &str = "---
name: spesen
description: Zahlt Spesen.
requires: { systems: [hausbank] }
inputs: { zweck: string, betrag: number, 金額: { type: number, optional: true } }
steps:
  - { id: freigabe, approve: Sind inputs.betrag für inputs.zweck in Ordnung?, person: finance-approver }
  - { id: zahlung, agent: Zahle es. }
  - { id: bezahlt, finish: bezahlt }
---
";
const TITLES: &str = "units: { betrag: EUR }
titles: { process: Reisekosten-Abrechnung, steps: { freigabe: Prüfung der Belege, zahlung: 支払い }, roles: { finance-approver: 経理部 }, fields: { betrag: Erstatteter Betrag } }\n";

pub(super) fn expenses(bindings: &str) -> Site {
    let site = Site::new(None);
    site.server.publish(EXPENSES);
    site.bind("spesen", &format!("{TITLES}{bindings}"));
    site
}

fn request(site: &Site, purpose: &str, amount: &str) -> String {
    site.server.advance(1);
    site.start("spesen", &format!(r#"{{"betrag":{amount},"zweck":"{purpose}"}}"#))
}

#[track_caller]
pub(super) fn assert_has(html: &str, parts: &[&str]) {
    let text = crate::browser::unescape(html);
    let positions = parts.iter().map(|part| text.find(part).unwrap_or_else(|| panic!("no {part} in {text}")));
    assert_eq!(positions.count(), parts.len());
}

fn comment(
    site: &Site,
    who: &Caller,
    path: &str,
    changes: &[(&str, &str)],
    files: &[(&str, &str, &[u8])],
) -> site::Answer {
    site.submit(who, path, &site.page(who, path), changes, files)
}

fn question_page(site: &Site, run: &str) -> String {
    format!("/runs/{run}/comments?item={}", text(&site.run(run), "workItems.0.id"))
}

fn decide(site: &Site, path: &str, decision: &str) -> site::Answer {
    site.submit(
        &caller("fin"),
        path,
        &site.page(&caller("fin"), path),
        &[("decision", decision), ("note", "Beleg fehlt")],
        &[],
    )
}

fn count_rows(site: &Site, tag: Tag) -> usize {
    use quorate_raft::groups::Groups as _;
    let groups = &site.server.groups;
    let count = |shard| wait(groups.state(shard)).unwrap().scan(tag.all(), false, 100).unwrap().len();
    groups.shards().groups().map(count).sum()
}

#[test]
fn an_item_waits_for_the_answer_to_its_question() {
    let (site, fin, mira) = (expenses(""), caller("fin"), caller("mira"));
    let run = request(&site, "Messe", "599.41");
    let (before, item, comments) = (site.run(&run), site.item(&run), format!("/runs/{run}/comments"));
    let asked =
        comment(&site, &fin, &question_page(&site, &run), &[("to", "mira"), ("text", "=1+1 <b>Warum</b>?")], &[]);
    assert_eq!(asked.location(), item, "{}", asked.html());
    assert_eq!(site.run(&run), before, "a comment is no run data");
    // For the whole group.
    assert_has(&site.page(&finance("pia"), "/"), &["Waiting for an answer", "Asked: mira"]);
    assert_has(&site.page(&mira, "/"), &["A question waits for your answer.", "Questions for you", &comments]);
    assert!(!site.page(&mira, "/").contains("All decided"));
    assert_has(&site.page(&mira, "/requests"), &["Answer a question"]);

    let stranger = comment(&site, &caller("kim"), &comments, &[("text", "Ich!")], &[]);
    assert_has(&stranger.html(), &["Only people who take part", "Ich!"]);
    let long =
        comment(&site, &mira, &comments, &[("text", &"ü".repeat(2001))], &[("beleg.txt", "text/plain", b"Taxi")]);
    assert_has(&long.html(), &["This one has 2001", "Keep beleg.txt"]);
    assert_eq!(
        site.submit(&mira, &comments, &long.html(), &[("text", "Siehe Beleg.")], &[]).status,
        StatusCode::SEE_OTHER
    );
    assert!(
        !site.page(&fin, "/").contains("Waiting for an answer") && !site.page(&mira, "/").contains("Questions for you")
    );
    let page = site.page(&fin, &item);
    assert_has(&page, &["<b>Warum</b>?", "Siehe Beleg.", "beleg.txt"]);
    assert!(!page.contains("<b>Warum"));
    let file = page.split('"').find(|part| part.contains("/files/")).unwrap();
    assert_eq!(site.get(&fin, file).body, b"Taxi");
    assert_has(&site.page(&fin, "/runs.csv?process=spesen"), &["comments", ": =1+1 <b>Warum</b>?\n"]);

    let olga = caller("olga");
    let record = site.get(&olga, &format!("/runs/{run}/record")).body;
    let report = quorate_audit::record::verify(&record[..], None).unwrap();
    assert!(matches!(report.content, quorate_audit::record::Content::Run { files: 1, .. }), "{report:?}");
    let saved = String::from_utf8(record).unwrap().replace('\n', "\r\n");
    assert!(quorate_audit::record::verify(saved.as_bytes(), None).unwrap_err().why.contains("CRLF"));
}

#[test]
fn a_decision_closes_its_questions_and_a_run_has_a_limit_of_comments() {
    let (site, fin) = (expenses(""), caller("fin"));
    let run = request(&site, "Messe", "1");
    comment(&site, &fin, &question_page(&site, &run), &[("to", "mira"), ("text", "Warum?")], &[]);
    assert_eq!(count_rows(&site, Tag::Question), 2);
    decide(&site, &site.item(&run), "approved");
    assert_eq!(count_rows(&site, Tag::Question), 0);
    let send = |number: usize| {
        site.post(&fin, &format!("/runs/{run}/comments"), &[("request", &number.to_string()), ("text", "Mehr")])
    };
    assert_eq!((1..300).find(|number| send(*number).status != StatusCode::SEE_OTHER), Some(200));
}

#[test]
fn a_question_lets_its_person_read_a_restricted_run() {
    let site = expenses("access: { readers: [], agents: { '*': ['agent:a1'] } }");
    let (run, kim) = (request(&site, "Kur", "1"), caller("kim"));
    let (path, to_kim) = (question_page(&site, &run), [("to", "kim@example.com"), ("text", "Stimmt das?")]);
    assert_has(&site.page(&caller("fin"), &path), &["will be able to read all of it"]);
    let send = |who: &str| {
        let warned = comment(&site, &caller(who), &path, &to_kim, &[]);
        assert_has(&warned.html(), &["Nobody has signed in as kim@example.com"]);
        site.submit(&caller(who), &path, &warned.html(), &[], &[])
    };
    assert_has(&send("mira").html(), &["Only those who may decide"]);
    assert_eq!(site.get(&kim, &format!("/runs/{run}")).status, StatusCode::NOT_FOUND);
    assert_eq!(send("fin").status, StatusCode::SEE_OTHER);
    assert_has(&site.page(&kim, &format!("/runs/{run}/comments")), &["Stimmt das?", "Your answer"]);
}

#[test]
fn each_of_several_approvals_keeps_its_rules() {
    let (site, fin) = (expenses("four_eyes: { freigabe: { requester: true } }"), caller("fin"));
    let runs = ["A", "B", "C", "D", "E"].map(|purpose| request(&site, purpose, "10"));
    let own = site.server.ok(
        "fin",
        "start_run",
        r#"{"process":"spesen","inputs":{"zweck":"F","betrag":1},"requestId":"own"}"#,
    );
    let pick = |run: &str| {
        format!("{} {}", text(&site.run(run), "workItems.0.id"), text(&site.run(run), "workItems.0.snapshot"))
    };
    let mut picks: Vec<_> = runs.iter().chain([&text(&own, "run.id")]).map(|run| pick(run)).collect();
    let path = "/approvals?process=spesen&step=freigabe";
    assert_has(&site.page(&fin, "/"), &["Approve several at once", path]);
    assert_has(&site.page(&fin, path), &["Sind [Erstatteter Betrag] für [Zweck] in", "€10.00", &picks[0]]);

    picks[2] = format!("{} {}", picks[2].split(' ').next().unwrap(), "0".repeat(64));
    comment(&site, &fin, &question_page(&site, &runs[3]), &[("to", "mira"), ("text", "Warum?")], &[]);
    decide(&site, &site.item(&runs[4]), "rejected");
    let form: Vec<_> = picks.iter().map(|pick| ("pick", pick.as_str())).chain([("request", "r")]).collect();
    for _double_click in 0..2 {
        let reasons = [
            "You approved 2 items",
            "have changed since you saw",
            "waits for an answer",
            "no longer open",
            "excludes the person who requested",
        ];
        assert_has(&site.post(&fin, path, &form).html(), &reasons);
    }
    assert_has(&site.page(&fin, &format!("/runs/{}", runs[0])), &["One of several: 6 at once"]);
    assert_has(&site.page(&caller("olga"), "/audit"), &["One of 6 approvals at once."]);
    assert!(at(&site.run(&runs[2]), "workItems.0").is_some());

    site.bind("spesen", "one_by_one: [freigabe]");
    assert!(!site.page(&fin, "/").contains("Approve several"));
    assert_eq!(site.post(&fin, path, &[("pick", &pick(&runs[2])), ("request", "s")]).status, StatusCode::FORBIDDEN);
    assert!(at(&site.run(&runs[2]), "workItems.0").is_some(), "the shard refuses it");
}

#[test]
fn after_a_decision_the_list_continues_with_its_filter() {
    let site = expenses("");
    let [small, large, middle] =
        [("A", "1"), ("B", "300"), ("C", "20")].map(|(name, amount)| site.item(&request(&site, name, amount)));
    assert_has(&site.page(&caller("fin"), "/?sort=largest"), &[&format!("{large}?sort=largest")]);
    // The person skips the first row.
    let next = decide(&site, &format!("{middle}?sort=largest"), "approved");
    assert!(next.location().starts_with(&format!("{small}?sort=largest&decided=")), "{}", next.location());
    assert!(decide(&site, next.location(), "approved").location().starts_with("/?sort=largest&decided="));
}

#[test]
fn a_requester_withdraws_her_run_and_starts_again() {
    let (site, mira) = (expenses("withdraw_at: [freigabe]"), caller("mira"));
    let [open, rejected, approved] = ["Messe", "Schulung", "Kunde"].map(|purpose| request(&site, purpose, "12.5"));
    decide(&site, &site.item(&rejected), "rejected");
    decide(&site, &site.item(&approved), "approved");
    let page = site.page(&mira, "/requests");
    assert_has(
        &page,
        &[
            "Prüfung der Belege: ",
            "経理部",
            "“Beleg fehlt”",
            &format!("/runs/{open}#withdraw"),
            &format!("start?from={rejected}"),
        ],
    );
    assert!(
        !page.contains(&format!("{approved}#withdraw")) && !site.page(&caller("fin"), "/requests").contains("Schulung")
    );
    assert_has(&site.page(&mira, "/runs?outcome=rejected"), &["“Beleg fehlt”"]);
    assert_has(
        &site.page(&mira, "/runs.csv?outcome=rejected"),
        &[",steps.freigabe.by,steps.freigabe.at,steps.freigabe.note,reason", ",rejected,fin,20"],
    );

    let cancel = |who: &str, run: &str| {
        site.post(&caller(who), &format!("/runs/{run}/cancel"), &[("reason", "Doppelt"), ("request", who)]).status
    };
    assert_eq!([cancel("kim", &open), cancel("mira", &approved)], [StatusCode::FORBIDDEN; 2]);
    assert_eq!(cancel("mira", &open), StatusCode::SEE_OTHER);
    let form = site.page(&mira, &format!("/processes/spesen/start?from={rejected}"));
    assert_eq!(["field.zweck", "field.betrag"].map(|name| Site::control(&form, name)), ["Schulung", "12.5"]);
    assert_has(&form, &["Erstatteter Betrag (EUR)", "Needs access to: hausbank"]);
}

#[test]
fn pages_use_titles_and_the_format_of_their_reader() {
    let (site, fin) = (expenses(""), caller("fin"));
    let run = request(&site, "Messe", "4800.5");
    for path in ["/", "/runs", &site.item(&run), &format!("/runs/{run}")] {
        let page = site.page_in(&fin, "de-DE,de;q=0.9", path);
        assert_has(
            &page,
            &["Reisekosten-Abrechnung", "Prüfung der Belege", "Erstatteter Betrag", "4.800,50\u{a0}€", "経理部"],
        );
        assert!(!page.contains("g_finance"), "{page}");
        assert_has(&site.page_in(&fin, "en-US", path), &["€4,800.50"]);
    }
    let page = site.page(&fin, &site.item(&run));
    let inputs = page.split("id=\"inputs\"").nth(1).unwrap();
    assert!(inputs.find("Zweck") < inputs.find("Erstatteter Betrag"), "the order of the process");
    assert_has(&page, &["Next: <strong>支払い (agent)"]);
    assert_has(&site.page(&fin, "/runs?process=reisekosten-abrechnung"), &[&run]);
    assert_has(&site.page(&fin, "/processes?q=abrechnung"), &["Reisekosten-Abrechnung", "Needs access to: hausbank"]);
    assert_has(&site.page(&fin, "/processes/spesen"), &[">支払い</text>", "経理部"]);
    assert_has(&site.page(&fin, "/processes/spesen/figures"), &["Prüfung der Belege", ">支払い</text>"]);
}

#[test]
fn the_inbox_finds_what_a_row_shows() {
    let (site, fin) = (expenses(""), caller("fin"));
    let runs = [("Messe", "4800.5"), ("Kunde", "375.38")].map(|(purpose, amount)| request(&site, purpose, amount));
    for (search, expected) in [
        ("4.800%2C50", [true, false]),
        ("375%2C38+%E2%82%AC", [false, true]),
        ("reisekosten-abrechnung", [true, true]),
        ("belege+kunde", [false, true]),
        ("belege+urlaub", [false, false]),
    ] {
        let page = site.page_in(&fin, "de-DE,de;q=0.9", &format!("/?q={search}"));
        assert_eq!(runs.each_ref().map(|run| page.contains(&format!("/runs/{run}/items/"))), expected, "{search}");
    }
}

#[test]
fn escalations_have_the_titles_of_their_bindings() {
    let site = expenses("access: { owners: [kim@example.com] }");
    let run = request(&site, "Messe", "1");
    decide(&site, &site.item(&run), "approved");
    site.work(&run, "zahlung", "escalate", r#""note":"Kein Konto.""#);
    for path in ["/escalations", "/stuck"] {
        assert_has(&site.page(&caller("kim"), path), &["Reisekosten-Abrechnung, 支払い"]);
    }
}

#[test]
fn a_payment_that_was_possibly_done_twice_is_flagged() {
    let (site, fin) = (expenses("access: { owners: [kim@example.com] }"), caller("fin"));
    let [twice, once] = ["Messe", "Kunde"].map(|purpose| request(&site, purpose, "1"));
    for run in [&twice, &once] {
        decide(&site, &site.item(run), "approved");
    }
    site.server.ok("a2", "claim", &format!(r#"{{"runId":"{twice}","stepId":"zahlung","requestId":"lost"}}"#));
    site.server.advance(60);
    for run in [&twice, &once] {
        site.work(run, "zahlung", "submit", r#""output":{},"summary":"Bezahlt.""#);
    }
    assert_eq!(site.page(&fin, "/runs?state=ended").matches("Possibly done twice: 支払い").count(), 1);
    assert_has(&site.page(&fin, &format!("/runs/{twice}")), &["Possibly done twice: 支払い"]);
    assert_has(&site.page(&fin, "/runs.csv?state=ended"), &["possibly_done_twice", ",zahlung"]);
    let notices = site.notices();
    let told: Vec<_> = notices
        .iter()
        .filter(|notice| notice.kind == "possibly_twice")
        .map(|notice| (notice.run.to_string(), &notice.people[..]))
        .collect();
    assert_eq!(told, [(twice.clone(), &["kim@example.com".to_owned()][..])]);

    let (olga, run) = (quorate_service::operations::Operator::new(&Arc::new(caller("olga"))).unwrap(), twice.as_str());
    let erasure = quorate_model::admin::EraseRunRequest { reason: "Auf Antrag".to_owned(), dry_run: false };
    let id = quorate_proto::catalog::ChangeId { request: [1; 16], body: [1; 16] };
    assert_eq!(count_rows(&site, Tag::FollowUp), 1);
    wait(crate::test_support::admin::operations(&site.server.api).erase_run(&olga, id, run, erasure)).unwrap();
    assert_eq!(count_rows(&site, Tag::FollowUp), 0);
}

#[test]
fn a_pdf_opens_in_a_frame_of_this_server_only() {
    let site = Site::new(None);
    site.server.publish(SUPPLIER);
    let run = site.start("supplier-onboarding", r#"{"vendorName":"Northwind","amount":1}"#);
    let file = site.upload("report.pdf", "application/pdf", "PHNjcmlwdD4=");
    site.work(&run, "check_vendor", "submit", &format!(r#"{CLEARED},"evidence":[{{"kind":"file","ref":"{file}"}}]"#));
    let address = format!("/runs/{run}/files/{file}");
    assert_has(&site.page(&caller("fin"), &site.item(&run)), &[&format!("<iframe class=\"preview\" src=\"{address}#")]);
    let headers = site.get(&caller("fin"), &address).headers;
    let names = [
        header::CONTENT_TYPE,
        header::X_CONTENT_TYPE_OPTIONS,
        header::CONTENT_DISPOSITION,
        header::CONTENT_SECURITY_POLICY,
    ];
    let expected =
        ["application/pdf", "nosniff", "inline", "default-src 'none'; object-src 'self'; frame-ancestors 'self'"];
    assert_eq!(names.map(|name| headers[name].to_str().unwrap()), expected);
}
