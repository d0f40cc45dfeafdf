//! The secret that all nodes of a cluster share (`cluster.secret_file`).

use std::path::Path;

use hmac::{Hmac, KeyInit, Mac};
use quorate_env::live::Live;
use sha2::Sha256;

const BYTES_MIN: usize = 16;

/// The last result of [`Self::read`], so that the file can be replaced while the node runs.
#[derive(Clone)]
pub struct ClusterSecret(pub Live<Result<Vec<u8>, String>>);

/// What a node proves with the secret. A proof for one purpose is invalid for the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProofOf {
    /// A proof that a node may join the cluster.
    Node,
    /// A proof that the answering node belongs to the same cluster.
    NodeInfo,
}

impl ClusterSecret {
    /// White space at both ends is not part of the secret.
    pub fn read(file: &Path) -> Result<Vec<u8>, String> {
        let secret = std::fs::read(file).map_err(|e| format!("cannot read {}: {e}", file.display()))?;
        let secret = secret.trim_ascii();
        if secret.len() < BYTES_MIN {
            return Err(format!("the secret in {} must have at least {BYTES_MIN} bytes", file.display()));
        }
        Ok(secret.to_vec())
    }

    /// Proves that this node knows the secret, without sending it.
    pub fn prove(&self, purpose: ProofOf, message: &[u8]) -> Result<Vec<u8>, String> {
        Ok(self.mac(purpose, message)?.finalize().into_bytes().to_vec())
    }

    pub fn verify(&self, purpose: ProofOf, message: &[u8], proof: &[u8]) -> Result<(), String> {
        if proof.is_empty() {
            return Err("it has no cluster.secret_file; set the same one on all nodes".to_owned());
        }
        let is_valid = self.mac(purpose, message)?.verify_slice(proof).is_ok();
        let different = "its cluster.secret_file has another secret; use the same one on all nodes";
        is_valid.then_some(()).ok_or_else(|| different.to_owned())
    }

    fn mac(&self, purpose: ProofOf, message: &[u8]) -> Result<Hmac<Sha256>, String> {
        let secret = (*self.0.get()).clone()?;
        let mut mac = Hmac::<Sha256>::new_from_slice(&secret).map_err(|error| error.to_string())?;
        mac.update(match purpose {
            ProofOf::Node => b"quorate cluster node 1",
            ProofOf::NodeInfo => b"quorate cluster info 1",
        });
        mac.update(message);
        Ok(mac)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_proof_is_valid_for_one_secret_purpose_and_message() {
        let file = std::env::temp_dir().join(format!("quorate-secret-{}", uuid::Uuid::new_v4()));
        let read = |text: &str| {
            std::fs::write(&file, text).unwrap();
            ClusterSecret::read(&file)
        };
        let secrets = ["0123456789abcdef\n", "0123456789abcdef", "0123456789abcdeg"];
        let [one, same, other] = secrets.map(|text| ClusterSecret(Live::fixed(read(text))));
        let proof = one.prove(ProofOf::Node, b"n1").unwrap();
        assert_eq!(same.verify(ProofOf::Node, b"n1", &proof), Ok(()));
        assert!(other.verify(ProofOf::Node, b"n1", &proof).unwrap_err().contains("another secret"));
        assert!(same.verify(ProofOf::Node, b"n2", &proof).is_err());
        assert!(same.verify(ProofOf::NodeInfo, b"n1", &proof).is_err());
        assert!(same.verify(ProofOf::Node, b"n1", &[]).unwrap_err().contains("has no cluster.secret_file"));
        assert!(read("0123456789abcde  \n").unwrap_err().contains("at least 16 bytes"));
        std::fs::remove_file(&file).unwrap();
        assert!(ClusterSecret::read(&file).unwrap_err().contains("cannot read"));
    }
}
