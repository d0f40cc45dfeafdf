//! Reads what became of a held call from the view of its run. An owner can add steps to the process, so only `propose` and `make` have a meaning.

use std::time::SystemTime;

use quorate_views::actions::{Action, Actions};
use quorate_views::held_call::HeldCallInputs;
use quorate_views::record::{Record, StepDecision};
use quorate_views::run::{Ended, RunAnswer};
use quorate_views::{Lenient, OrderedMap};
use rmcp::model::{CallToolResult, MetaObject};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::decisions::Decisions;
use super::stored_answer;
use crate::log::shorten;
use crate::replies;
use crate::tools::CallResult;
use crate::views;

pub const PROPOSE: &str = "propose";
pub const APPROVE: &str = "approve";
pub const MAKE: &str = "make";
pub const DONE: &str = "done";
pub const REFUSED: &str = "refused";
pub const SESSION_RECORDED: &str = "session_recorded";
pub const NOT_MADE: &str = "not_made";
/// The prefix of a repeated call's title. Runs have it in their inputs, and other replicas look for it there, so it never changes.
pub const SECOND_TIME: &str = "Second time: ";
const NOTE_CHARS: usize = 500;

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The call waits for a person.
    Waiting,
    Running,
    Done,
    /// The tool has answered with an error. Without `final_errors`, the run stays open for an owner.
    Failed,
    Rejected,
    Refused,
    /// The call's agent has withdrawn it.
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
    pub id: &'a str,
}

/// How a request relates to the held call that answers it.
#[derive(Clone, Copy, PartialEq)]
pub enum Repeat {
    No,
    Retry,
    /// The call is still open, and others have come since. The agent may mean a retry or a second call.
    Ambiguous,
    /// Like `Ambiguous`, because the agent has asked with another order of keys.
    Reordered,
}

impl Repeat {
    pub fn is_unclear(self) -> bool {
        matches!(self, Self::Ambiguous | Self::Reordered)
    }
}

/// The fields of the output of the step `make`.
pub const RESULT: &str = "result";
pub const CONTENT: &str = "content";

fn answer_text(action: &Action) -> Option<String> {
    let recorded = action.result.as_str().filter(|text| !text.is_empty())?;
    Some(match stored_answer::read_error(recorded) {
        Some(answer) => CallResult::of_answer(answer).text,
        None => stored_answer::shortened(recorded, action.result_cut, stored_answer::BYTES_MAX),
    })
}

#[derive(Clone)]
pub struct HeldCall {
    view: Box<RunAnswer>,
    inputs: Box<HeldCallInputs>,
    /// By the id of the step.
    records: OrderedMap<Record>,
    /// The action, only for a call that [has a problem](Self::has_problem).
    action: Option<Box<Action>>,
    pub decisions: Decisions,
}

impl HeldCall {
    pub fn new(view: RunAnswer) -> Self {
        let data = view.data.get().unwrap_or_default();
        let records = data.records().map(|(step, record)| (step.to_owned(), record)).collect();
        let inputs = HeldCallInputs::read_lenient(&data.inputs);
        Self { view: view.into(), inputs: inputs.into(), records, action: None, decisions: Decisions::default() }
    }

    /// Updates the call from the resource `actions://RUN`.
    pub fn set_actions(&mut self, actions: &Actions) {
        self.action = actions.actions.first().filter(|_| self.has_problem()).cloned().map(Box::new);
        self.decisions = Decisions::new(actions, self.records());
    }

    /// Whether a person has approved or rejected it. Until then, a correction has no effect.
    pub fn has_decision(&self) -> bool {
        self.records().any(|record| record.decision.as_str().is_some())
    }

    pub fn inputs(&self) -> &HeldCallInputs {
        &self.inputs
    }

    /// The arguments that the agent has asked for.
    pub fn arguments(&self) -> Value {
        views::to_value(self.inputs.arguments.clone())
    }

    /// Whether it was allowed, and has then gone to a person or has ended early.
    pub fn has_problem(&self) -> bool {
        matches!(self.state(), State::Waiting | State::Failed | State::Unknown) && self.has_reached_make()
    }

    pub fn order(&self) -> Order<'_> {
        Order { position: self.inputs.position, started_at: &self.view.run.started_at, id: self.id() }
    }

    fn is_action_unsent(&self) -> bool {
        self.action.as_ref().is_some_and(|action| matches!(&*action.state, "open" | "not_made" | "expired"))
    }

    fn has_action_failed(&self) -> bool {
        self.action.as_ref().is_some_and(|action| action.state == "failed")
    }

    /// Whether it has gone to a person unsent, and belongs to another session than the agent's present one.
    pub fn is_stranded(&self, present_session: Option<&str>) -> bool {
        let own = self.inputs.session.as_deref();
        self.is_action_unsent() && own.is_some() && own != present_session
    }

    /// Returns the time of the last change in RFC 3339, so that texts compare as times do.
    pub fn updated_at(&self) -> &str {
        &self.view.run.updated_at
    }

    /// A sentence for those who decide about a later call of the same agent.
    pub fn as_predecessor(&self) -> String {
        let fate = match self.state() {
            State::Waiting if self.is_action_unsent() => "could not be made",
            State::Waiting | State::Running => "comes first",
            State::Done if self.decisions.is_corrected() => "was made with a correction",
            State::Done => "is done",
            State::Failed => "has failed",
            State::Rejected => "was rejected",
            State::Withdrawn => "was withdrawn",
            State::Refused | State::NotMade => "was not made",
            State::Unknown => "has an unknown outcome",
        };
        format!("An earlier call of this agent {fate}: {}, in the run {}.", self.inputs.call, self.id())
    }

    pub fn id(&self) -> &str {
        &self.view.run.id
    }

    pub fn process(&self) -> &str {
        &self.view.run.process
    }

    pub fn ended_at(&self) -> Option<SystemTime> {
        humantime::parse_rfc3339(&self.ended()?.at).ok()
    }

    fn ended(&self) -> Option<&Ended> {
        self.view.run.ended.as_ref()
    }

    fn route(&self, step: &str) -> Option<&str> {
        self.records.get(step)?.next.as_deref()
    }

    fn summary(&self, step: &str) -> Option<&str> {
        self.records.get(step)?.summary.as_deref()
    }

    /// A text in the output of the step `make`.
    fn output(&self, field: &str) -> Option<&str> {
        self.records.get(MAKE)?.output.as_ref()?.get(field)?.as_str()
    }

    fn records(&self) -> impl Iterator<Item = &Record> {
        self.records.iter().map(|(_, record)| record)
    }

    /// The note of the rejection, if there is one.
    fn rejection(&self) -> Option<&str> {
        let record = self.records().find(|record| record.has_decision(StepDecision::Rejected))?;
        Some(record.note.as_deref().unwrap_or_default())
    }

    fn has_reached_make(&self) -> bool {
        self.view.steps.iter().any(|step| step.id == MAKE && step.state.is_some())
    }

    pub fn state(&self) -> State {
        let has_item = !self.view.work_items.is_empty();
        let run = &self.view.run;
        let is_ended_by = |who: &str| self.ended().is_some_and(|ended| ended.by == who);
        let is_final = is_ended_by("server");
        match self.route(MAKE) {
            Some(NOT_MADE) => State::NotMade,
            Some(_) => State::Done,
            None if (has_item || is_final) && self.has_action_failed() => State::Failed,
            None if self.ended_at().is_none() && has_item => State::Waiting,
            None if self.ended_at().is_none() => State::Running,
            None if self.has_reached_make() && !self.is_action_unsent() => State::Unknown,
            None if run.state == "cancelled" && is_ended_by(&run.started_by) => State::Withdrawn,
            None if self.rejection().is_some() => State::Rejected,
            None if self.route(PROPOSE) == Some(REFUSED) => State::Refused,
            None => State::NotMade,
        }
    }

    /// Returns a title prefix and a sentence for the approver of the next run with the same call. Each replica must find the same words.
    pub fn for_approver(&self) -> (&'static str, String) {
        let at = self.ended().map_or(&self.view.run.started_at, |ended| &ended.at);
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
            _ if self.inputs.call.starts_with(SECOND_TIME) => {
                (SECOND_TIME, self.inputs.earlier.lines().next().unwrap_or_default().to_owned())
            }
            State::Rejected => {
                let note = shorten(self.rejection().unwrap_or_default(), NOTE_CHARS);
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
                "[No new call is pending. You have asked for the same call before your later ones, and it keeps that place. To execute \
                 it once more after them, call it with the argument quorate_again: \"{id}\".]\n"
            )),
            Repeat::Reordered => Some(format!(
                "[No new call is pending. You have asked for the same values before, with another order of keys, and the tool gets that \
                 one. If you mean a second call, send it with the argument quorate_again: \"{id}\".]\n"
            )),
            Repeat::Retry if !state.is_open() => Some(format!(
                "[Nothing was sent now. This is what became of the same call before. If you mean a second call, send it with the \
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

    /// Returns the tool's stored answer, or `None` unless it has more than a text.
    fn answer_of_tool(&self) -> Option<CallToolResult> {
        if self.state() == State::Failed {
            return stored_answer::read_error(self.action.as_ref()?.result.as_str()?);
        }
        stored_answer::from_json(self.output(CONTENT)?)
    }

    /// Explains why the call is not done yet. `None` unless it is open.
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
        let ending = self.ended().and_then(|ended| ended.note.as_deref()).unwrap_or_default();
        let tool_answer = self.action.as_deref().and_then(answer_text);
        match state {
            State::Waiting if self.has_problem() => {
                let escalation = self.view.work_items.first().and_then(|item| item.escalation.as_ref());
                let note = escalation.map_or("", |escalation| &escalation.note);
                let details =
                    tool_answer.map_or_else(|| note.to_owned(), |answer| format!("The tool has answered: {answer}"));
                format!("{}\n{details}", not_yet())
            }
            State::Failed => tool_answer.unwrap_or_else(|| "The call has failed.".to_owned()),
            State::Waiting | State::Running => not_yet(),
            State::Withdrawn => {
                "The call is withdrawn, and was not executed. If you have later calls that wait, a person confirms \
                that they do not need it."
                    .to_owned()
            }
            State::Done => self.output(RESULT).or(self.summary(MAKE)).unwrap_or_default().to_owned(),
            State::Rejected => {
                let note = self.rejection().unwrap_or_default();
                format!("The call was not executed: a person has rejected it. Reason: {note}")
            }
            State::Refused => format!("The call was not executed. {}", self.summary(PROPOSE).unwrap_or_default()),
            State::NotMade => {
                let reason = self.summary(MAKE).map_or_else(|| format!("Its run has ended. {ending}"), str::to_owned);
                format!("The call was not executed. {}", reason.trim_end())
            }
            State::Unknown => {
                format!("The run of this call has ended early. Whether the call was executed is at {url} {ending}")
                    .trim_end()
                    .to_owned()
            }
        }
    }
}
