//! Serves MCP, files, metadata and metrics over HTTP.

mod accept;
mod argument_filter;
pub mod batch;
pub mod bearer;
pub mod body;
mod call;
mod cancel;
pub mod endpoint;
pub mod files;
pub mod guard;
mod handler;
pub mod health;
pub mod hooks;
mod json_rpc;
mod listen;
mod mcp;
mod memory_budget;
pub mod observe;
pub mod rate_limit;
pub mod receipts;
pub mod rest;
pub mod serve;
#[cfg(test)]
mod tests;
mod tool_list;
pub mod tools;
pub mod transfer;
pub mod upload;

pub use quorate_adapters::{connections, http_client as client};
pub use quorate_env::limit_metrics;

use std::sync::Arc;

use axum::middleware::from_fn_with_state;
use axum::routing::get;
use axum::{Extension, Router};
use quorate_env::live::Live;
use rmcp::ServerHandler;
use tokio_util::task::TaskTracker;

use crate::auth::Authenticator;

use bearer::BearerAuth;
use body::BodyReader;
use endpoint::Endpoint;
use files::Files;
use guard::Guard;
use handler::Handler;
use mcp::Mcp;
use observe::Metrics;
use rate_limit::RateLimit;
use serve::{ConnectionLimits, Routes};
use tools::Tools;

/// Size of a request with an upload beside the uploaded bytes.
const BODY_OVERHEAD_BYTES: u64 = 1 << 20;

/// Parts of the public listener.
pub struct PublicListenerParts {
    pub tools: Arc<dyn Tools>,
    pub authenticator: Live<Authenticator>,
    /// Base address of this listener, without a slash at the end. It is never taken from a request.
    pub public_url: String,
    pub guard: Live<Guard>,
    /// Largest upload in decoded bytes (UPLOAD-LIMIT). It is sent in base64.
    pub upload_bytes_max: u64,
    /// The connection limits, equal to those of [`serve::serve`].
    pub limits: ConnectionLimits,
    pub rate_limit: Arc<RateLimit>,
    /// The routes of the plain HTTP API, from [`rest::routes`].
    pub rest: Router,
    /// The routes that authenticate their callers themselves: the pages (`quorate-web`) and [`hooks`].
    pub pages: Router,
    /// The routes from [`health`], which pass no guard and are not counted.
    pub probes: Router,
    pub metrics: Arc<Metrics>,
    /// Tracks running calls. [`serve::serve`] must get the same tracker.
    pub tracker: TaskTracker,
}

/// The public routes: `/mcp`, `/api/v1`, `/files/{id}`, the metadata of RFC 9728, and the pages.
pub fn public(public: PublicListenerParts) -> Routes {
    let handler = Handler::new(Arc::clone(&public.tools));
    public_with(public, handler)
}

/// Builds the public routes with a custom handler for all messages but tool calls.
fn public_with<H: ServerHandler + Clone + Sync>(public: PublicListenerParts, handler: H) -> Routes {
    let PublicListenerParts { tools, authenticator, public_url, guard, rate_limit, pages, metrics, tracker, .. } =
        public;
    let (upload_bytes_max, stall_timeout) = (public.upload_bytes_max, public.limits.stall_timeout);
    let body_bytes_max = (upload_bytes_max.saturating_mul(4) / 3).saturating_add(BODY_OVERHEAD_BYTES);
    let bytes_max = usize::try_from(body_bytes_max).unwrap_or(usize::MAX);
    let bodies = Arc::new(BodyReader::new(bytes_max, stall_timeout));
    metrics.limits.add(bodies.memory.usage());
    metrics.init_failure_counters(tools.tools().iter().map(|tool| tool.name));
    let pages = pages.layer(Extension(Arc::clone(&bodies)));
    let mcp = Mcp::new(Arc::clone(&tools), handler, Arc::clone(&metrics), tracker, bodies);
    let auth = BearerAuth {
        authenticator,
        metrics: Arc::clone(&metrics),
        rate_limit,
        public_url,
        admits_machines: false,
        tools: Some(Arc::clone(&tools)),
    };
    let auth = Arc::new(auth);

    let rest = public.rest.layer(Extension(mcp.calls.clone()));
    let rest = rest.route_layer(from_fn_with_state(Arc::clone(&auth), bearer::layer));
    let openapi = rest::openapi(&auth.public_url);
    let endpoint = Endpoint { guard: guard.clone(), auth: Arc::clone(&auth), mcp };
    let metadata = get(move |uri: axum::http::Uri| std::future::ready(auth.metadata(&uri)));
    let others = Router::new()
        .route("/files/{id}", get(files::get))
        .with_state(Arc::new(Files { tools, stall_timeout }))
        .route("/.well-known/oauth-protected-resource", metadata.clone())
        .route("/.well-known/oauth-protected-resource/mcp", metadata.clone())
        .route("/.well-known/oauth-protected-resource/mcp/", metadata)
        .merge(rest)
        .merge(openapi)
        .merge(pages)
        .layer((from_fn_with_state(metrics, observe::layer), from_fn_with_state(guard, guard::layer)));
    // The second router of a merge answers for unknown paths.
    endpoint.before(public.probes.merge(others).into())
}
