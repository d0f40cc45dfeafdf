//! Responds to requests while the node is starting.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use quorate_http::http::serve::close_connection;
use quorate_proto::released_texts::NOT_READY;
use quorate_service::node::Readiness;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

/// A router that is replaced once the node has started.
pub(super) struct StartupRouter {
    started: Arc<OnceLock<Router>>,
    /// Once this token is cancelled, responses ask clients to close their connections.
    closing: CancellationToken,
}

impl StartupRouter {
    pub(super) fn new(closing: CancellationToken) -> Self {
        Self { started: Arc::default(), closing }
    }

    /// Serves this router from now on. Call it once.
    pub(super) fn set(&self, router: Router) {
        drop(self.started.set(router));
    }

    /// Serves `starting` until [`Self::set`] is called.
    pub(super) fn router(&self, starting: Router) -> Router {
        let (started, closing) = (Arc::clone(&self.started), self.closing.clone());
        Router::new().fallback_service(tower::service_fn(move |request: Request| {
            let (router, closing) = (started.get().unwrap_or(&starting).clone(), closing.clone());
            async move {
                let version = request.version();
                let mut response = router.oneshot(request).await.into_response();
                if closing.is_cancelled() {
                    close_connection(response.headers_mut(), version);
                }
                Ok::<Response, Infallible>(response)
            }
        }))
    }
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
