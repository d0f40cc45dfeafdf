//! Signed cookies: sessions, and sign-ins in progress. Every node can check them.

use std::collections::BTreeSet;
use std::io::Read as _;

use agentprocess::time::Timestamp;
use flate2::Compression;
use flate2::read::{DeflateDecoder, DeflateEncoder};
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::{Caller, Code, Command, GroupId, Refusal, codec};
use quorate_statemachine::catalog::read::person;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::keys::KeyUse;
use super::signed_text;
use crate::api::Api;

/// Maximum size of a session. A longer one leaves its groups in the catalog: nginx accepts only 4 KB of response headers by default.
const COMPRESSED_BYTES_MAX: usize = 600;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    pub caller: Caller,
    pub expires: Timestamp,
    /// Where the person has signed in. `None`: at `quorate dev`.
    pub issuer: Option<String>,
}

impl Api {
    /// The text for the browser's cookies. For a person in many groups, it has only their digest.
    pub async fn sign_session(&self, session: &Session) -> Result<String, Refusal> {
        let mut bytes = compress(&codec::encode(session))?;
        if bytes.len() > COMPRESSED_BYTES_MAX {
            match self.remember_person(&session.caller, None).await {
                Ok(()) => {
                    let mut short = session.clone();
                    let groups = std::mem::take(&mut short.caller.groups);
                    bytes = compress(&codec::encode(&(short, digest(&groups))))?;
                }
                // The catalog has no room for more people.
                Err(refusal) if refusal.code == Code::Conflict => {}
                Err(refusal) => return Err(refusal),
            }
        }
        Ok(signed_text::sign(&self.signing_key().await?, KeyUse::SESSION, &[], &bytes))
    }

    /// The session of a cookie. `None` if it has ended, if this cluster has not signed it, if an operator has withdrawn its
    /// key, or if its groups in the catalog have changed.
    pub async fn session(&self, text: &str) -> Result<Option<Session>, Refusal> {
        let Some(compressed) = self.open::<Vec<u8>>(text, KeyUse::SESSION).await? else { return Ok(None) };
        let mut bytes = Vec::new();
        if DeflateDecoder::new(&*compressed).read_to_end(&mut bytes).is_err() {
            return Ok(None);
        }
        let session = match codec::decode::<(Session, [u8; 32])>(&bytes) {
            Ok((session, groups)) => self.with_groups(session, groups).await?,
            Err(_) => codec::decode::<Session>(&bytes).ok(),
        };
        Ok(session.filter(|session| self.clock().now() < session.expires))
    }

    async fn with_groups(&self, mut session: Session, signed: [u8; 32]) -> Result<Option<Session>, Refusal> {
        let known = self.read(GroupId::Catalog, |catalog| person(catalog, &session.caller.org, &session.caller.id));
        let Some(known) = known.await?.filter(|known| digest(&known.groups) == signed) else { return Ok(None) };
        session.caller.groups.extend(known.groups);
        Ok(Some(session))
    }

    /// Ends all sessions of a person. A renewed session has had several cookies, and each of them must end.
    pub async fn sign_out(&self, caller: &Caller) -> Result<(), Refusal> {
        let command =
            CatalogCommand::EndSessions { org: caller.org.clone(), by: caller.id.clone(), person: caller.id.clone() };
        self.groups().propose(GroupId::Catalog, Command::Catalog(command)).await?.map(drop)
    }

    /// Signs the state of a sign-in that is not complete.
    pub async fn sign_attempt(&self, attempt: &[u8]) -> Result<String, Refusal> {
        Ok(signed_text::sign(&self.signing_key().await?, KeyUse::SIGN_IN, &[], &attempt))
    }

    /// Verifies and returns a sign-in attempt that [`Self::sign_attempt`] has signed.
    pub async fn attempt(&self, text: &str) -> Result<Option<Vec<u8>>, Refusal> {
        self.open(text, KeyUse::SIGN_IN).await
    }

    /// Verifies and decodes a signed text. Returns `None` if it is invalid, or its key was withdrawn.
    async fn open<T: DeserializeOwned>(&self, text: &str, usage: KeyUse) -> Result<Option<T>, Refusal> {
        match self.verify(text, usage, &[]).await {
            Err(refusal) if refusal.code == Code::Invalid => Ok(None),
            verified => verified,
        }
    }
}

fn compress(bytes: &[u8]) -> Result<Vec<u8>, Refusal> {
    let mut compressed = Vec::new();
    DeflateEncoder::new(bytes, Compression::best())
        .read_to_end(&mut compressed)
        .map_err(|error| Refusal::new(Code::Retry, error.to_string()))?;
    Ok(compressed)
}

fn digest(groups: &BTreeSet<String>) -> [u8; 32] {
    Sha256::digest(codec::encode(groups)).into()
}
