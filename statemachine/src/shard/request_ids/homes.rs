//! A shard's part in moving request ids to their new home shards (`docs/contributors/adr/request-ids.md`).
//!
//! The first `Send` entry of a move is the switch. After this entry, the old home shard redirects all request ids that move to
//! another shard. The redirect contains the id's reservation, if there is one. The coordinator of the call stores that in the new home
//! before it continues there. So no call waits until all rows are copied.
//!
//! For example, the id `a` moves from shard 0 to shard 2. Shard 0 has reserved it for a call about a run in shard 1, and the client
//! repeats that call during the move. Shard 0 answers `Moved`, with shard 2 and the reservation. The coordinator sends the reservation
//! to shard 2, and repeats the call there. When the regular copy of `a` arrives later, shard 2 ignores it.

use std::ops::Range;

use quorate_proto::homes::{HomesCommand, LeavingIds, MovedId, ShardHomes};
use quorate_proto::shard::ReservedRequest;
use quorate_proto::{Attempt, Code, IdHolder, Outcome, Refusal, Reply, RequestReply, Reservation, codec};
use serde::{Deserialize, Serialize};

use super::request::{fence, next_number, refuse_attempts_up_to};
use crate::digest::key_after;
use crate::layout::{Layout, is_ever_home};
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::shard::storage::rows::RequestRow;
use crate::store::{Fatal, Read, Store};

/// One entry returns at most this many request ids, and deletes at most this many.
pub const ROWS_PER_ENTRY: usize = 1000;

/// A shard without this row has never handed over an id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HomesRow {
    pub homes: ShardHomes,
    /// The progress of sending. `None` while the shard is still the home of the ids that leave it in the layout `to`, or nothing moves.
    pub sending: Option<SendProgress>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SendProgress {
    /// See [`record_attempt`].
    pub records: Attempt,
    /// The new homes have all ids before this key.
    pub next: Vec<u8>,
}

impl HomesRow {
    /// The homes of an id before and after the move.
    fn homes_of(&self, (org, id): (&str, &str)) -> [u16; 2] {
        let ShardHomes { initial, from, to, .. } = self.homes;
        let old = Layout { initial, shards: from }.home(org, id);
        [old, if from == to { old } else { Layout { initial, shards: to }.home(org, id) }]
    }

    /// Returns the shard to ask about an id, or `None` if this shard is its home.
    fn other_home(&self, id: (&str, &str)) -> Option<u16> {
        let ([old, new], shard) = (self.homes_of(id), self.homes.shard);
        if new == shard {
            // A coordinator comes to the new home only after the old home has given up the id.
            None
        } else if old == shard {
            self.sending.is_some().then_some(new)
        } else {
            Some(old)
        }
    }
}

pub fn homes_row(store: &dyn Read) -> Result<Option<HomesRow>, Fatal> {
    read::row(store, &Key::Homes)
}

pub fn other_home(store: &dyn Read, id: (&str, &str)) -> Result<Option<u16>, Fatal> {
    Ok(homes_row(store)?.and_then(|row| row.other_home(id)))
}

/// Returns a redirect if another shard is the home of an id. `row` is the id's row in this shard. A recorded result stays valid when
/// the home changes, so a shard that has one does not redirect.
pub(crate) fn redirect(
    store: &dyn Read,
    id: (&str, &str),
    row: Option<&RequestRow>,
) -> Result<Option<RequestReply>, Fatal> {
    let holder = match row {
        Some(RequestRow::Recorded { .. }) => return Ok(None),
        Some(RequestRow::Reserved { fingerprint, reservation }) => {
            Some(IdHolder { fingerprint: *fingerprint, reservation: *reservation })
        }
        None => None,
    };
    Ok(other_home(store, id)?.map(|home| RequestReply::Moved { home, holder }))
}

pub(crate) fn apply(store: &mut dyn Store, command: &HomesCommand) -> Result<Outcome, Fatal> {
    let row = homes_row(store)?;
    match command {
        HomesCommand::Set(homes) => {
            if row.is_none_or(|row| (row.homes.to, row.homes.from) < (homes.to, homes.from)) {
                store.put(Key::Homes.encode(), codec::encode(&HomesRow { homes: *homes, sending: None }));
            }
        }
        HomesCommand::Send { to, received } => {
            let Some(row) = row.filter(|row| row.homes.to >= *to) else {
                return Ok(Err(Refusal::new(Code::Retry, "The shard does not know this move of request ids yet.")));
            };
            if row.homes.from < *to {
                return send(store, row, received.as_deref()).map(Ok);
            }
        }
        HomesCommand::Receive(ids) => {
            for moved in ids {
                // A copy that arrives after the end of its move could only bring back a released reservation.
                if let Some(row) = &row
                    && let [old, new] = row.homes_of((&moved.org, &moved.request))
                    && old != new
                    && new == row.homes.shard
                {
                    receive(store, new, moved)?;
                }
            }
        }
        HomesCommand::ForgetFreed(requests) => {
            for ReservedRequest { org, request, attempt } in requests {
                let key = Key::FreedRequest { org: org.clone(), id: request.clone() };
                if read::row::<Attempt>(store, &key)? == Some(*attempt) {
                    store.delete(key.encode());
                }
            }
        }
    }
    Ok(Ok(Reply::Done))
}

fn send(store: &mut dyn Store, mut row: HomesRow, received: Option<&[u8]>) -> Result<Reply, Fatal> {
    let Range { start, end } = all_requests();
    let SendProgress { records, mut next } = match row.sending.take() {
        Some(progress) => progress,
        None => SendProgress { records: record_attempt(store, row.homes.shard)?, next: start },
    };
    if let Some(received) = received.filter(|received| *received > next.as_slice()) {
        let LeavingIds { ids, until } = leaving(store, &row, records, next..received.to_vec())?;
        for (_, moved) in ids.into_iter().filter(|(_, moved)| moved.holder.reservation.attempt != records) {
            store.delete(Key::Request { org: moved.org, id: moved.request }.encode());
        }
        next = until;
    }
    let reply =
        if next < end { Reply::Leaving(leaving(store, &row, records, next.clone()..end)?) } else { Reply::Done };
    row.sending = Some(SendProgress { records, next });
    store.put(Key::Homes.encode(), codec::encode(&row));
    Ok(reply)
}

/// Reads the first rows in the range `keys`, and returns those ids among them that leave this shard.
fn leaving(store: &dyn Read, row: &HomesRow, records: Attempt, keys: Range<Vec<u8>>) -> Result<LeavingIds, Fatal> {
    let rows = store.scan(keys.clone(), false, ROWS_PER_ENTRY)?;
    let until = rows.get(ROWS_PER_ENTRY - 1).map_or(keys.end, |(last, _)| key_after(last));
    let mut ids = Vec::new();
    for (key, value) in rows {
        let moved = moved_id(&key, &value, records)?;
        let [old, new] = row.homes_of((&moved.org, &moved.request));
        if old == row.homes.shard && new != old {
            ids.push((new, moved));
        }
    }
    Ok(LeavingIds { ids, until })
}

/// Converts a row into the message for its new home. A recorded result stays in this shard, so the new home gets a reservation that
/// points here.
pub(crate) fn moved_id(key: &[u8], value: &[u8], records: Attempt) -> Result<MovedId, Fatal> {
    let Some(Key::Request { org, id }) = Key::decode(key) else {
        return Err(Fatal("a request id without a key of one".to_owned()));
    };
    let (fingerprint, reservation) = match codec::decode(value)? {
        RequestRow::Recorded { fingerprint, .. } => {
            (fingerprint, Reservation { target: records.home, attempt: records })
        }
        RequestRow::Reserved { fingerprint, reservation } => (fingerprint, reservation),
    };
    Ok(MovedId { org, request: id, holder: IdHolder { fingerprint, reservation } })
}

/// Creates the attempt for the reservations that point at recorded results in this shard. The shard refuses new writes with this
/// attempt from the start, so a call that uses it can only get the recorded result.
pub(crate) fn record_attempt(store: &mut dyn Store, shard: u16) -> Result<Attempt, Fatal> {
    let attempt = Attempt { home: shard, number: next_number(store)? };
    refuse_attempts_up_to(store, attempt)?;
    Ok(attempt)
}

/// Whether a reservation points at a recorded result in a former home. No other reservation has its own home as the target.
pub(crate) fn is_record(reservation: Reservation) -> bool {
    reservation.target == reservation.attempt.home
}

/// Stores an id in its new home `shard`. An existing row is kept, because it is at least as new as the copy.
pub(crate) fn receive(store: &mut dyn Store, shard: u16, moved: &MovedId) -> Result<(), Fatal> {
    let MovedId { org, request, holder: IdHolder { fingerprint, reservation } } = moved;
    if read::request(store, org, request)?.is_some() {
        return Ok(());
    }
    if reservation.target == shard {
        // The reserved call has not taken effect here. Fence its attempt, so that it starts over and needs only one entry.
        return fence(store, (org, request), reservation.attempt);
    }
    let row = RequestRow::Reserved { fingerprint: *fingerprint, reservation: *reservation };
    store.put(Key::Request { org: org.clone(), id: request.clone() }.encode(), codec::encode(&row));
    Ok(())
}

/// Creates an attempt of this shard that is later than all writes which were sent here so far. Returns `None` if this shard created
/// `attempt`, which then serves that purpose.
pub(crate) fn own_attempt(store: &mut dyn Store, attempt: Attempt) -> Result<Option<Attempt>, Fatal> {
    let Some(row) = homes_row(store)?.filter(|row| row.homes.shard != attempt.home) else { return Ok(None) };
    Ok(Some(Attempt { home: row.homes.shard, number: next_number(store)? }))
}

/// Call this when the record of an id is deleted. If this shard may have handed it over, the present home must free the id, too.
pub(crate) fn forget(store: &mut dyn Store, (org, id): (&str, &str)) -> Result<(), Fatal> {
    let Some(row) = homes_row(store)?.filter(|row| is_ever_home(row.homes.initial, row.homes.shard, org, id)) else {
        return Ok(());
    };
    // Delayed repetitions of the call may still treat this shard as the home, even if another home reserved the id. Refuse them.
    let attempt = record_attempt(store, row.homes.shard)?;
    if row.other_home((org, id)).is_some() {
        store.put(Key::FreedRequest { org: org.to_owned(), id: id.to_owned() }.encode(), codec::encode(&attempt));
    }
    Ok(())
}

/// Returns at most `limit` ids whose records were deleted here, and which their present homes must free.
pub fn freed_requests(store: &dyn Read, limit: usize) -> Result<Vec<ReservedRequest>, Fatal> {
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::FreedRequest { org, id }) => {
            Ok(ReservedRequest { org, request: id, attempt: codec::decode(&value)? })
        }
        Some(_) | None => Err(Fatal("a freed request id without a key of one".to_owned())),
    };
    store.scan(Tag::FreedRequest.all(), false, limit)?.into_iter().map(decode).collect()
}

pub fn all_requests() -> Range<Vec<u8>> {
    Tag::Request.all()
}
