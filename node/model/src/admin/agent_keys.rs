//! Bodies of the API for agent keys.

use quorate_proto::agent_keys::{AgentKey, START};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What an agent key may do. With `publishes`, `clusterStatus` or `backup`, it can do nothing else.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct KeyRights {
    /// The only processes that it works on, each as `PROCESS` or as `PROCESS/STEP`. Default: all.
    pub processes: Vec<String>,
    /// The processes whose runs it starts, without doing their steps or sending events.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub starts: Vec<String>,
    /// The e-mail address or identity id of the person whose assistant uses the key. It gets none of that person's rights.
    pub acts_for: Option<String>,
    /// The processes that it imports and publishes.
    pub publishes: Vec<String>,
    /// Whether it reads the status of the cluster.
    pub cluster_status: bool,
    /// Whether it starts backups.
    pub backup: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateKeyRequest {
    /// Keys with the same name are the same identity.
    pub name: String,
    /// How long the key is valid, such as `12h`. Default: `90d`. At most `730d`.
    pub ttl: Option<String>,
    #[serde(default)]
    pub rights: KeyRights,
}

/// An agent key without its secret.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyDetails {
    pub id: String,
    /// The identity id in runs and in the audit log: `key:` and the name.
    pub identity: String,
    /// RFC 3339.
    pub expires_at: String,
    pub rights: KeyRights,
}

#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct CreatedKey {
    pub key: KeyDetails,
    /// The bearer token. It is shown only here.
    pub token: String,
    /// Processes and steps that are not published.
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListedKey {
    pub key: KeyDetails,
    pub expired: bool,
    pub created_at: String,
    pub created_by: String,
    /// Up to ten minutes too early. `null`: never.
    pub last_used_at: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct KeyList {
    /// Sorted by name, then by age.
    pub items: Vec<ListedKey>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RevokedKey {
    pub id: String,
}

impl From<AgentKey> for KeyDetails {
    fn from(key: AgentKey) -> Self {
        let identity = key.identity();
        let AgentKey { id, expires_at, acts_for, publishes, cluster_status, backup, .. } = key;
        let mut processes = Vec::new();
        let mut starts = Vec::new();
        for (process, steps) in key.processes {
            starts.extend(steps.contains(START).then(|| process.clone()));
            processes.extend(steps.iter().filter(|step| *step != START).map(|step| format!("{process}/{step}")));
            processes.extend(steps.is_empty().then_some(process));
        }
        let rights = KeyRights {
            processes,
            starts,
            acts_for: acts_for.and_then(|names| names.split(' ').next().map(str::to_owned)),
            publishes: publishes.into_iter().collect(),
            cluster_status,
            backup,
        };
        Self { id, identity, expires_at: expires_at.to_string(), rights }
    }
}

impl KeyRights {
    pub fn is_machine(&self) -> bool {
        !self.publishes.is_empty() || self.cluster_status || self.backup
    }

    /// Describes the key's rights, such as "publishes leave; starts backups".
    pub fn summary(&self) -> String {
        let processes = if self.processes.is_empty() { "all processes".to_owned() } else { self.processes.join(", ") };
        let parts = [
            (!self.is_machine() && (self.starts.is_empty() || !self.processes.is_empty()))
                .then(|| format!("works on {processes}")),
            (!self.starts.is_empty()).then(|| format!("starts {}", self.starts.join(", "))),
            self.acts_for.as_ref().map(|person| format!("acts for {person}")),
            (!self.publishes.is_empty()).then(|| format!("publishes {}", self.publishes.join(", "))),
            self.cluster_status.then(|| "reads the cluster status".to_owned()),
            self.backup.then(|| "starts backups".to_owned()),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }
}
