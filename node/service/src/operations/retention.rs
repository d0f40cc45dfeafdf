//! How long runs are kept, what is deleted next, and the pause of deletion.

use std::collections::BTreeMap;

use agentprocess::time::Span;
use quorate_model::admin::{DeletionStatus, ExpiredProcess, PauseDeletionRequest, RetentionPreview, RetentionTimes};
use quorate_proto::Caller;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::retention::ExpiredRuns;

use super::runs::check_reason;
use super::{Auditor, OperationError, Operations, ServerOperator};
use crate::backup::TakeoverConsent;
use crate::jobs::retention::{RetentionAgreement, Rules, explain};

const PAUSED: &str = "Deletion is paused on this server. Its operators can say why, and resume it.";

impl Operations {
    /// Shows how long runs are kept after their end, together with their files and request ids.
    pub async fn retention_times(&self, caller: &Auditor) -> Result<RetentionTimes, OperationError> {
        Ok(times(&RetentionAgreement::read(&self.catalog().await?)?.rules, &caller.org))
    }

    /// Shows the rules that all nodes have agreed on, whether deletion is paused, and how many runs the rules delete now.
    pub async fn preview_retention(&self, caller: &Auditor) -> Result<RetentionPreview, OperationError> {
        let (catalog, now) = (self.catalog().await?, self.api.clock().now());
        let agreement = RetentionAgreement::read(&catalog)?;
        let (mut own, mut elsewhere) = (BTreeMap::new(), 0);
        for ExpiredRuns { org, process, runs, has_more } in self.api.expired_runs(agreement.rules.clone(), now).await? {
            if org == caller.org {
                let sum = own.entry(process.clone()).or_insert(ExpiredProcess { process, runs: 0, has_more: false });
                sum.runs += runs;
                sum.has_more |= has_more;
            } else {
                elsewhere += runs;
            }
        }
        let manages_server = self.manages_server(caller);
        // The explanation names an operator of another organization, and quotes their reason.
        let paused = |why| if manages_server { why } else { PAUSED.to_owned() };
        Ok(RetentionPreview {
            time: now.to_string(),
            paused: explain(&catalog)?.map(paused),
            rules: times(&agreement.rules, &caller.org),
            unused_uploads_days: agreement.rules.unused_uploads.map(days),
            expired: own.into_values().collect(),
            expired_elsewhere: manages_server.then_some(elsewhere),
            problems: if manages_server { agreement.problems() } else { Vec::new() },
        })
    }

    /// Pauses the deletion of old runs, files and backups in all organizations.
    pub async fn pause_deletion(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        PauseDeletionRequest { reason }: PauseDeletionRequest,
    ) -> Result<DeletionStatus, OperationError> {
        check_reason(&reason)?;
        let command = CatalogCommand::PauseDeletion { org: caller.org.clone(), by: caller.id.clone(), reason };
        self.change_pause(caller, id, command).await
    }

    /// Ends the pause of deletion in all organizations, and confirms that the system clock of this node is right. Also releases a
    /// cluster that is held after a restore.
    pub async fn resume_deletion(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
    ) -> Result<DeletionStatus, OperationError> {
        self.take_over_stores(caller, TakeoverConsent::None).await?;
        self.end_pause(caller, id).await
    }

    /// A held cluster must have taken over its stores.
    pub(super) async fn end_pause(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
    ) -> Result<DeletionStatus, OperationError> {
        let (org, by, now) = (caller.org.clone(), caller.id.clone(), self.api.clock().system_now());
        self.change_pause(caller, id, CatalogCommand::ResumeDeletion { org, by, now }).await
    }

    async fn change_pause(
        &self,
        caller: &Caller,
        id: ChangeId,
        command: CatalogCommand,
    ) -> Result<DeletionStatus, OperationError> {
        self.change_catalog(caller, id, command).await?;
        let paused = explain(&self.catalog().await?)?;
        tracing::warn!(is_paused = paused.is_some(), by = caller.id, org = caller.org, "changed the pause of deletion");
        Ok(DeletionStatus { paused })
    }
}

fn times(rules: &Rules, org: &str) -> RetentionTimes {
    let processes = rules.organizations.get(org).into_iter().flat_map(|rules| &rules.processes);
    RetentionTimes {
        ended_runs_days: rules.default_of(org).map(days),
        processes: processes.map(|(name, span)| (name.clone(), span.map(days))).collect(),
    }
}

fn days(span: Span) -> u64 {
    span.0 / (24 * 3_600_000)
}
