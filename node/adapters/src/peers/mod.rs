//! The network between nodes: gRPC over TCP, with or without TLS.

mod certificate_errors;
mod client;
mod connector;
mod listener;
mod tls;

pub use connector::GrpcNetwork;
pub use tls::{ClusterTls, TlsError, check_certificate};
