//! The stop button: pauses and resumes the calls that may write (WRITE-PAUSE).

use quorate_model::admin::{ListedPause, WritePauseList, WritesChange, WritesChanged};
use quorate_proto::agent_keys::IDENTITY_PREFIX;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::pauses::{PauseChange, PauseScope};
use quorate_proto::{Code, Refusal};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::names::label;
use quorate_statemachine::catalog::{agent_keys, bindings, pauses, read};
use quorate_statemachine::rights;

use super::runs::check_reason;
use super::{Inspector, OperationError, Operations, Operator, Owner};

/// Maximum number of paused tools and agents in one organization. Each call reads all pauses.
const NAMED_PAUSES_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 256;
/// The prefix with which bindings name an agent by its identity id.
const AGENT_PREFIX: &str = "agent:";

impl Operations {
    pub async fn list_pauses(&self, caller: &Inspector) -> Result<WritePauseList, OperationError> {
        let catalog = self.catalog().await?;
        let person = |id: &str| label(&catalog, &caller.org, id).ok().flatten().unwrap_or_else(|| id.to_owned());
        let all = pauses::get(&catalog, &caller.org)?.pauses.into_iter();
        let shown = all.filter(|(scope, _)| scope.process().is_none_or(|process| caller.covers(process)));
        let items = shown.map(|(scope, pause)| ListedPause {
            scope: scope.kind().to_owned(),
            name: scope.name().map(str::to_owned),
            since: pause.at.to_string(),
            by: person(&pause.by),
            resume_requested_by: pause.resume_request(catalog.at).map(|request| person(&request.by)),
            reason: pause.reason,
        });
        Ok(WritePauseList { items: items.collect() })
    }

    /// All who read the process or the run may know of these pauses.
    pub async fn pauses_of(
        &self,
        org: &str,
        process: &str,
        starter: Option<&str>,
    ) -> Result<Vec<PauseScope>, OperationError> {
        Ok(pauses::concerning(&self.catalog().await?, org, process, starter)?)
    }

    /// Pauses the writes of a scope. Once this has succeeded, no call of the scope begins in any shard.
    pub async fn pause_writes(
        &self,
        caller: &Owner,
        id: ChangeId,
        request: &WritesChange,
    ) -> Result<WritesChanged, OperationError> {
        let scope = self.allowed_scope(caller, request).await?;
        let warning = check_new_pause(&self.catalog().await?, &caller.org, &scope, request)?;
        let change = PauseChange::Pause { scope: scope.clone(), reason: request.reason.clone() };
        self.change_pauses(caller, id, change).await?;
        let paused = pauses::get(&self.catalog().await?, &caller.org)?.pauses.contains_key(&scope);
        Ok(answer(&scope, paused, warning.into_iter().collect()))
    }

    /// A protected process needs two people, and one of them must be an owner.
    pub async fn resume_writes(
        &self,
        caller: &Owner,
        id: ChangeId,
        request: &WritesChange,
    ) -> Result<WritesChanged, OperationError> {
        let (scope, org) = (self.allowed_scope(caller, request).await?, &caller.org);
        let mut warnings = Vec::new();
        if !pauses::get(&self.catalog().await?, org)?.pauses.contains_key(&scope) {
            warnings.push("There was no such pause. To see all: quorate writes list".to_owned());
        }
        let owners = match scope.process() {
            Some(process) => self.api.bindings(org, process).await?.rules.access.owners,
            None => [].into(),
        };
        let is_owner = owners.iter().any(|owner| rights::names(owner, caller));
        let change = PauseChange::Resume { scope: scope.clone(), reason: request.reason.clone(), is_owner };
        self.change_pauses(caller, id, change).await?;

        let catalog = self.catalog().await?;
        let present = pauses::get(&catalog, org)?.pauses;
        if present.get(&scope).is_some_and(|pause| pause.resume_request(catalog.at).is_some()) {
            let message = "The process is protected, so its writes are still paused. Within a day, another person must resume them \
                           too, and one of you two must be an owner.";
            return Err(Refusal::new(Code::Conflict, message)
                .with_issues(vec!["second_owner_needed".to_owned()])
                .into());
        }
        let others = present.keys().filter(|other| **other != scope && other.process().is_none());
        warnings.extend(others.map(|other| format!("The writes of {other} are still paused.")));
        Ok(answer(&scope, present.contains_key(&scope), warnings))
    }

    async fn allowed_scope(&self, caller: &Owner, request: &WritesChange) -> Result<PauseScope, OperationError> {
        let scope = read_scope(request).map_err(|message| OperationError::new(Code::Invalid, message))?;
        match scope.process() {
            // Everybody in an organization can list its processes, so this reveals nothing.
            Some(process)
                if !caller.covers(process) && read::head(&self.catalog().await?, &caller.org, process)?.is_none() =>
            {
                return Err(no_such_process());
            }
            Some(process) => caller.check(process)?,
            None => drop(Operator::new(caller.shared())?),
        }
        check_reason(&request.reason)?;
        Ok(scope)
    }

    async fn change_pauses(&self, caller: &Owner, id: ChangeId, change: PauseChange) -> Result<(), OperationError> {
        let (org, by) = (caller.org.clone(), caller.id.clone());
        self.change_catalog(caller, id, CatalogCommand::ChangePauses { org, by, change: Box::new(change) }).await?;
        Ok(self.api.spread_pauses(&caller.org).await?)
    }
}

fn answer(scope: &PauseScope, paused: bool, warnings: Vec<String>) -> WritesChanged {
    WritesChanged { paused, message: scope.confirmation(paused), warnings }
}

fn no_such_process() -> OperationError {
    OperationError::new(
        Code::NotFound,
        "No such process. Use its name, not its title. To see all: quorate process list",
    )
}

fn read_scope(request: &WritesChange) -> Result<PauseScope, &'static str> {
    let name = request.name.as_deref().unwrap_or_default().trim();
    if name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err("name: must be one line of at most 256 bytes");
    }
    let is_tool = |(server, tool): (&str, &str)| {
        !server.is_empty() && !server.contains('*') && !tool.is_empty() && (tool == "*" || !tool.contains('*'))
    };
    let agent = name.strip_prefix(AGENT_PREFIX).unwrap_or(name);
    match request.scope.as_str() {
        "organization" if name.is_empty() => Ok(PauseScope::Organization),
        "organization" => Err("name: leave it out for the organization"),
        "process" if !name.is_empty() => Ok(PauseScope::Process(name.to_owned())),
        "process" => Err("name: the name of the process is required"),
        "tool" if name.split_once('/').is_some_and(is_tool) => Ok(PauseScope::Tool(name.to_owned())),
        "tool" => Err("name: write SERVER/TOOL, or SERVER/* for all tools of a server"),
        "agent" if !agent.is_empty() => Ok(PauseScope::Agent(agent.to_owned())),
        "agent" => Err("name: the identity id of the agent is required, such as key:invoice-worker"),
        _ => Err("scope: must be process, tool, agent or organization"),
    }
}

/// A pause of a misspelt name would stop nothing. The catalog knows all processes, but not all tools and agents, so it returns a
/// warning for those.
fn check_new_pause(
    catalog: &GroupState,
    org: &str,
    scope: &PauseScope,
    request: &WritesChange,
) -> Result<Option<String>, OperationError> {
    let present = pauses::get(catalog, org)?.pauses;
    let is_named = |scope: &PauseScope| matches!(scope, PauseScope::Tool(_) | PauseScope::Agent(_));
    let others = present.keys().filter(|other| is_named(other) && *other != scope).count();
    if is_named(scope) && others >= NAMED_PAUSES_MAX {
        let message =
            format!("{NAMED_PAUSES_MAX} tools and agents are paused. Resume some, or pause the organization.");
        return Err(OperationError::new(Code::Conflict, message));
    }
    match scope {
        PauseScope::Process(process) if read::head(catalog, org, process)?.is_none() => Err(no_such_process()),
        PauseScope::Organization | PauseScope::Process(_) => Ok(None),
        PauseScope::Tool(tool) => {
            let mut all = bindings::all(catalog)?.into_iter();
            let is_known = all.any(|(own, _, row)| own == org && pauses::names_tool(&row.bindings.rules, scope));
            Ok((!is_known)
                .then(|| format!("No bindings name the tool {tool}. Check its name under “Tool calls” of a run.")))
        }
        PauseScope::Agent(id) => {
            let keys: Vec<_> = agent_keys::all(catalog)?.into_iter().filter(|row| row.org == org).collect();
            let is_exact = request.name.as_deref().is_some_and(|name| name.trim().starts_with(AGENT_PREFIX));
            if !is_exact && keys.iter().any(|row| row.key.name == *id) {
                let message = format!(
                    "name: write {IDENTITY_PREFIX}{id} for the agent key, or {AGENT_PREFIX}{id} for an agent of your identity provider"
                );
                return Err(OperationError::new(Code::Invalid, message));
            }
            let is_known = keys.iter().any(|row| row.key.identity() == *id);
            Ok((!is_known)
                .then(|| format!("No agent key has the identity {id}. Check that runs show the agent with this id.")))
        }
    }
}
