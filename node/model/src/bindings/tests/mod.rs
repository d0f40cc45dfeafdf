#![expect(clippy::unwrap_used, reason = "tests")]

mod actions;
mod conditions;
mod defaults;
mod money;
mod money_order;
mod order;
mod play;
mod protection;
mod showing;
mod writing_tools;

use agentprocess::Document;
use proptest::prelude::*;
use quorate_testing::bindings::opened;

use super::*;

const SOURCE: &str = "---
name: invoice
description: d
inputs:
  invoice: string
  pdf: { type: string, optional: true }
  amount: { type: number, optional: true }
steps:
  - { id: check, agent: Check it., next: first_ok }
  - { id: first_ok, approve: Approve it., person: approver, next: second_ok }
  - { id: second_ok, approve: Approve it., person: approver, next: pay }
  - { id: pay, agent: Pay it., next: paid }
  - { id: paid, wait_for: payment_received, next: done }
  - { id: done, finish: ok }
---
";

/// Like [`read_as_written`], for a process that is open to everybody.
fn read_for(source: &str, present: &BindingsFile, file: &[u8]) -> Result<(BindingsFile, String), String> {
    read_as_written(source, present, opened(str::from_utf8(file).unwrap()).as_bytes())
}

/// Reads a file for `source`. Version 1 is [`SOURCE`], with the bindings `present`.
fn read_as_written(source: &str, present: &BindingsFile, file: &[u8]) -> Result<(BindingsFile, String), String> {
    let process = |source: &str| Document::read(source.as_bytes()).unwrap().process;
    let known = |name: &str| if name == "unknown" { Err("not in the settings".to_owned()) } else { Ok(()) };
    let context = Context {
        process: &process(source),
        older: &[(1, process(SOURCE))],
        present,
        needs_roles: false,
        is_unattended: false,
        is_offline: false,
        check_group: &known,
        check_secret: &known,
    };
    let lines = |issues: Vec<Issue>| issues.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
    read(file, &context).map(|(file, warnings)| (file, lines(warnings))).map_err(lines)
}

/// The bindings of a process whose rules for tools are stored, as an earlier release has accepted them.
fn with_tools_of(source: &str, file: &str) -> BindingsFile {
    let mut stored = BindingsFile::default();
    if file.contains("tools") {
        let process = Document::read(source.as_bytes()).unwrap().process;
        let offline = read(opened(file).as_bytes(), &Context::offline(&process, &stored));
        stored.bindings.rules.controls.tools = offline.map_or_default(|(file, _)| file.bindings.rules.controls.tools);
    }
    stored
}

fn parse(file: impl AsRef<[u8]>) -> Result<BindingsFile, String> {
    read_as_written(SOURCE, &BindingsFile::default(), file.as_ref()).map(|(file, _)| file)
}

/// Reads a file for the only version of [`play::PAYMENT`], which has the file's section `tools` already.
fn payment(file: &str) -> Result<(BindingsFile, String), String> {
    let (mut file, warnings) = read_for(play::PAYMENT, &with_tools_of(play::PAYMENT, file), file.as_bytes())?;
    file.bindings.rules.controls.first_version = 0;
    Ok((file, warnings))
}

/// A part of the example, what replaces it, the issue, and whether the JSON Schema finds it, too.
#[rustfmt::skip]
const MISTAKES: [(&str, &str, &str, bool); 69] = [
    ("protected: true", "protected: all", "protected: must be true or false", true),
    ("protected: true", "protected: true\nsecond_person: false", "second_person: a protected process always has this rule", false),
    ("four_eyes:", "four-eyes:", "four-eyes: there is no field four-eyes; did you mean four_eyes?", true),
    ("{ approver:", "{ aprover:", "line 1: roles.aprover: the process has no role", false),
    ("g_ops", "unknown", "line 2: escalations: not in the settings", false),
    ("g_ops", "“g_ops”", "line 2: escalations: must have 1 to 256 bytes", false),
    ("g_ops", "0042", "line 2: escalations: must be one text", true),
    ("key: invoice", "key: invoce", "line 3: key: the process has no input invoce; did you mean invoice?", false),
    ("key: invoice", "key: amount", "line 3: key: amount must be a required input", false),
    ("key: invoice", "", "inbound.paid.key: the runs have no key", false),
    ("[pdf]", "[amount]", "line 4: files[0]: amount holds the id", false),
    ("[pdf]", "[invoice]", "line 3: key: this input is a file", false),
    ("[pdf]", "pdf", "line 4: files: must be a list", true),
    ("monthly", "Monthly", "line 6: schedules.Monthly: a name starts", true),
    ("0 6 1", "0 66 1", "line 6: schedules.monthly.cron: ", false),
    ("Europe/Berlin", "Berlin", "line 6: schedules.monthly.zone: ", false),
    ("invoice: rent", "invoice: 1", "schedules.monthly.inputs.invoice: expected string", false),
    ("invoice: rent", "", "schedules.monthly.inputs.invoice: missing; add", false),
    ("overlap: false", "overlap: no", "overlap: must be true or false", true),
    ("secret: shop", "secret: whsec_AbC", "inbound.new.secret: must be the name of a secret", true),
    (", id: X-Delivery", "", "inbound.new.hmac.id: missing", true),
    ("/number", "$.number", "inbound.new.fields.invoice: must be a JSON pointer", true),
    ("invoice: /number", "amount: /a", "inbound.new.fields.invoice: missing", false),
    ("payment_received", "payment-received", "did you mean payment_received?", false),
    ("key: /data/invoice", "", "inbound.paid: an event needs either key or run", true),
    ("key: /data/invoice", "key: [/a, /b]", "list one pointer for each", false),
    ("secret: bank", "secret: [bank, bank]", "secret: must have 1 to 2 different entries", false),
    ("0 6 1", "*/90 * *", "write two schedules", false),
    ("invoice: rent", "invoice: rent, amount: { $scheduled: date }", "inputs.amount: expected number", false),
    ("invoice: rent", "invoice: { $scheduled: week }", "must be datetime, date or month", false),
    ("sender: stripe", "sender: stripes", "did you mean stripe?", true),
    ("sender: stripe", "token: { header: X-Token }", "inbound.paid.id: missing", true),
    ("sender: stripe", "sender: gitlab\n    id: x-gitlab-token", "this header has the secret", false),
    ("sender: stripe", "id: /id\n    signature: { header: X, signed: '{timestamp}.{body}' }", "write both", false),
    ("{ /type:", "{ type:", "must be a JSON pointer into the body, such as /type, or headers.NAME", true),
    ("secret: erp", "secret: erp\n    headers: { Host: erp }", "a header that the server does not set", false),
    ("event: payment_received", "", "inbound.paid.event: missing", true),
    ("https://", "https://me:pw@", "outbound.erp.url: must be a URL", true),
    ("secret: erp", "secret: unknown", "outbound.erp.secret: not in the settings", false),
    ("run_ended", "run.ended", "did you mean run_ended?", true),
    ("[group:g_hr]", "", "access.readers: has no value", true),
    ("group:g_hr", "group: g_hr", "access.readers[0]: must be an e-mail address", true),
    ("id:7f3a", "agent:ci", "access.owners[1]: an agent cannot", true),
    ("agent:checker", "a@b", "access.agents.check[0]: a person cannot", true),
    ("\"*\": [group:g_bots]", "", "access.agents.pay: each agent step needs its agents", false),
    ("made_in: pay", "made_in: [pay]", "actions.bank/transfer.made_in: must be one text", true),
    ("/reference", "reference", "line 41: actions.bank/transfer.require.reference: must be a JSON pointer", true),
    ("path: inputs.invoice", "path: invoice", "equals.path: must be inputs.FIELD or", true),
    ("currency: EUR", "currency: €", "currency: must be a code in capitals", true),
    ("currency: EUR, ", "", "currency: missing", true),
    ("{/cents}", "{cents}", "headline: each pair of braces must hold a pointer", true),
    ("{/cents}", "{/lines/*/sum}", "headline: /lines/*/sum stands for several values", true),
    ("{/cents}", "{/a}{/b}{/c}{/d}{/e}", "headline: can name at most 5 arguments", true),
    ("[/cents]", "[cents]", "correctable[0]: must be a JSON pointer", true),
    ("[/cents]", "true", "correctable: must be a list", true),
    ("kind: time", "kind: tme", "show./due.kind: there is no kind tme; did you mean time?", true),
    ("from: erp/find", "from: find", "name.from: must be SERVER/TOOL", true),
    (", text: name", "", "name.text: missing", true),
    ("text: name", "text: /name", "name.text: must be the name of a field", true),
    ("[first_ok]", "[check]", "approvers_of: the process has no approval check", false),
    ("needs: first_ok", "needs: check", "gates.paid[0].needs: the process has no approval check", false),
    ("- needs: first_ok", "- first_ok", "gates.paid[0]: must be a mapping", true),
    ("above: 100", "abov: 100", "did you mean above?", true),
    ("above: 100", "above: \"1,000\"", "inputs.amount.above: must be a number without quotes", true),
    ("above: 100", "equals: high", "the field has another type", false),
    ("inputs.amount", "inputs.amout", "did you mean amount?", false),
    ("inputs.amount", "amount", "must be inputs.FIELD or", true),
    ("webhook:paid", "webhook:new", "no inbound webhook with this name sends payment_received", false),
    ("requester: true", "people_in: [inputs.invoice]", "must be a field of the type person", false),
];

#[test]
fn each_mistake_has_one_issue_and_the_schema_agrees() {
    let schema: serde_json::Value = serde_json::from_str(include_str!("../../../../../schemas/bindings.json")).unwrap();
    let validator = jsonschema::validator_for(&schema).unwrap();
    let fits = |text: &str| {
        let json: serde_json::Value = serde_json::from_str(&yaml_file::read(text).unwrap().0.to_string()).unwrap();
        validator.is_valid(&json)
    };
    assert!(fits(EXAMPLE) && fits(&parse(EXAMPLE).unwrap().to_yaml()));
    let mut wrong = Vec::new();
    for (part, mistake, expected, in_schema) in MISTAKES {
        let text = EXAMPLE.replacen(part, mistake, 1);
        let issues = parse(&text).err().unwrap_or_default();
        if !issues.contains(expected) || issues.lines().count() != 1 || fits(&text) == in_schema {
            wrong.push(format!("{part} -> {mistake}: {issues}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn all_issues_come_at_once() {
    let issues = parse("four_eyes: { x: {} }\nkey: x\nfiles: 3\nother: 1\n").unwrap_err();
    assert_eq!(issues.lines().map(|issue| &issue[..6]).collect::<Vec<_>>(), ["line 1", "line 2", "line 3", "line 4"]);
}

#[test]
fn encodings_and_styles_give_the_same_bindings() {
    let expected = parse(EXAMPLE).unwrap();
    let utf16: Vec<u8> = format!("\u{feff}{EXAMPLE}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(parse(utf16).unwrap(), expected);
    for text in [
        format!("\u{feff}---\n{EXAMPLE}...\n").replace('\n', "\r\n"),
        EXAMPLE.replace('\n', "\r"),
        EXAMPLE
            .replace("second_ok:", "'second_ok':")
            .replace("  erp:", "  &name erp:")
            .replace("secret: erp", "secret: *name"),
        EXAMPLE.replace("hana@", "Hana@"),
        expected.to_yaml(),
        expected.to_json().to_string(),
    ] {
        assert_eq!(parse(&text).as_ref(), Ok(&expected), "{text}");
    }
}

#[test]
fn a_damaged_or_large_file_is_refused() {
    let many = format!("access: {{ owners: [{}] }}", ["a@b"; 101].join(","));
    for (file, expected) in [
        (b"# nothing\n".to_vec(), "is empty"),
        (b"escalations: B\xfcro".to_vec(), "line 1 is not UTF-8; save it as UTF-8"),
        (EXAMPLE.replace("  ", "\u{a0}\u{a0}").into(), "no-break space"),
        (format!("{EXAMPLE}access: {{}}").into(), "access"),
        (format!("```yaml\n{EXAMPLE}```").into(), "line 1: file: is Markdown"),
        (many.into(), "keep at most 100"),
        (EXAMPLE.replace("rent", &"x".repeat(BYTES_MAX)).into(), "larger than 65536"),
    ] {
        let issues = parse(file).unwrap_err();
        assert!(issues.contains(expected), "{expected}: {issues}");
    }
}

#[test]
fn a_renamed_step_does_not_lose_its_rule_silently() {
    let present = parse(EXAMPLE).unwrap();
    let renamed = |step: &str, file: &str| read_for(&SOURCE.replace(step, "new"), &present, file.as_bytes());
    assert!(renamed("second_ok", EXAMPLE).unwrap_err().contains("four_eyes.new: missing"));
    assert!(renamed("first_ok", EXAMPLE).unwrap_err().contains("new may replace first_ok"));
    assert!(renamed("check", EXAMPLE).unwrap_err().contains("access.agents.new: missing"));
    let with_both =
        EXAMPLE.replace("gates:", "  new: { requester: true }\ngates:").replace("needs: second_ok", "needs: new");
    let (both, _) = renamed("second_ok", &with_both).unwrap();
    assert_eq!(both.bindings.rules.four_eyes.len(), 2);
    for step in ["check", "first_ok", "second_ok"] {
        let (_, warnings) = renamed(step, &EXAMPLE.replace(step, "new")).unwrap();
        assert!(warnings.contains(&format!("runs of version 1 lose the rule about {step}")), "{warnings}");
    }
}

#[test]
fn each_option_of_a_trigger_is_written_as_it_was_read() {
    let options =
        "secret: [a, b], each: '', challenge: hub.challenge, on_conflict: ignore, event: payment_received, key: body/n";
    let signature = "{ header: S, prefix: v=, signed: '{id}{timestamp}{body}', timestamp: { header: S, prefix: t= }, encoding: hex }";
    let file = parse(format!(
        "key: invoice\ninbound:\n  a: {{ {options}, id: I, signature: {signature}, if: {{ headers.X: {{ one_of: [a] }} }} }}\n  \
         b: {{ {options}, id: /id, token: {{ header: Authorization, prefix: 'Bearer ' }} }}\n\
         outbound: {{ c: {{ url: 'https://a.example', secret: [a, b], headers: {{ Authorization: c }} }} }}\n\
         schedules: {{ d: {{ cron: '@daily', zone: UTC, inputs: {{ invoice: {{ $scheduled: month }} }} }} }}"
    ));
    let file = file.unwrap();
    assert_eq!(parse(file.to_yaml()).as_ref(), Ok(&file));
    let schema = serde_json::from_str(include_str!("../../../../../schemas/bindings.json")).unwrap();
    assert!(jsonschema::is_valid(&schema, &serde_json::from_str(&file.to_json().to_string()).unwrap()));
}

#[test]
fn a_likely_mistake_in_a_trigger_is_a_warning() {
    let mut present = parse(EXAMPLE).unwrap();
    "*/90 * * * *".clone_into(&mut present.bindings.schedules.get_mut("monthly").unwrap().cron);
    let warnings = |part, new| read_for(SOURCE, &present, EXAMPLE.replace(part, new).as_bytes()).unwrap().1;
    for (cron, expected) in [
        ("*/90 * * * *", "write two schedules"),
        ("0 0 9 ? * 2-6", "Quartz"),
        ("* 9 1 * *", "each minute"),
        ("0 * 1 * *", "each hour"),
        ("0 9 1 * MON", "and also"),
        ("0 9 31 * *", "write L"),
        ("*/45 * * * *", "intervals differ"),
        ("0 0 */2 * *", "intervals differ"),
    ] {
        assert!(warnings("0 6 1 * *", cron).contains(expected), "{cron}");
    }
    for cron in ["*/15 * * * *", "* 9-17 * * 1-5", "0 0 9 ? * MON-FRI", "0 */6 L * *", "@daily"] {
        assert!(!warnings("0 6 1 * *", cron).contains("cron"), "{cron}");
    }
    assert!(warnings("Europe/Berlin", "EST").contains("no summer time"));
    assert!(warnings("Europe/Berlin", "Etc/GMT+2").contains("opposite"));
    assert!(warnings("/data/invoice", "/events/0/bill").contains("each: \"/events\""));
}

#[test]
fn changes_name_old_and_new_values() {
    let old = parse("key: invoice\naccess: { owners: [a@b] }").unwrap();
    let new = parse("access: { owners: [a@b, 'group:H R'], starters: [] }").unwrap();
    let owners = "access.owners: changed from [a@b] to [\"group:H R\", a@b]";
    assert_eq!(new.changes_since(&old), [owners, "access.starters: set to []", "key: removed, was invoice"]);
}

proptest! {
    #[test]
    fn written_inputs_are_read_back_exactly(text in "(?s).{0,8}|[a-c:/@. #-]{0,5}|Null|1e3") {
        let mut file = parse(EXAMPLE.replace("rent", "rent, amount: 12345678901234567890.10")).unwrap();
        file.bindings.schedules.get_mut("monthly").unwrap().inputs.set("invoice", text);
        prop_assert!(file.to_yaml().contains("12345678901234567890.1"));
        prop_assert_eq!(parse(file.to_yaml()), Ok(file));
    }
}
