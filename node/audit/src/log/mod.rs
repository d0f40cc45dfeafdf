//! Reads the calls of an audit log, judges their approvals, and compares two signed files.

mod approvals;
mod by_hand;
pub(crate) mod calls;
mod compare;
mod consent;
pub(crate) mod export;
mod rules;
mod verify;

pub use approvals::{ApprovalCounts, ApprovalRequirements, Approvals, BrokenRule, Override, UnapprovedCall};
pub use by_hand::ExecutedByHand;
pub use calls::CallId;
pub use compare::{Comparison, Contradiction};
pub use export::{Export, SignedFile, Trust};
pub use rules::Breach;
pub use verify::{Verification, VerifiedFile, VerifyOptions, verify};
