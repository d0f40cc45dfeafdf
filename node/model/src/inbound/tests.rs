#![expect(clippy::unwrap_used, reason = "tests")]

use agentprocess::{Document, json};
use quorate_proto::bindings::Signature;
use quorate_proto::condition::Condition;
use quorate_proto::inbound::{InboundModes, InboundOptions};

use super::*;

fn webhook(filter: &str, each: Option<&str>) -> InboundWebhook {
    let filter = Condition::from_json(json::parse(filter.as_bytes(), 9).unwrap().as_object().unwrap()).unwrap();
    InboundWebhook {
        secret: String::new(),
        signature: Signature::Standard,
        action: InboundAction::Start,
        fields: [("v".to_owned(), "/v".to_owned())].into(),
        options: InboundOptions { filter, each: each.map(str::to_owned), ..InboundOptions::default() },
        modes: InboundModes::default(),
    }
}

/// The id and the fields of each delivery, or what else becomes of it.
fn outcomes(webhook: &InboundWebhook, kind: &str, body: &str) -> String {
    let source =
        format!("---\nname: p\ndescription: d\ninputs: {{ v: {kind} }}\nsteps: [{{ id: z, finish: ok }}]\n---\n");
    let inputs = Document::read(source.as_bytes()).unwrap().process.inputs;
    let headers = [("webhook-id", "d"), ("content-type", "application/x-www-form-urlencoded; charset=UTF-8")];
    let headers = headers.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let show = |Delivery { id, wish }| match wish {
        Intent::Act(content) => format!("{} {}", id.unwrap(), content.fields),
        Intent::Ignored(_) => "ignored".to_owned(),
        Intent::Invalid(_) => "invalid".to_owned(),
    };
    match read(webhook, Inputs { fields: Some(&inputs), key: None }, &headers, body.as_bytes()) {
        Request::Challenge(text) => text,
        Request::One(delivery) => show(delivery),
        Request::Several(deliveries) => deliveries.into_iter().map(show).collect::<Vec<_>>().join(", "),
    }
}

#[test]
fn a_value_is_converted_only_without_a_doubt() {
    let convert = |kind, sent: &str| outcomes(&webhook("{}", None), kind, &format!(r#"{{"v":{sent}}}"#));
    for (kind, sent, taken) in [
        ("number", r#""40.50""#, "40.50"),
        ("number", r#""-0.125""#, "-0.125"),
        ("number", r#""12345678901234567890.10""#, "12345678901234567890.10"),
        ("string", "820982911946154508", r#""820982911946154508""#),
        ("boolean", r#""false""#, "false"),
        ("datetime", "1800000000", r#""2027-01-15T08:00:00.000Z""#),
        ("datetime", r#""1800000000000""#, r#""2027-01-15T08:00:00.000Z""#),
        ("{ type: list, items: number }", r#"["1",2]"#, "[1,2]"),
    ] {
        assert_eq!(convert(kind, sent), format!(r#"d {{"v":{taken}}}"#));
    }
    for doubtful in ["1,250", "1.250", "12E3", "007", " 1", "€5", "1.", "NaN", "１２"] {
        assert_eq!(convert("number", &format!(r#""{doubtful}""#)), format!(r#"d {{"v":"{doubtful}"}}"#));
    }
    assert_eq!([convert("boolean", "1"), convert("datetime", "20270115")], [r#"d {"v":1}"#, r#"d {"v":20270115}"#]);
    assert_eq!([convert("date", r#""""#), convert("string", r#""""#)], ["d {}", r#"d {"v":""}"#]);
}

#[test]
fn a_form_is_read_like_json() {
    for (body, expected) in [
        ("v=Pr%C3%BCfung+7&w=", r#"d {"v":"Prüfung 7"}"#),
        ("v=a&v=b", r#"d {"v":["a","b"]}"#),
        ("v=", "d {}"),
        ("payload=%7B%22v%22%3A%22a%22%7D", r#"d {"v":"a"}"#),
        ("\u{feff}{\"v\":\"a\"}", r#"d {"v":"a"}"#),
        ("v=Pr%FCfung", "invalid"),
        (r#"{"v":"cut"#, "invalid"),
    ] {
        assert_eq!(outcomes(&webhook("{}", None), "string", body), expected);
    }
}

#[test]
fn a_missing_value_matches_no_filter() {
    for (filter, is_taken) in [
        (r#"{"/v":{"above":100}}"#, true),
        (r#"{"/v":{"above":200}}"#, false),
        (r#"{"/n":{"equals":"7"},"headers.Webhook-Id":{"one_of":["d"]}}"#, true),
        (r#"{"/other":{"not_equals":"x"}}"#, false),
        (r#"{"/none":{"not_equals":"x"}}"#, false),
        (r#"{"headers.other":{"not_equals":"x"}}"#, false),
    ] {
        let outcome = outcomes(&webhook(filter, None), "number", r#"{"v":"100.01","n":7,"none":null}"#);
        assert_eq!(outcome != "ignored", is_taken, "{filter}");
    }
}

#[test]
fn a_filter_refuses_an_amount_in_doubt_unless_it_ignores_the_delivery_anyway() {
    let webhook = webhook(r#"{"/v":{"above":100},"/type":{"equals":"a"}}"#, None);
    assert_eq!(outcomes(&webhook, "string", r#"{"v":"1,250.00","type":"a"}"#), "invalid");
    assert_eq!(outcomes(&webhook, "string", r#"{"v":"1,250.00","type":"b"}"#), "ignored");
}

#[test]
fn each_element_has_an_id_of_its_own() {
    let mut webhook = webhook(r#"{"/v":{"above":1},"body/live":{"equals":true}}"#, Some("/all"));
    let body = r#"{"live":true,"all":[{"v":1},{"v":2,"id":"e"},{"v":3}]}"#;
    assert_eq!(outcomes(&webhook, "number", body), r#"ignored, d [1] {"v":2}, d [2] {"v":3}"#);
    webhook.options.id = Some("/id".to_owned());
    assert_eq!(outcomes(&webhook, "number", body), r#"ignored, e {"v":2}, invalid"#);
    let list = |count| format!(r#"{{"live":true,"all":[{}]}}"#, vec!["0"; count].join(","));
    for (body, expected) in
        [("{}", "ignored"), (r#"{"live":true}"#, "invalid"), (&list(0), "ignored"), (&list(251), "invalid")]
    {
        assert_eq!(outcomes(&webhook, "number", body), expected, "{body}");
    }
}

#[test]
fn a_filter_can_ask_what_exists_and_what_a_value_contains() {
    let body = r#"{"v":"urgent: pay","empty":"","off":false,"none":null,"tags":["vip","7"],"ids":[7]}"#;
    for (place, relation, is_taken) in [
        ("/off", r#""exists":true"#, true),
        ("/empty", r#""exists":true"#, true),
        ("/none", r#""exists":true"#, false),
        ("/none", r#""exists":false"#, true),
        ("/other/deep", r#""exists":false"#, true),
        ("/tags", r#""exists":false"#, false),
        ("headers.Webhook-Id", r#""exists":true"#, true),
        ("headers.Other", r#""exists":false"#, true),
        ("/v", r#""contains":"urgent""#, true),
        ("/tags", r#""contains":"vip""#, true),
        ("/tags", r#""contains":"vi""#, false),
        ("/tags", r#""contains":7"#, true),
        ("/ids", r#""contains":"7""#, true),
        ("/other", r#""contains":"x""#, false),
        ("headers.Content-Type", r#""contains":"form""#, true),
    ] {
        let filter = format!(r#"{{"{place}":{{{relation}}}}}"#);
        let expected = if is_taken { r#"d {"v":"urgent: pay"}"# } else { "ignored" };
        assert_eq!(outcomes(&webhook(&filter, None), "string", body), expected, "{filter}");
    }
}

#[test]
fn a_preset_knows_the_test_flag_of_its_sender() {
    for (sender, header, fields, is_test) in [
        ("stripe", None, r#""livemode":false"#, true),
        ("stripe", None, r#""livemode":true,"test":true"#, false),
        ("shopify", None, r#""test":true"#, true),
        ("shopify", Some(("x-shopify-test", "false")), r#""test":true"#, true),
        ("shopify", Some(("x-shopify-test", "true")), r#""test":false"#, true),
        ("shopify", None, r#""transactions":[{"test":true}]"#, true),
        ("shopify", None, r#""test":false"#, false),
        ("github", Some(("x-github-event", "ping")), r#""v":1"#, true),
        ("github", Some(("x-github-event", "push")), r#""v":1"#, false),
        ("zendesk", Some(("x-zendesk-webhook-id", "test_webhook:1")), r#""v":1"#, true),
        ("svix", None, r#""livemode":false,"test":true"#, false),
    ] {
        // The flag of a request holds for the elements of its list, too.
        for each in [None, Some("/all")] {
            let mut webhook = webhook("{}", each);
            webhook.signature = Signature::Preset(sender.to_owned());
            webhook.options.id = Some("/id".to_owned());
            let headers = header.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            let body = format!(r#"{{"id":1,"all":[{{"id":2}}],{fields}}}"#);
            let wish = match read(&webhook, Inputs::default(), &headers, body.as_bytes()) {
                Request::One(delivery) => delivery.wish,
                Request::Several(mut deliveries) => deliveries.remove(0).wish,
                Request::Challenge(text) => panic!("{text}"),
            };
            assert!(
                matches!(wish, Intent::Act(content) if content.is_test_only == is_test),
                "{sender} {header:?} {body}"
            );
        }
    }
}

#[test]
fn a_time_with_its_zone_is_read_as_senders_write_it() {
    let convert = |sent: &str| outcomes(&webhook("{}", None), "datetime", &format!(r#"{{"v":"{sent}"}}"#));
    for (sent, taken) in [
        ("2026-12-30T10:00:00.000+0100", "2026-12-30T10:00:00+01:00"),
        ("2026-12-30T10:00:00.250-0530", "2026-12-30T10:00:00.25-05:30"),
        ("2026-12-30 09:00:00 UTC", "2026-12-30T09:00:00+00:00"),
        ("2026-12-30 10:00:00 +0100", "2026-12-30T10:00:00+01:00"),
        ("2026-12-30 10:00:00+01", "2026-12-30T10:00:00+01:00"),
        ("2026-12-30T09:00Z", "2026-12-30T09:00:00+00:00"),
        ("Wed, 30 Dec 2026 09:00:00 GMT", "2026-12-30T09:00:00+00:00"),
    ] {
        assert_eq!(convert(sent), format!(r#"d {{"v":"{taken}"}}"#));
    }
    for same in ["2026-12-30T09:00:00.000Z", "2026-12-30 09:00:00", "2026-12-30 09:00 CST", "01/02/2027 09:00 UTC"] {
        assert_eq!(convert(same), format!(r#"d {{"v":"{same}"}}"#));
    }
}

#[test]
fn half_an_emoji_is_replaced_and_other_faults_of_a_body_are_named() {
    for (body, taken) in [
        (r#"{"title":"cut \ud83d","v":"\ud83d\ude00"}"#, "😀"),
        (r#"{"v":"\ude00\ud83d\ud83d\ude00"}"#, "\u{fffd}\u{fffd}😀"),
        (r#"{"title":"\uD83D","v":"\\ud83d"}"#, r"\\ud83d"),
        ("payload=%7B%22v%22%3A%22%5Cud83d%22%7D", "\u{fffd}"),
    ] {
        assert_eq!(outcomes(&webhook("{}", None), "string", body), format!(r#"d {{"v":"{taken}"}}"#));
    }
    let form = [("content-type".to_owned(), "application/x-www-form-urlencoded".to_owned())].into();
    for (body, cause) in [
        (&br#"{"other":{"a":1,"a":2}}"#[..], "at byte 10: duplicate key `a`"),
        (&br#"payload={"a":1,"a":2}"#[..], "The field payload is not valid JSON at byte 1: duplicate key `a`"),
        (&b"{\"a\":\"\xfc\"}"[..], "not UTF-8"),
        (&b"{\"a\":\"\n\"}"[..], "control character"),
    ] {
        let message = parse(&form, body).unwrap_err().message;
        assert!(message.contains(cause), "{message}");
    }
}

#[test]
fn a_start_and_an_event_have_one_key() {
    let headers = [("webhook-id".to_owned(), "d".to_owned())].into();
    let action = InboundAction::EventByKey { name: "paid".to_owned(), key: "/v".to_owned() };
    let webhooks = [webhook("{}", None), InboundWebhook { action, ..webhook("{}", None) }];
    for (kind, sent, key) in [
        ("string", "4711.0", "4711"),
        ("string", "4.711e3", "4711"),
        ("string", r#""4711.0""#, "4711.0"),
        ("number", "4711.0", "4711"),
        ("number", r#""4711.0""#, "4711"),
    ] {
        let source =
            format!("---\nname: p\ndescription: d\ninputs: {{ v: {kind} }}\nsteps: [{{ id: z, finish: ok }}]\n---\n");
        let fields = Document::read(source.as_bytes()).unwrap().process.inputs;
        let (inputs, body) = (Inputs { fields: Some(&fields), key: Some("v") }, format!(r#"{{"v":{sent}}}"#));
        let [start, event] =
            webhooks.each_ref().map(|webhook| match read(webhook, inputs, &headers, body.as_bytes()) {
                Request::One(Delivery { wish: Intent::Act(content), .. }) => content,
                other @ (Request::One(_) | Request::Several(_) | Request::Challenge(_)) => panic!("{other:?}"),
            });
        let started = key_text(start.fields.get("v").unwrap()).unwrap();
        assert_eq!([started, event.target], [key; 2], "{kind} {sent}");
    }
}
