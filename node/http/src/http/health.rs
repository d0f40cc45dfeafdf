//! `/livez`, `/readyz`, `/cluster-id` and `/metrics`.

use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CACHE_CONTROL;
use axum::response::IntoResponse;
use axum::routing::get;
use quorate_proto::released_texts::NOT_READY;
use quorate_raft::raft::Problems;

use super::observe::Metrics;

pub use quorate_service::node::Readiness;

/// The probes of the public listener. Load balancers call a node by its IP address, so any `Host` is accepted, and the answers have no
/// details.
pub fn public_health(readiness: Readiness) -> Router {
    let ready = move || {
        let problems = readiness();
        async move {
            if problems.await.blocking.is_empty() {
                (StatusCode::OK, "ready\n".to_owned())
            } else {
                (StatusCode::SERVICE_UNAVAILABLE, format!("{NOT_READY}\n"))
            }
        }
    };
    Router::new().route("/livez", get(async || "alive\n")).route("/readyz", get(ready))
}

/// For the public listener, with any `Host`. A restored cluster asks there whether the cluster that it replaces still runs.
pub fn cluster_id(id: &str) -> Router {
    let line = format!("{id}\n");
    Router::new().route("/cluster-id", get(move || std::future::ready(([(CACHE_CONTROL, "no-store")], line))))
}

/// The probes of the administration listener. `/readyz` answers 503 while clients should call other nodes. Its body has one line for
/// each problem.
pub fn health(metrics: Arc<Metrics>, readiness: Readiness) -> Router {
    let ready = move || {
        let problems = readiness();
        async move {
            let Problems { mut blocking, warnings } = problems.await;
            let status = if blocking.is_empty() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
            if blocking.is_empty() {
                blocking.push("ready".to_owned());
            }
            blocking.extend(warnings);
            (status, blocking.join("\n") + "\n").into_response()
        }
    };
    Router::new()
        .route("/livez", get(async || "alive\n"))
        .route("/readyz", get(ready))
        .route("/metrics", get(move || std::future::ready(metrics.scrape())))
}
