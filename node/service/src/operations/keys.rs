//! The key ring: the keys that sign claim tokens, cursors, join tokens and the URLs of files.

use quorate_model::admin::{SigningKey, SigningKeyState, SigningKeys};
use quorate_proto::catalog::{CatalogCommand, CatalogReply, ChangeId, KeyChange};
use quorate_statemachine::catalog::read;
use quorate_statemachine::store::Fatal;

use super::{OperationError, Operations, ServerOperator};
use crate::api::random_bytes;

impl Operations {
    /// Lists the signing keys, without their secrets.
    pub async fn list_keys(&self, _: &ServerOperator) -> Result<SigningKeys, OperationError> {
        let catalog = self.catalog().await?;
        let numbers: Vec<_> = read::keys(&catalog)?.into_iter().map(|(key, _)| key).collect();
        let state = |key| if numbers.last() == Some(&key) { SigningKeyState::Signs } else { SigningKeyState::Verifies };
        let valid = numbers.iter().map(|key| SigningKey {
            key: *key,
            state: state(*key),
            withdrawn_at: None,
            withdrawn_by: None,
        });
        let withdrawn = read::withdrawn_keys(&catalog)?.into_iter().map(|(key, row)| SigningKey {
            key,
            state: SigningKeyState::Withdrawn,
            withdrawn_at: Some(row.at.to_string()),
            withdrawn_by: Some(row.by),
        });
        let mut keys: Vec<_> = valid.chain(withdrawn).collect();
        keys.sort_by_key(|key| key.key);
        Ok(SigningKeys { keys })
    }

    /// Adds a key, which signs from now on.
    pub async fn rotate_key(&self, caller: &ServerOperator, id: ChangeId) -> Result<SigningKey, OperationError> {
        let (org, by) = (caller.org.clone(), caller.id.clone());
        let change = KeyChange::Rotate { secret: random_bytes()? };
        let reply = self.change_catalog(caller, id, CatalogCommand::ChangeKeys { org, by, change }).await?;
        let CatalogReply::KeyAdded { key } = reply else {
            return Err(Fatal(format!("unexpected reply to a new key: {reply:?}")).into());
        };
        tracing::warn!(key, by = caller.id, org = caller.org, "added a signing key");
        Ok(SigningKey { key, state: SigningKeyState::Signs, withdrawn_at: None, withdrawn_by: None })
    }

    /// Withdraws a signing key. From now on, all tokens and URLs that it has signed are refused.
    pub async fn withdraw_key(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        key: u32,
    ) -> Result<SigningKeys, OperationError> {
        let (org, by) = (caller.org.clone(), caller.id.clone());
        let command = CatalogCommand::ChangeKeys { org, by, change: KeyChange::Withdraw { key } };
        self.change_catalog(caller, id, command).await?;
        tracing::warn!(key, by = caller.id, org = caller.org, "withdrew a signing key");
        self.list_keys(caller).await
    }
}
