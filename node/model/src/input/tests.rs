#![expect(clippy::unwrap_used, reason = "tests")]

use agentprocess::json;
use agentprocess::time::Timestamp;
use jiff::civil::Date;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

fn berlin() -> TimeZone {
    TimeZone::get("Europe/Berlin").unwrap()
}

fn declared(source: &str) -> FieldSpec {
    FieldSpec::parse(&json::parse(source.as_bytes(), 9).unwrap())
}

/// The value as JSON, the readings after `?`, or the message after `!`.
fn outcome(result: Result<Value, InputError>) -> String {
    match result {
        Ok(value) => value.to_string().trim_matches('"').to_owned(),
        Err(unclear) if unclear.readings.is_empty() => format!("! {}", unclear.message),
        Err(unclear) => format!("? {}", unclear.readings.into_iter().map(|r| r.text).collect::<Vec<_>>().join(" | ")),
    }
}

/// Of a message, the start is enough.
fn assert_read(kind: FieldType, cases: &[(&str, &str)]) {
    for (typed, expected) in cases {
        let found = outcome(read(&FieldSpec::of(kind), typed, &berlin()));
        assert!(found == *expected || (expected.starts_with('!') && found.starts_with(expected)), "{typed:?}: {found}");
    }
}

#[test]
fn a_number_with_two_readings_is_asked_about() {
    let cases = [("48.000", "? 48000 | 48"), ("1,125", "? 1.1250 | 1125"), ("-2.500", "? -2500 | -2.5")];
    assert_read(FieldType::Number, &cases);
    let unclear = read(&FieldSpec::of(FieldType::Number), "1.125", &berlin()).unwrap_err();
    assert_eq!(
        unclear.to_string(),
        "“1.125” has more than one meaning; write 1125, or 1.1250 for 1.125 (1 and a fraction)"
    );
}

#[test]
fn a_number_with_one_reading_is_accepted() {
    let cases = [
        ("12,50", "12.50"),
        ("1.250,00", "1250.00"),
        ("1,250.00", "1250.00"),
        ("1 250", "1250"),
        ("\u{2212}1\u{202f}250,5", "-1250.5"),
        ("1’250.75", "1250.75"),
        ("12,50,000", "1250000"),
        ("0,125", "0.125"),
        ("+.5", "0.5"),
        ("1.250,-", "1250.00"),
        ("12.–", "12.00"),
        ("１２．５", "12.5"),
        ("1,5E+03", "1.5E+03"),
        (" 9007199254740993.10 ", "9007199254740993.10"),
    ];
    assert_read(FieldType::Number, &cases);
    for typed in ["", "-", "--1", "12 €", "5%", "1.2.3", "12 50", "1\t250", "1,25,0", "(5)", "1.250.00", "five"] {
        assert_read(FieldType::Number, &[(typed, "! a number is needed")]);
    }
}

#[test]
fn pasted_addresses_are_cleaned() {
    for typed in [
        "ana@example.com;",
        "Ana Roy <ana@example.com>",
        "Roy, Ana <ana@example.com>; ",
        "\"Roy, Ana\" <ana@example.com>",
        "ana@example.com (Ana Roy)",
        "mailto:ana@example.com?subject=Hi",
        "[ana@example.com](mailto:ana@example.com)",
        "\u{200b}“ana＠example.com”.",
        "'ana@example.com',",
        "ana@example.com。",
        "「ana@example.com」、",
        "• ana@example.com",
        "‹ana@example.com›",
        "SMTP:ana@example.com",
    ] {
        assert_read(FieldType::Person, &[(typed, "ana@example.com")]);
    }
    for typed in [
        "ana roy@example.com",
        "ana,roy@example.com",
        "ana@example,com",
        "ana@example..com",
        "a@b/c",
        "Ana",
        "ana@exam…",
        "ana@example.com’s",
        "mailto:ana%2Bx@example.com",
    ] {
        assert_read(FieldType::Person, &[(typed, "! an e-mail address is needed")]);
    }
    let cases = [(" O'Neil+x@Example.com ", "O'Neil+x@Example.com"), ("a@x.org; B <b@x.org>", "? a@x.org | b@x.org")];
    assert_read(FieldType::Person, &cases);
    assert_eq!(unreadable(FieldType::Person, "ana@example,com"), Value::Null, "the tool would take the text");
}

#[test]
fn dates_are_read_in_any_order() {
    for typed in [
        "24.12.2026",
        "12/24/2026",
        "24/12/2026",
        "2026/12/24",
        "2026年12月24日",
        "Dec. 24th, 2026",
        "24. Dezember 2026",
        "24 déc. 2026",
        "24 de diciembre de 2026",
        "24-Dec-2026 0:00",
    ] {
        assert_read(FieldType::Date, &[(typed, "2026-12-24")]);
    }
    assert_read(FieldType::Date, &[("1.2.2027", "2027-02-01"), ("01/02/2027", "? 2027-02-01 | 2027-01-02")]);
    for typed in ["24.12.26", "30.02.2027", "24/12/2569", "46380", "1 jui 2027", "2026-12-24 10:00", "tomorrow"] {
        assert_read(FieldType::Date, &[(typed, "! a date is needed")]);
    }
}

#[test]
fn times_are_read_in_their_zone() {
    let cases = [
        ("2027-03-01 10:00", "2027-03-01T10:00:00+01:00"),
        ("2027-07-18T08:30:05.5", "2027-07-18T08:30:05.5+02:00"),
        ("2027-07-18T08:30:00-08:00", "2027-07-18T08:30:00-08:00"),
        ("1.7.2027, 9:05 Uhr", "2027-07-01T09:05:00+02:00"),
        ("July 1, 2027 at 12:05 a.m. UTC", "2027-07-01T00:05:00+00:00"),
        ("7/13/2027 3:00 PM America/Chicago", "2027-07-13T15:00:00-05:00"),
        ("2027-07-01 10:00 GMT+0530", "2027-07-01T10:00:00+05:30"),
        ("2027-07-01 10:00 CST", "! the time zone is not clear"),
        ("2027-07-01", "! the time is missing"),
        ("2027-07-01 25:00", "! a date and a time are needed"),
        ("08:30", "! a date and a time are needed"),
    ];
    assert_read(FieldType::Datetime, &cases);
}

#[test]
fn a_time_that_the_clocks_skip_or_repeat_is_asked_about() {
    let cases = [
        ("2027-03-28 02:30", "? 2027-03-28T01:30:00+01:00 | 2027-03-28T03:30:00+02:00"),
        ("2027-10-31 02:30", "? 2027-10-31T02:30:00+02:00 | 2027-10-31T02:30:00+01:00"),
        ("2027-10-31 02:30 CET", "2027-10-31T02:30:00+01:00"),
    ];
    assert_read(FieldType::Datetime, &cases);
    let field = FieldSpec::of(FieldType::Datetime);
    let unclear = read(&field, "2027-03-28T02:30", &berlin()).unwrap_err();
    assert_eq!(unclear.message, "the clocks in Europe/Berlin skip 02:30 on that day");
    assert_eq!(text(&field, &"2027-07-18T15:30:00.250Z".into(), &berlin()), "2027-07-18T17:30:00.25");
    assert_eq!(text(&field, &"2027-10-31T00:30:00Z".into(), &berlin()), "2027-10-31T00:30:00Z");
}

#[test]
fn json_with_an_error_is_refused() {
    let cases = [
        (r#"{"town": "Halle",}"#, "! this JSON has an error at character 18; remove the last comma"),
        ("{“town”: “Halle”}", "! this JSON has an error at character 2; use straight double quotes"),
        (r#""town": "Halle","#, "! lines such as"),
        ("https://example.com", "! lines such as"),
        ("a: 1\na: 2", "! lines such as"),
        (r#"{"b": 1.0, "a": 2}"#, r#"{"b":1.0,"a":2}"#),
        ("town: Halle\nseats: 1.0\nrent: 1.200", r#"{"town":"Halle","seats":1.0,"rent":"1.200"}"#),
    ];
    assert_read(FieldType::Object, &cases);
}

#[test]
fn lines_of_an_object_are_stored_as_meant_or_refused() {
    for code in ["1.250", "12E3", "12e3", "7E-10", "0e5", "04109", "+49", "1,5", "2027-03-01", "10:30", "[draft] a"] {
        assert_read(FieldType::Object, &[(&format!("part: {code}"), &format!(r#"{{"part":"{code}"}}"#))]);
    }
    let cases = [
        ("a: 1.10\nb: 1.2E4", r#"{"a":1.10,"b":1.2E4}"#),
        ("- a: 1\n• b：2", r#"{"a":1,"b":2}"#),
        ("\u{feff}{\"a\": 1}", r#"{"a":1}"#),
        (r#"a: "x, b: y""#, r#"{"a":"x, b: y"}"#),
        ("town: Halle, zip: 06108", "! a line has several parts"),
        ("town: \"Halle\",\nfloor: 2", "! remove the comma"),
        ("home:\n  town: Halle", "! lines cannot be nested"),
        ("home: {town: Halle}", "! this JSON has an error"),
        ("'town': 'Halle'", "! lines such as"),
        (r#"home = {"town": "Halle"}"#, "! lines such as"),
        ("Meet at 10:30", "! lines such as"),
    ];
    assert_read(FieldType::Object, &cases);
    let field = FieldSpec::of(FieldType::Object);
    for source in [r#"{"a":12E3,"b":"12E3"}"#, r#"{"a":"x, b: y"}"#, r#"{"- a":1}"#, r#"{"a":"{"}"#] {
        let value = json::parse(source.as_bytes(), 9).unwrap();
        assert_eq!(read(&field, &text(&field, &value, &berlin()), &berlin()), Ok(value));
    }
}

#[test]
fn an_unusual_year_is_asked_about() {
    let dates = [
        ("0027-03-01", "? 2027-03-01 | 1927-03-01 | +000027-03-01"),
        ("0000-02-29", "? 2000-02-29 | +000000-02-29"),
        ("0202-03-01", "? +000202-03-01"),
        ("2570-03-01", "? +002570-03-01"),
        ("20271-03-01", "! a date is needed"),
        ("+000027-03-01", "0027-03-01"),
        ("1961-03-01", "1961-03-01"),
        ("31.12.9999", "9999-12-31"),
    ];
    assert_read(FieldType::Date, &dates);
    let times = [
        ("0027-03-01T10:00", "? 2027-03-01T10:00:00+01:00 | 1927-03-01T10:00:00+01:00"),
        ("0202-03-01T10:00", "! the year 0202 is unusual; correct it"),
        ("3027-03-01T10:00:00Z", "? +003027-03-01T10:00:00Z"),
        ("9999-12-31T23:59", "9999-12-31T23:59:00Z"),
    ];
    assert_read(FieldType::Datetime, &times);
    for (kind, stored) in [(FieldType::Date, "0001-01-01"), (FieldType::Datetime, "0001-01-01T00:00:00Z")] {
        let (field, value) = (FieldSpec::of(kind), Value::from(stored));
        assert_eq!(read(&field, &text(&field, &value, &berlin()), &berlin()), Ok(value));
    }
}

#[test]
fn choices_and_booleans_have_any_case() {
    assert_read(FieldType::Boolean, &[("TRUE", "true"), (" Nein", "false"), ("perhaps", "! choose yes or no")]);
    let choose = |source, typed| outcome(read(&declared(source), typed, &berlin()));
    assert_eq!(choose(r#"{"type":"string","one_of":["Low","High"]}"#, "low "), "Low");
    assert_eq!(choose(r#"{"type":"string","one_of":["Low","High"]}"#, "mid"), "! choose one of Low, High");
    assert_eq!(choose(r#"{"type":"number","one_of":[1.125,2.5]}"#, "1.125"), "1.125");
    assert_eq!(choose(r#"{"type":"number","one_of":[1.125,2.5]}"#, "2,50"), "2.50");
}

#[test]
fn pasted_lists_and_tables_are_split() {
    let columns = r#"{"type":"object","description":"what: string, netAmount: number"}"#;
    for (items, typed, expected) in [
        (r#""person""#, "Roy, Ana <a@x.org>; b@x.org", r#"["a@x.org","b@x.org"]"#),
        (r#""number""#, "1,5; 2", "[1.5,2]"),
        (r#""number""#, "1, 2, 3", "[1,2,3]"),
        (r#""number""#, "1,5", "? [1.5] | [1,5]"),
        (r#""string""#, "a\nb, c", r#"["a","b, c"]"#),
        (r#""string""#, "Rome, Italy", r#"? ["Rome, Italy"] | ["Rome","Italy"]"#),
        (
            r#""object""#,
            "what\tcost\r\nTaxi\t30\r\n\t\r\n\"A \"\"B\"\"\nC\"\t",
            r#"[{"what":"Taxi","cost":30},{"what":"A \"B\"\nC"}]"#,
        ),
        (columns, "Taxi\t12,50\n\t3", r#"[{"what":"Taxi","netAmount":12.50},{"netAmount":3}]"#),
        (columns, "Net amount\tWhat\n3\tBus", r#"[{"what":"Bus","netAmount":3}]"#),
        (columns, "Taxi\t1\tcash", "! a pasted row has too many cells; the columns are what, netAmount"),
    ] {
        let list = declared(&format!(r#"{{"type":"list","items":{items}}}"#));
        assert_eq!(outcome(read_list(&list, typed, &berlin())), expected, "{typed:?}");
    }
    // Without names in the first row, it would be lost.
    assert_eq!(elements(FieldType::Object, "Taxi\t30\nBus\t3"), ["Taxi\t30\nBus\t3"]);
}

#[test]
fn a_token_file_with_a_byte_order_mark_works() {
    let utf16: Vec<u8> = "\u{feff}a.b-c\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for file in ["\u{feff}a.b-c\r\n".as_bytes(), &utf16[..], b"Authorization: Bearer a.b-c", b"\"a.b\n-c\"\n"] {
        assert_eq!(token(&quorate_views::encoding::decode(file, None).unwrap()), "a.b-c");
    }
}

/// The mark between groups, the size of all groups but the last, the decimal mark, and the digit zero.
const NUMBER_FORMATS: [(&str, usize, char, char); 10] = [
    (",", 3, '.', '0'),
    (".", 3, ',', '0'),
    ("", 3, '.', '0'),
    ("", 3, ',', '0'),
    ("\u{202f}", 3, ',', '0'),
    ("\u{a0}", 3, ',', '0'),
    ("’", 3, '.', '0'),
    (",", 2, '.', '0'),
    ("\u{66c}", 3, '\u{66b}', '\u{660}'),
    ("，", 3, '．', '０'),
];
const DATE_FORMATS: [&str; 10] = [
    "%Y-%m-%d",
    "%d.%m.%Y",
    "%-d. %-m. %Y",
    "%-m/%-d/%Y",
    "%d/%m/%Y",
    "%d-%m-%Y",
    "%Y/%m/%d",
    "%Y. %-m. %-d.",
    "%B %-d, %Y",
    "%-d %b %Y",
];
const TIME_FORMATS: [&str; 3] = ["%H:%M", "%-I:%M %p", "%-H:%M:%S"];
const ZONES: [&str; 5] =
    ["Europe/Berlin", "America/New_York", "Asia/Kolkata", "Australia/Lord_Howe", "America/Santiago"];

/// The value, or the value of each reading. A reading must not lead to a further question.
fn meanings(kind: FieldType, typed: &str, zone: &TimeZone) -> Vec<Value> {
    let field = FieldSpec::of(kind);
    match read(&field, typed, zone) {
        Ok(value) => vec![value],
        Err(unclear) => unclear.readings.iter().map(|reading| read(&field, &reading.text, zone).unwrap()).collect(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_number_of_any_locale_is_stored_as_meant_or_asked_about(
        sign in "-?",
        whole in "0|[1-9][0-9]{0,9}",
        fraction in "(\\.[0-9]{1,4})?",
        (group_mark, size, decimal_mark, zero) in prop::sample::select(NUMBER_FORMATS.to_vec()),
    ) {
        let mut grouped = whole.clone();
        for from_end in (3..whole.len()).step_by(size) {
            grouped.insert_str(whole.len() - from_end, group_mark);
        }
        let digit = |c: char| c.to_digit(10).and_then(|digit| char::from_u32(u32::from(zero) + digit)).unwrap_or(c);
        let typed = format!("{sign}{grouped}{}", fraction.replace('.', &decimal_mark.to_string()));
        let typed: String = typed.chars().map(digit).collect();
        let meant = Value::from(Number::parse(&format!("{sign}{whole}{fraction}")).unwrap());
        let found = meanings(FieldType::Number, &typed, &TimeZone::UTC);
        prop_assert!(found.contains(&meant), "{} gives {:?}", typed, found);
        // Only one mark before exactly three digits is worth a question.
        let may_ask = (fraction.len() == 4 && whole.len() <= 3) || (fraction.is_empty() && (4..=6).contains(&whole.len()));
        prop_assert!(found.len() == 1 || may_ask, "{}", typed);
        let shown = text(&FieldSpec::of(FieldType::Number), &meant, &TimeZone::UTC);
        prop_assert_eq!(meanings(FieldType::Number, &shown, &TimeZone::UTC), vec![meant]);
    }

    #[test]
    fn a_date_of_any_locale_is_stored_as_meant_or_asked_about(
        (year, month, day) in (1900..2100_i16, 1..=12_i8, 1..=28_i8),
        pattern in prop::sample::select(DATE_FORMATS.to_vec()),
    ) {
        let date = Date::new(year, month, day).unwrap();
        let typed = date.strftime(pattern).to_string();
        let found = meanings(FieldType::Date, &typed, &TimeZone::UTC);
        prop_assert!(found.contains(&Value::from(date.to_string())), "{} gives {:?}", typed, found);
        prop_assert!(found.len() == 1 || (day <= 12 && day != month), "{}", typed);
    }

    #[test]
    fn a_time_of_any_locale_is_stored_as_meant_or_asked_about(
        minutes in 29_000_000..32_000_000_i64,
        near_change in prop::option::of(-90..90_i64),
        zone in prop::sample::select(ZONES.to_vec()),
        date_pattern in prop::sample::select(DATE_FORMATS.to_vec()),
        time_pattern in prop::sample::select(TIME_FORMATS.to_vec()),
    ) {
        let zone = TimeZone::get(zone).unwrap();
        let instant = |ms: i64| jiff::Timestamp::from_millisecond(ms).unwrap();
        let change = zone.following(instant(minutes * 60_000)).next().map(|change| change.timestamp().as_millisecond());
        let meant = change.zip(near_change).map_or(minutes * 60_000, |(change, distance)| change + distance * 60_000);
        let typed = zone.to_datetime(instant(meant)).strftime(&format!("{date_pattern} {time_pattern}")).to_string();
        let found = meanings(FieldType::Datetime, &typed, &zone);
        let is_meant = |value: &Value| Timestamp::parse(value.as_str().unwrap()) == Some(Timestamp(meant));
        prop_assert!(found.iter().any(is_meant), "{} gives {:?}", typed, found);
    }

    #[test]
    fn any_text_gets_its_type_or_a_message(typed in "[-0-9:.,/ \t\n\"@<>a-cTé年٣+]{0,24}") {
        for (_, kind) in FieldType::ALL.into_iter().filter(|(_, kind)| *kind != FieldType::List) {
            for value in meanings(kind, &typed, &berlin()) {
                prop_assert!(kind.matches(&value), "{:?} gives {}", typed, value);
            }
        }
        let list = read_list(&declared(r#"{"type":"list","items":"object"}"#), &typed, &berlin());
        prop_assert!(list.ok().is_none_or(|list| list.as_array().is_some()));
    }
}
