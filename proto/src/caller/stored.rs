//! The stored form of a [`Caller`](super::Caller).
//!
//! The released format has no field for grants. So each grant is stored as a text among the groups, and begins with a control
//! character that authentication accepts in no group. An auditor in the group `finance` has the list `["\u{1}auditor:", "finance"]`.

use std::collections::BTreeSet;

use serde::ser::SerializeStruct as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{CallerKind, ClientInfo};
use crate::grant::Grant;

const PREFIX: char = '\u{1}';

/// The grants of a caller. It keeps those of a newer release, so that a node passes them on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Grants(BTreeSet<String>);

impl Grants {
    pub(crate) fn insert(&mut self, grant: Grant<'_>) {
        self.0.insert(grant.encode());
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Grant<'_>> {
        self.0.iter().filter_map(|text| Grant::decode(text))
    }
}

impl<'a> Grant<'a> {
    /// Whether a name cannot be that of a group, since it would be read as a grant.
    pub fn is_reserved(name: &str) -> bool {
        name.starts_with(PREFIX)
    }

    /// Encodes the grant as a text. Log entries hold these texts, so they never change.
    fn encode(self) -> String {
        match self {
            Self::Auditor => format!("{PREFIX}auditor:"),
            Self::Publishes(process) => format!("{PREFIX}publishes:{process}"),
            Self::ClusterStatus => format!("{PREFIX}status:"),
            Self::Backup => format!("{PREFIX}backup:"),
            Self::Step { process, step } => format!("{PREFIX}step:{process}/{step}"),
            Self::ActsFor(person) => format!("{PREFIX}for:{person}"),
            Self::Key => format!("{PREFIX}key:"),
            Self::Journal => format!("{PREFIX}journal:"),
            Self::Actions => format!("{PREFIX}actions:"),
            Self::Held => format!("{PREFIX}held:"),
            Self::Blind => format!("{PREFIX}blind:"),
            Self::Through(gateway) => format!("{PREFIX}through:{gateway}"),
            Self::Saw(finding) => format!("{PREFIX}saw:{finding}"),
            Self::CreatedBy(id) => format!("{PREFIX}by:{id}"),
            Self::Trigger => format!("{PREFIX}trigger:"),
        }
    }

    fn decode(text: &'a str) -> Option<Self> {
        match text.strip_prefix(PREFIX)?.split_once(':')? {
            ("auditor", _) => Some(Self::Auditor),
            ("publishes", process) => Some(Self::Publishes(process)),
            ("status", _) => Some(Self::ClusterStatus),
            ("backup", _) => Some(Self::Backup),
            ("step", path) => path.split_once('/').map(|(process, step)| Self::Step { process, step }),
            ("for", person) => Some(Self::ActsFor(person)),
            ("by", id) => Some(Self::CreatedBy(id)),
            ("through", gateway) => Some(Self::Through(gateway)),
            ("saw", finding) => Some(Self::Saw(finding)),
            ("key", _) => Some(Self::Key),
            ("journal", _) => Some(Self::Journal),
            ("actions", _) => Some(Self::Actions),
            ("held", _) => Some(Self::Held),
            ("blind", _) => Some(Self::Blind),
            ("trigger", _) => Some(Self::Trigger),
            _ => None,
        }
    }
}

/// `proto/tests/stored_types.rs` compares this type with the released one of the same name.
#[derive(Deserialize)]
struct Caller {
    org: String,
    kind: CallerKind,
    id: String,
    person: Option<String>,
    groups: BTreeSet<String>,
    operator: bool,
    processes: Option<BTreeSet<String>>,
    client: ClientInfo,
}

impl<'de> Deserialize<'de> for super::Caller {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Caller { org, kind, id, person, mut groups, operator, processes, client } =
            Caller::deserialize(deserializer)?;
        let grants = Grants(groups.extract_if(.., |name| Grant::is_reserved(name)).collect());
        Ok(Self { org, kind, id, person, groups, grants, operator, processes, client })
    }
}

/// Each write has a caller, so this copies no text.
impl Serialize for super::Caller {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { org, kind, id, person, groups, grants, operator, processes, client } = self;
        let mut fields = serializer.serialize_struct("Caller", 8)?;
        fields.serialize_field("org", org)?;
        fields.serialize_field("kind", kind)?;
        fields.serialize_field("id", id)?;
        fields.serialize_field("person", person)?;
        fields.serialize_field("groups", &groups.union(&grants.0).collect::<Vec<_>>())?;
        fields.serialize_field("operator", operator)?;
        fields.serialize_field("processes", processes)?;
        fields.serialize_field("client", client)?;
        fields.end()
    }
}
