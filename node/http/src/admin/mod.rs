//! Administration API for operators and those whom they allow, under `/admin/v1/` (PUB-WHO): drafts, processes, roles and the cluster.
//!
//! The handlers only translate between HTTP and [`Operations`], which have the rules. The routes are defined in
//! [`quorate_model::routes`], and the `OpenAPI` document is generated from them.

mod bindings;
mod cluster;
mod document;
mod error;
mod extract;
mod organization;
mod processes;
mod rehearsal;
mod router;
mod runs;
#[cfg(test)]
pub(crate) mod tests;
mod work;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use quorate_env::live::Live;
use quorate_proto::{Code, Refusal};
use quorate_service::operations::Operations;
use tokio_util::task::TaskTracker;
use tracing::Instrument;

use self::error::AdminError;
use self::router::AdminRouter;
use crate::auth::Authenticator;
use crate::http::bearer::{self, BearerAuth};
use crate::http::guard::{self, Guard};
use crate::http::health::{Readiness, health};
use crate::http::observe::{self, Metrics};
use crate::http::rate_limit::RateLimit;

pub use organization::json_lines;
pub use rehearsal::queue_rehearsal;

/// Options of the administration API.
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
    let mut router = AdminRouter::default();
    processes::add_routes(&mut router);
    bindings::add_routes(&mut router);
    rehearsal::add_routes(&mut router);
    runs::add_routes(&mut router);
    work::add_routes(&mut router);
    organization::add_routes(&mut router);
    cluster::add_routes(&mut router);
    let api = router
        .routes
        .layer(from_fn_with_state(admin.tracker.clone(), run_to_completion))
        .with_state(Arc::clone(&admin.operations));
    let document = axum::Json(document::finish(router.document));
    // Probes and scrapers use a node's current address as Host. `/livez`, `/readyz` and `/metrics` have no data of
    // runs, so DNS rebinding reveals nothing secret here.
    let any_host = from_fn_with_state(admin.guard.map(|guard| Arc::new(guard.for_any_host())), guard::layer);
    let health = health(Arc::clone(&admin.metrics), Arc::clone(&admin.readiness));
    let health = health.merge(cluster::gate_probe(Arc::clone(&admin.operations.gate))).layer(any_host);
    let elsewhere = format!("This is the administration listener. The public one has {}/api/v1.", admin.public_url);
    let elsewhere = move || std::future::ready(AdminError::from(Refusal::new(Code::NotFound, elsewhere.clone())));
    Router::new()
        .merge(api.layer(from_fn_with_state(Arc::new(auth), bearer::layer)))
        .route("/admin/v1/openapi.json", get(move || std::future::ready(document.clone())))
        .route("/api/v1/{*rest}", any(elsewhere))
        .layer(from_fn_with_state(admin.guard.clone(), guard::layer))
        .merge(health)
        .layer(from_fn_with_state(Arc::clone(&admin.metrics), observe::layer))
}
