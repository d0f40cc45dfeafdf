//! Runs the Raft groups of a node with openraft: the catalog and the shards.
//!
//! [`RaftGroups`] is the interface for the rest of the node. No other module uses openraft. This module decides nothing
//! about the cluster: [`quorate_cluster::cluster::control`] observes the groups, and calls methods like
//! [`RaftGroups::change_members`].
//!
//! A write ([`RaftGroups::propose`](crate::groups::Groups::propose)) goes through these files:
//!
//! 1. `groups` finds the leader of the group. If this is another node, it sends the command there (`transport`,
//!    `message`).
//! 2. On the leader, `group` passes the entry to openraft.
//! 3. Openraft writes the entry to `log_store`, and sends it to the followers through `network`. There `serve` passes
//!    it to openraft.
//! 4. When a majority has flushed the entry, `state_machine` applies it on each replica.
//!
//! A read asks the leader for the read index (`shared_read_index`), which a majority confirms. It waits
//! until the local replica has applied this entry, and uses a view of the rows (`state_rows`). Calls read a shard on its
//! leader, and the catalog on any node.
//!
//! | Files | Topic |
//! |---|---|
//! | `open`, `groups`, `group` | Start; all groups of a node; one of them |
//! | `type_config`, `runtime` | openraft's type configuration, and its timers |
//! | `stored`, `wire` | Our forms of openraft's types, on disk and between nodes |
//! | `rounds`, `commit_delay` | When a busy leader passes its proposals on |
//! | `spare_followers` | Which followers get fewer and larger appends |
//! | `catalog_lease` | Reads of the catalog without a message |
//! | `log_store`, `log_cache` | `RaftLogStorage` |
//! | `state_machine`, `state_rows`, `row_cache` | `RaftStateMachine` |
//! | `snapshot`, `snapshot_sender` | Receiving and sending snapshots |
//! | `catch_up` | Logs the progress of replicas that are behind |
//! | `transport`, `message`, `network`, `serve` | Requests between nodes, and `RaftNetworkV2` |
//! | `recent_changes` | Changes for clients that wait for them |
//! | `leadership`, `membership`, `status`, `details` | Operations for the control loop, and what it observes |
//! | `consistency_check` | Stops replicas with a wrong state |
//! | `lost_entries` | Stops a node with an older copy of its data folder |
//! | `divergence` | Stops a node with writes that the others have lost |
//! | `disk_space` | Keeps background work from filling the disk |
//! | `scrub` | Removes deleted data from the files |
//! | `replica_cleanup` | Deletes replicas that moved to other nodes |
//! | `recovery` | Continues with one node after a majority was lost |
//! | `archive`, `restore` | What a backup reads, and how a group is restored from it |

mod archive;
mod authority;
mod boot_time;
mod catalog_lease;
mod catch_up;
mod commit_delay;
mod consistency_check;
mod details;
mod disk_space;
mod divergence;
mod floor;
mod group;
mod groups;
mod leadership;
mod log_cache;
mod log_store;
mod lost_entries;
mod membership;
mod message;
mod network;
mod open;
mod recent_changes;
mod recovery;
mod replica_cleanup;
mod restore;
mod rounds;
mod row_cache;
mod runtime;
mod scrub;
mod serve;
mod shared_read_index;
mod snapshot;
mod snapshot_sender;
mod spare_followers;
mod state_machine;
mod state_rows;
mod status;
pub(crate) mod stored;
mod term_marks;
#[cfg(test)]
mod tests;
mod transport;
mod type_config;
mod wire;
mod witness;

pub use archive::{ArchivedEntry, StateAtEntry};
pub use authority::Replacement;
pub use catch_up::CatchUpLog;
pub use details::{NodeDetails, SnapshotCopy};
pub use group::PurgePolicy;
pub use groups::{ApiHandler, RaftGroups};
pub use leadership::NodeHealth;
pub use membership::MemberChange;
pub use message::request_kind;
pub use open::{ELECTION_TIMEOUT_MS, OpenError, Options, StoreInfo};
pub use recovery::{StoredReplica, copy_replica, force_single_voter, known_nodes, known_placement, stored_replicas};
pub use restore::{GroupRestore, RestoredGroup, migrate_stored_groups, rewrite_state, stored_state};
pub use status::{NodeStats, Problems, ReplicaStats, Warnings};
pub use transport::{Lane, NoPeers, PeerCallError, Transport};
pub(crate) use {
    state_rows::StateRows,
    type_config::{EncodedEntry, name as group_name},
};
