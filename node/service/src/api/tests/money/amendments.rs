//! Approvers leave out and correct actions. The judge is what the tool gets.

use agentprocess::json::Value;
use quorate_proto::shard::{Decide, Decision, WriteAction};

use super::{BEGINS, CENTS, Company, TIERS, bindings, money};
use crate::api::tests::action_limits::assert_has;
use crate::api::tests::action_record::Record;
use crate::api::tests::questions::new_change;
use crate::api::tests::server::{TestGroups, TestServer, at, caller, text, wait};
use crate::api::tests::tool_calls::{Refund, refusal};

pub(super) fn rule(more: &str) -> String {
    format!("{CENTS}, {TIERS}, correctable: [/amount], {more}")
}

pub(super) fn euros(amount: u32) -> String {
    money(amount * 100, "eur")
}

fn after(action: u32) -> String {
    format!(r#"{{"amount":100,"currency":"eur","of":{{"$result":{{"action":{action},"pointer":"/id"}}}}}}"#)
}

pub(super) fn correct(action: u32, pointer: &str, value: &str) -> Decision {
    Decision::Corrected { action, pointer: pointer.to_owned(), value: value.to_owned(), note: "Less.".to_owned() }
}

pub(super) fn leave_out(actions: &[u32]) -> Decision {
    Decision::LeftOut { actions: actions.to_vec(), note: "Not these.".to_owned() }
}

pub(super) const APPROVE: Decision = Decision::Approved { note: None };

impl<G: TestGroups> Refund<'_, G> {
    /// Returns why it is refused.
    pub(super) fn act(&self, who: &str, action: WriteAction) -> String {
        let person = super::treasurer(who);
        let reply = wait(self.server.api.repair_with_reply(&person, new_change(), self.run.parse().unwrap(), action));
        self.server.groups.check();
        reply.err().map_or_default(|refusal| refusal.message)
    }

    pub(super) fn send_for(&self, item: &Value, who: &str, decision: Decision) -> String {
        let [work_item, snapshot] = ["id", "snapshot"].map(|field| text(item, field));
        let decide = Decide { run: self.run.parse().unwrap(), work_item, snapshot, decision };
        self.act(who, WriteAction::Decide(Box::new(decide)))
    }

    pub(super) fn refusal_of(&self, who: &str, decision: Decision) -> String {
        self.send_for(&self.item(), who, decision)
    }

    #[track_caller]
    pub(super) fn give(&self, who: &str, decision: Decision) {
        assert_eq!(self.refusal_of(who, decision), "");
    }

    /// Makes all actions, and returns the arguments that the tool has got.
    pub(super) fn ledger(&self) -> Vec<String> {
        let claim = self.claim("pay");
        let is_described = at(&claim, "extensions.tools.actions.definitions.shop/refund").is_some();
        let schema = if is_described { "same:s1" } else { "s1" };
        let mut ledger = Vec::new();
        for entry in at(&claim, "extensions.tools.actions.make").and_then(Value::as_array).unwrap() {
            let action = at(entry, "action").unwrap();
            let begun = self.with(&claim, "quorate_begin_action", &format!(r#""action":{action},"schema":"{schema}""#));
            let call = at(&begun, "data.call").unwrap_or_else(|| panic!("{begun}"));
            self.with(&claim, "quorate_end_call", &format!(r#""call":{call},"outcome":"done","result":"id: P{call}""#));
            ledger.push(at(&begun, "data.arguments").unwrap().to_string());
        }
        assert_eq!(refusal(&self.submit(&claim, "{}")), "");
        ledger
    }
}

pub(super) fn write_samples<G: TestGroups>(company: &mut Company<'_, G>) {
    let show = "show: { /pin: { kind: secret }, /to: { name: { from: inputs, id: id, text: name } } }";
    let require = "require: { /currency: { equals: EUR } }";
    company.bindings = bindings(&rule(&format!("headline: 'Pay {{/amount}}', {show}, {require}")));
    let run = company.start();
    let claim = run.claim("assess");
    run.propose_with(&claim, &money(1, "usd"), r#""try":1,"schema":"s1","definition":{"title":"Refund"}"#);
    run.propose(&claim, &euros(12_000));
    run.propose(&claim, r#"{"amount":100,"currency":"eur","to":"Acme","pin":"4711"}"#);
    assert_eq!(run.route(&claim, "director"), "");
    run.give("kim", leave_out(&[2]));
    run.give("lee", correct(1, "/amount", "4000"));
}

#[test]
fn left_out_actions_and_their_dependants_are_never_made() {
    let server = TestServer::new();
    let run = Company::new(&server, &rule("")).start();
    run.assess(&[euros(101), euros(2), after(2), after(3), euros(5)], "ok");
    assert_eq!(run.shown().actions[2].needs, [2]);
    for (actions, why) in [(&[][..], "Name an action"), (&[9], "no action 9"), (&[1, 2, 5], "Reject instead")] {
        assert_has(&run.refusal_of("kim", leave_out(actions)), why);
    }
    run.give("kim", leave_out(&[2]));
    let claim = run.claim("pay");
    assert_has(&run.begin_action(&claim, 2).to_string(), "has no action 2");
    let told = at(&claim, "extensions.tools.actions.decisions").unwrap().to_string();
    for part in ["left_out", "Not these.", "kim", &euros(2), &after(3)] {
        assert_has(&told, part);
    }
    run.give_back(&claim);
    assert_eq!(run.ledger(), [euros(101), euros(5)]);
    Record::of(&run);
}

#[test]
fn a_correction_approves_nothing_and_beats_an_approval_of_the_old_page() {
    let server = TestServer::new();
    let run = Company::new(&server, &rule("")).start();
    run.assess(&[euros(480), after(1)], "ok");
    let old_page = run.item();
    assert_eq!(run.shown().actions[0].correctable, ["/amount"]);
    run.give("kim", correct(1, "/amount", "4000"));
    assert_has(&run.send_for(&old_page, "lee", APPROVE), "is decided");
    assert_has(&text(&run.item(), "text"), "€40.00");
    let shown = run.shown();
    let corrected = &shown.actions[0].corrected[0];
    assert_eq!(corrected.from.as_ref().unwrap().to_string(), "48000");
    assert_eq!(corrected.by, caller("kim").id);
    assert!(!shown.reasons.is_empty(), "below its threshold, it still needs the approval");
    run.give("lee", APPROVE);
    assert_eq!(run.ledger(), [&euros(40), r#"{"amount":100,"currency":"eur","of":"P1"}"#]);
    Record::of(&run);
}

#[test]
fn a_correction_can_be_taken_back_and_can_equal_another_action() {
    let server = TestServer::new();
    let run = Company::new(&server, &rule("")).start();
    run.assess(&[euros(480), euros(40)], "ok");
    run.give("kim", correct(1, "/amount", "100"));
    run.give("kim", correct(3, "/amount", "48000"));
    assert!(run.shown().actions[0].corrected.is_empty());
    run.give("kim", correct(1, "/amount", "4000"));
    run.give("kim", APPROVE);
    assert_eq!(run.ledger(), [euros(40), euros(40)]);
    Record::of(&run);
}

#[test]
fn a_corrected_value_is_judged_like_a_proposal() {
    let server = TestServer::new();
    let run = Company::new(&server, &rule("require: { /amount: { at_most: { EUR: 20000 } } }")).start();
    run.assess(&[euros(480), euros(1)], "ok");
    let page = run.item();
    for (pointer, value, why) in [
        ("/amount", "2000000", "the total amount is at most €20,000.00"),
        ("/amount", "1000000", "also needs the approval director"),
        ("/amount", "-1", "The amount"),
        ("/amount", "40.5", "minor units"),
        ("/amount", "40,00", "Enter a number"),
        ("/amount", "48000", "already"),
        ("/currency", "jpy", "does not let you"),
        ("", "{}", "does not let you"),
    ] {
        assert_has(&run.refusal_of("kim", correct(1, pointer, value)), why);
        assert_eq!(run.item(), page);
    }
}

#[test]
fn a_limit_counts_the_corrected_value() {
    let server = TestServer::new();
    let mut company = Company::new(&server, &rule("limits: { day: { at_most: { EUR: 500 }, per: 1d } }"));
    let run = company.at("ok", &euros(900));
    run.give("kim", correct(1, "/amount", "45000"));
    run.give("kim", APPROVE);
    assert_eq!(run.ledger(), [euros(450)]);
    assert_eq!(company.pay(&euros(50)), BEGINS);
    assert_has(&company.pay(&euros(1)), "€500.00 are used");
}

#[test]
fn an_earlier_tier_approves_each_amendment_again() {
    let corrected = (correct(1, "/amount", "1100000"), vec![euros(11_000), euros(1)]);
    for (amendment, paid) in [corrected, (leave_out(&[2]), vec![euros(12_000)])] {
        let server = TestServer::new();
        let run = Company::new(&server, &rule("")).start();
        run.assess(&[euros(12_000), euros(1)], "director");
        run.give("kim", APPROVE);
        assert_eq!(run.shown().returns_to, ["director"]);
        run.give("lee", amendment);
        for (who, asked) in [("kim", "Pay so much?"), ("lee", "Pay it?")] {
            assert_has(&text(&run.item(), "text"), asked);
            assert_eq!(run.shown().actions.iter().map(|it| it.arguments.to_string()).collect::<Vec<_>>(), paid);
            run.give(who, APPROVE);
        }
        assert_eq!(run.ledger(), paid);
        Record::of(&run);
    }
}

#[test]
fn a_correction_needs_both_the_shown_and_the_present_rule() {
    let plain = format!("{CENTS}, {TIERS}");
    for (shown, present) in [(&plain, &rule("")), (&rule(""), &plain)] {
        let server = TestServer::new();
        let run = Company::new(&server, shown).at("ok", &euros(480));
        run.bind(&bindings(present));
        assert_has(&run.refusal_of("kim", correct(1, "/amount", "1")), "no action that you can correct");
    }
}

#[test]
fn a_taken_item_stays_hers_and_can_still_be_released() {
    let server = TestServer::new();
    let run = Company::new(&server, &rule("")).at("ok", &euros(480));
    let item = || text(&run.item(), "id").parse().unwrap();
    assert_eq!(run.act("kim", WriteAction::TakeItem { item: item() }), "");
    run.give("kim", correct(1, "/amount", "4000"));
    assert_has(&run.refusal_of("lee", APPROVE), "assigned to");
    assert_eq!(run.act("kim", WriteAction::ReleaseItem { item: item() }), "");
    run.give("lee", APPROVE);
}

#[test]
fn after_a_rejection_the_agent_gets_the_calls_and_each_note() {
    let server = TestServer::new();
    let run = Company::new(&server, &rule("")).at("ok", &euros(480));
    run.give("kim", correct(1, "/amount", "4000"));
    run.give("lee", Decision::Rejected { note: "Wrong order.".to_owned() });
    let claim = run.claim("assess");
    let told = at(&claim, "extensions.tools.actions.decisions").and_then(Value::as_array).unwrap();
    for (decision, parts) in
        [(&told[0], ["corrected", "Less.", &euros(480)]), (&told[1], ["rejected", "Wrong order.", &euros(40)])]
    {
        for part in parts {
            assert_has(&decision.to_string(), part);
        }
    }
    run.propose(&claim, &euros(40));
    assert_has(&run.route(&claim, "pay"), "has decided");
    assert_eq!(run.route(&claim, "ok"), "");
    assert!(run.shown().actions[0].corrected.is_empty(), "it is the agent's value now");
}

#[test]
fn a_paid_correction_is_not_paid_again_with_the_agents_value() {
    let server = TestServer::new();
    let run = crate::api::tests::actions::start(&server, "correctable: [/amount]");
    run.assess(&[euros(48), after(1)], "ok");
    run.give("kim", correct(1, "/amount", "4000"));
    run.give("kim", APPROVE);
    assert_eq!(run.ledger().len(), 2);
    run.decide("fin", "rejected");
    let claim = run.claim("assess");
    let first = run.propose(&claim, &euros(48));
    run.propose(&claim, &after(u32::try_from(first).unwrap()));
    run.propose(&claim, &euros(7));
    assert_eq!(run.route(&claim, "ok"), "");
    run.give("kim", APPROVE);
    // The further payment could be the corrected one in other words.
    assert_has(&run.stopped_at(&run.claim("pay"), 5), "Action 3 was corrected and begun.");
    run.give("olga", Decision::Returned { note: "It is another one.".to_owned() });
    assert_eq!(run.ledger(), [euros(7)]);
    Record::of(&run);
}

#[test]
fn a_finished_action_can_be_proposed_again_without_the_corrected_one_that_it_refers_to() {
    let server = TestServer::new();
    let limit = "limits: { day: { sum: /amount, at_most: 500, per: 1d } }";
    let run = crate::api::tests::actions::start(&server, &format!("correctable: [/amount], {limit}"));
    run.assess(&[euros(48), after(1)], "ok");
    run.give("kim", correct(1, "/amount", "4000"));
    run.give("kim", APPROVE);
    run.stopped_at(&run.claim("pay"), 3);
    run.give("olga", Decision::Skipped { note: "Not today.".to_owned() });
    assert_has(&run.stopped_at(&run.claim("pay"), 4), "needs the result of action 3");
    run.give("olga", Decision::ExecutedByHand { reference: "T-1".to_owned() });
    assert!(run.ledger().is_empty());
    run.decide("fin", "rejected");
    let claim = run.claim("assess");
    assert_eq!([euros(48), after(1)].map(|call| run.propose(&claim, &call)), [1, 4]);
    assert_eq!(run.route(&claim, "ok"), "");
    run.give("kim", APPROVE);
    // The skipped payment does not go ahead with the agent's amount unless a person says so.
    run.stopped_at(&run.claim("pay"), 1);
    Record::of(&run);
}

#[test]
fn two_clusters_do_not_pay_two_corrections_of_one_proposal() {
    for values in [[Some("4000"), None], [None, Some("4000")], [Some("4000"), Some("4100")]] {
        let store = crate::api::tests::intent_records::Store::default();
        for (cluster, value) in ["old", "new"].into_iter().zip(values) {
            let server = store.cluster(cluster);
            let run = Company::new(&server, &rule("")).at("ok", &euros(480));
            if let Some(value) = value {
                run.give("kim", correct(1, "/amount", value));
            }
            run.give("kim", APPROVE);
            let answer = run.begin_action(&run.claim("pay"), if value.is_some() { 2 } else { 1 });
            assert!(at(&answer, if cluster == "old" { "data.call" } else { "data.escalated" }).is_some(), "{answer}");
        }
    }
}
