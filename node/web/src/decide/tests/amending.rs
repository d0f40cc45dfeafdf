//! An approver leaves out actions, or corrects one, on her page.

use super::actions::{PROCESS, Payouts, arguments, between};
use super::people::assert_has;
use super::site::{Answer, finance};
use super::*;

const RULE: &str = r#"actions:
  bank/pay:
    proposed_in: assess
    made_in: pay
    amount: { at: /amount, currency: EUR, minor_units: true }
    success: { text: { not_equals: declined } }
    approvals: { ok: {} }
    require: { /amount: { at_most: { EUR: 500 } } }
    headline: "Pay {/amount}"
    correctable: [/amount]"#;
const ONE: &[&str] = &[r#"{"amount":4800}"#];
const THREE: &[&str] =
    &[r#"{"amount":100}"#, r#"{"amount":200}"#, r#"{"amount":300,"after":{"$result":{"action":2,"pointer":"/id"}}}"#];
const TO_FORTY: &[(&str, &str)] = &[("correct", "1/amount"), ("new.1/amount", "40,00")];
const ONLY_FIRST: &[(&str, &str)] = &[("decision", "ticked"), ("action", "1")];

/// The page of the run's open item, as somebody has it in a tab.
struct Tab<'a> {
    site: &'a Site,
    person: &'a str,
    path: String,
    html: String,
}

impl<'a> Tab<'a> {
    fn open(payouts: &'a Payouts, run: &str, person: &'a str) -> Self {
        let path = payouts.0.item(run);
        Self { site: &payouts.0, person, html: payouts.0.page(&finance(person), &path), path }
    }

    #[track_caller]
    fn send(&self, changes: &[(&str, &str)], status: StatusCode) -> Answer {
        let answer = self.site.submit(&finance(self.person), &self.path, &self.html, changes, &[]);
        assert_eq!(answer.status, status, "{}", answer.html());
        answer
    }

    /// Returns the page that opens next.
    #[track_caller]
    fn follow(&self, changes: &[(&str, &str)]) -> String {
        self.site.page(&finance(self.person), self.send(changes, StatusCode::SEE_OTHER).location())
    }
}

/// The numbers of the actions that the paying agent gets.
fn to_execute(payouts: &Payouts, run: &str) -> Vec<String> {
    let claim = payouts.call("claim", &format!(r#""runId":"{run}","stepId":"pay""#));
    let execute = at(&claim, "extensions.tools.actions.make").unwrap().as_array().unwrap();
    execute.iter().map(|open| at(open, "action").unwrap().to_string()).collect()
}

fn ticks(html: &str) -> Vec<String> {
    crate::browser::controls(html).into_iter().filter(|(name, _)| name == "action").map(|(_, value)| value).collect()
}

#[test]
fn only_the_ticks_decide_and_the_page_says_so() {
    let payouts = Payouts::new(RULE);
    let run = payouts.waiting("A", THREE, "{}");
    let tab = Tab::open(&payouts, &run, "fin");
    assert_has(&tab.html, &["Only the ticks decide what is executed."]);
    let broken = tab.send(&[("decision", "ticked"), ("action", "3")], StatusCode::UNPROCESSABLE_ENTITY).html();
    assert_has(&broken, &["Action 3 needs action 2."]);
    assert_eq!(ticks(&broken), ["3"]);
    for _double_click in 0..2 {
        assert_has(&tab.follow(ONLY_FIRST), &["You approved"]);
    }
    assert_has(&tab.send(&[("decision", "ticked")], StatusCode::CONFLICT).html(), &["decided this already"]);
    assert_eq!(to_execute(&payouts, &run), ["1"]);
}

#[test]
fn a_form_without_ticks_approves_all_unless_its_button_has_counted_them() {
    let payouts = Payouts::new(RULE);
    let run = payouts.waiting("A", THREE, "{}");
    let mut tab = Tab::open(&payouts, &run, "fin");
    tab.html = tab.html.replace(" checked>", ">");
    assert_has(&tab.send(&[("decision", "ticked")], StatusCode::UNPROCESSABLE_ENTITY).html(), &["Tick an action"]);
    tab.follow(&[("decision", "approved")]);
    assert_eq!(to_execute(&payouts, &run), ["1", "2", "3"]);
}

#[test]
fn a_correction_leads_her_and_a_racing_approver_to_the_new_item() {
    let payouts = Payouts::new(RULE);
    let run = payouts.waiting("A", ONE, "{}");
    let [tab, late] = ["fin", "max"].map(|person| Tab::open(&payouts, &run, person));
    for typed in ["", "forty", "-1", "40.0001", "501"] {
        let changes = [("correct", "1/amount"), ("new.1/amount", typed)];
        let refused = tab.send(&changes, StatusCode::UNPROCESSABLE_ENTITY).html();
        assert_has(&refused, &["<title>Pay €48.00", r##"href="#correction""##, r#"id="correction""#]);
        assert_eq!(Site::control(&refused, "new.1/amount"), typed);
    }
    for _double_click in 0..2 {
        assert_has(&tab.follow(TO_FORTY), &["<title>Pay €40.00", "It is not approved yet", "Back to €48.00"]);
    }
    let link = format!(r#"href="{}">See what is proposed now"#, payouts.0.item(&run));
    let told = late.send(&[("decision", "approved")], StatusCode::CONFLICT).html();
    assert_has(&told, &["has changed this proposal", "it did not count", &link]);
    assert_has(&payouts.page(&tab.path), &[&link]);

    let restored = Tab::open(&payouts, &run, "fin").follow(&[("restore", "2/amount")]);
    assert_eq!(arguments(&restored), ["/amount=€48.00"]);
}

#[test]
fn her_ticks_outlast_a_correction() {
    let payouts = Payouts::new(RULE);
    let tab = Tab::open(&payouts, &payouts.waiting("A", THREE, "{}"), "fin");
    let editing = Tab { html: tab.send(&[("show", "2/amount"), ("action", "2")], StatusCode::OK).html(), ..tab };
    assert_eq!(Site::control(&editing.html, "new.2/amount"), "2.00");
    assert_eq!(ticks(&editing.follow(&[("correct", "2/amount"), ("new.2/amount", "1.50")])), ["4"]);
}

#[test]
fn she_is_told_who_approves_a_changed_proposal_first() {
    let site = Site::new(None);
    let first = "  - { id: lead, approve: Fine?, person: finance-approver }\n  - { id: ok,";
    site.server.publish(&PROCESS.replace("  - { id: ok,", first));
    site.bind("payout", &RULE.replace("{ ok: {} }", "{ lead: {}, ok: {} }"));
    let payouts = Payouts(site);
    for (changes, act) in [(TO_FORTY, "You corrected an action of"), (ONLY_FIRST, "You left out actions of")] {
        let run = payouts.waiting("A", THREE, "{}");
        let lead = Tab::open(&payouts, &run, "max");
        assert_has(&lead.html, &["Nothing runs yet. Next to approve:"]);
        lead.follow(&[("decision", "ticked")]);
        let tab = Tab::open(&payouts, &run, "fin");
        assert_has(&tab.html, &["“Lead” must approve again. Then it comes back to you.", ">Keep<"]);
        assert_has(&tab.follow(changes), &[act, "Next to approve: Lead"]);
    }
}

#[test]
fn the_reason_of_a_rejection_is_needed_and_is_no_note_of_an_approval() {
    let payouts = Payouts::new(RULE);
    let run = payouts.waiting("A", ONE, "{}");
    let tab = Tab::open(&payouts, &run, "fin");
    let refused = tab.send(&[("decision", "rejected")], StatusCode::UNPROCESSABLE_ENTITY).html();
    assert_has(&refused, &[r##"href="#why""##, r#"class="reject" name="answer" open"#]);
    Tab { html: refused, ..tab }.follow(&[("decision", "approved"), ("why", "Too much."), ("note", "Fine.")]);
    assert_eq!(text(&payouts.0.run(&run), "data.steps.ok.note"), "Fine.");
}

#[test]
fn the_decisions_of_a_run_name_only_the_actions_that_were_approved() {
    for (proposals, change, approved, not_approved) in
        [(THREE, ONLY_FIRST, "Pay €1.00", "Pay €2.00"), (ONE, TO_FORTY, "Pay €40.00", "Pay €48.00")]
    {
        let payouts = Payouts::new(RULE);
        let run = payouts.waiting("A", proposals, "{}");
        Tab::open(&payouts, &run, "fin").follow(&[change, &[("note", "Too much.")]].concat());
        if change == TO_FORTY {
            payouts.send(&run, &payouts.item(&run), "approved");
        }
        let page = payouts.page(&format!("/runs/{run}"));
        let decisions = between(&page, r#"id="decisions""#, "</section>");
        assert!(decisions.contains(&format!("Approved: {approved}")), "{decisions}");
        assert!(!decisions.contains(not_approved), "{decisions}");
    }
}
