//! The files with which a run starts (FILE-INPUT).

use serde::{Deserialize, Serialize};

use crate::id::FileId;

/// The result of the proposer's check of an input that is bound as a file (FILE-VERIFY).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckedInput {
    pub input: String,
    pub check: InputCheck,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputFile {
    pub id: FileId,
    /// A label, never a path.
    pub name: String,
    pub content_type: String,
    pub bytes: u64,
    pub sha256: [u8; 32],
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InputCheck {
    Verified(InputFile),
    /// There is no such upload, or the caller may not cite it.
    Missing,
    /// The stored bytes no longer match the recorded hash.
    Mismatch,
}
