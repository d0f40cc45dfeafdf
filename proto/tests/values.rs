//! Tests of small types. They are not in the library, which would be compiled once more for them.
#![expect(clippy::unwrap_used, reason = "tests")]

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use quorate_proto::calendar::{Calendar, CalendarUnit};
use quorate_proto::condition::{Comparison, Condition};
use quorate_proto::figures::{Days, bucket, bucket_ms};
use quorate_proto::money::AmountRule;
use quorate_proto::released_texts::{HEADING, QUESTION_HEADING, without_allowed};
use quorate_proto::spelling::{grouped, joined};
use quorate_proto::{Caller, CallerKind, Entry, FeatureLevels, Grant, InvalidId, RunId, ShardedId, WorkItemId, codec};

fn json(text: &str) -> Value {
    agentprocess::json::parse(text.as_bytes(), 9).unwrap()
}

fn comparison(test: &str) -> Comparison {
    let condition = json(&format!(r#"{{"inputs.netAmount":{{{test}}}}}"#));
    Condition::from_json(condition.as_object().unwrap()).unwrap().0.remove(0)
}

#[test]
fn numbers_are_exact_and_another_type_decides_nothing() {
    for (test, value, expected) in [
        (r#""above":100"#, "100.000000000000000000001", Some(true)),
        (r#""above":100"#, "1e2", Some(false)),
        (r#""at_least":100"#, "100.0", Some(true)),
        (r#""below":-1"#, "-2", Some(true)),
        (r#""at_most":0"#, "1e-400", Some(false)),
        (r#""above":100"#, r#""50""#, None),
        (r#""above":100"#, "null", None),
        (r#""equals":1"#, "1.0", Some(true)),
        (r#""equals":true"#, r#""true""#, None),
        (r#""not_equals":"a""#, r#""A""#, Some(true)),
        (r#""one_of":["a","b"]"#, r#""b""#, Some(true)),
        (r#""one_of":["a","b"]"#, r#""c""#, Some(false)),
        (r#""one_of":["a","b"]"#, r#"["a"]"#, None),
        (r#""exists":true"#, "false", Some(true)),
        (r#""exists":false"#, "null", Some(true)),
        (r#""contains":"b""#, r#""abc""#, Some(true)),
        (r#""contains":"b""#, r#"["abc"]"#, Some(false)),
        (r#""contains":"b""#, "[]", Some(false)),
        (r#""contains":1"#, r#"["a",1.0]"#, Some(true)),
        (r#""contains":1"#, r#"[2,"1"]"#, None),
        (r#""contains":1"#, r#""1""#, None),
    ] {
        assert_eq!(comparison(test).holds(Some(&json(value))), expected, "{value} {test}");
    }
}

#[test]
fn people_are_told_the_value_and_the_limit() {
    let above = comparison(r#""above":100"#);
    assert_eq!(above.explain(Some(&json("80000.1234"))), "Net amount is 80,000.1234, above 100.");
    assert_eq!(comparison(r#""exists":false"#).explain(None), "Net amount has no value.");
    assert_eq!(above.explain(None), "Net amount is not known.");
    assert_eq!(comparison(r#""below":0"#).explain(Some(&json("-123"))), "Net amount is -123, below 0.");
}

#[test]
fn grants_and_groups_stay_apart() {
    let groups = ["", " a", "auditor:"];
    for grant in [
        Grant::Auditor,
        Grant::Publishes("leave"),
        Grant::ClusterStatus,
        Grant::Backup,
        Grant::Step { process: "leave", step: "check" },
        Grant::ActsFor("idp:7f/3a"),
        Grant::CreatedBy("idp:7f/3a"),
        Grant::Trigger,
        Grant::Key,
        Grant::Journal,
        Grant::Held,
        Grant::Blind,
    ] {
        let mut caller =
            Caller { groups: groups.map(str::to_owned).into(), ..Caller::new("demo", CallerKind::Agent, "a") };
        caller.grant(grant);
        assert_eq!(caller.grants().collect::<Vec<_>>(), [grant]);
        assert!(caller.groups.iter().eq(groups));
        assert_eq!(codec::decode(&codec::encode(&caller)), Ok(caller));
    }
}

#[test]
fn an_entry_of_a_newer_release_names_its_level() {
    let entry = |level| codec::encode(&(level, Timestamp(5), 1_u64, 99_u8));
    let error = |level| Entry::decode(&entry(level)).err().map_or_default(|error| error.0);
    let newer = FeatureLevels::SERVED.newest + 1;
    assert!(error(newer).contains(&format!("the cluster uses feature level {newer}")), "{}", error(newer));
    assert!(!error(newer - 1).contains("feature level"), "{}", error(newer - 1));
}

#[test]
fn ids_round_trip_and_have_one_spelling() {
    let run = RunId(ShardedId { shard: 513, random: [255, 0, 1, 2, 3, 4, 5, 6, 7, 254] });
    assert_eq!(run.to_string().parse(), Ok(run));
    let item = WorkItemId { run, number: 31 };
    assert_eq!(item.to_string().parse(), Ok(item));
    for bad in [
        "",
        "r_",
        "r_8f2",
        &run.to_string().to_uppercase(),
        &format!("{run}0"),
        &item.to_string().replace("_31", "_031"),
    ] {
        assert_eq!(
            bad.parse::<RunId>().map(|_| ()).and(bad.parse::<WorkItemId>().map(|_| ())),
            Err(InvalidId),
            "{bad}"
        );
    }
}

#[test]
fn a_bucket_is_within_a_32nd_of_each_of_its_times() {
    let edges = (5..64).flat_map(|bits| [(1u64 << bits) - 1, 1 << bits, (1 << bits) + 1]);
    for ms in (0..100_000).chain(edges).chain([u64::MAX]) {
        let middle = bucket_ms(bucket(ms));
        assert!(middle.abs_diff(ms) <= ms / 32, "{ms} is shown as {middle}");
        assert_eq!(bucket(middle), bucket(ms));
        assert!(bucket(ms) <= bucket(ms.saturating_add(1)));
    }
}

#[test]
fn only_a_newer_level_is_refused_and_names_the_release_to_install() {
    let levels = FeatureLevels { oldest: 2, newest: 3 };
    assert_eq!([1, 2, 3].map(|level| levels.check_data(level, "node 4")), [Ok(()), Ok(()), Ok(())]);
    assert_eq!(
        levels.check_data(4, "node 4").err().unwrap_or_default(),
        "the cluster uses feature level 4, but the release on node 4 supports only levels 2 to 3; install a newer release on \
         node 4"
    );
}

#[test]
fn another_spelling_is_the_same_value() {
    for same in ["INV-0042", "inv 42", " Inv.042\u{a0}", "IN\u{200b}V\u{2013}42", "ＩＮＶ４２"] {
        assert_eq!([joined(same), grouped(same)], ["inv42"; 2], "{same}");
    }
    assert_eq!(joined("MÜLLER 1 000"), joined("müller1000"));
    assert_eq!(["004711", "INV-402", "0", " - "].map(joined), ["4711", "inv402", "0", ""]);
    assert_eq!(["R/27/001", "r 27 - 1", "2027-00"].map(grouped), ["r27-1", "r27-1", "2027-0"]);
    for (apart, whole) in [("U\u{308}", "ü"), ("a\u{323}\u{302}", "ậ"), ("И\u{306}", "й"), ("か\u{3099}", "が")]
    {
        assert_eq!(grouped(apart), whole);
    }
}

#[test]
fn case_does_not_count_in_other_alphabets() {
    for small in ["счёт-42", "ґїє", "τιμολόγιος 7", "łódź żółć", "účtenka řž", "győr", "șț", "ığş", "ļņķ", "ÿ"]
    {
        assert_eq!(joined(small), joined(&small.to_uppercase()), "{small}");
    }
    assert_eq!(joined("τιμολόγιο"), joined("ΤΙΜΟΛΟΓΙΟ"));
    assert_ne!(joined("ł"), joined("ń"));
}

#[test]
fn money_is_read_with_the_currency_of_its_own_item() {
    let read = |currency: &str, arguments: &str| {
        let rule = AmountRule {
            at: "/lines/*/sum".to_owned(),
            currency: currency.to_owned(),
            from_text: true,
            ..AmountRule::default()
        };
        let all = rule.each(&[&json(arguments)]).into_iter();
        all.map(|read| read.map_or_else(|doubt| format!("{doubt:?}"), |money| money.to_string())).collect::<Vec<_>>()
    };
    let lines =
        r#"{"lines":[{"sum":4800.5,"ccy":"eur"},{"sum":"4.800","ccy":"KWD"},{"sum":"4.800","ccy":"EUR"},{"sum":-1}]}"#;
    assert_eq!(read("/lines/*/ccy", lines), ["€4,800.50", "KWD 4.800", "TwoReadings", "NoCurrency"]);
    assert_eq!(read("EUR", lines), ["€4,800.50", r#"Contradicted("EUR")"#, "TwoReadings", "-€1.00"]);
    assert_eq!(read("EUR", r#"{"CurrencyCode":840,"lines":[{"sum":1}]}"#), [r#"Contradicted("EUR")"#]);
    let padding: Vec<_> = (0..200).map(|number| format!(r#""k{number}":0"#)).collect();
    assert_eq!(read("EUR", &format!(r#"{{{},"lines":[{{"sum":1}}]}}"#, padding.join(","))), ["TooManyFields"]);
    for no_list in ["{}", r#"{"lines":[]}"#, r#"{"lines":{"*":{"sum":1}}}"#] {
        assert_eq!(read("EUR", no_list), ["Missing"]);
    }
}

#[test]
fn periods_of_the_calendar_have_the_local_date() {
    let periods = |time: &str| {
        let calendar =
            |unit| Calendar { unit, zone: "Asia/Tokyo".to_owned(), days: Days(vec![(Timestamp(0), 9 * 3600)]) };
        CalendarUnit::ALL.map(|unit| calendar(unit).period(Timestamp::parse(time).unwrap()))
    };
    assert_eq!(
        periods("2028-12-31T14:59:59.999Z"),
        ["2028-12-31", "the week of 2028-12-25", "2028-12", "2028-Q4", "2028"]
    );
    assert_eq!(periods("2028-12-31T15:00:00Z"), ["2029-01-01", "the week of 2029-01-01", "2029-01", "2029-Q1", "2029"]);
}

#[test]
fn a_text_loses_only_what_the_server_has_added() {
    let author = format!("Pay?{HEADING}\n- It pays.");
    for added in [
        "\nAction 1: bank/pay {\"to\":\"\\n\\nApproving does this:\"}\npay gets a receipt for {}.",
        "\nNo action is proposed.\npay may call bank/pay once with {}.",
        " more than fits here. Decide on the page of this work item.",
    ] {
        assert_eq!(without_allowed(&format!("{author}{HEADING}{added}")), author);
        assert_eq!(without_allowed(&format!("{author}{QUESTION_HEADING}{added}")), author);
    }
    assert_eq!(without_allowed(&author), author);
}
