//! Nodes prove their numbers to each other, since they may share a certificate (ADR 0041).
//!
//! Each node signs its hello with a key that only its data folder has. The catalog has the public keys.

use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Batch, Engine, EngineError, Table, flush};
use quorate_env::network::TlsSession;
use quorate_env::random;
use quorate_proto::peers::Hello;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};

pub type PublicKey = [u8; 32];

pub struct NodeKey(Ed25519KeyPair);

impl NodeKey {
    /// Reads the key from the data folder. Makes one at the first start.
    pub async fn open(engine: &dyn Engine) -> Result<Self, EngineError> {
        let row = MetaKey::NodeKey.encode();
        if let Some(stored) = engine.get(Table::Meta, &row)? {
            return Self::parse(&stored);
        }
        let new = Self::generate()?;
        let mut batch = Batch::default();
        batch.put(Table::Meta, row, new.clone());
        engine.write(batch)?;
        flush(engine).await?;
        Self::parse(&new)
    }

    #[cfg(test)]
    pub(super) fn random() -> Self {
        Self::generate().and_then(|new| Self::parse(&new)).expect("a new key")
    }

    /// A key in PKCS #8, version 2 (RFC 8410).
    fn generate() -> Result<Vec<u8>, EngineError> {
        const BEFORE_SEED: &[u8] = &[0x30, 0x51, 2, 1, 1, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
        const BEFORE_PUBLIC_KEY: &[u8] = &[0x81, 0x21, 0];
        let failed = |why: String| EngineError::Failed(format!("cannot make the key of this node: {why}"));
        let mut seed = [0; 32];
        random::fill(&mut seed).map_err(failed)?;
        let key = Ed25519KeyPair::from_seed_unchecked(&seed).map_err(|e| failed(e.to_string()))?;
        Ok([BEFORE_SEED, &seed, BEFORE_PUBLIC_KEY, key.public_key().as_ref()].concat())
    }

    fn parse(stored: &[u8]) -> Result<Self, EngineError> {
        let key = Ed25519KeyPair::from_pkcs8(stored);
        key.map(Self).map_err(|e| EngineError::Failed(format!("the key of this node is damaged: {e}")))
    }

    pub fn public(&self) -> PublicKey {
        let mut public = PublicKey::default();
        public.copy_from_slice(self.0.public_key().as_ref());
        public
    }

    pub(super) fn sign(&self, hello: &Hello, session: &TlsSession) -> Vec<u8> {
        self.0.sign(&signed_bytes(hello, session)).as_ref().to_vec()
    }
}

pub(super) fn is_signed_by(key: PublicKey, hello: &Hello, session: &TlsSession) -> bool {
    UnparsedPublicKey::new(&ED25519, key).verify(&signed_bytes(hello, session), &hello.signature).is_ok()
}

/// The numbers of both nodes keep the hellos of the two directions apart.
fn signed_bytes(Hello { cluster, node, receiver, .. }: &Hello, TlsSession(session): &TlsSession) -> Vec<u8> {
    let numbers = [node.to_be_bytes(), receiver.to_be_bytes()].concat();
    [
        b"quorate hello 1".as_slice(),
        &numbers,
        &[u8::try_from(session.len()).unwrap_or(u8::MAX)],
        session,
        cluster.as_bytes(),
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hello_is_valid_for_one_connection_and_direction() {
        let (key, session) = (NodeKey::random(), TlsSession(vec![1; 32]));
        let hello = Hello { cluster: "c1".to_owned(), node: 1, receiver: 2, ..Hello::default() };
        let hello = Hello { signature: key.sign(&hello, &session), ..hello };
        assert!(is_signed_by(key.public(), &hello, &session));
        assert!(!is_signed_by(key.public(), &hello, &TlsSession(vec![2; 32])), "it was recorded on another connection");
        assert!(!is_signed_by(NodeKey::random().public(), &hello, &session));
        for other in [
            Hello { node: 2, receiver: 1, ..hello.clone() },
            Hello { receiver: 3, ..hello.clone() },
            Hello { cluster: "c2".to_owned(), ..hello.clone() },
            Hello { signature: Vec::new(), ..hello.clone() },
        ] {
            assert!(!is_signed_by(key.public(), &other, &session), "{other:?}");
        }
    }
}
