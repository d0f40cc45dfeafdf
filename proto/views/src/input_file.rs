//! A file that a run has got as an input (FILE-INPUT), or with a comment.

use serde::{Deserialize, Serialize};

use crate::View;

/// The context of a run has it in its serde form.
#[derive(Clone, Debug, Default, Serialize, Deserialize, View)]
#[serde(rename_all = "camelCase")]
#[view(lenient, keys)]
pub struct InputFile {
    pub id: String,
    /// A label, never a path.
    pub name: String,
    pub content_type: String,
    pub bytes: u64,
    pub sha256: String,
    /// The signed URL, which is valid for a short time. A journal has none.
    #[view(optional)]
    pub url: String,
}
