//! Queries to several shards, and the pages that their answers are merged into.

pub(crate) mod cursor;
pub(crate) mod list;
pub(crate) mod page;
pub(crate) mod query;
