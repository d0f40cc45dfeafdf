//! Starters, owners, agents of steps and restricted runs (ACCESS).

use quorate_statemachine::replay;
use std::cell::Cell;
use std::collections::BTreeSet;

use agentprocess::FieldType;
use agentprocess::time::Span;
use quorate_proto::bindings::{Access, InstallRules, Principal, RunRules};
use quorate_proto::shard::{Decide, ShardCommand, WriteAction};
use quorate_proto::{
    Assigned, Caller, Code, Grant, Page, PageSize, Query, QueryAnswer, Reassign, RunFilter, RunId, RunListItem,
    RunSearch, RunState, RunsKey, StuckCause, StuckList, WorkFilter, WorkItemId, WorkKey,
};
use quorate_statemachine::query::answer;
use quorate_statemachine::shard::access::query::lacks_reader;
use quorate_statemachine::shard::access::{is_restricted, may_read, readers};
use quorate_statemachine::shard::keys::{Facet, Key};
use quorate_statemachine::shard::verify::verify;
use quorate_statemachine::shard::{claimable, read};
use quorate_statemachine::store::{MemoryStore, Overlay, Read, Store};

use crate::inbox::CountingStore;
use crate::support::process::{self, approve, finish, minutes, object, one, role};
use crate::support::{World, agent, approved, good, person, text, token};

fn steps(name: &str, [first, second]: [&str; 2]) -> agentprocess::Process {
    let steps = vec![
        process::agent(first, one(1)),
        approve("ok", role("reviewer"), 2, None),
        process::agent(second, one(3)),
        finish("done", "ok"),
    ];
    process::process(name, &[("tag", FieldType::String)], steps)
}

fn restricted() -> Access {
    let only = |id: &str| BTreeSet::from([Principal::Agent(id.to_owned())]);
    Access {
        starters: None,
        owners: [Principal::Person("hana@example.com".to_owned())].into(),
        readers: Some([Principal::Group("g_hr".to_owned())].into()),
        agents: [("check".to_owned(), only("checker")), ("pay".to_owned(), only("payer"))].into(),
    }
}

/// The bindings are those of `leave`. The process `open` has the same steps.
fn world(access: Access) -> World {
    let mut w = World::new(&["leave", "open"].map(|name| steps(name, ["check", "pay"])));
    replay::raise_shard(&mut w.store, replay::FOUR_EYES.level()).unwrap();
    bind(&mut w, access);
    w
}

fn bind(w: &mut World, access: Access) {
    let rules = RunRules { access, ..RunRules::default() };
    let install = InstallRules { org: "o".to_owned(), process: "leave".to_owned(), number: w.next_number(), rules };
    w.apply(ShardCommand::InstallRules(Box::new(install))).unwrap();
}

fn named(id: &str) -> Caller {
    let mut caller = match id {
        "olga" => person(id, &["g_ops"]),
        "rita" => person(id, &["g_rev"]),
        "hugo" => person(id, &["g_hr"]),
        "checker" | "payer" | "bot" => agent(id),
        _ => person(id, &[]),
    };
    if id == "audrey" {
        caller.grant(Grant::Auditor);
    }
    caller
}

fn start(w: &mut World, by: &str, process: &str) -> RunId {
    w.advance(Span(1));
    w.start(&named(by), process, r#"{"tag":"canary"}"#).unwrap()
}

fn ask(w: &World, store: &dyn Read, who: &str, query: Query) -> QueryAnswer {
    let query = Query::ForReader { reader: Box::new(named(who)), query: Box::new(query) };
    answer(store, &w.machine.definitions, w.at, &query).unwrap()
}

fn page(
    w: &World,
    store: &dyn Read,
    who: &str,
    filter: &RunFilter,
    after: Option<RunsKey>,
) -> Page<RunsKey, RunListItem> {
    let query = Query::Runs { org: "o".to_owned(), filter: filter.clone(), after, limit: 10 };
    let QueryAnswer::Runs(page) = ask(w, store, who, query) else { panic!("no page") };
    page
}

/// Checks that each page with a cursor is full, and that no cursor names a hidden run.
fn listed(w: &World, who: &str, filter: &RunFilter) -> Vec<RunId> {
    let (mut runs, mut after) = (Vec::new(), None);
    loop {
        let page = page(w, &w.store, who, filter, after);
        runs.extend(page.rows.iter().map(|(place, _)| place.run));
        let Some(more) = page.more else { return runs };
        assert!(page.rows.len() == 10 && may_read(&w.store, &named(who), more.run).unwrap(), "{who} {filter:?}");
        after = Some(more);
    }
}

fn readers_of(w: &World, run: RunId) -> String {
    let all = "mira rita kim sam eve bot hugo hana audrey olga checker".split(' ').filter(|who| {
        let may = may_read(&w.store, &named(who), run).unwrap();
        assert_eq!(listed(w, who, &RunFilter::default()).contains(&run), may, "{who}");
        may
    });
    all.collect::<Vec<_>>().join(" ")
}

fn address(id: &str) -> Assigned {
    Assigned::Person(format!("{id}@Example.com"))
}

fn reassign(run: RunId, to: &str) -> WriteAction {
    let item = WorkItemId { run, number: 1 };
    WriteAction::Reassign(Box::new(Reassign { item, to: address(to), reason: "Why.".to_owned(), announced: 1 }))
}

fn cancel(run: RunId) -> WriteAction {
    WriteAction::Cancel { run, reason: "Why.".to_owned() }
}

fn work(w: &World, caller: &Caller) -> Vec<String> {
    w.work_of(caller, None).iter().map(|item| format!("{} {}", text(item, "process"), text(item, "stepId"))).collect()
}

#[test]
fn a_restricted_run_gets_readers_as_work_reaches_them() {
    let mut w = world(restricted());
    let run = start(&mut w, "mira", "leave");
    assert_eq!(readers_of(&w, run), "mira hugo hana audrey olga checker");
    w.work(&named("checker"), run, "check");
    w.write(&named("hana"), reassign(run, "kim")).unwrap();
    w.apply(ShardCommand::HandOver { org: "o".to_owned(), person: address("kim"), deputy: address("sam") }).unwrap();
    assert_eq!(readers_of(&w, run), "mira rita kim sam hugo hana audrey olga checker");
    for namesake in [agent("mira"), person("checker", &[]), Caller { groups: named("rita").groups, ..agent("bot") }] {
        assert!(!may_read(&w.store, &namesake, run).unwrap(), "{namesake:?}");
    }
    bind(&mut w, Access { readers: Some(BTreeSet::new()), ..Access::default() });
    assert_eq!(readers_of(&w, run), "mira rita kim sam audrey olga checker");
    verify(&w.store).unwrap();
}

#[test]
fn an_outsider_gets_the_answers_of_an_unknown_run() {
    let mut w = world(restricted());
    let runs = [(); 3].map(|()| start(&mut w, "mira", "leave"));
    w.work(&named("checker"), runs[1], "check");
    w.work(&named("checker"), runs[2], "check");
    w.write(&named("hana"), cancel(runs[2])).unwrap();
    let unknown = w.new_run();
    let mut answers = |who: &str, run: RunId| {
        let [org, step] = ["o", "check"].map(|text| move || text.to_owned());
        let item = WorkItemId { run, number: 1 };
        let decide = Decide { run, work_item: item.to_string(), snapshot: String::new(), decision: approved() };
        let writes = [
            WriteAction::Claim { run, step: step(), key: 1 },
            WriteAction::Decide(Box::new(decide)),
            WriteAction::SendEvent { run, name: step(), data: None },
            WriteAction::Hold { run, reason: step() },
            WriteAction::RequestStop { run, reason: step() },
            reassign(run, who),
            cancel(run),
        ];
        let reads = [
            Query::Run { org: org(), run },
            Query::LastChanges { org: org(), run, before: None, limit: 9 },
            Query::ClosedItem { org: org(), item },
            Query::Cases { org: org(), runs: vec![run] },
        ];
        let lost =
            claimable::preview(&w.store, &w.machine.definitions, (&named(who), "r"), (run, "check")).unwrap().lost;
        (writes.map(|action| w.write(&named(who), action)), reads.map(|query| ask(&w, &w.store, who, query)), lost)
    };
    for run in runs {
        assert_eq!(answers("eve", run), answers("eve", unknown));
        assert_eq!(answers("bot", run), answers("bot", unknown));
    }
}

#[test]
fn starters_start_owners_manage_and_auditors_change_nothing() {
    let mut w = world(Access { starters: Some([Principal::Identity("mira".to_owned())].into()), ..restricted() });
    let mut starts =
        |caller: &Caller, process| w.start(caller, process, r#"{"tag":"t"}"#).map(drop).map_err(|it| it.code);
    for caller in [named("mira"), named("hana"), named("olga"), Caller::trigger("o", "leave", "daily")] {
        assert_eq!(starts(&caller, "leave"), Ok(()), "{caller:?}");
    }
    for caller in [named("hugo"), named("checker"), agent("mira"), Caller::trigger("o", "open", "daily")] {
        assert_eq!(starts(&caller, "leave"), Err(Code::Forbidden), "{caller:?}");
    }
    assert_eq!(starts(&named("audrey"), "open"), Err(Code::Forbidden));
    let [own, other] = ["leave", "open"].map(|process| start(&mut w, "mira", process));
    let hold = WriteAction::Hold { run: own, reason: "Why.".to_owned() };
    for (who, action) in [("hana", cancel(other)), ("hana", hold), ("hugo", cancel(own)), ("audrey", cancel(own))] {
        assert_eq!(w.write(&named(who), action).unwrap_err().code, Code::Forbidden, "{who}");
    }
    w.event(&named("hana"), own, "paid", "{}").unwrap();
    w.write(&named("hana"), cancel(own)).unwrap();
}

#[test]
fn agents_get_only_their_steps_in_each_version() {
    let mut w = world(restricted());
    let run = start(&mut w, "mira", "leave");
    let open = start(&mut w, "mira", "open");
    for (version, first) in [(2, "pay"), (3, "unnamed")] {
        w.install(&steps("leave", [first, "check"]), version).unwrap();
        let inputs = object(r#"{"tag":"t"}"#);
        let start =
            WriteAction::StartRun { run: w.new_run(), process: "leave".to_owned(), version, inputs, test: false };
        w.write(&named("mira"), start).unwrap();
    }
    assert_eq!(work(&w, &named("checker")), ["leave check", "open check"]);
    assert_eq!(work(&w, &named("payer")), ["open check", "leave pay"]);
    assert_eq!(work(&w, &named("bot")), ["open check"]);
    assert_eq!(w.claim(&named("payer"), run, "check").unwrap_err().code, Code::Forbidden);

    let mut key = named("bot");
    key.grant(Grant::Step { process: "open", step: "pay" });
    assert!(work(&w, &key).is_empty());
    assert_eq!(w.claim(&key, open, "check").unwrap_err().code, Code::Forbidden);
    w.work(&named("bot"), open, "check");
    w.decide(&named("rita"), open, "ok", approved()).unwrap();
    assert_eq!(work(&w, &key), ["open pay"]);
    w.work(&key, open, "pay");
}

#[test]
fn an_agent_pages_past_a_backlog_of_other_agents() {
    let mut w = world(restricted());
    let run = start(&mut w, "mira", "leave");
    // These rows have no runs, so reading a head would fail.
    for _ in 0..12_000 {
        let place = WorkKey { since: agentprocess::time::Timestamp(0), run: w.new_run(), position: 2 };
        w.store.put(Key::Ready { org: "o".to_owned(), process: Some("leave".to_owned()), place }.encode(), Vec::new());
    }
    let size = PageSize { items: 5, bytes: u64::MAX };
    let page = |who, after: Option<WorkKey>| {
        read::work_page(&w.store, &w.machine.definitions, &named(who), None, after.as_ref(), size, w.at).unwrap()
    };
    let first = page("checker", None);
    assert!(first.rows.is_empty());
    assert_eq!(page("checker", first.more).rows[0].0.run, run);
    assert_eq!(page("bot", None), Page { rows: Vec::new(), more: None });
}

#[test]
fn a_removed_agent_can_only_give_its_step_back() {
    let mut w = world(Access::default());
    let run = start(&mut w, "mira", "leave");
    let claim = w.claim(&named("bot"), run, "check").unwrap();
    bind(&mut w, restricted());
    assert_eq!(w.submit(&named("bot"), &claim, good()).unwrap_err().code, Code::Forbidden);
    w.write(&named("bot"), WriteAction::GiveBack { token: token(&claim), note: None, pause: Span(0) }).unwrap();
}

#[test]
fn earlier_runs_are_hidden_at_once_and_indexed_in_parts() {
    let mut w = world(Access::default());
    let runs: Vec<_> = (0..readers::RUNS_PER_TICK + 5).map(|_| start(&mut w, "mira", "leave")).collect();
    let count = |w: &World, who| listed(w, who, &RunFilter::default()).len();
    bind(&mut w, restricted());
    assert_eq!((count(&w, "eve"), read::next_tick(&w.store).unwrap()), (0, Some(w.at)));
    assert!(may_read(&w.store, &named("mira"), runs[0]).unwrap());
    w.tick();
    assert_eq!(count(&w, "mira"), readers::RUNS_PER_TICK);
    w.work(&named("checker"), runs[0], "check");
    verify(&w.store).unwrap();

    bind(&mut w, Access::default());
    w.work(&named("bot"), runs[50], "check");
    bind(&mut w, restricted());
    w.tick();
    w.tick();
    assert!(!readers::has_backfill(&w.store).unwrap());
    assert_eq!(["mira", "rita", "bot", "eve"].map(|who| count(&w, who)), [runs.len(), 2, 1, 0]);
    verify(&w.store).unwrap();
    w.store.delete(Key::Readers { run: runs[0] }.encode());
    verify(&w.store).unwrap_err();
}

#[test]
fn only_restricted_runs_have_reader_rows_until_they_are_deleted() {
    let mut w = world(restricted());
    let has_rows = |w: &World| {
        w.store.rows().any(|(key, _)| {
            matches!(Key::decode(key), Some(Key::Readers { .. } | Key::RunList { facet: Facet::Reader(_), .. }))
        })
    };
    start(&mut w, "mira", "open");
    let run = start(&mut w, "mira", "leave");
    w.write(&named("olga"), cancel(run)).unwrap();
    assert!(has_rows(&w));
    w.apply(ShardCommand::DeleteRuns { runs: vec![run], ended_for: Span(0) }).unwrap();
    assert!(!has_rows(&w));
}

fn filters() -> [RunFilter; 4] {
    [
        RunFilter::default(),
        RunFilter { process: Some("leave".to_owned()), ..RunFilter::default() },
        RunFilter { process: Some("open".to_owned()), ..RunFilter::default() },
        RunFilter { process: None, state: Some(RunState::Active), inputs: Some(object(r#"{"tag":"canary"}"#)) },
    ]
}

#[test]
fn lists_and_counts_have_exactly_the_readable_runs() {
    let mut w = world(restricted());
    for hidden in 0..26 {
        let runs = [("mira", "leave"), ("kim", "open")].map(|(by, process)| start(&mut w, by, process));
        w.work(&named("checker"), runs[hidden % 2], "check");
        for _ in 0..hidden * 7 % 17 {
            start(&mut w, "kim", "leave");
        }
    }
    for filter in filters() {
        let all = listed(&w, "olga", &filter);
        for who in ["mira", "rita", "eve"] {
            let readable = all.iter().copied().filter(|run| may_read(&w.store, &named(who), *run).unwrap());
            assert_eq!(listed(&w, who, &filter), readable.collect::<Vec<_>>(), "{who} {filter:?}");
        }
    }
    let search = RunSearch { text: "cana".to_owned(), ..RunSearch::default() };
    let count = Query::RunCount { org: "o".to_owned(), search, version: None };
    assert!(lacks_reader(&w.store, &count).unwrap());
    assert!(matches!(ask(&w, &w.store, "eve", count), QueryAnswer::RunCount(count) if count.runs == 26));
}

#[test]
fn the_cost_of_a_list_does_not_grow_with_hidden_runs() {
    let rows_read = |hidden: usize| {
        let mut w = world(restricted());
        for n in 0..10 * hidden {
            start(&mut w, if n % hidden == 0 { "mira" } else { "kim" }, "leave");
        }
        filters().map(|filter| {
            let store = CountingStore(&w.store, Cell::new(0));
            let page = page(&w, &store, "mira", &filter, None);
            assert_eq!((page.rows.len(), page.more), (if filter == filters()[2] { 0 } else { 10 }, None));
            store.1.get()
        })
    };
    assert_eq!(rows_read(40), rows_read(120));
}

#[test]
fn stuck_steps_are_for_owners_and_the_work_of_others_for_readers() {
    let mut w = world(restricted());
    let [leave, open] = ["leave", "open"].map(|process| start(&mut w, "mira", process));
    let stuck = |w: &World, who, list: &StuckList| {
        let query = Query::Stuck { org: "o".to_owned(), list: list.clone(), after: None, limit: 9 };
        let QueryAnswer::Work(page) = ask(w, &w.store, who, query) else { panic!("no page") };
        page.rows.iter().map(|(place, _)| place.run).collect::<Vec<_>>()
    };
    assert_eq!(stuck(&w, "hana", &StuckList::Unclaimed { since: w.at }), [leave]);
    w.work(&named("checker"), leave, "check");
    w.work(&named("checker"), open, "check");
    w.advance(minutes(61));
    w.tick();
    for list in [StuckList::Cause(StuckCause::Overdue), StuckList::Group("g_rev".to_owned())] {
        assert_eq!(
            ["audrey", "hana", "eve"].map(|who| stuck(&w, who, &list)),
            [vec![leave, open], vec![leave], vec![]]
        );
    }
    let list = StuckList::Assigned(WorkFilter {
        assigned: vec![Assigned::Group("g_rev".to_owned())],
        ..WorkFilter::default()
    });
    assert_eq!(
        ["rita", "hugo", "eve"].map(|who| stuck(&w, who, &list)),
        [vec![leave, open], vec![leave, open], vec![open]]
    );
    let notified: Vec<_> = read::outbox(&w.store, 0, 9).unwrap().into_iter().map(|(_, row)| row.run).collect();
    assert_eq!(notified, [open], "the server's webhook gets no restricted run");
}

#[test]
fn a_replica_reads_no_rules_until_its_shard_has_some() {
    let mut w = world(restricted());
    let run = start(&mut w, "mira", "leave");
    let empty = MemoryStore::default();
    let disk = CountingStore(&empty, Cell::new(0));
    let mut replica = Overlay::new(&disk);
    w.machine.apply(&mut replica, &w.log[0]).unwrap().unwrap();
    disk.1.set(0);
    assert!(!is_restricted(&replica, "o", "leave").unwrap());
    assert_eq!(disk.1.get(), 0);
    for entry in &w.log[1..] {
        w.machine.apply(&mut replica, entry).unwrap().unwrap();
    }
    let next_batch = Overlay::with_cache(&w.store, replica.into_writes().1);
    assert!(is_restricted(&next_batch, "o", "leave").unwrap());
    assert!(next_batch.get(&Key::Readers { run }.encode()).unwrap().is_some());
}
