//! Answers whether the cluster has settled, or whether nodes can be stopped.

use std::sync::Arc;

use quorate_cluster::cluster::placement::NodeSet;
use quorate_cluster::cluster::survey::ClusterSurvey;
use quorate_model::admin::{Gate, GateQuery};
use quorate_proto::Code;
use quorate_raft::raft::RaftGroups;

use super::blockers;
use crate::operations::{CheckGate, OperationError};

const REASONS_MAX: usize = 20;
const RESTART_WARNING: &str = "a node that starts without its store must learn from a running node that the cluster may act. So restart \
    one node at a time, or schedules, messages and all steps with writing tools wait, too";

pub(super) fn gate(groups: Arc<RaftGroups>, is_cluster: bool) -> CheckGate {
    Arc::new(move |query| {
        let groups = Arc::clone(&groups);
        Box::pin(async move {
            let (nodes, stopped) = (query.nodes.map(usize::from), stopped_nodes(&query)?);
            // First, since the answer about stopping nodes must be as fresh as possible.
            let blocked = blockers::of_cluster(&groups).await;
            let stops = stopped.is_some();
            let mut waiting_for = if is_cluster {
                check_cluster(&groups, nodes, stopped).await?
            } else {
                check_single_node(&groups, nodes, stops).await?
            };
            let mut warnings = Vec::new();
            for blocked in &blocked {
                // A restart can be the repair, so a blocker never forbids it.
                let must_end = blocked.blocker.reason.unreconciles() && !stops;
                if must_end { &mut waiting_for } else { &mut warnings }.push(blocked.text());
            }
            if stops && blocked.iter().any(|blocked| blocked.blocker.reason.unreconciles()) {
                warnings.push(RESTART_WARNING.to_owned());
            }
            waiting_for.truncate(REASONS_MAX);
            Ok(Gate { open: waiting_for.is_empty(), waiting_for, warnings })
        })
    })
}

fn stopped_nodes(query: &GateQuery) -> Result<Option<NodeSet>, OperationError> {
    let parse = |list: &str| list.split(',').map(|node| node.trim().parse()).collect::<Result<NodeSet, _>>();
    let nodes = query.can_stop.as_deref().map(parse).transpose();
    nodes.map_err(|_| OperationError::new(Code::Invalid, "canStop: must be numbers of nodes, such as 3 or 1,2"))
}

async fn check_cluster(
    groups: &RaftGroups,
    nodes: Option<usize>,
    stopped: Option<NodeSet>,
) -> Result<Vec<String>, OperationError> {
    if groups.is_refused() {
        let message =
            format!("Node {} was removed, so it knows nothing about the cluster. Ask another node.", groups.node());
        return Err(OperationError::new(Code::Conflict, message));
    }
    let survey = match ClusterSurvey::collect(groups).await {
        Ok(survey) if survey.topology.nodes.is_empty() => return Ok(vec!["the cluster is still starting".to_owned()]),
        Ok(survey) => survey,
        Err(unavailable) => return Ok(vec![unavailable.0]),
    };
    let is_known = |node: &u64| survey.topology.nodes.iter().any(|(number, _)| number == node);
    if let Some(node) = stopped.iter().flatten().find(|node| !is_known(node)) {
        let message = format!("There is no node {node}. See quorate cluster status.");
        return Err(OperationError::new(Code::NotFound, message));
    }
    let rule = move |survey: &ClusterSurvey| {
        let mut why = stopped.as_ref().map_or_default(|stopped| survey.why_unstoppable(stopped));
        if stopped.is_none() || nodes.is_some() {
            why.extend(survey.why_unreconciled(nodes));
        }
        why
    };
    Ok(survey.check(groups, rule).await)
}

async fn check_single_node(
    groups: &RaftGroups,
    nodes: Option<usize>,
    stops: bool,
) -> Result<Vec<String>, OperationError> {
    if stops || nodes.is_some_and(|nodes| nodes != 1) {
        let message = "This server is a single node, not a cluster. It has the only copy of its data.";
        return Err(OperationError::new(Code::Conflict, message));
    }
    Ok(groups.problems().await.blocking)
}
