//! Decides who may start, manage, work on and read the runs of a process (ACCESS).
//!
//! Shards, operations and `quorate auth explain` all call these functions. They expect a caller of the process's organization.

use std::collections::BTreeSet;
use std::fmt;

use agentprocess::same_person;
use quorate_proto::agent_keys::START;
use quorate_proto::bindings::{Access, Principal, RunRules};
use quorate_proto::{Caller, CallerKind, Code, Grant, Refusal};

/// The key in [`Access::agents`] for all steps that have no entry of their own.
const OTHER_STEPS: &str = "*";

/// A decision with its reason.
pub type Right = Result<Allowed, Denied>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Allowed {
    /// The bindings set no limit.
    Everybody,
    Operator,
    Auditor,
    Publisher,
    Trigger,
    Owner(Principal),
    Starter(Principal),
    Reader(Principal),
    Agent(Principal),
    Sender(Principal),
    /// Started the run, or has or had work in it.
    Participant(Principal),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Denied {
    Auditor,
    /// The credential is limited to other processes (AGENT-SCOPE).
    OtherProcess,
    /// The credential is limited to other steps.
    OtherStep,
    /// The credential only works steps.
    OnlySteps,
    /// The credential is for administration.
    Machine,
    NotAgent,
    NotAgentOfStep,
    NotThroughGateway,
    NotSender,
    NotSenderOfEvent,
    NotStarter,
    NotOwner,
    NotReader,
}

/// Whether an entry of the bindings means the caller. A group can have people and agents.
pub fn names(principal: &Principal, caller: &Caller) -> bool {
    match principal {
        Principal::Group(group) => caller.groups.contains(group),
        Principal::Person(address) => {
            is_human(caller) && caller.person.as_ref().is_some_and(|own| same_person(own, address))
        }
        Principal::Identity(id) => is_human(caller) && caller.id == *id,
        Principal::Agent(id) => !is_human(caller) && caller.id == *id,
        Principal::Through(gateway, only) => {
            caller.gateway() == Some(gateway) && only.as_ref().is_none_or(|only| names(only, caller))
        }
    }
}

/// How a run can name the caller as a participant. The work of a group is only for its people.
pub fn principals(caller: &Caller) -> impl Iterator<Item = Principal> {
    let id = caller.id.clone();
    let own = if is_human(caller) { Principal::Identity(id) } else { Principal::Agent(id) };
    let address = caller.person.iter().map(|address| Principal::Person(address.to_ascii_lowercase()));
    let groups = caller.groups.iter().cloned().map(Principal::Group);
    address.chain(groups).filter(move |_| is_human(caller)).chain([own])
}

/// Whether the caller is an operator or an auditor.
pub fn reads_everything(caller: &Caller) -> bool {
    is_operator(caller) || caller.has(Grant::Auditor)
}

/// Checks that a caller may write at all. An operator who is also an auditor counts as an operator.
pub fn change(caller: &Caller) -> Result<(), Denied> {
    if !is_operator(caller) && caller.has(Grant::Auditor) { Err(Denied::Auditor) } else { Ok(()) }
}

/// What operators do with a process and its runs, except legal holds and erasure.
pub fn manage(caller: &Caller, access: &Access) -> Right {
    change(caller)?;
    if is_operator(caller) {
        return Ok(Allowed::Operator);
    }
    find(&access.owners, caller).filter(|_| is_human(caller)).map(Allowed::Owner).ok_or(Denied::NotOwner)
}

pub fn publish(caller: &Caller, process: &str, access: &Access) -> Right {
    change(caller)?;
    if caller.has(Grant::Publishes(process)) { Ok(Allowed::Publisher) } else { manage(caller, access) }
}

pub fn start(caller: &Caller, process: &str, access: &Access) -> Right {
    change(caller)?;
    if !caller.only_steps(process).any(|step| step == START) {
        has_whole_process(caller, process)?;
    }
    let Some(starters) = &access.starters else { return Ok(Allowed::Everybody) };
    if is_trigger(caller) {
        return Ok(Allowed::Trigger);
    }
    find(starters, caller).map(Allowed::Starter).or_else(|| manage(caller, access).ok()).ok_or(Denied::NotStarter)
}

/// Whether the caller is a gateway of `access.starters`, or the agent `started_by` that comes through such a gateway.
pub(crate) fn is_gateway_or_its_starter(caller: &Caller, started_by: &str, access: &Access) -> bool {
    let is_meant =
        |gateway: &str| caller.id == gateway || (caller.id == started_by && caller.gateway() == Some(gateway));
    let mut starters = access.starters.iter().flatten();
    !is_human(caller) && starters.any(|starter| matches!(starter, Principal::Through(gateway, _) if is_meant(gateway)))
}

/// An event for a run that the caller may read. `None` stands for the events whose senders the bindings do not name.
pub fn send_event(caller: &Caller, process: &str, rules: &RunRules, event: Option<&str>) -> Right {
    let RunRules { access, controls, .. } = rules;
    change(caller)?;
    let allowed = match event.and_then(|event| controls.senders.get(event)) {
        Some(senders) => find(senders, caller).map(Allowed::Sender).ok_or(Denied::NotSenderOfEvent)?,
        None if is_human(caller) => manage(caller, access).map_err(|_| Denied::NotSender)?,
        None => Allowed::Everybody,
    };
    has_whole_process(caller, process)?;
    // An agent that was removed from the bindings still reads the runs that it has worked on.
    let is_stranger = || !is_trigger(caller) && find(access.agents.values().flatten(), caller).is_none();
    if allowed == Allowed::Everybody
        && controls.is_strict()
        && (!access.agents.is_empty() || access.readers.is_some())
        && is_stranger()
    {
        return Err(Denied::NotSenderOfEvent);
    }
    Ok(allowed)
}

/// Claiming an agent step. A claim shows all run data, so a step of a restricted process is only for named agents.
pub fn work(caller: &Caller, process: &str, step: &str, access: &Access) -> Right {
    change(caller)?;
    if is_human(caller) {
        return Err(Denied::NotAgent);
    }
    in_scope(caller, process)?;
    if caller.only_steps(process).next().is_some() && !caller.only_steps(process).any(|own| own == step) {
        return Err(Denied::OtherStep);
    }
    match access.agents.get(step).or_else(|| access.agents.get(OTHER_STEPS)) {
        Some(agents) if lacks_gateway(agents, caller) => Err(Denied::NotThroughGateway),
        Some(agents) => find(agents, caller).map(Allowed::Agent).ok_or(Denied::NotAgentOfStep),
        None if access.readers.is_some() => Err(Denied::NotAgentOfStep),
        None => Ok(Allowed::Everybody),
    }
}

/// How many steps of a process [`work`] allows a caller, in any possible version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Steps {
    None,
    Some,
    All,
}

pub fn steps(caller: &Caller, process: &str, access: &Access) -> Steps {
    let cases = || {
        access
            .agents
            .keys()
            .map(String::as_str)
            .chain(caller.only_steps(process).filter(|step| *step != START))
            .chain([OTHER_STEPS])
    };
    match cases().filter(|step| work(caller, process, step, access).is_ok()).count() {
        0 => Steps::None,
        allowed if allowed == cases().count() => Steps::All,
        _ => Steps::Some,
    }
}

/// Reading all runs of a process, and so its figures.
pub fn read_all(caller: &Caller, process: &str, access: &Access) -> Right {
    if caller.is_machine() && !reads_everything(caller) {
        return Err(Denied::Machine);
    }
    if caller.has(Grant::Key) {
        in_scope(caller, process)?;
    }
    let Some(readers) = &access.readers else { return Ok(Allowed::Everybody) };
    if reads_everything(caller) {
        return Ok(if is_operator(caller) { Allowed::Operator } else { Allowed::Auditor });
    }
    in_scope(caller, process)?;
    if is_trigger(caller) {
        return Ok(Allowed::Trigger);
    }
    let as_agent = || {
        let named = find(access.agents.values().flatten(), caller);
        named.filter(|_| steps(caller, process, access) != Steps::None).map(Allowed::Agent)
    };
    let as_reader = || find(readers, caller).map(Allowed::Reader);
    manage(caller, access).ok().or_else(as_reader).or_else(as_agent).ok_or(Denied::NotReader)
}

pub fn read_run(caller: &Caller, process: &str, access: &Access, participants: &BTreeSet<Principal>) -> Right {
    read_all(caller, process, access).or_else(|denied| {
        // A later key can have the name of one that took part.
        let may_take_part = !caller.has(Grant::Key) || in_scope(caller, process).is_ok();
        principals(caller)
            .find(|own| may_take_part && participants.contains(own))
            .map(Allowed::Participant)
            .ok_or(denied)
    })
}

fn find<'a>(principals: impl IntoIterator<Item = &'a Principal>, caller: &Caller) -> Option<Principal> {
    principals.into_iter().find(|principal| names(principal, caller)).cloned()
}

/// Whether these entries would name the caller only if it came through a gateway, or through another one.
fn lacks_gateway(principals: &BTreeSet<Principal>, caller: &Caller) -> bool {
    let would_name = |principal: &Principal| matches!(principal, Principal::Through(_, only) if only.as_ref().is_none_or(|only| names(only, caller)));
    principals.iter().any(would_name) && find(principals, caller).is_none()
}

fn in_scope(caller: &Caller, process: &str) -> Result<(), Denied> {
    if caller.is_machine() {
        return Err(Denied::Machine);
    }
    let is_allowed = caller.processes.as_ref().is_none_or(|allowed| allowed.contains(process));
    if is_allowed { Ok(()) } else { Err(Denied::OtherProcess) }
}

fn has_whole_process(caller: &Caller, process: &str) -> Result<(), Denied> {
    in_scope(caller, process)?;
    if caller.only_steps(process).next().is_some() { Err(Denied::OnlySteps) } else { Ok(()) }
}

fn is_human(caller: &Caller) -> bool {
    caller.kind == CallerKind::Human
}

fn is_operator(caller: &Caller) -> bool {
    is_human(caller) && caller.operator
}

/// A trigger is limited to its own process.
fn is_trigger(caller: &Caller) -> bool {
    caller.has(Grant::Trigger)
}

impl fmt::Display for Allowed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (principal, fact) = match self {
            Self::Everybody => return f.write_str("The bindings of the process set no limit."),
            Self::Operator => return f.write_str("Operators may do this."),
            Self::Auditor => return f.write_str("Auditors read all runs."),
            Self::Publisher => return f.write_str("This credential may publish the process."),
            Self::Trigger => return f.write_str("This is a trigger of the process."),
            Self::Owner(principal) => (principal, "is in access.owners"),
            Self::Starter(principal) => (principal, "is in access.starters"),
            Self::Reader(principal) => (principal, "is in access.readers"),
            Self::Agent(principal) => (principal, "is in access.agents"),
            Self::Sender(principal) => (principal, "is in events"),
            Self::Participant(group @ Principal::Group(_)) => (group, "has or had work in this run"),
            Self::Participant(principal) => (principal, "started this run, or has or had work in it"),
        };
        match principal {
            Principal::Group(group) => write!(f, "The group {group} {fact}."),
            Principal::Person(name) | Principal::Identity(name) => write!(f, "The person {name} {fact}."),
            Principal::Agent(id) => write!(f, "The agent {id} {fact}."),
            Principal::Through(..) => write!(f, "The entry {principal} {fact}."),
        }
    }
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Auditor => "An auditor reads all records, and changes nothing.",
            Self::OtherProcess => "This agent may not work on this process.",
            Self::OtherStep => "This agent's key is limited to other steps. See get_work for steps to claim.",
            Self::OnlySteps => {
                "This key only works single steps, or only starts runs. Use a key for the whole process."
            }
            Self::Machine => "This credential is for administration. It calls no tool and reads no run.",
            Self::NotAgent => "Only an agent claims a step. People act on work items with decide.",
            Self::NotAgentOfStep => {
                "Only the agents in access.agents work on this step. An owner of the process can add one."
            }
            Self::NotThroughGateway => {
                "The bindings give this step only to agents that come through their gateway. Connect to its URL."
            }
            Self::NotSender => "Only an agent, an owner of the process or an operator sends events.",
            Self::NotSenderOfEvent => {
                "The bindings do not let you send this event. An owner of the process can add you to events."
            }
            Self::NotStarter => {
                "Only those in access.starters start this process. Ask one of its owners, or an operator."
            }
            Self::NotOwner => "Only an operator or an owner of this process may do this.",
            Self::NotReader => "The runs of this process are restricted. An owner can add somebody to access.readers.",
        })
    }
}

/// Converts a denial to a refusal. Do not use it for a run that the caller may not read: that is `not_found`.
impl From<Denied> for Refusal {
    fn from(denied: Denied) -> Self {
        Self::new(Code::Forbidden, denied.to_string())
    }
}
