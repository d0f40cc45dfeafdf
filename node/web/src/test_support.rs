//! The test servers of the crates below the pages.
#![allow(clippy::unwrap_used, dead_code, reason = "shared with other tests")]

#[path = "../../http/src/admin/tests/server.rs"]
pub(crate) mod admin;
#[path = "../../service/src/api/tests/server.rs"]
pub(crate) mod api;
#[path = "../../tests/support/results.rs"]
pub(crate) mod results;
#[path = "../../http/src/auth/tests/signing.rs"]
pub(crate) mod signing;
