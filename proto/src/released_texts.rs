//! The texts that programs recognize by their wording. **These texts never change.**
//!
//! Each is stored in rows, or is all that a released message or API says about its reason. Other releases write and read it too, so
//! another wording would change what a cluster does during an upgrade. Writers take their words from this module, and readers call
//! its functions:
//!
//! ```
//! use quorate_proto::released_texts::{CANNOT_RESTART, NodeProblem};
//!
//! let warning = format!("it {CANNOT_RESTART} with these settings");
//! assert!(NodeProblem::CannotRestart.is_in(&warning));
//! ```
//!
//! The words around such a text can change. A new reason gets a variant or a field, and no text here. The notes of questions from
//! earlier releases are frozen in `statemachine/src/replay/questions`, and the texts that the worker reads in
//! [`quorate_views::texts`].

use agentprocess::FieldType;
use agentprocess::issue_words::{EXPECTED, EXPECTED_ONE_OF, MISSING, NOT_DECLARED, OVER, PERSON, REQUIRED};

pub const NO_LEADER: &str = "has no leader";
pub const CANNOT_RESTART: &str = "cannot restart";
pub const REPLACED: &str = "so this cluster takes no writes, and makes no calls, receipts or messages; stop it";

/// A problem in the status that a node sends to its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeProblem {
    /// A group has its majority, but no leader.
    NoLeader,
    /// The node runs with settings or TLS files that are no longer those on its disk.
    CannotRestart,
}

impl NodeProblem {
    pub fn is_in(self, problem: &str) -> bool {
        match self {
            Self::NoLeader => problem.ends_with(NO_LEADER),
            Self::CannotRestart => problem.contains(CANNOT_RESTART),
        }
    }
}

pub const REMOVED: &str = "was removed from the cluster";
pub const FINAL_REMOVAL: &str = "its removal is final, so it does not join again by itself";
pub const OTHER_CLUSTER: &str = "it belongs to cluster";
pub const OTHER_KEY: &str = "it cannot prove";
pub const OTHER_NODE: &str = "it is node";
pub const SLOW_LOOKUP: &str = "DNS has not answered for its host name";

/// Why a call to a peer has failed. The protocol between nodes sends only a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerFailure {
    /// The calling node was removed from the cluster.
    Removed,
    /// No group needs the calling node, and its removal is final. This has the form of an objection, so that a node of any release
    /// stays out.
    FinalRemoval,
    OtherCluster,
    /// The hello is not signed with the key of its node.
    OtherKey,
    /// Another node than the expected one has answered.
    OtherNode,
    /// The lookup of the host name takes too long.
    SlowLookup,
}

impl PeerFailure {
    pub fn is_in(self, reason: &str) -> bool {
        match self {
            Self::Removed => reason.contains(REMOVED),
            Self::FinalRemoval => reason == FINAL_REMOVAL,
            Self::OtherCluster => reason.contains(OTHER_CLUSTER),
            Self::OtherKey => reason.contains(OTHER_KEY),
            Self::OtherNode => reason.split(OTHER_NODE).skip(1).any(|rest| rest.starts_with(' ')),
            Self::SlowLookup => reason.contains(SLOW_LOOKUP),
        }
    }
}

pub const RUN_NOT_FOUND: &str = "No such run in this organization. Check the runId, or list runs with list_runs.";
pub const NOT_ASSIGNEE: &str = "is assigned to decide it";
pub const TOKEN_REQUIRED: &str = "an access token is required";
pub const HOST_NOT_ALLOWED: &str = "host name is not allowed";
pub const NOT_READY: &str = "not ready";

/// A refusal of the server that a client cannot tell by its code or its status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerRefusal {
    RunNotFound,
    /// The caller is not the assignee of the work item.
    NotAssignee,
    TokenRequired,
    HostNotAllowed,
    NotReady,
}

impl ServerRefusal {
    pub fn is_in(self, message: &str) -> bool {
        match self {
            Self::RunNotFound => message == RUN_NOT_FOUND,
            Self::NotAssignee => message.contains(NOT_ASSIGNEE),
            Self::TokenRequired => message.contains(TOKEN_REQUIRED),
            Self::HostNotAllowed => message.contains(HOST_NOT_ALLOWED),
            Self::NotReady => message.starts_with(NOT_READY),
        }
    }
}

/// The message of a take without a step. The proposer compares the leader's refusal with its own.
pub const NO_WORK: &str = "No step is ready.";
/// The message of a claim whose step has changed. The proposer compares it in the same way.
pub const STEP_CHANGED: &str = "The step has just changed. Send the same call with the same requestId again.";
/// The end of the catalog's stored refusal to change a removed node.
pub const ADD_AGAIN_ADVICE: &str = "To add it again, start it with an empty data folder.";

/// The words of a refusal with `retry` that the sender of a webhook gets as "delivery".
pub const SAME_CALL: &str = "call with the same requestId";

/// The start of an issue of submitted work that lacks a required call.
pub const CALLS_ISSUE: &str = "calls: ";
/// The start of an issue about the proposed or unfinished actions of a step.
pub const ACTIONS_ISSUE: &str = "actions: ";
/// The start of an issue with a model's answer to a question of a check.
pub const CHECK_ISSUE: &str = "check: ";
/// The start of an issue about one item of evidence. Its reference follows.
pub const EVIDENCE_ISSUE: &str = "evidence ";

/// What an issue of a call says about its argument. The protocol defines these words, and `agentprocess` writes those about fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgumentIssue<'a> {
    Missing,
    NotDeclared,
    WrongType(FieldType),
    /// Holds the allowed values, with commas between them.
    NotOneOf(&'a str),
    /// Holds the limit with its unit, such as `500 characters`.
    TooLong(&'a str),
    /// The step requires a file as evidence.
    FileRequired,
    Required,
    Other,
}

impl<'a> ArgumentIssue<'a> {
    /// `message` is the part of the issue after its path and the colon.
    pub fn read(message: &'a str) -> Self {
        if let Some(values) = message.strip_prefix(EXPECTED_ONE_OF) {
            return Self::NotOneOf(values);
        }
        if let Some(limit) = message.strip_prefix(OVER) {
            return Self::TooLong(limit);
        }
        match message {
            MISSING => Self::Missing,
            NOT_DECLARED => Self::NotDeclared,
            _ if message.strip_prefix("file ") == Some(REQUIRED) => Self::FileRequired,
            REQUIRED => Self::Required,
            _ if message.strip_prefix(EXPECTED) == Some(PERSON) => Self::WrongType(FieldType::Person),
            _ => message.strip_prefix(EXPECTED).and_then(FieldType::from_name).map_or(Self::Other, Self::WrongType),
        }
    }
}

/// The start of the note of a step whose run an owner must confirm after a restore.
pub const WAITS: &str = "This run waits for an owner after a restore.";
/// The start of the note of a step that may have acted before a restore.
pub const NEEDS_CHECK: &str = "This step needs a check after a restore.";

/// Whether a text has the words with which both of these sentences end.
pub fn mentions_restore(text: &str) -> bool {
    text.contains("after a restore.")
}

/// The reason of the reassignment with which a member takes the work item of a group.
pub const TAKEN_REASON: &str = "Taken from the group.";
/// The reason of the reassignment that gives a taken work item back to its group.
pub const RELEASED_REASON: &str = "Released to the group.";

/// In the text of a work item, the list of what it allows follows these words.
pub const HEADING: &str = "\n\nApproving does this:";
/// The heading of that list in a question about calls.
pub const QUESTION_HEADING: &str = "\n\nThis is about these calls:";
/// These words follow the heading instead of a list that is too long.
pub const TOO_LONG: &str = " more than fits here.";
pub const ACTION: &str = "Action";
pub const NO_ACTION: &str = "No action is proposed.";
pub const MAY_CALL: &str = "may call";
pub const GETS_RECEIPT: &str = "gets a receipt for";
pub const MORE_CALLS: &str = "It allows more calls than fit here.";

/// Removes the list that the server adds to the text of a work item, for clients that know only the protocol. Its arguments are JSON,
/// so they have no line feed and cannot contain the heading. An author can write the heading, so the lines after it must have the form
/// of the server's.
pub fn without_allowed(text: &str) -> &str {
    let splits = [HEADING, QUESTION_HEADING].into_iter().filter_map(|heading| text.rsplit_once(heading));
    let Some((own, added)) = splits.max_by_key(|(own, _)| own.len()) else { return text };
    let is_of_server = |line: &str| match line.split(' ').collect::<Vec<_>>()[..] {
        [ACTION, number, tool, ..] => number.ends_with(':') && tool.contains('/'),
        [_, "may", "call", tool, ..] => tool.contains('/'),
        [_, "gets", "a", "receipt", "for", values, ..] => values.starts_with('{'),
        _ => line == NO_ACTION || line.starts_with(MORE_CALLS),
    };
    let is_list = added.strip_prefix('\n').is_some_and(|lines| lines.split('\n').all(is_of_server));
    if is_list || added.starts_with(TOO_LONG) { own } else { text }
}

/// In the audit log, the first change of proposed bindings is these words and the id of the proposal.
pub const ONLY_PROPOSES: &str = "only proposes this, as";

pub fn is_proposal(first_change: &str) -> bool {
    first_change.starts_with(ONLY_PROPOSES)
}

/// How a line of the changes to bindings ends if a value was replaced.
pub fn changed_value(old: &str, new: &str) -> String {
    format!("changed from {old} to {new}")
}

/// The role, its old group and its new group, if this line of the changes to bindings gives a role another group.
pub fn read_changed_role(change: &str) -> Option<(&str, String, String)> {
    let (role, groups) = change.strip_prefix("roles.")?.split_once(": changed from ")?;
    // A name that is not plain YAML is written as a JSON string.
    let first = serde_json::Deserializer::from_str(groups).into_iter::<String>().next().and_then(Result::ok);
    let (old, new) = match first {
        Some(old) => (old, groups.split_once("\" to ")?.1),
        None => groups.split_once(" to ").map(|(old, new)| (old.to_owned(), new))?,
    };
    Some((role, old, serde_json::from_str(new).unwrap_or_else(|_| new.to_owned())))
}

/// In the administration API, the line of a changed schedule has these words before its next times.
pub const NEXT_TIMES_LABEL: &str = "Next: ";

/// The end of the line of a changed schedule, from [`NEXT_TIMES_LABEL`] on.
pub fn next_times(line: &str) -> Option<&str> {
    line.find(NEXT_TIMES_LABEL).map(|start| &line[start..])
}

/// In the list of what a restore has undone, the text of a lost run has these words before its business key.
pub const LOST_KEY: &str = "; key: ";
/// In the same list, a protection has these words if it belongs to a lost version.
pub const APPLY_AGAIN: &str = ". APPLY THE PROCESS AGAIN";

pub fn without_lost_key(text: &str) -> &str {
    text.split_once(LOST_KEY).map_or(text, |(text, _)| text)
}

pub fn needs_lost_version(protection: &str) -> bool {
    protection.contains(APPLY_AGAIN)
}
