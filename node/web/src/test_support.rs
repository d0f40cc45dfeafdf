//! The test servers of the crates below the pages.
//!
//! They cannot be in `quorate-testing`: the unit tests of their own crates use them, and would get a second copy of their crate.
#![allow(clippy::unwrap_used, dead_code, reason = "shared with other tests")]

#[path = "../../http/src/admin/tests/server.rs"]
pub(crate) mod admin;
#[path = "../../service/src/api/tests/server.rs"]
pub(crate) mod api;
