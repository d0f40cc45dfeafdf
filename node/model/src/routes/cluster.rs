//! The nodes of the cluster, its backup, and its signing keys.

use crate::admin::{
    AddShardsRequest, AdvanceClockRequest, BackupRequested, BackupStatus, ClusterPlan, ClusterStatus, DeletionStatus,
    Drained, Gate, GateQuery, JoinToken, JoinTokenRequest, MoveRequest, MovedIntentRecords, NodeDiagnostics,
    ReclaimRequest, Reclaimed, ReleaseRequest, RemoveQuery, Removed, RestoreChecklist, RestoreStatus, ShardCount,
    SigningKey, SigningKeys, SkipRequest, StoreWaiver, TestClock, WaiveRequest,
};

routes! {
    tag "cluster"

    /// Shows the status of all nodes and Raft groups, including unreachable nodes. Any node can answer.
    GET "/cluster" as status
    ShowCluster() -> ClusterStatus []

    /// Shows on which nodes the replicas of the shards belong, and the planner's next step. Any node can answer.
    GET "/cluster/plan" as plan
    ShowClusterPlan() -> ClusterPlan []

    /// Checks whether the cluster is stable, or whether nodes can be stopped. It answers at once: repeat the request until the gate is
    /// open. `GET /gatez` gives the same answer without a token, with status 503 while the gate is closed.
    GET "/cluster/gate" as gate
    CheckClusterGate() query(GateQuery) -> Gate [
        404: "There is no such node",
        409: "This server is a single node, or was removed",
        422,
    ]

    /// Creates a token with which new nodes can join the cluster until it expires.
    POST "/cluster/join-tokens" as join_token
    CreateJoinToken() body(JoinTokenRequest) -> JoinToken [422]

    /// Adds shards. New runs are then distributed over all shards. Existing runs stay where they are. Shards cannot be removed.
    POST "/cluster/shards" as add_shards
    AddShards() body(AddShardsRequest) -> ShardCount [409: "Another operator added shards at the same time", 422]

    /// Removes a node from the cluster. Other nodes take over its replicas, one after another. The node cannot return with
    /// its data folder. Keep it running until `GET /admin/v1/cluster/gate` says that it can stop.
    DELETE "/cluster/nodes/{node}" as remove
    RemoveNode(node: u64) query(RemoveQuery) -> Removed [
        404,
        409: "The node was already removed, or it is the last one",
    ]

    /// Drains a node before maintenance: other nodes take over the groups that it leads. It leads no groups until it is
    /// resumed, even after a restart. It keeps its replicas and votes, and still accepts requests. `GET /admin/v1/cluster`
    /// shows when it leads no groups any more. Changes nothing if the node is already drained.
    PUT "/cluster/nodes/{node}/drain" as drain
    DrainNode(node: u64) -> Drained [404, 409: "No other node could lead one of the groups, or the node was removed"]

    /// Lets a drained node lead groups again.
    DELETE "/cluster/nodes/{node}/drain" as resume
    ResumeNode(node: u64) -> Drained [404, 409: "The node was removed"]

    /// Returns the version of this node, its settings without secrets, and its latest log lines. For `quorate debug bundle`.
    GET "/diagnostics" as show_diagnostics
    ShowDiagnostics() -> NodeDiagnostics []

    /// Shows what the last restore or recovery has undone, and whether the cluster is still in maintenance mode. `POST /admin/v1/retention/resume`
    /// releases it.
    GET "/restore" as restore_status
    ShowRestore() -> RestoreStatus [404: "The cluster was not restored or recovered"]

    /// Lists all that is left to do after a restore or a recovery, in a safe order. An owner gets the tasks of their processes.
    GET "/restore/checklist" as restore_checklist
    ShowRestoreChecklist() -> RestoreChecklist []

    /// Keeps messages and times of schedules from happening a second time after the release.
    POST "/restore/skip" as skip_repeats
    SkipRepeats() body(SkipRequest) -> RestoreStatus [409: "The cluster is not in maintenance mode", 422]

    /// Ends maintenance mode although the old one has run after the restore, or the store that the restore has read is gone. The old
    /// cluster's later writes are lost.
    POST "/restore/take-over" as take_over
    TakeOver() -> DeletionStatus [
        409: "The cluster is not in maintenance mode, the old one still answers, or a store fails",
    ]

    /// Ends maintenance mode although the address of the old cluster gives no clear answer.
    POST "/restore/release" as release_replacing
    ReleaseReplacing() body(ReleaseRequest) -> DeletionStatus [
        409: "The cluster is not in maintenance mode, the old one has run, or a store fails",
        422,
    ]

    /// At a replaced cluster: undoes the takeover by a restored cluster that has not acted yet.
    POST "/cluster/reclaim" as reclaim
    ReclaimStores() body(ReclaimRequest) -> Reclaimed [
        404: "The cluster is a copy",
        409: "The cluster is not replaced, or its successor has acted",
        422,
    ]
}

routes! {
    tag "backup"

    /// Shows how far the cluster is backed up. Any node can answer.
    GET "/backup" as backup_status
    ShowBackup() -> BackupStatus [404: "The cluster has no backup: set backup.url"]

    /// Asks all nodes to back up their groups now, without waiting for `backup.interval_s`.
    POST "/backup" as request
    RequestBackup() -> BackupRequested [404: "The cluster has no backup: set backup.url", 422]

    /// Lets the cluster go on without a store that fails or was emptied. Calls can then be executed twice. The audit log has the decision.
    POST "/backup/waive" as waive_store
    WaiveStore() body(WaiveRequest) -> StoreWaiver [
        404: "The cluster does not need this store",
        409: "It is backup.url, and works",
        422,
    ]

    /// Copies intent records from an earlier store to `backup.url`, for about five seconds. Repeat it until `next` is `null`.
    POST "/backup/move" as move_store
    MoveStore() body(MoveRequest) -> MovedIntentRecords [
        404: "The cluster is a copy",
        409: "A node still uses that store, or the cluster is blocked",
        422,
    ]
}

routes! {
    tag "keys"

    /// Lists the signing keys, without their secrets.
    GET "/keys" as list_keys
    ListKeys() -> SigningKeys []

    /// Adds a key, which signs from now on, and receipts after ten minutes. The others still verify.
    POST "/keys" as rotate
    RotateKey() -> SigningKey []

    /// Withdraws a key. All tokens and URLs that it has signed are refused from now on.
    DELETE "/keys/{key}" as withdraw
    WithdrawKey(key: u32) -> SigningKeys [404, 409: "The key signs new tokens"]
}

routes! {
    tag "test"

    /// Advances the test clock and fires the timers that become due. Requires `quorate dev --test-clock`.
    POST "/test/clock" as advance
    AdvanceClock() body(AdvanceClockRequest) -> TestClock [404: "The server has no test clock", 422]
}
