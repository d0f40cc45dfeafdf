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

use super::Web;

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
