//! Counting runs for the figures: each change counts once, whenever it is counted. `node/tests/released/figures.rs` compares the
//! figures with exported records.

use std::sync::Arc;

use agentprocess::json::Number;
use agentprocess::time::Span;
use futures_util::future::{BoxFuture, ready};
use quorate_env::evaluator::{Evaluated, EvaluatorRequest};
use quorate_model::admin::{FigureRunsQuery, FiguresQuery, ProcessFigures};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Caller, Code, Command, EvaluatorAnswer, GroupId, Outcome, RunId};
use quorate_raft::groups::{GroupState, Groups, Leader, Shards, Unavailable, async_trait};
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::shard::Definitions;
use quorate_statemachine::shard::figures::batch::{self, RUNS_MAX};
use quorate_statemachine::shard::keys::Key;

use super::retention::{clean, keep_for, on_node, rows};
use super::server::{TestGroups, TestServer, caller, test_clock, text, wait};
use crate::api::runs::counting::count;
use crate::api::{Api, Evaluate, Settings};

const SHARD: GroupId = GroupId::Shard(0);
pub(super) const CLAIMS: &str = "---
name: p
description: A test.
steps:
  - { id: review, agent: Review it., check: [{ ask: Right., pass: 0.9 }], advisory: true }
  - { id: approve, person: finance-approver, approve: Pay it., on_reject: review }
  - { id: done, finish: paid }
---
";

/// Answers with the probability that the summary of the work names.
pub(super) struct Echo;

impl Evaluate for Echo {
    fn evaluate<'a>(&'a self, _: &'a Caller, request: &'a EvaluatorRequest) -> BoxFuture<'a, Option<Evaluated>> {
        let work = request.json.get("submission").unwrap();
        let answers = vec![EvaluatorAnswer::YesNo(Number::parse(&text(work, "summary")).unwrap())];
        Box::pin(ready(Some(Evaluated { model: "m".to_owned(), answers, tokens: 0 })))
    }
}

pub(super) fn server(shards: u16) -> TestServer {
    let clock = Arc::new(test_clock());
    let TestServer { api, groups, clock } =
        TestServer::over(Arc::new(MemoryGroups::new(shards, Arc::clone(&clock))), clock);
    let api = Arc::into_inner(api).unwrap().with_evaluator(Some(Arc::new(Echo) as _));
    let server = TestServer { api: Arc::new(api), groups, clock };
    server.publish(CLAIMS);
    server
}

pub(super) fn start(server: &TestServer, number: usize) -> String {
    let arguments = format!(r#"{{"process":"p","inputs":{{}},"requestId":"start-{number}"}}"#);
    text(&server.ok("mira", "start_run", &arguments), "run.id")
}

/// An agent works for 9 minutes, and a person decides an hour later.
pub(super) fn review_and_decide(server: &TestServer, run: &str, probability: &str, decision: &str) {
    let id = format!("{run}-{probability}");
    let claim = server.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"review","requestId":"c{id}"}}"#));
    server.advance(9);
    let token = text(&claim, "token");
    let submit = format!(r#"{{"token":"{token}","output":{{}},"summary":"{probability}","requestId":"s{id}"}}"#);
    let view = server.ok("a1", "submit", &submit);
    server.advance(60);
    let (item, snapshot) = (text(&view, "workItems.0.id"), text(&view, "workItems.0.snapshot"));
    let item = format!(r#""runId":"{run}","workItemId":"{item}","snapshot":"{snapshot}""#);
    server.ok("fin", "decide", &format!(r#"{{{item},"decision":"{decision}","note":"n","requestId":"d{id}"}}"#));
}

/// Stores all that is uncounted.
pub(super) fn count_all<G: TestGroups>(server: &TestServer<G>) {
    for shard in server.groups.shards().groups() {
        let state = || wait(server.groups.state(shard)).unwrap();
        while wait(count(&*server.groups, &Arc::default(), shard, &state())).unwrap() {}
    }
}

fn figures(server: &TestServer) -> ProcessFigures {
    wait(server.api.figures(&caller("olga"), "p", &FiguresQuery::default())).unwrap()
}

/// The figures must be the same before and after the leader has stored them.
fn stored_figures(server: &TestServer) -> ProcessFigures {
    let before = serde_json::to_value(figures(server)).unwrap();
    count_all(server);
    assert!(!rows(server).iter().any(|(key, _)| matches!(key, Key::Uncounted { .. })));
    let after = figures(server);
    assert_eq!(serde_json::to_value(&after).unwrap(), before);
    after
}

pub(super) fn runs_of(server: &TestServer, figure: &str) -> Vec<String> {
    let mut query = FigureRunsQuery { figure: figure.to_owned(), all_versions: true, ..FigureRunsQuery::default() };
    let mut runs = Vec::new();
    loop {
        let (page, _) = wait(server.api.figure_runs(&caller("olga"), "p", &query)).unwrap();
        runs.extend(page.items.into_iter().map(|run| run.id));
        query.cursor = page.next;
        if query.cursor.is_none() {
            return runs;
        }
    }
}

fn next_batch(server: &TestServer) -> Command {
    let pending = batch::next(&server.groups.store(SHARD), &Definitions::new(), "demo").unwrap();
    Command::Shard(ShardCommand::CountRuns(Box::new(pending.batch)))
}

#[test]
fn verdicts_are_compared_with_the_decision_that_followed() {
    let server = server(3);
    let (first, second) = (start(&server, 1), start(&server, 2));
    server.ok("mira", "start_run", r#"{"process":"p","inputs":{},"mode":"test","requestId":"test"}"#);
    assert_eq!(stored_figures(&server).steps[0].now, 2);
    review_and_decide(&server, &first, "0.94", "rejected");
    assert_eq!(runs_of(&server, "disagreed:review"), [first.as_str()], "before it is counted");
    stored_figures(&server);
    review_and_decide(&server, &first, "0.95", "approved");
    review_and_decide(&server, &second, "0.6", "rejected");

    let all = stored_figures(&server);
    assert_eq!((all.runs.started, all.runs.open, all.runs.outcomes["paid"]), (2, 1, 1));
    let (review, approve, check) = (&all.steps[0], &all.steps[1], &all.checks[0]);
    assert_eq!((review.now, review.reached, review.repeated, approve.rejected), (1, 4, 2, 2));
    assert_eq!(approve.total_ms, 3 * 3_600_000);
    assert!(review.working.unwrap().median_ms.abs_diff(540_000) <= 540_000 / 32 && approve.working.is_none());
    assert_eq!((check.cases, check.disagreed, check.passes.count, check.passes.rejected), (3, 1, 2, 1));
    assert!(check.passes.too_few_cases);
    let thresholds: Vec<_> = check.thresholds.iter().map(|at| (at.passes.count, at.passes.rejected)).collect();
    assert_eq!(thresholds, [(3, 2), (3, 2), (2, 1), (2, 1), (2, 1), (2, 1), (1, 0), (0, 0), (0, 0)]);

    for figure in ["outcome:paid", "disagreed:review", "passes:review:95", "rejected_passes:review:70", "duration:1"] {
        assert_eq!(runs_of(&server, figure), [first.as_str()], "{figure}");
    }
    for figure in ["open", "now:review", "rejected_after:review:fail", "waiting:review:3600000"] {
        assert_eq!(runs_of(&server, figure), [second.as_str()], "{figure}");
    }
    assert_eq!(["started", "repeated:review", "cancelled"].map(|figure| runs_of(&server, figure).len()), [2, 2, 0]);
}

#[test]
fn a_mistyped_figure_is_an_error_that_names_the_choices() {
    let server = server(1);
    for (figure, fix) in [
        ("outcome:payed", "use one of: failed, paid, rejected"),
        ("outcome", "use one of: failed, paid, rejected"),
        ("now:aprove", "use one of: approve, review"),
        ("reached:done", "use one of: approve, review"),
        ("rejected:review", "use one of: approve"),
        ("passes:approve:90", "use one of: review"),
        ("passes:review:91", "PERCENT one of"),
        ("rejcted:approve", "rejected:STEP"),
    ] {
        let query = FigureRunsQuery { figure: figure.to_owned(), all_versions: true, ..FigureRunsQuery::default() };
        let refusal = wait(server.api.figure_runs(&caller("olga"), "p", &query)).map(|_| ()).unwrap_err();
        assert!(refusal.code == Code::Invalid && refusal.issues[0].contains(fix), "{figure}: {refusal:?}");
    }
    assert!(runs_of(&server, "outcome:paid").is_empty() && runs_of(&server, "outcome:failed").is_empty());
}

#[test]
fn runs_that_start_or_change_while_a_batch_is_on_its_way_count_once() {
    let server = server(1);
    let runs: Vec<_> = (0..20).map(|number| start(&server, number)).collect();
    let batch = next_batch(&server);
    // The clock stands still, so these are among the others in the list of runs.
    for number in 20..40 {
        start(&server, number);
    }
    review_and_decide(&server, &runs[0], "1", "approved");
    let propose = || wait(server.groups.propose(SHARD, batch.clone())).unwrap();
    propose().unwrap();
    assert_eq!(propose().unwrap_err().code, Code::Conflict);
    let all = stored_figures(&server);
    assert_eq!((all.runs.started, all.runs.open, all.steps[0].now, all.steps[1].completed), (40, 39, 39, 1));
}

#[test]
fn figures_say_when_runs_are_not_counted_yet() {
    let server = server(1);
    for number in 0..=RUNS_MAX {
        start(&server, number);
    }
    let behind = figures(&server);
    assert!(behind.counting && !behind.complete);
    count_all(&server);
    let all = figures(&server);
    assert!(all.complete && all.runs.started == behind.runs.started + 1);
    assert_eq!(runs_of(&server, "now:review").len(), RUNS_MAX + 1);
}

#[test]
fn a_deleted_run_stays_in_the_figures_as_it_ended() {
    let server = server(1);
    let run = start(&server, 1);
    review_and_decide(&server, &run, "0.5", "rejected");
    count_all(&server);
    review_and_decide(&server, &run, "1", "approved");
    // The default period ends today.
    let without_period = || {
        let mut all = serde_json::to_value(figures(&server)).unwrap();
        all.as_object_mut().unwrap().retain(|name, _| name != "from" && name != "to");
        all
    };
    let before = without_period();
    let has_run = || rows(&server).iter().any(|(key, _)| matches!(key, Key::Head { .. } | Key::Exception { .. }));
    let delete = ShardCommand::DeleteRuns { runs: vec![run.parse().unwrap()], ended_for: Span(0) };
    wait(server.groups.propose(SHARD, Command::Shard(delete))).unwrap().unwrap();
    assert_eq!(runs_of(&server, "started").len(), 1, "its end is not counted yet");

    server.advance(2 * 24 * 60);
    clean(&server, &on_node(&server, 1, keep_for(1)));
    assert!(!has_run());
    assert_eq!(without_period(), before);
}

/// The same groups, where shard 1 has no leader.
struct Degraded(Arc<MemoryGroups>);

#[async_trait]
impl Groups for Degraded {
    fn shards(&self) -> Shards {
        self.0.shards()
    }

    fn leader(&self, group: GroupId) -> Leader {
        if group == GroupId::Shard(1) { Leader::Unknown } else { Leader::Here }
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        self.0.propose(group, command).await
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.0.state(group).await
    }
}

#[test]
fn figures_name_a_missing_shard() {
    let server = server(2);
    let runs: Vec<_> = (0..8).map(|number| start(&server, number)).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let api = Api::new(Arc::new(Degraded(Arc::clone(&server.groups))), Settings::new(""), Arc::clone(&server.clock));
    let partial = runtime.block_on(api.figures(&caller("olga"), "p", &FiguresQuery::default())).unwrap();
    let in_first = runs.iter().filter(|run| run.parse::<RunId>().unwrap().0.shard == 0).count();
    assert_eq!((partial.complete, partial.missing_shards, partial.runs.started), (false, vec![1], in_first as u64));
}
