//! A return means "judge again". It waives only the limits that name the person.

use quorate_proto::Caller;
use quorate_proto::question::Answer;

use super::effects::{GOODS, start};
use super::scenes::{begins, member};
use super::ways::Way;
use crate::api::tests::action_limits::{Payouts, assert_has};
use crate::api::tests::action_record::Record;
use crate::api::tests::call_list::entries;
use crate::api::tests::server::{TestServer, at, caller, text};

const PROTECTED: &str = "protected: true\naccess: { owners: [kim@example.com] }";

fn hard_limit(at_most: u32) -> String {
    format!("limits: {{ daily: {{ sum: /amount, at_most: {at_most}, per: 1d, when_full: refuse }} }}")
}

fn of_group(name: &str, group: &str) -> Caller {
    Caller { groups: [group.to_owned()].into(), ..caller(name) }
}

#[test]
fn a_call_that_a_hard_limit_has_stopped_is_paid_once_there_is_room() {
    let server = TestServer::new();
    let mut payouts = Payouts::new(&server, &hard_limit(100));
    assert_eq!(payouts.pay(r#""amount":60"#), "begins");
    let run = payouts.via("pay", r#""amount":50"#);
    assert_has(&run.attempt("done"), "Nobody may let a call go past");
    let offer = run.offer(&caller("olga"));
    assert!(offer.has(Answer::Return) && offer.checks_again);
    run.answer(&caller("olga"), Way::Return).unwrap();
    assert_has(&run.attempt("done"), "60 are used");

    server.advance(2 * 24 * 60);
    run.answer(&caller("olga"), Way::Return).unwrap();
    assert_eq!(run.attempt("done"), "begins");
    assert!(!run.journal().contains("allowedBy"));
}

#[test]
fn one_person_has_a_protected_call_checked_again() {
    let server = TestServer::new();
    let run = start(&server, &format!(", {}", hard_limit(100)), PROTECTED);
    run.get_approved(&[GOODS]);
    run.attempt("done");
    assert!(run.answer(&member("mira"), Way::Return).is_err());
    run.answer(&caller("olga"), Way::Return).unwrap();
    assert_has(&run.attempt("done"), "the limit daily");
    Record::of(&run);
}

#[test]
fn two_limits_of_different_groups_need_people_of_both() {
    let limit = |group| format!("{{ at_most: 0, per: 1d, allowed_by: group:{group} }}");
    let limits = format!(", limits: {{ a: {}, b: {} }}", limit("g_a"), limit("g_b"));
    for (rules, people) in [("", &["1"][..]), (PROTECTED, &["1", "2"])] {
        let server = TestServer::new();
        let run = start(&server, &limits, rules);
        run.get_approved(&[GOODS]);
        for group in ["a", "b"] {
            assert_has(&run.attempt("done"), &format!("The limit {group} allows"));
            for person in people {
                run.answer(&of_group(&format!("head-{group}{person}"), &format!("g_{group}")), Way::Return).unwrap();
            }
        }
        assert!(begins(&run));
        let entry = entries(&server).into_iter().rfind(|entry| text(entry, "what") == "call_begun").unwrap();
        let heads = ["a", "b"].iter().flat_map(|group| people.iter().map(move |it| format!(r#""head-{group}{it}""#)));
        let expected = format!(r#"["fin",{}]"#, heads.collect::<Vec<_>>().join(","));
        assert_eq!(at(&entry, "approvedBy").unwrap().to_string(), expected);
        Record::of(&run);
    }
}

#[test]
fn the_first_of_two_people_counts_only_for_her_own_limit() {
    let limit = |group| format!("{{ at_most: 0, per: 1d, allowed_by: group:{group} }}");
    let server = TestServer::new();
    let run = start(&server, &format!(", limits: {{ a: {}, b: {} }}", limit("g_a"), limit("g_b")), PROTECTED);
    run.get_approved(&[GOODS]);
    run.attempt("done");
    run.answer(&of_group("ines", "g_a"), Way::Return).unwrap();
    let of_both = Caller { groups: ["g_a".to_owned(), "g_b".to_owned()].into(), ..caller("jon") };
    run.answer(&of_both, Way::Return).unwrap();
    let note = run.attempt("done");
    assert!(note.contains("The limit b allows") && !note.contains("The limit a allows"), "{note}");
}

#[test]
fn a_stopped_call_takes_no_room() {
    let server = TestServer::new();
    let limits = "limits: { invoice: { once_for: /invoice }, daily: { sum: /amount, at_most: 100, per: 1d, when_full: refuse } }";
    let mut payouts = Payouts::new(&server, limits);
    assert_eq!(payouts.pay(r#""amount":90,"invoice":7"#), "begins");
    server.advance(2 * 24 * 60);
    assert_has(&payouts.pay(r#""amount":90,"invoice":7"#), "the limit invoice");
    assert_eq!(payouts.pay(r#""amount":60,"invoice":8"#), "begins");
}

#[test]
fn a_payment_by_hand_names_the_limit_that_had_stopped_it() {
    let server = TestServer::new();
    let run = Payouts::new(&server, &hard_limit(20)).via("pay", r#""amount":45"#);
    run.attempt("done");
    run.answer(&caller("olga"), Way::ExecutedByHand).unwrap();
    let entry = entries(&server).into_iter().find(|entry| text(entry, "what") == "call_made_by_hand").unwrap();
    assert_eq!(at(&entry, "rule.stoppedBy").unwrap().to_string(), r#"["daily"]"#);
}
