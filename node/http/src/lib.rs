//! Serves a node over HTTP: MCP, files, administration and authentication.

// Files that the tests of the pages share name this crate.
#[cfg(test)]
extern crate self as quorate_http;

pub mod admin;
pub mod auth;
pub mod diagnostics;
pub mod http;
