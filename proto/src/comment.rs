//! What people write to each other about a run (RUN-COMMENT).

use serde::{Deserialize, Serialize};

use crate::{Assigned, InputFile};

pub const COMMENT_CHARS_MAX: usize = 2000;
pub const COMMENTS_PER_RUN_MAX: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comment {
    pub text: String,
    pub file: Option<InputFile>,
    pub question: Option<Question>,
}

/// A question to a person about a work item. It is open until the person comments, or the item is closed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The number of the work item.
    pub item: u32,
    pub to: Assigned,
}
