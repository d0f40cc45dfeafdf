//! A run is deleted only by its rule, without a legal hold, and after its record is in the archive.

use quorate_proto::GroupId;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::Read as _;

use super::States;
use crate::clients::processes::RETENTION;
use crate::record::Run;
use crate::world::world;

pub fn check(states: &States) {
    for run in Run::all() {
        let (id, state) = (run.id, &states[&GroupId::Shard(run.id.0.shard)]);
        if matches!(state.get(&Key::Head { run: id }.encode()), Ok(None)) {
            let head = run.head();
            require!(
                run.may_be_deleted() && head.ended.is_some_and(|ended| ended.at.plus(RETENTION) <= state.at),
                "no rule deletes {id} yet"
            );
            require!(!head.legal_hold, "{id} was deleted in spite of its legal hold");
            require!(
                world().services.archived.with(|runs| runs.contains(&id)),
                "{id} was deleted, but is not in the archive"
            );
        }
    }
}
