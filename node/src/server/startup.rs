//! Responds to requests while the node is starting.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::http::{StatusCode, header};
use axum::routing::any;
use quorate_http::http::serve::Routes;
use quorate_proto::released_texts::NOT_READY;
use quorate_service::node::Readiness;
use tokio::sync::watch;

/// Serves `starting` until `started` is set.
pub(super) fn until_started(starting: Router, started: Arc<OnceLock<Routes>>) -> Routes {
    let starting = Routes::from(starting);
    Routes::new(move |request, peer| started.get().unwrap_or(&starting).respond(request, peer))
}

/// Responds to every request with 503 and what the node is waiting for.
pub(super) fn unavailable(waiting_for: watch::Receiver<String>) -> Router {
    Router::new().fallback(any(move || {
        let reason = format!("{NOT_READY}: {}\n", *waiting_for.borrow());
        std::future::ready((StatusCode::SERVICE_UNAVAILABLE, [(header::RETRY_AFTER, "1")], reason))
    }))
}

/// Wraps a readiness check so that it fails until `is_prepared` is set.
pub(super) fn once_prepared(readiness: Readiness, is_prepared: Arc<AtomicBool>) -> Readiness {
    Arc::new(move || {
        let (problems, is_prepared) = (readiness(), Arc::clone(&is_prepared));
        Box::pin(async move {
            let mut problems = problems.await;
            if !is_prepared.load(Ordering::Acquire) {
                problems.blocking.push("it is still publishing the examples and writing dev.json".to_owned());
            }
            problems
        })
    })
}
