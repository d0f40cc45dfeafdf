//! Creates, lists and revokes agent keys.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::{Span, Timestamp};
use quorate_model::admin::{CreateKeyRequest, CreatedKey, KeyList, KeyRights, ListedKey, RevokedKey};
use quorate_proto::Code;
use quorate_proto::agent_keys::START;
use quorate_proto::agent_keys::{AgentKey, TOKEN_PREFIX};
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_statemachine::catalog::agent_keys::{self, AgentKeyRow, created_before};
use quorate_statemachine::catalog::{bindings, names};
use quorate_statemachine::rights;
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::store::{Fatal, Read};

use super::drafts::latest_version;
use super::{Auditor, OperationError, Operations, Operator};
use crate::api::agent_keys::{ID_BYTES, hash, is_id};
use crate::api::random_bytes;

const DAY_MS: u64 = 24 * 3_600_000;
const TTL: Span = Span(90 * DAY_MS);
const TTL_MAX: Span = Span(730 * DAY_MS);
/// Maximum number of processes and steps of one key. Each of its writes carries them.
const NAMES_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 64;
const PERSON_BYTES_MAX: usize = 256;

impl Operations {
    /// Returns the key's text, which the server does not keep. So it refuses a repeated request.
    pub async fn create_agent_key(
        &self,
        caller: &Operator,
        id: ChangeId,
        request: CreateKeyRequest,
    ) -> Result<CreatedKey, OperationError> {
        // No key gets more than its creator has.
        if request.rights.cluster_status || request.rights.backup {
            self.server_operator(caller.shared())?;
        }
        let mut key = read_request(hex(&id.request[..ID_BYTES]), request, self.api.clock().now())?;
        let unknown = self.add_other_name(&caller.org, &mut key).await?;
        let token = format!("{TOKEN_PREFIX}{}_{}", key.id, hex(&random_bytes::<32>()?));
        let command = CatalogCommand::CreateAgentKey {
            org: caller.org.clone(),
            by: caller.id.clone(),
            key: Box::new(key.clone()),
            hash: hash(&token),
        };
        self.change_catalog(caller, id, command).await?;
        let catalog = self.catalog().await?;
        if agent_keys::find(&catalog, &key.id)?.is_none_or(|row| row.hash != hash(&token)) {
            return Err(created_before(&key.id).into());
        }
        let mut warnings = unpublished(&catalog, &caller.org, &key)?;
        warnings.extend(denied(&catalog, &caller.org, &key)?);
        warnings.extend(unknown);
        Ok(CreatedKey { warnings, key: key.into(), token })
    }

    /// An address can change, so a key also names the id of its person. Returns a warning if nobody is known.
    async fn add_other_name(&self, org: &str, key: &mut AgentKey) -> Result<Option<String>, OperationError> {
        let Some(name) = key.acts_for.clone() else { return Ok(None) };
        let catalog = self.catalog().await?;
        let known = names::by_id(&catalog, org, &name)?;
        let warning =
            format!("nobody has signed in as {name} yet, so four-eyes rules know only this name; is it correct?");
        let is_known = known.is_some();
        let Some(other) = names::id_of(&catalog, org, &name)?.or(known.and_then(|row| row.address)) else {
            return Ok((!is_known).then_some(warning));
        };
        if !other.contains(' ') {
            key.acts_for = Some(format!("{name} {other}"));
        }
        Ok(None)
    }

    pub async fn list_agent_keys(&self, caller: &Auditor) -> Result<KeyList, OperationError> {
        let mut rows = agent_keys::of_org(&self.catalog().await?, &caller.org)?;
        rows.sort_by(|a, b| (&a.key.name, a.created_at).cmp(&(&b.key.name, b.created_at)));
        let names = self.names(&caller.org).await;
        let now = self.api.clock().now();
        let item = |row: AgentKeyRow| ListedKey {
            expired: now >= row.key.expires_at,
            key: row.key.into(),
            created_at: row.created_at.to_string(),
            created_by: names.of(&row.created_by),
            last_used_at: row.used_at.map(|at| at.to_string()),
        };
        Ok(KeyList { items: rows.into_iter().map(item).collect() })
    }

    /// All nodes refuse the key within [`KEY_TRUSTED_FOR`](crate::api::KEY_TRUSTED_FOR).
    pub async fn revoke_agent_key(
        &self,
        caller: &Operator,
        id: ChangeId,
        key: &str,
    ) -> Result<RevokedKey, OperationError> {
        // The text may be a whole key, which must not get into the log.
        if !is_id(key) {
            let message = "key: must be the id of a key, with 16 characters; see quorate agent-keys list";
            return Err(OperationError::new(Code::NotFound, message));
        }
        let command =
            CatalogCommand::RevokeAgentKey { org: caller.org.clone(), by: caller.id.clone(), key: key.to_owned() };
        self.change_catalog(caller, id, command).await?;
        self.api.forget_agent_key(key);
        Ok(RevokedKey { id: key.to_owned() })
    }
}

fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// Reports all issues at once.
fn read_request(id: String, request: CreateKeyRequest, now: Timestamp) -> Result<AgentKey, OperationError> {
    let CreateKeyRequest { name, ttl, rights } = request;
    let mut issues = Vec::new();
    if !is_name(&name) {
        issues.push(format!(
            "name: use 1 to {NAME_BYTES_MAX} lower-case letters, digits, - or _, such as invoice-worker"
        ));
    }
    let ttl = ttl.as_deref().map_or(Some(TTL), Span::parse).filter(|ttl| ttl.0 > 0 && *ttl <= TTL_MAX);
    if ttl.is_none() {
        issues.push("ttl: must be a number and m, h or d, such as 90d, and at most 730d".to_owned());
    }
    if rights.is_machine() && (!rights.processes.is_empty() || !rights.starts.is_empty() || rights.acts_for.is_some()) {
        issues.push(
            "rights: a key that publishes, reads the status or starts backups cannot work on runs; create two keys"
                .to_owned(),
        );
    }
    let KeyRights { processes, starts, acts_for, publishes, cluster_status, backup } = rights;
    if processes.len() + starts.len() + publishes.len() > NAMES_MAX {
        issues.push(format!("rights: at most {NAMES_MAX} processes and steps; create several keys"));
    }
    for (index, _) in publishes.iter().take(NAMES_MAX).enumerate().filter(|(_, process)| !is_name(process)) {
        issues.push(format!("rights.publishes[{index}]: must be the name of one process, such as parental-leave"));
    }
    let mut processes = read_processes(&processes, &mut issues);
    for (index, process) in starts.into_iter().take(NAMES_MAX).enumerate() {
        if !is_name(&process) || processes.get(&process).is_some_and(BTreeSet::is_empty) {
            issues.push(format!(
                "rights.starts[{index}]: must be the name of a process that the key does not have with all its steps"
            ));
        }
        processes.entry(process).or_default().insert(START.to_owned());
    }
    let is_person = |text: &String| {
        (1..=PERSON_BYTES_MAX).contains(&text.len()) && !text.contains(|c: char| c.is_control() || c.is_whitespace())
    };
    if !acts_for.iter().all(is_person) {
        issues.push("rights.actsFor: must be one e-mail address or identity id, such as mira@example.com".to_owned());
    }
    let Some(ttl) = ttl.filter(|_| issues.is_empty()) else {
        return Err(OperationError::invalid("The key was not created. Fix all issues and try again.", issues));
    };
    let acts_for = acts_for.map(|person| if person.contains('@') { person.to_ascii_lowercase() } else { person });
    let publishes = publishes.into_iter().collect();
    Ok(AgentKey { id, name, expires_at: now.plus(ttl), processes, acts_for, publishes, cluster_status, backup })
}

fn read_processes(paths: &[String], issues: &mut Vec<String>) -> BTreeMap<String, BTreeSet<String>> {
    let mut processes = BTreeMap::<String, BTreeSet<String>>::new();
    for (index, path) in paths.iter().take(NAMES_MAX).enumerate() {
        let (process, step) =
            path.split_once('/').map_or((path.as_str(), None), |(process, step)| (process, Some(step)));
        if !is_name(process) || !step.is_none_or(is_name) {
            issues.push(format!("rights.processes[{index}]: must be PROCESS or PROCESS/STEP, such as invoice/check"));
        } else if step.is_some() && paths.iter().any(|other| other == process) {
            issues.push(format!(
                "rights.processes[{index}]: {process} is also listed with all its steps; remove one of the two"
            ));
        }
        processes.entry(process.to_owned()).or_default().extend(step.map(str::to_owned));
    }
    processes
}

/// Warns of names in a key that are not published. They are no errors, because a key may be created before its process.
fn unpublished(catalog: &dyn Read, org: &str, key: &AgentKey) -> Result<Vec<String>, Fatal> {
    let mut warnings = Vec::new();
    for process in key.processes.keys().chain(&key.publishes) {
        let Some(version) = latest_version(catalog, org, process)? else {
            warnings.push(format!("{process} is not published yet; is the name correct?"));
            continue;
        };
        for id in key.processes.get(process).into_iter().flatten().filter(|id| *id != START) {
            if !version.process.steps.iter().any(|step| step.id == *id && step.kind_name() == "agent") {
                warnings.push(format!("the latest version of {process} has no agent step {id}; is the id correct?"));
            }
        }
    }
    Ok(warnings)
}

/// Warns of work that the key is made for, and that the bindings deny it. A key for a whole process needs only one of its steps.
fn denied(catalog: &dyn Read, org: &str, key: &AgentKey) -> Result<Vec<String>, Fatal> {
    let caller = key.caller(org);
    let mut warnings = Vec::new();
    for (process, steps) in &key.processes {
        let Some(row) = bindings::rules(catalog, org, process)? else { continue };
        let access = &row.rules.access;
        let is_denied = |step: &str| rights::work(&caller, process, step, access).is_err();
        let mut warn = |what: &str, list: &str| {
            warnings.push(format!(
                "the bindings of {process} do not let this key {what}; add agent:{} to access.{list}",
                caller.id
            ));
        };
        for step in steps.iter().filter(|step| *step != START && is_denied(step)) {
            warn(&format!("work on {step}"), &format!("agents.{step}"));
        }
        if steps.contains(START) && rights::start(&caller, process, access).is_err() {
            warn("start runs", "starters");
        }
        if steps.is_empty()
            && let Some(version) = latest_version(catalog, org, process)?
        {
            let mut of_agents = version.process.steps.iter().filter(|step| step.kind_name() == "agent").peekable();
            if of_agents.peek().is_some() && of_agents.all(|step| is_denied(&step.id)) {
                warn("work on any step", "agents");
            }
        }
    }
    Ok(warnings)
}
