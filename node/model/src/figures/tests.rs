#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;

use agentprocess::Document;
use agentprocess::time::Timestamp;
use quorate_proto::figures::{FigureScope, OpenWork};

use super::report::{LOOKUPS, passes, report};
use super::tables::time;
use crate::admin::FiguresQuery;
use crate::spreadsheet::{csv_cell, csv_rows};

#[test]
fn a_text_stays_text_in_a_spreadsheet() {
    for text in ["=1+1", "+1", "-1", "@SUM(A1)", " =1", "＝1", "007", "1e5", "2026-01", "mar-1", "TRUE"] {
        assert_eq!(csv_cell(text), format!("'{text}"));
    }
    let row = ["paid", "s1", "market", "", "a \"b\", c;=1\n=2", "\t=1"].map(csv_cell);
    assert_eq!(csv_rows([row]), "paid,s1,market,,\"a \"\"b\"\", c;'=1\n'=2\",\t'=1\r\n");
}

#[test]
fn the_confidence_interval_is_wilsons() {
    let interval = |approved, rejected| {
        let passes = passes(approved, rejected);
        format!("{:.3} {:.3} {}", passes.low, passes.high, passes.too_few_cases)
    };
    assert_eq!(interval(43, 0), "0.000 0.082 false");
    assert_eq!(interval(50, 50), "0.404 0.596 false");
    assert_eq!(interval(9, 1), "0.018 0.404 true");
    assert_eq!(interval(0, 0), "0.000 1.000 true");
}

#[test]
fn a_period_has_whole_days_and_a_limit() {
    let now = Timestamp::parse("2026-10-06T09:00:00Z").unwrap();
    let period = |from: &str, to: &str| match (FiguresQuery {
        from: Some(from.to_owned()),
        to: Some(to.to_owned()),
        ..FiguresQuery::default()
    })
    .period(now)
    {
        Ok((since, before)) => format!("{since} {before}"),
        Err(refusal) => refusal.issues.join("; "),
    };
    assert_eq!(period("", ""), "2026-09-07T00:00:00.000Z 2026-10-07T00:00:00.000Z");
    assert_eq!(period("2024-01-01", "2024-12-31"), "2024-01-01T00:00:00.000Z 2025-01-01T00:00:00.000Z");
    for from in ["2025-10-05", "2026-10-07"] {
        assert_eq!(period(from, ""), "from: must be from 2025-10-06 to 2026-10-06, since a period has 1 to 366 days");
    }
    assert_eq!(period("6.10.2026", "2026-10-06T09:00:00Z").matches("must be a date").count(), 2);
}

#[test]
fn times_have_a_readable_unit() {
    let times = [0, 1500, 60_000, 34_200_000, 86_400_000, 216_000_000].map(time);
    assert_eq!(times, ["0 ms", "1.5 s", "1 min", "9.5 h", "24 h", "2.5 d"]);
}

#[test]
fn ten_times_the_steps_need_at_most_ten_times_the_lookups() {
    let lookups = |count: usize| {
        let steps: Vec<_> = (0..count).map(|number| format!("{{ id: s{number}, agent: Work. }}")).collect();
        let file =
            format!("---\nname: p\ndescription: d\nsteps: [{}, {{ id: z, finish: ok }}]\n---\n", steps.join(", "));
        let versions = [(1, Document::read(file.as_bytes()).unwrap().process)].into();
        let day = Timestamp::parse("2026-10-06T00:00:00Z").unwrap();
        let scope = FigureScope { org: "o".to_owned(), process: "p".to_owned(), version: 1, since: day, before: day };
        LOOKUPS.set(0);
        assert_eq!(report(&versions, &scope, BTreeMap::new(), &OpenWork::default(), Vec::new()).steps.len(), count);
        LOOKUPS.get()
    };
    assert!(lookups(200) <= 10 * lookups(20));
}
