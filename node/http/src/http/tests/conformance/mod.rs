//! Runs the official conformance suite of MCP against the public routes. `tests/system/clients/conformance/run` installs it.

mod dialogs;
mod fixtures;

use std::process::Command;

use axum::http::{HeaderValue, header};

use super::*;
use crate::http::handler::Handler;
use crate::http::public_with;

use fixtures::Fixtures;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tests/system/clients/conformance/run installs the suite and runs this"]
async fn the_official_suite_passes() {
    let (suite, node) = (std::env::var("MCP_CONFORMANCE").unwrap(), std::env::var("MCP_CONFORMANCE_NODE").unwrap());
    let server =
        Server::start_router(ConnectionLimits::default(), Guard::loopback(), UPLOAD_BYTES_MAX, fixture_router).await;
    for revision in ["2025-11-25", "2026-07-28"] {
        let baseline = format!("{}/../../tests/system/clients/conformance/{revision}.yaml", env!("CARGO_MANIFEST_DIR"));
        let mut command = Command::new(&node);
        command
            .arg(format!("{suite}/node_modules/@modelcontextprotocol/conformance/dist/index.js"))
            .args(["server", "--requirements", revision, "--expected-failures", &baseline])
            .args(["--url", &format!("{}/mcp", server.base)]);
        let status = tokio::task::spawn_blocking(move || command.status()).await.unwrap().unwrap();
        assert!(status.success(), "revision {revision}");
    }
}

/// The public routes with fixtures. The suite sends no token, so each request gets one here.
fn fixture_router(parts: PublicListenerParts, issuer: &DevIssuer) -> Routes {
    let token = token(issuer, "demo", DevIdentity::Agent("a1".to_owned()));
    let token = HeaderValue::from_str(&format!("Bearer {token}")).unwrap();
    let handler = Fixtures::new(Handler::new(Arc::clone(&parts.tools)));
    let routes = public_with(parts, handler);
    Routes::new(move |mut request, peer| {
        request.headers_mut().insert(header::AUTHORIZATION, token.clone());
        routes.respond(request, peer)
    })
}
