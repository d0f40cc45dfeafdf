//! Refuses a run for a time of a schedule that has started one before, or was refused.
//!
//! The request id is not enough, because it is deleted with its run. A new leader or a restored catalog may not know the outcome of a
//! time, and try it again afterwards. So the shard remembers the latest times, in the entry that starts the run.

use agentprocess::time::Timestamp;
use quorate_proto::schedules::{ScheduleId, scheduled_time};
use quorate_proto::shard::Write;
use quorate_proto::{Caller, Code, Grant, Outcome, Refusal, codec};

use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::shard::storage::rows::RequestRow;
use crate::store::{Fatal, Read, Store};

/// The only issue of the refusal.
pub const STARTED_BEFORE: &str = "started_before";
/// How many times before the newest one are kept. Later times, which a wrong clock has started, stay until they have passed.
const EARLIER_TIMES_MAX: usize = 16;

fn time_of(write: &Write) -> Option<Timestamp> {
    scheduled_time(&write.request).filter(|_| write.caller.has(Grant::Trigger))
}

fn key(trigger: &Caller, time: Timestamp) -> Vec<u8> {
    Key::ScheduledTime { org: trigger.org.clone(), trigger: trigger.id.clone(), time }.encode()
}

pub(crate) fn refusal(store: &dyn Read, write: &Write) -> Result<Option<Refusal>, Fatal> {
    time_of(write).map_or(Ok(None), |time| stored_refusal(store, &write.caller, time))
}

/// Remembers the scheduled time of a write that was accepted.
pub(crate) fn remember(store: &mut dyn Store, write: &Write) -> Result<(), Fatal> {
    time_of(write).map_or(Ok(()), |time| put(store, &write.caller, time, Vec::new()))
}

/// Returns the final outcome of a time in this shard. It is `refusal` unless the time has an outcome already.
pub(crate) fn fence(
    store: &mut dyn Store,
    id: &ScheduleId,
    time: Timestamp,
    refusal: &Refusal,
) -> Result<Outcome, Fatal> {
    if let Some(RequestRow::Recorded { reply, .. }) = read::request(store, &id.org, &id.request_id(time))? {
        return Ok(Ok(reply));
    }
    let trigger = Caller::trigger(&id.org, &id.process, &id.name);
    if let Some(earlier) = stored_refusal(store, &trigger, time)? {
        return Ok(Err(earlier));
    }
    put(store, &trigger, time, codec::encode(refusal))?;
    Ok(Err(refusal.clone()))
}

fn stored_refusal(store: &dyn Read, trigger: &Caller, time: Timestamp) -> Result<Option<Refusal>, Fatal> {
    let Some(row) = store.get(&key(trigger, time))? else { return Ok(None) };
    if !row.is_empty() {
        return Ok(Some(codec::decode(&row)?));
    }
    let refusal = Refusal::new(Code::Conflict, "This time of the schedule has started a run before.");
    Ok(Some(refusal.with_issues(vec![STARTED_BEFORE.to_owned()])))
}

fn put(store: &mut dyn Store, trigger: &Caller, time: Timestamp, row: Vec<u8>) -> Result<(), Fatal> {
    let earlier = store.scan(key(trigger, Timestamp(0))..key(trigger, time), true, 2 * EARLIER_TIMES_MAX)?;
    for (old, _) in earlier.into_iter().skip(EARLIER_TIMES_MAX) {
        store.delete(old);
    }
    store.put(key(trigger, time), row);
    Ok(())
}
