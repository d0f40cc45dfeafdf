//! `GET /receipts/jwks.json` has the public keys of receipts (RECEIPT). It needs no token.

use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER};
use axum::routing::get;
use quorate_service::api::Api;

pub fn routes(api: &Arc<Api>) -> Router {
    let api = Arc::clone(api);
    let keys = move || async move {
        match api.receipt_keys().await {
            Ok(keys) => Ok(([(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-cache")], keys.to_string())),
            Err(_) => {
                Err((StatusCode::SERVICE_UNAVAILABLE, [(RETRY_AFTER, "1")], "This node cannot read the keys yet."))
            }
        }
    };
    Router::new().route("/receipts/jwks.json", get(keys))
}
