//! The secret that all nodes of a cluster share (`cluster.secret_file`).

use std::path::PathBuf;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

const BYTES_MIN: usize = 16;

/// Reads the file each time, so that it can be replaced while the node runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSecret(pub PathBuf);

/// What a node proves with the secret. A proof for one purpose is invalid for the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProofOf {
    /// That it may join the cluster.
    Node,
    /// That it belongs to the same cluster.
    NodeInfo,
}

impl ClusterSecret {
    /// White space at both ends is not part of the secret.
    pub fn read(&self) -> Result<Vec<u8>, String> {
        let secret = std::fs::read(&self.0).map_err(|e| format!("cannot read {}: {e}", self.0.display()))?;
        let secret = secret.trim_ascii();
        if secret.len() < BYTES_MIN {
            return Err(format!("the secret in {} must have at least {BYTES_MIN} bytes", self.0.display()));
        }
        Ok(secret.to_vec())
    }

    /// Proves that this node knows the secret, without sending it.
    pub fn prove(&self, purpose: ProofOf, message: &[u8]) -> Result<Vec<u8>, String> {
        Ok(mac(&self.read()?, purpose, message).finalize().into_bytes().to_vec())
    }

    /// Checks the proof of another node.
    pub fn verify(&self, purpose: ProofOf, message: &[u8], proof: &[u8]) -> Result<(), String> {
        if proof.is_empty() {
            return Err("it has no cluster.secret_file; set the same one on all nodes".to_owned());
        }
        let is_valid = mac(&self.read()?, purpose, message).verify_slice(proof).is_ok();
        let different = "its cluster.secret_file has another secret; use the same one on all nodes";
        is_valid.then_some(()).ok_or_else(|| different.to_owned())
    }
}

fn mac(secret: &[u8], purpose: ProofOf, message: &[u8]) -> Hmac<Sha256> {
    #[expect(clippy::expect_used, reason = "HMAC takes keys of every length")]
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).expect("any length");
    mac.update(match purpose {
        ProofOf::Node => b"quorate cluster node 1",
        ProofOf::NodeInfo => b"quorate cluster info 1",
    });
    mac.update(message);
    mac
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_proof_is_valid_for_one_secret_purpose_and_message() {
        let file = |text: &str| {
            let file = std::env::temp_dir().join(format!("quorate-secret-{}", uuid::Uuid::new_v4()));
            std::fs::write(&file, text).unwrap();
            ClusterSecret(file)
        };
        let (one, same, other) = (file("0123456789abcdef\n"), file("0123456789abcdef"), file("0123456789abcdeg"));
        let proof = one.prove(ProofOf::Node, b"n1").unwrap();
        assert_eq!(same.verify(ProofOf::Node, b"n1", &proof), Ok(()));
        assert!(other.verify(ProofOf::Node, b"n1", &proof).unwrap_err().contains("another secret"));
        assert!(same.verify(ProofOf::Node, b"n2", &proof).is_err());
        assert!(same.verify(ProofOf::NodeInfo, b"n1", &proof).is_err());
        assert!(same.verify(ProofOf::Node, b"n1", &[]).unwrap_err().contains("has no cluster.secret_file"));
        std::fs::write(&one.0, "0123456789abcde  \n").unwrap();
        assert!(one.read().unwrap_err().contains("at least 16 bytes"));
        for secret in [&one, &same, &other] {
            std::fs::remove_file(&secret.0).unwrap();
        }
        assert!(one.read().unwrap_err().contains("cannot read"));
    }
}
