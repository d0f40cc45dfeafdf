//! Remembers for which processes agents have lately asked this node for work. This is only a hint for people.

use std::sync::Mutex;
use std::time::Duration;

use quorate_proto::{Caller, CallerKind};

use super::expiring::ExpiringMap;
use super::offers::lock;
use crate::api::Api;
use crate::api::updates::resources::NAME_BYTES_MAX;

/// How long an agent counts as recently seen. An idle `quorate worker` asks every 30 seconds. The page of a run names this time.
const LATELY: Duration = Duration::from_mins(2);

/// The organizations and processes for which agents have asked lately. `None` stands for all processes.
pub(crate) struct RecentAgents(Mutex<ExpiringMap<(String, Option<String>)>>);

impl Default for RecentAgents {
    fn default() -> Self {
        Self(Mutex::new(ExpiringMap::new(LATELY)))
    }
}

impl RecentAgents {
    /// `process` is the filter of `get_work`.
    pub(crate) fn note(&self, caller: &Caller, process: Option<&str>) {
        if caller.kind != CallerKind::Agent || process.is_some_and(|name| name.len() > NAME_BYTES_MAX) {
            return;
        }
        let mut asked = lock(&self.0);
        let Some(allowed) = &caller.processes else {
            asked.insert((caller.org.clone(), process.map(str::to_owned)));
            return;
        };
        for name in allowed.iter().filter(|name| process.is_none_or(|process| process == name.as_str())) {
            asked.insert((caller.org.clone(), Some(name.clone())));
        }
    }
}

impl Api {
    /// Whether an agent has asked this node for work of this process in the last two minutes.
    pub fn agent_asked_lately(&self, org: &str, process: &str) -> bool {
        let asked = lock(&self.recent_agents.0);
        [None, Some(process.to_owned())].into_iter().any(|process| asked.contains(&(org.to_owned(), process)))
    }
}
