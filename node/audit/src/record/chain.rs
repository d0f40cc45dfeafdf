//! Chains lines by hashes, and signs them.

use agentprocess::hex;
use agentprocess::json::{Object, Value};
use sha2::{Digest, Sha256};

use super::key::AuditKey;
use super::lines::{LineKind, SignatureLine};

/// The keys of the first two fields of each line.
pub(crate) const PREVIOUS: &str = "prev";
pub(super) const KIND: &str = "type";
/// Separates the signed part of a signature line from its signature.
pub(super) const SIGNATURE: &str = r#","signature":""#;

/// Makes lines. `prev` of each is the SHA-256 of the line before it, with its line feed. In the first line it is zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Chain {
    previous: [u8; 32],
}

impl Chain {
    /// Continues after the line with this hash.
    pub fn after(previous: [u8; 32]) -> Self {
        Self { previous }
    }

    pub(super) fn start(&self) -> String {
        format!(r#"{{"prev":"{}","type":""#, hex(&self.previous))
    }

    /// Adds a complete line.
    pub(super) fn add(&mut self, line: &[u8]) {
        self.previous = Sha256::digest(line).into();
    }

    /// Makes the next line.
    pub fn line(&mut self, kind: &str, fields: Object) -> Vec<u8> {
        let mut line = self.text(kind, fields).into_bytes();
        line.push(b'\n');
        self.add(&line);
        line
    }

    /// Makes a line that signs all lines before it, and its own fields.
    pub fn sign(&mut self, key: &AuditKey, mut fields: Object) -> Vec<u8> {
        fields.set(SignatureLine::KEY, key.public());
        let mut line = self.text(LineKind::Signature.as_str(), fields);
        // The closing brace.
        line.pop();
        let signature = hex(&key.sign(line.as_bytes()));
        line.push_str(SIGNATURE);
        line.push_str(&signature);
        line.push_str("\"}\n");
        self.add(line.as_bytes());
        line.into_bytes()
    }

    fn text(&self, kind: &str, fields: Object) -> String {
        let mut line = Object::new();
        line.set(PREVIOUS, hex(&self.previous)).set(KIND, kind);
        for (name, value) in fields {
            line.set(name, value);
        }
        Value::from(line).to_string()
    }
}
