//! `list_runs`: newest start first. A run must be in the run list of each part of the filter.

use agentprocess::json::Object;
use quorate_proto::{Page, RunFilter, RunId, RunListItem, RunsKey};
use quorate_views::Fields;
use quorate_views::run::ListedRun;

use super::run_lists::{RunList, RunLists};
use crate::shard::access::RunVisibility;
use crate::shard::run::data;
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::Facet;
use crate::shard::storage::read;
use crate::shard::tools::masking::{Secrets, pending_call};
use crate::store::{Fatal, Read};

/// Only inputs up to this size, in bytes, are part of their row. The node that merges the pages of all shards reads
/// larger inputs afterwards, for the rows that it shows.
const INPUTS_BYTES_MAX: u64 = 4096;

/// The inputs of a run from [`runs_page`], without the secrets of a pending call.
pub fn run_inputs(store: &dyn Read, run: RunId) -> Result<Object, Fatal> {
    let mut inputs = data::inputs(&Journal::new(store, run))?;
    if pending_call(&inputs).is_some() {
        Secrets::of_inputs(store, run)?.hide_in_inputs(&mut inputs);
    }
    Ok(inputs)
}

/// Returns at most `limit` runs after `after`.
pub fn runs_page(
    store: &dyn Read,
    org: &str,
    filter: &RunFilter,
    after: Option<&RunsKey>,
    limit: usize,
) -> Result<Page<RunsKey, RunListItem>, Fatal> {
    page_within(store, (org, None), filter, after, limit)
}

pub(crate) fn page_within(
    store: &dyn Read,
    (org, sight): (&str, Option<&RunVisibility>),
    filter: &RunFilter,
    after: Option<&RunsKey>,
    limit: usize,
) -> Result<Page<RunsKey, RunListItem>, Fatal> {
    let inputs = filter.inputs.iter().flat_map(|i| i.iter().map(|(k, v)| Facet::Input(data::input_digest(k, v))));
    let others = match (filter.process.clone(), filter.state) {
        (Some(process), Some(state)) => Some(Facet::ProcessState(process, state)),
        (Some(process), None) => Some(Facet::Process(process)),
        (None, state) => state.map(Facet::State),
    };
    let conditions = inputs.chain(others).map(|facet| vec![RunList::stored(facet)]).collect();
    let row = |place: RunsKey| item(store, &listed_head(store, place.run)?).map(Some);
    RunLists::new(store, org).within(sight, filter.process.as_deref())?.page(
        conditions,
        (after.copied(), None),
        limit,
        row,
    )
}

pub(crate) fn listed_head(store: &dyn Read, run: RunId) -> Result<Head, Fatal> {
    read::any_head(store, run)?.ok_or_else(|| Fatal(format!("run {run} is listed but gone")))
}

pub(crate) fn item(store: &dyn Read, head: &Head) -> Result<RunListItem, Fatal> {
    let run = ListedRun {
        id: head.run.to_string(),
        process: head.process.clone(),
        version: head.version,
        state: head.state().as_str().to_owned(),
        outcome: head.ended.as_ref().and_then(|ended| ended.outcome.clone()),
        started_at: head.started_at.to_string(),
        updated_at: head.updated_at.to_string(),
        inputs: (head.input_bytes <= INPUTS_BYTES_MAX).then(|| run_inputs(store, head.run)).transpose()?,
    };
    Ok(RunListItem { item: run.into_object(), input_bytes: head.input_bytes })
}
