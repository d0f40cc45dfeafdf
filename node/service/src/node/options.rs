//! The settings of a node, and its ports.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::time::Span;
use quorate_cluster::cluster::bootstrap::BootstrapSettings;
use quorate_cluster::cluster::fitness::HealthLimits;
use quorate_cluster::peers::{Build, Connector};
use quorate_env::clock::Clock;
use quorate_env::delivery::{NoticeSender, NotificationSender, WebhookSender};
use quorate_env::live::Live;
use quorate_env::metrics::MetricsRegistry;
use quorate_env::network::Accept;
use quorate_env::object_storage::{OpenStore, RecordArchive, UploadStore};
use quorate_env::other_cluster::AskCluster;
use quorate_env::volume::Volume;

use crate::api::{HasMembers, Settings};
use crate::backup::BackupOptions;
use crate::evaluator::Evaluator;
use crate::jobs::retention::Rules;
use crate::jobs::settings::ComparedSettings;
use crate::operations::{CheckCorrection, Diagnose, HasSeenGroup, OperatedBy, ReadBindings, ReadProcess};
use crate::organization::Organization;

pub struct NodeOptions {
    /// Number of shards of a new single node. `None`: one, and a cluster gets one for each node.
    pub shards: Option<u16>,
    /// The options of a cluster member. `None` for a single node.
    pub cluster: Option<MemberOptions>,
    pub settings: Settings,
    pub organizations: Live<BTreeMap<String, Organization>>,
    /// Changes of the settings file that are not applied, and what to do.
    pub settings_problems: Live<Vec<String>>,
    /// Why this node refuses valid access tokens, and what to do.
    pub token_problems: Live<Vec<String>>,
    /// What the nodes of a cluster compare.
    pub compared: Live<ComparedSettings>,
    pub has_members: HasMembers,
    pub has_seen_group: HasSeenGroup,
    pub operated_by: Live<OperatedBy>,
    pub read_process: ReadProcess,
    pub read_bindings: ReadBindings,
    pub check_correction: CheckCorrection,
    pub diagnostics: Diagnose,
    pub retention: Rules,
    /// The evaluator of checks. With `None`, the profile `check-1` is not supported.
    pub evaluator: Option<Evaluator>,
    pub backup: Option<BackupOptions>,
    pub health_limits: HealthLimits,
    /// A new feature level is used this long after the last node was upgraded.
    pub upgrade_after: Span,
    /// A group builds a snapshot after this number of entries. `None`: the default.
    pub snapshot_entries: Option<u64>,
    /// The commit that this node was built from.
    pub commit: &'static str,
}

impl NodeOptions {
    pub(super) fn build(&self) -> Build {
        Build { version: env!("CARGO_PKG_VERSION").to_owned(), commit: self.commit.to_owned() }
    }

    /// The retention rules with the window of the backup. The oldest base is up to `base_every` older than `keep`.
    pub(super) fn retention_rules(&self, ports: &Ports) -> Rules {
        let backup = self.backup.as_ref().filter(|_| ports.upload_store.is_some());
        let window_ms = backup.map_or(0, |backup| (backup.keep + backup.base_every).as_millis());
        Rules { backup_window: Span(u64::try_from(window_ms).unwrap_or(u64::MAX)), ..self.retention.clone() }
    }
}

pub struct MemberOptions {
    pub settings: BootstrapSettings,
    pub connector: Arc<Connector>,
    pub accept: Accept,
}

/// The machine of a node, and the services around it.
pub struct Ports {
    pub clock: Arc<Clock>,
    pub volume: Arc<dyn Volume>,
    pub metrics: Arc<dyn MetricsRegistry>,
    pub notifications: Live<dyn NotificationSender>,
    pub notices: Live<dyn NoticeSender>,
    pub webhooks: Live<dyn WebhookSender>,
    pub open_store: OpenStore,
    pub ask_cluster: AskCluster,
    /// The store of uploaded files. With `None`, the shards store the bytes.
    pub upload_store: Option<Arc<dyn UploadStore>>,
    /// The archive of run records. With `None`, runs are deleted without storing their records.
    pub archive: Option<Arc<dyn RecordArchive>>,
}
