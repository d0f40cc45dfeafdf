//! Reads the answers of `/admin/v1/cluster` and `/admin/v1/cluster/plan`.

use serde_json::Value;

/// Whether the cluster has this number of nodes, and all replicas are in the right place.
pub fn is_settled(status: &Value, plan: &Value, nodes: usize) -> bool {
    [status, plan].iter().all(|answer| list(&answer["nodes"]).len() == nodes)
        && plan["next"]["kind"] == "nothing"
        && list(&status["groups"]).iter().all(|group| group["voters"] == group["plannedVoters"])
}

pub fn list(value: &Value) -> &[Value] {
    value.as_array().map_or_default(Vec::as_slice)
}
