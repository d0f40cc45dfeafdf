//! An operator who replaces machines by the guide. Each step follows as soon as the cluster says that it is safe.

use futures_util::future::join_all;
use quorate_cluster::cluster::topology::Topology;
use quorate_model::admin::GateQuery;

use super::Fault;
use super::operations::{PATIENCE, REPLACING};
use super::volumes::replace;
use crate::clients::owner::operate;
use crate::dice::dice;
use crate::invariants::{advice, liveness};
use crate::machine::Machine;
use crate::ports::disk::Disk;
use crate::report;
use crate::world::{within, world};

/// A message with these words tells the operator to delete the node's data.
const DELETE_ADVICE: &str = "empty data folder";

/// What the operator watches, to know when a removed node can be stopped.
#[derive(Clone, Copy)]
enum Signal {
    Status,
    Messages,
    Gate,
}

impl Fault {
    /// Empties the data folder of one node after another, like a rolling update of pods without volumes.
    pub(super) async fn wipe_in_turn(&mut self) -> Option<()> {
        let setup = &world().setup;
        let _replacing = REPLACING.try_lock().ok().filter(|_| setup.founders >= 3 && setup.replication_factor >= 3)?;
        within(PATIENCE, liveness::is_healthy).await.ok()?;
        let mut machines = world().machines.get();
        machines.rotate_left(self.dice.of(&[0, 1, 2]));
        let (mut because, asks_gate) = ("the status has no problem".to_owned(), self.dice.percent(30));
        for machine in machines.into_iter().take(self.dice.of(&[2, 2, 3])) {
            if asks_gate {
                because = liveness::watch(async || can_stop(node_of(machine)?).await).await;
            }
            replace(machine, &because);
            if !asks_gate {
                liveness::watch(async || is_ready(machine).await).await;
                because = format!("m{} is ready", machine.number);
            }
        }
        liveness::wait_until_healthy().await;
        Some(())
    }

    /// Adds up to three machines, and removes as many old ones, singly or at once. The old ones never come back.
    pub(super) async fn replace_machines(&mut self) -> Option<()> {
        let _replacing = REPLACING.try_lock().ok().filter(|_| world().setup.founders > 0)?;
        within(PATIENCE, liveness::is_healthy).await.ok()?;
        let old: Vec<_> = world().machines.get().into_iter().take(self.dice.of(&[1, 2, 3, 3, 3])).collect();
        let new: Vec<_> = old.iter().map(|_| Machine::boot(Disk::default())).collect();
        world().machines.with(|machines| machines.extend(&new));
        for machine in &old {
            machine.is_retiring.set(true);
        }
        for machine in &new {
            liveness::watch(async || is_ready(machine).await).await;
        }
        let signal = self.dice.of(&[Signal::Status, Signal::Messages, Signal::Gate]);
        for together in old.chunks(self.dice.of(&[1, old.len()])) {
            join_all(together.iter().map(|machine| retire(machine, signal))).await;
        }
        update_join_list(&old, &new);
        Some(())
    }
}

/// A node that joins again has no number for a moment.
fn node_of(machine: &Machine) -> Result<u64, String> {
    machine.disk.node().ok_or_else(|| format!("m{} is no member", machine.number))
}

/// `quorate cluster wait --can-stop`, at any node.
async fn can_stop(node: u64) -> Result<String, String> {
    advice::ask_gate(GateQuery { can_stop: Some(node.to_string()), ..GateQuery::default() }).await
}

async fn is_ready(machine: &Machine) -> Result<(), String> {
    let node = machine.node().ok_or_else(|| format!("m{} does not run", machine.number))?;
    let problems = node.ask(|node| (node.readiness)()).await?;
    problems.blocking.first().map_or(Ok(()), |why| Err(format!("m{} is not ready: {why}", machine.number)))
}

async fn retire(machine: &'static Machine, signal: Signal) {
    let node = liveness::watch(async || node_of(machine)).await;
    liveness::watch(async || remove(node).await).await;
    let because = liveness::watch(async || match signal {
        Signal::Status => is_unlisted(node).await,
        Signal::Messages => advises_deletion(machine).await,
        Signal::Gate => can_stop(node).await,
    })
    .await;
    report::note(format_args!("the operator gives up m{}, because {because}", machine.number));
    advice::check_is_unneeded(machine, &because);
    std::mem::forget(machine.crash());
    world().machines.with(|machines| machines.retain(|other| other.number != machine.number));
}

/// The cluster may have removed the node by itself.
pub(super) async fn remove(node: u64) -> Result<(), String> {
    let mut topologies = world().nodes().into_iter().filter_map(|other| Topology::read_local(&other.groups));
    if topologies.any(|topology| topology.is_removed(node)) {
        return Ok(());
    }
    let is_final = dice().percent(30);
    operate(move |operations, operator, id| async move {
        if is_final {
            operations.remove_node_finally(&operator, id, node).await.map(drop)
        } else {
            operations.remove_node(&operator, id, node).await.map(drop)
        }
    })
    .await
}

/// Asks any node that a load balancer would choose.
async fn is_unlisted(node: u64) -> Result<String, String> {
    let asked = dice().any(&world().nodes()).ok_or("no node runs")?;
    is_ready(asked.machine).await?;
    let status = asked.ask(|node| (node.operations.status)()).await?;
    match status.nodes.iter().find(|listed| listed.node == node) {
        Some(listed) => Err(format!("the status still has {listed:?}")),
        None => Ok(format!("the status of m{} does not show it", asked.machine.number)),
    }
}

async fn advises_deletion(machine: &Machine) -> Result<String, String> {
    let node = machine.node().ok_or_else(|| format!("m{} does not run", machine.number))?;
    let problems = node.ask(|node| (node.readiness)()).await?;
    let advice = problems.blocking.iter().chain(&problems.warnings).find(|why| why.contains(DELETE_ADVICE));
    advice.map(|why| format!("it says {why:?}")).ok_or_else(|| format!("m{} says {problems:?}", machine.number))
}

/// Puts the new machines into the settings, and restarts those that still look for the old ones.
fn update_join_list(old: &[&Machine], new: &[&Machine]) {
    world().join_list.with(|list| {
        for number in list {
            *number = old.iter().position(|old| old.number == *number).map_or(*number, |at| new[at].number);
        }
    });
    for machine in world().machines.get().into_iter().filter(|machine| machine.node().is_none()) {
        machine.crash();
    }
}
