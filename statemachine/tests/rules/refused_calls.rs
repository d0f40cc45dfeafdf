//! Refused calls leave their request id free, and do not fill the disk.

use agentprocess::FieldType;
use agentprocess::time::Span;
use quorate_proto::shard::{Decision, ShardCommand, Submission, WriteAction};
use quorate_proto::{Caller, Capacity, Code, FileId, Reply, RunId, ShardedId};
use quorate_statemachine::shard::chunks::{CHUNKS_DELETED_PER_ENTRY_MAX, INCOMPLETE_FILE_TTL};
use quorate_statemachine::shard::read;

use crate::support::process::{agent, finish, join, object, one, parallel, process, role, task};
use crate::support::{World, at, good, person, refused, submission, token};

fn a1() -> Caller {
    crate::support::agent("a1")
}

fn start(run: RunId, amount: u32) -> WriteAction {
    let inputs = object(&format!(r#"{{"amount":{amount}}}"#));
    WriteAction::StartRun { run, process: "p".to_owned(), version: 1, inputs, test: false }
}

#[test]
fn without_space_only_new_runs_are_refused() {
    // ERR-RETRY, IDEM-ORIGINAL
    let fields = [("amount", FieldType::Number)];
    let mut w = World::new(&[process("p", &fields, vec![agent("a", one(1)), finish("done", "ok")])]);
    let run = w.new_run();
    let started = w.write_as(&a1(), "r1", start(run, 1));
    assert!(started.is_ok());
    w.context.capacity = Capacity::LowSpace;
    let other = w.new_run();
    assert_eq!(w.write_as(&a1(), "r1", start(other, 1)), started, "a repeated call gets its original reply");
    assert_eq!(refused(w.write_as(&a1(), "r1", start(other, 2))).1, ["request_id_reused"]);
    assert_eq!(refused(w.write_as(&a1(), "r2", start(other, 1))).0, Code::Retry);
    w.work(&a1(), run, "a");
    w.context.capacity = Capacity::Free;
    // The refusal left the id free, also for another call.
    assert!(w.write_as(&a1(), "r2", start(other, 2)).is_ok());
}

/// Bytes of all rows.
fn stored(w: &World) -> usize {
    w.store.rows().map(|(key, value)| key.len() + value.len()).sum()
}

/// A submission with that many issues.
fn bad(issues: usize) -> Submission {
    let fields: Vec<String> = (0..issues).map(|n| format!(r#""unknown {n}":0"#)).collect();
    submission(&format!("{{{}}}", fields.join(",")), "Done.", None)
}

fn issues(handoff: &agentprocess::json::Value) -> usize {
    at(handoff, "issues").as_array().unwrap().len()
}

#[test]
fn only_the_last_refused_submission_of_a_claim_is_stored() {
    // HANDOFF-ISSUES, HANDOFF-UNCHANGED
    let steps = vec![parallel("f", &[1, 2], 3), agent("l", join()), agent("r", join()), finish("done", "ok")];
    let mut w = World::new(&[process("p", &[], steps)]);
    let run = w.start(&a1(), "p", "{}").unwrap();
    let mut claims = [w.claim(&a1(), run, "l").unwrap(), w.claim(&a1(), run, "r").unwrap()];
    let mut refuse_all = |w: &mut World| {
        for claim in &mut claims {
            assert_eq!(refused(w.submit(&a1(), claim, bad(100))).0, Code::NotAccepted);
            let renewed = w.write(&a1(), WriteAction::Renew { token: token(claim), progress: None, key: 1 });
            let Ok(Reply::Renewed { claim: renewed }) = renewed else { panic!("{renewed:?}") };
            *claim = renewed;
            assert_eq!(refused(w.submit(&a1(), claim, bad(99))).0, Code::NotAccepted);
        }
    };
    refuse_all(&mut w);
    let before = stored(&w);
    for _ in 0..20 {
        refuse_all(&mut w);
    }
    // The renewals are stored. One refusal has more than 2000 bytes of issues.
    assert!(stored(&w) - before < 40_000, "{} more bytes", stored(&w) - before);
    w.advance(crate::support::LEASE);
    w.tick();
    let work = w.work_of(&a1(), None);
    assert_eq!(work.iter().map(|item| issues(at(item, "handoff"))).collect::<Vec<_>>(), [100, 100]);
}

#[test]
fn issues_that_a_reply_shows_stay() {
    // IDEM-ORIGINAL
    let steps = vec![agent("a", one(1)), finish("done", "ok")];
    let mut w = World::new(&[process("p", &[], steps)]);
    let run = w.start(&a1(), "p", "{}").unwrap();
    let claim = w.claim(&a1(), run, "a").unwrap();
    refused(w.submit(&a1(), &claim, bad(3)));
    w.advance(crate::support::LEASE);
    let second = w.write(&a1(), WriteAction::Claim { run, step: "a".to_owned(), key: 1 });
    let Ok(Reply::Claimed { revision, claim }) = second else { panic!("{second:?}") };
    for _ in 0..2 {
        refused(w.submit(&a1(), &claim, bad(5)));
        let view = read::claim_view(&w.store, &w.machine.definitions, &revision, &claim).unwrap().unwrap();
        assert_eq!(issues(at(&view, "handoff")), 4, "{view}");
    }
}

#[test]
fn refused_decisions_do_not_fill_the_journal() {
    // HANDOFF-TASK, IDEM-ORIGINAL
    let person_step = |id| task(id, role("reviewer"), join());
    let steps = vec![
        parallel("f", &[1, 2, 3], 4),
        person_step("t"),
        person_step("u"),
        agent("l", join()),
        finish("done", "ok"),
    ];
    let mut w = World::new(&[process("p", &[], steps)]);
    let rita = person("rita", &["g_rev"]);
    let run = w.start(&a1(), "p", "{}").unwrap();
    let refuse_both = |w: &mut World, count| {
        for step in ["t", "u"] {
            assert_eq!(refused(w.decide(&rita, run, step, Decision::Completed(bad(count)))).0, Code::NotAccepted);
        }
    };
    refuse_both(&mut w, 9);
    let before = stored(&w);
    for _ in 0..20 {
        refuse_both(&mut w, 9);
    }
    // Request ids of refused calls leave small rows, in limited number.
    assert!(stored(&w) - before < 41 * 200, "{} more bytes", stored(&w) - before);
    let claim = w.claim(&a1(), run, "l").unwrap();
    let Ok(Reply::Run(revision)) = w.submit(&a1(), &claim, good()) else { panic!() };
    let seen = w.run_at(&revision);
    refuse_both(&mut w, 4);
    assert_eq!(w.run_at(&revision), seen, "the original result stays");
    assert_eq!(issues(at(&w.item(run, "t"), "handoff")), 5);
}

fn file(n: u8) -> FileId {
    FileId(ShardedId { shard: 0, random: [n; 10] })
}

fn store_chunks(w: &mut World, file: FileId, count: u32) {
    for index in 0..count {
        w.apply(ShardCommand::StoreChunk { file, index, bytes: vec![1; 1000] }).unwrap();
    }
}

fn upload(file: FileId, chunks: u32) -> WriteAction {
    let (file_name, content_type) = ("f".to_owned(), "text/plain".to_owned());
    WriteAction::Upload { file, file_name, content_type, sha256: [0; 32], bytes: u64::from(chunks) * 1000, chunks }
}

#[test]
fn chunks_of_incomplete_files_are_deleted() {
    let mut w = World::new(&[]);
    w.tick();
    let empty = stored(&w);
    let many = CHUNKS_DELETED_PER_ENTRY_MAX + 1;
    store_chunks(&mut w, file(1), many);
    store_chunks(&mut w, file(2), 2);
    store_chunks(&mut w, file(3), 2);
    w.write(&a1(), upload(file(2), 2)).unwrap();
    w.advance(Span(INCOMPLETE_FILE_TTL.0 - 1));
    // The upload of this file goes on.
    store_chunks(&mut w, file(3), 1);
    let due = read::next_tick(&w.store).unwrap().unwrap();
    assert_eq!(due.0, w.at.0 + 1);
    w.tick();
    let chunk = |w: &World, n, index| read::file_chunk(&w.store, file(n), index).unwrap().is_some();
    assert!(chunk(&w, 1, 0) && chunk(&w, 1, many - 1));
    w.at = due;
    assert_eq!(w.apply(ShardCommand::Tick { run: None }), Ok(Reply::Ticked { more: true }));
    assert!(chunk(&w, 1, 0) && !chunk(&w, 1, 1) && !chunk(&w, 1, many - 1));
    assert_eq!(w.apply(ShardCommand::Tick { run: None }), Ok(Reply::Ticked { more: false }));
    assert!(!chunk(&w, 1, 0) && chunk(&w, 2, 1) && chunk(&w, 3, 1));
    w.write(&a1(), upload(file(3), 2)).unwrap();
    assert_eq!(read::next_tick(&w.store).unwrap(), None, "nothing else expires");
    w.advance(INCOMPLETE_FILE_TTL);
    w.tick();
    assert!(chunk(&w, 2, 1) && chunk(&w, 3, 1));
    assert!(stored(&w) - empty < 4 * 1000 + 1000, "only complete files are left");
    assert_eq!(refused(w.write(&a1(), upload(file(1), many))).0, Code::Retry, "the chunks are gone");
}
