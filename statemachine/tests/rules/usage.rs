//! What an organization uses is counted, and refused beyond its limits.

use quorate_proto::shard::{ShardCommand, WriteAction};
use quorate_proto::{Capacity, Code, FileId, Outcome, ReachedLimit, Reply, RunId, ShardedId, Usage, UsageLimit};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::usage::{self, delete_journal_rows, release, usage};
use quorate_statemachine::store::MemoryStore;

use crate::support::process::{agent, finish, object, one, process};
use crate::support::{World, refused};

const FILE: FileId = FileId(ShardedId { shard: 0, random: [7; 10] });

fn world() -> World {
    World::new(&[process("p", &[], vec![agent("a", one(1)), finish("done", "ok")])])
}

fn start(run: RunId, test: bool) -> WriteAction {
    WriteAction::StartRun { run, process: "p".to_owned(), version: 1, inputs: object("{}"), test }
}

fn upload(w: &mut World, request: &str, file: FileId) -> Outcome {
    let (file_name, content_type) = ("f".to_owned(), "text/plain".to_owned());
    let action = WriteAction::Upload { file, file_name, content_type, sha256: [1; 32], bytes: 5, chunks: 1 };
    w.write_as(&crate::support::agent("a1"), request, action)
}

/// Adds up the counts of all organizations.
fn open_runs(w: &World) -> u64 {
    usage::all(&w.store).unwrap().into_iter().map(|(_, used)| used.open_runs).sum()
}

fn journal_bytes(store: &MemoryStore) -> u64 {
    store
        .rows()
        .filter(|(key, _)| matches!(Key::decode(key), Some(Key::Journal { .. })))
        .map(|row| row.1.len() as u64)
        .sum()
}

#[test]
fn runs_and_files_count_until_they_are_deleted() {
    let mut w = world();
    let (run, test) = (w.new_run(), w.new_run());
    let a1 = crate::support::agent("a1");
    w.write(&a1, start(run, false)).unwrap();
    w.write(&a1, start(test, true)).unwrap();
    assert_eq!(open_runs(&w), 1, "test runs do not count");
    w.apply(ShardCommand::StoreChunk { file: FILE, index: 0, bytes: b"hello".to_vec() }).unwrap();
    upload(&mut w, "u", FILE).unwrap();
    upload(&mut w, "u", FILE).unwrap();
    let used = usage(&w.store, "o").unwrap();
    assert_eq!(used, Usage { open_runs: 1, stored_bytes: journal_bytes(&w.store) + 5 });

    w.work(&a1, run, "a");
    assert_eq!(open_runs(&w), 0, "the run has ended");
    for run in [run, test] {
        delete_journal_rows(&mut w.store, ("o", run), 1..=9).unwrap();
    }
    assert_eq!((journal_bytes(&w.store), usage(&w.store, "o").unwrap().stored_bytes), (0, 5));
    release(&mut w.store, "o", Usage { open_runs: 0, stored_bytes: 5 }).unwrap();
    assert_eq!(usage(&w.store, "o").unwrap(), Usage::default());
}

#[test]
fn at_a_limit_only_new_runs_and_files_are_refused() {
    // ERR-RETRY, IDEM-ORIGINAL
    let (mut w, a1) = (world(), crate::support::agent("a1"));
    let run = w.new_run();
    let started = w.write_as(&a1, "r1", start(run, false));
    w.apply(ShardCommand::StoreChunk { file: FILE, index: 0, bytes: b"hello".to_vec() }).unwrap();
    let uploaded = upload(&mut w, "u1", FILE);
    assert!(matches!(&uploaded, Ok(Reply::Uploaded { .. })), "{uploaded:?}");

    w.context.capacity = Capacity::LimitReached(ReachedLimit { limit: UsageLimit::OpenRuns, used: 1, max: 1 });
    let other = w.new_run();
    assert_eq!(w.write_as(&a1, "r1", start(other, false)), started, "a repeated call gets its original reply");
    assert_eq!(refused(w.write_as(&a1, "r1", start(other, true))).1, ["request_id_reused"]);
    let refusal = w.write_as(&a1, "r2", start(other, false)).unwrap_err();
    assert_eq!((refusal.code, refusal.issues.as_slice()), (Code::Retry, &["open_runs_limit".to_owned()][..]));
    for part in ["o has 1 open runs", "its limit is 1", "organizations.o.limits.open_runs"] {
        assert!(refusal.message.contains(part), "{}", refusal.message);
    }
    assert_eq!(upload(&mut w, "u1", FILE), uploaded);
    let other_file = FileId(ShardedId { shard: 0, random: [8; 10] });
    assert_eq!(refused(upload(&mut w, "u2", other_file)).0, Code::Retry);

    w.work(&a1, run, "a");
    w.context.capacity = Capacity::Free;
    w.write_as(&a1, "r2", start(other, false)).unwrap();
}
