//! Problems of a node outside its Raft groups. `/readyz` and the status of the cluster both show them.

use std::fmt::Debug;
use std::sync::Arc;

use quorate_cluster::peers::Peers;
use quorate_env::live::Live;
use quorate_proto::peers::Setting;
use quorate_proto::released_texts::CANNOT_RESTART;
use quorate_raft::raft::Warnings;
use sha2::{Digest as _, Sha256};

use super::problems::broken_links;
use super::{NodeOptions, Ports};
use crate::api::UsageLimits;
use crate::backup::BackupMonitor;
use crate::jobs::settings::SettingsWatch;
use crate::runner::Runner;

/// The name of the backup's key in the hello.
pub(super) const BACKUP_KEY: &str = "backup.key_env";

pub(super) fn warnings(
    peers: Option<Arc<Peers>>,
    comparison: Option<Arc<SettingsWatch>>,
    backup: Option<BackupMonitor>,
    runner: Runner,
    settings_problems: Live<Vec<String>>,
) -> Arc<Warnings> {
    Arc::new(move || {
        let mut warnings = Vec::from_iter(backup.as_ref().and_then(BackupMonitor::problem));
        warnings.extend(settings_problems.get().iter().cloned());
        warnings.extend(runner.problems());
        let Some(peers) = &peers else { return warnings };
        warnings.extend(peers.certificate_problem().map(|why| {
            format!("it {CANNOT_RESTART} or reconnect with its certificate: {why}; replace the files in cluster.tls")
        }));
        warnings.extend(broken_links(peers));
        warnings.extend(comparison.iter().flat_map(|comparison| comparison.problems()));
        warnings
    })
}

/// The settings that nodes compare when they connect. A new setting belongs into [`NodeOptions::compared`] instead.
///
/// Other releases compare the digests. If the form of a value changes, the setting needs another name here.
pub(super) fn equal_settings(options: &NodeOptions, ports: &Ports) -> Vec<Setting> {
    let (settings, backup) = (&options.settings, options.backup.as_ref());
    let remove_after = options.cluster.as_ref().and_then(|cluster| cluster.settings.dead_node_remove_after);
    // An organization without limits can be added without a restart.
    let mut own_limits = settings.usage_limits.organizations.clone();
    own_limits.retain(|_, limits| *limits != UsageLimits::default());
    let values: [(&str, &dyn Debug); 15] = [
        ("lease_s", &settings.lease.0),
        ("run_data_bytes_max", &settings.run_data_bytes_max),
        ("upload_bytes_max", &settings.upload_bytes_max),
        ("file_url_ttl_s", &settings.url_ttl.0),
        ("operator_group", &settings.operators),
        ("limits", &(settings.usage_limits.default, own_limits)),
        ("evaluator", &options.evaluator.as_ref().map(|_| &settings.checks)),
        ("upload_store", &ports.upload_store.is_some()),
        ("retention.archive", &ports.archive.is_some()),
        ("backup.url", &backup.map(|backup| &backup.url)),
        ("backup.keep_s", &backup.map(|backup| backup.keep.as_secs())),
        ("cluster.upgrade_after_s", &options.upgrade_after.0),
        ("cluster.dead_node_remove_after_s", &remove_after.map(|after| after.as_secs())),
        ("watch.election_timeout_ms", &options.health_limits.election_timeout_ms),
        ("watch.clock_skew_ms_max", &options.health_limits.clock_skew_ms_max),
    ];
    let setting = |(name, value): (&str, &dyn Debug)| Setting {
        name: name.to_owned(),
        digest: Sha256::digest(format!("{value:?}")).to_vec(),
    };
    let key = backup.map(|backup| setting((BACKUP_KEY, &backup.seal.key_id())));
    values.map(setting).into_iter().chain(key).collect()
}
