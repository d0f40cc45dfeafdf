//! Conditions as people write them, and the rules of feature level 5.

use agentprocess::FieldType;
use agentprocess::time::Timestamp;
use quorate_proto::condition::Relation;

use super::play::{Game, Move};
use super::*;
use crate::view::Locale;

fn gate(condition: &str) -> String {
    format!("gates: {{ pay: [{{ needs: first, if: {{ {condition} }} }}] }}")
}

#[test]
fn a_file_is_told_of_a_rule_that_its_author_cannot_have_meant() {
    let tool = |rule| {
        format!(
            "tools: {{ pay: {{ a/b: {{ arguments: {{ n: inputs.amount }}, calls: 1, {rule} }} }} }}\n{}",
            gate("inputs.amount: { above: 1 }")
        )
    };
    let protected = |more| format!("{}\nprotected: true\naccess: {{ owners: [a@b] }}\n{more}", tool(""));
    let mut wrong = Vec::new();
    // `Ok` has a part of the warning, and `Err` of the issue.
    for (file, expected) in [
        (gate("inputs.amount: { above: 1.000 }"), Ok("this counts as 1, but")),
        (gate("inputs.amount: { one_of: [5, 12.500] }"), Ok("12500")),
        (gate("inputs.amount: { above: 0.125, at_most: 1000.50 }"), Ok("")),
        (gate("inputs.amount: { above: 100, below: -100 }"), Ok("no value meets all")),
        (gate("inputs.amount: { above: 1,000 }"), Err("a comma ends a number")),
        (gate("inputs.country: { contains: 'RU, BY' }"), Ok("takes no list")),
        (gate("inputs.country: { not_equals: 'RU, BY' }"), Ok("takes no list")),
        (tool("success: { text: { contains: '' } }"), Ok("each text contains")),
        (gate("inputs.country: { equals: 'DE ' }"), Ok("did you mean \"DE\"?")),
        (gate("inputs.country: { equals: “DE” }"), Ok("did you mean \"DE\"?")),
        (gate("inputs.country: { one_of: [FR, D\u{200b}E] }"), Ok("did you mean \"DE\"?")),
        (gate("inputs.country: { equals: 'RU, BY' }"), Ok("counts as one text")),
        (gate("inputs.country: { one_of: [RU; BY] }"), Ok("counts as one text")),
        (gate("inputs.country: { exists: false }"), Err("always exists")),
        (gate("inputs.order: { exists: no }"), Err("must be true or false")),
        (gate("inputs.tags: { contains: 1 }"), Err("another type")),
        (gate("inputs.amount: { contains: 1 }"), Err("no list or free text")),
        (
            "inbound: { a: { secret: s, event: paid, run: /r, if: { /type: { equals: 'a, b' } } } }".to_owned(),
            Ok("one text"),
        ),
        ("inbound: { a: { secret: s, event: paid, run: /r, mode: Live } }".to_owned(), Err("must be live or test")),
        (tool("success: { /status: { equals: 'ok ' } }"), Ok("did you mean")),
        (tool("success: { status: { equals: ok } }"), Err("must be a JSON pointer")),
        (tool("repeatable: true"), Ok("add key_argument")),
        (tool("repeatable: true, free: [meta], key_argument: /meta/key"), Ok("")),
        (tool("key_argument: /n/key"), Err("also in arguments")),
        (tool("free: [key], key_argument: key"), Err("also in arguments or free")),
        (tool("key_argument: /"), Err("must be the name of an argument")),
        (protected(""), Ok("")),
        (protected("receipts: { pay: { approval: first, tool: a/c } }"), Ok("tools.pay does not have a/c")),
    ] {
        let found = payment(&file).map(|(_, warnings)| warnings);
        let fits = match (&found, expected) {
            (Ok(text), Ok(part)) | (Err(text), Err(part)) => text.contains(part) && text.is_empty() == part.is_empty(),
            _ => false,
        };
        wrong.extend((!fits).then(|| format!("{file}: {found:?}")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_form_repairs_or_questions_a_typed_value() {
    use FieldType::{Number, String};
    use Relation::{Above, Equals, OneOf};
    for (typed, relation, kind, expected) in [
        ("payroll ", Equals, String, Some(r#""payroll""#)),
        ("\u{feff}“pay\u{ad}roll”\t", Equals, String, Some(r#""payroll""#)),
        ("New\u{a0}York", Equals, String, Some(r#""New York""#)),
        ("RU, BY", Equals, String, None),
        (r#""RU", "BY""#, Equals, String, None),
        (r#""Acme, Inc.""#, Equals, String, Some(r#""Acme, Inc.""#)),
        ("RU, BY;'IR',", OneOf, String, Some(r#"["RU","BY","IR"]"#)),
        ("[RU, BY]", OneOf, String, None),
        (r#""Acme, Inc.", Other"#, OneOf, String, None),
        ("\u{200b}", Equals, String, None),
        ("1,50 €, 2 EUR", OneOf, Number, Some("[1.50,2]")),
        ("1.000 €", Above, Number, None),
        ("$100", Above, Number, None),
    ] {
        let value = typed_value(typed, relation, kind, Some("EUR")).ok().map(|value| value.to_string());
        assert_eq!(value.as_deref(), expected, "{typed}");
    }
}

#[test]
fn a_form_takes_each_number_that_it_prints() {
    for language in ["en", "de", "de-CH", "fr", "ja", ""] {
        for unit in [None, Some("EUR"), Some("CHF"), Some("JPY"), Some("m2")] {
            for number in ["1000", "-1234567.5", "1.125", "0"] {
                let printed = Locale::of(language).number(number, unit);
                let read = typed_value(&printed, Relation::Above, FieldType::Number, unit);
                assert_eq!(read, Ok(crate::input::value(FieldType::Number, number)), "{printed}");
            }
        }
    }
}

#[test]
fn exists_opens_a_gate_only_for_a_value_that_was_left_out() {
    let skips = |file: &BindingsFile| {
        let moves = [
            ("mira", Move::Start),
            ("bot1", Move::Claim("sort")),
            ("bot1", Move::Submit(Some("pay"))),
            ("bot1", Move::Claim("pay")),
        ];
        Game::new(&file.bindings.rules).accepts(&moves)
    };
    for (condition, can_skip) in [
        ("inputs.order: { exists: true }", true),
        ("inputs.order: { exists: false }", false),
        ("steps.sort.output.risk: { exists: true }", true),
        ("steps.bank.output.fee: { exists: true }", false),
        ("inputs.tags: { contains: urgent }", false),
        ("inputs.tags: { contains: urge }", true),
        ("inputs.order: { contains: A }", false),
    ] {
        assert_eq!(skips(&payment(&gate(condition)).unwrap().0), can_skip, "{condition}");
    }
    let later = play::PAYMENT.replace("order:", "renamed:");
    let (mut file, _) =
        read_for(&later, &BindingsFile::default(), gate("inputs.renamed: { exists: true }").as_bytes()).unwrap();
    file.bindings.rules.controls.first_version = 0;
    assert!(!skips(&file), "the version of the run lacks the field");
}

#[test]
fn each_rule_for_calls_and_deliveries_is_written_said_and_in_the_schema() {
    let schema = serde_json::from_str(include_str!("../../../../../schemas/bindings.json")).unwrap();
    let validator = jsonschema::validator_for(&schema).unwrap();
    let tool = |rule| format!("tools: {{ pay: {{ a/b: {{ {rule} }} }} }}");
    let webhook = |more| format!("inbound: {{ a: {{ secret: s, event: paid, run: /r, {more} }} }}");
    for (text, sentence) in [
        ("second_person: true".to_owned(), "Nobody alone takes over"),
        (gate("inputs.order: { exists: false }"), "Pay needs First if Order has no value."),
        (tool("approval: first, required: true"), "Pay must call a/b after First. A run has at most 1 call."),
        (tool("key_argument: a/b"), "goes into /a~1b."),
        (tool("success: { text: { contains: ok } }"), "A call is done if text contains ok."),
        (
            "receipts: { pay: { approval: first, tool: [a/b, a/c] } }".to_owned(),
            "a receipt for a/b and a/c after First.",
        ),
        (webhook("mode: test"), "only test runs"),
        (webhook("test_deliveries: live"), "count as live"),
        (webhook("if: { /tags: { contains: x } }"), "sends events if /tags contains x."),
    ] {
        let (file, _) = payment(&text).unwrap();
        assert_eq!(payment(&file.to_yaml()).unwrap().0, file);
        assert!(validator.is_valid(&serde_json::from_str(&file.to_json().to_string()).unwrap()), "{text}");
        let format = |at: Timestamp| at.to_string();
        let said =
            [sentences::all(&file.bindings, &format), sentences::others(&file.bindings, &format)].concat().join(" ");
        assert!(said.contains(sentence), "{said}");
    }
}

#[test]
fn an_entry_for_a_gateway_is_no_owner() {
    let schema = serde_json::from_str(include_str!("../../../../../schemas/bindings.json")).unwrap();
    let validator = jsonschema::validator_for(&schema).unwrap();
    for entry in ["through:key:gateway", "group:g_bots through:key:gateway", "agent:key:a through:gateway"] {
        let files = [
            format!("access: {{ starters: ['{entry}'] }}"),
            format!("access: {{ agents: {{ '*': ['{entry}'] }} }}"),
            format!("events: {{ payment_received: ['{entry}'] }}"),
        ];
        for file in files {
            assert!(parse(&file).is_ok(), "{file}");
        }
        let access = serde_json::json!({ "starters": [entry], "readers": [entry], "agents": { "*": [entry] } });
        assert!(validator.is_valid(&serde_json::json!({ "access": access })), "the schema refuses {entry}");
        assert_eq!(quorate_proto::bindings::Principal::parse(entry).unwrap().to_string(), entry);
        assert!(parse(format!("access: {{ owners: ['{entry}'] }}")).unwrap_err().contains("cannot be an owner"));
    }
    for entry in ["through:", "through: gateway", "kim@example.com through:gateway", "agent:a through:"] {
        assert!(parse(format!("access: {{ starters: ['{entry}'] }}")).unwrap_err().contains("must be"), "{entry}");
    }
}
