//! Reads what became of a held call from the view of its run. An owner can add steps to the process, so only `propose` and `make` have a meaning.

use std::time::SystemTime;

use rmcp::model::{CallToolResult, MetaObject};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::decisions::Decisions;
use super::stored_answer;
use crate::log::shorten;
use crate::replies;
use crate::tools::CallResult;

pub const PROPOSE: &str = "propose";
pub const APPROVE: &str = "approve";
pub const MAKE: &str = "make";
pub const DONE: &str = "done";
pub const REFUSED: &str = "refused";
pub const SESSION_RECORDED: &str = "session_recorded";
pub const NOT_MADE: &str = "not_made";
/// Runs have it in their inputs, and other replicas look for it there. So it never changes.
pub const SECOND_TIME: &str = "Second time: ";
const NOTE_CHARS: usize = 500;

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// For a person.
    Waiting,
    Running,
    Done,
    /// The tool has answered with an error. Without `final_errors`, the run stays open for an owner.
    Failed,
    Rejected,
    Refused,
    /// By its agent.
    Withdrawn,
    NotMade,
    /// The run has ended after the call began.
    Unknown,
}

impl State {
    pub fn is_open(self) -> bool {
        matches!(self, Self::Waiting | Self::Running)
    }
}

/// Sorts the calls of one agent. The clocks of two shards can differ, so the time only decides between calls that have not seen each other.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Order<'a> {
    /// 0 if the process has no such input.
    pub position: u64,
    pub started_at: &'a str,
    id: &'a str,
}

impl<'a> Order<'a> {
    pub fn new(position: &Value, started_at: &'a str, id: &'a str) -> Self {
        Self { position: position.as_u64().unwrap_or(0), started_at, id }
    }
}

/// How a request relates to the held call that answers it.
#[derive(Clone, Copy, PartialEq)]
pub enum Repeat {
    No,
    Retry,
    /// The call is still open, and others have come since. The agent may mean a retry or a second call.
    Ambiguous,
    /// The same, since it has asked with another order of keys.
    Reordered,
}

impl Repeat {
    pub fn is_unclear(self) -> bool {
        matches!(self, Self::Ambiguous | Self::Reordered)
    }
}

/// As the resource `actions://RUN` has it.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Action {
    state: ActionState,
    result: Option<String>,
    #[serde(default)]
    result_cut: bool,
}

impl Action {
    fn answer_text(&self) -> Option<String> {
        let recorded = self.result.as_deref().filter(|text| !text.is_empty())?;
        Some(match stored_answer::read_error(recorded) {
            Some(answer) => CallResult::of_answer(answer).text,
            None => stored_answer::shortened(recorded, self.result_cut, stored_answer::BYTES_MAX),
        })
    }
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ActionState {
    #[serde(alias = "not_made", alias = "expired")]
    Open,
    Failed,
    #[serde(other)]
    Other,
}

#[derive(Clone)]
pub struct HeldCall {
    /// The answer of `get_run`.
    view: Value,
    /// Only of a call that [has a problem](Self::has_problem).
    action: Option<Action>,
    pub decisions: Decisions,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl HeldCall {
    pub fn new(view: Value) -> Self {
        Self { view, action: None, decisions: Decisions::default() }
    }

    /// Takes the resource `actions://RUN`.
    pub fn set_actions(&mut self, actions: &Value) {
        self.action = Action::deserialize(&actions["actions"][0]).ok().filter(|_| self.has_problem());
        self.decisions = Decisions::new(actions, self.records());
    }

    /// Whether a person has approved or rejected it. Until then, a correction has no effect.
    pub fn has_decision(&self) -> bool {
        self.records().any(|record| record["decision"].is_string())
    }

    pub fn inputs(&self) -> &Value {
        &self.view["data"]["inputs"]
    }

    /// Whether it was allowed, and has then gone to a person or has ended early.
    pub fn has_problem(&self) -> bool {
        matches!(self.state(), State::Waiting | State::Failed | State::Unknown) && self.has_reached_make()
    }

    pub fn order(&self) -> Order<'_> {
        Order::new(&self.inputs()["position"], text(&self.view["run"]["startedAt"]), self.id())
    }

    fn action_is(&self, state: ActionState) -> bool {
        self.action.as_ref().is_some_and(|action| action.state == state)
    }

    /// Whether it has gone to a person unsent, and belongs to another session than the agent's present one.
    pub fn is_stranded(&self, present_session: Option<&str>) -> bool {
        let own = self.inputs()["session"].as_str();
        self.action_is(ActionState::Open) && own.is_some() && own != present_session
    }

    /// In RFC 3339, so that texts compare as times do.
    pub fn updated_at(&self) -> &str {
        text(&self.view["run"]["updatedAt"])
    }

    /// A sentence for those who decide about a later call of the same agent.
    pub fn as_predecessor(&self) -> String {
        let fate = match self.state() {
            State::Waiting if self.action_is(ActionState::Open) => "could not be made",
            State::Waiting | State::Running => "comes first",
            State::Done if self.decisions.is_corrected() => "was made with a correction",
            State::Done => "is done",
            State::Failed => "has failed",
            State::Rejected => "was rejected",
            State::Withdrawn => "was withdrawn",
            State::Refused | State::NotMade => "was not made",
            State::Unknown => "has an unknown outcome",
        };
        format!("An earlier call of this agent {fate}: {}, in the run {}.", text(&self.inputs()["call"]), self.id())
    }

    pub fn id(&self) -> &str {
        text(&self.view["run"]["id"])
    }

    pub fn process(&self) -> &str {
        text(&self.view["run"]["process"])
    }

    pub fn ended_at(&self) -> Option<SystemTime> {
        humantime::parse_rfc3339(self.view["run"]["ended"]["at"].as_str()?).ok()
    }

    fn record(&self, step: &str) -> &Value {
        &self.view["data"]["steps"][step]
    }

    fn records(&self) -> impl Iterator<Item = &Value> {
        self.view["data"]["steps"].as_object().into_iter().flat_map(Map::values)
    }

    fn rejection(&self) -> Option<&Value> {
        self.records().find(|record| record["decision"] == "rejected")
    }

    fn has_reached_make(&self) -> bool {
        let mut steps = self.view["steps"].as_array().into_iter().flatten();
        steps.any(|step| step["id"] == MAKE && !step["state"].is_null())
    }

    pub fn state(&self) -> State {
        let has_item = self.view["workItems"].as_array().is_some_and(|items| !items.is_empty());
        let run = &self.view["run"];
        let is_final = run["ended"]["by"] == "server";
        match self.record(MAKE)["next"].as_str() {
            Some(NOT_MADE) => State::NotMade,
            Some(_) => State::Done,
            None if (has_item || is_final) && self.action_is(ActionState::Failed) => State::Failed,
            None if self.ended_at().is_none() && has_item => State::Waiting,
            None if self.ended_at().is_none() => State::Running,
            None if self.has_reached_make() && !self.action_is(ActionState::Open) => State::Unknown,
            None if run["state"] == "cancelled" && run["ended"]["by"] == run["startedBy"] => State::Withdrawn,
            None if self.rejection().is_some() => State::Rejected,
            None if self.record(PROPOSE)["next"] == REFUSED => State::Refused,
            None => State::NotMade,
        }
    }

    /// For the approver of the next run with the same call: the start of its title, and a sentence. Each replica must find the same words.
    pub fn for_approver(&self) -> (&'static str, String) {
        let at = self.view["run"]["ended"]["at"].as_str().unwrap_or(text(&self.view["run"]["startedAt"]));
        let at = at.get(..16).unwrap_or_default().replace('T', " ");
        let place = format!("on {at} UTC, in the run {}.", self.id());
        match self.state() {
            State::Done if self.decisions.is_corrected() => {
                (SECOND_TIME, format!("The same call was corrected and made before: {place}"))
            }
            State::Done => (SECOND_TIME, format!("The same call was made before: {place}")),
            State::Waiting | State::Running | State::Failed | State::Unknown => {
                (SECOND_TIME, format!("The same call may have been made before: {place}"))
            }
            // An earlier run of the chain can have had an effect.
            _ if text(&self.inputs()["call"]).starts_with(SECOND_TIME) => {
                (SECOND_TIME, text(&self.inputs()["earlier"]).lines().next().unwrap_or_default().to_owned())
            }
            State::Rejected => {
                let note = shorten(self.rejection().map_or("", |record| text(&record["note"])), NOTE_CHARS);
                ("Rejected before: ", format!("The same call was rejected before: {place} The reason was: {note}"))
            }
            State::Refused | State::Withdrawn | State::NotMade => {
                ("", format!("The same call was asked for before, but not made: {place}"))
            }
        }
    }

    /// `runs_url` and the id are the page of the run.
    pub fn answer(&self, runs_url: &str, repeat: Repeat) -> CallToolResult {
        let (state, id) = (self.state(), self.id());
        let url = format!("{runs_url}{id}");
        let is_repeat = repeat != Repeat::No;
        // First, so that no model takes an old result for a new effect.
        let notice = match repeat {
            Repeat::Ambiguous => Some(format!(
                "[Nothing new was held. You have asked for the same call before your later ones, and it keeps that place. To make \
                 it once more after them, repeat it with the argument quorate_again: \"{id}\".]\n"
            )),
            Repeat::Reordered => Some(format!(
                "[Nothing new was held. You have asked for the same values before, with another order of keys, and the tool gets that \
                 one. If you mean a second call, repeat it with the argument quorate_again: \"{id}\".]\n"
            )),
            Repeat::Retry if !state.is_open() => Some(format!(
                "[Nothing was sent now. This is what became of the same call before. If you mean a second call, repeat it with the \
                 argument quorate_again: \"{id}\".]\n"
            )),
            Repeat::Retry | Repeat::No => None,
        };
        let message = notice.unwrap_or_default() + &self.message(state, &url);
        let is_error = repeat.is_unclear() || (!state.is_open() && state != State::Done);
        let mut answer = if is_error { replies::error(&message) } else { replies::text(&message) };
        if state != State::Done {
            answer.structured_content = Some(json!({ "state": state, "id": id, "url": url, "message": message }));
        }
        // A repeat stays a text, since some clients show only structured content, and would drop the notice.
        if let Some(own) = self.answer_of_tool().filter(|_| !is_repeat) {
            answer.content = own.content;
            answer.structured_content = own.structured_content.or(answer.structured_content);
        }
        self.decisions.add_to(&mut answer);
        let about =
            json!({ "state": state, "id": id, "isRepeat": is_repeat, "isCorrected": self.decisions.is_corrected() });
        answer.meta = Some(MetaObject(Map::from_iter([("quorate/call".to_owned(), about)])));
        answer
    }

    /// `None` unless the tool has answered with more than a text.
    fn answer_of_tool(&self) -> Option<CallToolResult> {
        if self.state() == State::Failed {
            return stored_answer::read_error(self.action.as_ref()?.result.as_deref()?);
        }
        stored_answer::from_json(self.record(MAKE)["output"]["content"].as_str()?)
    }

    /// `None` unless it is open.
    pub fn waiting_reason(&self) -> Option<&'static str> {
        let reason = if self.state() == State::Running {
            "the gateway is working on this call, or waits for your earlier calls"
        } else if self.has_problem() {
            "this call has a problem, and a person has to look at it"
        } else {
            "a person has to approve this call"
        };
        self.state().is_open().then_some(reason)
    }

    fn message(&self, state: State, url: &str) -> String {
        let not_yet = || {
            let why = self.waiting_reason().unwrap_or_default();
            format!(
                "Not done yet: {why}. Its id is {}, and it is at {url}\nDo not say that it is done. To get its result, call \
                 wait_for_call with this id. Do that before you ask for any call that depends on this one: it can still go wrong, and \
                 your later calls go on without you.",
                self.id()
            )
        };
        let (made, ending) = (self.record(MAKE), text(&self.view["run"]["ended"]["note"]));
        let tool_answer = self.action.as_ref().and_then(Action::answer_text);
        match state {
            State::Waiting if self.has_problem() => {
                let note = text(&self.view["workItems"][0]["escalation"]["note"]);
                let details =
                    tool_answer.map_or_else(|| note.to_owned(), |answer| format!("The tool has answered: {answer}"));
                format!("{}\n{details}", not_yet())
            }
            State::Failed => tool_answer.unwrap_or_else(|| "The call has failed.".to_owned()),
            State::Waiting | State::Running => not_yet(),
            State::Withdrawn => {
                "The call is withdrawn, and was not made. If you have later calls that wait, a person confirms \
                that they do not need it."
                    .to_owned()
            }
            State::Done => made["output"]["result"].as_str().unwrap_or(text(&made["summary"])).to_owned(),
            State::Rejected => {
                let note = self.rejection().map_or("", |record| text(&record["note"]));
                format!("The call was not made: a person has rejected it. Reason: {note}")
            }
            State::Refused => format!("The call was not made. {}", text(&self.record(PROPOSE)["summary"])),
            State::NotMade => {
                let reason =
                    made["summary"].as_str().map_or_else(|| format!("Its run has ended. {ending}"), str::to_owned);
                format!("The call was not made. {}", reason.trim_end())
            }
            State::Unknown => {
                format!("The run of this call has ended early. Whether the call was made is at {url} {ending}")
                    .trim_end()
                    .to_owned()
            }
        }
    }
}
