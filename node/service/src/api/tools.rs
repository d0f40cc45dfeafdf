//! The names, descriptions and schemas of the tools.

use std::sync::OnceLock;
use std::time::Duration;

use agentprocess::json;
use serde::{Deserialize, Serialize};

use super::calls::schema::Schema;

/// The longest time limit of an evaluator, in seconds.
pub const EVALUATOR_TIMEOUT_MAX_S: u64 = 30;

/// The extension with which the holder of a claim gives it back, reports, and lists files (CLAIM-GIVE-BACK).
pub const CLAIMS_PROFILE: &str = "quorate-claims-1";
/// The extension with which it records the calls of outside tools, and gets receipts (TOOL-JOURNAL, RECEIPT).
pub const TOOLS_PROFILE: &str = "quorate-tools-1";
/// Adds tries, recorded results and the outcome `not_made` to the tools of [`TOOLS_PROFILE`].
pub const OUTCOMES_PROFILE: &str = "quorate-outcomes-1";
/// The extension with which it proposes and makes actions (ACTIONS).
pub const ACTIONS_PROFILE: &str = "quorate-actions-1";
/// The extension with which a gateway calls for an agent, and learns the rules of its calls (GATEWAY).
pub const GATEWAY_PROFILE: &str = "quorate-gateway-1";
/// The extension with which a gateway learns which pending call a request repeats, what became of it, and when it is its turn.
pub const PENDING_PROFILE: &str = "quorate-pending-1";
/// A profile without tools. A server with it is a copy, and a client with it may work there.
pub const COPY_PROFILE: &str = "quorate-copy-1";
/// The extension with which an agent finds and claims a step in one call (WORK-TAKE).
pub const TAKE_PROFILE: &str = "quorate-take-1";
/// The tools of the protocol come first.
const PROTOCOL_TOOLS: usize = 14;

#[derive(Debug)]
pub struct Tool {
    pub name: &'static str,
    /// Tells an agent what the tool does and when to use it.
    pub description: &'static str,
    /// JSON Schema of the arguments, without references to other schemas.
    pub input_schema: &'static str,
    pub writes: bool,
    /// Time limit of a call. It includes elections and waiting for permits.
    pub time_limit: Duration,
    pub(crate) id: ToolId,
    pub(crate) schema: OnceLock<Schema>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToolId {
    Describe,
    ListProcesses,
    StartRun,
    GetRun,
    GetWork,
    Claim,
    Renew,
    Upload,
    Submit,
    Escalate,
    Decide,
    Cancel,
    SendEvent,
    ListRuns,
    GiveBack,
    Report,
    Files,
    BeginCall,
    EndCall,
    RecordReads,
    Receipt,
    Steps,
    Take,
    SubmitAndTake,
    WithdrawAction,
    BeginAction,
    Actions,
    Claimed,
    CheckCall,
    FindCall,
    PendingCall,
    Turn,
}

impl ToolId {
    pub(crate) fn name(self) -> &'static str {
        // `TOOLS` has the order of `ToolId`. A test checks this.
        TOOLS[self as usize].name
    }

    pub fn tool(self) -> &'static Tool {
        &TOOLS[self as usize]
    }

    pub(crate) const fn time_limit(self) -> Duration {
        // `upload` needs a log entry for each chunk. An evaluator may check submitted work.
        let more = match self {
            Self::Upload => 20,
            Self::Submit | Self::SubmitAndTake | Self::Decide => EVALUATOR_TIMEOUT_MAX_S,
            Self::Describe
            | Self::ListProcesses
            | Self::StartRun
            | Self::GetRun
            | Self::GetWork
            | Self::Claim
            | Self::Renew
            | Self::Escalate
            | Self::Cancel
            | Self::SendEvent
            | Self::ListRuns
            | Self::GiveBack
            | Self::Report
            | Self::Files
            | Self::BeginCall
            | Self::EndCall
            | Self::RecordReads
            | Self::Receipt
            | Self::Steps
            | Self::WithdrawAction
            | Self::BeginAction
            | Self::Actions
            | Self::Claimed
            | Self::CheckCall
            | Self::FindCall
            | Self::PendingCall
            | Self::Turn
            | Self::Take => 0,
        };
        Duration::from_secs(10 + more)
    }
}

impl Tool {
    pub const fn new(
        id: ToolId,
        name: &'static str,
        description: &'static str,
        input_schema: &'static str,
        writes: bool,
    ) -> Self {
        Self { name, description, input_schema, writes, time_limit: id.time_limit(), id, schema: OnceLock::new() }
    }

    /// Whether the tool has the argument `waitSeconds`.
    pub fn can_wait(&self) -> bool {
        matches!(self.id, ToolId::Take | ToolId::PendingCall)
    }

    pub(crate) fn schema(&self) -> &Schema {
        self.schema.get_or_init(|| {
            let schema = json::parse(self.input_schema.as_bytes(), 100).ok();
            #[expect(clippy::expect_used, reason = "embedded text; a test compiles every one")]
            schema.and_then(|schema| Schema::compile(&schema)).expect("our own schemas compile")
        })
    }
}

macro_rules! tool {
    ($id:ident, $name:literal, $writes:literal, $description:literal) => {
        Tool::new(
            ToolId::$id,
            $name,
            $description,
            include_str!(concat!("../../../../schemas/tools/", $name, ".arguments.json")),
            $writes,
        )
    };
}

/// A tool that no list names, so that it needs no description.
macro_rules! extension {
    ($id:ident, $name:literal, $writes:literal) => {
        Tool::new(
            ToolId::$id,
            $name,
            "",
            include_str!(concat!("../../../../schemas/extensions/", $name, ".arguments.json")),
            $writes,
        )
    };
}

static TOOLS: [Tool; 32] = [
    tool!(Describe, "describe", false, "Returns the protocol version, profiles and limits of this server."),
    tool!(
        ListProcesses,
        "list_processes",
        false,
        "Lists the published processes: what each one does, when to start it, and its inputs."
    ),
    tool!(StartRun, "start_run", true, "Starts a run of a process with its inputs. Returns the run view."),
    tool!(
        GetRun,
        "get_run",
        false,
        "Returns a run: its data, the state of each step, the open work items, and the body of the process document."
    ),
    tool!(
        GetWork,
        "get_work",
        false,
        "Lists your work, oldest first: ready steps with their claim call, or for people work items with their decide call."
    ),
    tool!(
        Claim,
        "claim",
        true,
        "Claims a ready step. Returns a token, the step, the run data and the handoff of earlier attempts. Do the work, renew before expiresAt, then submit or escalate."
    ),
    tool!(Renew, "renew", true, "Extends your claim. Returns a new token, which replaces the old one."),
    tool!(Upload, "upload", true, "Stores a file and returns its id. Use the id as file evidence."),
    tool!(
        Submit,
        "submit",
        true,
        "Submits the work of your claim. After not_accepted, fix all issues and submit again with the same token."
    ),
    tool!(
        Escalate,
        "escalate",
        true,
        "Gives your claimed step to a person if you cannot finish it. This ends your claim."
    ),
    tool!(
        Decide,
        "decide",
        true,
        "For people: completes, approves, rejects, returns or fails a work item. Copy the arguments from the decide call of the work item."
    ),
    tool!(Cancel, "cancel", true, "For operators: cancels a run. Needs a reason."),
    tool!(
        SendEvent,
        "send_event",
        true,
        "For agents and operators: sends a named event to a run. A step that waits for the event receives it, now or later."
    ),
    tool!(
        ListRuns,
        "list_runs",
        false,
        "Lists the runs of the organization, newest first. The filter inputs needs exact names, types and values."
    ),
    extension!(GiveBack, "quorate_give_back", true),
    extension!(Report, "quorate_report", true),
    extension!(Files, "quorate_files", false),
    extension!(BeginCall, "quorate_begin_call", true),
    extension!(EndCall, "quorate_end_call", true),
    extension!(RecordReads, "quorate_record_reads", true),
    extension!(Receipt, "quorate_receipt", false),
    extension!(Steps, "quorate_steps", false),
    extension!(Take, "quorate_take", true),
    extension!(SubmitAndTake, "quorate_submit", true),
    extension!(WithdrawAction, "quorate_withdraw_action", true),
    extension!(BeginAction, "quorate_begin_action", true),
    extension!(Actions, "quorate_actions", false),
    extension!(Claimed, "quorate_claimed", false),
    extension!(CheckCall, "quorate_check_call", false),
    extension!(FindCall, "quorate_find_call", false),
    extension!(PendingCall, "quorate_pending_call", false),
    extension!(Turn, "quorate_turn", false),
];

/// The tools of the protocol, in the order of `describe`.
pub fn tools() -> &'static [Tool] {
    &TOOLS[..PROTOCOL_TOOLS]
}

/// The tools of the extensions. Programs can call them, but no list names them: they are not for models.
pub fn extension_tools() -> &'static [Tool] {
    &TOOLS[PROTOCOL_TOOLS..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tools_have_the_order_of_their_ids() {
        assert!(TOOLS.iter().enumerate().all(|(at, tool)| tool.id as usize == at && tool.id.name() == tool.name));
    }
}
