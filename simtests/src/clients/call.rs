//! Calls of tools. A client repeats a call at other nodes, sends it twice at once, or gives up.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join;
use quorate_proto::{Code, RunId};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{caller, payments};
use crate::coverage::count_variant;
use crate::dice::dice;
use crate::machine::RunningNode;
use crate::ports::messages::WRITE;
use crate::report;
use crate::shared::Shared;
use crate::world::{elapsed, sleep_ms, world};

static RUNS_OF_TOKENS: Shared<BTreeMap<String, RunId>> = Shared::new(BTreeMap::new());

#[derive(Debug, PartialEq)]
pub struct Call {
    pub caller: String,
    pub tool: &'static str,
    pub arguments: Value,
    /// The findings of limits that the client has shown, with commas between them.
    seen: String,
}

#[derive(Clone, Copy)]
pub struct Attempt {
    pub call: &'static Call,
    pub sent: Duration,
    /// `None`: the outcome is unknown. The call may take effect at any later time.
    pub answer: Option<&'static Answer>,
}

pub struct Answer {
    pub received: Duration,
    pub time_of_day: agentprocess::time::Timestamp,
    /// `data` or `error`.
    pub result: Result<Value, Value>,
}

impl Attempt {
    pub fn data(&self) -> Option<&'static Value> {
        self.answer?.result.as_ref().ok()
    }
}

/// The attempts of writes, by request id.
pub type Requests = BTreeMap<&'static str, Vec<Attempt>>;

pub fn by_request(attempts: &[Attempt]) -> Requests {
    let mut requests = Requests::new();
    for attempt in attempts {
        if let Some(request) = attempt.call.request() {
            requests.entry(request).or_default().push(*attempt);
        }
    }
    requests
}

pub fn run_id(value: &Value) -> Option<RunId> {
    value.as_str()?.parse().ok()
}

/// An answer, for the timeline.
fn describe(body: &Value) -> String {
    match body["data"].get("claim") {
        Some(claim) => format!("ok, takes {}", claim["runId"].as_str().unwrap_or("nothing")),
        None if body.is_null() => "no answer".to_owned(),
        None => body["error"]["message"].as_str().unwrap_or("ok").to_owned(),
    }
}

impl Call {
    pub fn read(caller: &str, tool: &'static str, arguments: Value) -> &'static Self {
        Box::leak(Box::new(Self { caller: caller.to_owned(), tool, arguments, seen: String::new() }))
    }

    /// Adds a new request id, unless the arguments have one. Some start with the id of their run.
    pub fn write(caller: &str, tool: &'static str, mut arguments: Value) -> &'static Self {
        static LAST: Shared<u64> = Shared::new(0);
        LAST.set(LAST.get() + 1);
        if arguments["requestId"].is_null() {
            let run = arguments["runId"].as_str().filter(|_| LAST.get().is_multiple_of(2));
            let prefix = run.map_or_default(|run| format!("{run}:"));
            arguments["requestId"] = json!(format!("{prefix}request-{}", LAST.get()));
        }
        Self::read(caller, tool, arguments)
    }

    pub fn having_seen(&self, seen: String) -> &'static Self {
        Box::leak(Box::new(Self {
            caller: self.caller.clone(),
            tool: self.tool,
            arguments: self.arguments.clone(),
            seen,
        }))
    }

    pub fn request(&self) -> Option<&str> {
        self.arguments["requestId"].as_str()
    }

    /// The run that it names, directly or by a token.
    pub fn run(&self) -> Option<RunId> {
        let of_token = || RUNS_OF_TOKENS.with(|runs| runs.get(self.arguments["token"].as_str()?).copied());
        run_id(&self.arguments["runId"]).or_else(of_token)
    }

    fn remember_tokens(&self, data: &Value) {
        let taken = &data["claim"];
        for (token, run) in [(&data["token"], self.run()), (&taken["token"], run_id(&taken["runId"]))] {
            RUNS_OF_TOKENS.with(|runs| runs.extend(token.as_str().map(str::to_owned).zip(run)));
        }
    }

    /// Returns the data if the call succeeds.
    pub async fn send(&'static self) -> Option<&'static Value> {
        self.send_to(|| world().nodes()).await
    }

    pub async fn send_to(&'static self, nodes: impl Fn() -> Vec<RunningNode>) -> Option<&'static Value> {
        for _ in 0..dice().of(&[1, 3, 8]) {
            let attempt = || self.attempt_at_any(nodes());
            let answer = if dice().percent(10) { join(attempt(), attempt()).await.0 } else { attempt().await };
            match answer {
                Some(answer) => return answer.result.as_ref().ok(),
                None => sleep_ms(dice().between(1, 300)).await,
            }
        }
        None
    }

    pub async fn attempt(&'static self) -> Option<&'static Answer> {
        self.attempt_at_any(world().nodes()).await
    }

    async fn attempt_at_any(&'static self, nodes: Vec<RunningNode>) -> Option<&'static Answer> {
        let node = dice().any(&nodes)?;
        // Sometimes the connection breaks right after the request.
        let patience = if dice().percent(3) && !world().setup.is_scripted { 1 } else { world().setup.patience_ms };
        self.attempt_at(&node, Duration::from_millis(patience)).await
    }

    pub async fn attempt_at(&'static self, node: &RunningNode, patience: Duration) -> Option<&'static Answer> {
        let (history, sent) = (&world().history, elapsed());
        let number = history.with(|history| {
            history.attempts.push(Attempt { call: self, sent, answer: None });
            history.attempts.len() - 1
        });
        report::count("tool", self.tool);
        let called = node.ask(|node| async move {
            let mut caller = caller(&self.caller);
            caller.saw(&self.seen);
            node.api.call(&caller, self.tool, self.arguments.to_string()).await
        });
        let envelope = timeout(patience, called).await.ok().and_then(Result::ok).flatten();
        let code = envelope
            .as_ref()
            .and_then(|envelope| envelope.error_code)
            .inspect(|code| count_variant("error code", code));
        let mut body =
            envelope.map_or(Value::Null, |envelope| serde_json::from_str(&envelope.text).expect("an envelope is JSON"));
        let run = body["data"]["run"]["id"].as_str().or(self.arguments["runId"].as_str());
        let changed = run.filter(|_| code.is_none() && self.request().is_some()).map(|run| json!(run));
        self.remember_tokens(&body["data"]);
        let run = run.and_then(|run| run.parse().ok()).or_else(|| self.run());
        let run = run.map_or_else(|| "-".to_owned(), |run| run.to_string());
        let outcome = describe(&body);
        let (Self { caller, tool, .. }, request, machine) = (self, self.request().unwrap_or("-"), node.machine.number);
        report::note(format_args!(
            "{caller} calls {tool} {request} {run} at m{machine} since {:.3}: {outcome}",
            sent.as_secs_f64()
        ));
        if body.is_null() || code == Some(Code::Retry) {
            report::count("event", "UnknownOutcome");
            return None;
        }
        if changed.is_some() {
            world().messages.report_answer(WRITE, machine);
        }
        let result = match code {
            // It has the guarantees of a refusal.
            None if body["data"] == json!({ "claim": null }) => Err(json!({ "code": "no_work" })),
            None => Ok(body["data"].take()),
            Some(_) => Err(body["error"].take()),
        };
        let answer = &*Box::leak(Box::new(Answer { received: elapsed(), time_of_day: world().now(), result }));
        history.with(|history| {
            history.attempts[number].answer = Some(answer);
            history.runs.extend(changed.filter(|_| !payments::is_caller(caller)));
        });
        Some(answer)
    }
}
