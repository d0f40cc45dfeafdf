//! `quorate_find_call`: whether a request repeats a pending call, and otherwise how to start its run.
//!
//! The runs of one call have the same input `digest`, and form a chain: the request id of each start names the run before it. So two
//! gateways that get the same call at the same moment start one run, and neither has to remember it. For example, a client times out and
//! repeats a refund. Both gateways find no earlier run, and both start `held-DIGEST-first`.

use agentprocess::json::{Value, canonical};
use agentprocess::time::{Span, Timestamp};
use futures_util::future::try_join_all;
use quorate_proto::{Caller, Refusal};
use quorate_statemachine::shard::subject::shorten;
use quorate_views::View as _;
use quorate_views::pending_call::{FoundCall, NewPendingCall, PendingCallInputs, Repeat, RunProgress};

use super::history::{History, ListedCall};
use super::run::CallRun;
use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::ToolResult;

/// The start of a repeated call's name. Runs have it in their inputs, and later calls look for it there, so it never changes.
const SECOND_TIME: &str = "Second time: ";
const NOTE_CHARS: usize = 500;
/// A rule that has refused a call may be changed at any moment, so a repeat gets the refusal only for this long.
const REFUSAL_WINDOW: Span = Span(10_000);
/// Maximum number of pages searched for the agent's last other write, while the agent waits.
const PAGES_MAX: usize = 2;
/// The number of the agent's latest calls that are searched for one that a person has corrected to the same arguments.
const CORRECTED_MAX: usize = 10;
/// The number of one agent's failed calls that use up none of its room. Further ones do, since each new call lists all open ones.
const UNCOUNTED_MAX: usize = 500;

/// What an agent asks a gateway to execute.
struct Request<'a> {
    api: &'a Api,
    agent: &'a Caller,
    tool: String,
    arguments: Value,
    digest: String,
    destination: Option<&'a str>,
    session: Option<&'a str>,
    /// The id of the call after which the agent wants a second effect.
    again: Option<&'a str>,
    is_idempotent: bool,
    is_correctable: bool,
    /// For how long after its end a call is the answer to an equal request.
    window: Span,
    open_max: u64,
    now: Timestamp,
}

/// What a request means, given the last call with the same tool and arguments.
#[derive(Clone, Copy, PartialEq)]
enum Meaning {
    Repeat(Repeat),
    New,
    /// The call may double an effect, so it needs the approval whatever the rules say.
    SecondCall,
}

/// What the approver of a new call is told about an equal one.
struct Warning {
    /// The start of the run's name.
    prefix: &'static str,
    sentence: String,
}

impl Api {
    pub(crate) async fn find_call(&self, call: &ApiCall) -> ToolResult {
        let (agent, arguments) = (&call.caller, &call.arguments);
        let flag = |name| arguments.fields().get(name) == Some(&Value::Bool(true));
        let request = Request {
            api: self,
            agent,
            tool: arguments.required_string("tool")?,
            arguments: arguments.object("arguments").unwrap_or_default().into(),
            digest: arguments.required_string("digest")?,
            destination: arguments.str("destination"),
            session: arguments.str("session"),
            again: arguments.str("again"),
            is_idempotent: flag("idempotent"),
            is_correctable: flag("correctable"),
            window: Span(arguments.number("repeatWindowMs").unwrap_or(0)),
            open_max: arguments.number("openMax").unwrap_or(0),
            now: self.clock.now(),
        };
        let process = arguments.required_string("process")?;
        let of_agent = History::new(self, agent, &process, (PendingCallInputs::AGENT, &agent.id));
        let equal = History::new(self, agent, &process, (PendingCallInputs::DIGEST, &request.digest));

        // In this order, `last` is never older than a run of the same call in `latest`.
        let latest = of_agent.latest(PAGES_MAX, |call| request.is_other_write(call)).await?;
        let last = match equal.last().await? {
            Some(listed) => Some(self.call_run(agent, &listed.run.id).await?),
            None => None,
        };
        let meaning = last.as_ref().map_or(Meaning::New, |last| request.meaning(last, &latest));
        if let (Some(last), Meaning::Repeat(repeat)) = (&last, meaning) {
            return Ok(FoundCall::Repeat { repeat, call: last.view(&call.public_url).into() }.into_json());
        }
        let room = request.room(&of_agent, &latest).await?;
        let new = request.new_call(last.as_deref(), meaning, &latest).await?;
        Ok(FoundCall::New(NewPendingCall { room, ..new }).into_json())
    }
}

impl Request<'_> {
    fn is_other_write(&self, call: &ListedCall) -> bool {
        self.digest != call.inputs.digest && call.may_have_effect()
    }

    fn meaning(&self, last: &CallRun, latest: &[ListedCall]) -> Meaning {
        if !self.is_recent(last) {
            return if self.again.is_some() { Meaning::SecondCall } else { Meaning::New };
        }
        let destinations = last.inputs.destination.as_deref().zip(self.destination);
        let has_moved = destinations.is_some_and(|(earlier, own)| earlier != own);
        if has_moved || self.again == Some(last.id()) || last.is_stranded(self.session) {
            return Meaning::SecondCall;
        }
        let is_open = last.progress().is_open();
        let asked = Value::from(last.inputs.arguments.clone().unwrap_or_default());
        if is_open && self.again.is_none() && is_reordered(&asked, &self.arguments) {
            return Meaning::Repeat(Repeat::Reordered);
        }
        // A write to any server counts: after a new file, `git add .` has a new effect.
        let has_come_between = |call: &ListedCall| call.order() > last.order() && self.is_other_write(call);
        // With an older id in `again`, it is the retry of a second call.
        if self.again.is_some() || !latest.iter().any(has_come_between) {
            Meaning::Repeat(Repeat::Retry)
        } else if is_open && !self.is_idempotent {
            Meaning::Repeat(Repeat::Ambiguous)
        } else {
            Meaning::SecondCall
        }
    }

    fn is_recent(&self, last: &CallRun) -> bool {
        // A refused second call stands for the first one, too.
        let is_refused = last.progress() == RunProgress::Refused && !last.inputs.again;
        let window = if is_refused { self.window.min(REFUSAL_WINDOW) } else { self.window };
        last.ended_at().is_none_or(|at| self.now < at.plus(window))
    }

    /// A failed call waits for an owner, and must not keep its agent from going on.
    async fn room(&self, history: &History<'_>, latest: &[ListedCall]) -> Result<u64, Refusal> {
        let mut open = latest.iter().filter(|call| call.is_open()).count();
        if open as u64 >= self.open_max {
            open -= history.failed(latest).await?.len().min(UNCOUNTED_MAX);
        }
        Ok(self.open_max.saturating_sub(open as u64))
    }

    /// An agent that is told "40, and not 48" may then ask for 40. That has another digest, but would be a second effect.
    async fn corrected_to_same(&self, latest: &[ListedCall]) -> Result<Option<Warning>, Refusal> {
        if !self.is_correctable {
            return Ok(None);
        }
        let others = latest.iter().take(CORRECTED_MAX);
        let of_tool = others.filter(|call| call.inputs.tool == self.tool && self.is_other_write(call));
        let reads: Vec<_> = of_tool.map(|call| self.api.call_run(self.agent, &call.run.id)).collect();
        let own = canonical(&self.arguments);
        let mut runs = try_join_all(reads).await?.into_iter();
        let same = runs.find(|run| self.is_recent(run) && canonical(&run.corrected_arguments()) == own);
        Ok(same.map(|run| Warning {
            prefix: SECOND_TIME,
            sentence: format!("A person has corrected an earlier call to the same arguments, in the run {}.", run.id()),
        }))
    }

    async fn new_call(
        &self,
        last: Option<&CallRun>,
        meaning: Meaning,
        latest: &[ListedCall],
    ) -> Result<NewPendingCall, Refusal> {
        let corrected = self.corrected_to_same(latest).await?;
        let again = meaning == Meaning::SecondCall || corrected.is_some();
        let warnings: Vec<_> = corrected.into_iter().chain(last.map(warning_of)).collect();
        let warning = warnings.first().map_or_default(|warning| warning.prefix.to_owned());
        let mut earlier: Vec<_> = warnings.into_iter().map(|warning| warning.sentence).collect();
        let previous = latest.first();
        if let Some(previous) = previous.filter(|call| !call.is_done() && call.inputs.digest != self.digest) {
            earlier.push(self.api.call_run(self.agent, &previous.run.id).await?.as_predecessor());
        }
        Ok(NewPendingCall {
            request_id: format!("held-{}-{}", self.digest, last.map_or("first", CallRun::id)),
            warning,
            earlier: earlier.join("\n"),
            again,
            position: previous.map_or(0, |call| call.inputs.position).saturating_add(1),
            room: 0,
        })
    }
}

/// What the approver of the next run with the same call is told about this one.
fn warning_of(last: &CallRun) -> Warning {
    let at = last.ended_at().map_or_else(|| last.order().started_at.to_owned(), |at| at.to_string());
    let place = format!("on {} UTC, in the run {}.", at.get(..16).unwrap_or_default().replace('T', " "), last.id());
    let second = |sentence| Warning { prefix: SECOND_TIME, sentence };
    match last.progress() {
        RunProgress::Done if last.is_corrected() => {
            second(format!("The same call was corrected and made before: {place}"))
        }
        RunProgress::Done => second(format!("The same call was made before: {place}")),
        RunProgress::Waiting | RunProgress::Running | RunProgress::Failed | RunProgress::Unknown => {
            second(format!("The same call may have been made before: {place}"))
        }
        // An earlier run of the chain can have had an effect.
        _ if last.inputs.call.starts_with(SECOND_TIME) => {
            second(last.inputs.earlier.lines().next().unwrap_or_default().to_owned())
        }
        RunProgress::Rejected => {
            let note = shorten(last.rejection().unwrap_or_default(), NOTE_CHARS);
            let sentence = format!("The same call was rejected before: {place} The reason was: {note}");
            Warning { prefix: "Rejected before: ", sentence }
        }
        RunProgress::Refused | RunProgress::Withdrawn | RunProgress::NotExecuted => {
            Warning { prefix: "", sentence: format!("The same call was asked for before, but not made: {place}") }
        }
    }
}

/// Whether two equal values have their keys in another order. That can matter, as for the fields of an index.
fn is_reordered(one: &Value, other: &Value) -> bool {
    if let (Value::Object(one), Value::Object(other)) = (one, other) {
        let mut fields = one.iter().zip(other.iter());
        return fields.any(|((name, one), (other_name, other))| name != other_name || is_reordered(one, other));
    }
    let [one, other] = [one, other].map(|value| value.as_array().into_iter().flatten());
    one.zip(other).any(|(one, other)| is_reordered(one, other))
}
