//! The nodes of a cluster.
//!
//! When a node starts, [`bootstrap`] makes it a member: it creates a cluster with other new nodes, or joins an existing
//! one ([`joining`]). From then on, the node runs the [`control`] loop. Every 100 ms, the loop observes the node's groups, clock and
//! disk, and the catalog ([`topology`]). It sets in which groups the node may start elections, and replaces leaders whose processes have
//! ended. When the previous actions are finished, it decides the next ones ([`decide`]) and executes them. A node leaves the cluster with
//! [`leaving`]. On Kubernetes, its `StatefulSet` says when. These modules contain the rules, as pure functions:
//!
//! - [`fitness`]: whether this node should lead groups.
//! - [`placement`]: on which nodes the replicas of each shard belong.
//! - [`catalog_voters`]: which nodes vote in the catalog group.
//! - [`removal`]: when a node can be removed.
//! - [`gate`]: when the cluster has settled, a node can be stopped, and a new node is ready. They read a [`survey`] of all groups.
//! - [`upgrade`]: when the cluster uses the next feature level.
//! - [`members`]: how a Raft group gets its planned members, one change at a time.

mod address_book;
pub mod bootstrap;
pub mod catalog_voters;
mod clock_jump;
pub mod control;
#[cfg(test)]
mod control_tests;
pub mod decide;
pub mod fitness;
pub mod gate;
#[cfg(test)]
mod gate_tests;
pub mod joining;
pub mod leaving;
pub mod members;
pub mod placement;
#[cfg(test)]
mod placement_tests;
pub mod recovery;
pub mod removal;
pub mod survey;
pub mod topology;
pub mod upgrade;
