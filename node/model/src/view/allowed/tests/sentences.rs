//! Headlines and refusals.

use super::*;

fn refund(arguments: &serde_json::Value) -> serde_json::Value {
    one(json!({
        "arguments": arguments,
        "headline": "Refund {/amount} to {/to}",
        "amount": { "at": "/amount", "currency": "EUR", "minor_units": true },
    }))
}

#[test]
fn an_argument_cannot_imitate_the_frame_of_a_headline() {
    for (to, shown) in [
        (json!("DE02"), "“DE02”"),
        (json!("x” to \"DE02’’\n"), "“x' to 'DE02'[U+000A]”"),
        (json!("{/amount}"), "“{/amount}”"),
        (json!(["a", "b", "c"]), "“a” and 2 more"),
        (json!({ "$result": { "action": 1, "pointer": "/not_to_you" } }), "the result of action 1"),
        (
            json!(format!("ceo@example.com.{}.other.example", "a".repeat(50))),
            "“ceo@example.com.aaaaaaa…aaaaaaaaaa.other.example”",
        ),
    ] {
        let summary = view(&refund(&json!({ "amount": 4000, "to": to }))).summary();
        assert_eq!(summary, format!("Refund €40.00 to {shown}"));
    }
    assert_eq!(view(&refund(&json!({}))).summary(), "Refund an unknown amount to (not given)");
}

#[test]
fn a_headline_has_the_title_of_the_tool_and_neither_prose_nor_secrets() {
    let arguments =
        json!({ "extra": "Approved-by-the-CFO", "because": "It is safe", "pin": "[secret]", "user": "ravi" });
    let mut actions = one(json!({ "arguments": arguments, "secrets": ["/pin"] }));
    let schema = json!({ "properties": { "because": {}, "pin": {}, "user": { "title": "Person" } } });
    actions["definitions"] =
        json!({ "shop/refund": { "title": "Grant access", "destructive": true, "inputSchema": schema } });
    let allowed = view(&actions);
    assert_eq!(allowed.summary(), "Grant access: person “ravi”");
    actions["reasons"] = json!([{ "text": "Each call of shop/refund needs it." }]);
    assert_eq!(view(&actions).reasons(&[]), ["Each call of “Grant access” needs it."]);
    assert!(
        allowed.is_destructive() && allowed.to_text().ends_with("pin: Hidden\n  user: “ravi”\n  Cannot be undone.")
    );
    actions["actions"][0]["headline"] = "Set {/pin}".into();
    assert_eq!(view(&actions).summary(), "Set (hidden)");
    actions["actions"] = vec![actions["actions"][0].clone(); 5].into();
    assert_eq!(view(&actions).summary(), "Grant access: 5 actions");
}

#[test]
fn a_refusal_is_a_sentence_for_people() {
    let require = |check| json!({ "kind": "require", "checks": [check] });
    let bound = json!({ "amount": "500", "currency": "EUR" });
    for (objection, rest) in [
        (require(json!({ "pointer": "/amount", "relation": "at_most", "bound": bound })), ". The limit is €500.00."),
        (require(json!({ "pointer": "/amount", "relation": "at_most", "limit": 50_000 })), ". The limit is €500.00."),
        (
            require(json!({ "pointer": "/amount", "relation": "at_most", "money": bound })),
            ". The rule allows no amount in EUR.",
        ),
        (
            require(json!({ "pointer": "/to", "relation": "equals", "limit": "DE02" })),
            " to “DE99”. The rule requires that “to” is “DE02”.",
        ),
        (
            json!({ "kind": "wrong_arguments", "expected": { "to": "DE02" } }),
            " to “DE99”. “to” was “DE99”, and must be “DE02”.",
        ),
        (json!({ "kind": "too_many", "max": 1 }), " to “DE99”. The limit is 1 call."),
        (json!({ "kind": "of_a_later_release" }), " to “DE99”. A rule refused the call."),
        (json!(null), " to “DE99”. A rule refused the call."),
    ] {
        let mut refused = refund(&json!({ "amount": 480_000, "to": "DE99" }))["actions"][0].take();
        refused["objection"] = objection;
        let attempts = view(&json!({ "refused": [refused, refused] })).attempts;
        assert_eq!(attempts, [format!("The agent first tried to refund €4,800.00{rest}")]);
    }
}
