//! Applies changed gates to the open runs of a process (GATES).
//!
//! Ticks go through those runs, a few at a time. Until they are through, each write first reviews its own run, so none sees old gates.

use agentprocess::time::Timestamp;
use quorate_proto::controls::Gates;
use quorate_proto::{RunId, RunState, codec};
use serde::{Deserialize, Serialize};

use super::blocking;
use super::catch_up::catch_up;
use super::finish::finish;
use super::run::change::{Change, SERVER};
use super::run::gates;
use super::storage::definitions::Definitions;
use super::storage::keys::{Facet, Key};
use super::storage::ranges::runs_range;
use super::storage::read;
use crate::digest::key_after;
use crate::store::{Fatal, Read, Store};

const RUNS_PER_TICK: usize = 64;

#[derive(Serialize, Deserialize)]
struct GateReview {
    org: String,
    process: String,
    /// The first key of the run lists that was not read.
    next: Vec<u8>,
}

/// Stores other gates than before, and starts their review.
pub(super) fn start(store: &mut dyn Store, org: &str, process: &str, gates: &Gates) -> Result<(), Fatal> {
    let key = Key::Gates { org: org.to_owned(), process: process.to_owned() }.encode();
    if gates.is_empty() {
        store.delete(key);
    } else {
        store.put(key, codec::encode(gates));
    }
    let mut reviews = pending(store)?;
    reviews.retain(|review| review.org != org || review.process != process);
    let next = runs_range(org, &Facet::ProcessState(process.to_owned(), RunState::Active), None).start;
    reviews.push(GateReview { org: org.to_owned(), process: process.to_owned(), next });
    store.put(Key::GateReviews.encode(), codec::encode(&reviews));
    Ok(())
}

pub(super) fn is_running(store: &dyn Read) -> Result<bool, Fatal> {
    Ok(store.get(Key::GateReviews.writer().as_bytes())?.is_some())
}

/// Reviews the next runs. Returns whether more may follow.
pub(super) fn advance(store: &mut dyn Store, definitions: &Definitions, at: Timestamp) -> Result<bool, Fatal> {
    let mut reviews = pending(store)?;
    let Some(mut review) = reviews.pop() else { return Ok(false) };
    // The list of waiting runs follows that of active ones.
    let end = runs_range(&review.org, &Facet::ProcessState(review.process.clone(), RunState::Waiting), None).end;
    let rows = store.scan(review.next.clone()..end, false, RUNS_PER_TICK)?;
    let mut reviewed = 0;
    for (key, _) in &rows {
        let Some(Key::RunList { place, .. }) = Key::decode(key) else {
            return Err(Fatal("a row of a run list without a key of one".to_owned()));
        };
        reviewed += review_run(store, definitions, place.run, at)?;
        if reviewed >= RUNS_PER_TICK {
            review.next = key_after(key);
            reviews.push(review);
            break;
        }
    }
    if reviews.is_empty() {
        store.delete(Key::GateReviews.encode());
    } else {
        store.put(Key::GateReviews.encode(), codec::encode(&reviews));
    }
    Ok(!reviews.is_empty())
}

/// Returns the [`gates::weight`] of the run.
pub(super) fn review_run(
    store: &mut dyn Store,
    definitions: &Definitions,
    run: RunId,
    at: Timestamp,
) -> Result<usize, Fatal> {
    let Some(head) = read::any_head(store, run)?.filter(|head| head.ended.is_none()) else { return Ok(1) };
    let mut change = Change::open(store, definitions, head, at)?;
    let weight = gates::weight(&change, RUNS_PER_TICK)?;
    if blocking::enforce(&mut change)? {
        catch_up(&mut change)?;
        finish(change, SERVER)?.apply(store);
    }
    Ok(weight)
}

fn pending(store: &dyn Read) -> Result<Vec<GateReview>, Fatal> {
    Ok(read::row(store, &Key::GateReviews)?.unwrap_or_default())
}
