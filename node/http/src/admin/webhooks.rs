//! The deliveries and the waiting messages of the webhooks of a process.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, WebhookStatus};
use quorate_service::operations::{Inspector, Owner};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, PathParams};

/// Shows the latest deliveries of the inbound webhooks, and the waiting messages of the outbound ones.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}/webhooks", tag = "processes", params(("process" = String, Path)),
    responses((status = 200, body = WebhookStatus), (status = 404, body = ErrorBody))
)]
pub(super) async fn show_webhooks(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Inspector>,
    PathParams(process): PathParams<String>,
) -> Result<Json<WebhookStatus>, AdminError> {
    Ok(Json(admin.operations.webhooks(&caller, &process).await?))
}

/// Sends the waiting messages of an outbound webhook again now. Does not wait for the receiver.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/webhooks/{name}/retry", tag = "processes",
    params(("process" = String, Path), ("name" = String, Path)),
    responses((status = 200, body = WebhookStatus), (status = 404, body = ErrorBody))
)]
pub(super) async fn retry_webhook(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    PathParams((process, name)): PathParams<(String, String)>,
) -> Result<Json<WebhookStatus>, AdminError> {
    Ok(Json(admin.operations.retry_webhook(&caller, &process, &name).await?))
}

/// Drops a waiting message that the receiver will never accept.
#[utoipa::path(
    delete, path = "/admin/v1/processes/{process}/webhooks/{name}/messages/{message}", tag = "processes",
    params(("process" = String, Path), ("name" = String, Path), ("message" = String, Path)),
    responses(
        (status = 200, body = WebhookStatus),
        (status = 404, body = ErrorBody, description = "No such message waits. It may have been sent or discarded"),
    )
)]
pub(super) async fn discard_message(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    PathParams((process, name, message)): PathParams<(String, String, String)>,
) -> Result<Json<WebhookStatus>, AdminError> {
    Ok(Json(admin.operations.discard_message(&caller, &process, &name, &message).await?))
}
