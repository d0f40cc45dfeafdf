//! The calls that name no claim. A read passes, and any other call becomes a run of the process in `--hold`.
//!
//! The runs of one call have the same input `digest`, and form a chain: the request id of each start names the run before it. So two
//! replicas that get the same call at the same moment start one run, and neither has to remember it. For example, a client times out and
//! repeats a refund. Both replicas find no earlier run, and both start `held-DIGEST-first`.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use agentprocess::json;
use rmcp::model::CallToolResult;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep, timeout};

use super::cluster::{Agent, SHORT_TIMEOUT};
use super::held_call::{HeldCall, State};
use super::{ANSWER_TIMEOUT, Gateway};
use crate::exact;
use crate::replies;
use crate::server::CallError;
use crate::tools::{Outcome, Purpose, Tool, key_argument, schema};

/// The cluster's limit for an action.
const ARGUMENTS_BYTES_MAX: usize = 64 << 10;
const DEPTH_MAX: usize = 64;
/// How often a start is tried after another replica has added to the chain.
const ROUNDS_MAX: usize = 3;
const FIRST_POLL: Duration = Duration::from_millis(15);
const LONGEST_POLL: Duration = Duration::from_secs(1);
/// A rule that has refused a call may be changed at any moment, so a repeat gets the refusal only for this long.
const REFUSAL_WINDOW: Duration = Duration::from_secs(10);
const TITLE_VALUES: usize = 2;
const TITLE_VALUE_CHARS: usize = 30;
const UNCONFIRMED: &str = "The cluster has not confirmed this call yet, so it may or may not be held. Call it again with the same \
    arguments: it is never held twice.";

/// `None` if the arguments are beyond the limits of the cluster. `48.0` and `48` are the same number.
pub fn digest(agent: &str, tool: &str, arguments: &Value) -> Option<String> {
    let call = json::parse(exact::to_string(&json!([agent, tool, arguments])).as_bytes(), DEPTH_MAX).ok()?;
    Some(agentprocess::hex(&Sha256::digest(json::canonical(&call))[..16]))
}

/// The name of the run in inboxes and mail, such as `write_file notes.txt`. The approval shows all arguments.
fn title(tool: &Tool, arguments: &Value) -> String {
    let required = tool.definition.input_schema.get("required").and_then(Value::as_array).into_iter().flatten();
    let mut names: Vec<_> = required.filter_map(Value::as_str).collect();
    if names.is_empty() {
        names.extend(arguments.as_object().into_iter().flat_map(Map::keys).map(String::as_str));
    }
    let values = names.into_iter().map(|name| &arguments[name]).filter(|value| value.is_string() || value.is_number());
    let texts = values.map(|value| exact::to_string(value).trim_matches('"').to_owned());
    let is_plain = |c: char| c.is_alphanumeric() || " ._-/@:".contains(c);
    let short =
        texts.filter(|text| (1..=TITLE_VALUE_CHARS).contains(&text.chars().count()) && text.chars().all(is_plain));
    format!("{} {}", tool.definition.name, short.take(TITLE_VALUES).collect::<Vec<_>>().join(", "))
        .trim_end()
        .to_owned()
}

/// One request to hold a call.
struct Holding<'a> {
    gateway: &'a Gateway,
    agent: &'a Agent,
    process: &'a str,
    /// The inputs of its run.
    inputs: Value,
    /// The id of the call after which the agent wants a second effect.
    again: Option<&'a str>,
}

impl Gateway {
    pub(super) async fn call_without_claim(
        &self,
        agent: &Agent,
        (tool, mut arguments): (&Tool, Value),
        again: Option<&str>,
    ) -> CallToolResult {
        let (start, path) = (Instant::now(), tool.path());
        let refuse = |reason: &str| {
            self.metrics.count_call(&tool.server, "refused");
            replies::not_made(reason)
        };
        let Some(process) = self.args.hold.as_deref() else {
            return refuse("Claim a step, and pass its token in the argument quorate_claim.");
        };
        let question = json!({ "process": process, "tool": path, "arguments": arguments });
        let checked = match self.cluster.call(Some(agent), "quorate_check_call", question, ANSWER_TIMEOUT).await {
            Ok(checked) => checked,
            Err(error) => {
                return refuse(&format!("The process {process} does not take it: {}", replies::sentence(&error)));
            }
        };
        match checked["rule"].as_str() {
            Some("action") => (),
            Some("read") => return self.read(tool, &arguments).await,
            None if tool.says_it_reads() => return self.read(tool, &arguments).await,
            Some(_) | None => {
                return refuse(&format!("{path} may write, and the process {process} has no rule for it in actions."));
            }
        }

        let key_argument = checked["keyArgument"].as_str();
        key_argument.inspect(|pointer| key_argument::clear(&mut arguments, pointer));
        let mismatch = schema::mismatch(&tool.definition.input_schema, &arguments, key_argument, Purpose::Proposal);
        if let Some(reason) = mismatch.or_else(|| self.pool.check_unchanged(tool).err()) {
            return refuse(&replies::without_step(&reason));
        }
        let digest = digest(checked["agent"].as_str().unwrap_or_default(), &path, &arguments);
        let Some(digest) = digest.filter(|_| exact::to_string(&arguments).len() <= ARGUMENTS_BYTES_MAX) else {
            return refuse("A person has to read its arguments, so they have at most 64 KiB. Shorten them.");
        };
        let mut inputs = json!({
            "call": title(tool, &arguments), "agent": checked["agent"], "tool": path, "arguments": arguments, "digest": digest,
        });
        if checked["actsFor"].is_string() {
            inputs["requester"] = checked["actsFor"].clone();
        }
        let holding = Holding { gateway: self, agent, process, inputs, again };
        let (call, is_repeat) =
            match timeout(ANSWER_TIMEOUT.saturating_sub(start.elapsed()), Box::pin(holding.find_or_start())).await {
                Ok(Ok(found)) => found,
                Ok(Err(error @ (CallError::Refused(_) | CallError::Unauthorized(_)))) => {
                    return refuse(&replies::sentence(&error));
                }
                Ok(Err(CallError::Unavailable(_))) | Err(_) => return replies::error(UNCONFIRMED),
            };
        self.metrics.count_call(&tool.server, if is_repeat { "repeated" } else { "held" });
        let call = self.follow(agent, call, start + ANSWER_TIMEOUT, |state| state == State::Running).await;
        call.answer(checked["runsUrl"].as_str().unwrap_or_default(), is_repeat)
    }

    async fn read(&self, tool: &Tool, arguments: &Value) -> CallToolResult {
        let mut may_retry = true;
        loop {
            let result = match self.pool.reserve(tool).await {
                Ok(slot) => slot.send(tool, arguments, Map::new(), false).await,
                Err(reason) => return replies::not_made(&reason),
            };
            // A tool server that has restarted has lost its session. The second try has a new one.
            if result.outcome != Outcome::NotMade || result.pause.is_some() || !std::mem::take(&mut may_retry) {
                return replies::of_result(result);
            }
        }
    }

    pub(super) async fn wait_for_call(&self, agent: &Agent, id: &str, limit: Duration) -> CallToolResult {
        let (deadline, process) = (Instant::now() + limit, self.args.hold.as_deref().unwrap_or_default());
        let about = self.cluster.call(Some(agent), "quorate_check_call", json!({ "process": process }), SHORT_TIMEOUT);
        let unknown = || replies::error("There is no held call with this id. Use the id in the answer “Not done yet”.");
        match tokio::try_join!(self.held_call(agent, id), about) {
            Ok((call, about)) if call.process() == process => {
                let call = self.follow(agent, call, deadline, State::is_open).await;
                call.answer(about["runsUrl"].as_str().unwrap_or_default(), false)
            }
            Err(error) if !error.is("not_found") => replies::error(replies::sentence(&error)),
            Ok(_) | Err(_) => unknown(),
        }
    }

    async fn held_call(&self, agent: &Agent, id: &str) -> Result<HeldCall, CallError> {
        let mut call =
            HeldCall::new(self.cluster.call(Some(agent), "get_run", json!({ "runId": id }), SHORT_TIMEOUT).await?);
        if call.has_problem() {
            let read = ("resources/read", &json!({ "uri": format!("actions://{id}") }));
            let found = self.cluster.request(Some(agent), read, None, SHORT_TIMEOUT).await?;
            let actions: Value =
                exact::parse(found["contents"][0]["text"].as_str().unwrap_or_default()).unwrap_or_default();
            call.tool_answer = actions["actions"][0]["result"].as_str().map(str::to_owned);
        }
        Ok(call)
    }

    /// The latest that is known of a call when `goes_on` ends, at the deadline, or when the gateway stops.
    async fn follow(
        &self,
        agent: &Agent,
        mut call: HeldCall,
        deadline: Instant,
        goes_on: fn(State) -> bool,
    ) -> HeldCall {
        let poll = async {
            let mut pause = FIRST_POLL;
            while goes_on(call.state()) {
                sleep(pause).await;
                pause = (pause * 3 / 2).min(LONGEST_POLL);
                if let Ok(later) = self.held_call(agent, call.id()).await {
                    call = later;
                }
            }
        };
        drop(tokio::time::timeout_at(deadline, self.stopping.run_until_cancelled(Box::pin(poll))).await);
        call
    }
}

impl Holding<'_> {
    /// Also returns whether the call was known before.
    async fn find_or_start(&self) -> Result<(HeldCall, bool), CallError> {
        let mut rounds_left = ROUNDS_MAX;
        loop {
            let last = self.last().await?;
            if let Some(last) = last.as_ref().filter(|last| self.repeats(last)) {
                return Ok((last.clone(), true));
            }
            rounds_left -= 1;
            let agent = self.inputs["agent"].as_str().unwrap_or_default();
            let limit = self.gateway.args.max_held.into();
            let start = Box::pin(self.start(last.as_ref()));
            match self.gateway.admission.admit(agent, limit, || Box::pin(self.open_calls()), start).await {
                Ok(Some(call)) => return Ok((call, false)),
                Ok(None) => {
                    // The same call may have been started since the first look.
                    let same = self.last().await?.filter(|last| self.repeats(last));
                    return same.map(|call| (call, true)).ok_or_else(|| self.too_many());
                }
                Err(error) if error.is("conflict") && rounds_left > 0 => (),
                Err(error) => return Err(error),
            }
        }
    }

    fn repeats(&self, last: &HeldCall) -> bool {
        let age = last.ended_at().map(|at| SystemTime::now().duration_since(at).unwrap_or_default());
        let mut window = self.gateway.args.repeat_window;
        // A refused second call stands for the first one, too.
        if last.state() == State::Refused && last.inputs()["again"] != true {
            window = window.min(REFUSAL_WINDOW);
        }
        age.is_none_or(|age| age < window && self.again != Some(last.id()))
    }

    async fn call(&self, tool: &str, arguments: Value) -> Result<Value, CallError> {
        self.gateway.cluster.call(Some(self.agent), tool, arguments, SHORT_TIMEOUT).await
    }

    async fn last(&self) -> Result<Option<HeldCall>, CallError> {
        let filter = json!({ "process": self.process, "inputs": { "digest": self.inputs["digest"] }, "limit": 1 });
        let page = self.call("list_runs", filter).await?;
        match page["items"][0]["id"].as_str() {
            Some(id) => self.gateway.held_call(self.agent, id).await.map(Some),
            // A shard has not answered, and may have the run.
            None if page["nextCursor"].is_string() => Err(CallError::Unavailable("a shard does not answer".to_owned())),
            None => Ok(None),
        }
    }

    /// It stops counting at the limit.
    async fn open_calls(&self) -> Result<usize, CallError> {
        let mut open = BTreeSet::new();
        // In the order of a new run's states, so that one that moves on meanwhile is not missed.
        for state in ["active", "waiting"] {
            let inputs = json!({ "agent": self.inputs["agent"] });
            let mut filter = json!({ "process": self.process, "state": state, "inputs": inputs, "limit": 100 });
            while open.len() < usize::from(self.gateway.args.max_held) {
                let mut page = self.call("list_runs", filter.clone()).await?;
                filter["cursor"] = page["nextCursor"].take();
                let runs = page["items"].as_array().map_or(&[][..], Vec::as_slice);
                open.extend(runs.iter().map(|run| run["id"].to_string()));
                if runs.is_empty() || filter["cursor"].is_null() {
                    break;
                }
            }
        }
        Ok(open.len())
    }

    fn too_many(&self) -> CallError {
        let message =
            format!("You have {} calls that are not done yet. Wait for one of them.", self.gateway.args.max_held);
        CallError::Refused(crate::server::Refusal { code: "limit".to_owned(), message, issues: Vec::new() })
    }

    async fn start(&self, last: Option<&HeldCall>) -> Result<HeldCall, CallError> {
        let mut inputs = self.inputs.clone();
        if let Some(last) = last {
            let (warning, earlier) = last.for_approver();
            inputs["call"] = format!("{warning}{}", inputs["call"].as_str().unwrap_or_default()).into();
            inputs["earlier"] = earlier.into();
        }
        if last.is_some() && self.again.is_some() {
            inputs["again"] = true.into();
        }
        let digest = self.inputs["digest"].as_str().unwrap_or_default();
        let request = format!("held-{digest}-{}", last.map_or("first", HeldCall::id));
        self.call("start_run", json!({ "process": self.process, "inputs": inputs, "requestId": request }))
            .await
            .map(HeldCall::new)
    }
}
