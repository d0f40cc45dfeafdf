//! Request ids: at most one call takes effect with an id, even if messages are lost, delayed or repeated.
//!
//! The home shard of an id reserves it for one attempt at a time, and numbers the attempts. The target shard executes
//! the call and records it, or refuses it. The entry that refuses an attempt also fences it: a delayed copy cannot take
//! effect after the id was freed. `docs/contributors/adr/request-ids.md` explains why this
//! is enough.

use quorate_proto::shard::Write;
use quorate_proto::{Attempt, Reply, RequestCommand, RequestIdStatus, RequestReply, Reservation, codec};

use super::homes;
use crate::shard::storage::keys::{Key, KeyRef};
use crate::shard::storage::ranges::fence_ages;
use crate::shard::storage::read;
use crate::shard::storage::rows::{Fences, RequestRow};
use crate::store::{Fatal, Read, Store};

/// How many fences a shard keeps for attempts of one home shard. If there are more, it deletes the oldest, and treats
/// all attempts up to that one as stale. A call with a stale attempt starts over under a new number.
pub const FENCES_PER_HOME_MAX: u64 = 1024;

/// The result of checking a write's request id.
pub(crate) enum IdCheck {
    /// Do not execute the write, but return this reply: it is recorded, or tells the coordinator what to do.
    Answer(Reply),
    /// No call uses the id. Execute the write.
    Unused,
    /// Another call took effect with the id. Refuse the write, at its place in ERR-ORDER.
    Used,
}

pub(crate) fn apply(store: &mut dyn Store, (org, id): (&str, &str), command: &RequestCommand) -> Result<Reply, Fatal> {
    let row = read::request(store, org, id)?;
    if !matches!(command, RequestCommand::Fence(_))
        && let Some(moved) = homes::redirect(store, (org, id), row.as_ref())?
    {
        return Ok(Reply::Request(moved));
    }
    Ok(Reply::Request(match command {
        RequestCommand::Reserve { home, target, fingerprint } => match row {
            // An earlier try of the call took effect here, at home.
            Some(RequestRow::Recorded { fingerprint: of, reply }) if of == *fingerprint => return Ok(reply),
            Some(RequestRow::Recorded { .. }) => RequestReply::Used,
            Some(RequestRow::Reserved { fingerprint: of, reservation }) if of == *fingerprint => {
                RequestReply::Reserved(reservation)
            }
            Some(RequestRow::Reserved { reservation, .. }) => RequestReply::ReservedByOther(reservation),
            None => {
                let attempt = Attempt { home: *home, number: next_number(store)? };
                let reservation = Reservation { target: *target, attempt };
                let row = RequestRow::Reserved { fingerprint: *fingerprint, reservation };
                store.put(request_key(org, id).encode(), codec::encode(&row));
                RequestReply::Reserved(reservation)
            }
        },
        RequestCommand::Fence(attempt) => match row {
            Some(RequestRow::Recorded { .. }) => RequestReply::Used,
            Some(RequestRow::Reserved { .. }) | None => {
                fence(store, (org, id), *attempt)?;
                RequestReply::Fenced
            }
        },
        RequestCommand::Release(attempt) => {
            let reserved =
                |row| matches!(row, RequestRow::Reserved { reservation, .. } if reservation.attempt == *attempt);
            if row.is_some_and(reserved) {
                store.delete(request_key(org, id).encode());
                // An earlier try of the call may still arrive here.
                let attempt = homes::own_attempt(store, *attempt)?.unwrap_or(*attempt);
                fence(store, (org, id), attempt)?;
            }
            return Ok(Reply::Done);
        }
    }))
}

/// Checks the request id of a write. This comes before all other checks.
pub(crate) fn check_id(store: &dyn Read, id_status: RequestIdStatus, write: &Write) -> Result<IdCheck, Fatal> {
    let (org, id) = (&write.caller.org, &write.request);
    let answer = |reply| IdCheck::Answer(Reply::Request(reply));
    let mut row = read::request(store, org, id)?;
    let is_at_home = matches!(id_status, RequestIdStatus::AtHome(_));
    if (is_at_home || row.is_some())
        && let Some(moved) = homes::redirect(store, (org, id), row.as_ref())?
    {
        if is_at_home {
            return Ok(answer(moved));
        }
        // A reservation that has left this shard is outdated: the new home has reserved the id for this write.
        row = None;
    }
    Ok(match (row, id_status) {
        (Some(RequestRow::Recorded { fingerprint, reply }), _) if fingerprint == write.fingerprint => {
            IdCheck::Answer(reply)
        }
        (Some(RequestRow::Recorded { .. }), _) | (_, RequestIdStatus::Used) => IdCheck::Used,
        (
            Some(RequestRow::Reserved { fingerprint, reservation }),
            RequestIdStatus::AtHome(_) | RequestIdStatus::Reserved(_),
        ) => {
            let same = fingerprint == write.fingerprint;
            answer(if same { RequestReply::Reserved(reservation) } else { RequestReply::ReservedByOther(reservation) })
        }
        (None, RequestIdStatus::AtHome(attempt) | RequestIdStatus::Reserved(attempt)) => {
            if is_stale(store, (org, id), attempt)? {
                answer(RequestReply::Stale { last: read::counter(store, &Key::AttemptLast)? })
            } else {
                IdCheck::Unused
            }
        }
    })
}

/// Prevents that a delayed copy of a refused write takes effect.
pub(crate) fn fence_refused_write(
    store: &mut dyn Store,
    id_status: RequestIdStatus,
    write: &Write,
) -> Result<(), Fatal> {
    let attempt = match id_status {
        RequestIdStatus::Reserved(attempt) => attempt,
        // All copies have lower numbers than the next one.
        RequestIdStatus::AtHome(Attempt { home, .. }) => Attempt { home, number: next_number(store)? },
        RequestIdStatus::Used => return Ok(()),
    };
    fence(store, (&write.caller.org, &write.request), attempt)
}

/// Frees the request id of an accepted write of this shard. Late copies of the write can no longer take effect. `reserved`: the attempt
/// for which the id's home reserved it, if that is another shard.
pub(crate) fn forget(
    store: &mut dyn Store,
    (org, id): (&str, &str),
    reserved: Option<Attempt>,
    shard: u16,
) -> Result<(), Fatal> {
    store.delete(request_key(org, id).encode());
    homes::forget(store, (org, id))?;
    let attempt = match reserved {
        Some(attempt) => attempt,
        // All copies have lower numbers than the next one.
        None => Attempt { home: shard, number: next_number(store)? },
    };
    refuse_attempts_up_to(store, attempt)
}

/// Makes all attempts of a home shard up to this one stale, for all ids. A new call with one of them starts over.
pub(crate) fn refuse_attempts_up_to(store: &mut dyn Store, attempt: Attempt) -> Result<(), Fatal> {
    let mut summary = fences(store, attempt.home)?;
    if attempt.number >= summary.floor {
        summary.floor = attempt.number + 1;
        store.put(Key::Fences { home: attempt.home }.encode(), codec::encode(&summary));
    }
    Ok(())
}

fn is_stale(store: &dyn Read, (org, id): (&str, &str), attempt: Attempt) -> Result<bool, Fatal> {
    let Fences { floor, count } = fences(store, attempt.home)?;
    Ok(attempt.number < floor
        || (count > 0
            && attempt.number <= read::counter(store, &fence_key(org, id))?
            && !has_fence_of_other_home(store, (org, id), attempt.home)?))
}

/// Whether another home shard has fenced the id. After a move, an id has attempts of two homes, whose numbers cannot be compared.
fn has_fence_of_other_home(store: &dyn Read, (org, id): (&str, &str), home: u16) -> Result<bool, Fatal> {
    let Some(number) = read::row::<u64>(store, &fence_key(org, id))? else { return Ok(false) };
    let fenced = codec::encode(&(org, id));
    for (key, _) in store.scan(Key::Fences { home: 0 }.encode()..Key::Homes.encode(), false, usize::MAX)? {
        if let Some(Key::Fences { home: other }) = Key::decode(&key)
            && other != home
            && store.get(&Key::FenceAge { attempt: Attempt { home: other, number } }.encode())?.as_ref()
                == Some(&fenced)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Makes all attempts for an id up to `attempt` stale. Each id has at most one fence.
pub(crate) fn fence(store: &mut dyn Store, (org, id): (&str, &str), attempt: Attempt) -> Result<(), Fatal> {
    if is_stale(store, (org, id), attempt)? {
        return Ok(());
    }
    if has_fence_of_other_home(store, (org, id), attempt.home)? {
        return refuse_attempts_up_to(store, attempt);
    }
    let (home, key) = (attempt.home, fence_key(org, id));
    let mut summary = fences(store, home)?;
    match read::row::<u64>(store, &key)? {
        Some(number) => store.delete(Key::FenceAge { attempt: Attempt { home, number } }.encode()),
        None => summary.count += 1,
    }
    store.put(key.encode(), codec::encode(&attempt.number));
    store.put(Key::FenceAge { attempt }.encode(), codec::encode(&(org, id)));
    if summary.count > FENCES_PER_HOME_MAX {
        let oldest = delete_oldest_fence(store, home)?;
        summary = Fences { floor: summary.floor.max(oldest + 1), count: summary.count - 1 };
    }
    store.put(Key::Fences { home }.encode(), codec::encode(&summary));
    Ok(())
}

/// Deletes the oldest fence and returns its number.
fn delete_oldest_fence(store: &mut dyn Store, home: u16) -> Result<u64, Fatal> {
    let miscounted = || Fatal(format!("the number of fences for home shard {home} is wrong"));
    let (key, value) = store.scan(fence_ages(home), false, 1)?.pop().ok_or_else(miscounted)?;
    let Some(Key::FenceAge { attempt }) = Key::decode(&key) else { return Err(miscounted()) };
    let (org, id): (String, String) = codec::decode(&value)?;
    store.delete(fence_key(&org, &id).encode());
    store.delete(key);
    Ok(attempt.number)
}

fn fences(store: &dyn Read, home: u16) -> Result<Fences, Fatal> {
    Ok(read::row(store, &Key::Fences { home })?.unwrap_or_default())
}

pub(crate) fn next_number(store: &mut dyn Store) -> Result<u64, Fatal> {
    let number = read::counter(store, &Key::AttemptLast)? + 1;
    store.put(Key::AttemptLast.encode(), codec::encode(&number));
    Ok(number)
}

fn request_key<'a>(org: &'a str, id: &'a str) -> KeyRef<'a> {
    KeyRef::Request { org, id }
}

fn fence_key(org: &str, id: &str) -> Key {
    Key::Fence { org: org.to_owned(), id: id.to_owned() }
}
