//! The view of each kind of value.

use super::*;

fn rows(arguments: &serde_json::Value) -> Vec<Argument> {
    view(&one(json!({ "arguments": arguments }))).calls.remove(0).arguments
}

fn lines(row: &Argument) -> Vec<(Change, String)> {
    let (View::Code(lines) | View::Diff(lines)) = &row.view else { panic!("{row:?}") };
    lines.iter().map(|line| (line.change, marked(&line.spans))).collect()
}

fn mail(html: &str) -> Mail {
    let actions = one(json!({ "arguments": { "body": html }, "show": { "/body": { "kind": "html" } } }));
    let View::Mail(mail) = view(&actions).calls.remove(0).arguments.remove(0).view else { panic!("{html}") };
    mail
}

fn reworked(name: &str, old: &str, new: &str) -> Allowed {
    let show = json!({ "/page": { "kind": "html" } });
    let mut actions = one(json!({ "arguments": { name: new }, "show": show, "isNew": true }));
    actions["replaced"] = one(json!({ "arguments": { name: old }, "show": show }))["actions"].take();
    actions["isAgain"] = true.into();
    view(&actions)
}

#[test]
fn a_script_is_whole_and_only_a_very_long_one_folds() {
    for (count, is_folded) in [(9, false), (200, false), (201, true)] {
        let script = format!("{}DROP TABLE a;\nCOMMIT;", "-- <p>Safe to run online.</p>\n".repeat(count - 2));
        let allowed = view(&one(json!({ "arguments": { "script": script } })));
        assert_eq!(allowed.calls[0].arguments[0].extent(), format!("All {count} lines"));
        assert_eq!(allowed.has_folded_value(), is_folded);
        assert!(allowed.to_text().contains("\n    | DROP TABLE a;\n") && !allowed.summary().contains("Safe"));
    }
}

#[test]
fn only_characters_that_can_deceive_are_marked() {
    let row = &rows(&json!({ "content": "\ta\r\nb\rc\u{202e}\r\n" }))[0];
    assert_eq!(lines(row), [(Change::Same, "\ta".into()), (Change::Same, "b[U+000D]c[U+202E]".into())]);
}

#[test]
fn an_edit_is_one_diff_at_any_depth() {
    let [old, new] = ["a:\n  on: name", "a:\n  on: text"];
    let expected = [(Change::Same, "a:"), (Change::Removed, "  on: [-name-]"), (Change::Added, "  on: {+text+}")];
    let show = json!({ "/find": { "kind": "old_text" }, "/put": { "kind": "new_text" } });
    for (arguments, label) in [
        (json!({ "path": "f", "old_string": old, "new_string": new }), "Changes"),
        (json!({ "path": "f", "edits": [{ "oldText": old, "newText": new }] }), "Edits 1"),
        (json!({ "path": "f", "find": old, "put": new }), "Changes"),
    ] {
        let allowed = view(&one(json!({ "arguments": arguments, "show": show })));
        let [_, row] = &allowed.calls[0].arguments[..] else { panic!("{allowed:?}") };
        assert_eq!(lines(row), expected.map(|(change, text)| (change, text.to_owned())));
        assert_eq!(row.label, label);
        assert!(allowed.to_text().contains("| -   on: name\n    | +   on: text"));
    }
    assert_eq!(rows(&json!({ "old_path": "a", "new_path": "b" })).len(), 2);
    assert!(rows(&json!({ "old_text": "a\n", "new_text": "a\r\n" }))[0].extent().ends_with("from LF to CRLF"));
}

#[test]
fn a_patch_tells_headers_from_content() {
    let patch = "--- a/f\n+++ b/f\n@@ -1 +1 @@\n--- note\n+++ i\n same";
    let found = lines(&rows(&json!({ "patch": patch }))[0]);
    assert_eq!(found[1], (Change::Same, "+++ b/f".into()));
    assert_eq!(found[3..5], [(Change::Removed, " -- note".into()), (Change::Added, " ++ i".into())]);
    assert!(matches!(rows(&json!({ "sql": patch }))[0].view, View::Code(_)));
}

#[test]
fn a_rework_marks_only_the_changed_words() {
    let filler = "Your data stay as they are. ".repeat(1000);
    for tag in ["", "<p>"] {
        let text = |time, share| format!("{tag}From {time} on. {filler}We credit {share} percent.");
        let allowed = reworked("body", &text("02:00", 10), &text("03:00", 100));
        let row = &allowed.calls[0].arguments[0];
        let (View::Prose(spans) | View::Mail(Mail { text: spans, .. })) = &row.view else { panic!("{row:?}") };
        assert_eq!(
            marked(spans).replace(&filler, ""),
            format!("{tag}From [-02:00-]{{+03:00+}} on. We credit [-10-]{{+100+}} percent.")
        );
        assert_eq!(row.extent(), "2 changes since it was sent back");
        assert!(row.before.is_none() && allowed.to_text().contains("Changed: “10” → “100”"));
    }
    for (name, old, new, expected) in [
        ("sql", "a\nb", "a\nc", "| - b\n    | + c"),
        ("body", "<a href=//a>x</a>", "<a href=//b>x</a>", "Changed since it was sent back"),
        ("body", "<p>x", "<p class=a>x", "Changed: “” → “ class=a”"),
        ("page", "<p>x", "<p class=a>x", "Only its markup has changed"),
    ] {
        assert!(reworked(name, old, new).to_text().contains(expected), "{expected}");
    }
}

#[test]
fn a_mail_has_its_text_and_the_real_targets_of_its_links() {
    let html = "<p>Read  <a href='https://help.example.com/a'>our\n<b>guide</b></a> &amp; pay&#x202e;.</p><ul><li>One<li>Two</ul>";
    let plain = mail(html);
    assert_eq!(marked(&plain.text), "Read our guide[1] & pay[U+202E].\n\n• One\n• Two");
    assert!(plain.notes.is_empty() && plain.source == html);
    for (link, host, has_hint) in [
        ("<a href='https://www.example.com/a'>Example.com.</a>", "www.example.com", false),
        ("<a href='https://staging.example.com'>status.example.com</a>", "staging.example.com", true),
        ("<A HREF='https://bank.example@other.example'>https://bank.example", "other.example", true),
        ("<a href='https://bücher.example'>books</a>", "xn--bcher-kva.example", false),
        ("<a href='mailto:b@example.com'>a@example.com</a>", "", true),
        ("<a href='javascript:go()'>here</a>", "", true),
        ("<img src='https://pixel.example/a'>", "pixel.example", false),
    ] {
        let found = mail(link).links.remove(0);
        assert_eq!((found.host.as_str(), !found.hints.is_empty()), (host, has_hint), "{link}");
    }
    assert_eq!(rows(&json!({ "body": "Mira <a@example.com>" }))[0].view, View::Plain);
}

#[test]
fn a_mail_says_what_its_text_lacks() {
    for html in [
        "<p hidden>a",
        "<p>a<style>b</style>",
        "<p>a<script>b</script>",
        "<p>a<!--b-->",
        "<p>a<?pay 900?>",
        "<p>a<b c",
        "<p><s>a",
        "<p b>a",
        "<p>a</nora@acme.example>",
    ] {
        let found = mail(html);
        assert_eq!((marked(&found.text).as_str(), found.notes.len()), ("a", 1), "{html}");
    }
}

#[test]
fn a_guess_of_html_only_adds_to_the_whole_text() {
    let ticket = "Fails if count<limit && total>0. Ask <nora@acme.example>.\n<img src='https://cdn.example/a.png'>";
    let View::Mail(guessed) = rows(&json!({ "body": ticket })).remove(0).view else { panic!() };
    assert_eq!((marked(&guessed.text).as_str(), guessed.links[0].host.as_str()), (ticket, "cdn.example"));
    assert!(!mail(ticket).notes.is_empty());
}

#[test]
fn a_text_in_hebrew_keeps_its_direction() {
    let text = "ההזמנה A-17 נשלחה\nתודה רבה";
    for name in ["body", "content"] {
        assert!(matches!(rows(&json!({ name: text }))[0].view, View::Prose(_)), "{name}");
    }
    let declared = mail(&format!("<div dir=RTL>{text}</div>"));
    assert!(declared.is_right_to_left && declared.notes.is_empty());
}

#[test]
fn a_headline_follows_the_order_of_the_schema() {
    let mut actions = one(json!({ "arguments": { "bcc": "c@x.example", "cc": "b@x.example", "to": "a@x.example" } }));
    let schema = json!({ "properties": { "to": {}, "cc": {}, "bcc": {}, "subject": {} } });
    actions["definitions"] = json!({ "shop/refund": { "inputSchema": schema, "destination": "https://mail.example" } });
    assert_eq!(view(&actions).summary(), "Refund: to “a@x.example”, cc “b@x.example”");
    assert!(view(&actions).to_text().contains("Destination of shop/refund: https://mail.example"));
}

#[test]
fn the_schema_suggests_a_kind_and_show_overrides_it() {
    let mut actions = one(json!({
        "arguments": { "a": 1_801_440_000, "b": 1_801_440_000_000_u64, "c": -1, "d": "<p>x", "e": "<p>x", "f": ["x", "y, z", "7"] },
        "show": { "/b": { "kind": "time_ms" }, "/c": { "kind": "time" }, "/e": { "kind": "text" } },
    }));
    let html = json!({ "contentMediaType": "text/html" });
    let properties = json!({ "a": { "anyOf": [{ "$ref": "#/$defs/at" }] }, "d": html, "e": html });
    let schema = json!({ "properties": properties, "$defs": { "at": { "format": "unix-time" } } });
    actions["definitions"] = json!({ "shop/refund": { "inputSchema": schema } });
    let text = view(&actions).to_text();
    for part in [
        "a: 2027-02-01T00:00:00.000Z, sent as 1801440000",
        "b: 2027-02-01T00:00:00.000Z",
        "c: -1",
        "d: (the text of its HTML)",
        "e: “<p>x”",
        "f:\n    | • x\n    | • “y, z”\n    | • “7”",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn a_name_stands_beside_its_id_and_has_a_source() {
    let names = json!({ "/user": { "text": "Ravi Nair", "from": "dir/list", "at": "2027-01-01T14:18:00Z" } });
    let allowed = view(&one(json!({ "arguments": { "user": "00g7hs2LmN4" }, "names": names })));
    assert!(allowed.to_text().contains("user: “00g7hs2LmN4”\n    Name: Ravi Nair"));
    assert_eq!(allowed.name_sources(), ["Names come from the answer of dir/list, 2027-01-01T14:18:00.000Z."]);
}

#[test]
fn no_argument_takes_the_label_of_another() {
    let allowed = allowed(&list(&[r#"{"amount":4800,"refund":"€48.00","user_id":1}"#; 2], EUROS));
    assert_eq!(allowed.columns().unwrap(), ["Refund (amount)", "Refund (refund)", "User id"]);
}

#[test]
fn a_correction_is_typed_as_it_is_shown() {
    let cents = json!({ "currency": "EUR", "minor_units": true });
    for (show, value, typed, expected) in [
        (&cents, json!(4800), "40.00", Ok("4000")),
        (&cents, json!(4800), "€1.040,5", Ok("104050")),
        (&cents, json!(4800), "4.000", Err("more than one meaning")),
        (&cents, json!(4800), "0.005", Err("at most 2 decimals")),
        (&cents, json!(4800), "40 USD", Err("A number is needed")),
        (&json!({ "currency": "JPY", "minor_units": true }), json!(4800), "40", Ok("40")),
        (&json!({ "currency": "KWD", "minor_units": true }), json!(4800), "4.5", Ok("4500")),
        (&json!({ "currency": "EUR" }), json!("48.00"), "40", Ok("40.00")),
        (&json!({ "kind": "time" }), json!(1_801_439_940), "2027-02-01 00:00", Ok("1801440000")),
        (&json!({ "kind": "time" }), json!("2027-02-01T09:00:00+01:00"), "1 Feb 2027, 10:00", Err("in this form")),
        (&json!({}), json!("DELETE FROM a"), "DELETE FROM a\r\nWHERE id = 7", Ok("DELETE FROM a\nWHERE id = 7")),
        (&json!({}), json!("a\nb"), "a\r\nc", Ok("a\nc")),
        (&json!({}), json!("a\r\nb"), "a\nc", Ok("a\r\nc")),
        (&json!({}), json!(true), "no", Ok("false")),
    ] {
        let actions = one(json!({ "arguments": { "a": value }, "show": { "/a": show }, "correctable": ["/a"] }));
        let correct =
            |typed: &str| corrected_value(&read(&actions).unwrap(), 1, "/a", typed, &English(Titles::default()));
        match expected {
            Ok(sent) => assert_eq!(correct(typed).unwrap(), sent),
            Err(part) => assert!(correct(typed).unwrap_err().contains(part), "{typed}"),
        }
        let untouched = view(&actions).calls[0].arguments[0].input.clone().unwrap().typed;
        assert_eq!(correct(&untouched).unwrap(), value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    }
}

#[test]
fn actions_of_one_tool_keep_the_labels_of_their_own_rules() {
    let actions = [EUROS, "{}", EUROS].map(|show| action(1, r#"{"amount":5}"#, show)).join(",");
    let calls = allowed(&format!(r#""actions":[{actions}]"#)).calls;
    assert_eq!(calls.iter().map(|call| &call.arguments[0].label).collect::<Vec<_>>(), ["Refund", "Amount", "Refund"]);
}
