//! The resources that clients can read and wait for: the caller's work list, and runs.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Object;
use quorate_model::view::{ACTIONS_SCHEME, FILE_INPUTS_SCHEME, INPUTS_SCHEME, Journal, RunContext};
use quorate_proto::{Caller, CallerKind, Code, Refusal, RunId};
use quorate_statemachine::shard::topics::Topic;

use super::subscriptions::{RESOURCES_MAX, Subscription};
use crate::api::Api;
use crate::api::envelope::{Envelope, retry};
use crate::api::work::work_list::WorkList;

/// The work list of the caller.
pub const WORK: &str = "work://ready";
/// The URI prefix before the name of a process, for the caller's work in that process.
pub const PROCESS_WORK: &str = "work://ready/";
/// The URI prefix before the id of a run.
pub const RUN: &str = "run://";

/// Maximum length of a process name.
pub(crate) const NAME_BYTES_MAX: usize = 64;

#[derive(Clone, Copy)]
enum Resource<'a> {
    /// The work list of one process, or of all.
    Work(Option<&'a str>),
    Run(RunId),
}

impl<'a> Resource<'a> {
    fn parse(uri: &'a str) -> Option<Self> {
        if let Some(name) = uri.strip_prefix(PROCESS_WORK) {
            let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
            let is_name = (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed);
            return is_name.then_some(Self::Work(Some(name)));
        }
        if uri == WORK { Some(Self::Work(None)) } else { uri.strip_prefix(RUN)?.parse().ok().map(Self::Run) }
    }

    fn topics(self, caller: &Caller) -> BTreeSet<Topic> {
        match self {
            Self::Work(process) => Topic::work_in(caller, process),
            Self::Run(run) => [Topic::run(run)].into(),
        }
    }

    /// The work lists of agents among its topics.
    fn agent_lists(self, caller: &Caller) -> Vec<(Topic, WorkList)> {
        let (Self::Work(process), CallerKind::Agent) = (self, caller.kind) else { return Vec::new() };
        let processes: Vec<Option<&str>> = match (process, &caller.processes) {
            (None, Some(allowed)) => allowed.iter().map(|name| Some(name.as_str())).collect(),
            _ => vec![process],
        };
        let list = |process: Option<&str>| {
            let topic = Topic::work_in(caller, process).pop_first()?;
            Some((topic, WorkList { caller: caller.clone(), process: process.map(str::to_owned) }))
        };
        processes.into_iter().filter_map(list).collect()
    }
}

impl Api {
    /// Returns the same as the tool `get_work` or `get_run`, a [`RunContext`], a [`Journal`] or actions for a person, or the inputs of a
    /// version. `None` if there is no such resource.
    pub async fn read_resource(&self, caller: &Caller, uri: &str) -> Option<Envelope> {
        if let Some(run) = uri.strip_prefix(RunContext::SCHEME).filter(|_| caller.kind == CallerKind::Human) {
            return self.read_context(caller, run).await;
        }
        if let Some(run) = uri.strip_prefix(Journal::SCHEME).filter(|_| caller.kind == CallerKind::Human) {
            return Some(self.read_journal(caller, run).await);
        }
        // A gateway tells its agent why a pending call has failed.
        let reads_actions = caller.kind == CallerKind::Human || caller.gateway().is_some();
        if let Some(id) = uri.strip_prefix(ACTIONS_SCHEME).filter(|_| reads_actions) {
            return self.read_actions(caller, id).await;
        }
        if let Some(process) = uri.strip_prefix(FILE_INPUTS_SCHEME) {
            return Some(self.read_file_inputs(&caller.org, process).await);
        }
        if let Some(version) = uri.strip_prefix(INPUTS_SCHEME) {
            return self.read_inputs(&caller.org, version).await;
        }
        let mut arguments = Object::new();
        let tool = match Resource::parse(uri)? {
            Resource::Work(None) => "get_work",
            Resource::Work(Some(process)) => {
                arguments.set("process", process);
                "get_work"
            }
            Resource::Run(run) => {
                arguments.set("runId", run.to_string());
                "get_run"
            }
        };
        self.call(caller, tool, arguments.to_string()).await
    }

    /// Waits for changes of the resources that the caller can read. Omits all others.
    pub async fn subscribe(&self, caller: &Caller, uris: BTreeSet<String>) -> Result<Subscription, Refusal> {
        if !self.reaches_majority().await {
            return Err(retry("this node does not reach the majority of its cluster"));
        }
        let (mut resources, mut lists) = (Vec::new(), BTreeMap::new());
        for uri in uris.into_iter().take(RESOURCES_MAX) {
            let Some(resource) = Resource::parse(&uri) else { continue };
            if let (Resource::Work(Some(process)), CallerKind::Agent) = (resource, caller.kind)
                && self.is_hidden_from(caller, process).await?
            {
                continue;
            }
            // Nobody can wait for a run that they cannot read.
            let read = if let Resource::Run(_) = resource { self.read_resource(caller, &uri).await } else { None };
            match read.and_then(|envelope| envelope.error_code) {
                None => {
                    lists.extend(resource.agent_lists(caller));
                    resources.push((uri.clone(), resource.topics(caller)));
                }
                Some(Code::Retry) => return Err(retry("the shard of a run does not answer")),
                Some(_) => {}
            }
        }
        self.subscriptions.add_with_lists(caller, resources, lists)
    }
}
