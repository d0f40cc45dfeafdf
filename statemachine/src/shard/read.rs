//! Reads a shard's state for queries and other crates. Functions that take an organization treat the rows of others as absent (AUTH-401).
//!
//! Before the server reads runs or work, it calls [`due`], and proposes a `Tick` if a timer is due (TIMER-LATE).

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use quorate_proto::{Caller, Claim, RunId, RunRevision};

use super::access::{readable_head, readers};
use super::run::head::Ended;
use super::run::journal::Journal;
use super::run::timer::first_due;
use super::storage::definitions::Definitions;
use super::storage::keys::{Key, Tag};
use super::storage::ranges::timer_range;
use super::view;
use crate::replay;
use crate::store::{Fatal, Read, RowChanges};

pub use super::lists::list::{run_inputs, runs_page};
pub use super::people::closed_item::closed_item;
pub use super::steps::work::work_page;
pub use super::storage::read::*;
pub use super::storage::rows::{FileRow, InstalledVersion, RequestRow};
pub use super::submission::material::{EvaluationInput, material};
pub use super::submission::submit_checks::{can_complete, candidate_evidence, is_assigned, is_current_claim};

/// A run's version, revision and end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunSummary {
    pub process: String,
    pub version: u32,
    /// Number of journal rows.
    pub revision: u64,
    pub ended: Option<Ended>,
}

/// The run view as of `at`, without file URLs.
pub fn get_run(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    run: RunId,
    at: Timestamp,
) -> Result<Option<Value>, Fatal> {
    let Some(head) = head(store, org, run)? else { return Ok(None) };
    let definition = definitions.of(store, &head)?;
    view::run(&head, &definition, &Journal::new(store, run), at).map(Some)
}

/// Returns the run view for a caller, or `None` if the caller may not read the run (ACCESS).
pub fn get_run_for(
    store: &dyn Read,
    definitions: &Definitions,
    reader: &Caller,
    run: RunId,
    at: Timestamp,
) -> Result<Option<Value>, Fatal> {
    let Some(head) = readable_head(store, reader, run)? else { return Ok(None) };
    let definition = definitions.of(store, &head)?;
    view::run(&head, &definition, &Journal::new(store, run), at).map(Some)
}

/// The run view that a call returned, or returns again when it is repeated (IDEM-ORIGINAL).
///
/// `revision` must come from a reply to the caller's organization: this function does not check whose run it is. `None` if the run
/// was deleted.
pub fn run_at(store: &dyn Read, definitions: &Definitions, revision: &RunRevision) -> Result<Option<Value>, Fatal> {
    let Some((head, journal)) = head_at(store, revision)? else { return Ok(None) };
    let definition = definitions.of(store, &head)?;
    view::run(&head, &definition, &journal, revision.at).map(Some)
}

/// Returns the run view at a revision, without the run's data, work items and body.
pub fn short_run_at(
    store: &dyn Read,
    definitions: &Definitions,
    revision: &RunRevision,
) -> Result<Option<Value>, Fatal> {
    let Some((head, _)) = head_at(store, revision)? else { return Ok(None) };
    Ok(Some(view::short_run(&head, &*definitions.of(store, &head)?, revision.at)))
}

/// The result of a `claim` call, without the token. `None` if the run was deleted.
pub fn claim_view(
    store: &dyn Read,
    definitions: &Definitions,
    revision: &RunRevision,
    claim: &Claim,
) -> Result<Option<Value>, Fatal> {
    let Some((head, journal)) = head_at(store, revision)? else { return Ok(None) };
    let definition = definitions.of(store, &head)?;
    view::claim(store, &head, &definition, &journal, claim).map(Some)
}

pub fn run_summary(store: &dyn Read, org: &str, run: RunId) -> Result<Option<RunSummary>, Fatal> {
    let found = head(store, org, run)?;
    Ok(found.map(|h| RunSummary { process: h.process, version: h.version, revision: h.revision, ended: h.ended }))
}

/// Whether a timer is due at `at`: of this run, or of any run in the shard.
pub fn is_timer_due(store: &dyn Read, run: Option<RunId>, at: Timestamp) -> Result<bool, Fatal> {
    match run {
        Some(run) => Ok(any_head(store, run)?.is_some_and(|head| first_due(&head, at).is_some())),
        // `next_timer` would be slower: it scans past `at`, where the store still has to skip many deleted rows.
        None => Ok(!store.scan(timer_range(at), false, 1)?.is_empty()),
    }
}

/// When the shard next needs a `Tick`: for a timer or a reminder, to delete the chunks of an incomplete file, or to index old runs.
pub fn next_tick(store: &dyn Read) -> Result<Option<Timestamp>, Fatal> {
    let first = [Tag::Timer.all(), Tag::Reminder.all(), Tag::FileExpiry.all()].map(|range| store.scan(range, false, 1));
    let first = first.into_iter().collect::<Result<Vec<_>, Fatal>>()?;
    let at = |(key, _): (Vec<u8>, _)| tick_at(&key).ok_or_else(|| Fatal("a timer row without a timer key".to_owned()));
    let times = first.into_iter().flatten().map(at).collect::<Result<Vec<_>, Fatal>>()?;
    let is_indexing = replay::reindex::is_running(store)?
        || replay::backfill::is_running(store)?
        || readers::has_backfill(store)?
        || super::gate_review::is_running(store)?;
    let at_once = if is_indexing { Some(clock(store)?) } else { None };
    Ok(times.into_iter().chain(at_once).min())
}

/// When the earliest `Tick` is needed because of these changes.
pub fn first_tick_in(changes: &RowChanges) -> Option<Timestamp> {
    let first = |tag: Tag| tag.among(changes).find(|(_, change)| change.value().is_some());
    if [Tag::ReaderBackfill, Tag::Reindex, Tag::CallBackfill, Tag::GateReviews].into_iter().find_map(first).is_some() {
        return Some(Timestamp(0));
    }
    [Tag::Timer, Tag::Reminder, Tag::FileExpiry].into_iter().filter_map(|tag| tick_at(first(tag)?.0)).min()
}

fn tick_at(key: &[u8]) -> Option<Timestamp> {
    match Key::decode(key) {
        Some(Key::Timer { at, .. } | Key::Reminder { at, .. } | Key::FileExpiry { at, .. }) => Some(at),
        Some(_) | None => None,
    }
}
