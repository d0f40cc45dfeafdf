//! The key ring: the keys that sign claim tokens, cursors, join tokens and the URLs of files.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, SigningKey, SigningKeyState, SigningKeys};
use quorate_proto::catalog::{CatalogCommand, CatalogReply, KeyChange};
use quorate_service::api::random_bytes;
use quorate_statemachine::catalog::read;
use quorate_statemachine::store::Fatal;

use super::Admin;
use super::error::AdminError;
use super::extract::{EmptyChange, NodeOperator, PathParams};

/// Lists the signing keys, without their secrets.
#[utoipa::path(get, path = "/admin/v1/keys", tag = "keys", responses((status = 200, body = SigningKeys)))]
pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    NodeOperator(_): NodeOperator,
) -> Result<Json<SigningKeys>, AdminError> {
    let catalog = admin.backend.catalog().await?;
    let numbers: Vec<_> = read::keys(&catalog)?.into_iter().map(|(key, _)| key).collect();
    let state = |key| if numbers.last() == Some(&key) { SigningKeyState::Signs } else { SigningKeyState::Verifies };
    let valid =
        numbers.iter().map(|key| SigningKey { key: *key, state: state(*key), withdrawn_at: None, withdrawn_by: None });
    let withdrawn = read::withdrawn_keys(&catalog)?.into_iter().map(|(key, row)| SigningKey {
        key,
        state: SigningKeyState::Withdrawn,
        withdrawn_at: Some(row.at.to_string()),
        withdrawn_by: Some(row.by),
    });
    let mut keys: Vec<_> = valid.chain(withdrawn).collect();
    keys.sort_by_key(|key| key.key);
    Ok(Json(SigningKeys { keys }))
}

/// Adds a key, which signs from now on. The others still verify.
#[utoipa::path(post, path = "/admin/v1/keys", tag = "keys", responses((status = 200, body = SigningKey)))]
pub(super) async fn rotate(
    State(admin): State<Arc<Admin>>,
    NodeOperator(caller): NodeOperator,
    EmptyChange(id): EmptyChange,
) -> Result<Json<SigningKey>, AdminError> {
    let (org, by) = (caller.org.clone(), caller.id.clone());
    let change = KeyChange::Rotate { secret: random_bytes()? };
    let reply = admin.backend.change_catalog(&caller, id, CatalogCommand::ChangeKeys { org, by, change }).await?;
    let CatalogReply::KeyAdded { key } = reply else {
        return Err(Fatal(format!("unexpected reply to a new key: {reply:?}")).into());
    };
    tracing::warn!(key, by = caller.id, org = caller.org, "added a signing key");
    Ok(Json(SigningKey { key, state: SigningKeyState::Signs, withdrawn_at: None, withdrawn_by: None }))
}

/// Withdraws a key. All tokens and URLs that it has signed are refused from now on.
#[utoipa::path(
    delete, path = "/admin/v1/keys/{key}", tag = "keys", params(("key" = u32, Path, description = "Number of the key")),
    responses(
        (status = 200, body = SigningKeys),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The key signs new tokens"),
    )
)]
pub(super) async fn withdraw(
    State(admin): State<Arc<Admin>>,
    NodeOperator(caller): NodeOperator,
    EmptyChange(id): EmptyChange,
    PathParams(key): PathParams<u32>,
) -> Result<Json<SigningKeys>, AdminError> {
    let (org, by) = (caller.org.clone(), caller.id.clone());
    let command = CatalogCommand::ChangeKeys { org, by, change: KeyChange::Withdraw { key } };
    admin.backend.change_catalog(&caller, id, command).await?;
    tracing::warn!(key, by = caller.id, org = caller.org, "withdrew a signing key");
    list(State(admin), NodeOperator(caller)).await
}
