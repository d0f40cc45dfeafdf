//! Lists and searches runs.

pub mod call_terms;
pub(crate) mod cases;
pub mod list;
pub mod run_lists;
pub(crate) mod scalar_inputs;
pub mod search;
pub mod search_index;
pub mod search_terms;
