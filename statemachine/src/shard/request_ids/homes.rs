//! Moves the homes of request ids between shards (`docs/contributors/adr/request-ids.md`).
//!
//! One entry ends the old home's say about all ids that leave it. From then on, it tells each coordinator the new home and what it
//! has stored for the id. The coordinator gives that to the new home first. So no call waits for the rows to be copied.

use std::ops::Range;

use quorate_proto::homes::{HomesCommand, LeavingIds, MovedId, ShardHomes};
use quorate_proto::shard::ReservedRequest;
use quorate_proto::{Attempt, Code, IdHolder, Outcome, Refusal, Reply, RequestReply, Reservation, codec};
use serde::{Deserialize, Serialize};

use super::request::{fence, next_number, refuse_attempts_up_to};
use crate::digest::key_after;
use crate::layout::{Layout, is_ever_home};
use crate::shard::read;
use crate::shard::storage::keys::Key;
use crate::shard::storage::rows::RequestRow;
use crate::store::{Fatal, Read, Store};

/// How many request ids one entry reads for the reply, and how many it deletes, at most.
pub const ROWS_PER_ENTRY: usize = 1000;

/// A shard without this row has never handed over an id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HomesRow {
    pub homes: ShardHomes,
    /// `None`: the shard is still the home of the ids that leave it in the layout `to`, or no move is running.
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

    /// The shard to ask about an id, unless this one is its home.
    fn other_home(&self, id: (&str, &str)) -> Option<u16> {
        let ([old, new], shard) = (self.homes_of(id), self.homes.shard);
        if new == shard {
            // Only the old home sends coordinators here, after it has given up the id.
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

/// The reply to a command for the home of an id, if the id has left this shard. `row` is the id's row. A record is true anywhere, so
/// a shard with a record answers by itself.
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

/// The ids that leave this shard among the first rows of `keys`.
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

/// What a new home gets for a row. A record stays in its shard, and the new home gets a reservation for that shard.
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

/// The attempt in the reservations for the records that a shard hands over. It is stale at once, so it can only replay.
pub(crate) fn record_attempt(store: &mut dyn Store, shard: u16) -> Result<Attempt, Fatal> {
    let attempt = Attempt { home: shard, number: next_number(store)? };
    refuse_attempts_up_to(store, attempt)?;
    Ok(attempt)
}

/// Whether a reservation stands for a record in a former home. A home never reserves an id for itself.
pub(crate) fn is_record(reservation: Reservation) -> bool {
    reservation.target == reservation.attempt.home
}

/// Stores an id in its new home `shard`. A row that is there already is the same or a newer one.
pub(crate) fn receive(store: &mut dyn Store, shard: u16, moved: &MovedId) -> Result<(), Fatal> {
    let MovedId { org, request, holder: IdHolder { fingerprint, reservation } } = moved;
    if read::request(store, org, request)?.is_some() {
        return Ok(());
    }
    if reservation.target == shard {
        // The call has not taken effect here. It starts over, with one entry.
        return fence(store, (org, request), reservation.attempt);
    }
    let row = RequestRow::Reserved { fingerprint: *fingerprint, reservation: *reservation };
    store.put(Key::Request { org: org.clone(), id: request.clone() }.encode(), codec::encode(&row));
    Ok(())
}

/// An attempt of this home that is later than all writes which were sent here so far. `None` if `attempt` is such an attempt,
/// because this shard gave it.
pub(crate) fn own_attempt(store: &mut dyn Store, attempt: Attempt) -> Result<Option<Attempt>, Fatal> {
    let Some(row) = homes_row(store)?.filter(|row| row.homes.shard != attempt.home) else { return Ok(None) };
    Ok(Some(Attempt { home: row.homes.shard, number: next_number(store)? }))
}

/// Call this when the record of an id is deleted. If this shard may have handed it over, the present home must free the id, too.
pub(crate) fn forget(store: &mut dyn Store, (org, id): (&str, &str)) -> Result<(), Fatal> {
    let Some(row) = homes_row(store)?.filter(|row| is_ever_home(row.homes.initial, row.homes.shard, org, id)) else {
        return Ok(());
    };
    // Repetitions of the call may have been sent here as to its home, even if another home had reserved the id.
    let attempt = record_attempt(store, row.homes.shard)?;
    if row.other_home((org, id)).is_some() {
        store.put(Key::FreedRequest { org: org.to_owned(), id: id.to_owned() }.encode(), codec::encode(&attempt));
    }
    Ok(())
}

/// At most `limit` ids that their present homes must free.
pub fn freed_requests(store: &dyn Read, limit: usize) -> Result<Vec<ReservedRequest>, Fatal> {
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::FreedRequest { org, id }) => {
            Ok(ReservedRequest { org, request: id, attempt: codec::decode(&value)? })
        }
        Some(_) | None => Err(Fatal("a freed request id without a key of one".to_owned())),
    };
    store.scan(vec![0x65]..vec![0x66], false, limit)?.into_iter().map(decode).collect()
}

pub fn all_requests() -> Range<Vec<u8>> {
    vec![0x60]..vec![0x61]
}
