//! Several nodes or a disk fail.

use std::path::Path;
use std::time::Duration;

use quorate_load::cluster::Cluster as _;
use quorate_load::faults::Fault;
use quorate_load::server_process::Signal;
use quorate_load::{Error, command};
use serde_json::Value;

use super::week::{INITIAL_NODES, NODES, Week, list};

/// Twice the time after which a server answers that it does not know the outcome of a write.
pub(crate) const GRACE: Duration = Duration::from_secs(20);

/// Two of four nodes are lost for good. One of the others becomes a new cluster, to which new nodes are added.
pub(crate) async fn recover(week: &mut Week) -> Result<(), Error> {
    // Writes that only lost nodes have would be lost. So the clients pause until every replica has everything.
    week.workload.stop(GRACE, &mut week.report).await?;
    week.wait_until("all replicas have all log entries", |status, _| {
        list(&status["groups"]).iter().all(|group| {
            let members = list(&group["voters"]).len() + list(&group["learners"]).len();
            let complete = list(&group["replicas"]).iter().filter(|replica| replica["behind"] == 0).count();
            !group["leader"].is_null() && complete >= members
        })
    })
    .await?;
    let nodes = week.cluster.started_nodes();
    let [lost @ .., other, own] = nodes.as_slice() else { return Err("this step needs two nodes".into()) };
    for node in lost {
        week.destroy(*node).await?;
    }
    for node in [*other, *own] {
        week.cluster.process(node).terminate().await?;
    }

    let (backup, copy) = (week.data.join("backup"), week.data.join("copy"));
    copy_folder(&week.cluster.nodes[*own].data_folder, &backup)?;
    copy_folder(&week.cluster.nodes[*other].data_folder, &copy)?;
    let settings = week.cluster.nodes[*own].settings_file.to_string_lossy();
    let copy = copy.to_string_lossy();
    let command = ["cluster", "recover", "--config", &settings, "--from", &copy];
    let binary = &week.cluster.cli.binary;
    let plan = command::run(binary, &command)?;
    if !plan.contains("Nothing was changed") || plan.contains("LOST") {
        return Err(format!("the remaining nodes should have all shards: {plan}").into());
    }
    println!("  quorate {} --accept-data-loss", command.join(" "));
    command::run(binary, &[&command[..], &["--accept-data-loss"]].concat())?;
    std::fs::remove_dir_all(backup)?;
    std::fs::remove_dir_all(&*copy)?;

    week.cluster.process(*own).start()?;
    week.cluster.wait_until_ready().await?;
    week.workload.start();
    // The data folder of the other node must never be used again.
    week.destroy(*other).await?;
    week.add_nodes(lost).await?;
    week.wait_until_settled(INITIAL_NODES).await
}

fn copy_folder(from: &Path, to: &Path) -> Result<(), Error> {
    println!("  cp -r {} {}", from.display(), to.display());
    command::run("cp", &[Path::new("-r"), from, to]).map(drop)
}

/// Most replicas of a shard stop. Other shards go on.
pub(crate) async fn lose_a_majority(week: &mut Week) -> Result<(), Error> {
    let nodes = week.cluster.started_nodes();
    let plan = week.cluster.plan(nodes[0]).await?;
    let voters = list(&plan["shards"][0]["voters"]);
    let mut lost = Vec::new();
    for node in nodes {
        if lost.len() < 2 && voters.contains(&week.number(node).await?.into()) {
            lost.push(node);
        }
    }
    for node in &lost {
        week.cluster.process(*node).kill().await?;
    }
    let is_reported = |status: &Value, _: &Value| {
        list(&status["problems"]).iter().any(|p| p.as_str().is_some_and(|p| p.contains("no majority of shard 0")))
    };
    week.wait_until("the cluster status names the lost majority of shard 0", is_reported).await?;
    for node in &lost {
        week.cluster.process(*node).start()?;
    }
    week.cluster.wait_until_ready().await?;
    week.wait_until_settled(NODES).await
}

pub(crate) async fn fill_a_disk(week: &mut Week) -> Result<(), Error> {
    println!("  {}", Fault::FullDisk.inject(&mut week.cluster).await?);
    week.cluster.wait_until_ready().await
}

/// All nodes lose their power at once.
pub(crate) async fn cut_power(week: &mut Week) -> Result<(), Error> {
    let nodes = week.cluster.started_nodes();
    for node in &nodes {
        week.cluster.process(*node).signal(Signal::KILL)?;
    }
    for node in &nodes {
        let process = week.cluster.process(*node);
        process.kill().await?;
        process.start()?;
    }
    week.cluster.wait_until_ready().await?;
    week.wait_until_settled(nodes.len()).await
}
