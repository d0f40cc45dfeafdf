//! What people need beyond the tools: their inbox, reminders and reassignments.

pub mod closed_item;
pub mod inbox;
pub(crate) mod reassign;
pub mod reminders;
pub(crate) mod requester;
pub mod subject;
