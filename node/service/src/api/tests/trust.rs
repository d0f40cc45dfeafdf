//! What the figures and the cases of a backtest say about people's decisions equals a direct count.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use quorate_env::live::Live;
use quorate_model::admin::{CaseQuery, FigureRunsQuery, FiguresQuery, ProcessFigures};
use quorate_model::figures::tables::parts;
use quorate_proto::catalog::{CatalogCommand, SetBindings};
use quorate_proto::figures::{DAY_MS, Days};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId};

use super::figures::{CLAIMS, Echo, count_all, review_and_decide, server, start};
use super::server::{TestGroups, TestServer, at, caller, text, value, wait};
use crate::jobs::figures::Figures;
use crate::organization::Organization;
use crate::runner::Job as _;

/// `side` is beside the checked step, and `late` sends the run back to a later step.
const BRANCHES: &str = "---
name: p
description: A test.
steps:
  - { id: fork, parallel: [review, side], next: second }
  - { id: review, agent: Review it., check: [{ ask: Right., pass: 0.9 }], advisory: true, next: first }
  - { id: first, person: finance-approver, approve: Pay it., on_reject: review, next: join }
  - { id: side, person: finance-approver, approve: Is it legal?, next: join }
  - { id: second, person: finance-approver, approve: Pay it., on_reject: fork }
  - { id: book, agent: Book it. }
  - { id: late, person: finance-approver, approve: Is it booked?, on_reject: book }
  - { id: done, finish: paid }
---
";

fn bind<G: TestGroups>(server: &TestServer<G>, percent: u8) {
    let mut set = SetBindings { org: "demo".to_owned(), process: "p".to_owned(), ..SetBindings::default() };
    set.bindings.rules.controls.blind.insert("review".to_owned(), percent);
    server.catalog(CatalogCommand::SetBindings(Box::new(set)));
    wait(server.api.spread_rules("demo", "p")).unwrap();
}

fn figures(server: &TestServer) -> ProcessFigures {
    wait(server.api.figures(&caller("olga"), "p", &FiguresQuery { all_versions: true, ..FiguresQuery::default() }))
        .unwrap()
}

/// As a page calls it.
fn as_page(server: &TestServer, tool: &str, arguments: &str) -> Value {
    let answer = value(&wait(server.api.call(&caller("fin").without_verdicts(), tool, arguments)).unwrap());
    at(&answer, "data").unwrap_or_else(|| panic!("{answer}")).clone()
}

fn work<G: TestGroups>(server: &TestServer<G>, (run, step): (&str, &str), probability: &str, id: &str) {
    let token = text(
        &server.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"{step}","requestId":"c{id}"}}"#)),
        "token",
    );
    server.ok(
        "a1",
        "submit",
        &format!(r#"{{"token":"{token}","output":{{}},"summary":"{probability}","requestId":"s{id}"}}"#),
    );
}

/// One result of the checked step, as the test has seen it.
#[derive(Default)]
struct Seen {
    run: String,
    passes: bool,
    is_hidden: bool,
    was_read: bool,
    /// Each approval with whether it rejected, up to the first rejection.
    decisions: Vec<(String, bool)>,
    /// The decision that a backtest names.
    judged: Option<bool>,
}

impl Seen {
    fn is_rejected(&self) -> bool {
        self.decisions.iter().any(|(_, is_rejected)| *is_rejected)
    }
}

fn play(server: &TestServer, run: &str, random: &mut impl FnMut(u64) -> u64) -> Vec<Seen> {
    let (mut results, read) = (Vec::<Seen>::new(), format!(r#"{{"runId":"{run}"}}"#));
    let mut is_current = false;
    for number in 0..random(16) {
        let (view, id) = (as_page(server, "get_run", &read), format!("{run}-{number}"));
        let steps = at(&view, "steps")
            .unwrap()
            .as_array()
            .unwrap()
            .iter()
            .filter(|step| at(step, "state").unwrap().as_str() == Some("ready"));
        let open: Vec<_> = steps.chain(at(&view, "workItems").unwrap().as_array().unwrap()).collect();
        if open.is_empty() {
            break;
        }
        let next = open[usize::try_from(random(open.len() as u64)).unwrap()];
        if at(next, "snapshot").is_none() {
            let (step, passes) = (text(next, "id"), random(4) > 0);
            work(server, (run, &step), if passes { "0.95" } else { "0.1" }, &id);
            if step == "review" {
                let is_hidden = at(&as_page(server, "get_run", &read), "data.steps.review.check").is_none();
                let was_read = random(5) == 0
                    && at(&server.ok("fin", "get_run", &read), "data.steps.review.check")
                        .unwrap()
                        .as_object()
                        .is_some();
                results.push(Seen { run: run.to_owned(), passes, is_hidden, was_read, ..Seen::default() });
                is_current = true;
            }
            continue;
        }
        let (step, rejects) = (text(next, "stepId"), random(4) == 0);
        let item =
            format!(r#""runId":"{run}","workItemId":"{}","snapshot":"{}""#, text(next, "id"), text(next, "snapshot"));
        let decision = if rejects { "rejected" } else { "approved" };
        let view =
            as_page(server, "decide", &format!(r#"{{{item},"decision":"{decision}","note":"n","requestId":"d{id}"}}"#));
        if let Some(seen) = results.last_mut().filter(|_| is_current && step != "side") {
            assert!(rejects || at(&view, "data.steps.review.check").is_some(), "she sees it once she has decided");
            seen.judged = if rejects && step == "late" { seen.judged } else { Some(rejects) };
            is_current = !rejects || step == "late";
            if !seen.is_rejected() {
                seen.decisions.push((step, rejects));
            }
        }
        if random(3) == 0 {
            count_all(server);
        }
    }
    results
}

#[test]
fn the_figures_of_a_check_and_the_cases_equal_a_direct_count() {
    for mut seed in 1..=4_u64 {
        let mut random = move |below: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (seed >> 33) % below
        };
        let server = server(2);
        server.publish(BRANCHES);
        bind(&server, 50);
        let results: Vec<_> = (0..40).flat_map(|number| play(&server, &start(&server, number), &mut random)).collect();
        let count = |holds: &dyn Fn(&Seen) -> bool| {
            results.iter().filter(|seen| !seen.decisions.is_empty() && holds(seen)).count() as u64
        };
        let is_blind_pass = |seen: &Seen| seen.passes && seen.is_hidden && !seen.was_read;
        let check = figures(&server).checks.remove(0);
        let blind = check.blind.unwrap();
        assert_eq!(
            [
                check.cases,
                check.passes.count,
                check.passes.rejected,
                blind.passes.count,
                blind.passes.rejected,
                check.earlier_cases
            ],
            [
                count(&|_| true),
                count(&|seen| seen.passes),
                count(&|seen| seen.passes && seen.is_rejected()),
                count(&is_blind_pass),
                count(&|seen| is_blind_pass(seen) && seen.is_rejected()),
                0
            ]
        );
        assert_eq!(blind.ended, results.iter().filter(|seen| seen.is_hidden && seen.was_read).count() as u64);
        assert!(
            blind.passes.count > 0
                && blind.passes.count < check.passes.count
                && count(&|seen| seen.decisions.len() > 1 && seen.is_rejected()) > 0
        );
        let mut by_approval = BTreeMap::<_, [u64; 2]>::new();
        for (step, is_rejected) in results.iter().flat_map(|seen| &seen.decisions) {
            by_approval.entry(step.clone()).or_default()[usize::from(*is_rejected)] += 1;
        }
        assert_eq!(
            check.approvals.iter().map(|it| (it.step.clone(), [it.approved, it.rejected])).collect::<BTreeMap<_, _>>(),
            by_approval
        );

        let (mut query, mut cases) = (CaseQuery { step: "review".to_owned(), cursor: None }, Vec::new());
        loop {
            let page = wait(server.api.export_cases(&caller("olga"), "p", &query)).unwrap();
            cases.extend(page.items.iter().map(|case| serde_json::from_str::<serde_json::Value>(case.get()).unwrap()));
            query.cursor = page.next;
            if query.cursor.is_none() {
                break;
            }
        }
        let judged = |case: &serde_json::Value| {
            (case["runId"].as_str().unwrap().to_owned(), case["decision"].as_str().map(|it| it == "rejected"))
        };
        let mut both: [Vec<_>; 2] =
            [cases.iter().map(judged).collect(), results.iter().map(|seen| (seen.run.clone(), seen.judged)).collect()];
        for all in &mut both {
            all.sort_by(|a, b| a.0.cmp(&b.0));
        }
        assert_eq!(both[0], both[1]);
    }
}

#[test]
fn the_page_counts_a_second_approval_and_says_what_a_sample_lacks() {
    let server = server(1);
    server.publish(
        &CLAIMS.replace(
            "  - { id: done",
            "  - { id: budget, person: finance-approver, approve: Pay it. }\n  - { id: done",
        ),
    );
    for number in 0..32 {
        let run = start(&server, number);
        review_and_decide(&server, &run, "1", "approved");
        count_all(&server);
        let view = as_page(&server, "get_run", &format!(r#"{{"runId":"{run}"}}"#));
        let item = format!(
            r#""runId":"{run}","workItemId":"{}","snapshot":"{}""#,
            text(&view, "workItems.0.id"),
            text(&view, "workItems.0.snapshot")
        );
        as_page(&server, "decide", &format!(r#"{{{item},"decision":"rejected","note":"n","requestId":"{run}"}}"#));
    }
    let said = || {
        parts(&figures(&server), &|_, _, _| String::new())
            .pop()
            .unwrap()
            .sentences
            .into_iter()
            .map(|it| it.text)
            .collect::<String>()
    };
    assert!(
        said().contains("People rejected 32 of 32")
            && said().contains("Approve (rejected 0 of 32) and Budget (rejected 32 of 32)"),
        "{}",
        said()
    );
    bind(&server, 20);
    assert!(
        said().contains("it needs 30 more") && said().contains("about 150 more") && !said().contains("interval"),
        "{}",
        said()
    );
}

#[test]
fn a_run_keeps_its_day_when_the_time_zone_changes() {
    let mut server = server(1);
    let settings = |zone: Option<&str>| {
        let demo = Organization { time_zone: zone.map(str::to_owned), ..Organization::default() };
        Live::fixed(BTreeMap::from([("demo".to_owned(), demo)]))
    };
    server.api = Arc::new(Arc::into_inner(server.api).unwrap().with_organizations(settings(Some("Asia/Tokyo"))));
    let set_zone = |zone| {
        let (organizations, definitions) = (&settings(zone), &Arc::default());
        wait(
            Figures {
                groups: &*server.groups,
                definitions,
                shard: GroupId::Shard(0),
                clock: &server.clock,
                organizations,
            }
            .round(),
        )
        .unwrap();
        server.advance(1);
    };
    // At 20:00 in UTC, it is the next day in Tokyo.
    server.advance(u64::try_from((2 * DAY_MS - server.clock.now().0 % DAY_MS) / 60_000 - 240).unwrap());
    let [today, tomorrow] =
        [0, DAY_MS].map(|later| Timestamp(server.clock.now().0 + later).to_string()[..10].to_owned());
    let in_utc = start(&server, 1);
    set_zone(Some("Asia/Tokyo"));
    let in_tokyo = start(&server, 2);
    set_zone(Some("America/New_York"));
    for run in [&in_utc, &in_tokyo] {
        review_and_decide(&server, run, "1", "approved");
    }
    set_zone(None);
    let days: Vec<_> = figures(&server).days.into_iter().map(|(day, runs)| (day, runs.started, runs.open)).collect();
    assert_eq!(days, [(today.clone(), 1, 0), (tomorrow.clone(), 1, 0)]);
    for (day, run) in [(today, in_utc), (tomorrow, in_tokyo)] {
        let query = FigureRunsQuery {
            figure: "started".to_owned(),
            from: Some(day.clone()),
            to: Some(day),
            ..FigureRunsQuery::default()
        };
        let (found, _) = wait(server.api.figure_runs(&caller("olga"), "p", &query)).unwrap();
        assert_eq!(found.items.into_iter().map(|it| it.id).collect::<Vec<_>>(), [run]);
    }
    let at = |text: &str| Timestamp::parse(text).unwrap();
    let berlin = Organization { time_zone: Some("Europe/Berlin".to_owned()), ..Organization::default() }
        .days(at("2027-01-01T00:00:00Z"));
    let day = |time: &str| berlin.day_of(at(time)).to_string()[..10].to_owned();
    assert_eq!(["2027-03-27T22:30:00Z", "2027-03-28T22:30:00Z"].map(day), ["2027-03-27", "2027-03-29"]);
}

/// A blind sample that has ended, and a time zone.
pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    let groups: Arc<G> = Arc::clone(&server.groups);
    let TestServer { api, groups, clock } = TestServer::over(groups, Arc::clone(&server.clock));
    let server = TestServer {
        api: Arc::new(Arc::into_inner(api).unwrap().with_evaluator(Some(Arc::new(Echo) as _))),
        groups,
        clock,
    };
    server.publish(CLAIMS);
    bind(&server, 100);
    let days = Days(vec![(Timestamp(0), 3600)]);
    wait(
        server
            .groups
            .propose(GroupId::Shard(0), Command::Shard(ShardCommand::SetDays { org: "other".to_owned(), days })),
    )
    .unwrap()
    .unwrap();
    let run = text(&server.ok("mira", "start_run", r#"{"process":"p","inputs":{},"requestId":"blind"}"#), "run.id");
    work(&server, (&run, "review"), "1", "blind");
    server.ok("mira", "get_run", &format!(r#"{{"runId":"{run}"}}"#));
}
