//! The writes that wait for a person, for the status of the cluster. It names no organization, process or run.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use quorate_model::admin::RestoredQuery;
use quorate_proto::GroupId;
use quorate_statemachine::catalog::{held, pauses, restore_log};

use super::action_limits::unconfirmed_limits;
use super::{Inspector, OperationError, Operations};

/// Time limit for asking the shards. The status must also answer while they do not.
const TIME_LIMIT: Duration = Duration::from_secs(2);
const CONCURRENT_ORGANIZATIONS: usize = 4;
const FINISH: &str = "To see all that is left: quorate cluster finish-restore";

impl Operations {
    pub(super) async fn waiting_writes(&self) -> Vec<String> {
        // A catalog that cannot be read is a problem of its own.
        self.find_waiting_writes().await.unwrap_or_default()
    }

    async fn find_waiting_writes(&self) -> Result<Vec<String>, OperationError> {
        let Ok(catalog) = self.api.groups().local_state(GroupId::Catalog) else { return Ok(Vec::new()) };
        let mut lines = Vec::new();
        let paused: usize = pauses::all(&catalog)?.iter().map(|(_, row)| row.pauses.len()).sum();
        if paused > 0 {
            lines.push(format!("Pauses of writes: {paused}. To see those of your organization: quorate writes list"));
        }
        if held::restore_row(&catalog)?.is_none() {
            return Ok(lines);
        }
        let organizations = restore_log::organizations(&catalog)?;
        let mut limited = 0;
        for org in &organizations {
            limited += unconfirmed_limits(&catalog, org, self.api.clock().now())?.len();
        }
        drop(catalog);
        if limited > 0 {
            lines.push(format!("Processes whose limits escalate each action since the restore: {limited}. {FINISH}"));
        }
        match tokio::time::timeout(TIME_LIMIT, self.has_restored_runs(organizations)).await {
            Ok(Some(false)) => {}
            Ok(Some(true)) => lines.push(format!("Restored runs wait for their owners. {FINISH}")),
            Ok(None) | Err(_) => lines.push(format!("It is unknown now whether restored runs wait. {FINISH}")),
        }
        Ok(lines)
    }

    /// Whether runs of these organizations wait after a restore. `None` if that is unknown.
    async fn has_restored_runs(&self, organizations: Vec<String>) -> Option<bool> {
        let pages = stream::iter(organizations).map(|org| async move {
            let query = RestoredQuery { limit: Some(1), ..RestoredQuery::default() };
            self.api.restored_runs(&Inspector::server(&org), &query).await
        });
        let mut pages = pages.buffered(CONCURRENT_ORGANIZATIONS);
        while let Some(page) = pages.next().await {
            if !page.ok()?.items.is_empty() {
                return Some(true);
            }
        }
        Some(false)
    }
}
