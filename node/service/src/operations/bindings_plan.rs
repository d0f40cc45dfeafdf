//! Checks a change of bindings against the catalog and the settings, and finds its warnings. Nothing here writes.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::{Issue, Process};
use quorate_model::admin::{Applied, BindingsQuery};
use quorate_model::bindings::{self as file, BindingsFile, Context};
use quorate_proto::agent_keys::IDENTITY_PREFIX;
use quorate_proto::bindings::{Access, Principal, RunRules};
use quorate_proto::catalog::{ImportDraft, SetBindings};
use quorate_proto::{Caller, CallerKind, Code, Refusal};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read;
use quorate_statemachine::catalog::{agent_keys, bindings, refuse_changed_draft};
use quorate_statemachine::rights;
use quorate_statemachine::store::Fatal;

use super::drafts::{difference, latest_version, no_draft, to_strings};
use super::present_bindings::PresentBindings;
use super::protection::CheckedChange;
use super::{OperationError, Operations};

/// Rules can name the steps of this many versions.
const VERSIONS_MAX: usize = 100;

/// What a caller asks for.
#[derive(Clone)]
pub(super) struct Change {
    pub process: String,
    /// A PROCESS.md to import and publish.
    pub source: Option<String>,
    /// The new bindings file. `None` keeps the bindings.
    pub file: Option<Vec<u8>>,
    pub query: BindingsQuery,
}

impl Operations {
    pub(super) fn plan_confirmation(
        catalog: &GroupState,
        caller: &Caller,
        process: &str,
        proposal: &str,
        applied: &mut Applied,
    ) -> Result<CheckedChange, OperationError> {
        let plan = CheckedChange::confirm(catalog, caller, process, proposal)?;
        let latest = latest_version(catalog, &caller.org, process)?.map_or(0, |latest| latest.number);
        applied.created = plan.publishes();
        applied.version = Some(latest + u32::from(applied.created)).filter(|version| *version > 0);
        let draft = read::draft(catalog, &caller.org, process)?.filter(|_| applied.created);
        let sources = read::source(catalog, &caller.org, process, latest)?.zip(draft);
        applied.difference = sources.map(|(old, new)| difference(&old, &new.draft.source));
        Ok(plan)
    }

    /// Checks the publication of a draft with these bindings, like any other change of them.
    pub(super) fn plan_publication(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        draft: &ImportDraft,
        file: &BindingsFile,
    ) -> Result<CheckedChange, OperationError> {
        let change = Change {
            process: draft.process.name.clone(),
            source: None,
            file: Some(file.to_yaml().into_bytes()),
            query: BindingsQuery { publish: Some(draft.hash.clone()), ..BindingsQuery::default() },
        };
        self.plan_bindings(catalog, caller, &change, &mut Applied::default())
    }

    /// Checks a change, and describes it in `applied`.
    pub(super) fn plan_bindings(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        change: &Change,
        applied: &mut Applied,
    ) -> Result<CheckedChange, OperationError> {
        let (org, name) = (&caller.org, change.process.as_str());
        let mut present = PresentBindings::read(catalog, org, name)?;
        if change.query.revision.as_ref().is_some_and(|seen| seen.trim_matches('"') != present.revision()) {
            let message = format!(
                "The bindings of {name} have changed since you read them. Repeat your edit on the present ones."
            );
            return Err(OperationError::new(Code::Conflict, message));
        }
        let draft = self.draft_to_publish(catalog, caller, change)?;
        let draft = draft.filter(|draft| present.latest.as_ref().is_none_or(|latest| latest.hash != draft.hash));
        if let Some(draft) = draft.as_ref().filter(|_| change.file.is_none()) {
            refuse_lost_bindings(catalog, draft, &present)?;
        }
        let process = match (&draft, &present.latest) {
            (Some(draft), _) => draft.process.clone(),
            (None, Some(latest)) => latest.process.clone(),
            (None, None) => read::draft(catalog, org, name)?.ok_or_else(|| no_process(name))?.draft.process,
        };
        applied.systems.clone_from(&process.systems);
        present.file.roles.retain(|role, _| process.roles().contains(&role.as_str()));
        let target = Target { process: &process, is_new: draft.is_some(), is_in_draft: false };
        let (mut wanted, warnings) = self.read_bindings(catalog, caller, &present, &target, change.file.as_deref())?;
        applied.changes = wanted.changes_since(&present.file);
        self.check_sent_secrets(org, name, &present.file.bindings.rules, &wanted.bindings.rules)?;
        refuse_machine(caller, &applied.changes)?;
        applied.warnings = warnings;
        applied.unapproved_writes = file::unapproved_writes(&process, &wanted.bindings.rules.controls);
        applied.warnings.extend(access_warnings(catalog, caller, &wanted.bindings.rules.access)?);
        let groups = wanted.roles.values().filter(|group| !present.file.roles.values().any(|old| old == *group));
        let groups = groups.chain(wanted.escalations.iter().filter(|_| wanted.escalations != present.file.escalations));
        let known = groups_in(&present.file.bindings.rules.access);
        let groups =
            groups.chain(groups_in(&wanted.bindings.rules.access).into_iter().filter(|it| !known.contains(it)));
        applied.warnings.extend(self.unseen_groups(catalog, org, groups)?);
        let seen = present.latest.as_ref().map_or((0, 0), |latest| (latest.number, latest.mapping));
        applied.version = present.latest.as_ref().map(|latest| latest.number);
        if let Some(draft) = &draft {
            let read = (self.read_process)(None, draft.source.as_bytes());
            let issues = self.not_offered(&read);
            if !issues.is_empty() {
                return Err(OperationError::invalid(
                    format!("This server cannot run the PROCESS.md of {name}."),
                    issues,
                ));
            }
            let warnings = read.iter().flat_map(|(document, _)| &document.warnings);
            applied.warnings.extend(warnings.map(|warning| format!("PROCESS.md, {warning}")));
            applied.version = Some(seen.0 + 1);
            applied.created = true;
            applied.difference = read::source(catalog, org, name, seen.0)?.map(|old| difference(&old, &draft.source));
            wanted.escalations =
                wanted.escalations.or_else(|| self.organizations.get().get(org)?.escalation_group.clone());
        }
        if present.latest.is_some_and(|latest| latest.retired) {
            applied.warnings.push(format!("{name} is retired; to restore it: quorate process restore {name}"));
        }
        let set = SetBindings {
            org: org.clone(),
            process: name.to_owned(),
            by: caller.id.clone(),
            seen_number: Some(present.number),
            seen_version: Some(seen),
            publish: draft.as_ref().map(|draft| draft.hash.clone()),
            import: draft.filter(|_| change.source.is_some()),
            roles: wanted.roles,
            escalations: wanted.escalations,
            bindings: wanted.bindings,
            changes: applied.changes.clone(),
        };
        CheckedChange::new(catalog, caller, set)
    }

    /// A header gives its secret away, so the settings must name the host.
    fn check_sent_secrets(
        &self,
        org: &str,
        process: &str,
        old: &RunRules,
        new: &RunRules,
    ) -> Result<(), OperationError> {
        let mut issues = Vec::new();
        for (name, webhook) in &new.outbound {
            let more = new.controls.outbound.get(name);
            let is_same = old.outbound.get(name) == Some(webhook) && old.controls.outbound.get(name) == more;
            for (header, secret) in more.filter(|_| !is_same).into_iter().flat_map(|more| &more.headers) {
                if self.api.secret_to_send(org, process, secret, &webhook.url).is_none() {
                    issues.push(format!(
                        "outbound.{name}.headers.{header}: have the host of the URL added to organizations.{org}.secrets.{secret}.hosts in the settings"
                    ));
                }
            }
        }
        if issues.is_empty() {
            Ok(())
        } else {
            Err(OperationError::invalid("A secret may not go to this host.".to_owned(), issues))
        }
    }

    fn draft_to_publish(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        change: &Change,
    ) -> Result<Option<ImportDraft>, OperationError> {
        let name = change.process.as_str();
        if let Some(source) = change.source.as_deref() {
            let (document, _) = (self.read_process)(Some(name), source.as_bytes()).map_err(|issues| {
                OperationError::invalid(
                    format!("The PROCESS.md of {name} is invalid. Fix all issues."),
                    to_strings(&issues),
                )
            })?;
            return Ok(Some(ImportDraft {
                org: caller.org.clone(),
                source: source.to_owned(),
                process: document.process,
                body: document.body,
                hash: document.hash,
                by: caller.id.clone(),
            }));
        }
        let Some(hash) = &change.query.publish else { return Ok(None) };
        let draft = read::draft(catalog, &caller.org, name)?.ok_or_else(|| no_draft(name))?.draft;
        refuse_changed_draft(&draft, Some(hash)).map_or(Ok(Some(draft)), |changed| Err(changed.into()))
    }

    /// Reads a file, and returns it with its warnings. Without a file, checks that the present bindings fit the target.
    pub(super) fn read_bindings(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        present: &PresentBindings,
        target: &Target<'_>,
        sent: Option<&[u8]>,
    ) -> Result<(BindingsFile, Vec<String>), OperationError> {
        let (org, name) = (&caller.org, &target.process.name);
        let before = present.latest.as_ref().filter(|_| !target.is_new).map(|latest| latest.number);
        let older = read::versions(catalog, org, name, before, VERSIONS_MAX)?;
        let older: Vec<_> = older.into_iter().map(|row| (row.number, row.process)).collect();
        let settings = self.organizations.get().get(org).cloned().unwrap_or_default();
        let check_group = |group: &str| match &settings.groups {
            Some(groups) if !groups.contains(group) => {
                Err(format!("the settings of {org} have no group {group}; use one of its groups"))
            }
            Some(_) | None => Ok(()),
        };
        let check_secret = |secret: &str| match settings.secrets.get(secret) {
            // A secret that was removed from the settings is no fault of a new version.
            _ if sent.is_none() => Ok(()),
            Some(secret) if secret.processes.as_ref().is_none_or(|processes| processes.contains(name)) => Ok(()),
            Some(_) => {
                Err(format!("this secret is for other processes; have {name} added to its processes in the settings"))
            }
            None => Err(format!(
                "the settings have no such secret; add it to organizations.{org}.secrets, or start quorate dev with --secret NAME"
            )),
        };
        let context = Context {
            process: target.process,
            older: &older,
            is_offline: false,
            present: &present.file,
            needs_roles: target.is_new && !target.is_in_draft,
            is_unattended: target.is_new && (sent.is_none() || caller.kind != CallerKind::Human),
            check_group: &check_group,
            check_secret: &check_secret,
        };
        let kept = BindingsFile { roles: BTreeMap::new(), ..present.file.clone() }.to_yaml();
        // Lines mean something only in a file that the caller has sent.
        let texts = |issues: Vec<Issue>| -> Vec<String> {
            issues.into_iter().map(|issue| Issue { line: sent.and(issue.line), ..issue }.to_string()).collect()
        };
        let message = match sent {
            Some(_) if target.is_in_draft && present.file.has_triggers() => format!(
                "The bindings of {name} are invalid, so they cannot be published. Fix all issues. A draft keeps the present schedules and webhooks if its file leaves out their sections."
            ),
            Some(_) => format!("The bindings of {name} are invalid, so nothing was changed. Fix all issues."),
            None => format!(
                "The bindings of {name} do not fit this version. Publish both together: on the Bindings page, or apply a folder with a bindings.yaml."
            ),
        };
        let read_file = if target.is_in_draft { file::read_for_draft } else { self.read_bindings };
        match read_file(sent.unwrap_or(kept.as_bytes()), &context) {
            Ok((file, warnings)) => Ok((file, texts(warnings))),
            Err(issues) => Err(OperationError::invalid(message, texts(issues))),
        }
    }
}

/// The version or draft that bindings must fit.
pub(super) struct Target<'a> {
    pub process: &'a Process,
    /// Whether it is being published.
    pub is_new: bool,
    /// Whether the bindings are stored with the draft. Its roles can get their groups later.
    pub is_in_draft: bool,
}

impl<'a> Target<'a> {
    pub fn of_draft(process: &'a Process, hash: &str, present: &PresentBindings) -> Self {
        Self { process, is_new: present.latest.as_ref().is_none_or(|latest| latest.hash != hash), is_in_draft: true }
    }
}

/// Refuses a version without bindings if that would lose the rules of its steps in the draft that it replaces.
fn refuse_lost_bindings(
    catalog: &GroupState,
    new: &ImportDraft,
    present: &PresentBindings,
) -> Result<(), OperationError> {
    let name = &new.process.name;
    let has_same_steps = read::draft(catalog, &new.org, name)?.is_some_and(|row| row.draft.hash == new.hash);
    if (present.latest.is_none() || has_same_steps) && bindings::of_draft(catalog, &new.org, name)?.is_some() {
        let message = format!(
            "The draft of {name} has bindings that this version would lose. Publish the draft, or add a bindings.yaml to the folder."
        );
        return Err(OperationError::new(Code::Conflict, message));
    }
    Ok(())
}

/// A machine may publish, but only people change bindings (ACCESS).
pub(super) fn refuse_machine(caller: &Caller, changes: &[String]) -> Result<(), Refusal> {
    if caller.kind == CallerKind::Human || changes.is_empty() {
        return Ok(());
    }
    let message = "A machine cannot change roles or other bindings. An owner of the process must apply these changes.";
    Err(Refusal::new(Code::Forbidden, message).with_issues(changes.to_vec()))
}

fn groups_in(access: &Access) -> BTreeSet<&String> {
    access
        .principals()
        .filter_map(|named| if let Principal::Group(group) = named { Some(group) } else { None })
        .collect()
}

/// Finds likely mistakes in names.
pub(super) fn access_warnings(
    catalog: &GroupState,
    caller: &Caller,
    access: &Access,
) -> Result<BTreeSet<String>, Fatal> {
    let mut warnings = BTreeSet::new();
    if caller.kind == CallerKind::Human && rights::manage(caller, access).is_err() {
        warnings.insert("access.owners: you are not among them; only they or an operator can undo this".to_owned());
    }
    let named: BTreeSet<_> = access.principals().collect();
    let keys = agent_keys::of_org(catalog, &caller.org)?;
    for row in &keys {
        let (name, identity) = (&row.key.name, row.key.identity());
        if named.contains(&Principal::Agent(name.clone())) {
            warnings.insert(format!(
                "access: agent:{name} is not the agent key {name}; for the key, write agent:{identity}"
            ));
        }
    }
    for principal in named {
        if let Principal::Agent(id) | Principal::Through(id, _) = principal
            && let Some(name) = id.strip_prefix(IDENTITY_PREFIX)
            && keys.iter().all(|row| row.key.name != name)
        {
            warnings.insert(format!("access: there is no agent key {name}; is the name correct?"));
        }
    }
    Ok(warnings)
}

pub(super) fn no_process(process: &str) -> OperationError {
    OperationError::new(Code::NotFound, format!("There is no process or draft {process}. Import its PROCESS.md first."))
}
