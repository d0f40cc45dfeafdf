//! An operator who creates and revokes agent keys, and their holder, who tries them at all nodes.

use std::sync::Arc;

use quorate_model::admin::{CreateKeyRequest, KeyRights};
use quorate_service::api::KeyError;
use quorate_service::operations::Operator;

use super::owner::{change_id, operate};
use super::{OPERATOR, caller};
use crate::dice::dice;
use crate::invariants::agent_keys::{check_created, check_revoked};
use crate::machine::RunningNode;
use crate::world::{elapsed, sleep_ms, world};

pub async fn use_and_revoke() -> Option<()> {
    let operator = Operator::new(&Arc::new(caller(OPERATOR))).ok()?;
    let request =
        CreateKeyRequest { name: "worker".to_owned(), ttl: Some("730d".to_owned()), rights: KeyRights::default() };
    let id = change_id();
    let node = dice().any(&world().nodes())?;
    let created = node.ask(|node| async move { node.operations.create_agent_key(&operator, id, request).await });
    let created = created.await.ok()?.ok()?;
    for node in world().nodes() {
        check_created(authenticate(&node, &created.token).await);
    }
    let key = created.key.id;
    operate(move |operations, operator, id| async move { operations.revoke_agent_key(&operator, id, &key).await })
        .await
        .ok()?;
    let revoked_at = elapsed();
    for _ in 0..2 {
        sleep_ms(dice().between(2500, 5500)).await;
        for node in world().nodes() {
            let since = elapsed().saturating_sub(revoked_at);
            check_revoked(since, authenticate(&node, &created.token).await);
        }
    }
    Some(())
}

async fn authenticate(node: &RunningNode, token: &str) -> Result<(), KeyError> {
    let token = token.to_owned();
    let answer = node.ask(|node| async move { node.api.authenticate_key(&token).await.map(drop) });
    answer.await.unwrap_or(Err(KeyError::Unavailable))
}
