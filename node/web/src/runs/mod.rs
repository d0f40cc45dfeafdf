//! The pages of runs: the search, one run, and the runs that are stuck.

mod assignee;
mod bulk;
mod deputies;
mod escalations;
mod events;
mod export;
pub(crate) mod filter;
mod live;
pub(crate) mod marks;
mod moves;
mod reassign;
mod requests;
mod restore_checklist;
mod restored;
mod row;
mod run;
mod search;
mod stop;
mod stuck;
#[cfg(test)]
mod tests;
mod timeline;
pub(crate) mod work;

use std::sync::Arc;

use axum::Router;
use quorate_model::admin::FoundRun;
use quorate_model::sentence::subject_name;
use quorate_proto::titles::Titles;
use quorate_service::api::random_bytes;
use quorate_statemachine::shard::data::hex;

use super::Web;
use super::error::PageError;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .merge(search::routes())
        .merge(export::routes())
        .merge(stuck::routes())
        .merge(escalations::routes())
        .merge(restored::routes())
        .merge(bulk::routes())
        .merge(run::routes())
        .merge(requests::routes())
        .merge(live::routes())
        .merge(events::routes())
        .merge(work::routes())
        .merge(reassign::routes())
        .merge(deputies::routes())
        .merge(stop::routes())
}

/// The name of a run, or that of its process.
pub(crate) fn name(run: &FoundRun, titles: &Titles) -> String {
    run.subject
        .as_ref()
        .map_or_else(|| titles.process(&run.process), |subject| subject_name(&subject.field, &subject.value))
}

/// The id of a change. A form has it from the start, so that a double click takes effect once.
fn new_request() -> Result<String, PageError> {
    Ok(hex(&random_bytes::<16>().map_err(|error| PageError::internal(&error.0))?))
}
