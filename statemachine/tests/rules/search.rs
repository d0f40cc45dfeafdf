//! The search of runs, and the lists of stuck steps.

use agentprocess::FieldType;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::shard::{Decision, ShardCommand, WriteAction};
use quorate_proto::{Caller, Code, RunId, RunSearch, RunState, StuckCause, StuckList};
use quorate_statemachine::shard::keys::{Facet, Key};
use quorate_statemachine::shard::search::search_page;
use quorate_statemachine::shard::search_index::{PEOPLE_PER_RUN_MAX, WORDS_PER_RUN_MAX};
use quorate_statemachine::shard::stuck::{groups_with_work, stuck_page};

use crate::support::process::{agent, approve, finish, minutes, one, process, role, with_due};
use crate::support::{LEASE, World, approved, person, refused, submission, text};

fn a1() -> Caller {
    crate::support::agent("a1")
}

fn world() -> World {
    let fields = [("vendor", FieldType::String), ("order", FieldType::Number), ("more", FieldType::List)];
    let steps = || vec![agent("work", one(1)), approve("check", role("reviewer"), 2, Some(0)), finish("done", "paid")];
    World::new(&[process("p", &fields, steps()), process("q", &fields, steps())])
}

/// The runs that a search in pages of `limit` finds.
fn search(w: &World, org: &str, search: &RunSearch, limit: usize) -> Vec<RunId> {
    let (mut after, mut found) = (None, Vec::new());
    loop {
        let definitions = &w.machine.definitions;
        let page = search_page(&w.store, definitions, org, search, (after.as_ref(), limit), w.at).unwrap();
        assert!(page.rows.len() <= limit);
        found.extend(page.rows.iter().map(|(key, _)| key.run));
        after = page.more;
        if after.is_none() {
            return found;
        }
    }
}

fn by_text(text: &str) -> RunSearch {
    RunSearch { text: text.to_owned(), ..RunSearch::default() }
}

#[test]
fn runs_are_found_by_each_property_and_by_several() {
    let mut w = world();
    let (mira, rita) = (person("mira", &[]), person("rita", &["g_rev"]));
    let start = |w: &mut World, caller: &Caller, process, inputs| {
        w.advance(minutes(1));
        w.start(caller, process, inputs).unwrap()
    };
    let paper = start(&mut w, &mira, "p", r#"{"vendor":"Northwind Paper GmbH","order":104923}"#);
    let optics = start(&mut w, &a1(), "p", r#"{"vendor":"Lumen Optics","order":104930}"#);
    let north = start(&mut w, &a1(), "q", r#"{"vendor":"North Tools GmbH","order":7}"#);
    w.work(&a1(), paper, "work");
    w.decide(&rita, paper, "check", approved()).unwrap();
    w.write(&person("olga", &["g_ops"]), WriteAction::Cancel { run: optics, reason: "r".to_owned() }).unwrap();
    let started = |run| w.peek(run).map(|view| text(crate::support::at(&view, "run"), "startedAt")).unwrap();
    let at = |run| Timestamp::parse(&started(run)).unwrap();
    let all = RunSearch::default();
    let some = |text: &str| Some(text.to_owned());
    for (search_for, expected) in [
        (all.clone(), vec![north, optics, paper]),
        (by_text("north"), vec![north, paper]),
        (by_text("NORTH gmbh"), vec![north]),
        (by_text("gmbh north"), vec![north, paper]),
        (by_text("gmbh, 1049"), vec![paper]),
        (by_text("1049"), vec![optics, paper]),
        (by_text("orth"), vec![]),
        (by_text("…"), vec![north, optics, paper]),
        (RunSearch { process: some("p"), ..by_text("north") }, vec![paper]),
        (RunSearch { process: some("p"), ..all.clone() }, vec![optics, paper]),
        (RunSearch { states: vec![RunState::Active, RunState::Waiting], ..all.clone() }, vec![north]),
        (
            RunSearch { states: vec![RunState::Ended, RunState::Cancelled], process: some("p"), ..all.clone() },
            vec![optics, paper],
        ),
        (RunSearch { outcome: some("paid"), ..all.clone() }, vec![paper]),
        (RunSearch { outcome: some("nope"), ..all.clone() }, vec![]),
        (RunSearch { person: some("Mira@example.com"), ..all.clone() }, vec![paper]),
        (RunSearch { person: some("rita@example.com"), outcome: some("paid"), ..all.clone() }, vec![paper]),
        (RunSearch { person: some("olga@example.com"), ..all.clone() }, vec![optics]),
        (RunSearch { person: some("a1"), ..all.clone() }, vec![]),
        (RunSearch { since: Some(at(optics)), ..all.clone() }, vec![north, optics]),
        (RunSearch { before: Some(at(optics)), ..all.clone() }, vec![paper]),
        (RunSearch { since: Some(at(optics)), before: Some(at(north)), ..all.clone() }, vec![optics]),
    ] {
        for limit in [1, 2, 100] {
            assert_eq!(search(&w, "o", &search_for, limit), expected, "{search_for:?} {limit}");
            assert_eq!(search(&w, "other", &search_for, limit), [], "{search_for:?}");
        }
    }
}

/// More runs than one read scans, and more words than it reads at once.
#[test]
fn a_search_in_many_runs_finds_all_once() {
    let mut w = world();
    let runs: Vec<_> = (0..5100u32)
        .map(|n| {
            w.advance(Span(u64::from(n % 2)));
            let (vendor, process) = (if n % 1000 == 0 { "rare" } else { "often" }, if n % 2 == 0 { "p" } else { "q" });
            w.start(&a1(), process, &format!(r#"{{"vendor":"{vendor} {n}x","order":{}}}"#, 900_000 + n)).unwrap()
        })
        .collect();
    let count = |search_for: &RunSearch, limit| {
        let found = search(&w, "o", search_for, limit);
        let mut unique = found.clone();
        unique.sort();
        unique.dedup();
        assert_eq!(unique.len(), found.len(), "{search_for:?}");
        found
    };
    assert_eq!(count(&by_text("9"), 100).len(), 5100, "too many words start with 9 to read all at once");
    assert_eq!(count(&by_text("often 9"), 100).len(), 5094);
    assert_eq!(count(&by_text("rare 9"), 100).len(), 6);
    assert_eq!(count(&RunSearch { process: Some("q".to_owned()), ..by_text("often 90") }, 1000).len(), 2550);
    assert_eq!(count(&by_text("904321"), 100), [runs[4321]]);
    assert_eq!(count(&RunSearch { states: vec![RunState::Active, RunState::Waiting], ..by_text("") }, 700).len(), 5100);
}

#[test]
fn a_run_has_a_limited_number_of_rows() {
    let mut w = world();
    let words: Vec<String> = (0..200).map(|n| format!(r#""w{n}""#)).collect();
    let run = w.start(&a1(), "p", &format!(r#"{{"vendor":"v","more":[{}]}}"#, words.join(","))).unwrap();
    for n in 0..2 * PEOPLE_PER_RUN_MAX {
        let operator = Caller { operator: true, ..person(&format!("p{n}"), &[]) };
        w.event(&operator, run, "e", "{}").unwrap();
    }
    let count = |matches: fn(&Facet) -> bool| {
        let facets = w
            .store
            .rows()
            .filter(|(key, _)| matches!(Key::decode(key), Some(Key::RunList { facet, .. }) if matches(&facet)));
        facets.count()
    };
    assert_eq!(count(|facet| matches!(facet, Facet::Word(_))), WORDS_PER_RUN_MAX);
    assert_eq!(count(|facet| matches!(facet, Facet::Person(_))), PEOPLE_PER_RUN_MAX);
}

/// The runs of a list of stuck steps, and how often agents failed.
fn stuck(w: &World, list: &StuckList) -> Vec<(RunId, String, String)> {
    let (mut after, mut found) = (None, Vec::new());
    loop {
        let definitions = &w.machine.definitions;
        let page = stuck_page(&w.store, definitions, ("o", list), (after.as_ref(), 1), w.at).unwrap();
        assert_eq!(stuck_page(&w.store, definitions, ("other", list), (None, 1), w.at).unwrap().rows, []);
        found.extend(page.rows.iter().map(|(key, row)| {
            let number = |name| crate::support::at(&row.item, name).to_string();
            (key.run, text(&row.item, "stepId"), format!("{} {}", number("leasesEnded"), number("refused")))
        }));
        after = page.more;
        if after.is_none() {
            return found;
        }
    }
}

fn failing(w: &World) -> Vec<(RunId, String, String)> {
    stuck(w, &StuckList::Cause(StuckCause::Failing))
}

#[test]
fn a_step_is_stuck_while_agents_fail_to_complete_it() {
    let mut w = world();
    let [lost, refusing, good] = [0; 3].map(|_| w.start(&a1(), "p", "{}").unwrap());
    let bad = || submission(r#"{"unknown":1}"#, "Done.", None);
    w.claim(&a1(), lost, "work").unwrap();
    w.work(&a1(), good, "work");
    for n in 1..=4 {
        let claim = w.claim(&a1(), refusing, "work").unwrap();
        assert_eq!(refused(w.submit(&a1(), &claim, bad())).0, Code::NotAccepted);
        let escalate = WriteAction::Escalate {
            token: crate::support::token(&claim),
            note: "n".to_owned(),
            may_have_members: true,
        };
        w.write(&a1(), escalate).unwrap();
        let expected = if n < 3 { vec![] } else { vec![(refusing, "work".to_owned(), format!("0 {n}"))] };
        assert_eq!(failing(&w), expected);
        w.decide(&person("olga", &["g_ops"]), refusing, "work", Decision::Returned { note: "n".to_owned() }).unwrap();
    }
    w.advance(LEASE);
    w.tick();
    w.claim(&a1(), lost, "work").unwrap();
    w.advance(LEASE);
    w.tick();
    let of = |run, failures: &str| (run, "work".to_owned(), failures.to_owned());
    assert_eq!(failing(&w), [of(lost, "2 0"), of(refusing, "0 4")]);
    w.work(&a1(), lost, "work");
    w.write(&person("olga", &["g_ops"]), WriteAction::Cancel { run: refusing, reason: "r".to_owned() }).unwrap();
    assert_eq!(failing(&w), []);
    assert!(!w.store.rows().any(|(key, _)| matches!(Key::decode(key), Some(Key::Stuck { .. }))), "a count remains");
}

#[test]
fn escalated_unclaimed_and_waiting_steps_are_listed() {
    let mut w = world();
    let first = w.start(&a1(), "p", "{}").unwrap();
    w.advance(minutes(60));
    let second = w.start(&a1(), "p", "{}").unwrap();
    let runs = |w: &World, list| stuck(w, &list).into_iter().map(|(run, ..)| run).collect::<Vec<_>>();
    let since = Timestamp(w.at.0 - 1);
    assert_eq!(runs(&w, StuckList::Unclaimed { since }), [first]);
    assert_eq!(groups_with_work(&w.store, "o"), Ok(vec![]));
    let claim = w.claim(&a1(), first, "work").unwrap();
    let escalate = WriteAction::Escalate {
        token: crate::support::token(&claim),
        note: "No answer.".to_owned(),
        may_have_members: true,
    };
    w.write(&a1(), escalate).unwrap();
    w.work(&a1(), second, "work");
    assert_eq!(runs(&w, StuckList::Unclaimed { since }), []);
    assert_eq!(runs(&w, StuckList::Cause(StuckCause::Escalated)), [first]);
    assert_eq!(groups_with_work(&w.store, "o"), Ok(vec!["g_ops".to_owned(), "g_rev".to_owned()]));
    assert_eq!(groups_with_work(&w.store, "other"), Ok(vec![]));
    assert_eq!(runs(&w, StuckList::Group("g_rev".to_owned())), [second]);
}

#[test]
fn overdue_steps_are_listed_until_they_are_done() {
    let late = with_due(agent("work", one(1)), minutes(5));
    let mut w = World::new(&[process("p", &[], vec![late, finish("done", "ok")])]);
    let run = w.start(&a1(), "p", "{}").unwrap();
    let overdue = |w: &World| stuck(w, &StuckList::Cause(StuckCause::Overdue)).len();
    assert_eq!(overdue(&w), 0);
    w.advance(minutes(5));
    w.tick();
    assert_eq!(overdue(&w), 1);
    w.work(&a1(), run, "work");
    assert_eq!(overdue(&w), 0);
}

#[test]
fn a_deleted_run_leaves_no_row_of_the_search() {
    let mut w = world();
    let olga = person("olga", &["g_ops"]);
    let run = w.start(&olga, "p", r#"{"vendor":"Northwind Paper","order":5}"#).unwrap();
    w.claim(&a1(), run, "work").unwrap();
    w.advance(LEASE);
    w.tick();
    w.write(&olga, WriteAction::Cancel { run, reason: "r".to_owned() }).unwrap();
    w.advance(Span(1));
    assert_eq!(search(&w, "o", &by_text("paper"), 10), [run]);
    w.apply(ShardCommand::DeleteRuns { runs: vec![run], ended_for: Span(0) }).unwrap();
    assert_eq!(search(&w, "o", &by_text("paper"), 10), []);
    w.apply(ShardCommand::EraseRuns { runs: vec![run] }).unwrap();
    assert!(!w.store.rows().any(|(key, _)| key.windows(10).any(|part| part == run.0.random)));
}
