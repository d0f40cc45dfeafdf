//! Metrics of problems that no call notices: blockers, unequal settings, and deleted data that are still on the disk.

use std::fmt;
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::gauge::ConstGauge;
use quorate_env::metrics::encode_gauges;
use quorate_proto::GroupId;
use quorate_raft::blocker::BlockReason;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;

use super::metrics::{encode_metric, saturate};
use crate::jobs::retention::RetentionAgreement;
use crate::jobs::settings::SettingsWatch;
use crate::standing::ServiceState;

pub(super) struct ProblemMetrics {
    pub(super) groups: Arc<RaftGroups>,
    /// The comparison of settings between nodes. `None` for a single node.
    pub(super) settings: Option<Arc<SettingsWatch>>,
}

impl fmt::Debug for ProblemMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProblemMetrics")
    }
}

impl Collector for ProblemMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let standing = ServiceState::of_catalog(&*self.groups).unwrap_or_default().with(self.groups.authority());
        let has = |reason| i64::from(standing.blockers().any(|blocker| blocker.reason == reason));
        let reasons = BlockReason::ALL.map(|reason| (reason.name().to_owned(), has(reason)));
        encode_gauges(&mut encoder, "blocked", "Why this node may not act on other systems", "reason", reasons)?;
        let help = "Whether a restored cluster has taken over the stores of this one";
        encode_metric(&mut encoder, "replaced", help, None, &ConstGauge::new(has(BlockReason::Replaced)))?;
        let help = "Whether deleted data are still in the data folder, although their removal is due";
        let is_overdue = i64::from(self.groups.scrub_problem().is_some());
        encode_metric(&mut encoder, "scrub_overdue", help, None, &ConstGauge::new(is_overdue))?;
        let catalog = self.groups.local_state(GroupId::Catalog).ok();
        let rules_differ =
            catalog.is_some_and(|catalog| RetentionAgreement::read(&catalog).is_ok_and(|rules| rules.differs()));
        let unequal =
            self.settings.as_ref().map_or(0, |settings| settings.problems().len()) + usize::from(rules_differ);
        let help = "Settings and stores that this node does not share with all others, as /readyz explains";
        encode_metric(&mut encoder, "settings_unequal", help, None, &ConstGauge::new(saturate(unequal as u64)))
    }
}
