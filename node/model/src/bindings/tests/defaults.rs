//! What a file gets, and what it must say, once its process makes calls.

use super::play::PAYMENT;
use super::*;

const ACTION: &str = "actions: { bank/pay: { approval: first } }";
const AGENTS: &str = "access: { agents: { '*': [agent:payer] } }";

fn written(file: &str) -> Result<BindingsFile, String> {
    read_as_written(PAYMENT, &BindingsFile::default(), file.as_bytes()).map(|(file, _)| file)
}

#[test]
fn each_kind_of_call_closes_a_process() {
    let plain = written("gates: { pay: [{ needs: first }] }").unwrap().bindings.rules;
    assert!(plain.access.readers.is_none() && plain.access.agents.is_empty() && !plain.second_person);
    for calls in [ACTION, "tools: { pay: { bank/pay: {} } }", "receipts: { pay: { approval: first } }"] {
        assert!(written(calls).unwrap_err().contains("name the agents"), "{calls}");
        let file = written(&format!("{calls}\n{AGENTS}")).unwrap();
        let rules = &file.bindings.rules;
        assert!(rules.access.readers == Some([].into()) && rules.second_person);
        assert_eq!(written(&file.to_yaml()).as_ref(), Ok(&file));
    }
}

#[test]
fn each_way_to_open_it_is_a_weaker_rule_and_is_exported() {
    let closed = written(&format!("{ACTION}\n{AGENTS}")).unwrap();
    for (opening, path) in [
        (AGENTS.replace("agents:", "readers: everybody, agents:"), "access.readers"),
        ("access: { readers: everybody, agents: { '*': everybody } }".to_owned(), "access.agents"),
        (format!("{AGENTS}\nsecond_person: false"), "second_person"),
        (format!("{AGENTS}\nfour_eyes: {{ first: {{ requester: false }} }}"), "four_eyes.first"),
    ] {
        let open = written(&format!("{ACTION}\n{opening}")).unwrap();
        assert!(weaker_rules(&closed, &open).iter().any(|line| line.starts_with(path)), "{opening}");
        assert_eq!(written(&open.to_yaml()).as_ref(), Ok(&open));
    }
}

#[test]
fn half_an_opening_is_refused() {
    for (rules, issue) in [
        ("access: { agents: { '*': everybody } }".to_owned(), "add readers: everybody"),
        ("access: { readers: everybody }".to_owned(), "name the agents"),
        ("access: { agents: { sort: [agent:sorter] } }".to_owned(), "access.agents.pay"),
        (
            format!("{AGENTS}\nfour_eyes: {{ second: {{ requester: false, approvers_of: [first] }} }}"),
            "the requester, too",
        ),
    ] {
        let issues = written(&format!("{ACTION}\n{rules}")).unwrap_err();
        assert!(issues.contains(issue), "{rules}: {issues}");
    }
}

#[test]
fn a_rule_about_money_must_say_what_success_is() {
    let rule = |fields: &str| written(&format!("{AGENTS}\nactions: {{ bank/pay: {{ approval: first, {fields} }} }}"));
    for money in ["amount: { at: /amount, currency: EUR }", "show: { /amount: { currency: EUR } }"] {
        assert!(rule(money).unwrap_err().contains("actions.bank/pay.success: missing"), "{money}");
        rule(&format!("{money}, success: {{ /status: {{ equals: paid }} }}")).unwrap();
    }
}

#[test]
fn an_event_with_webhooks_has_no_other_sender_unless_the_file_names_one() {
    let webhooks = "inbound: { a: { secret: s, event: paid, run: /run }, b: { secret: s, event: paid, run: /run } }";
    let with = |senders: &str| written(&format!("{webhooks}\nevents: {{ paid: [{senders}] }}")).unwrap();
    let implied = written(webhooks).unwrap();
    assert_eq!(implied, with("webhook:a, webhook:b"));
    assert!(!weaker_rules(&implied, &with("webhook:a, agent:bank")).is_empty());
}
