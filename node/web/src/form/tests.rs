#![expect(clippy::unwrap_used, reason = "tests")]

use agentprocess::json::{self, Object, Value};
use agentprocess::time::Timestamp;
use askama::Template;
use proptest::prelude::*;

use super::{Field, FormData, fields, posted, read};
use crate::browser;
use crate::time::Clock;

#[derive(Template)]
#[template(
    source = r#"{% import "fields.html" as fields %}{% call fields::list(form.iter()) %}{% endcall %}"#,
    ext = "html"
)]
struct Page {
    form: Vec<Field>,
}

const DECLARED: &str = r#"{
    "venue": "string",
    "price": { "type": "number", "description": "With tax" },
    "paid": "boolean",
    "agreed": { "type": "boolean", "optional": true },
    "day": "date",
    "doors": "datetime",
    "host": { "type": "person", "optional": true },
    "layout": { "type": "string", "one_of": ["rows", "a \"b\" & c"] },
    "stars": { "type": "number", "one_of": [1, 2.50] },
    "equipment": { "type": "list", "items": { "type": "string" }, "optional": true },
    "days": { "type": "list", "items": "date" },
    "rooms": { "type": "list", "items": { "type": "object", "description": "name: string, seats: number, open: boolean" } },
    "anything": "list",
    "address": "object",
    "field.paid": "string"
}"#;

fn object(text: &str) -> Object {
    json::parse(text.as_bytes(), 100).unwrap().as_object().unwrap().clone()
}

fn clock() -> Clock {
    Clock::new(Some("Europe/Berlin"), Timestamp::parse("2026-12-23T12:00:00Z").unwrap())
}

fn pairs(pairs: &[(&str, &str)]) -> FormData {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn page(declared: &Object, posted: &FormData, issues: &[&str]) -> String {
    let issues: Vec<_> = issues.iter().map(|issue| (*issue).to_owned()).collect();
    Page { form: fields(declared, posted, ("output", &issues), &clock()) }.render().unwrap()
}

/// What a browser sends after showing these values.
fn sent_again(declared: &Object, values: &Object) -> Object {
    let html = page(declared, &posted(declared, values, &clock()), &[]);
    read(declared, &browser::controls(&html).into_iter().collect(), &clock())
}

#[test]
fn what_was_typed_becomes_the_declared_types() {
    let posted = pairs(&[
        ("field.venue", "Alte Börse\r\nLeipzig"),
        ("field.price", " 4250.00 "),
        ("field.paid", "false"),
        ("field.day", "2027-03-18"),
        ("field.doors", "2027-03-18T08:30"),
        ("field.host", ""),
        ("field.layout", "rows"),
        ("field.stars", "2.50"),
        ("field.equipment", ""),
        ("column.0.rooms", "Great hall"),
        ("column.1.rooms", "180"),
        ("column.2.rooms", "true"),
        ("column.0.rooms", ""),
        ("column.1.rooms", ""),
        ("column.2.rooms", ""),
        ("column.0.rooms", "Gallery"),
        ("field.anything", "a"),
        ("field.anything", "[1, 2]"),
        ("field.address", "town: Leipzig\r\n\r\npostcode: \"04105\"\r\nfloor: 2"),
        ("field.unknown", "x"),
    ]);
    let expected = r#"{"venue":"Alte Börse\nLeipzig","price":4250.00,"paid":false,"day":"2027-03-18",
        "doors":"2027-03-18T08:30:00+01:00","layout":"rows","stars":2.50,"days":[],
        "rooms":[{"name":"Great hall","seats":180,"open":true},{"name":"Gallery"}],"anything":["a",[1,2]],
        "address":{"town":"Leipzig","postcode":"04105","floor":2}}"#;
    // Compares texts: 4250.0 would be another text.
    assert_eq!(read(&object(DECLARED), &posted, &clock()).to_string(), object(expected).to_string());
}

#[test]
fn what_cannot_be_read_is_sent_as_text_so_that_the_tool_refuses_it() {
    let posted = pairs(&[
        ("field.price", "about 4000"),
        ("field.paid", "maybe"),
        ("field.day", "tomorrow"),
        ("field.doors", "08:30"),
        ("field.address", "town: Leipzig\ntown: Halle"),
        ("field.days", "x"),
    ]);
    let expected = r#"{"price":"about 4000","paid":"maybe","day":"tomorrow","doors":"08:30","days":["x"],"rooms":[],
        "anything":[],"address":"town: Leipzig\ntown: Halle"}"#;
    assert_eq!(read(&object(DECLARED), &posted, &clock()), object(expected));
}

#[test]
fn rows_pasted_from_a_spreadsheet_become_a_table() {
    let declared = object(DECLARED);
    let rooms = |posted: &FormData| read(&declared, posted, &clock()).get("rooms").unwrap().to_string();
    for control in ["column.0.rooms", "paste.rooms"] {
        let posted = pairs(&[(control, "Name\tSeats\tOpen\r\nHall\t1 200\tTRUE\r\nAttic\t12\t\r\n")]);
        let expected = r#"[{"name":"Hall","seats":1200,"open":true},{"name":"Attic","seats":12}]"#;
        assert_eq!(rooms(&posted), expected);
        let shown: FormData = browser::controls(&page(&declared, &posted, &[])).into_iter().collect();
        assert_eq!(shown.all("column.0.rooms"), ["Hall", "Attic"]);
        assert_eq!(rooms(&shown), expected);
    }
    // The tool takes any object, so a row with an unclear cell is sent as text.
    let unclear = pairs(&[("column.0.rooms", "Hall"), ("column.1.rooms", "1.200")]);
    assert_eq!(rooms(&unclear), r#"["Hall\t1.200\t"]"#);
    let html = page(&declared, &unclear, &["output.rooms[0]: expected object"]);
    assert!(html.contains("Row 1, Seats: “1.200” has more than one meaning"), "{html}");
    let html = page(&declared, &pairs(&[("paste.rooms", "a\t1\tyes\tmore")]), &["output.rooms[0]: expected object"]);
    assert!(html.contains("too many cells") && html.contains("a\t1\tyes\tmore"), "{html}");

    let declared = object(r#"{"lines":{"type":"list","items":"object"}}"#);
    assert!(page(&declared, &FormData::default(), &[]).contains("paste a table from a spreadsheet"));
    let lines = read(&declared, &pairs(&[("field.lines", "what\tcost\r\nTaxi\t30\r\nBus\t2.5")]), &clock());
    assert_eq!(lines.to_string(), r#"{"lines":[{"what":"Taxi","cost":30},{"what":"Bus","cost":2.5}]}"#);
}

#[test]
fn issues_stand_at_their_fields() {
    let issues = [
        "output.price: expected number",
        "output.paid: missing",
        "output.days[1]: expected date",
        "output.pric: x",
        "reason: required",
    ];
    let form = fields(&object(DECLARED), &FormData::default(), ("output", &issues.map(str::to_owned)), &clock());
    let shown: Vec<_> =
        form.iter().flat_map(|field| field.issues.iter().map(|issue| (&*field.label, &**issue))).collect();
    let expected = [
        ("Price", "a number is needed, such as 4250.00"),
        ("Paid", "an answer is needed"),
        ("Days", "Row 2: a date is needed, such as 2027-03-18"),
    ];
    assert_eq!(shown, expected);
    let html = page(&object(DECLARED), &pairs(&[("field.price", "about 4000")]), &issues);
    assert!(
        html.contains(
            r#"value="about 4000" autocomplete="off" aria-describedby="f1-help f1-issues" aria-invalid="true""#
        )
    );
}

#[test]
fn rows_are_added_and_removed_without_javascript() {
    let declared = object(DECLARED);
    let rows = |change: (&str, &str)| {
        let posted = pairs(&[("field.equipment", "Projector"), ("field.equipment", "Microphones"), change]);
        assert!(posted.changes_rows());
        let controls = browser::controls(&page(&declared, &posted, &[]));
        let texts = controls.into_iter().filter(|(name, _)| name == "field.equipment").map(|(_, value)| value);
        texts.collect::<Vec<_>>()
    };
    assert_eq!(rows(("add", "equipment")), ["Projector", "Microphones", ""]);
    assert_eq!(rows(("remove", "0.equipment")), ["Microphones"]);
    assert_eq!(rows(("remove", "7.equipment")), ["Projector", "Microphones"]);
    assert_eq!(rows(("remove", "0.days")), ["Projector", "Microphones"]);
}

#[test]
fn scripts_in_declarations_and_values_are_text() {
    let evil = "\"'><script>alert(1)</script></textarea><img src=x onerror=alert(1)>";
    let quoted = Value::from(evil);
    let kinds = ["string", "number", "boolean", "date", "datetime", "person", "list", "object"];
    let declared: Vec<_> = kinds
        .iter()
        .map(|kind| format!(r#"{quoted}:{{"type":"{kind}","description":{quoted}}}"#))
        .chain([format!(r#"{quoted}:{{"type":"string","one_of":[{quoted}]}}"#)])
        .collect();
    for declared in declared {
        let declared = object(&format!("{{{declared}}}"));
        let posted: FormData = [(format!("field.{evil}"), evil.to_owned())].into_iter().collect();
        let html = page(&declared, &posted, &[&format!("output.{evil}: {evil}")]);
        assert!(!html.contains("<script") && !html.contains("<img"), "{html}");
        assert_eq!(html.matches("</textarea>").count(), html.matches("<textarea").count());
    }
}

/// A text that a person can type. Browsers have only one kind of line end.
fn typed() -> impl Strategy<Value = String> {
    prop_oneof!["[^\\r\\x00]{1,20}", "[ -~\\n]{1,20}", "-?[0-9]{1,3}(\\.[0-9]{1,3})?", Just("true".to_owned())]
}

fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        typed().prop_map(Value::from),
        any::<bool>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        Just(Value::Null),
    ];
    leaf.prop_recursive(3, 12, 3, |inner| {
        let members = prop::collection::btree_map(".{0,9}", inner.clone(), 0..3);
        prop_oneof![
            prop::collection::vec(inner, 0..3).prop_map(Value::from),
            members.prop_map(|all| object_of(all).into())
        ]
    })
}

fn object_of(members: impl IntoIterator<Item = (String, Value)>) -> Object {
    let mut object = Object::new();
    for (name, value) in members {
        object.set(name, value);
    }
    object
}

/// Values of `DECLARED`.
fn values() -> impl Strategy<Value = Object> {
    let number = || {
        "-?[1-9][0-9]{0,30}(\\.[0-9]{1,30})?(e[0-9]{1,3})?".prop_map(|text| json::parse(text.as_bytes(), 9).unwrap())
    };
    let date = || "20[0-9]{2}-(0[1-9]|1[0-2])-(0[1-9]|1[0-9]|2[0-8])".prop_map(Value::from);
    let room = (typed(), number(), any::<bool>()).prop_map(|(name, seats, open)| {
        object_of([("name".to_owned(), name.into()), ("seats".to_owned(), seats), ("open".to_owned(), open.into())])
            .into()
    });
    let list = |item: BoxedStrategy<Value>| prop::collection::vec(item, 1..4).prop_map(Value::from);
    let optional = |item: BoxedStrategy<Value>| prop::option::of(item);
    let first = (typed(), number(), any::<bool>(), optional(any::<bool>().prop_map(Value::from).boxed()), date());
    // Times between one and three at night can exist twice.
    let time = "20[0-9]{2}-0[1-9]-1[0-9]T1[0-9]:[0-5][0-9]:[0-5][0-9]\\.[0-9][1-9]Z".prop_map(|time| {
        let at = jiff::Timestamp::from_millisecond(Timestamp::parse(&time).unwrap().0).unwrap();
        jiff::ZonedDateTime::new(at, clock().zone().clone()).strftime("%Y-%m-%dT%H:%M:%S%.f%:z").to_string()
    });
    let second = (
        time,
        optional(Just(Value::from("a+b@example.com")).boxed()),
        prop_oneof![Just("rows"), Just("a \"b\" & c")],
        optional(list(typed().prop_map(Value::from).boxed()).boxed()),
        list(date().boxed()),
        list(
            prop_oneof![
                room,
                Just(object(r#"{"seats":1}"#).into()),
                any_value().prop_filter("an object", |v| v.as_object().is_some())
            ]
            .boxed(),
        ),
        list(any_value().boxed()),
        prop::collection::btree_map(".{0,9}", any_value(), 0..4).prop_map(object_of),
    );
    (first, second).prop_map(
        |((venue, price, paid, agreed, day), (doors, host, layout, equipment, days, rooms, anything, address))| {
            let mut all = Object::new();
            all.set("venue", venue.as_str()).set("price", price).set("paid", paid).set("day", day).set("doors", doors);
            all.set("layout", layout)
                .set("days", days)
                .set("rooms", rooms)
                .set("anything", anything)
                .set("address", address);
            all.set("field.paid", venue);
            for (name, value) in [("agreed", agreed), ("host", host), ("equipment", equipment)] {
                if let Some(value) = value {
                    all.set(name, value);
                }
            }
            all
        },
    )
}

proptest! {
    #[test]
    fn what_a_form_shows_is_what_it_sends(values in values()) {
        let again = sent_again(&object(DECLARED), &values);
        for (name, value) in values.iter() {
            prop_assert_eq!(Some(value), again.get(name), "{}", name);
        }
        prop_assert_eq!(again.len(), values.len());
    }

    #[test]
    fn any_post_is_read_and_shown_again(
        posted in prop::collection::vec((0..12usize, prop_oneof![typed(), Just(String::new()), Just("[".repeat(500))]), 0..12),
    ) {
        let names = ["field.venue", "field.price", "field.doors", "field.rooms", "column.0.rooms", "column.1.rooms", "column.9.rooms",
            "field.anything", "field.address", "add", "remove", "field.layout"];
        let posted: FormData = posted.into_iter().map(|(name, text)| (names[name].to_owned(), text)).collect();
        let declared = object(DECLARED);
        let sent = read(&declared, &posted, &clock());
        prop_assert!(json::parse(sent.to_string().as_bytes(), 100).is_ok());
        browser::controls(&page(&declared, &posted, &["output.rooms[99999999999999999999]: x", "output.rooms[", "output."]));
    }
}
