//! Tool calls in a run's journal (TOOL-JOURNAL), and for the people who reconcile them.

use agentprocess::json::Object;
use quorate_views::{OrderedMap, Raw, View};

use super::RecordedRule;
use crate::call_state::KnownOutcome;
use crate::tools::{CallAnswer, CallOutcome};

/// The fields of all events about a call. Each event has some of them.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct CallEvent {
    /// The call's number in its step, if it may write.
    pub call: Option<u64>,
    /// The tool, as `SERVER/TOOL`.
    pub tool: String,
    pub arguments: Option<Object>,
    /// The hash of each other argument: those that are secret, or too large.
    pub hashed: Object,
    /// The idempotency key.
    pub key: String,
    pub rule: Raw<RecordedRule>,
    /// The number of the action that it proposes or makes. Lists leave the rule out, so this and the next field repeat it.
    pub action: Option<u64>,
    #[view(rename = "announcedAt")]
    pub foreign_intent_at: Raw<String>,
    pub outcome: Raw<CallOutcome>,
    /// The start of the tool's answer, or the reference of a call that was executed by hand.
    pub result: Option<String>,
    pub result_cut: Option<bool>,
    /// Why it was refused or freed.
    pub reason: Option<String>,
    /// The answer of the person who has reconciled it.
    pub answer: Raw<CallAnswer>,
    pub note: Option<String>,
    pub needs_second_person: Option<bool>,
    /// The pointers of the masked arguments.
    pub secrets: Vec<String>,
    pub display: Option<CallDisplay>,
}

impl CallEvent {
    /// Returns the call's number in its step, or 0 if it has none.
    pub fn number(&self) -> u64 {
        self.call.unwrap_or(0)
    }

    pub fn arguments(&self) -> Object {
        self.arguments.clone().unwrap_or_default()
    }

    /// An empty rule if the bindings had none.
    pub fn rule(&self) -> RecordedRule {
        self.rule.get().unwrap_or_default()
    }

    pub fn needs_second_person(&self) -> bool {
        self.needs_second_person == Some(true)
    }
}

/// How the present rule shows the arguments of a call. Signed exports lack it, since it changes with the bindings.
#[derive(Clone, Debug, Default, View)]
#[view(default)]
pub struct CallDisplay {
    /// How to show the arguments. It has the form of the bindings, like the other fields.
    pub show: Object,
    pub headline: Option<String>,
    #[view(optional)]
    pub amount: Option<Object>,
}

/// What the list of calls adds to the [entry](super::AuditEntry) that begins or refuses a call.
#[derive(Clone, Debug, Default, View)]
#[view(optional)]
pub struct CallListFields {
    pub agent: Option<String>,
    /// The name of one of [`KnownOutcome::LISTED`].
    pub outcome: String,
    pub result: Option<String>,
    #[view(rename = "settledBy")]
    pub reconciled_by: Option<String>,
    pub display: Option<CallDisplay>,
}

/// The unreconciled calls of a run, and then its latest ones.
#[derive(Clone, Debug, View)]
pub struct CallStatusList {
    pub process: String,
    pub calls: Vec<CallStatus>,
    pub omitted: u64,
}

/// A call that may write, with what people can say about it. The administration API describes the fields.
#[derive(Clone, Debug, View)]
pub struct CallStatus {
    /// The event that has begun it, without the rule.
    #[view(flatten)]
    pub begun: CallEvent,
    pub run: String,
    pub process: String,
    pub step: String,
    pub at: String,
    pub outcome: Raw<KnownOutcome>,
    #[view(optional)]
    pub result: Option<String>,
    #[view(rename = "unsettled")]
    pub unreconciled: bool,
    pub freed: bool,
    pub answers: Vec<CallAnswer>,
    /// The reason for each of these answers that the reader may not give.
    #[view(optional)]
    pub refused: Option<OrderedMap<String>>,
    #[view(default)]
    pub again_asked_by: Option<String>,
    pub on_repeat: Raw<OnRepeat>,
    pub reworked_by: Vec<String>,
}

/// What becomes of the same call after a return or a rework.
#[derive(Clone, Copy, Debug, PartialEq, Eq, View)]
pub enum OnRepeat {
    #[view(rename = "made")]
    Executed,
    /// The agent gets the recorded result.
    Recorded,
    Refused,
    Skipped,
}
