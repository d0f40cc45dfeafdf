//! The pages of a process, of its rules and of a run begin with what their readers ask first.

use super::actions::{Payouts, assert_order, between};
use super::*;

const POLICY: &str = "four_eyes: { ok: { requester: true } }
gates: { book: [{ needs: ok, if: { inputs.amount: { above: 40 } } }] }
actions:
  bank/pay:
    made_in: pay
    amount: { at: /amount, currency: EUR, minor_units: true }
    success: { text: { not_equals: declined } }
    approvals: { ok: { above: { EUR: 10 } } }
    require: { /amount: { at_most: { EUR: 500 } } }
    calls: 2
    limits: { day: { at_most: { EUR: 2000 }, per: 1d } }
    headline: 'Pay {/amount}'";

#[test]
fn an_owner_reads_approvers_and_amounts_before_the_map_and_the_rights() {
    let payouts = Payouts::new(POLICY);
    let sheet = [
        "What it may do",
        "bank/pay",
        "Ok (Finance approver) if the total amount is above <strong>€10.00</strong>.",
        "Only if",
        "at most <strong>€500.00</strong>",
        "and the run has at most <strong>2</strong> calls",
        "Limit “day”",
        "<strong>€2,000.00</strong>",
    ];
    let process = payouts.0.page_in(&caller("olga"), "en", "/processes/payout");
    let approvers = ["Finance approver</strong>", "Book needs Ok if", "The requester cannot decide Ok."];
    assert_order(
        &process,
        &[&sheet[..], &approvers, &["€0.00 of €2,000.00 used", "g_finance", r#"id="map""#]].concat(),
    );
    let rules = payouts.0.page_in(&caller("olga"), "en", "/processes/payout/rules");
    assert_order(&rules, &[&sheet[..], &["<details>", "Approvers read", "Gates", "Four eyes", "Rights"]].concat());

    let of_others = payouts.page("/processes/payout");
    assert_order(&of_others, &["Who approves", "Finance approver</strong>", "g_finance", r#"id="map""#]);
    assert_order(
        &of_others,
        &["Who approves", "Pay needs Ok if the total amount is above <strong>€10.00", "Who does what"],
    );
    assert!(!process.contains("no fixed maximum") && !process.contains("their own run"), "{process}");
    assert!(!process.contains("no limit across runs"), "{process}");
    assert!(["€500.00", "€2,000.00", "cannot decide"].iter().all(|rule| !of_others.contains(rule)), "{of_others}");
}

#[test]
fn a_tool_without_a_maximum_says_so() {
    let payouts = Payouts::new("actions: { bank/pay: { made_in: pay } }");
    assert_order(&payouts.0.page(&caller("olga"), "/processes/payout"), &["bank/pay", "No rule limits the amount"]);
}

#[test]
fn only_those_who_read_the_rules_learn_of_missing_safeguards() {
    let payouts = Payouts(Site::new(None));
    let review = "steps:\n  - { id: review, agent: Review it., output: { payable: number } }\n";
    payouts.0.server.publish(&super::actions::PROCESS.replace("steps:\n", review));
    payouts.0.bind(
        "payout",
        "units: { amount: EUR, payable: EUR }
four_eyes: { ok: { requester: false } }
actions: { bank/pay: { proposed_in: assess, made_in: pay, amount: { at: /amount, currency: EUR }, correctable: [/amount],
  success: { text: { not_equals: declined } },
  approvals: { ok: { above: { EUR: 10 } } }, require: { /amount: { at_most: { path: steps.review.output.payable } } } } }",
    );
    let missing = [
        "no fixed maximum. An agent sets the Payable in Review.",
        "no limit across runs",
        "Requesters can approve their own run in Ok,",
    ];
    let process = payouts.0.page(&caller("olga"), "/processes/payout");
    let approvers = ["Open runs", "Every run goes through Ok before this step.", "nobody approves the call itself"];
    assert_order(&process, &[&approvers[..], &missing].concat());
    let rules = payouts.0.page(&caller("olga"), "/processes/payout/rules");
    assert_order(&rules, &[&missing[..], &["The rules were last saved"]].concat());

    let of_others = payouts.page("/processes/payout");
    assert_order(&of_others, &["Who approves", "The approver can correct “amount”"]);
    assert!(missing.iter().all(|text| !of_others.contains(text)), "{of_others}");
}

#[test]
fn the_head_of_a_run_adds_up_only_the_executed_actions() {
    let payouts = Payouts::new(super::actions::ONE_AMOUNT);
    let calls = [10_000, 2000, 300].map(|cents| format!(r#"{{"amount":{cents}}}"#));
    let run = payouts.waiting("A", &calls, "{}");
    payouts.send(&run, &payouts.item(&run), "approved");
    let token = payouts.claim(&run, "pay");
    let execute = |action: u32, outcome: &str| {
        let begun = payouts.call("quorate_begin_action", &format!(r#"{token},"action":{action}"#));
        let call = at(&begun, "call").unwrap();
        payouts.call("quorate_end_call", &format!(r#"{token},"call":{call},"outcome":"{outcome}","result":"R""#));
    };
    let page = || payouts.page(&format!("/runs/{run}"));
    let summary = || between(&page(), r#"id="executed""#, "</p>").to_owned();
    assert!(!page().contains(r#"id="executed""#));

    execute(1, "done");
    assert_order(&summary(), &["€100.00", "See 2 more"]);
    execute(2, "done");
    execute(3, "failed");
    assert_order(&summary(), &["2 actions, €120.00", "See 1 more"]);
    assert_order(&page(), &[r#"id="executed""#, "What was asked"]);
}

#[test]
fn the_head_of_a_run_names_who_has_ended_it_with_a_note() {
    let site = Site::new(None);
    site.server.publish(&super::actions::PROCESS.replace(", on_reject: assess", ""));
    let payouts = Payouts(site);
    let waiting = |invoice| payouts.waiting::<&str>(invoice, &[], "{}");
    let (rejected, cancelled) = (waiting("A"), waiting("B"));
    let page = |run: &str| payouts.page(&format!("/runs/{run}"));
    assert!(!page(&rejected).contains(r#"id="ending""#));

    payouts.send(&rejected, &payouts.item(&rejected), "rejected");
    payouts.0.server.ok("olga", "cancel", &format!(r#"{{"runId":"{cancelled}","reason":"Twice.","requestId":"c"}}"#));
    for (run, ending) in [(rejected, ["Ended by fin", "No."]), (cancelled, ["Ended by olga", "Twice."])] {
        assert_order(between(&page(&run), r#"id="ending""#, "</blockquote>"), &ending);
    }
}

#[test]
fn a_run_shows_what_was_asked_decided_and_done_before_its_bookkeeping() {
    let payouts = Payouts::new(POLICY);
    let run = payouts.waiting("A", &[r#"{"amount":4800}"#], "{}");
    payouts.send(&run, &payouts.item(&run), "rejected");
    let token = payouts.claim(&run, "assess");
    let propose = |amount| format!(r#"{token},"tool":"bank/pay","arguments":{{"amount":{amount}}},"try":1"#);
    assert!(at(&payouts.answer("quorate_begin_call", &propose(480_000)), "error").is_some());
    payouts.call("quorate_begin_call", &propose(4000));
    payouts.call("submit", &format!(r#"{token},"output":{{}},"summary":"Less.""#));
    payouts.send(&run, &payouts.item(&run), "approved");
    let token = payouts.claim(&run, "pay");
    let begun = payouts.call("quorate_begin_action", &format!(r#"{token},"action":2"#));
    let path = format!("/runs/{run}");
    assert!(!payouts.page(&path).contains("Executed: "), "the call has no outcome yet");
    assert!(!payouts.page(&path).contains("exactly as approved"));
    let call = at(&begun, "call").unwrap();
    payouts.call("quorate_end_call", &format!(r#"{token},"call":{call},"outcome":"done","result":"R-1""#));

    let page = payouts.page(&path);
    assert_order(
        &page,
        &[
            "/processes/payout?version=1",
            "What was asked",
            r#"id="decisions""#,
            r#"id="actions""#,
            r#"id="timeline""#,
            "Map of the run",
        ],
    );
    let decisions = between(&page, r#"id="decisions""#, "</section>");
    assert_order(decisions, &[": rejected by", "No.", "Refused call", "€4,800.00", ": approved by"]);
    assert_order(
        decisions,
        &["Rejected: Pay €48.00", "Assigned to: Finance approver", "Approved: Pay €40.00", "exactly as approved"],
    );
    assert!(!decisions.contains("Next: ") && !decisions.contains("Less."), "{decisions}");
    let timeline = between(&page, r#"id="timeline""#, "</section>");
    let shown: String = timeline.lines().filter(|line| !line.contains("bookkeeping")).collect();
    assert_order(&shown, &["Executed: Pay €40.00 (", "Refused call", "Proposed: Pay €40.00", "Proposed: Pay €48.00"]);
    for folded in ["with amount 4000", "with amount 480000", "Claimed: ", "Next: "] {
        assert!(timeline.contains(folded) && !shown.contains(folded), "{folded}: {timeline}");
    }
    assert_order(&payouts.page(&format!("{path}?print=1")), &[" open><summary>Show all details"]);
}
