//! No acknowledged write is lost.

use agentprocess::time::Timestamp;
use quorate_env::volume::Store;
use quorate_proto::{FileId, GroupId};
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::stored_state;
use quorate_statemachine::shard::event::{Event, Record};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::Read as _;

use super::States;
use crate::clients::call::{Attempt, Call};
use crate::machine::{Machine, RunningNode};
use crate::record::Run;
use crate::world::world;

/// Checks the writes that were answered before a time.
pub fn check(states: &States, before: Timestamp) {
    if let Some(request) = find_lost(states, before) {
        violated!("{request} was acknowledged, and is lost");
    }
}

/// The other nodes have lost writes that were answered before a time. This one must keep them. It stops and says so, unless it has a later
/// term and is elected: then the others do.
pub async fn check_intact_node_keeps_writes(machine: &'static Machine, before: Timestamp) {
    let groups = eventually!(async || {
        let node = machine.node().ok_or_else(|| format!("m{} does not run", machine.number))?;
        let advice = node.groups.ready().err().unwrap_or_default();
        require!(!advice.contains("replace this node"), "m{} has the only copy, and is told: {advice}", machine.number);
        let says_so =
            |node: &RunningNode| node.groups.ready().is_err_and(|why| why.contains("This node has these writes"));
        world()
            .nodes()
            .iter()
            .any(says_so)
            .then(|| node.groups.shards())
            .ok_or("no node reports the lost writes".into())
    });
    let engine = machine.disk.engine(Store::Current);
    check(
        &groups.groups().map(|group| (group, stored_state(&*engine, group).expect("a readable state"))).collect(),
        before,
    );
}

/// Ignores the shards that are not in `states`.
pub fn find_lost(states: &States, before: Timestamp) -> Option<&'static str> {
    let deleted: Vec<_> = Run::all().into_iter().filter(Run::may_be_deleted).collect();
    let has = |shard, key: Key| {
        states.get(&GroupId::Shard(shard)).is_none_or(|state| matches!(state.get(&key.encode()), Ok(Some(_))))
    };
    world().history.with(|history| history.attempts.clone()).into_iter().find_map(|attempt| {
        let (request, data) = attempt.call.request().zip(attempt.data())?;
        let is_there = if attempt.answer?.time_of_day >= before {
            true
        } else if attempt.call.tool == "upload" {
            let file: FileId = data["id"].as_str()?.parse().ok()?;
            has(file.0.shard, Key::File { file }) || deleted.iter().any(|run| cites(run, file))
        } else {
            let rows = world().record.with(|record| record.writes.get(request).cloned().unwrap_or_default());
            rows.into_iter().any(|(run, revision)| {
                has(run.0.shard, Key::Journal { run, revision }) || deleted.iter().any(|deleted| deleted.id == run)
            })
        };
        (!is_there).then_some(request)
    })
}

/// A file is deleted with a run if a call about the run has named it, even a refused one.
fn cites(run: &Run, file: FileId) -> bool {
    let file = file.to_string();
    let names = |call: &Call| call.arguments["evidence"][0]["ref"] == file || call.arguments["files"][0] == file;
    let is_named = |attempt: &Attempt| names(attempt.call) && attempt.call.run() == Some(run.id);
    world().history.with(|history| history.attempts.iter().any(is_named))
        || run.events().any(|(_, event)| {
            let Event::Completed { record: Record::Work(work), .. } = event else { return false };
            work.evidence.iter().any(|item| item.reference == file)
        })
}
