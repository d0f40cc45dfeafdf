//! Takes a request to `/mcp` through its checks.
//!
//! They are the functions that the router's layers call for other routes, in the same order. As nested calls they make one future,
//! and pass their results as arguments. A router allocates several times for each layer, and once for each result.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::Method;
use axum::response::Response;
use quorate_env::live::Live;
use rmcp::ServerHandler;

use super::batch;
use super::bearer::{self, BearerAuth};
use super::call::Sender;
use super::guard::{self, Guard};
use super::mcp::Mcp;
use super::observe::{HttpRequestId, observe};
use super::serve::{Peer, Routes};

pub const PATHS: [&str; 2] = ["/mcp", "/mcp/"];

pub struct Endpoint<H> {
    pub guard: Live<Guard>,
    pub auth: Arc<BearerAuth>,
    pub mcp: Mcp<H>,
}

impl<H: ServerHandler + Clone + Sync> Endpoint<H> {
    /// `others` gets the requests to all other paths.
    pub fn before(self, others: Routes) -> Routes {
        let endpoint = Arc::new(self);
        Routes::new(move |request, peer| match PATHS.into_iter().find(|path| *path == request.uri().path()) {
            Some(route) => Box::pin(Arc::clone(&endpoint).answer_request(route, request, peer)),
            None => others.respond(request, peer),
        })
    }

    async fn answer_request(self: Arc<Self>, route: &'static str, request: Request, mut peer: Peer) -> Response {
        let guard = self.guard.get();
        let is_head = request.method() == Method::HEAD;
        peer.address = guard.client_address(peer.address, request.headers());
        let guarded = |request, id| {
            let endpoint = Arc::clone(&self);
            let answer_message = move |message| endpoint.answer_message(message, peer, id);
            guard::check(&guard, request, move |request| batch::answer(request, answer_message))
        };
        let response = observe(&self.auth.metrics, route.into(), request, guarded).await;
        if is_head { response.map(|_| Body::empty()) } else { response }
    }

    /// Each message of a batch passes here by itself.
    async fn answer_message(self: Arc<Self>, request: Request, peer: Peer, id: HttpRequestId) -> Response {
        let Peer { address, stopping } = peer;
        let handle = |request, caller, key| self.mcp.handle(request, Sender { caller, key, stopping }, &id);
        bearer::check(&self.auth, Some(address), request, handle).await
    }
}
