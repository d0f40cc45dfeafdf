//! Refuses a second run for a time of a schedule.
//!
//! The request id is not enough, because it is deleted with its run. A new leader or a restored catalog may not know the outcome of a
//! time, and try it again afterwards. So the shard remembers the latest times, in the entry that starts the run.

use agentprocess::time::Timestamp;
use quorate_proto::schedules::scheduled_time;
use quorate_proto::shard::Write;
use quorate_proto::{Code, Grant, Refusal};

use crate::shard::storage::keys::Key;
use crate::store::{Fatal, Read, Store};

/// The only issue of the refusal.
pub const STARTED_BEFORE: &str = "started_before";
/// How many times before the newest one are kept. Later times, which a wrong clock has started, stay until they have passed.
const EARLIER_TIMES_MAX: usize = 16;

fn time_of(write: &Write) -> Option<Timestamp> {
    scheduled_time(&write.request).filter(|_| write.caller.has(Grant::Trigger))
}

fn key(write: &Write, time: Timestamp) -> Vec<u8> {
    Key::ScheduledTime { org: write.caller.org.clone(), trigger: write.caller.id.clone(), time }.encode()
}

pub(crate) fn refusal(store: &dyn Read, write: &Write) -> Result<Option<Refusal>, Fatal> {
    let Some(time) = time_of(write) else { return Ok(None) };
    let refusal = Refusal::new(Code::Conflict, "This time of the schedule has started a run before.");
    Ok(store.get(&key(write, time))?.map(|_| refusal.with_issues(vec![STARTED_BEFORE.to_owned()])))
}

/// After a write was accepted.
pub(crate) fn remember(store: &mut dyn Store, write: &Write) -> Result<(), Fatal> {
    let Some(time) = time_of(write) else { return Ok(()) };
    let earlier = store.scan(key(write, Timestamp(0))..key(write, time), true, 2 * EARLIER_TIMES_MAX)?;
    for (old, _) in earlier.into_iter().skip(EARLIER_TIMES_MAX) {
        store.delete(old);
    }
    store.put(key(write, time), Vec::new());
    Ok(())
}
