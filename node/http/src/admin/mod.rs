//! Administration API for operators and those whom they allow, under `/admin/v1/` (PUB-WHO): drafts, processes, roles and the cluster.
//!
//! The handlers only translate between HTTP and [`Operations`], which have the rules. The `OpenAPI` document is generated from
//! the routes.

mod action_limits;
mod agent_keys;
mod audit;
mod backup;
mod bindings;
mod call_list;
mod calls;
mod cancel;
mod clock;
mod cluster;
mod deputies;
mod diagnostics;
mod document;
mod drafts;
mod error;
mod escalate;
mod extract;
mod figures;
mod groups;
mod keys;
mod limits;
mod pauses;
mod publish;
mod reassign;
mod record;
mod rehearsal;
mod restore;
mod restored_runs;
mod retention;
mod rights;
mod runs;
mod schedules;
mod search;
mod stop;
mod stores;
#[cfg(test)]
pub(crate) mod tests;
mod versions;
mod webhooks;
mod work;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use quorate_env::live::Live;
use quorate_service::operations::Operations;
use tokio_util::task::TaskTracker;
use tracing::Instrument;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::auth::Authenticator;
use crate::http::bearer::{self, BearerAuth};
use crate::http::guard::{self, Guard};
use crate::http::health::{Readiness, health};
use crate::http::observe::{self, Metrics};
use crate::http::rate_limit::RateLimit;

pub use audit::json_lines;
pub use rehearsal::queue_rehearsal;

/// Options of the administration API, and the state of its handlers.
pub struct Admin {
    pub operations: Arc<Operations>,
    pub authenticator: Live<Authenticator>,
    pub metrics: Arc<Metrics>,
    pub readiness: Readiness,
    pub guard: Live<Guard>,
    /// URL of the public listener, for the metadata of RFC 9728.
    pub public_url: String,
    /// Runs the handlers. Must be the tracker of [`serve::serve`](crate::http::serve::serve).
    pub tracker: TaskTracker,
}

fn work_routes() -> OpenApiRouter<Arc<Admin>> {
    OpenApiRouter::new()
        .routes(routes!(work::list_work))
        .routes(routes!(work::take_item))
        .routes(routes!(work::skip_action))
        .routes(routes!(work::record_made_by_hand))
        .routes(routes!(work::approve_some))
        .routes(routes!(work::correct))
        .routes(routes!(work::release_item))
}

fn routes_with_docs() -> OpenApiRouter<Arc<Admin>> {
    OpenApiRouter::new()
        .routes(routes!(drafts::import, drafts::list))
        .routes(routes!(drafts::show, drafts::import_with_bindings))
        .routes(routes!(rehearsal::play))
        .routes(routes!(publish::publish))
        .routes(routes!(bindings::apply_process))
        .routes(routes!(bindings::show_bindings, bindings::set_bindings))
        .routes(routes!(versions::list))
        .routes(routes!(versions::show_process))
        .routes(routes!(versions::show_version))
        .routes(routes!(versions::source))
        .routes(routes!(figures::show_figures))
        .routes(routes!(figures::export_figures))
        .routes(routes!(figures::figure_runs))
        .routes(routes!(figures::export_cases))
        .routes(routes!(action_limits::show_action_limits))
        .routes(routes!(action_limits::confirm_limits))
        .routes(routes!(webhooks::show_webhooks))
        .routes(routes!(webhooks::retry_webhook))
        .routes(routes!(webhooks::discard_message))
        .routes(routes!(publish::map))
        .routes(routes!(versions::retire))
        .routes(routes!(versions::restore))
        .routes(routes!(versions::retire_version))
        .routes(routes!(versions::restore_version))
        .routes(routes!(schedules::list_schedules))
        .routes(routes!(schedules::pause_schedule))
        .routes(routes!(schedules::resume_schedule))
        .routes(routes!(schedules::run_schedule))
        .routes(routes!(pauses::list_pauses))
        .routes(routes!(pauses::pause_writes))
        .routes(routes!(pauses::resume_writes))
        .routes(routes!(groups::list))
        .routes(routes!(record::list))
        .routes(routes!(limits::show))
        .routes(routes!(audit::record))
        .routes(routes!(audit::log))
        .routes(routes!(audit::entries))
        .routes(routes!(audit::keys))
        .routes(routes!(search::search))
        .routes(routes!(search::stuck))
        .routes(routes!(search::show))
        .routes(routes!(cancel::cancel))
        .routes(routes!(stop::request_stop))
        .routes(routes!(stop::decline_stop))
        .merge(work_routes())
        .routes(routes!(rights::explain_rights))
        .routes(routes!(rights::review_access))
        .routes(routes!(rights::remove_reader))
        .routes(routes!(rights::end_sessions))
        .routes(routes!(reassign::reassign))
        .routes(routes!(deputies::list_deputies, deputies::set_deputy))
        .routes(routes!(deputies::remove_deputy))
        .routes(routes!(runs::hold))
        .routes(routes!(runs::release))
        .routes(routes!(runs::erase))
        .routes(routes!(escalate::escalate))
        .routes(routes!(escalate::end_claim))
        .routes(routes!(call_list::list_calls))
        .routes(routes!(call_list::export_calls))
        .routes(routes!(calls::unsettled_calls))
        .routes(routes!(calls::run_calls))
        .routes(routes!(calls::run_actions))
        .routes(routes!(calls::settle_call))
        .routes(routes!(escalate::escalation_groups))
        .routes(routes!(escalate::return_group))
        .routes(routes!(restored_runs::restored_runs))
        .routes(routes!(restored_runs::confirm_runs))
        .routes(routes!(retention::retention))
        .routes(routes!(retention::preview))
        .routes(routes!(retention::pause))
        .routes(routes!(retention::resume))
        .routes(routes!(runs::remind))
        .routes(routes!(cluster::status))
        .routes(routes!(cluster::plan))
        .routes(routes!(cluster::gate))
        .routes(routes!(cluster::join_token))
        .routes(routes!(cluster::add_shards))
        .routes(routes!(cluster::remove))
        .routes(routes!(cluster::drain, cluster::resume))
        .routes(routes!(diagnostics::show))
        .routes(routes!(backup::status, backup::request))
        .routes(routes!(restore::restore_status))
        .routes(routes!(restore::restore_checklist))
        .routes(routes!(restore::skip_repeats))
        .routes(routes!(restore::take_over))
        .routes(routes!(stores::release_replacing))
        .routes(routes!(stores::reclaim))
        .routes(routes!(stores::waive_store))
        .routes(routes!(stores::move_store))
        .routes(routes!(keys::list, keys::rotate))
        .routes(routes!(keys::withdraw))
        .routes(routes!(agent_keys::list_agent_keys, agent_keys::create_agent_key))
        .routes(routes!(agent_keys::revoke_agent_key))
        .routes(routes!(clock::advance))
}

/// Completes a request even if the client disconnects, since some changes must reach several groups.
async fn run_to_completion(State(tracker): State<TaskTracker>, request: Request, next: Next) -> Response {
    let response = tracker.spawn(next.run(request).in_current_span()).await;
    response.unwrap_or_else(|error| {
        tracing::error!(%error, "a request handler panicked");
        StatusCode::INTERNAL_SERVER_ERROR.into_response()
    })
}

/// All routes of the administration listener: `/admin/v1/…`, `/livez`, `/readyz`, `/gatez`, `/metrics`.
pub fn admin(admin: &Arc<Admin>) -> Router {
    let auth = BearerAuth {
        authenticator: admin.authenticator.clone(),
        metrics: Arc::clone(&admin.metrics),
        rate_limit: Arc::new(RateLimit::default()),
        public_url: admin.public_url.clone(),
        admits_machines: true,
        tools: None,
    };
    let (routes, document) = routes_with_docs().split_for_parts();
    let routes =
        routes.layer(from_fn_with_state(admin.tracker.clone(), run_to_completion)).with_state(Arc::clone(admin));
    let document = axum::Json(document::finish(document));
    // Probes and scrapers use a node's current address as Host. `/livez`, `/readyz` and `/metrics` have no data of
    // runs, so DNS rebinding reveals nothing secret here.
    let any_host = from_fn_with_state(admin.guard.map(|guard| Arc::new(guard.for_any_host())), guard::check);
    let health = health(Arc::clone(&admin.metrics), Arc::clone(&admin.readiness));
    let health = health.merge(cluster::gate_probe(Arc::clone(&admin.operations.gate))).layer(any_host);
    let elsewhere = format!("This is the administration listener. The public one has {}/api/v1.", admin.public_url);
    let elsewhere =
        move || std::future::ready(error::AdminError::new(quorate_proto::Code::NotFound, elsewhere.clone()));
    Router::new()
        .merge(routes.layer(from_fn_with_state(Arc::new(auth), bearer::check)))
        .route("/admin/v1/openapi.json", get(move || std::future::ready(document.clone())))
        .route("/api/v1/{*rest}", any(elsewhere))
        .layer(from_fn_with_state(admin.guard.clone(), guard::check))
        .merge(health)
        .layer(from_fn_with_state(Arc::clone(&admin.metrics), observe::observe))
}
