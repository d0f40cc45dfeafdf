//! The people, groups and agents that bindings name.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Somebody who has a right.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Principal {
    Group(String),
    /// An e-mail address in lower case.
    Person(String),
    /// The identity id of a person.
    Identity(String),
    /// The identity id of an agent.
    Agent(String),
    /// Each agent that comes through the gateway with this identity id, or only this agent or group.
    Through(String, Option<Box<Principal>>),
}

impl Principal {
    /// Reads the form of the bindings, such as `group:g_hr`.
    pub fn parse(text: &str) -> Option<Self> {
        if let Some((only, gateway)) = text.split_once(" through:") {
            let only = Self::parse(only).filter(|only| matches!(only, Self::Group(_) | Self::Agent(_)))?;
            let Self::Agent(gateway) = Self::parse(&format!("agent:{gateway}"))? else { return None };
            return Some(Self::Through(gateway, Some(Box::new(only))));
        }
        match text.split_once(':') {
            Some((_, name)) if name.is_empty() || name.trim() != name => None,
            Some(("group", name)) => Some(Self::Group(name.to_owned())),
            Some(("id", name)) => Some(Self::Identity(name.to_owned())),
            Some(("agent", name)) => Some(Self::Agent(name.to_owned())),
            Some(("through", name)) => Some(Self::Through(name.to_owned(), None)),
            Some(_) => None,
            None => agentprocess::is_valid_person(text).then(|| Self::Person(text.to_ascii_lowercase())),
        }
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Group(name) => write!(f, "group:{name}"),
            Self::Person(address) => f.write_str(address),
            Self::Identity(id) => write!(f, "id:{id}"),
            Self::Agent(id) => write!(f, "agent:{id}"),
            Self::Through(gateway, None) => write!(f, "through:{gateway}"),
            Self::Through(gateway, Some(only)) => write!(f, "{only} through:{gateway}"),
        }
    }
}
