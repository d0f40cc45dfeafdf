//! The list of all background jobs of a node.

use std::sync::Arc;
use std::time::Duration;

use quorate_cluster::cluster::control::{Control, ControlLoop};
use quorate_env::delivery::{NotificationSender, WebhookSender};
use quorate_env::live::Live;
use quorate_env::task::AbortOnDropHandle;
use tokio_util::sync::CancellationToken;

use crate::api::updates::{changes, waves};
use crate::backup::{Backup, Stores};
use crate::jobs::{
    approvals, deputies, figures, homes, keys, notices, outbox, replicas, retention, rules, schedules, settings,
    timers, webhooks,
};
use crate::runner::{Runner, shard_number};

/// What the jobs need.
pub(super) struct JobDependencies {
    pub(super) control: Control,
    pub(super) retention: retention::Retention,
    pub(super) notices: notices::Context,
    pub(super) notifications: Live<dyn NotificationSender>,
    pub(super) webhooks: Live<dyn WebhookSender>,
    pub(super) outbox_metrics: outbox::OutboxMetrics,
    pub(super) schedule_metrics: schedules::ScheduleMetrics,
    pub(super) definitions: Arc<quorate_statemachine::shard::Definitions>,
    pub(super) counts_runs: bool,
    /// The comparison of settings between nodes. `None` for a single node.
    pub(super) comparison: Option<Arc<settings::SettingsWatch>>,
    pub(super) backup: Option<Backup>,
    pub(super) stores: Arc<Stores>,
}

/// Starts each job in a task of its own. The tasks end after `stop`.
pub(super) fn start(shared: JobDependencies, runner: &Runner, stop: &CancellationToken) -> Vec<AbortOnDropHandle<()>> {
    let shared = Arc::new(shared);
    // A line creates a job for a group. With `if let`, the node may not have that job.
    macro_rules! jobs {
        (($node:ident, $api:ident, $groups:ident, $clock:ident) $($(if let $pattern:pat = $value:expr =>)? |$group:pat_param| $job:expr,)*) => {
            vec![$({
                let ($node, runner, stop) = (Arc::clone(&shared), runner.clone(), stop.clone());
                AbortOnDropHandle::new(tokio::spawn(async move {
                    let $node = &*$node;
                    #[allow(unused_variables, reason = "few jobs need all three")]
                    let ($api, $groups, $clock) = (&$node.retention.api, &*$node.control.groups, &*$node.control.clock);
                    $(let $pattern = $value else { return };)?
                    stop.run_until_cancelled(runner.run(|$group| $job)).await;
                }))
            }),*]
        };
    }
    jobs! {
        (node, api, groups, clock)
        |_| ControlLoop::new(node.control.clone()),
        |_| replicas::RaiseGroups(groups),
        |_| replicas::CheckConsistency::new(groups, Duration::from_secs(node.control.health_limits.digest_every_s)),
        |_| replicas::SendDigests(groups),
        |_| replicas::RenewCatalogLease { groups, is_due: false },
        |_| replicas::Scrub { groups, interval: Duration::from_secs(node.control.health_limits.scrub_every_s) },
        |_| homes::FollowHomes(api),
        |_| homes::MoveHomes { groups, has_announced: false },
        |_| keys::FollowKeyRing { api, groups, read_at: None },
        |_| keys::RecordKeyUse(api),
        |_| schedules::Schedules::new(api, &node.schedule_metrics),
        |_| retention::RetentionWatch::new(Arc::clone(&node.control.groups), Arc::clone(api.clock()), node.retention.rules.clone(), node.retention.metrics.clone()),
        |_| waves::WidenWaves(api),
        |_| changes::EndSubscriptions(api),
        |shard| changes::FollowChanges { api, shard: shard_number(shard), after: None },
        |shard| timers::Timers::new(groups, clock, shard),
        |shard| outbox::Outbox::new(groups, shard, &node.notifications, &node.outbox_metrics),
        |shard| webhooks::Webhooks::new(api, &node.webhooks, shard, webhooks::WAITING_MAX),
        |shard| notices::Notices::new(groups, shard_number(shard), &node.notices, &node.definitions),
        |shard| retention::Deletion { retention: &node.retention, shard: shard_number(shard), cursors: retention::FileCursors::default() },
        |shard| rules::RepairRules { groups, shard, compared: None, told: [].into() },
        |shard| deputies::Deputies { groups, clock, shard },
        |shard| crate::jobs::limits::ResolveReservations { api, shard, after: None },
        |shard| approvals::Approvals { groups, clock, organizations: &node.notices.organizations, shard, reviewer: approvals::Reviewer::default() },
        if let true = node.counts_runs => |shard| figures::Figures { groups, definitions: &node.definitions, shard, clock, organizations: &node.notices.organizations },
        if let Some(watch) = &node.comparison => |_| settings::CompareSettings(watch),
        if let Some(watch) = &node.comparison => |_| settings::IdentifyStores(watch),
        if let Some(backup) = &node.backup => |_| backup.job(),
        |_| node.stores.job(),
    }
}
