//! Pages of the runs that are in several lists.

use agentprocess::time::Timestamp;
use quorate_proto::{RunId, RunsKey, ShardedId};
use quorate_statemachine::shard::keys::{Facet, Key};
use quorate_statemachine::shard::lists::run_lists::{RunList, RunLists};
use quorate_statemachine::store::{MemoryStore, Store as _};

const RUNS: i64 = 60_000;

/// Run `n` started at the time `n`.
fn store() -> MemoryStore {
    let (mut store, run) = (MemoryStore::default(), RunId(ShardedId { shard: 0, random: [0; 10] }));
    for n in 0..RUNS {
        let lists = [("even", n % 2 == 0), ("odd", n % 2 == 1 || n == 0), ("rare", n % 9001 == 0)];
        for (word, _) in lists.into_iter().filter(|(_, is_listed)| *is_listed) {
            let (facet, place) = (Facet::Word(word.to_owned()), RunsKey { started: Timestamp(n), run });
            store.put(Key::RunList { org: "o".to_owned(), facet, place }.encode(), Vec::new());
        }
    }
    store
}

fn pages(store: &MemoryStore, conditions: &[&[&str]], limit: usize) -> Vec<Vec<i64>> {
    let (mut pages, mut after) = (Vec::new(), None);
    loop {
        let list = |word: &&str| RunList::stored(Facet::Word((*word).to_owned()));
        let conditions = conditions.iter().map(|words| words.iter().map(list).collect()).collect();
        let page = RunLists::new(store, "o").page(conditions, (after, None), limit, |_| Ok(Some(()))).unwrap();
        pages.push(page.rows.iter().map(|(place, ())| place.started.0).collect());
        assert!(page.more.is_none() || page.more > after, "no progress");
        after = page.more;
        if after.is_none() {
            return pages;
        }
    }
}

#[test]
fn a_short_list_fills_the_first_page_in_any_order() {
    let store = store();
    let both = [54_006, 36_004, 18_002, 0];
    assert_eq!(pages(&store, &[&["even"], &["rare"]], 4), [both]);
    assert_eq!(pages(&store, &[&["rare"], &["even"]], 4), [both]);
    assert_eq!(pages(&store, &[&["even"], &["rare"]], 1), both.map(|n| [n]));
    assert_eq!(pages(&store, &[&["even", "odd"], &["rare"]], 9).concat().len(), 7);
    assert_eq!(pages(&store, &[&["even"], &["none"]], 4), [[0_i64; 0]]);
}

#[test]
fn long_lists_with_few_common_runs_are_read_in_parts() {
    let pages = pages(&store(), &[&["even"], &["odd"]], 4);
    assert!((2..=5).contains(&pages.len()), "{pages:?}");
    assert_eq!(pages.concat(), [0]);
}
