#![expect(clippy::unwrap_used, reason = "tests")]

use agentprocess::time::Timestamp;
use serde_json::json;

use super::check::{Gap, gaps};
use super::ledger::Outcome::{Acknowledged, Contradicted, Refused, Unknown};
use super::ledger::{FailedCall, Ledger, Outcome, Write};
use super::runs::{Record, Run, events};
use super::*;

fn runs() -> [Run; 1] {
    [Run { id: "r_1".to_owned(), shard: 4 }]
}

/// Each write has its outcome and the time of its answer. Writing ends after a second.
fn ledger(writes: &[(Outcome, u64)]) -> Ledger {
    let write = |(number, (outcome, at_ms)): (usize, &(Outcome, u64))| Write {
        name: format!("w{number}"),
        run: 0,
        node: 0,
        at_ms: *at_ms,
        outcome: *outcome,
    };
    Ledger { writes: writes.iter().enumerate().map(write).collect(), until_ms: 1000, ..Ledger::default() }
}

fn setup() -> Setup {
    let urls = vec!["http://a".to_owned()];
    Setup {
        started_at: Timestamp(0),
        cluster: None,
        nodes: 1,
        shards: 1,
        urls,
        watch: true,
        local: false,
        rate: 50,
        max_gap_ms: None,
    }
}

#[expect(clippy::unnecessary_wraps, reason = "it is a record")]
fn stored(names: &[&str]) -> Record {
    Ok(Some(names.iter().map(ToString::to_string).collect()))
}

#[test]
fn each_answer_is_compared_with_what_is_stored() {
    // The outcome of a write, how often it is stored, and the violation.
    let cases = [
        (Acknowledged, 0, Some("lost")),
        (Acknowledged, 1, None),
        (Acknowledged, 2, Some("doubled")),
        (Unknown, 0, None),
        (Unknown, 1, None),
        (Unknown, 2, Some("doubled")),
        (Refused, 0, None),
        (Refused, 1, Some("wrong_answer")),
        (Contradicted, 1, Some("wrong_answer")),
    ];
    for (outcome, times, expected) in cases {
        let record = stored(&[vec!["w0"], vec!["w1"; times]].concat());
        let report = Report::new(setup(), &ledger(&[(Acknowledged, 1), (outcome, 2)]), &runs(), &[record], Vec::new());
        let kinds: Vec<_> = report.violations.iter().map(|violation| violation.kind).collect();
        assert_eq!(kinds, expected.as_slice(), "{outcome:?} {times}");
        assert_eq!(report.verdict, if expected.is_some() { Verdict::Failed } else { Verdict::Passed });
    }
}

#[test]
fn a_drill_passes_only_if_it_has_checked_and_undone_everything() {
    let one = ledger(&[(Acknowledged, 400)]);
    let verdict = |setup, ledger, record, problems| Report::new(setup, ledger, &runs(), &[record], problems).verdict;
    assert_eq!(verdict(setup(), &one, Ok(None), vec![]), Verdict::Failed, "the run is gone");
    assert_eq!(verdict(setup(), &one, Err("no leader".to_owned()), vec![]), Verdict::Incomplete);
    assert_eq!(verdict(setup(), &one, stored(&["w0"]), vec!["not erased".to_owned()]), Verdict::Incomplete);
    assert_eq!(verdict(setup(), &one, stored(&[]), vec!["not erased".to_owned()]), Verdict::Failed);
    let unanswered = ledger(&[(Unknown, 400)]);
    assert_eq!(verdict(setup(), &unanswered, stored(&[]), vec![]), Verdict::Incomplete, "nothing was acknowledged");
    let moving = Setup { watch: false, ..setup() };
    assert_eq!(verdict(moving, &one, stored(&["w0"]), vec![]), Verdict::Incomplete, "no leader has moved");
    for (max, expected) in [(599, Verdict::Failed), (600, Verdict::Passed)] {
        assert_eq!(verdict(Setup { max_gap_ms: Some(max), ..setup() }, &one, stored(&["w0"]), vec![]), expected);
    }
}

#[test]
fn a_gap_lasts_from_one_acknowledged_write_to_the_next() {
    let longest = |writes: &[(Outcome, u64)]| {
        let Gap { from_ms, ms, .. } = gaps(&ledger(writes), &runs()).into_iter().max_by_key(|gap| gap.ms).unwrap();
        (from_ms, ms)
    };
    assert_eq!(longest(&[(Acknowledged, 900), (Refused, 500), (Acknowledged, 100)]), (100, 800));
    assert_eq!(longest(&[(Acknowledged, 700)]), (0, 700));
    assert_eq!(longest(&[(Acknowledged, 100), (Unknown, 9000)]), (100, 900), "it does not end");
    assert_eq!(longest(&[(Acknowledged, 100), (Acknowledged, 3000)]), (100, 2900), "it ends after the last new write");
    assert_eq!(longest(&[(Acknowledged, 600), (Acknowledged, 1010), (Acknowledged, 5000)]), (0, 600), "a late answer");
    assert_eq!(longest(&[]), (0, 1000));
}

#[test]
fn the_timeline_of_a_slow_cluster_has_only_the_longest_gaps() {
    let writes: Vec<_> = (1..=100).map(|number| (Acknowledged, number * 300 + number / 50 * 2000)).collect();
    let slow = Ledger { until_ms: 34_000, ..ledger(&writes) };
    let report = Report::new(setup(), &slow, &runs(), &[Err(String::new())], Vec::new());
    assert_eq!((report.timeline.len(), report.longest_gap_ms, report.gaps[1].ms), (16, 2300, 2300));
}

#[test]
fn a_record_that_is_cut_off_is_not_a_loss() {
    let change = json!({ "events": [{ "what": "event_held", "name": "w1" }, { "what": "started" }] });
    assert_eq!(events(&format!("{change}\n{{\"signature\":\"s\"}}\n")).unwrap(), ["w1"]);
    for record in [String::new(), format!("{change}\n"), format!("{change}\n{{\"signa")] {
        assert!(events(&record).is_err(), "{record}");
    }
}

#[test]
fn the_page_shows_the_text_of_a_server_as_text() {
    let mut ledger = ledger(&[(Acknowledged, 1)]);
    ledger.errors.push(FailedCall { node: 0, at_ms: 5000, reason: "HTTP 502 <script>".to_owned() });
    let html = page::html(&Report::new(setup(), &ledger, &runs(), &[stored(&["w0"])], Vec::new())).unwrap();
    assert!(html.contains("HTTP 502 &#60;script&#62;") && !html.contains("<script"), "{html}");
}

#[test]
fn a_long_standstill_fails_by_default() {
    use clap::{Args as _, FromArgMatches as _};

    let matches = super::Drill::augment_args(clap::Command::new("drill")).get_matches_from(["drill"]);
    assert!(super::Drill::from_arg_matches(&matches).unwrap().max_gap < 18_000);
}
