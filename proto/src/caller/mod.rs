//! The caller of a tool.

mod stored;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

pub use stored::Grants;

/// An authenticated identity in one organization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub org: String,
    pub kind: CallerKind,
    /// Stable identity id, shown as `by` and `startedBy` (BY-FORM).
    pub id: String,
    /// E-mail address of a human, if known. Processes assign steps to people by it.
    pub person: Option<String>,
    /// Group ids. An operator's groups include the organization's operator group (GROUP-LIVE).
    pub groups: BTreeSet<String>,
    pub grants: Grants,
    /// Whether this is a human operator (OPERATOR).
    pub operator: bool,
    /// Processes that an agent may work on; `None` means all (WORK-MAY).
    pub processes: Option<BTreeSet<String>>,
    /// The caller's client, for the audit log. It influences no outcome.
    pub client: ClientInfo,
}

impl Caller {
    /// A caller without groups and grants that may work on all processes.
    pub fn new(org: &str, kind: CallerKind, id: impl Into<String>) -> Self {
        Self {
            org: org.to_owned(),
            kind,
            id: id.into(),
            person: None,
            groups: BTreeSet::new(),
            grants: Grants::default(),
            operator: false,
            processes: None,
            client: ClientInfo::default(),
        }
    }

    /// The identity id, and the address if it is known.
    pub fn own_names(&self) -> impl Iterator<Item = &str> + Clone {
        [self.id.as_str()].into_iter().chain(self.person.as_deref())
    }
}

/// The program that sent a call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientInfo {
    /// IP address, as far as the server trusts the proxies on the way.
    pub address: Option<String>,
    /// Id of the OAuth client.
    pub id: Option<String>,
}

/// A credential belongs to exactly one kind of identity (IDENT-KINDS).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CallerKind {
    Agent,
    Human,
}

impl CallerKind {
    /// The name that fingerprints and logs use.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Agent => "agent",
            Self::Human => "human",
        }
    }
}
