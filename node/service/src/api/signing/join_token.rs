//! Tokens that allow a new node to join the cluster. They are signed with the key ring, and expire. They are not
//! stored.

use agentprocess::time::{Span, Timestamp};
use quorate_proto::{Code, Refusal};

use super::keys::KeyUse;
use super::signed_text;
use crate::api::Api;

impl Api {
    /// Creates a token that is valid for `ttl`. Also returns when it expires.
    pub async fn join_token(&self, ttl: Span) -> Result<(String, Timestamp), Refusal> {
        let key = self.signing_key().await?;
        let expires = Timestamp(self.clock().now().0.saturating_add(i64::try_from(ttl.0).unwrap_or(i64::MAX)));
        Ok((signed_text::sign(&key, KeyUse::JOIN, &[], &expires), expires))
    }

    pub async fn verify_join_token(&self, text: &str) -> Result<(), Refusal> {
        let expires: Option<Timestamp> = self.verify(text.trim(), KeyUse::JOIN, &[]).await?;
        let why = match expires {
            Some(expires) if self.clock.now() <= expires => return Ok(()),
            Some(_) => "the join token has expired",
            None => "this cluster did not issue the join token",
        };
        Err(Refusal::new(Code::Forbidden, format!("{why}; make one with quorate cluster join-token")))
    }
}
