//! The figures of open work, and of several versions together.

use agentprocess::time::Timestamp;
use quorate_model::admin::{FiguresQuery, ProcessFigures};
use quorate_model::figures::summary::{headlines, limits};
use quorate_model::figures::tables::parts;
use quorate_model::figures::{VERSIONS_MAX, Versions, csv, report};
use quorate_proto::figures::FigureScope;
use quorate_proto::{Code, GroupId};
use quorate_statemachine::shard::Definitions;
use quorate_statemachine::shard::figures::{open_work, query};

use super::figures::{CLAIMS, count_all, review_and_decide, runs_of, server, start};
use super::server::{TestServer, caller, wait};

const DAY_MINUTES: u64 = 24 * 60;
/// `approve` has moved, and `review` is gone.
const PARALLEL: &str = "---
name: p
description: A test.
steps:
  - { id: both, parallel: [pay, approve], next: done }
  - { id: pay, agent: Pay it., due: 3d, next: join }
  - { id: approve, person: finance-approver, task: Book it., due: 2d, next: join }
  - { id: done, finish: booked }
---
";

fn all_versions() -> FiguresQuery {
    FiguresQuery { all_versions: true, ..FiguresQuery::default() }
}

fn figures(server: &TestServer) -> ProcessFigures {
    wait(server.api.figures(&caller("olga"), "p", &all_versions())).unwrap()
}

fn answers(figures: &ProcessFigures) -> [String; 4] {
    headlines(figures).map(|headline| format!("{}: {}", headline.value, headline.detail))
}

#[test]
fn open_work_has_its_own_age_although_completed_work_was_fast() {
    let server = server(3);
    review_and_decide(&server, &start(&server, 0), "1", "approved");
    server.ok("mira", "start_run", r#"{"process":"p","inputs":{},"mode":"test","requestId":"test"}"#);
    let mut runs = Vec::new();
    for number in 1..=3 {
        runs.push(start(&server, number));
        server.advance(2 * DAY_MINUTES);
    }
    let all = figures(&server);
    assert_eq!(
        answers(&all),
        [
            "Review: 3 runs, for a median of 4 d so far",
            "0 runs: With a step past its due time",
            "4 runs: 1 ended, 3 open, 0 cancelled",
            "1.1 h: 90 % within 1.1 h, not counting 3 open runs",
        ]
    );
    assert_eq!((all.steps[0].waiting.unwrap().median_ms, all.day_durations.len()), (0, 1));
    assert!(limits(&all).is_empty());
    let check = parts(&all, &|_, _, _| String::new()).pop().unwrap();
    assert!(check.sentences.iter().any(|sentence| sentence.text.contains("not independent")));

    // Rework is a new attempt.
    review_and_decide(&server, &runs[0], "1", "rejected");
    assert!(figures(&server).steps[0].open.unwrap().oldest_ms < 5 * DAY_MINUTES * 60_000);
    server.advance(40 * DAY_MINUTES);
    let later = figures(&server);
    assert_eq!((later.runs.started, later.steps[0].open.unwrap().measured), (0, 3), "open work has no period");
}

#[test]
fn a_run_is_overdue_once_from_its_first_due_time() {
    let server = server(2);
    server.publish(PARALLEL);
    let run = start(&server, 1);
    server.ok("mira", "start_run", r#"{"process":"p","inputs":{},"mode":"test","requestId":"test"}"#);
    for (minutes, expected) in [(2 * DAY_MINUTES - 1, [0, 0, 0]), (1, [1, 0, 1]), (40 * DAY_MINUTES, [1, 1, 1])] {
        server.advance(minutes);
        let all = figures(&server);
        let of_step = |position: usize| all.steps[position].open.unwrap().overdue;
        assert_eq!([all.open_work.unwrap().overdue_runs, of_step(0), of_step(1)], expected);
        let listed = ["overdue", "overdue:pay", "overdue:approve"].map(|figure| runs_of(&server, figure).len() as u64);
        assert_eq!(listed, expected);
    }
    server.ok("olga", "cancel", &format!(r#"{{"runId":"{run}","reason":"Late.","requestId":"cancel"}}"#));
    assert_eq!(figures(&server).open_work.unwrap().overdue_runs, 0);
    assert_eq!(figures(&server).most_waiting, None);
}

#[test]
fn versions_add_up_by_step_id() {
    let server = server(2);
    let old = start(&server, 1);
    review_and_decide(&server, &old, "1", "rejected");
    count_all(&server);
    server.publish(PARALLEL);
    let new = start(&server, 2);

    let all = figures(&server);
    let steps: Vec<_> = all.steps.iter().map(|step| (step.id.as_str(), step.now, step.reached)).collect();
    assert_eq!(steps, [("pay", 1, 1), ("approve", 1, 2), ("review", 1, 2)]);
    assert_eq!((all.runs.started, all.checks[0].cases), (2, 1));
    assert!(csv(&all).contains("\np,1 to 2,"));
    assert_eq!(runs_of(&server, "reached:approve"), [new.as_str(), old.as_str()]);
    assert_eq!(runs_of(&server, "reached:pay"), [new.as_str()]);
    for figure in ["now:review", "rejected:approve", "disagreed:review"] {
        assert_eq!(runs_of(&server, figure), [old.as_str()], "{figure}");
    }

    let latest = wait(server.api.figures(&caller("olga"), "p", &FiguresQuery::default())).unwrap();
    assert_eq!((latest.version, latest.runs.started, latest.steps.len()), (2, 1, 2));
    let both = FiguresQuery { version: Some(1), ..all_versions() };
    assert_eq!(wait(server.api.figures(&caller("olga"), "p", &both)).unwrap_err().code, Code::Invalid);
}

#[test]
fn a_planned_wait_is_no_waiting_work_and_old_versions_are_cut() {
    let server = server(1);
    let publish = |days: usize| {
        let steps = format!("[{{ id: rest, wait: {days}d }}, {{ id: done, finish: ok }}]");
        server.publish(&format!("---\nname: p\ndescription: A test.\nsteps: {steps}\n---\n"));
    };
    start(&server, 0);
    for days in 1..VERSIONS_MAX {
        publish(days);
    }
    start(&server, 1);
    start(&server, 2);
    assert_eq!(figures(&server).most_waiting.as_deref(), Some("review"));
    assert!(limits(&figures(&server)).is_empty());
    publish(VERSIONS_MAX);
    assert_eq!(limits(&figures(&server)), ["Only the latest 50 versions count together."]);
}

#[test]
fn a_cut_read_has_the_oldest_runs_and_says_so() {
    let server = server(1);
    for number in 0..3 {
        start(&server, number);
        server.advance(2 * DAY_MINUTES);
    }
    let (store, definitions, now) = (server.groups.store(GroupId::Shard(0)), Definitions::new(), server.clock.now());
    let scope =
        FigureScope { org: "demo".to_owned(), process: "p".to_owned(), version: 1, since: Timestamp(0), before: now };
    let read = |limit| open_work::read(&store, &definitions, &scope, 1, now, limit).unwrap();
    assert!(!read(3).is_cut);
    let (document, _) = agentprocess::Document::read_with_workflows(None, CLAIMS.as_bytes(), |_| Ok(())).unwrap();
    let counts = query::process_counts(&store, &definitions, &scope, 1, server.clock.now()).unwrap().versions;
    let cut = report(&Versions::from([(1, document.process)]), &scope, counts, &read(2), Vec::new());
    assert_eq!(
        answers(&cut)[..2],
        ["Review: 3 runs, the oldest 2 for a median of 4 d", "0 runs: Among the oldest open runs. There can be more"]
    );
    assert_eq!(limits(&cut), ["Ages and overdue work cover only the oldest runs: 2 of 3 open steps."]);
    assert!(cut.complete, "asking again does not help");
}
