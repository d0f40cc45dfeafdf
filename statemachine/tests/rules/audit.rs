//! The audit log of a shard, and the journal as auditors see it.

use agentprocess::time::Span;
use quorate_proto::shard::WriteAction;
use quorate_proto::{AuditKey, Caller, ClientInfo};
use quorate_statemachine::shard::audit::{journal_part, log_page};

use crate::support::process::{agent, approve, finish, one, process, role};
use crate::support::{World, approved, at, person, text};

fn world() -> World {
    let steps = vec![agent("work", one(1)), approve("look", role("reviewer"), 2, None), finish("done", "ok")];
    World::new(&[process("p", &[], steps)])
}

fn log(world: &World, after: AuditKey, limit: usize) -> (Vec<String>, Option<AuditKey>) {
    let page = log_page(&world.store, &world.machine.definitions, "o", after, limit).unwrap();
    let entries = page
        .rows
        .iter()
        .map(|(_, entry)| format!("{} {}", text(&entry.clone().into(), "by"), text(&entry.clone().into(), "what")));
    (entries.collect(), page.more)
}

#[test]
fn the_log_has_starts_and_the_acts_of_people() {
    let (mut w, a1, rita, olga) =
        (world(), crate::support::agent("a1"), person("rita", &["g_rev"]), person("olga", &["g_ops"]));
    let run = w.start(&a1, "p", "{}").unwrap();
    w.work(&a1, run, "work");
    w.advance(Span(1000));
    w.decide(&rita, run, "look", approved()).unwrap();
    let other = w.start(&olga, "p", "{}").unwrap();
    w.write(&olga, WriteAction::Cancel { run: other, reason: "r".to_owned() }).unwrap();
    w.write(&olga, WriteAction::Cancel { run: other, reason: "r".to_owned() }).unwrap_err();
    let all = ["a1 started", "rita approved", "olga started", "olga cancelled"];
    assert_eq!(log(&w, AuditKey::default(), 9), (all.map(str::to_owned).to_vec(), None));
    // Entries with the same time are on several pages.
    let (mut after, mut read) = (AuditKey::default(), Vec::new());
    while let (entries, Some(more)) = log(&w, after, 1) {
        read.extend(entries);
        after = more;
    }
    assert_eq!(read, all);
    // A row of the index leads to it, so no run is scanned.
    let since = AuditKey { at: w.at, number: 0 };
    assert_eq!(log(&w, since, 9).0, all[1..]);
}

#[test]
fn the_journal_says_who_decided_what_and_from_where() {
    let (mut w, a1) = (world(), crate::support::agent("a1"));
    let run = w.start(&a1, "p", "{}").unwrap();
    w.work(&a1, run, "work");
    let client = ClientInfo { address: Some("192.0.2.7".to_owned()), id: Some("portal".to_owned()) };
    let snapshot = text(&w.item(run, "look"), "snapshot");
    w.decide(&Caller { client, ..person("rita", &["g_rev"]) }, run, "look", approved()).unwrap();
    let part = journal_part(&w.store, &w.machine.definitions, "o", run, 1).unwrap().unwrap();
    let decision = part.changes.last().unwrap().clone().into();
    assert_eq!((text(&decision, "by"), text(&decision, "snapshot")), ("rita".to_owned(), snapshot));
    assert_eq!(at(&decision, "from").to_string(), r#"{"address":"192.0.2.7","client":"portal"}"#);
    assert_eq!((part.next, part.changes.len()), (None, 4));
    assert_eq!(journal_part(&w.store, &w.machine.definitions, "other", run, 1).unwrap(), None);
}
