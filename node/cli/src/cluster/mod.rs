//! The subcommands of `quorate cluster` that only ask a running server, and `quorate ready` and `quorate keys`.

mod finish_restore;
pub(crate) mod keys;
pub(crate) mod ready;
pub mod stores;
pub mod undone;
mod wait;

use std::fmt::Write as _;
use std::io::IsTerminal as _;
use std::time::{Duration, Instant};

use anyhow::ensure;
use clap::Subcommand;
use futures_util::future::LocalBoxFuture;
use quorate_model::admin::{
    AddShardsRequest, ClusterPlan, ClusterStatus, Drained, FeatureLevelStatus, JoinToken, JoinTokenRequest,
    RemoveQuery, Removed, ReplicaStatus, ShardCount, ShardPlan,
};
use quorate_model::routes;
use quorate_service::operations::{Operations, who};

use self::finish_restore::FinishRestore;
use self::wait::Wait;
use crate::client::{Client, Connection, point_to_checklist};
use crate::output::suggestion::suggest;

const STATUS_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Subcommand)]
pub enum ClusterCommand {
    /// Show all nodes and Raft groups. Exits with status 1 if a group has no leader, or a replica has stopped or differs
    #[command(after_help = who(Operations::cluster_status))]
    Status,
    /// Show on which nodes the replicas of the shards belong, and the next move with its reason
    #[command(after_help = who(Operations::cluster_plan))]
    Plan,
    /// Create a token with which new nodes can join. Put it in the file that `cluster.join_token_file` names
    #[command(after_help = who(Operations::create_join_token))]
    JoinToken {
        /// How long the token is valid: a number and m, h or d; at most 30d
        #[arg(long, value_name = "SPAN", default_value = "1h")]
        ttl: String,
    },
    /// Add shards. New runs are distributed over all shards, existing runs stay. Shards cannot be removed
    #[command(after_help = who(Operations::add_shards))]
    AddShards {
        /// Number of shards to add
        #[arg(value_parser = clap::value_parser!(u16).range(1..=64))]
        number: u16,
    },
    #[command(after_help = who(Operations::cluster_gate))]
    Wait(Wait),
    #[command(after_help = who(Operations::restore_checklist))]
    FinishRestore(FinishRestore),
    /// Show what the last restore or recovery has undone, and what would be duplicated when maintenance mode ends
    #[command(after_help = who(Operations::restore_status))]
    Undone,
    /// In maintenance mode, keep messages and times of schedules from happening a second time
    #[command(after_help = who(Operations::skip_repeats))]
    Skip {
        /// Numbers from the list of `quorate cluster undone`
        #[arg(value_name = "ITEM", required_unless_present = "all")]
        items: Vec<u32>,
        /// Skip all that would be duplicated when maintenance mode ends
        #[arg(long, conflicts_with = "items")]
        all: bool,
    },
    /// End the maintenance mode of a restored or recovered cluster. It takes over its stores, unless the old cluster has run after the restore
    #[command(after_help = who(Operations::resume_deletion))]
    Release {
        /// Do not ask
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        consent: undone::Consent,
    },
    /// At a cluster that was replaced by mistake: undo the takeover, unless the restored cluster has executed a call or has run for an hour
    #[command(after_help = who(Operations::reclaim))]
    Reclaim {
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// Drain a node before maintenance: other nodes lead its groups until it is resumed, even after a restart
    #[command(after_help = who(Operations::drain_node))]
    Drain {
        /// Number of the node
        node: u64,
        /// How long to wait until the node leads no groups. 0: do not wait
        #[arg(long, value_name = "SECONDS", default_value_t = 30)]
        wait: u64,
    },
    /// Let a drained node lead groups again
    #[command(after_help = who(Operations::resume_node))]
    Resume {
        /// Number of the node
        node: u64,
    },
    /// Remove a node from the cluster. It cannot return with its data folder
    #[command(after_help = who(Operations::remove_node))]
    Remove {
        /// Number of the node
        node: u64,
        /// Do not ask before only one node is left
        #[arg(long)]
        yes: bool,
        /// Keep the node out even if it has the setting cluster.rejoin. It may have been removed already
        #[arg(long = "final")]
        is_final: bool,
    },
}

impl ClusterCommand {
    /// Returns a boxed future for the same reason as [`crate::ClientCommand::run`].
    pub fn run(self, connection: &Connection) -> LocalBoxFuture<'_, anyhow::Result<()>> {
        Box::pin(self.dispatch(connection))
    }

    async fn dispatch(self, connection: &Connection) -> anyhow::Result<()> {
        let client = || connection.open();
        match self {
            Self::Status => status(&client()?).await,
            Self::FinishRestore(finish) => Box::pin(finish.run(client()?)).await,
            Self::Undone => undone::show(&client()?).await,
            Self::Skip { items, .. } => {
                let client = client()?;
                undone::skip(&client, items).await.map(|()| point_to_checklist(&client))
            }
            Self::Release { yes, consent } => {
                let client = client()?;
                undone::release(&client, yes, &consent).await.map(|()| point_to_checklist(&client))
            }
            Self::Reclaim { yes } => self::stores::reclaim(&client()?, yes).await,
            Self::Wait(wait) => wait.run(connection).await,
            Self::Plan => client()?.run(routes::ShowClusterPlan {}, |plan| println!("{}", plan_text(plan))).await,
            Self::JoinToken { ttl } => {
                let body = JoinTokenRequest { ttl: Some(ttl) };
                let print_token = |token: &JoinToken| println!("{}", token.token);
                client()?.run(routes::CreateJoinToken { body }, print_token).await
            }
            Self::AddShards { number } => {
                let print_count = |now: &ShardCount| {
                    println!("The cluster now has {} shards. To see them: {}", now.shards, suggest("cluster status"));
                };
                client()?.run(routes::AddShards { body: AddShardsRequest { add: number } }, print_count).await
            }
            Self::Drain { node, wait } => drain(&client()?, node, Duration::from_secs(wait)).await,
            Self::Resume { node } => {
                let print_result = |_: &Drained| println!("Node {node} can lead groups again.");
                client()?.run(routes::ResumeNode { node }, print_result).await
            }
            Self::Remove { node, yes, is_final } => remove(&client()?, node, yes, is_final).await,
        }
    }
}

async fn status(client: &Client) -> anyhow::Result<()> {
    let status = client.send(routes::ShowCluster {}).await?;
    client.print(&status, |status| println!("{}", status_text(status)))?;
    let leaderless = status.groups.iter().filter(|group| group.leader.is_none()).count();
    ensure!(leaderless == 0, "{leaderless} groups have no leader");
    let replicas = status.groups.iter().flat_map(|group| &group.replicas);
    let wrong = replicas.filter(|replica| replica.differs || replica.stopped.is_some()).count();
    ensure!(wrong == 0, "{wrong} replicas have stopped or differ");
    Ok(())
}

/// Drains a node, and waits until it leads no groups.
async fn drain(client: &Client, node: u64, wait: Duration) -> anyhow::Result<()> {
    let drained = client.send(routes::DrainNode { node }).await?;
    let start = Instant::now();
    while !wait.is_zero() {
        let status = client.send(routes::ShowCluster {}).await?;
        let Some(status) = status.nodes.iter().find(|status| status.node == node) else { break };
        // An unreachable node leads no groups. It will read in the catalog that it is drained.
        if status.state == "drained" || status.state == "unreachable" {
            break;
        }
        ensure!(start.elapsed() < wait, "{}", timeout_text(node, status.leads));
        tokio::time::sleep(STATUS_INTERVAL).await;
    }
    let resume = suggest(format!("cluster resume {node}"));
    client.print(&drained, |_| println!("Node {node} is drained. To let it lead again: {resume}"))
}

async fn remove(client: &Client, node: u64, yes: bool, is_final: bool) -> anyhow::Result<()> {
    let plan = client.send(routes::ShowClusterPlan {}).await?;
    if !yes {
        confirm_removal(&plan, node)?;
    }
    let status = client.send(routes::ShowCluster {}).await?;
    let remove = routes::RemoveNode { node, query: RemoveQuery { is_final } };
    client.run(remove, |_: &Removed| println!("{}", removed_text(&plan, node))).await?;
    let rejoins = status.nodes.iter().find(|status| status.node == node).and_then(|status| status.rejoins);
    if !is_final && rejoins != Some(false) {
        let has = if rejoins.is_some() { "has" } else { "may have" };
        let advice = suggest(format!("cluster remove {node} --final"));
        eprintln!(
            "warning: node {node} {has} the setting cluster.rejoin, with which it joins again under a new number once its replicas have \
             moved. To keep it out: {advice}"
        );
    }
    Ok(())
}

/// Asks before a removal that leaves only one node.
fn confirm_removal(plan: &ClusterPlan, node: u64) -> anyhow::Result<()> {
    let [first, second] = plan.nodes.as_slice() else { return Ok(()) };
    if first.node != node && second.node != node {
        return Ok(());
    }
    let warning = format!("Without node {node}, only one node is left, and no other has a copy of its data");
    ensure!(std::io::stdin().is_terminal(), "{warning}; to remove it anyway, add --yes");
    eprintln!("{warning}. To remove it, type yes:");
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    ensure!(answer.trim() == "yes", "nothing was removed");
    Ok(())
}

/// `plan`: the one before the removal.
fn removed_text(plan: &ClusterPlan, node: u64) -> String {
    let is_stuck = |shard: &&ShardPlan| shard.voters.is_none() && shard.planned.contains(&node);
    let stuck: Vec<_> = plan.shards.iter().filter(is_stuck).map(|shard| shard.shard.to_string()).collect();
    if stuck.is_empty() {
        return format!(
            "Other nodes are taking over the replicas of node {node}. Keep it running until this returns: {}",
            suggest(format!("cluster wait --can-stop {node}"))
        );
    }
    format!(
        "Node {node} was removed, but these shards have no leader and cannot replace its replicas: {}. Keep its data folder, and see quorate cluster status.",
        stuck.join(", ")
    )
}

fn timeout_text(node: u64, leads: usize) -> String {
    match leads {
        0 => format!("node {node} has not noticed yet that it is drained"),
        groups => format!(
            "node {node} is drained but still leads {groups} groups, because no other node can take them over now; see quorate \
             cluster status"
        ),
    }
}

fn plan_text(plan: &ClusterPlan) -> String {
    let list = |nodes: &[u64]| nodes.iter().map(u64::to_string).collect::<Vec<_>>().join(" ");
    let mut text = plan.next.text();
    // Writing to a string cannot fail.
    let _ = write!(text, ": {}.\n\nNODE   ZONE             REPLICAS", plan.next.why);
    for node in &plan.nodes {
        let zone = node.zone.as_deref().unwrap_or("-");
        let reached = if node.reached { "" } else { "  (unreachable)" };
        let drained = if node.drained { "  (drained)" } else { "" };
        let _ = write!(text, "\n{:<6} {zone:<16} {:>8}{reached}{drained}", node.node, node.replicas);
    }
    text.push_str("\n\nSHARD  PLANNED NODES    VOTERS");
    for shard in &plan.shards {
        let voters = shard.voters.as_deref().map_or("no leader".to_owned(), list);
        let _ = write!(text, "\n{:<6} {:<16} {voters}", shard.shard, list(&shard.planned));
    }
    text
}

/// Describes the next level, too, if a node supports one.
fn feature_level_text(status: &FeatureLevelStatus) -> String {
    let (level, nodes) = (status.level, status.held_back_by.iter().map(u64::to_string).collect::<Vec<_>>().join(", "));
    match (status.next, &status.next_from) {
        (None, _) => format!("Feature level {level}."),
        (Some(next), Some(from)) => format!(
            "Feature level {level}. Level {next} is used from {from} on; until then, you can go back to the previous release."
        ),
        (Some(next), None) => format!(
            "Feature level {level}. Level {next} is used after these nodes have the new release, too, and answer: {nodes}."
        ),
    }
}

fn status_text(status: &ClusterStatus) -> String {
    let mut text =
        "NODE   STATE         LEADS     CLOCK  DISK FREE    FLUSH  VERSION          ZONE         ADDRESS\n".to_owned();
    let mut levels = status.nodes.iter().map(|node| &node.feature_levels).filter(|levels| !levels.is_empty());
    let first = levels.next();
    let same_levels = levels.all(|levels| Some(levels) == first);
    for node in &status.nodes {
        let levels = match node.feature_levels.as_slice() {
            [oldest, .., newest] if !same_levels => format!("  (feature levels {oldest} to {newest})"),
            [only] if !same_levels => format!("  (feature level {only})"),
            _ => String::new(),
        };
        let clock = node.clock_ahead_ms.map_or("-".to_owned(), |ms| format!("{ms:+} ms"));
        let free = node.disk_free_bytes.map_or("-".to_owned(), |bytes| format!("{} MiB", bytes >> 20));
        let flush = node.flush_us.map_or("-".to_owned(), |us| format!("{}.{} ms", us / 1000, us % 1000 / 100));
        let address = node.address.as_deref().unwrap_or("(this server)");
        // Other reasons are problems.
        let reason = node.reason.as_ref().filter(|_| node.drained_since.is_some());
        let reason = reason.map_or(String::new(), |reason| format!("  {reason}"));
        let zone = node.zone.as_deref().unwrap_or("-");
        let version = node.version_text().unwrap_or_else(|| "-".to_owned());
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "{:<6} {:<12} {:>6} {clock:>9} {free:>10} {flush:>8}  {version:<16} {zone:<12} {address}{levels}{reason}",
            node.node,
            if node.removed { "leaving" } else { &node.state },
            node.leads
        );
    }
    if let Some(feature_level) = &status.feature_level {
        let _ = writeln!(text, "\n{}", feature_level_text(feature_level));
    }
    if status.copy {
        text.push_str("This cluster is a copy. It writes to no store, and workers and gateways need --allow-copy.\n");
    }
    if let Some(ids) = &status.request_id_move {
        let (shards, done, old) = (ids.shards, ids.old_shards_done, ids.old_shards);
        let _ =
            writeln!(text, "Request ids are being spread over {shards} shards: {done} of {old} old shards are done.");
    }
    text.push_str("\nGROUP    LEADER   TERM       LAST  REPLICAS (node: log entries behind; *: no vote)");
    for group in &status.groups {
        let leader = group.leader.map_or("none".to_owned(), |leader| leader.to_string());
        let replica = |replica: &ReplicaStatus| {
            let mark = if group.voters.contains(&replica.node) { "" } else { "*" };
            let error = match (&replica.stopped, replica.differs) {
                (Some(_), _) => " STOPPED",
                (None, true) => " DIFFERS",
                (None, false) => "",
            };
            format!("{}{mark}: {}{error}", replica.node, replica.behind)
        };
        let replicas = group.replicas.iter().map(replica).collect::<Vec<_>>().join(", ");
        let _ = write!(text, "\n{:<8} {leader:>6} {:>6} {:>10}  {replicas}", group.group, group.term, group.last);
    }
    let copies = status.groups.iter().flat_map(|group| group.copies.iter().map(move |copy| (group, copy)));
    for (index, (group, copy)) in copies.enumerate() {
        let heading = if index == 0 { "\n\nCOPY OF  TO NODE  SECONDS  COPIED" } else { "" };
        let _ = write!(
            text,
            "{heading}\n{:<8} {:>7} {:>8}  {}",
            group.group,
            copy.node,
            copy.seconds,
            copy.progress_text()
        );
    }
    if !status.waiting.is_empty() {
        let _ = write!(text, "\n\nWRITES THAT WAIT\n{}", status.waiting.join("\n"));
    }
    if !status.problems.is_empty() {
        let _ = write!(text, "\n\nPROBLEMS\n{}", status.problems.join("\n"));
    }
    text
}
