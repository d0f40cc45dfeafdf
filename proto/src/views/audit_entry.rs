//! An entry of the audit log.

use agentprocess::json::Object;
use quorate_views::{Raw, View};

use super::{Amendment, Answered, Assignee, Objection, Origin, RecordedRule};
use crate::question::{Answer, QuestionKind};
use crate::tools::{CallAnswer, CallOutcome};

/// Who did what to a run, when and from where. An entry about the catalog shares the first fields.
///
/// The fields have no fixed order: the shard writes the act, then the stored row of a call, and then what the journal has of that call.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct AuditEntry {
    pub at: String,
    pub by: Option<String>,
    pub what: Raw<AuditAct>,
    pub run: String,
    pub process: String,
    pub step: String,
    /// The hash of the started version, or of the run data that the person saw.
    pub hash: Option<String>,
    pub assigned_before: Option<Assignee>,
    pub assigned_to: Option<Assignee>,
    pub tool: Option<String>,
    /// The number of the call in its step.
    pub call: Raw<u64>,
    /// The idempotency key.
    pub key: Option<String>,
    /// `test` for a call of a test run.
    pub mode: Option<String>,
    pub answered: Option<Answered>,
    pub rule: Raw<RecordedRule>,
    /// Lists leave the rule out, so this and the next field repeat it.
    pub action: Raw<u64>,
    #[view(rename = "announcedAt")]
    pub foreign_intent_at: Raw<String>,
    pub requester: Option<String>,
    pub approved_by: Raw<Vec<String>>,
    /// Whether one of the approvers is the requester, under any of her names.
    pub same_person: Option<bool>,
    /// Missing below feature level 7.
    pub consents: Raw<Vec<CallConsent>>,
    pub outcome: Raw<CallOutcome>,
    pub answer: Raw<CallAnswer>,
    pub needs_second_person: Option<bool>,
    pub arguments: Raw<Object>,
    pub hashed: Raw<Object>,
    pub result: Option<String>,
    pub reason: Option<String>,
    pub objection: Raw<Objection>,
    pub from: Option<Origin>,
    pub amended: Option<Amendment>,
    /// Whether the run was erased, so that only the stored row is left.
    pub erased: bool,
    /// Whether a placeholder replaces each identity id.
    pub anonymous: bool,
    /// The pointers of the masked arguments.
    pub secrets: Raw<Vec<String>>,
    /// The name of the person. Only a page has it, and the next field.
    pub by_name: Option<String>,
    /// The name of the run.
    pub case: Option<String>,
}

impl AuditEntry {
    pub fn is(&self, act: AuditAct) -> bool {
        self.what.as_str() == Some(act.as_str())
    }

    pub fn is_test(&self) -> bool {
        self.mode.as_deref() == Some("test")
    }
}

/// The acts on runs, and those on the catalog that an auditor's checks depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, View)]
pub enum AuditAct {
    Started,
    EventSent,
    Cancelled,
    HoldSet,
    HoldReleased,
    Reassigned,
    StopRequested,
    StopDeclined,
    Confirmed,
    ReaderRemoved,
    Asked,
    Commented,
    ClaimEnded,
    Answered,
    Submitted,
    Escalated,
    Returned,
    Completed,
    Approved,
    Rejected,
    Failed,
    ActionSkipped,
    ActionCorrected,
    ActionsLeftOut,
    CallBegun,
    #[view(rename = "call_made_by_hand")]
    CallExecutedByHand,
    CallEnded,
    CallRefused,
    #[view(rename = "call_settled")]
    CallReconciled,
    CallFreed,
    /// A change of a run without any of the acts above.
    Changed,
    ErasureRequested,
    ClusterRestored,
    ClusterRecovered,
}

/// An approval or an answer that has caused a call.
#[derive(Clone, Debug, View)]
#[view(keys)]
pub struct CallConsent {
    pub by: String,
    pub at: String,
    pub question: Vec<QuestionKind>,
    pub answer: Answer,
    /// The id of the approval that the person has given or renewed.
    #[view(optional)]
    pub approval: Option<String>,
}
