//! A rehearsal of a process, as the pages, the command line and the administration API show it.
//!
//! Doc comments here are the descriptions in the `OpenAPI` document.

use agentprocess::json::{self, Object, Value};
use agentprocess::time::Timestamp;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{ObjectBuilder, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::view::exact_object;

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RehearsalRequest {
    /// The text of the PROCESS.md.
    pub source: String,
    /// All moves from the start. The server keeps nothing between requests.
    #[serde(default)]
    pub moves: Vec<Move>,
}

/// One action of an agent, a person or the clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Move {
    #[serde(rename = "do")]
    pub kind: MoveKind,
    /// Id of the step. Optional if only one open step offers this move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// For `start`: the time of the start in RFC 3339. Default: now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// For `start`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inputs: Option<ExactObject>,
    /// For `submit`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<ExactObject>,
    /// For `submit`: the calls that the agent proposes, in their order. None is executed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<ProposedCall>,
    /// For `submit`: names of files that count as uploaded evidence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<String>,
    /// For `submit`: links as evidence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<String>,
    /// For `submit`. Required of agents.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,
    /// For `submit`: the chosen route.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// For `submit`: why this route was chosen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// For `submit`: the verdict of the step's check. Default: `pass`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<PlayedVerdict>,
    /// Required for `escalate`, `reject`, `return` and `fail`. Optional for `approve`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// For `event`: its name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// For `event`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<ExactObject>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ProposedCall {
    /// `SERVER/TOOL`.
    pub tool: String,
    #[serde(default)]
    pub arguments: ExactObject,
}

/// `accept` completes a step with the work that its check escalated. `skip` moves the clock to the `until` of a turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum MoveKind {
    #[default]
    Start,
    Submit,
    Escalate,
    Approve,
    Reject,
    Accept,
    Return,
    Fail,
    Event,
    Skip,
}

/// The verdict of a check. No model is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PlayedVerdict {
    Pass,
    Fail,
    Unsure,
    Unanswered,
}

/// The state of a rehearsal after its moves.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rehearsal {
    pub process: String,
    /// The content hash that the published version will have.
    pub hash: String,
    pub warnings: Vec<String>,
    /// The clock of the rehearsal. Only `skip` moves it.
    pub now: String,
    /// `null` until the run has ended.
    pub outcome: Option<String>,
    /// One entry for each move that was played.
    pub history: Vec<PlayedMove>,
    /// The first move that was refused. It changed nothing, and later moves were not played.
    pub refused: Option<RefusedMove>,
    /// Who can act now.
    pub turns: Vec<Turn>,
    /// Run data, as `get_run` shows it. Empty before the start.
    pub data: ExactObject,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PlayedMove {
    pub at: String,
    /// What happened, for people.
    pub text: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RefusedMove {
    /// Position in `moves`, from 1.
    pub number: usize,
    pub message: String,
    pub issues: Vec<String>,
}

/// The start of the run, or an open step.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Turn {
    /// `null` for the start.
    pub step: Option<String>,
    /// `agent`, `person`, or `server` for a step that waits.
    pub performer: String,
    /// The performer's name, for people.
    pub who: String,
    /// The instructions.
    pub text: String,
    pub moves: Vec<MoveKind>,
    /// The declaration of the inputs, of the output, or of the event's data.
    pub fields: ExactObject,
    /// The required kinds of evidence: `file`, `link`.
    pub evidence: Vec<String>,
    /// Empty if there is no choice.
    pub routes: Vec<TurnRoute>,
    /// The verdicts that the step's check can give. Empty if no check applies.
    pub verdicts: Vec<PlayedVerdict>,
    /// The event that the step waits for.
    pub event: Option<String>,
    /// When the wait ends, or the step becomes overdue.
    pub until: Option<String>,
    pub overdue: bool,
    /// The tools whose calls the agent can propose with `submit`.
    #[serde(default)]
    pub proposes: Vec<String>,
    /// For people: the actions that this approval allows, or that this step would execute.
    pub actions: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TurnRoute {
    pub to: String,
    pub when: Option<String>,
}

impl ProposedCall {
    /// The help text that says what [`Self::read_typed`] accepts.
    pub const HELP: &str = "the arguments as JSON, a list for several calls, or nothing";

    /// An error is an issue of the text.
    pub fn read_typed(tool: &str, text: &str) -> Result<Vec<Self>, String> {
        if text.trim().is_empty() {
            return Ok(Vec::new());
        }
        let issue = || format!(r#"{tool}: expected JSON, such as {{"amount": 48}}, or a list of such objects"#);
        let value = json::parse(text.as_bytes(), json::DEPTH_MAX).map_err(|_| issue())?;
        let call = |arguments: &Value| {
            let arguments = ExactObject(arguments.as_object().ok_or_else(issue)?.clone());
            Ok(Self { tool: tool.to_owned(), arguments })
        };
        value.as_array().unwrap_or(std::slice::from_ref(&value)).iter().map(call).collect()
    }
}

impl MoveKind {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Submit => "submit",
            Self::Escalate => "escalate",
            Self::Approve => "approve",
            Self::Reject => "reject",
            Self::Accept => "accept",
            Self::Return => "return",
            Self::Fail => "fail",
            Self::Event => "event",
            Self::Skip => "skip",
        }
    }

    pub fn takes_note(self) -> bool {
        matches!(self, Self::Escalate | Self::Approve | Self::Reject | Self::Return | Self::Fail)
    }

    /// Whether the move has the values of [`Turn::fields`].
    pub fn takes_values(self) -> bool {
        matches!(self, Self::Start | Self::Submit | Self::Event)
    }
}

impl PlayedVerdict {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Fail => "fail",
            Self::Unsure => "unsure",
            Self::Unanswered => "unanswered",
        }
    }
}

impl Turn {
    /// The text of a button or menu entry.
    pub fn label(&self, kind: MoveKind) -> &'static str {
        match kind {
            MoveKind::Start => "Start the rehearsal",
            MoveKind::Submit => "Submit the work",
            MoveKind::Escalate => "Escalate",
            MoveKind::Approve => "Approve",
            MoveKind::Reject => "Reject",
            MoveKind::Accept => "Accept the checked work",
            MoveKind::Return => "Return it",
            MoveKind::Fail => "End the run as failed",
            MoveKind::Event => "Send the event",
            MoveKind::Skip if self.event.is_some() => "Let it time out",
            MoveKind::Skip if self.performer == "server" => "Skip the wait",
            MoveKind::Skip => "Let it become overdue",
        }
    }

    pub fn needs(&self, evidence: &str) -> bool {
        self.evidence.iter().any(|kind| kind == evidence)
    }

    /// A move of this turn with the `values` of its fields. It replays the same at a later time. An error is an issue of a field.
    pub fn new_move(&self, kind: MoveKind, values: Object, now: Timestamp) -> Result<Move, String> {
        let mut new = Move { kind, step: self.step.clone(), ..Move::default() };
        if kind == MoveKind::Start {
            (new.at, new.inputs) = (Some(now.to_string()), Some(ExactObject(values)));
        } else if kind == MoveKind::Submit {
            new.output = Some(ExactObject(values));
        } else if kind == MoveKind::Event {
            let object = |data: &Value| data.as_object().cloned().map(ExactObject).ok_or("event.data: expected object");
            new.data = values.get("data").map(object).transpose()?;
            new.step = None;
            new.name.clone_from(&self.event);
        }
        Ok(new)
    }
}

/// An object of users, with all digits of its numbers and the order of its fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExactObject(pub Object);

impl Serialize for ExactObject {
    fn serialize<S: Serializer>(&self, json: S) -> Result<S::Ok, S::Error> {
        RawValue::from_string(self.0.to_string()).map_err(S::Error::custom)?.serialize(json)
    }
}

impl<'de> Deserialize<'de> for ExactObject {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        exact_object(json).map(Self)
    }
}

impl PartialSchema for ExactObject {
    fn schema() -> RefOr<Schema> {
        RefOr::T(Schema::Object(ObjectBuilder::new().build()))
    }
}

impl ToSchema for ExactObject {}
