//! Shows and changes the bindings of a process, alone or together with a new version (BINDINGS).

use std::sync::Arc;
use std::time::Duration;

use quorate_model::admin::{Applied, ApplyRequest, BindingsQuery};
use quorate_proto::catalog::{CatalogReply, ChangeId};
use quorate_proto::{Caller, Code, Refusal};
use quorate_raft::groups::{GroupState, run_blocking};
use quorate_statemachine::catalog::bindings::Proposal;
use quorate_statemachine::catalog::{bindings, executed, read};
use quorate_statemachine::shard;
use quorate_statemachine::store::Fatal;
use tokio::time::timeout;

use super::bindings_plan::{Change, no_process};
use super::drafts::latest_version;
use super::present_bindings::PresentBindings;
use super::{OperationError, Operations, Owner, Publisher, Viewer};

const PROOF_WAIT_MAX: Duration = Duration::from_secs(10);

impl Operations {
    pub async fn show_bindings(&self, caller: &Viewer, process: &str) -> Result<PresentBindings, OperationError> {
        caller.check(process)?;
        let catalog = self.catalog().await?;
        let present = PresentBindings::read(&catalog, &caller.org, process)?;
        if present.latest.is_none() && read::draft(&catalog, &caller.org, process)?.is_none() {
            return Err(no_process(process));
        }
        Ok(present)
    }

    /// The change of a protected process that waits for a second person.
    pub async fn show_proposal(&self, caller: &Viewer, process: &str) -> Result<Option<Applied>, OperationError> {
        caller.check(process)?;
        let catalog = self.catalog().await?;
        let Some(proposal) = bindings::proposal(&catalog, &caller.org, process, catalog.at)? else { return Ok(None) };
        let mut applied = Applied { process: process.to_owned(), ..Applied::default() };
        let plan = Self::plan_confirmation(&catalog, caller, process, &Proposal::id_of(&proposal.set), &mut applied);
        Ok(plan.ok().map(|plan| {
            plan.describe(&mut applied);
            applied
        }))
    }

    /// Replaces the bindings of a process or draft. `file` is YAML or JSON.
    pub async fn set_bindings(
        &self,
        caller: &Owner,
        id: ChangeId,
        process: &str,
        query: &BindingsQuery,
        file: &[u8],
    ) -> Result<Applied, OperationError> {
        caller.check(process)?;
        let change =
            Change { process: process.to_owned(), source: None, file: Some(file.to_vec()), query: query.clone() };
        Box::pin(self.change_bindings(caller, id, &change)).await
    }

    /// Imports, publishes and binds a process in one step. Changes only what differs.
    pub async fn apply_process(
        &self,
        caller: &Publisher,
        id: ChangeId,
        process: &str,
        request: &ApplyRequest,
    ) -> Result<Applied, OperationError> {
        caller.check(process)?;
        let change = Change {
            process: process.to_owned(),
            source: Some(request.source.clone()),
            file: request.bindings.clone().map(String::into_bytes),
            query: BindingsQuery { dry_run: request.dry_run, ..BindingsQuery::default() },
        };
        Box::pin(self.change_bindings(caller, id, &change)).await
    }

    async fn change_bindings(&self, caller: &Caller, id: ChangeId, change: &Change) -> Result<Applied, OperationError> {
        let catalog = self.catalog().await?;
        let mut applied = Applied { process: change.process.clone(), ..Applied::default() };
        let mut reply = executed(&catalog, id)?.filter(|_| !change.query.dry_run).transpose()?;
        let mut has_proposed = false;
        if reply.is_none() {
            let wanted = change.clone();
            let planned = self.in_proof_thread(&catalog, caller, move |operations, catalog, caller| {
                let plan = match &wanted.query.confirm {
                    Some(proposal) => {
                        Self::plan_confirmation(catalog, caller, &wanted.process, proposal, &mut applied)?
                    }
                    None => operations.plan_bindings(catalog, caller, &wanted, &mut applied)?,
                };
                Ok((plan, applied))
            });
            let (plan, described) = planned.await?;
            applied = described;
            plan.describe(&mut applied);
            self.add_consequences(&catalog, caller, &plan.before.bindings, &plan.set, &mut applied).await?;
            let has_changes = applied.created || !applied.changes.is_empty();
            if change.query.dry_run {
                applied.installed = !has_changes && self.is_installed(&catalog, &caller.org, &change.process).await?;
                return Ok(applied);
            }
            if has_changes {
                reply = Some(self.carry_out(caller, id, plan).await?);
                has_proposed = true;
            }
        }
        if !has_proposed {
            self.api.groups().spread_catalog().await?;
        }
        if reply == Some(CatalogReply::Done) {
            return Err(self.waits_for_second(&caller.org, &change.process).await);
        }
        applied.proposal = None;
        if let Some(CatalogReply::Published { version, created }) = reply {
            applied.version = (version > 0).then_some(version);
            applied.created = created;
        }
        // Also without a change, so that a second call completes one that was interrupted.
        self.api.spread_rules(&caller.org, &change.process).await.map_err(not_spread)?;
        if let Some(version) = applied.version {
            self.api.spread_roles(&caller.org, &change.process, version).await.map_err(not_spread)?;
        }
        Ok(applied)
    }

    /// Whether this node has a replica of each shard, and all of them have the present rules and roles of a process. It asks no other
    /// node: an outdated replica only makes the answer `false`.
    async fn is_installed(&self, catalog: &GroupState, org: &str, process: &str) -> Result<bool, Fatal> {
        let Ok(shards) = self.api.all_shards().await else { return Ok(false) };
        let wanted = bindings::rules(catalog, org, process)?;
        // A shard gets a version with its first run, so only roles that have changed since its publication can be outdated.
        let remapped = latest_version(catalog, org, process)?.filter(|version| version.mapping > 0);
        for group in shards {
            let Ok(state) = self.api.groups().local_state(group) else { return Ok(false) };
            if let Some(wanted) = &wanted
                && *shard::rules::get(&state, org, process)? != wanted.rules
            {
                return Ok(false);
            }
            if let Some(version) = &remapped
                && shard::read::version(&state, org, process, version.number)?
                    .is_none_or(|installed| installed.mapping < version.mapping)
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Runs a check that may prove gates on a thread that serves no requests, once the earlier checks are done.
    pub(super) async fn in_proof_thread<T: Send + 'static>(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        check: impl FnOnce(&Self, &GroupState, &Caller) -> Result<T, OperationError> + Send + 'static,
    ) -> Result<T, OperationError> {
        let Ok(Ok(permit)) = timeout(PROOF_WAIT_MAX, Arc::clone(&self.api.proofs).acquire_owned()).await else {
            return Err(OperationError::new(Code::Retry, "This node is checking too many processes. Try again."));
        };
        let operations = self.clone();
        let catalog = catalog.clone();
        let caller = caller.clone();
        run_blocking(move || {
            // The thread goes on if the client disconnects, so it keeps the permit.
            let _permit = permit;
            check(&operations, &catalog, &caller)
        })
        .await?
    }
}

fn not_spread(refusal: Refusal) -> Refusal {
    if refusal.code != Code::Retry {
        return refusal;
    }
    Refusal::new(
        Code::Retry,
        "The bindings are stored, but a shard has not confirmed them yet. Retry the same request.",
    )
}
