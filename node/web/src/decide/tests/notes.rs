//! People read the notes of earlier decisions.

use super::*;

const EXPENSE: &str = "---\nname: p\ndescription: Test.\nsteps:
  - { id: claim, agent: Claim it., next: manager }
  - { id: manager, person: finance-approver, approve: Is it needed?, next: budget, on_reject: claim }
  - { id: budget, person: finance-approver, approve: Is there money?, next: pay, on_reject: claim }
  - { id: pay, person: finance-approver, task: Pay it., next: done }
  - { id: done, finish: paid }\n---\n";

fn claimed(site: &Site) -> String {
    site.server.publish(EXPENSE);
    let run = site.start("p", "{}");
    site.work(&run, "claim", "submit", r#""output":{},"summary":"A hotel.""#);
    run
}

fn decide(site: &Site, run: &str, decision: &str, note: &str) {
    site.server.advance(5);
    let (path, fin) = (site.item(run), finance("fin"));
    let answer = site.submit(&fin, &path, &site.page(&fin, &path), &[("decision", decision), ("note", note)], &[]);
    assert_eq!(answer.status, StatusCode::SEE_OTHER, "{}", answer.html());
}

/// Each note is on the page of the open item once, before the inputs.
fn assert_shown(site: &Site, run: &str, notes: &[&str]) {
    let page = site.page(&finance("pia"), &site.item(run));
    let (open, _) = page.split_once(r#"id="inputs""#).unwrap();
    for note in notes {
        assert!(open.contains(note) && page.matches(note).count() == 1, "{note}\n{page}");
    }
}

#[test]
fn later_deciders_read_the_notes_of_all_approvals() {
    let site = Site::new(None);
    let run = claimed(&site);
    decide(&site, &run, "approved", "Only 450 EUR");
    assert_shown(&site, &run, &["Only 450 EUR"]);
    decide(&site, &run, "approved", "In <b>May");
    assert_shown(&site, &run, &["Only 450 EUR", "In &#60;b&#62;May"]);
}

#[test]
fn a_rejection_does_not_hide_the_note_of_an_earlier_one() {
    let site = Site::new(None);
    let run = claimed(&site);
    decide(&site, &run, "approved", "");
    for note in ["Too expensive", "Wrong city"] {
        decide(&site, &run, "rejected", note);
        site.server.advance(5);
        site.work(&run, "claim", "submit", r#""output":{},"summary":"Another hotel.""#);
    }
    assert_shown(&site, &run, &["Too expensive", "Wrong city"]);
}

#[test]
fn the_map_marks_only_the_rejection_that_has_ended_the_run() {
    let site = Site::new(None);
    site.server.publish(&EXPENSE.replace("next: pay, on_reject: claim", "next: pay"));
    let run = site.start("p", "{}");
    let page = || site.page(&finance("fin"), &format!("/runs/{run}"));
    let claim = || site.work(&run, "claim", "submit", r#""output":{},"summary":"A hotel.""#);
    claim();
    decide(&site, &run, "rejected", "Too expensive");
    claim();
    decide(&site, &run, "approved", "");
    assert!(!page().contains("is-failed"), "{}", page());
    decide(&site, &run, "rejected", "No money");
    assert!(page().contains("is-failed") && page().contains(">Not approved<"), "{}", page());
}

#[test]
fn a_person_who_comes_too_late_reads_the_note() {
    let site = Site::new(None);
    let run = claimed(&site);
    let path = site.item(&run);
    decide(&site, &run, "approved", "Only 450 EUR");
    let page = site.page(&finance("pia"), &path);
    assert!(page.contains("Only 450 EUR"), "{page}");
}
