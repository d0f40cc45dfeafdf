//! The catalog's commands.

pub(super) mod bindings;
pub(super) mod homes;
pub(super) mod keys;
pub(super) mod nodes;
pub(in crate::catalog) mod once;
pub(super) mod people;
pub(in crate::catalog) mod process;
pub(super) mod retention;
