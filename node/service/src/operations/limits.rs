//! Shows what an organization uses of its limits.

use quorate_model::admin::{LimitStatus, OrganizationLimits};

use super::{Auditor, OperationError, Operations};

impl Operations {
    /// Shows the limits of this organization, and what it uses of them.
    pub async fn limits(&self, caller: &Auditor) -> Result<OrganizationLimits, OperationError> {
        let (used, limits) = self.api.usage(&caller.org).await?;
        Ok(OrganizationLimits {
            organization: caller.org.clone(),
            open_runs: LimitStatus { used: used.open_runs, limit: limits.open_runs },
            stored_bytes: LimitStatus { used: used.stored_bytes, limit: limits.stored_bytes },
        })
    }
}
