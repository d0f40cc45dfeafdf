//! A tool call on its way: its arguments, its shard, the node that executes it, and its write.

pub(crate) mod arguments;
pub(crate) mod call;
pub(crate) mod evaluate;
pub(crate) mod route;
pub(crate) mod schema;
pub(crate) mod write;
