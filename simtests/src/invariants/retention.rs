//! A run is deleted only without a legal hold: by an operator, or by the rule of all nodes and the true time, after its record is in
//! the archive. Its files outlast it while a backup needs them. A jump of all clocks pauses deletion.

use std::time::Duration;

use agentprocess::time::Span;
use quorate_proto::{FileId, GroupId, RunId};
use quorate_statemachine::shard::event::{Event, Record};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::Read as _;

use super::States;
use crate::clients::processes::RETENTION;
use crate::record::Run;
use crate::world::world;

pub const BACKUP_KEEP: Duration = Duration::from_mins(1);

pub fn check(states: &States) {
    for run in Run::all() {
        let (id, state) = (run.id, &states[&GroupId::Shard(run.id.0.shard)]);
        if matches!(state.get(&Key::Head { run: id }.encode()), Ok(None)) {
            require!(!run.head().legal_hold, "{id} was deleted in spite of its legal hold");
            if !is_erased(id) {
                check_rule(&run);
            }
            check_files(&run);
        }
    }
}

fn is_erased(run: RunId) -> bool {
    world().history.with(|history| history.erased.contains(&run))
}

fn check_rule(run: &Run) {
    let (id, at) = (run.id, world().record.with(|record| record.deleted[&run.id]));
    let latest = at.plus(world().skew_max.get());
    require!(
        run.may_be_deleted() && run.head().ended.is_some_and(|ended| ended.at.plus(RETENTION) <= latest),
        "no rule deletes {id} at {at}"
    );
    require!(world().services.archived.with(|runs| runs.contains(&id)), "{id} was deleted, but is not in the archive");
}

fn check_files(run: &Run) {
    let (setup, at) = (&world().setup, world().record.with(|record| record.deleted[&run.id]));
    let is_in_window = world().now() < at.plus(Span(BACKUP_KEEP.as_secs() * 1000));
    if !(setup.has_backup && setup.has_upload_store && is_in_window) {
        return;
    }
    for (_, event) in run.events() {
        let Event::Completed { record: Record::Work(work), .. } = event else { continue };
        for file in work.evidence.iter().filter_map(|item| item.reference.parse::<FileId>().ok()) {
            let was_stored = world().services.ever_uploaded.with(|files| files.contains(&file));
            let is_stored = world().services.uploads.with(|files| files.contains_key(&file));
            require!(is_stored || !was_stored, "a restore needs {file} of {}, but it is gone", run.id);
        }
    }
}

/// While all clocks are far ahead.
pub async fn check_is_paused() {
    eventually!(async || {
        let is_paused = world().nodes().iter().any(|node| node.metrics.scrape().contains("retention_paused 1"));
        if is_paused { Ok(()) } else { Err("all clocks are a year ahead, and deletion is not paused".to_owned()) }
    });
}
