//! Reads what became of a held call from the view of its run. An owner can add steps to the process, so only `propose` and `make` have a meaning.

use std::time::SystemTime;

use rmcp::model::{CallToolResult, MetaObject};
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::log::shorten;
use crate::replies;

pub const PROPOSE: &str = "propose";
pub const APPROVE: &str = "approve";
pub const MAKE: &str = "make";
pub const DONE: &str = "done";
pub const REFUSED: &str = "refused";
pub const NOT_MADE: &str = "not_made";
/// Runs have it in their inputs, and other replicas look for it there. So it never changes.
const SECOND_TIME: &str = "Second time: ";
const NOTE_CHARS: usize = 500;

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// For a person.
    Waiting,
    Running,
    Done,
    Rejected,
    Refused,
    NotMade,
    /// The run has ended while the call could begin.
    Unknown,
}

impl State {
    pub fn is_open(self) -> bool {
        matches!(self, Self::Waiting | Self::Running)
    }
}

#[derive(Clone)]
pub struct HeldCall {
    /// The answer of `get_run`.
    view: Value,
    /// The start of the result of a call that [has a problem](Self::has_problem).
    pub tool_answer: Option<String>,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl HeldCall {
    pub fn new(view: Value) -> Self {
        Self { view, tool_answer: None }
    }

    pub fn inputs(&self) -> &Value {
        &self.view["data"]["inputs"]
    }

    /// Whether it was allowed, and has then gone to a person.
    pub fn has_problem(&self) -> bool {
        self.state() == State::Waiting && self.has_reached_make()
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

    fn rejection(&self) -> Option<&Value> {
        self.view["data"]["steps"].as_object()?.values().find(|record| record["decision"] == "rejected")
    }

    fn has_reached_make(&self) -> bool {
        let mut steps = self.view["steps"].as_array().into_iter().flatten();
        steps.any(|step| step["id"] == MAKE && !step["state"].is_null())
    }

    pub fn state(&self) -> State {
        let has_item = self.view["workItems"].as_array().is_some_and(|items| !items.is_empty());
        match self.record(MAKE)["next"].as_str() {
            Some(NOT_MADE) => State::NotMade,
            Some(_) => State::Done,
            None if self.ended_at().is_none() && has_item => State::Waiting,
            None if self.ended_at().is_none() => State::Running,
            None if self.has_reached_make() => State::Unknown,
            None if self.rejection().is_some() => State::Rejected,
            None if self.record(PROPOSE)["next"] == REFUSED => State::Refused,
            None => State::NotMade,
        }
    }

    /// For the approver of the next run with the same call: the start of its title, and a sentence. Each replica must find the same words.
    pub fn for_approver(&self) -> (&'static str, String) {
        let at = text(&self.view["run"]["ended"]["at"]).get(..16).unwrap_or_default().replace('T', " ");
        let place = format!("on {at} UTC, in the run {}.", self.id());
        match self.state() {
            State::Done => (SECOND_TIME, format!("The same call was made before: {place}")),
            State::Waiting | State::Running | State::Unknown => {
                (SECOND_TIME, format!("The same call may have been made before: {place}"))
            }
            // An earlier run of the chain can have had an effect.
            _ if text(&self.inputs()["call"]).starts_with(SECOND_TIME) => {
                (SECOND_TIME, text(&self.inputs()["earlier"]).to_owned())
            }
            State::Rejected => {
                let note = shorten(self.rejection().map_or("", |record| text(&record["note"])), NOTE_CHARS);
                ("Rejected before: ", format!("The same call was rejected before: {place} The reason was: {note}"))
            }
            State::Refused | State::NotMade => {
                ("", format!("The same call was asked for before, but not made: {place}"))
            }
        }
    }

    /// `runs_url` and the id are the page of the run.
    pub fn answer(&self, runs_url: &str, is_repeat: bool) -> CallToolResult {
        let (state, id) = (self.state(), self.id());
        let url = format!("{runs_url}{id}");
        let mut message = self.message(state, &url);
        // First, so that no model takes an old result for a new effect.
        if is_repeat && !state.is_open() {
            message = format!(
                "[Nothing was sent now. This is what became of the same call before. If you mean a second call, repeat it with the \
                 argument quorate_again: \"{id}\".]\n{message}"
            );
        }
        let is_error = !state.is_open() && state != State::Done;
        let mut answer = if is_error { replies::error(&message) } else { replies::text(&message) };
        if state != State::Done {
            answer.structured_content = Some(json!({ "state": state, "id": id, "url": url, "message": message }));
        }
        let about = json!({ "state": state, "id": id, "isRepeat": is_repeat });
        answer.meta = Some(MetaObject(Map::from_iter([("quorate/call".to_owned(), about)])));
        answer
    }

    fn message(&self, state: State, url: &str) -> String {
        let not_yet = |why: &str| {
            format!(
                "Not done yet: {why}. Its id is {}, and it is at {url}\nIt goes on without you. Do not say that it is done. To get its \
                 result, call wait_for_call with this id.",
                self.id()
            )
        };
        let (made, ending) = (self.record(MAKE), text(&self.view["run"]["ended"]["note"]));
        match state {
            State::Waiting if self.has_problem() => {
                let answer = self.tool_answer.as_ref().map(|answer| format!("\nThe tool has answered: {answer}"));
                not_yet("this call has a problem, and a person has to look at it") + &answer.unwrap_or_default()
            }
            State::Waiting => not_yet("a person has to approve this call"),
            State::Running => not_yet("the gateway is working on this call"),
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
