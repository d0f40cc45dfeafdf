//! Makes nodes a cluster: the protocol between them, bootstrap, the control loop and recovery.

pub mod cluster;
pub mod peers;
