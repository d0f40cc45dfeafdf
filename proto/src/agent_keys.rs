//! Agent keys: credentials that an operator creates for programs.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Caller, CallerKind, ClientInfo, Grant};

/// The beginning of each key, for secret scanners. The key's id, `_` and the secret follow.
pub const TOKEN_PREFIX: &str = "quorate_key_";
/// The identity id of a key is this and its name.
pub const IDENTITY_PREFIX: &str = "key:";

/// A marker in place of a step id, meaning that the key starts runs of the process. No step can have this id.
pub const START: &str = "+start";

/// An agent key without its secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentKey {
    /// The key's id, which is unique in the cluster.
    pub id: String,
    /// Keys with the same name are the same identity, so that one can replace the other.
    pub name: String,
    pub expires_at: Timestamp,
    /// The only processes that it works on, each with its only steps. Empty means all, in both places.
    pub processes: BTreeMap<String, BTreeSet<String>>,
    /// This and the fields below become [`Grant`]s.
    /// A space and the person's other name can follow.
    pub acts_for: Option<String>,
    pub publishes: BTreeSet<String>,
    pub cluster_status: bool,
    pub backup: bool,
}

impl AgentKey {
    pub fn identity(&self) -> String {
        format!("{IDENTITY_PREFIX}{}", self.name)
    }

    /// A key is never a person.
    pub fn caller(&self, org: &str) -> Caller {
        let mut caller = Caller {
            processes: (!self.processes.is_empty()).then(|| self.processes.keys().cloned().collect()),
            client: ClientInfo { address: None, id: Some(format!("key {}", self.id)) },
            ..Caller::new(org, CallerKind::Agent, self.identity())
        };
        let steps = self
            .processes
            .iter()
            .flat_map(|(process, steps)| steps.iter().map(move |step| Grant::Step { process, step }));
        let grants = steps
            .chain([Grant::Key])
            .chain(self.acts_for.iter().flat_map(|names| names.split(' ')).map(Grant::ActsFor))
            .chain(self.publishes.iter().map(|process| Grant::Publishes(process)))
            .chain(self.cluster_status.then_some(Grant::ClusterStatus))
            .chain(self.backup.then_some(Grant::Backup));
        for grant in grants {
            caller.grant(grant);
        }
        caller
    }
}
