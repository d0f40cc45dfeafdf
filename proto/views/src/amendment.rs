//! What an approver has changed in the actions of a run.

use agentprocess::json::{Object, Value};

use crate::{Raw, View};

#[derive(Clone, Debug, Default, View)]
#[view(default, lenient)]
pub struct Amendment {
    /// The number of her work item.
    pub item: u32,
    pub left_out: Vec<u64>,
    pub replaced: Vec<Replacement>,
    pub note: String,
    #[view(optional)]
    pub correction: Option<Correction>,
    /// The steps that the run must do again. Only the audit log has them.
    #[view(optional)]
    pub voided: Option<Vec<String>>,
}

/// The old and the new number of an action.
#[derive(Clone, Copy, Debug, View)]
#[view(lenient)]
pub struct Replacement {
    pub action: u64,
    pub by: u64,
}

#[derive(Clone, Debug, Default, View)]
#[view(default, lenient, keys)]
pub struct Correction {
    /// The old number of the action.
    pub action: u64,
    pub tool: String,
    pub pointer: String,
    pub from: Raw<Value>,
    pub to: Raw<Value>,
    /// The arguments before the correction. Only the audit log has them, and the next field.
    #[view(optional)]
    pub arguments: Option<Object>,
    /// The pointers that the work item has offered to correct.
    #[view(optional)]
    pub correctable: Option<Vec<String>>,
}

/// An amendment beside the actions that it has changed.
#[derive(Clone, Debug, View)]
#[view(default)]
pub struct AttributedAmendment {
    pub by: String,
    pub at: String,
    pub approval: String,
    #[view(flatten)]
    pub amendment: Amendment,
}
