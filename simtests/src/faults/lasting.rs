//! Faults that stay while the cluster must serve, as in the liveness mode of `TigerBeetle`'s simulator.
//!
//! The other faults end before liveness is checked, so a cluster that only waits for their end would pass. Here links break and side services
//! fail, but a majority stays connected. For example, node 1 reaches only node 2, which also reaches node 3, and the mail server is silent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::select;
use tokio::time::sleep;

use super::operations::wait_for_redundancy;
use crate::dice::{Dice, dice};
use crate::invariants::{availability, liveness};
use crate::machine::Machine;
use crate::plan::{Setup, Story, plan};
use crate::ports::network::{LinkFaults, Way};
use crate::ports::services::{Outage, Service};
use crate::report;
use crate::world::world;

/// Larger clusters would need much time, and show nothing else.
const NODES_MAX: usize = 5;
/// Until broken streams are noticed, and replaced one hop after another.
const RELAYS_TIME: Duration = Duration::from_secs(10);
/// Until a node notices that its disk hangs, and the others have its groups.
const HANDOVER_TIME: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Breakage {
    Cut,
    OneWay,
    Flaps,
    DropsLargePackets,
}

#[derive(Clone, Copy, Debug)]
enum Sickness {
    Isolated,
    HangingDisk,
}

/// For `--lasting`: a cluster that [`happen`] does not pass over, with only a short time of ordinary work.
pub fn setup(seed: u64) -> Setup {
    const MIXED_SEED_EVERY: u64 = 20;
    let mut dice = Dice(!seed);
    let nodes = dice.of(&[3, 5]);
    let (mixed, _) = plan(seed.wrapping_mul(MIXED_SEED_EVERY) + 5);
    Setup {
        story: Story::Mixed,
        nodes,
        founders: dice.of(&[3, nodes]),
        replication_factor: dice.of(&[3, nodes]),
        flush_ms: dice.of(&[1, 4, 20]),
        latency_ms: dice.of(&[1, 3, 15]),
        aged_snapshot_ms: None,
        agents: 1,
        duration_ms: 3000,
        ..mixed
    }
}

/// Needs a healthy cluster, and leaves one.
pub async fn happen() {
    let (machines, setup) = (world().machines.get(), &world().setup);
    // Slow disks and links cause elections, and then a call can fail without any fault.
    if !(3..=NODES_MAX).contains(&machines.len()) || setup.flush_ms + setup.latency_ms >= 50 {
        return;
    }
    availability::publish_process().await;
    let may_lose_one = setup.remove_after.is_none() && wait_for_redundancy().await.is_some();
    let sick = (may_lose_one && dice().percent(40))
        .then(|| (dice().of(&machines), dice().of(&[Sickness::Isolated, Sickness::HangingDisk])));
    let majority: Vec<_> =
        machines.iter().copied().filter(|it| sick.is_none_or(|(sick, _)| sick.number != it.number)).collect();
    let broken = choose_links(&majority);
    let services = [Service::Evaluator, Service::Mail, Service::Webhook, Service::Store].into_iter();
    let outages =
        services.filter(|_| dice().percent(40)).map(|it| ((it, dice().of(&[Outage::Silent, Outage::Failing])), 1));
    let outages: BTreeMap<_, _> = outages.collect();
    let sickness = sick.map(|(machine, sickness)| (machine.number, sickness));
    report::note(format_args!("LASTING FAULTS {broken:?}, {:?}, {sickness:?}", outages.keys()));

    world().has_had_fault.set(true);
    world().services.outages.set(outages);
    let mut settling = RELAYS_TIME;
    for (&(from, to), breakage) in &broken {
        match breakage {
            Breakage::Cut => [(from, to), (to, from)].into_iter().for_each(|way| change(way, |link| link.cut = 1)),
            Breakage::OneWay | Breakage::Flaps => change((from, to), |link| link.cut = 1),
            Breakage::DropsLargePackets => change((from, to), |link| link.drops_large_packets = 1),
        }
    }
    if let Some((machine, sickness)) = sick {
        sicken(machine, sickness, &majority);
        settling = HANDOVER_TIME;
    }
    let checks = async {
        if let Some((machine, Sickness::HangingDisk)) = sick {
            availability::write_to_each_group_of(machine).await;
        }
        sleep(settling).await;
        availability::check_ready_nodes_serve(&majority).await;
        let cut = broken.iter().filter(|(_, breakage)| matches!(breakage, Breakage::Cut | Breakage::OneWay));
        availability::check_status_names_links(cut.map(|(way, _)| *way), &majority).await;
        if let Some((machine, _)) = sick {
            availability::check_has_stepped_back(machine, &majority).await;
        }
    };
    let flapping = broken.iter().filter(|(_, breakage)| **breakage == Breakage::Flaps).map(|(way, _)| *way).collect();
    select(Box::pin(checks), Box::pin(flap(flapping))).await;

    world().links.faults.set(BTreeMap::new());
    world().services.outages.set(BTreeMap::new());
    for machine in machines {
        machine.disk.faults.with(|disk| disk.hanging = 0);
    }
    report::note(format_args!("the lasting faults have ended"));
    liveness::wait_until_healthy().await;
}

/// Breaks most links outside a random spanning tree.
fn choose_links(machines: &[&Machine]) -> BTreeMap<Way, Breakage> {
    let mut waiting: Vec<_> = machines.iter().map(|machine| machine.number).collect();
    let (mut joined, mut tree, mut broken) = (Vec::new(), BTreeSet::new(), BTreeMap::new());
    while let Some(next) = dice().any(&waiting) {
        waiting.retain(|number| *number != next);
        tree.extend(dice().any(&joined).map(|earlier| (earlier, next)));
        for &earlier in joined.iter().filter(|earlier| !tree.contains(&(**earlier, next)) && dice().percent(80)) {
            let kinds = [Breakage::Cut, Breakage::OneWay, Breakage::Flaps, Breakage::DropsLargePackets];
            broken.insert(dice().of(&[(earlier, next), (next, earlier)]), dice().of(&kinds));
        }
        joined.push(next);
    }
    broken
}

fn sicken(machine: &Machine, sickness: Sickness, others: &[&Machine]) {
    match sickness {
        Sickness::HangingDisk => machine.disk.faults.with(|disk| disk.hanging = 1),
        Sickness::Isolated => {
            for other in others {
                change((machine.number, other.number), |link| link.cut = 1);
                change((other.number, machine.number), |link| link.cut = 1);
            }
        }
    }
}

fn change(way: Way, change: impl FnOnce(&mut LinkFaults)) {
    world().links.faults.with(|links| change(links.entry(way).or_default()));
}

/// Never returns.
async fn flap(ways: Vec<Way>) {
    loop {
        sleep(dice().ms(300, 4000)).await;
        for way in &ways {
            change(*way, |link| link.cut ^= 1);
        }
    }
}
