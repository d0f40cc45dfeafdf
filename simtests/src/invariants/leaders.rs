//! A node that is drained or lacks space gives up its groups, and leaves the next election to others.

use std::time::Duration;

use crate::machine::RunningNode;
use crate::world::{elapsed, sleep_ms};

/// Shorter than a drained node waits for another leader.
pub const WATCH: Duration = Duration::from_millis(2500);

pub async fn check_hands_over(node: &RunningNode) {
    eventually!(async || leads_nothing(node));
    // A transfer to this node may have begun before the others knew.
    sleep_ms(1000).await;
    eventually!(async || leads_nothing(node));
    check_leads_nothing(node).await;
}

pub async fn check_leads_nothing(node: &RunningNode) {
    let end = elapsed() + WATCH;
    while elapsed() < end {
        leads_nothing(node).unwrap_or_else(|why| violated!("{why}"));
        sleep_ms(20).await;
    }
}

fn leads_nothing(node: &RunningNode) -> Result<(), String> {
    match node.groups.stats().iter().find(|replica| replica.leads) {
        Some(replica) => Err(format!("m{} is unfit, but leads {:?}", node.machine.number, replica.group)),
        None => Ok(()),
    }
}
