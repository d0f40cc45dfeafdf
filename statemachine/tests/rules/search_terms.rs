//! The search finds text as people type it, also in runs of feature level 1.

use agentprocess::FieldType;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::shard::{ShardCommand, WriteAction};
use quorate_proto::{Command, Entry, InboxQuery, Reply, RunId, RunSearch};
use quorate_statemachine::replay;
use quorate_statemachine::replay::reindex::{self, RUNS_PER_TICK};
use quorate_statemachine::shard::inbox::inbox;
use quorate_statemachine::shard::read::next_tick;
use quorate_statemachine::shard::search::search_page;

use crate::support::process::{approve, finish, minutes, process, role};
use crate::support::{World, agent, person};

fn world() -> World {
    let steps = vec![approve("check", role("reviewer"), 1, None), finish("done", "paid")];
    World::new(&[process("p", &[("vendor", FieldType::String)], steps)])
}

fn start(w: &mut World, vendor: &str) -> RunId {
    w.advance(minutes(1));
    w.start(&agent("a1"), "p", &format!(r#"{{"vendor":"{vendor}"}}"#)).unwrap()
}

/// A tick of the new level. Returns whether the shard needs another one.
fn tick(w: &mut World) -> bool {
    let command = Command::Shard(ShardCommand::Tick { run: None });
    let entry = Entry { level: replay::SEARCH_TERMS.level(), at: w.at, origin: 1, command };
    w.machine.apply(&mut w.store, &entry).unwrap() == Ok(Reply::Ticked { more: true })
}

fn found(w: &World, text: &str) -> Vec<RunId> {
    let search = RunSearch { text: text.to_owned(), ..RunSearch::default() };
    let page = search_page(&w.store, &w.machine.definitions, "o", &search, (None, 1000), w.at).unwrap();
    page.rows.iter().map(|(key, _)| key.run).collect()
}

fn found_in_inbox(w: &World, text: &str) -> Vec<RunId> {
    let query =
        InboxQuery { caller: person("rita", &["g_rev"]), search: text.to_owned(), seen: Timestamp(0), limit: 9 };
    inbox(&w.store, &w.machine.definitions, &query).unwrap().items.iter().map(|item| item.id.run).collect()
}

/// Checks the search and the inbox, with a run from before the level and with one from after it.
fn assert_finds(vendor: &str, hits: &[&str], misses: &[&str]) {
    let mut w = world();
    let old = start(&mut w, vendor);
    start(&mut w, "Another one");
    assert!(!tick(&mut w));
    let new = start(&mut w, vendor);
    for text in hits {
        assert_eq!((found(&w, text), found_in_inbox(&w, text)), (vec![new, old], vec![old, new]), "{text}");
    }
    for text in misses {
        assert!(found(&w, text).is_empty() && found_in_inbox(&w, text).is_empty(), "{text}");
    }
}

#[test]
fn text_is_found_without_its_accents() {
    assert_finds("Möbel Krüger, São Tomé", &["kruger", "sao tome", "KRÜGER mob", "Kru\u{308}ger"], &["krager"]);
    assert_finds("Kruger", &["Krüger"], &[]);
}

#[test]
fn a_part_of_a_cjk_name_is_found() {
    let hits = ["川口", "会社川口", "株", "業", "川 工", "工 kk", "有限会社 kk"];
    assert_finds("有限会社川口工業KK 川上の株", &hits, &["口川", "社川上", "山 kk"]);
}

#[test]
fn a_late_word_of_a_long_text_is_found() {
    assert_finds("Please send two new chairs and one desk to the office of Lumen", &["lumen", "office lum"], &["lamp"]);
}

#[test]
fn old_runs_are_indexed_in_parts_and_found_meanwhile() {
    let mut w = world();
    let count = 2 * RUNS_PER_TICK + 1;
    for _ in 0..count {
        start(&mut w, "Krüger");
    }
    assert!(found(&w, "kruger").is_empty());
    for _ in 0..2 {
        assert!(tick(&mut w));
        assert!(next_tick(&w.store).unwrap().is_some_and(|next| next <= w.at));
        assert_eq!(found(&w, "krüger").len(), count);
    }
    assert!(!tick(&mut w) && !reindex::is_running(&w.store).unwrap());
    assert_eq!(found(&w, "kruger").len(), count);
}

#[test]
fn a_deleted_run_leaves_no_term() {
    let mut w = world();
    let old = start(&mut w, "Krüger 川口工業");
    tick(&mut w);
    let runs = vec![old, start(&mut w, "Krüger 川口工業")];
    for run in &runs {
        w.write(&person("olga", &["g_ops"]), WriteAction::Cancel { run: *run, reason: "r".to_owned() }).unwrap();
    }
    w.advance(Span(1));
    w.apply(ShardCommand::DeleteRuns { runs, ended_for: Span(0) }).unwrap();
    for term in ["kruger", "krüger", "川口"].map(str::as_bytes) {
        assert!(!w.store.rows().any(|(key, _)| key.windows(term.len()).any(|part| part == term)));
    }
}
