//! Queues stay bounded during faults, and drain afterwards.

use madsim::runtime::Handle;

use crate::world::{sleep_ms, world};

/// For each machine. Every waiting request has a task.
const TASKS_MAX: usize = 1000;
/// In a quiet cluster: metrics with their largest values. Heartbeats and subscriptions always have some requests on their way.
const QUIET: [(&str, u64); 4] =
    [("peer_waiting_requests{", 16), ("peer_waiting_bytes{", 4096), ("outbox_rows{", 0), ("limit_used{", 0)];

/// Never returns.
pub async fn watch() {
    loop {
        sleep_ms(2000).await;
        let (metrics, machines) = (Handle::current().metrics(), world().machines.get().len());
        require!(
            metrics.num_tasks() <= TASKS_MAX * machines,
            "too many tasks: {}",
            metrics.num_tasks_by_node_by_spawn()
        );
    }
}

pub async fn check_drained() {
    eventually!(async || world().nodes().iter().try_for_each(|node| {
        let is_over = |line: &&str| {
            QUIET.iter().any(|(name, max)| {
                line.starts_with(name) && line.rsplit(' ').next().and_then(|value| value.parse().ok()) > Some(*max)
            })
        };
        if let Some(line) = node.metrics.scrape().lines().find(is_over) {
            return Err(format!("m{}: {line}", node.machine.number));
        }
        let long = node
            .groups
            .stats()
            .into_iter()
            .find(|replica| replica.last > replica.purged + 6 * world().setup.snapshot_entries);
        long.map_or(Ok(()), |replica| Err(format!("m{} does not purge its log: {replica:?}", node.machine.number)))
    }));
}
