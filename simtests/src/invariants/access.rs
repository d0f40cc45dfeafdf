//! A restricted run is read by exactly its participants and the readers of its process. Only the starters start it, and only its
//! agents claim its steps (ACCESS).

use quorate_proto::RunId;
use quorate_statemachine::shard::event::Event;

use crate::clients::access::{AGENT, NAME, STARTER, address};
use crate::record::{Run, decode};
use crate::report;
use crate::world::world;

pub fn check(run: &Run) {
    if run.started.process != NAME {
        return;
    }
    require!(run.started.by == STARTER, "{} started {}", run.started.by, run.id);
    for (_, event) in run.events() {
        if let Event::Claimed { holder, .. } = event {
            require!(holder == AGENT, "{holder} claimed a step of {}", run.id);
        }
    }
}

/// For somebody who is in no group, and starts no runs.
pub fn is_participant(who: &str, run: RunId) -> bool {
    world().record.with(|record| {
        let rows = record.journals.get(&run).into_iter().flatten();
        let mut events = rows.flat_map(|(_, row)| decode(row).events);
        events.any(|event| matches!(event, Event::Reassigned { to, .. } if to == address(who)))
    })
}

/// `had_right`: when the call began. It is unknown while the bindings change.
pub fn check_read(who: &str, run: RunId, is_shown: bool, had_right: Option<bool>) {
    let Some(had_right) = had_right else { return };
    if world().record.with(|record| record.is_closed || record.deleted.contains_key(&run)) {
        return;
    }
    if is_shown {
        require!(had_right || is_participant(who, run), "{who} has read {run}");
    } else {
        require!(!had_right, "{run} was hidden from {who}");
        report::count("event", "HiddenRun");
    }
}
