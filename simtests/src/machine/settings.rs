//! The settings and ports of a simulated node.

use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use agentprocess::{Document, Issue};
use madsim::runtime::NodeHandle;
use quorate_cluster::cluster::bootstrap::BootstrapSettings;
use quorate_cluster::cluster::fitness::HealthLimits;
use quorate_cluster::peers::{ClusterSecret, Connector};
use quorate_env::clock::{Clock, MachineClocks};
use quorate_env::live::Live;
use quorate_model::bindings::{self, BindingsFile, Context};
use quorate_service::api::Settings;
use quorate_service::backup::BackupOptions;
use quorate_service::evaluator::{Evaluator, Limits};
use quorate_service::jobs::retention::{OrganizationRules, Rules};
use quorate_service::jobs::settings::{BACKUP, ComparedSettings};
use quorate_service::node::{MemberOptions, NodeOptions, Ports};
use quorate_service::operations::OperatedBy;
use quorate_service::organization::{Organization, Secret};

use super::Machine;
use crate::clients::bound::{SECRET, SECRET_NAME};
use crate::clients::payments::TREASURY;
use crate::clients::processes::{RETENTION, SHORT_LIVED};
use crate::clients::{DECIDERS, ORG};
use crate::invariants::retention::BACKUP_KEEP;
use crate::plan::Story;
use crate::ports::metrics::Metrics;
use crate::ports::network::{Interface, address, listen};
use crate::ports::services::Outside;
use crate::ports::sites::{ask_cluster, public_url};
use crate::ports::store::{opener, seal};
use crate::shared::Shared;
use crate::world::world;

/// Its clocks jump by days, and a restore still goes back to any time.
const SWARM_BACKUP_KEEP: Duration = Duration::from_hours(30 * 24);

impl Machine {
    pub fn zone(&self) -> String {
        if self.is_in_other_zone.get() {
            return "another-zone".to_owned();
        }
        let zones = &world().setup.zones;
        format!("zone-{}", zones[usize::from(self.number - 1) % zones.len()])
    }

    pub(super) fn options(&self, process: NodeHandle) -> NodeOptions {
        let (setup, factor) = (&world().setup, if self.has_other_settings.get() { 3 } else { 1 });
        let mut settings =
            Settings { lease: Span(setup.lease_ms * factor), ..Settings::new(public_url(self.site.get())) };
        settings.checks.timeout = Duration::from_secs(2 * factor);
        let members = [DECIDERS, TREASURY, &settings.operators]
            .map(|group| (group.to_owned(), vec![format!("{group}@example.com")]));
        let secrets = [(SECRET_NAME.to_owned(), Secret::new(SECRET))].into();
        // The two never have the same date.
        let time_zone =
            Some(if self.has_other_settings.get() { "Pacific/Pago_Pago" } else { "Pacific/Kiritimati" }.to_owned());
        NodeOptions {
            // Without the setting, a cluster gets a shard for each node.
            shards: (setup.founders == 0 || setup.shards != 2).then_some(setup.shards),
            cluster: (setup.founders > 0).then(|| self.member_options(process)),
            organizations: Live::fixed(
                [(
                    ORG.to_owned(),
                    Organization { members: members.into(), secrets, time_zone, ..Organization::default() },
                )]
                .into(),
            ),
            settings_problems: Live::fixed(Vec::new()),
            token_problems: Live::fixed(Vec::new()),
            compared: Live::fixed(ComparedSettings {
                digests: [("lease_s".to_owned(), [u8::from(self.has_other_settings.get()); 32])].into(),
                stores: setup
                    .has_backup
                    .then(|| (BACKUP.to_owned(), self.backup_url.get().to_owned()))
                    .into_iter()
                    .collect(),
            }),
            // So each escalation causes a notification.
            has_members: Box::new(|_, _| false),
            has_seen_group: Arc::new(|_, _| true),
            operated_by: Live::fixed(OperatedBy::OnlyOrganization(ORG.to_owned())),
            read_process: |folder, file| Document::read_with_workflows(folder, file, |_| Ok(())),
            read_bindings,
            check_correction: |_, _, _| None,
            diagnostics: Arc::new(|| unreachable!("no simulated operator asks for diagnostics")),
            retention: self.retention_rules(),
            evaluator: Some(Evaluator::new(
                Box::new(Outside),
                Limits { timeout: settings.checks.timeout, concurrent_max: 8 },
            )),
            backup: setup.has_backup.then(|| BackupOptions {
                url: self.backup_url.get().to_owned(),
                seal: seal(),
                interval: Duration::from_secs(3 * factor),
                base_every: Duration::from_secs(12),
                keep: if setup.story == Story::Swarm { SWARM_BACKUP_KEEP } else { BACKUP_KEEP },
                start_empty: false,
            }),
            health_limits: HealthLimits {
                // Digests write log entries. With mail they are rare, to test that idle shards send notices.
                digest_every_s: if setup.is_large || setup.has_mail {
                    HealthLimits::default().digest_every_s
                } else {
                    8
                },
                scrub_every_s: if setup.is_large { HealthLimits::default().scrub_every_s } else { 5 },
                election_timeout_ms: setup.election_timeout_ms,
                ..HealthLimits::default()
            },
            upgrade_after: Span(1000),
            snapshot_entries: Some(setup.snapshot_entries * factor),
            commit: "unknown",
            settings,
        }
    }

    /// With other settings, one machine wants to delete all ended runs, if it always has other nodes beside it. Others delete none.
    fn retention_rules(&self) -> Rules {
        static SHORTEST: Shared<Option<u16>> = Shared::new(None);
        if !self.has_other_settings.get() {
            let rules =
                OrganizationRules { default: None, processes: [(SHORT_LIVED.to_owned(), Some(RETENTION))].into() };
            return Rules { organizations: [(ORG.to_owned(), rules)].into(), ..Rules::default() };
        }
        let setup = &world().setup;
        let has_others =
            setup.founders >= 3 && setup.replication_factor >= 3 && !world().record.with(|record| record.is_closed);
        let is_shortest = has_others && SHORTEST.with(|first| *first.get_or_insert(self.number)) == self.number;
        Rules { default: is_shortest.then_some(Span(1)), ..Rules::default() }
    }

    /// As the Helm chart sets them: a shared secret, and the addresses of the initial nodes.
    fn member_options(&self, process: NodeHandle) -> MemberOptions {
        let setup = &world().setup;
        let secret = ClusterSecret(Live::fixed(Ok(b"the secret of the simulation".to_vec())));
        let settings = BootstrapSettings {
            address: address(self.number),
            join: self
                .former_join_list
                .get()
                .unwrap_or_else(|| world().join_list.get())
                .into_iter()
                .map(address)
                .collect(),
            expect: setup.founders,
            shards: setup.shards,
            replication_factor: setup.replication_factor,
            zone: Some(self.zone()),
            join_token: None,
            dead_node_remove_after: setup.remove_after,
            add_shards_after: Duration::ZERO,
            levels: world().release.get(),
        };
        let connector = Connector::new(Arc::new(Interface(self.number)), Some(secret));
        MemberOptions { settings, connector, accept: listen(self.number, process) }
    }

    pub(super) fn ports(&'static self, metrics: Arc<Metrics>) -> Ports {
        let clocks = MachineClocks {
            system: Box::new(|| Timestamp(world().now().0 + self.clock_ahead_ms.get())),
            since_boot_ms: Box::new(|| world().now().0),
            boot_id: Some(format!("{}-{}", self.number, self.reboots.get())),
        };
        Ports {
            clock: Arc::new(Clock::steady(clocks, HealthLimits::default().clock_skew_ms_max)),
            volume: Arc::new(self.disk.clone()),
            metrics,
            notifications: Live::fixed(()).map(|()| Arc::new(Outside) as _),
            notices: Live::fixed(()).map(|()| Arc::new(Outside) as _),
            webhooks: Live::fixed(()).map(|()| Arc::new(Outside) as _),
            open_store: opener(self.number),
            ask_cluster: Arc::new(|url| Box::pin(ask_cluster(url))),
            upload_store: world().setup.has_upload_store.then(|| Arc::new(Outside) as _),
            archive: Some(Arc::new(Outside)),
        }
    }
}

/// Also accepts new bound arguments. Stored ones stay in force, so the clients must still mix them with all other features.
fn read_bindings(file: &[u8], context: &Context<'_>) -> Result<(BindingsFile, Vec<Issue>), Vec<Issue>> {
    let is_about_bound_arguments =
        |issue: &Issue| issue.message.contains("a new or changed approval, arguments or free");
    match bindings::read(file, context) {
        Err(issues) if issues.iter().all(is_about_bound_arguments) => {
            bindings::read(file, &Context { is_offline: true, ..*context })
        }
        result => result,
    }
}
