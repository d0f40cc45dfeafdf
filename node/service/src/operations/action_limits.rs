//! How much of the limits of a process is used.

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use quorate_model::admin::ActionLimits;
use quorate_model::bindings::limit_usage;
use quorate_model::view::instruction::in_utc;
use quorate_model::view::shown::{AnyFormat, FormatWithTitles};
use quorate_proto::Code;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::tools::ToolRules;
use quorate_statemachine::catalog::{bindings, limits, read};
use quorate_statemachine::store::{Fatal, Read};

use super::{Inspector, OperationError, Operations, Owner};
use crate::api::runs::recount::Recount;

impl Operations {
    pub async fn action_limits(
        &self,
        caller: &Inspector,
        process: &str,
        format: AnyFormat<'_>,
    ) -> Result<ActionLimits, OperationError> {
        caller.check(process)?;
        self.limits_of(&caller.org, process, format).await
    }

    /// After a restore: accepts the counters as they are, so that limits no longer ask a person for each action.
    pub async fn confirm_limits(
        &self,
        caller: &Owner,
        id: ChangeId,
        process: &str,
    ) -> Result<ActionLimits, OperationError> {
        caller.check(process)?;
        let [org, name, by] = [&caller.org, process, &caller.id].map(str::to_owned);
        self.change_catalog(caller, id, CatalogCommand::ConfirmLimits { org, process: name, by }).await?;
        self.limits_of(&caller.org, process, &in_utc).await
    }

    async fn limits_of(&self, org: &str, process: &str, format: AnyFormat<'_>) -> Result<ActionLimits, OperationError> {
        let catalog = self.catalog().await?;
        if read::head(&catalog, org, process)?.is_none() {
            return Err(OperationError::new(Code::NotFound, "Your organization has published no such process."));
        }
        let restored_at = limits::restored_at(&catalog, org, process)?;
        drop(catalog);
        let controls = self.api.bindings(org, process).await?.rules.controls;
        let now = self.api.clock().now();
        let names: BTreeSet<_> =
            controls.tools.limits().map(|(name, limit, _)| limit.counter_name(name, now)).collect();
        if names.is_empty() {
            return Ok(ActionLimits { complete: true, ..ActionLimits::default() });
        }
        let (counted, mut complete) = self.api.limit_usage(org, process, names.into_iter().collect()).await?;
        if complete {
            complete = Recount { api: &self.api, org, process }.is_running().await.is_ok_and(|is_running| !is_running);
        }
        let restored_at = restored_at.filter(|at| is_in_period(&controls.tools, *at, now));
        let items = limit_usage(&controls.tools, &counted, &FormatWithTitles(format, &controls.titles));
        Ok(ActionLimits { items, complete, restored_at: restored_at.map(|at| at.to_string()) })
    }
}

fn is_in_period(rules: &ToolRules, restored_at: Timestamp, now: Timestamp) -> bool {
    rules.limits().any(|(_, limit, _)| limit.per.is_some() && limit.still_counts(restored_at, now))
}

/// The processes whose limits ask a person because of a restore.
pub(super) fn unconfirmed_limits(catalog: &dyn Read, org: &str, now: Timestamp) -> Result<Vec<String>, Fatal> {
    let mut processes = Vec::new();
    for (process, row) in bindings::of_org(catalog, org)? {
        let rules = &row.bindings.rules.controls.tools;
        if limits::restored_at(catalog, org, &process)?.is_some_and(|at| is_in_period(rules, at, now)) {
            processes.push(process);
        }
    }
    Ok(processes)
}
