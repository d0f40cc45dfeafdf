//! Accepts agent keys beside the tokens of issuers.

use std::sync::{Arc, Weak};

use quorate_proto::Caller;
use quorate_service::api::{Api, KeyError};

use super::issuer::Refusal;
use super::{AuthError, Authenticator, TokenFault};

impl Authenticator {
    /// Accepts the agent keys of this node's catalog from now on, also after the settings have changed.
    pub fn accept_agent_keys(&self, api: &Arc<Api>) {
        self.api.get_or_init(|| Arc::downgrade(api));
    }

    /// A token of an issuer must not get the rights and runs of a key or trigger with the same identity id.
    pub(super) async fn refuse_taken_id(&self, caller: &Caller) -> Result<(), Refusal> {
        let Some(api) = self.api.get().and_then(Weak::upgrade) else { return Ok(()) };
        match Box::pin(api.is_identity_taken(caller)).await {
            Ok(false) => Ok(()),
            Ok(true) => Err(Refusal {
                error: AuthError::NoIdentity,
                detail: format!("an agent key or a trigger has the id {}; rename it", caller.id),
            }),
            Err(refusal) => Err(Refusal { error: AuthError::Unavailable, detail: refusal.message }),
        }
    }

    pub(crate) async fn authenticate_key(&self, token: &str) -> Result<Caller, AuthError> {
        let api = self.api.get().and_then(Weak::upgrade).ok_or(AuthError::CatalogUnavailable)?;
        // In a box, since most requests have no key.
        Box::pin(api.authenticate_key(token)).await.map_err(|error| match error {
            KeyError::Unknown => AuthError::Invalid(TokenFault::UnknownOrRevokedKey),
            KeyError::Expired => AuthError::Invalid(TokenFault::ExpiredKey),
            KeyError::Unavailable => AuthError::CatalogUnavailable,
        })
    }
}
