//! Commands for the operators of an organization.

pub(crate) mod agent_keys;
pub(crate) mod limits;
pub(crate) mod retention;
