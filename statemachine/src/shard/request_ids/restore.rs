//! Repairs request ids after a restore (`docs/contributors/adr/request-ids.md`).
//!
//! A backup has each shard as of another moment. So a write can be in its shard although the home shard of its request id does
//! not know it. Without the repair, another call with the id could take effect, too.

use std::collections::BTreeMap;

use quorate_proto::homes::ShardHomes;
use quorate_proto::{Attempt, Reservation, codec};

use super::homes::{HomesRow, all_requests, homes_row, is_record, moved_id, receive, record_attempt};
use super::request::{next_number, refuse_attempts_up_to};
use crate::digest::key_after;
use crate::layout::{Layout, is_ever_home};
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::ranges::fence_ages;
use crate::shard::storage::read;
use crate::shard::storage::rows::{Fences, RequestRow};
use crate::store::{Fatal, Overlay, Read, Store};

/// Number of request ids to read at once.
const SCAN_ROWS: usize = 1000;

/// A request id with which a write took effect in a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsedId {
    pub org: String,
    pub id: String,
    pub fingerprint: [u8; 32],
}

/// Rows to write to a shard. `None` deletes one.
pub type Repair = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// The layout of a restored cluster: the latest one that a group knows, as far as its shards were restored. `in_catalog`: the latest
/// one that the catalog knows.
pub fn restored_layout<S: Read>(shards: &[S], initial: u16, in_catalog: u16) -> Result<Layout, Fatal> {
    let mut latest = in_catalog;
    for shard in shards {
        latest = latest.max(homes_row(shard)?.map_or(0, |row| row.homes.to));
    }
    Ok(Layout { initial, shards: latest.min(u16::try_from(shards.len()).unwrap_or(u16::MAX)) })
}

/// Completes a move of homes, whichever part of it each shard has seen. Call [`repair_request_ids`] with the result.
pub fn finish_move<S: Read>(shards: &[S], layout: Layout) -> Result<Vec<Repair>, Fatal> {
    if layout.shards == 0 {
        return Ok(vec![Repair::new(); shards.len()]);
    }
    let mut repaired: Vec<_> = shards.iter().map(|shard| Overlay::new(shard)).collect();
    for (source, shard) in (0..).zip(shards) {
        let own = usize::from(source);
        let homes = ShardHomes { shard: source, initial: layout.initial, from: layout.shards, to: layout.shards };
        repaired[own].put(Key::Homes.encode(), codec::encode(&HomesRow { homes, sending: None }));
        let (records, mut keys) = (record_attempt(&mut repaired[own], source)?, all_requests());
        loop {
            let rows = shard.scan(keys.clone(), false, SCAN_ROWS)?;
            let Some((last, _)) = rows.last() else { break };
            keys.start = key_after(last);
            for (key, value) in rows {
                move_row(&mut repaired, layout, records, key, &value)?;
            }
        }
    }
    Ok(repaired.into_iter().map(|store| store.into_writes().0).collect())
}

/// Brings a row of the shard `records.home` to the home of its id.
fn move_row(shards: &mut [Overlay], layout: Layout, records: Attempt, key: Vec<u8>, value: &[u8]) -> Result<(), Fatal> {
    let (moved, source) = (moved_id(&key, value, records)?, records.home);
    let (reservation, home) = (moved.holder.reservation, layout.home(&moved.org, &moved.request));
    let is_recorded = matches!(codec::decode(value)?, RequestRow::Recorded { .. });
    let has_target = usize::from(reservation.target) < shards.len();
    // The shard that gave the attempt may be as of an earlier moment. It must not give the number again.
    if let Some(giver) = shards.get_mut(usize::from(reservation.attempt.home)).filter(|_| !is_recorded) {
        skip_attempts(giver, reservation.attempt.number)?;
        if is_record(reservation) {
            refuse_attempts_up_to(giver, reservation.attempt)?;
        }
    }
    if !is_recorded && (home != source || !has_target) {
        shards[usize::from(source)].delete(key);
    }
    let was_home = !is_recorded || is_ever_home(layout.initial, source, &moved.org, &moved.request);
    // No write is on its way after a restore, so a reservation for the new home itself needs no fence.
    if home != source && home != reservation.target && has_target && was_home {
        receive(&mut shards[usize::from(home)], home, &moved)?;
    }
    Ok(())
}

/// Tells the home shard of each used request id where the id was used. Takes the states of all shards, and a function that
/// returns the home of an id that was used in a shard.
pub fn repair_request_ids<S: Read>(shards: &[S], home_of: impl Fn(u16, &UsedId) -> u16) -> Result<Vec<Repair>, Fatal> {
    let mut repaired: Vec<_> = shards.iter().map(|shard| Overlay::new(shard)).collect();
    for (home, store) in (0..).zip(&mut repaired) {
        for shard in shards {
            skip_attempts(store, last_attempt(shard, home)?)?;
        }
    }
    for (target, shard) in (0..).zip(shards) {
        let mut start = Tag::Request.all().start;
        loop {
            let rows = shard.scan(start..Tag::Request.all().end, false, SCAN_ROWS)?;
            let Some((last, _)) = rows.last() else { break };
            start = key_after(last);
            for used in rows.iter().filter_map(|(key, row)| used_id(key, row).transpose()) {
                let used = used?;
                let home = home_of(target, &used);
                if let Some(store) = repaired.get_mut(usize::from(home)).filter(|_| home != target) {
                    reserve_used_id(store, (home, target), &used)?;
                }
            }
        }
    }
    Ok(repaired.into_iter().map(|store| store.into_writes().0).collect())
}

fn used_id(key: &[u8], row: &[u8]) -> Result<Option<UsedId>, Fatal> {
    let Some(Key::Request { org, id }) = Key::decode(key) else { return Ok(None) };
    Ok(match codec::decode(row)? {
        RequestRow::Recorded { fingerprint, .. } => Some(UsedId { org, id, fingerprint }),
        RequestRow::Reserved { .. } => None,
    })
}

/// The highest attempt number of the home shard `home` that a shard remembers.
fn last_attempt(shard: &dyn Read, home: u16) -> Result<u64, Fatal> {
    let Fences { floor, .. } = read::row(shard, &Key::Fences { home })?.unwrap_or_default();
    let newest = match shard.scan(fence_ages(home), true, 1)?.pop().and_then(|(key, _)| Key::decode(&key)) {
        Some(Key::FenceAge { attempt }) => attempt.number,
        Some(_) | None => 0,
    };
    Ok(floor.max(newest))
}

/// Lets the next attempt of a home shard have a higher number than `number`: other shards refuse lower ones as outdated.
fn skip_attempts(home: &mut dyn Store, number: u64) -> Result<(), Fatal> {
    if number > read::counter(home, &Key::AttemptLast)? {
        home.put(Key::AttemptLast.encode(), codec::encode(&number));
    }
    Ok(())
}

fn reserve_used_id(store: &mut dyn Store, (home, target): (u16, u16), used: &UsedId) -> Result<(), Fatal> {
    let UsedId { org, id, fingerprint } = used;
    if let Some(RequestRow::Reserved { fingerprint: of, reservation }) = read::request(store, org, id)?
        && (of, reservation.target) == (*fingerprint, target)
    {
        return Ok(());
    }
    let reservation = Reservation { target, attempt: Attempt { home, number: next_number(store)? } };
    let row = RequestRow::Reserved { fingerprint: *fingerprint, reservation };
    store.put(Key::Request { org: org.clone(), id: id.clone() }.encode(), codec::encode(&row));
    Ok(())
}
