//! The gRPC types of `peers/peers.proto`.
#![allow(missing_docs, clippy::all, clippy::pedantic, reason = "generated")]

include!("peers/generated.rs");
