//! The first page of the list of calls costs the same, however many calls there are.

use std::cell::Cell;
use std::ops::Range;
use std::time::Instant;

use agentprocess::time::Timestamp;
use quorate_adapters::engine::rocks::Rocks;
use quorate_env::engine::{Batch, Engine as _, EngineRead as _, Table};
use quorate_proto::bindings::Access;
use quorate_proto::call_list::{CallFacet, CallFilter, CallKey};
use quorate_proto::call_state::KnownOutcome;
use quorate_proto::{Page, Query, QueryAnswer, RunId, WorkListItem, codec};
use quorate_statemachine::query::answer;
use quorate_statemachine::shard::Definitions;
use quorate_statemachine::shard::head::Head;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::{Fatal, MemoryStore, Read, Row, Store as _};
use quorate_testing::Folder;

use super::call_list::run_with_calls;
use super::server::{TestServer, caller, simple};
use crate::api::calls::route::group_of;

const CALLS_PER_RUN: usize = 10;
const PAGE: usize = 50;

/// The rows of a shard with one run, which has made its calls. One of them has failed.
fn one_run() -> MemoryStore {
    let server = TestServer::new();
    server.publish(&simple("p"));
    let mut calls = [("bank/pay", "done"); CALLS_PER_RUN];
    calls[0].1 = "failed";
    server.groups.store(group_of(run_with_calls(&server, 0, "a1", &calls).parse().unwrap()))
}

/// The rows that the list reads, for a copy of the run that is `n` seconds later.
fn copy(rows: &MemoryStore, n: usize) -> impl Iterator<Item = Row> {
    let renamed = move |mut run: RunId| {
        run.0.random[..8].copy_from_slice(&(n as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
        run
    };
    rows.rows().filter_map(move |(key, value)| {
        let mut key = Key::decode(key).unwrap();
        let mut value = value.to_vec();
        if let Key::Head { run } = &mut key {
            *run = renamed(*run);
            value = codec::encode(&Head { run: *run, ..codec::decode(&value).unwrap() });
        } else if let Key::Journal { run, .. } | Key::CallEntry { run, .. } | Key::ListedCall { run, .. } = &mut key {
            *run = renamed(*run);
        } else if let Key::CallList { place, .. } = &mut key {
            place.run = renamed(place.run);
            place.at.0 += 1000 * i64::try_from(n).unwrap();
        } else {
            return None;
        }
        Some((key.encode(), value))
    })
}

fn with_calls(rows: &MemoryStore, calls: usize) -> MemoryStore {
    let mut store = MemoryStore::default();
    for (key, value) in (0..calls / CALLS_PER_RUN).flat_map(|n| copy(rows, n)) {
        store.put(key, value);
    }
    store
}

fn filters() -> [(&'static str, CallFilter); 3] {
    let of = |facets| CallFilter { facets, ..CallFilter::default() };
    let tool = CallFacet::Tool("bank/pay".to_owned());
    let three = vec![tool.clone(), CallFacet::Agent("a1".to_owned()), CallFacet::Outcome(KnownOutcome::Failed)];
    [("all", of(Vec::new())), ("tool", of(vec![tool])), ("tool, agent and outcome", of(three))]
}

fn page(store: &dyn Read, who: &str, filter: &CallFilter, after: Option<CallKey>) -> Page<CallKey, WorkListItem> {
    let query = Box::new(Query::Calls { org: "demo".to_owned(), filter: filter.clone(), after, limit: PAGE });
    let query = Query::ForReader { reader: Box::new(caller(who)), query };
    let found = answer(store, &Definitions::default(), Timestamp(0), &query).unwrap();
    let QueryAnswer::Calls(page) = found else { panic!("{found:?}") };
    page
}

/// Counts each look-up, and each row that a scan returns.
struct Counted<'a>(&'a MemoryStore, Cell<usize>);

impl Read for Counted<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        self.1.update(|count| count + 1);
        self.0.get(key)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        let rows = self.0.scan(range, reverse, limit)?;
        self.1.update(|count| count + rows.len().max(1));
        Ok(rows)
    }
}

fn rows_read(store: &MemoryStore, who: &str, filter: &CallFilter, calls: usize) -> usize {
    let counted = Counted(store, Cell::new(0));
    assert_eq!(page(&counted, who, filter, None).rows.len(), calls);
    counted.1.get()
}

#[test]
fn the_first_page_reads_the_same_rows_with_ten_times_the_calls() {
    let rows = one_run();
    let stores = [600, 6000].map(|calls| with_calls(&rows, calls));
    for (name, filter) in filters() {
        let [few, many] = stores.each_ref().map(|store| rows_read(store, "olga", &filter, PAGE));
        assert_eq!(few, many, "{name}");
        assert!(many < 15 * PAGE, "{name}: {many}");
    }
}

#[test]
fn a_page_ends_among_hidden_calls_and_its_cursor_names_no_run() {
    let mut store = with_calls(&one_run(), 6000);
    let access = Access { readers: Some([].into()), ..Access::default() };
    let [org, process] = ["demo", "p"].map(str::to_owned);
    let mut rules = quorate_statemachine::shard::rules::RulesRow::default();
    rules.rules.access = access.clone();
    store.put(Key::Rules { org: org.clone(), process: process.clone() }.encode(), codec::encode(&rules));
    store.put(Key::Limited { org, process }.encode(), codec::encode(&access));

    let filter = CallFilter::default();
    let first = page(&store, "sam", &filter, None);
    assert_eq!((first.rows.len(), first.more.unwrap().run.0.shard), (0, u16::MAX));
    assert_eq!(page(&store, "sam", &filter, first.more), Page { rows: Vec::new(), more: None });
    let rest = page(&store, "olga", &filter, first.more);
    assert_eq!(rest.rows[0].0.at.0, first.more.unwrap().at.0 - 1000, "the next page leaves nothing out");
}

struct OnDisk(Rocks);

impl Read for OnDisk {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        Ok(self.0.get(Table::State, key)?)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        Ok(self.0.scan(Table::State, range, reverse, limit)?)
    }
}

/// Opens the store again, so that its rows are in files.
fn on_disk(folder: &Folder, rows: &MemoryStore, calls: usize) -> OnDisk {
    let engine = Rocks::open(folder.path()).unwrap();
    for n in 0..calls / CALLS_PER_RUN {
        let mut batch = Batch::default();
        for (key, value) in copy(rows, n) {
            batch.put(Table::State, key, value);
        }
        engine.write(batch).unwrap();
    }
    super::server::wait(quorate_env::engine::flush(&engine)).unwrap();
    engine.close().unwrap();
    drop(engine);
    OnDisk(Rocks::open(folder.path()).unwrap())
}

#[test]
#[ignore = "a benchmark: make bench NAME=calls"]
fn bench_first_page_of_calls() {
    const ROUNDS: usize = 101;
    let rows = one_run();
    let folders = [Folder::new(), Folder::new()];
    let stores = [on_disk(&folders[0], &rows, 10_000), on_disk(&folders[1], &rows, 100_000)];
    for (name, filter) in filters() {
        let mut times = [Vec::new(), Vec::new()];
        for _ in 0..ROUNDS {
            for (store, times) in stores.iter().zip(&mut times) {
                let start = Instant::now();
                assert_eq!(page(store, "olga", &filter, None).rows.len(), PAGE);
                times.push(start.elapsed().as_secs_f64() * 1000.0);
            }
        }
        let [few, many] = times.map(|mut times| {
            times.sort_by(f64::total_cmp);
            times[ROUNDS / 2]
        });
        println!(r#"{{"filter":"{name}","msWith10000":{few:.2},"msWith100000":{many:.2},"ratio":{:.2}}}"#, many / few);
    }
}
