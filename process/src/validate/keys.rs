//! The keys that each kind of step allows (§2.2, KEY-APPLIES).

use KindKey::{Agent, Approve, Finish, Parallel, Task, Wait, WaitFor, WaitUntil};

/// The key that sets the kind of a step. A step has exactly one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KindKey {
    Agent,
    Task,
    Approve,
    Wait,
    WaitUntil,
    WaitFor,
    Finish,
    Parallel,
}

const KIND_KEYS: [KindKey; 8] = [Agent, Task, Approve, Wait, WaitUntil, WaitFor, Finish, Parallel];

/// The other keys except `id`, each with the kinds of step that allow it.
const OPTIONAL_KEYS: [(&str, &[KindKey]); 11] = [
    ("output", &[Agent, Task]),
    ("evidence", &[Agent, Task]),
    ("next", &[Agent, Task, Approve, Wait, WaitUntil, WaitFor, Parallel]),
    ("person", &[Task, Approve]),
    ("on_reject", &[Approve]),
    ("due", &[Agent, Task, Approve]),
    ("timeout", &[WaitFor]),
    ("on_timeout", &[WaitFor]),
    ("check", &[Agent, Task]),
    ("advisory", &[Agent, Task]),
    ("workflow", &[Agent]),
];

impl KindKey {
    pub(super) fn name(self) -> &'static str {
        match self {
            Agent => "agent",
            Task => "task",
            Approve => "approve",
            Wait => "wait",
            WaitUntil => "wait_until",
            WaitFor => "wait_for",
            Finish => "finish",
            Parallel => "parallel",
        }
    }

    pub(super) fn from_name(name: &str) -> Option<Self> {
        KIND_KEYS.into_iter().find(|kind| kind.name() == name)
    }

    pub(super) fn all_names() -> String {
        KIND_KEYS.map(Self::name).join(", ")
    }

    /// The names of all keys that a step of this kind allows. If the kind is unknown, the keys of all kinds.
    pub(super) fn allowed_keys(kind: Option<Self>) -> Vec<&'static str> {
        let kinds = KIND_KEYS.into_iter().filter(|each| kind.is_none_or(|kind| kind == *each)).map(Self::name);
        let optional = OPTIONAL_KEYS.into_iter().map(|(name, _)| name);
        let optional = optional.filter(|name| kind.is_none_or(|kind| !kind.forbids(name)));
        std::iter::once("id").chain(kinds).chain(optional).collect()
    }

    /// Whether only other kinds of step allow this key.
    pub(super) fn forbids(self, key: &str) -> bool {
        OPTIONAL_KEYS.iter().any(|(name, kinds)| *name == key && !kinds.contains(&self))
    }

    /// Whether an agent or person submits output for this kind of step.
    pub(super) fn is_work(self) -> bool {
        matches!(self, Agent | Task)
    }
}
