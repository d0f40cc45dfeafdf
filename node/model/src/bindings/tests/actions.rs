//! The section `actions`, and the warnings about rules that it replaces.

use super::*;
use crate::view::instruction::in_utc;

const REFUND: &str = "---
name: refund
description: d
inputs:
  amount: number
  payment: string
  order: { type: string, optional: true }
  accounts: { type: list, items: string }
steps:
  - { id: assess, agent: Assess it., output: { payable: number }, next: [finance_ok, pay] }
  - { id: finance_ok, approve: Fine?, person: lead }
  - { id: pay, agent: Pay it. }
  - { id: done, finish: paid }
---
";
const THRESHOLD: &str = "approval_if: { /amount: { above: 10000 } }";
const FULL: &str = "approval_if: { /amount: { above: 10000 }, /lines/*/sum: { at_least: 5.50, from_text: true } }, \
    require: { /payment: { equals: { path: inputs.payment } }, /to: { one_of: { path: inputs.accounts } } }, \
    reads_if: { /method: { one_of: [list, get] } }, calls: 3, required: false, receipt: true, repeatable: true, \
    show: { /amount: { title: Refund, currency: EUR, minor_units: true }, /lines/*/sum: { currency: /lines/*/in } }, \
    success: { /status: { equals: ok } }, key_argument: /meta/key";
const LIMITS: &str = "announce: false, show: { /amount: { currency: /in, minor_units: true } }, limits: { \
    daily: { sum: /amount, currency: /in, at_most: { EUR: 20000, JPY: 500 }, per: 24h, unless_approved: true }, \
    each: { at_most: 3, per: 90m, for_each: [inputs.payment, /to], when_full: wait }, invoice: { once_for: /invoice } }";

pub(super) fn rule(fields: &str) -> String {
    let needs_success = (fields.contains("currency") || fields.contains("{ at:")) && !fields.contains("success");
    let success = if needs_success { "success: { /id: { exists: true } }, " } else { "" };
    format!("actions: {{ shop/refund: {{ {success}{fields} }} }}")
}

/// For a new version, which replaces `part` of [`REFUND`].
pub(super) fn read_with(part: &str, other: &str, file: &str) -> Result<(BindingsFile, String), String> {
    read_for(&REFUND.replacen(part, other, 1), &BindingsFile::default(), file.as_bytes())
}

fn refund(file: &str) -> Result<(BindingsFile, String), String> {
    read_with("", "", file)
}

/// `Ok` has a part of the warnings, or nothing if there are none. `Err` has a part of the only issue.
pub(super) fn expect(rows: &[(&str, &str, String, Result<&str, &str>)]) {
    let mut wrong = Vec::new();
    for (part, other, file, expected) in rows {
        let found = read_with(part, other, file).map(|(_, warnings)| warnings);
        let fits = match (&found, expected) {
            (Ok(text), Ok(part)) => text.contains(part) && text.is_empty() == part.is_empty(),
            (Err(text), Err(part)) => text.contains(part) && text.lines().count() == 1,
            _ => false,
        };
        wrong.extend((!fits).then(|| format!("{other} {file}: {found:?}")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

const PAY: &str = "  - { id: pay, agent: Pay it. }";
const TWO_PAYMENTS: &str = "  - { id: pay, agent: Pay it. }\n  - { id: rest, agent: Pay the rest. }";
const ASSESS: &str = "  - { id: assess,";
const TWO_PROPOSERS: &str = "  - { id: sort, agent: Sort it., output: { limit: number } }\n  - { id: assess,";
const BRANCHES: &str = "[both, done] }\n  - { id: both, parallel: [finance_ok, note], next: pay }\n  \
    - { id: note, task: Note it., person: lead, next: join }\n  - { id: finance_ok, next: join,";
pub(super) const ROUTES: &str = "[finance_ok, pay] }\n  - { id: finance_ok,";

#[test]
fn a_rule_is_stored_with_its_inferred_steps_and_read_as_it_was_written() {
    let schema = serde_json::from_str(include_str!("../../../../../schemas/bindings.json")).unwrap();
    let validator = jsonschema::validator_for(&schema).unwrap();
    let (file, _) = refund(&rule("")).unwrap();
    let written =
        "actions:\n  shop/refund:\n    proposed_in: assess\n    made_in: pay\n    approvals:\n      finance_ok: {}\n";
    assert!(file.to_yaml().contains(written));
    assert!(file.bindings.rules.controls.tools.rule("pay", "shop/refund").unwrap().effect.required);
    let several = "tools: { sort: { shop/find: { writes: false } }, assess: {} }\nactions: { shop/refund: [\
        { proposed_in: sort, made_in: pay }, { proposed_in: assess, made_in: rest }], \
        shop/mail: { proposed_in: [sort, assess], made_in: rest } }";
    let longer = REFUND.replace(PAY, TWO_PAYMENTS).replace(ASSESS, TWO_PROPOSERS);
    for (source, text) in
        [(REFUND, rule("")), (REFUND, rule(FULL)), (REFUND, rule(LIMITS)), (&longer, several.to_owned())]
    {
        let read = |text: &str| read_for(source, &BindingsFile::default(), text.as_bytes()).unwrap().0;
        let file = read(&text);
        assert_eq!(read(&file.to_yaml()), file);
        for json in [file.to_json(), yaml_file::read(&text).unwrap().0] {
            assert!(validator.is_valid(&serde_json::from_str(&json.to_string()).unwrap()), "{json}");
        }
    }
}

#[test]
fn steps_are_inferred_only_without_doubt() {
    let second = "  - { id: cfo_ok, approve: Sure?, person: lead }\n  - { id: pay, agent: Pay it. }";
    let chain = "  - { id: pay, agent: Pay it. }\n  - { id: cfo_ok, approve: Sure?, person: lead }\n  - { id: rest, agent: Go. }";
    let of_chain = "actions: { a/b: { approval: finance_ok, made_in: pay }, a/c: { proposed_in: pay } }".to_owned();
    let twice = |more| format!("actions: {{ a/b: [{{ made_in: pay }}, {{ made_in: {more} }}] }}");
    let with_tools = |tools| format!("{}\ntools: {{ {tools} }}", rule(THRESHOLD));
    let named = |tools| format!("{}\ntools: {{ {tools} }}", rule(&format!("made_in: pay, {THRESHOLD}")));
    let timeout =
        "[finance_ok, wait] }\n  - { id: wait, wait_for: e, timeout: 1h, on_timeout: pay }\n  - { id: finance_ok,";
    expect(&[
        ("", "", rule(THRESHOLD), Ok("")),
        ("[finance_ok, pay]", "finance_ok", rule(""), Ok("")),
        ("", "", rule(""), Ok("the route assess → pay leads around an approval that each action needs")),
        ("[finance_ok, pay]", "finance_ok", rule(THRESHOLD), Ok("approval_if: each route to pay leads through")),
        (ROUTES, BRANCHES, rule(THRESHOLD), Ok("never saves the approval")),
        (PAY, TWO_PAYMENTS, rule(""), Err("made_in: missing; several steps fit, so name one of: pay, rest")),
        (ASSESS, TWO_PROPOSERS, rule(""), Err("proposed_in: missing; several steps fit, so name one of: sort, assess")),
        (PAY, second, rule(""), Err("approval: missing; several steps fit, so name one of: finance_ok, cfo_ok")),
        ("agent: Pay it.", "task: Pay it., person: lead", rule(""), Err("no approval stands between")),
        (
            "agent: Pay it.",
            "task: Pay it., person: lead",
            rule("approval: finance_ok"),
            Err("no agent step comes after"),
        ),
        ("", "", rule("made_in: pai"), Err("did you mean pay?")),
        ("", "", rule("approval: assess"), Err("the process has no approval assess")),
        ("", "", rule("approval: finance_ok, proposed_in: pay"), Err("pay does not come before finance_ok")),
        ("", "", rule("approval: finance_ok, made_in: assess"), Err("assess does not come after finance_ok")),
        ("", "", rule("proposed_in: []"), Err("must have 1 to 12 different entries")),
        (PAY, chain, of_chain, Err("pay would both propose and execute actions")),
        ("", "", twice("pay"), Err("a/b[1]: another rule also executes this tool in pay")),
        (PAY, TWO_PAYMENTS, twice("rest"), Err("assess proposes this tool by another rule too")),
        ("", "", with_tools("pay: {}"), Err("remove tools.pay")),
        ("", "", with_tools("assess: { shop/refund: {} }"), Err("remove it from tools.assess")),
        (PAY, TWO_PAYMENTS, named("rest: { shop/refund: { hash_only: true } }"), Err("see each argument")),
        (PAY, TWO_PAYMENTS, named("rest: { shop/refund: { writes: false } }"), Err("reads_if")),
        (PAY, TWO_PAYMENTS, named("rest: { shop/refund: {} }"), Ok("rest can call it without a proposal")),
        (
            "Pay it.",
            "Pay it., output: { id: string }, evidence: [link]",
            rule(THRESHOLD),
            Ok("needs output and evidence"),
        ),
        ("Pay it.", "Pay it., output: { id: { type: string, optional: true } }", rule(THRESHOLD), Ok("")),
        (
            ROUTES,
            &timeout.replace("[finance_ok, wait]", "wait"),
            rule(""),
            Err("shop/refund: a run can get to pay without"),
        ),
        ("", "", "actions: { shop/refund: }".to_owned(), Err("write {}")),
        ("", "", "actions: { shop/refund: [] }".to_owned(), Err("write {}")),
        ("", "", "actions: { refund: {} }".to_owned(), Err("must be SERVER/TOOL")),
    ]);
}

#[test]
fn conditions_and_show_are_checked() {
    let with = |more: &str| rule(&format!("proposed_in: assess, {THRESHOLD}, {more}"));
    let require = |check: &str| with(&format!("require: {{ {check} }}"));
    let show = |entry: &str| with(&format!("show: {{ {entry} }}"));
    let many = (0..11).map(|n| format!("/a{n}: {{ exists: true }}")).collect::<Vec<_>>().join(", ");
    let rows = [
        (rule(FULL), Ok("write it as money")),
        (require("amount: { above: 1 }"), Err("must be a JSON pointer into the arguments")),
        (require("/amount/: { above: 1 }"), Err("a name after each /")),
        (require("/lines*/sum: { above: 1 }"), Err("* stands for each item")),
        (require("/amount.value: { above: 1 }"), Ok("did you mean /amount/value?")),
        (require("/a: 1"), Err("needs a comparison")),
        (require("/a: { from_text: true }"), Err("is empty; add a comparison")),
        (require("/a: { abov: 1 }"), Err("did you mean above?")),
        (require("/a: { above: 1, from_text: yes }"), Err("must be true or false")),
        (require("/a: { above: 1,000 }"), Err("a comma ends a number")),
        (require("/a: { above: '100' }"), Err("without quotes")),
        (require("/a: { equals: '48', from_text: true }"), Err("from_text reads a number")),
        (require("/a: { contains: 4, from_text: true }"), Err("contains nothing")),
        (require("/a: { above: 100, below: 5 }"), Ok("no value meets all")),
        (require("/a: { equals: 'EUR ' }"), Ok("did you mean \"EUR\"?")),
        (require("/a: { equals: inputs.payment }"), Err("write { path: inputs.payment }")),
        (require("/a: { equals: { path: inputs.paymnt } }"), Err("did you mean payment?")),
        (require("/a: { equals: { path: inputs.payment, or: 1 } }"), Err("there is no field or")),
        (require("/a: { equals: {} }"), Err("equals.path: missing")),
        (require("/a: { exists: { path: inputs.payment } }"), Err("must be true or false")),
        (require("/a: { at_most: { path: inputs.payment } }"), Err("the field is no number")),
        (require("/a: { at_most: { path: inputs.payment }, from_text: true }"), Ok("")),
        (require("/a: { one_of: { path: inputs.payment } }"), Err("the field is no list")),
        (require("/a: { equals: { path: inputs.order } }"), Ok("this field is optional")),
        (require("/a: { at_most: { path: steps.assess.output.payable } }"), Err("assess does not come before assess")),
        (require(&many), Err("keep at most 10")),
        (rule("approval_if: { /a: { above: 100, below: 500 } }"), Ok("they mean “or”")),
        (rule("approval_if: { /a: { above: 500, below: 100 } }"), Ok("")),
        (with("reads_if: { /method: { not_equals: create } }"), Ok("each other value counts as reading")),
        (with("repeatable: true"), Ok("add key_argument")),
        (with("calls: 0"), Err("from 1 to 1000")),
        (with("hash_only: true"), Err("there is no field hash_only")),
        (show("/a: { currency: eur }"), Err("must be a code in capitals")),
        (show("/a: { minor_units: true }"), Err("currency: missing")),
        (show("/a: { currency: /lines/*/currency }"), Err("each amount needs one currency")),
        (show("/lines/*/a: { currency: /currency, minor_units: true }"), Ok("")),
        (show("/a: { title: '' }"), Err("must have 1 to 80 characters")),
    ];
    expect(&rows.map(|(file, expected)| ("", "", file, expected)));
    let of_agent = require("/a: { at_most: { path: steps.sort.output.limit } }");
    expect(&[(ASSESS, TWO_PROPOSERS, of_agent, Ok("rests only on the word of the agent that does sort"))]);
}

#[test]
fn implied_gates_count_wherever_gates_do() {
    let needs = (0..12).map(|n| format!("{{ needs: finance_ok, if: {{ inputs.amount: {{ above: {n} }} }} }}"));
    let full = format!("gates: {{ pay: [{}] }}\n{}", needs.collect::<Vec<_>>().join(", "), rule(THRESHOLD));
    let limit = rule("proposed_in: assess, approval_if: { /a: { above: { path: steps.sort.output.limit } } }");
    let protected = format!("{limit}\nprotected: true\naccess: {{ owners: [a@b] }}");
    expect(&[
        ("", "", full, Err("actions: each pair of made_in and approval is one need, and with the gates there are 13")),
        ("", "", "{}".to_owned(), Ok("no rule checks that")),
        (ASSESS, TWO_PROPOSERS, protected, Err("four_eyes.sort: missing")),
    ]);
    let (file, _) = refund(&rule(THRESHOLD)).unwrap();
    let process = |source: &str| Document::read(source.as_bytes()).unwrap().process;
    for (text, step) in [("Pay it.", "pay"), ("Assess it.", "assess")] {
        let lines =
            changed_steps(&process(REFUND), &process(&REFUND.replace(text, "Go.")), &file.bindings.rules.controls);
        assert_eq!(lines, [format!("the step {step}, which a rule relies on, has other instructions or outputs")]);
    }
    let (_, warnings) = read_for(&REFUND.replace("finance_ok", "ok"), &file, rule(THRESHOLD).as_bytes()).unwrap();
    assert!(warnings.contains("open runs that have the step finance_ok can no longer execute this call"), "{warnings}");
}

#[test]
fn a_writing_tool_behind_a_gate_needs_a_number_of_calls() {
    let gate = "gates: { pay: [{ needs: finance_ok, if: { inputs.amount: { above: 100 } } }] }";
    let tool = |rule: &str| format!("{gate}\ntools: {{ pay: {{ bank/pay: {{ {rule} }} }} }}");
    expect(&[("", "", tool("calls: 1"), Ok("")), ("", "", tool("writes: true"), Ok("any number of times"))]);
}

#[test]
fn only_stored_bound_arguments_are_accepted() {
    let tool = |rule: &str| format!("tools: {{ pay: {{ bank/pay: {{ {rule} }} }} }}");
    let bound = "approval: finance_ok, arguments: { amount: inputs.amount, sum: steps.assess.output.payable }";
    let action = "actions: { bank/pay: { approvals: { finance_ok: {} }, made_in: pay, \
                  require: { /amount: { equals: { path: inputs.amount } } }, calls: 1 } }";
    let refusal = refund(&tool(bound)).unwrap_err();
    assert!(refusal.ends_with(&format!("remove tools.pay, and write {action}")), "{refusal}");
    assert_eq!(read_with("[finance_ok, pay]", "finance_ok", action).unwrap().1, "");

    let stored = with_tools_of(REFUND, &tool(bound));
    for (rule, is_accepted) in [
        (bound.to_owned(), true),
        (format!("{bound}, calls: 2, required: true"), true),
        ("calls: 1".to_owned(), true),
        (format!("{bound}, free: [note]"), false),
        (bound.replace("sum:", "total:"), false),
        (bound.replace("approval: finance_ok, ", ""), false),
    ] {
        assert_eq!(read_for(REFUND, &stored, tool(&rule).as_bytes()).is_ok(), is_accepted, "{rule}");
    }
    assert!(read_for(REFUND, &stored, tool(bound).replace("bank/", "shop/").as_bytes()).is_err());

    // Without a server, nobody knows whether the rule is stored. A backtest must still read it.
    let process = Document::read(REFUND.as_bytes()).unwrap().process;
    let (_, warnings) =
        read(opened(&tool(bound)).as_bytes(), &Context::offline(&process, &BindingsFile::default())).unwrap();
    assert!(warnings.iter().any(|warning| warning.message.ends_with(action)), "{warnings:?}");
}

#[test]
fn a_file_with_approval_and_approval_if_is_written_with_approvals() {
    let (file, _) = refund(&rule("approval_if: { /amount: { above: 100 } }")).unwrap();
    let written = file.to_json().to_string();
    assert!(written.contains(r#""approvals":{"finance_ok":{"or_if":{"/amount":{"above":100}}}}"#), "{written}");
    assert!(!written.contains("approval_if") && !written.contains(r#""approval""#), "{written}");
    assert_eq!(refund(&file.to_yaml()).unwrap().0, file);
}

#[test]
fn sentences_and_the_map_have_amounts_as_show_says() {
    let controls = refund(&rule(FULL)).unwrap().0.bindings.rules.controls;
    let said = "Assess proposes calls of shop/refund, and Pay executes them. They need Finance ok if the total Refund is above €100.00, \
        or if the total lines/*/sum is at least 5.50. A call is refused unless payment is the run's Payment and to is one of the run's \
        Accounts. A call only reads if method is one of list, get. A run can go on without a call. The tool gets a receipt. A run has \
        at most 3 calls. A retry needs no person. A call is done if /status is ok. The idempotency key goes into /meta/key.";
    assert_eq!(sentences::actions(&controls.tools, &in_utc), [said]);
    let notes = ["Needs Finance ok", "if Refund is above €100.00", "or lines/*/sum is at least 5.50"];
    assert_eq!(map_notes(&controls, &controls.titles)["pay"], notes);
}

#[test]
fn a_threshold_is_typed_as_it_is_shown() {
    let in_cents = "currency: EUR, minor_units: true";
    let of_call = "currency: /currency, minor_units: true } }, require: { /currency: { equals: jpy";
    for (show, shown, typed, expected) in [
        (in_cents, "€100.00", "250", Ok("25000")),
        (in_cents, "€100.00", "1.234,56 €", Ok("123456")),
        (in_cents, "€100.00", "0.0050", Err("too many decimals")),
        (in_cents, "€100.00", "1.000", Err("not clear")),
        (in_cents, "€100.00", "$250", Err("not clear")),
        (in_cents, "€100.00", "99999999999999999999", Err("too many digits")),
        ("currency: EUR", "€10 000.00", "€48.50", Ok("48.5")),
        ("currency: KWD, minor_units: true", "KWD 10.00", "KWD 2.50", Ok("2500")),
        (of_call, "JPY 10 000", "500", Ok("500")),
        ("currency: /currency, minor_units: true", "10 000 minor units", "500 minor units", Ok("500")),
        ("title: Weight", "10 000", "0.5", Ok("0.5")),
    ] {
        let (file, _) = refund(&rule(&format!("{THRESHOLD}, show: {{ /amount: {{ {show} }} }}"))).unwrap();
        let mut rules = file.bindings.rules.controls.tools;
        let [Threshold { key, text, .. }] = &thresholds(&rules, &in_utc)[..] else { panic!("{show}") };
        assert!(text.replace(['\u{a0}', '\u{202f}'], " ").ends_with(&format!("is above {shown}")), "{text}");
        let set = set_threshold(&mut rules, key, typed);
        let stored = rules.actions().next().unwrap().action.first_tier.needed_if.0[0].operand.to_string();
        match expected {
            Ok(number) => assert_eq!((set, stored.as_str()), (Ok(()), number), "{typed}"),
            Err(part) => assert!(set.as_ref().unwrap_err().contains(part) && stored == "10000", "{typed}: {set:?}"),
        }
        assert!(set_threshold(&mut rules, "other", "1").is_err());
    }
}

#[test]
fn a_star_is_no_name() {
    let file = "access: { agents: { pay: ['agent:*'] } }".to_owned();
    expect(&[("", "", file, Ok("agent:* does not stand for everybody"))]);
}

#[test]
fn limits_are_checked() {
    let row =
        |fields: &str, expected| ("", "", rule(&format!("{THRESHOLD}, limits: {{ a: {{ {fields} }} }}")), expected);
    let shared = |count| format!("{{ {THRESHOLD}, limits: {{ a: {{ at_most: {count}, per: 1d }} }} }}");
    expect(&[
        row("at_most: 2, per: 1d", Ok("")),
        row("at_most: 2", Err("per: missing")),
        row("at_most: 2, per: daily", Err("a period from 1m to 366d")),
        row("at_most: 2, per: 1m", Ok("m stands for minutes")),
        row("at_most: 2, per: 15m", Ok("")),
        row("at_most: 2.5, per: 1d", Err("a whole number of actions")),
        row("sum: /amount, at_most: 2000 EUR, per: 1d", Err("without quotes, separators or a currency")),
        row("sum: amount, at_most: 2, per: 1d", Err("must be a JSON pointer")),
        row("sum: /amount, at_most: { EUR: 2 }, per: 1d", Err("does not fit currency")),
        row("sum: /amount, currency: /in, at_most: { eur: 2 }, per: 1d", Err("a code in capitals")),
        row("sum: /amount, at_most: 2.000, per: 1d", Ok("this counts as 2, but")),
        row("sum: /amount, currency: /in, at_most: { EUR: 2.000 }, per: 1d", Ok("this counts as 2, but")),
        row("sum: /amount, at_most: 2,000, per: 1d", Err("a comma ends a number")),
        row("sum: /amount, currency: /in, at_most: { EUR: 2,000 }, per: 1d", Err("a comma ends a number")),
        row("once_for: [/payee, /paymnt]", Ok("did you mean /payment?")),
        row("at_most: 2, per: 1d, for_each: /amont", Ok("did you mean /amount?")),
        row("once_for: [/payee, /payment, /discount]", Ok("")),
        row("once_for: /lines/*/id", Err("one action for each item")),
        row("once_for: inputs.paymnt", Err("did you mean payment?")),
        row("once_for: /id, per: 1d", Err("once_for takes no other field")),
        row("once_for: /id, allowed_by: nobody", Ok("")),
        row("at_most: 2, per: 1d, allowed_by: group:g_finance", Ok("")),
        row("at_most: 2, per: 1d, allowed_by: g_finance", Err("must be nobody, or group:NAME")),
        row("at_most: 2, per: 1d, allowed_by: [nobody]", Err("must be nobody, or group:NAME")),
        ("", "", rule(&format!("{THRESHOLD}, valid_for: 7d")), Ok("")),
        ("", "", rule(&format!("{THRESHOLD}, valid_for: 0d")), Err("a period from 1m to 366d")),
        ("", "", rule(&format!("{THRESHOLD}, valid_for: 3m")), Ok("m stands for minutes")),
        ("", "", rule("limits: { once_for: /id }"), Err("each limit needs a name")),
        (
            "",
            "",
            rule(&LIMITS.replace("currency: /in, at_most: { EUR: 20000, JPY: 500 }", "at_most: 5")),
            Err("never added"),
        ),
        ("", "", format!("actions: {{ a/b: {}, a/c: {} }}", shared(1), shared(1)), Ok("")),
        ("", "", format!("actions: {{ a/b: {}, a/c: {} }}", shared(1), shared(2)), Err("with other values")),
    ]);
}

#[test]
fn limits_have_amounts_as_show_says() {
    let rules = refund(&rule(LIMITS)).unwrap().0.bindings.rules.controls.tools;
    let highest = quorate_proto::amount::Amount::of_text("4800").unwrap();
    let (limit, currency) = ("daily".to_owned(), "EUR".to_owned());
    let counted = quorate_proto::limits::LimitUse { limit, currency, counters: 1, highest, has_more: false };
    let items = limit_usage(&rules, &[counted], &in_utc);
    let texts: Vec<_> = items.iter().map(|item| item.text.as_str()).collect();
    let each = "0 values; the highest has used 0 calls of 3 calls";
    assert_eq!(texts, ["€48.00 of €200.00 used", "JPY\u{a0}0 of JPY\u{a0}500 used", each, "0 values used"]);
    let said = "All runs together have at most €200.00 and JPY\u{a0}500 in 1 day without approval. Above that, a person decides.";
    assert_eq!(items[0].rule, said);
}
