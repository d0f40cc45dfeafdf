//! `start_run`.

use agentprocess::workflow::workflows_of;
use futures_util::future::join_all;
use quorate_proto::ask;
use quorate_proto::bindings::InstallRules;
use quorate_proto::pauses::InstallPauses;
use quorate_proto::shard::{BoundStart, InstallVersion, ShardCommand, WriteAction};
use quorate_proto::{Code, Command, GroupId, Refusal, Reply, RunId, RunRevision, ShardedId, Usage};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read::{self as catalog, VersionRow};
use quorate_statemachine::catalog::{bindings, pauses};
use quorate_statemachine::shard::read::{self, InstalledVersion, RequestRow};
use quorate_statemachine::shard::run_keys;

use crate::api::calls::call::ApiCall;
use crate::api::envelope::{ToolError, ToolResult, retry, storage_error};
use crate::api::{Api, random_bytes};

/// What a shard needs from the catalog before a run starts.
struct StartData {
    /// Neither this nor the bindings if the process is retired (VERSIONS).
    version: Option<VersionRow>,
    bindings: Option<InstallRules>,
    pauses: InstallPauses,
}

impl Api {
    pub(crate) async fn start_run(&self, call: &ApiCall) -> ToolResult {
        let shard = call.shard.ok_or_else(|| retry("the call has no shard"))?;
        let (a, org) = (&call.arguments, &call.caller.org);
        let process = a.required_string("process")?;
        let StartData { version, bindings, pauses } = self.find_version(org, &process, a.number("version")).await?;
        let rules = bindings.as_ref().map(|row| &row.rules);
        let mut start = BoundStart {
            run: RunId(ShardedId { shard, random: random_bytes()? }),
            process,
            // Version 0 does not exist, so the state machine refuses the call with `not_found`. But if the call is a
            // repetition, it returns the recorded reply, even if the process has been retired since.
            version: version.as_ref().map_or(0, |row| row.number),
            // Do not write inputs to the log for a call that will be refused.
            inputs: a.object("inputs").filter(|_| version.is_some()).unwrap_or_default(),
            test: a.str("mode") == Some("test"),
            key: rules.and_then(|rules| rules.key.clone()),
            files: Vec::new(),
        };
        // Any shard can refuse an invalid key.
        if let Ok(Some(id)) = run_keys::id_of_start(&start) {
            if let Some(earlier) = self.recorded_start(call, shard).await? {
                return self.run_view(call, earlier).await;
            }
            let place = Box::pin(self.locate_key(org, &id)).await?;
            if place.shard != shard {
                return Err(ToolError::RetryInShard(place.shard));
            }
        }
        // First, so that no shard and no backup has a version without its restriction.
        if let Some(row) = &bindings {
            Box::pin(self.install_rules(GroupId::Shard(shard), row)).await?;
        }
        Box::pin(self.install_pauses(GroupId::Shard(shard), &pauses)).await?;
        if let Some(row) = &version {
            self.install(GroupId::Shard(shard), org, row).await?;
        }
        if let Some(rules) = rules.filter(|rules| !rules.files.is_empty()) {
            start.files = Box::pin(self.check_input_files(&call.caller, &rules.files, &start.inputs)).await?;
        }
        // Its size is not known yet. It only needs that the limit is not reached.
        let added = Usage { open_runs: u64::from(!start.test), stored_bytes: 1 };
        let admission = self.admit(org, added).await;
        let action = if rules.is_some_and(|rules| rules.key.is_some() || !rules.files.is_empty()) {
            WriteAction::StartBound(Box::new(start))
        } else {
            let BoundStart { run, process, version, inputs, test, .. } = start;
            WriteAction::StartRun { run, process, version, inputs, test }
        };
        self.write_new(&admission, call, shard, self.new_write(call, action)?).await
    }

    /// The given version, or the latest.
    async fn find_version(&self, org: &str, process: &str, version: Option<u64>) -> Result<StartData, Refusal> {
        let find = |state: &GroupState| {
            let row = match version.map(u32::try_from) {
                None => catalog::latest(state, org, process)?,
                Some(Ok(number)) => catalog::version(state, org, process, number)?,
                Some(Err(_)) => None,
            };
            let version = row.filter(|row| !row.retired);
            let bindings = if version.is_some() { bindings::rules(state, org, process)? } else { None };
            Ok(StartData { version, bindings, pauses: pauses::get(state, org)?.for_shards(org) })
        };
        let found = find(&self.groups.catalog_for_starts().await?).map_err(|e| storage_error(&e))?;
        if found.version.is_some() {
            return Ok(found);
        }
        // `list_processes` may already show a publication that this node has not applied.
        self.read(GroupId::Catalog, find).await
    }

    /// The run that an earlier try of the call has started in this shard. Its key may lead to another shard by now.
    async fn recorded_start(&self, call: &ApiCall, shard: u16) -> Result<Option<RunRevision>, Refusal> {
        let request = call.arguments.required_string("requestId")?;
        let state = self.groups.state_with_own_writes(GroupId::Shard(shard)).await?;
        let row = read::request(&state, &call.caller.org, &request).map_err(|e| storage_error(&e))?;
        let Some(RequestRow::Recorded { fingerprint, reply: Reply::Run(start) }) = row else { return Ok(None) };
        Ok((fingerprint == call.fingerprint()).then_some(start))
    }

    /// Copies a version with its role map from the catalog to a shard, unless the shard has it. A shard cannot read the
    /// catalog while it applies an entry.
    async fn install(&self, group: GroupId, org: &str, row: &VersionRow) -> Result<(), Refusal> {
        let wanted = self.install_command(org, row);
        // An outdated state is good enough: installing a version twice changes nothing.
        let state = self.groups.state_with_own_writes(group).await?;
        let installed = read::version(&state, org, &row.process.name, row.number).map_err(|e| storage_error(&e))?;
        match installed {
            None => self.install_first(group, wanted).await,
            Some(installed) if is_up_to_date(&installed, &wanted) => Ok(()),
            Some(_) => self.propose_install(group, wanted).await,
        }
    }

    /// Installs a version and its workflows in a shard.
    async fn install_first(&self, group: GroupId, wanted: InstallVersion) -> Result<(), Refusal> {
        let (org, process) = (&wanted.org, &wanted.process.name);
        let source = self.read(GroupId::Catalog, |state| catalog::source(state, org, process, wanted.version));
        let source = source.await?.unwrap_or_default();
        let workflows = workflows_of(&source);
        if workflows.is_empty() {
            return self.propose_install(group, wanted).await;
        }
        let command = ShardCommand::InstallWithWorkflows { install: Box::new(wanted), workflows, source };
        self.groups.propose(group, Command::Shard(command)).await??;
        Ok(())
    }

    async fn propose_install(&self, group: GroupId, wanted: InstallVersion) -> Result<(), Refusal> {
        let command = Command::Shard(ShardCommand::InstallVersion(Box::new(wanted)));
        self.groups.propose(group, command).await??;
        Ok(())
    }

    /// Sends the role map of a version to all shards that have the version. New work items then use the new groups
    /// (ROLE-VERSIONS). Call this after the catalog has stored the new map.
    pub async fn spread_roles(&self, org: &str, process: &str, version: u32) -> Result<(), Refusal> {
        let row = self.read(GroupId::Catalog, |state| catalog::version(state, org, process, version)).await?;
        let not_found = || Refusal::new(Code::NotFound, "no such process or version in this organization");
        let row = row.ok_or_else(not_found)?;
        let spread = async |group| {
            let query = ask::RoleMap { org: org.to_owned(), process: process.to_owned(), version };
            if let Some(installed) = self.query(group, query).await?
                && installed < row.mapping
            {
                self.propose_install(group, self.install_command(org, &row)).await?;
            }
            Ok(())
        };
        // A shard that is down must not keep the others from it.
        join_all(self.all_shards().await?.into_iter().map(spread)).await.into_iter().collect()
    }

    fn install_command(&self, org: &str, row: &VersionRow) -> InstallVersion {
        let operators = self.settings.operators.clone();
        InstallVersion {
            org: org.to_owned(),
            version: row.number,
            hash: row.hash.clone(),
            roles: row.roles.clone(),
            mapping: row.mapping,
            escalations: row.escalations.clone().unwrap_or_else(|| operators.clone()),
            operators,
            process: row.process.clone(),
            body: row.body.clone(),
        }
    }
}

/// Whether the shard has this role map or a newer one, and the current operator and escalation groups.
///
/// Compares the numbers of the role maps and not the roles. If two maps with equal roles count as the same, the shard
/// keeps the lower number, and a delayed map with a number between the two would replace the newer one (ROLE-VERSIONS).
fn is_up_to_date(installed: &InstalledVersion, wanted: &InstallVersion) -> bool {
    installed.hash == wanted.hash
        && installed.mapping >= wanted.mapping
        && installed.escalations == wanted.escalations
        && installed.operators == wanted.operators
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn an_older_role_map_with_equal_roles_is_outdated() {
        let source = "---\nname: p\ndescription: d\nsteps: [{ id: z, finish: ok }]\n---\n";
        let document = agentprocess::Document::read(source.as_bytes()).unwrap();
        let roles = BTreeMap::from([("reviewer".to_owned(), "g_a".to_owned())]);
        let wanted = |mapping| InstallVersion {
            org: "o".to_owned(),
            version: 1,
            hash: document.hash.clone(),
            roles: roles.clone(),
            mapping,
            escalations: "g_ops".to_owned(),
            operators: "g_ops".to_owned(),
            process: document.process.clone(),
            body: document.body.clone(),
        };
        let installed = |mapping| {
            let InstallVersion { hash, roles, mapping, escalations, operators, .. } = wanted(mapping);
            InstalledVersion { hash, roles, mapping, escalations, operators }
        };
        // Maps 1 and 3 are equal, but 2 is not. If 3 is not installed, a delayed 2 replaces 1.
        assert!(!is_up_to_date(&installed(1), &wanted(3)));
        assert!(is_up_to_date(&installed(3), &wanted(3)) && is_up_to_date(&installed(3), &wanted(2)));
    }
}
