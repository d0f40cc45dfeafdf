//! The public addresses of clusters. A restored cluster asks there whether the old one runs.

use quorate_env::other_cluster::ProbeResult;

use crate::dice::dice;
use crate::machine::Machine;
use crate::world::{sleep_ms, world};

const SILENCE_MS: u64 = 3000;

pub fn public_url(site: usize) -> String {
    if site == 0 { "https://quorate.test".to_owned() } else { format!("https://quorate-{site}.test") }
}

/// A site that is cut off is silent, whether its nodes run or not.
pub async fn ask_cluster(url: String) -> ProbeResult {
    let mut machines = Machine::all();
    machines.retain(|machine| public_url(machine.site.get()) == url);
    let cut_off = world().services.cut_off.get();
    if machines.iter().any(|machine| cut_off.contains(&machine.number)) {
        sleep_ms(SILENCE_MS).await;
        return ProbeResult::Unknown("no answer".to_owned());
    }
    sleep_ms(dice().between(1, 10)).await;
    machines
        .into_iter()
        .find_map(Machine::node)
        .map_or(ProbeResult::Nobody, |node| ProbeResult::Cluster(node.cluster_id))
}
