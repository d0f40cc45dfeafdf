//! Refuses what needs a higher feature level than the cluster uses.

use quorate_proto::{Code, FeatureLevels, GroupId, Refusal};
use quorate_statemachine::catalog::read::feature_level;

use super::Api;
use super::envelope::retry;

impl Api {
    /// Refuses while nodes of an older release may run.
    pub fn check_repair_level(&self) -> Result<(), Refusal> {
        self.check_level(FeatureLevels::REPAIRS)
    }

    /// Refuses until this node uses this feature level. A write needs [`Self::require_level`].
    pub fn check_level(&self, needed: u32) -> Result<(), Refusal> {
        let level = self.groups.feature_level();
        if level >= needed {
            return Ok(());
        }
        let message = format!(
            "The cluster uses feature level {level}, and this needs level {needed}. To see when that starts: quorate cluster status"
        );
        Err(Refusal::new(Code::Conflict, message))
    }

    /// Refuses until the cluster uses this feature level.
    pub async fn require_level(&self, needed: u32) -> Result<(), Refusal> {
        self.has_level(needed).await?;
        self.check_level(needed)
    }

    /// Whether the cluster uses this feature level. A node that is new or cut off learns the level late. It answers `retry` then,
    /// because another node may have accepted the same write already.
    pub async fn has_level(&self, needed: u32) -> Result<bool, Refusal> {
        if self.groups.feature_level() >= needed {
            return Ok(true);
        }
        if self.read(GroupId::Catalog, |catalog| feature_level(catalog)).await? >= needed {
            return Err(retry("this node has not reached the feature level of the cluster yet"));
        }
        Ok(false)
    }
}
