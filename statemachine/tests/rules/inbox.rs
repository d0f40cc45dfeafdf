//! The inbox of a person.

use std::cell::Cell;
use std::ops::Range;

use agentprocess::FieldType;
use agentprocess::time::Timestamp;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Caller, Inbox, InboxQuery, Query, QueryAnswer, RunSearch};
use quorate_statemachine::shard::inbox::inbox;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::query::answer;
use quorate_statemachine::shard::search::search_page;
use quorate_statemachine::store::{Fatal, Read, Row, Store as _};

use crate::support::process::{agent, approve, finish, minutes, object, one, process, role, task, with_due};
use crate::support::{World, person, rejected};

const ALL: usize = 200;

fn world() -> World {
    let inputs = [("amount", FieldType::Number), ("vendorName", FieldType::String)];
    let steps = vec![approve("ok", role("finance"), 1, Some(2)), finish("z", "ok"), agent("mend", one(0))];
    let approval = process("approval", &inputs, steps);
    let urgent =
        process("urgent", &inputs, vec![with_due(task("t", role("reviewer"), one(1)), minutes(5)), finish("z", "ok")]);
    let calm = process("calm", &inputs, vec![task("t", role("reviewer"), one(1)), finish("z", "ok")]);
    World::new(&[approval, urgent, calm, process("work", &[], vec![agent("a", one(1)), finish("z", "ok")])])
}

fn query(caller: &Caller, search: &str, limit: usize) -> InboxQuery {
    InboxQuery { caller: caller.clone(), search: search.to_owned(), seen: Timestamp(0), limit }
}

fn read(world: &World, query: &InboxQuery) -> Inbox {
    inbox(&world.store, &world.machine.definitions, query).unwrap()
}

fn names(inbox: &Inbox) -> Vec<&str> {
    inbox.items.iter().map(|item| item.subject.as_ref().map_or("", |(_, value)| value.as_str())).collect()
}

fn start(world: &mut World, process: &str, name: &str) -> quorate_proto::RunId {
    world.advance(minutes(1));
    world.start(&crate::support::agent("a1"), process, &format!(r#"{{"amount":7,"vendorName":"{name}"}}"#)).unwrap()
}

#[test]
fn the_most_urgent_item_comes_first() {
    let mut w = world();
    for (process, name) in [("calm", "A"), ("approval", "B"), ("urgent", "C"), ("calm", "D"), ("urgent", "E")] {
        start(&mut w, process, name);
    }
    let rita = person("rita", &["g_rev", "g_fin"]);
    let all = read(&w, &query(&rita, "", ALL));
    assert_eq!(names(&all), ["C", "E", "B", "A", "D"]);
    assert_eq!((all.open, all.new, all.latest), (5, 5, w.at));
    assert_eq!(names(&read(&w, &query(&rita, "", 2))), ["C", "E"]);
    let keys: Vec<_> = all.items.iter().map(quorate_proto::InboxItem::urgency).collect();
    assert!(keys.is_sorted(), "{keys:?}");
    let new = read(&w, &InboxQuery { seen: all.items[2].since, ..query(&rita, "", 0) });
    assert_eq!((new.open, new.new, new.items.len()), (5, 3, 0));

    for (caller, found) in [
        (person("fin", &["g_fin"]), vec!["B"]),
        (person("sam", &[]), vec![]),
        (Caller { org: "other".to_owned(), ..rita.clone() }, vec![]),
        (crate::support::agent("a1"), vec![]),
    ] {
        let inbox = read(&w, &query(&caller, "", ALL));
        assert_eq!((names(&inbox), inbox.open), (found.clone(), found.len() as u64), "{}", caller.id);
    }
}

#[test]
fn items_are_found_by_their_inputs_and_processes() {
    let mut w = world();
    for (process, name) in [("calm", "Northwind Paper"), ("approval", "Nordic Foods"), ("urgent", "Südwind")] {
        start(&mut w, process, name);
    }
    let rita = person("rita", &["g_rev", "g_fin"]);
    for (search, found) in [
        ("wind", vec!["Südwind", "Northwind Paper"]),
        ("SÜD", vec!["Südwind"]),
        ("paper north", vec!["Northwind Paper"]),
        ("approval", vec!["Nordic Foods"]),
        ("7 nord", vec!["Nordic Foods"]),
        ("amount", vec![]),
    ] {
        let inbox = read(&w, &query(&rita, search, ALL));
        assert_eq!((names(&inbox), inbox.open), (found, 3), "{search}");
    }
}

#[test]
fn an_item_says_what_happened_before() {
    let mut w = world();
    let (a1, fin) = (crate::support::agent("a1"), person("fin", &["g_fin"]));
    let run = start(&mut w, "approval", "A");
    assert!(!read(&w, &query(&fin, "", ALL)).items[0].is_again);
    w.decide(&fin, run, "ok", rejected("No.")).unwrap();
    assert!(read(&w, &query(&fin, "", ALL)).items.is_empty());
    w.work(&a1, run, "mend");
    let item = read(&w, &query(&fin, "", ALL)).items.remove(0);
    assert!(item.is_again && item.escalation.is_none());
    assert_eq!((item.group.as_deref(), item.due), (Some("g_fin"), Some(w.at.plus(minutes(60)))));

    let stuck = w.start(&a1, "work", "{}").unwrap();
    let claim = w.claim(&a1, stuck, "a").unwrap();
    let note = format!("The list\n does not answer. {}", "x".repeat(500));
    w.write(&a1, WriteAction::Escalate { token: crate::support::token(&claim), note, may_have_members: true }).unwrap();
    let item = read(&w, &query(&person("olga", &["g_ops"]), "", ALL)).items.remove(0);
    let escalation = item.escalation.unwrap();
    assert!(escalation.note.starts_with("The list does not answer. xxx") && escalation.note.chars().count() == 200);
    assert_eq!((item.subject, item.step.as_str(), escalation.by_check), (None, "a", false));
}

/// Counts the rows that are read.
pub struct CountingStore<'a>(pub &'a dyn Read, pub Cell<usize>);

impl Read for CountingStore<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        self.1.set(self.1.get() + 1);
        self.0.get(key)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        let rows = self.0.scan(range, reverse, limit)?;
        self.1.set(self.1.get() + rows.len());
        Ok(rows)
    }
}

fn rows_read(world: &World, query: &InboxQuery) -> usize {
    let store = CountingStore(&world.store, Cell::new(0));
    inbox(&store, &world.machine.definitions, query).unwrap();
    store.1.get()
}

#[test]
fn the_cost_does_not_grow_with_the_number_of_runs() {
    let mut w = world();
    let (fin, rita) = (person("fin", &["g_fin"]), person("rita", &["g_rev"]));
    for _ in 0..3 {
        start(&mut w, "approval", "A");
        start(&mut w, "calm", "B");
    }
    read(&w, &query(&fin, "", ALL));
    let few = rows_read(&w, &query(&fin, "", ALL));
    // Three index rows, and the head and inputs of each run.
    assert_eq!(few, 9);
    for _ in 0..1100 {
        start(&mut w, "calm", "B");
    }
    assert_eq!(rows_read(&w, &query(&fin, "", ALL)), few);
    // Even the person who has all these items reads a limited number of rows.
    let many = rows_read(&w, &query(&rita, "", ALL));
    assert_eq!(many, 1000 + 2 * ALL);
    for _ in 0..300 {
        start(&mut w, "calm", "B");
    }
    assert_eq!(rows_read(&w, &query(&rita, "", ALL)), many);
    assert_eq!(read(&w, &query(&rita, "", ALL)).open, 1000);
}

#[test]
fn lists_do_not_parse_the_lists_in_large_inputs() {
    let inputs = [("rows", FieldType::List), ("title", FieldType::String), ("amount", FieldType::Number)];
    let mut w = World::new(&[process("p", &inputs, vec![task("t", role("reviewer"), one(1)), finish("z", "ok")])]);
    let inputs = format!(r#"{{"title":"A, B","rows":[{}true],"amount":7}}"#, "1,".repeat(5000));
    let run = w.start(&crate::support::agent("a1"), "p", &inputs).unwrap();
    // With this damage, each attempt to parse the list fails.
    let key = Key::Journal { run, revision: 1 }.encode();
    let mut row = w.store.get(&key).unwrap().unwrap();
    let last_item = row.windows(5).position(|bytes| bytes == b"true]").unwrap();
    row[last_item] = b'?';
    w.store.put(key, row);
    let definitions = &w.machine.definitions;
    assert!(inbox(&w.store, definitions, &query(&person("rita", &["g_rev"]), "word", ALL)).is_err());

    assert_eq!(names(&read(&w, &query(&person("rita", &["g_rev"]), "", ALL))), ["A, B"]);
    let found = search_page(&w.store, definitions, "o", &RunSearch::default(), (None, ALL), w.at).unwrap();
    let (_, found) = &found.rows[0];
    assert_eq!(found.item.get("subject"), Some(&object(r#"{"field":"title","value":"A, B"}"#).into()));
    assert_eq!(found.input_bytes, 0, "the page has room for further runs");
    let cases = answer(&w.store, definitions, w.at, &Query::Cases { org: "o".to_owned(), runs: vec![run] });
    let Ok(QueryAnswer::Cases(cases)) = cases else { panic!("{cases:?}") };
    assert_eq!(cases[0].1.numbers, object(r#"{"amount":7}"#));
}
