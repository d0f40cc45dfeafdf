//! A healthy cluster finishes its moves: it knows all zones, nodes delete the replicas that have left them, and the leaders are spread evenly.

use std::collections::BTreeMap;

use quorate_cluster::cluster::topology::Topology;
use quorate_env::engine::Table;
use quorate_env::engine::keys::{generations, log_range};
use quorate_env::volume::Store;

use super::raft;
use crate::world::world;

/// With slower flushes, a node can count as slow for ever, and then leads nothing.
const FLUSH_MS_MAX: u64 = 250;

pub async fn check() {
    eventually!(async || knows_zones().and_then(|()| has_no_leftovers()).and_then(|()| has_even_leaders()));
}

fn knows_zones() -> Result<(), String> {
    for node in world().nodes().into_iter().filter(|_| world().setup.founders > 0) {
        let (zones, own) = (Topology::read_local(&node.groups).ok_or("no catalog")?.zones(), node.machine.zone());
        if zones.get(&node.groups.node()).is_some_and(|zone| zone.as_ref() != Some(&own)) {
            return Err(format!("m{} is in {own}, but the catalog has {zones:?}", node.machine.number));
        }
    }
    Ok(())
}

fn has_no_leftovers() -> Result<(), String> {
    for node in world().nodes() {
        let (number, engine) = (node.groups.node(), node.machine.disk.engine(Store::Current));
        for (group, _) in raft::members().into_iter().filter(|(_, members)| !members.nodes.contains(&number)) {
            for (table, keys) in [(Table::Log, log_range(group, 0, None)), (Table::State, generations(group, 0, None))]
            {
                if engine.scan(table, keys, false, 1).is_ok_and(|rows| !rows.is_empty()) {
                    return Err(format!("node {number} is no member of {group:?}, but keeps its {table:?}"));
                }
            }
        }
    }
    Ok(())
}

/// No leader leads two groups more than another voter of its group.
fn has_even_leaders() -> Result<(), String> {
    let mut led = BTreeMap::new();
    for node in world().nodes().into_iter().filter(|_| world().setup.flush_ms < FLUSH_MS_MAX) {
        led.insert(
            node.groups.node(),
            node.groups.stats().into_iter().filter(|replica| replica.leads).collect::<Vec<_>>(),
        );
    }
    for (node, groups) in &led {
        let mut voters = groups.iter().flat_map(|group| &group.voters);
        if let Some(idle) = voters.find(|voter| led.get(voter).is_some_and(|own| own.len() + 2 <= groups.len())) {
            return Err(format!("node {node} leads {} groups, and node {idle} only {}", groups.len(), led[idle].len()));
        }
    }
    Ok(())
}
