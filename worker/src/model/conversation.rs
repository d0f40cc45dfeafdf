//! The turns of a model in one step.

use std::collections::VecDeque;

use quorate_views::chat::Dialect;
use quorate_views::claim::ClaimedStep;
use quorate_views::report::Report;
use serde_json::{Value, json};

use super::files::Files;
use super::functions::{self, Functions};
use super::rejection::Kind;
use super::request::Request;
use super::schema::Schemas;
use super::{Model, context, links, reply};
use crate::answer::{Failure, StepResult};
use crate::child::Children;
use crate::log::shorten;
use crate::task::{Progress, Task, Usage};
use crate::tools::{CallReply, Caller, Connections};

const INSTRUCTIONS: &str = include_str!("instructions.md");
/// The estimated size of a token, for servers that report no usage.
const BYTES_PER_TOKEN: usize = 4;
/// The protocol's limit for the length of a summary.
const SUMMARY_CHARS: usize = 2000;
const SHORTER: &str = "Your answer was cut off at the limit of tokens. Think less, and answer much more briefly.";
const CUT_OFF: &str = "The model's answer was cut off twice at its limit of tokens. Raise that limit with --model-param, or \
    give the model a larger context.";

/// Lasts for all tries of a claim, so that the model corrects its answer without repeating its tool calls.
pub struct Conversation<'a> {
    model: &'a Model,
    dialect: Dialect,
    connections: Connections<'a>,
    functions: Functions,
    /// The calls of the model's last message that have no result yet.
    pending: VecDeque<Value>,
    /// Proposed, refused and repeated calls, which count for the budget.
    unsent_calls: u64,
    files: Files,
    messages: Vec<Value>,
    /// Whether the server is to enforce the schema in the next request.
    enforce: bool,
    was_cut_off: bool,
    /// Whether the system message has the whole task.
    is_pinned: bool,
    /// The input tokens of the last request, as the server counted them.
    last_input_tokens: u64,
    usage: Usage,
    /// `extensions.used` of the claim: what earlier claims have taken from the budgets.
    used_before: Report,
}

impl<'a> Conversation<'a> {
    pub fn new(model: &'a Model) -> Self {
        Self {
            model,
            dialect: model.dialect.get(),
            connections: Connections::new(&model.toolbox),
            functions: Functions::default(),
            pending: VecDeque::new(),
            unsent_calls: 0,
            files: Files::default(),
            messages: Vec::new(),
            enforce: false,
            was_cut_off: false,
            is_pinned: false,
            last_input_tokens: 0,
            usage: Usage { model: model.name.clone(), ..Usage::default() },
            used_before: Report::default(),
        }
    }

    pub fn usage(&self) -> Usage {
        self.usage.clone()
    }

    pub fn has_asked_for_tools(&self) -> bool {
        !self.pending.is_empty() || !self.usage.tools.is_empty()
    }

    /// Runs the conversation until the model answers. After a failed request to the model or a tool, the next call repeats that request.
    pub async fn execute(
        &mut self,
        task: &Task,
        children: &Children,
        caller: &Caller<'_>,
        result: &mut String,
    ) -> Result<StepResult, Failure> {
        let schemas = Schemas::new(task.claim.step.get());
        match self.messages.last() {
            None => self.open(task, &schemas, children, caller).await?,
            Some(last) if last["role"] == "assistant" && self.pending.is_empty() => {
                let issues = task.issues.join("\n");
                self.say("user", &format!("Your answer was refused. Correct it, or escalate.\n{issues}"));
                self.enforce = self.functions.definitions.is_empty();
            }
            Some(_) => (),
        }
        loop {
            Box::pin(self.call_tools(children, caller)).await?;
            let usage = self.usage();
            let message = tokio::join!(self.ask(&schemas, &children.progress), caller.journal.catch_up(&usage)).0?;
            if let Some(calls) = message["tool_calls"].as_array().filter(|calls| !calls.is_empty()) {
                self.pending.extend(calls.iter().cloned());
                continue;
            }
            if let Some(refusal) = message["refusal"].as_str().filter(|text| !text.is_empty()) {
                return Err(Failure::Escalate(format!("The model refused the step: {refusal}")));
            }
            *result = reply::text(&message);
            match reply::object(result) {
                Ok(fields) => return reply::answer(fields).map(|answer| self.with_unseen_files(answer)),
                Err(failure) if self.enforce => return Err(failure),
                Err(_) => self.say("user", "Now answer with the JSON object only."),
            }
            self.enforce = true;
        }
    }

    /// People see the summary. The model may not mention that it has answered without a file.
    fn with_unseen_files(&self, mut answer: StepResult) -> StepResult {
        let unseen = self.files.unseen(self.dialect);
        if !unseen.is_empty() && !answer.summary.trim().is_empty() {
            let warning = format!("The model did not get {}.", shorten(&unseen.join(", "), SUMMARY_CHARS / 4));
            answer.summary = shorten(&format!("{warning}\n\n{}", answer.summary), SUMMARY_CHARS);
        }
        answer
    }

    async fn open(
        &mut self,
        task: &Task,
        schemas: &Schemas,
        children: &Children,
        caller: &Caller<'_>,
    ) -> Result<(), Failure> {
        let files = Files::read(&task.files, self.model.max_file_bytes).await;
        self.files = files.map_err(|error| Failure::retry(format!("cannot read an earlier file: {error}")))?;
        let toolbox = &self.model.toolbox;
        self.functions = if caller.replay.is_some() {
            Functions::new(&toolbox.offered, &toolbox.live, &caller.rules)
        } else {
            let mut only = if task.is_test() { toolbox.test.clone() } else { toolbox.live.clone() };
            let mut tools = self.connections.open(&only, &caller.rules, children).await?;
            // A proposal has no effect, so a test run has these tools too.
            for tool in
                toolbox.offered.iter().filter(|tool| task.is_test() && caller.rules.requires_proposal(&tool.path()))
            {
                tools.extend(tools.iter().all(|known| known.path() != tool.path()).then(|| tool.clone()));
                only.push(tool.path());
            }
            Functions::new(&tools, &only, &caller.rules)
        };
        self.used_before = task.claim.known_extensions.used.clone().unwrap_or_default();
        // Many servers call no tools while a schema is enforced. With tools, it is enforced only after an answer in prose.
        self.enforce = self.functions.definitions.is_empty();
        // A server with a full context drops other messages first. The run's data is not trusted enough to be here.
        let essentials =
            json!({ "mode": task.claim.mode, "key": task.key, "instructions": task.step()[ClaimedStep::INSTRUCTIONS] });
        self.say("system", &format!("{INSTRUCTIONS}{}\n\nYour step, in short: {essentials}", schemas.loose));
        let task = serde_json::to_string(task).map_err(|error| Failure::retry(error.to_string()))?;
        self.say("user", &links::remove(&task));
        Ok(())
    }

    fn say(&mut self, role: &str, text: &str) {
        self.messages.push(json!({ "role": role, "content": text }));
    }

    /// A call that was not executed stays pending, so the model never learns of an outage.
    async fn call_tools(&mut self, children: &Children, caller: &Caller<'_>) -> Result<(), Failure> {
        while let Some(call) = self.pending.front().cloned() {
            self.check_call_budget(&children.progress)?;
            let result = links::remove(&self.call_tool(&call["function"], children, caller).await?);
            self.messages.push(json!({ "role": "tool", "tool_call_id": call["id"], "content": result }));
            self.pending.pop_front();
        }
        Ok(self.connections.restore(children).await?)
    }

    async fn call_tool(
        &mut self,
        function: &Value,
        children: &Children,
        caller: &Caller<'_>,
    ) -> Result<String, Failure> {
        let name = function["name"].as_str().unwrap_or_default();
        children.progress.report(&format!("calling {name}"));
        if name == functions::WITHDRAW {
            self.unsent_calls += 1;
            return withdraw(&function["arguments"], caller).await;
        }
        let Some(tool) = self.functions.tools.get(name) else { return Ok(format!("Error: there is no tool {name}")) };
        let arguments = match functions::parse_arguments(&function["arguments"]) {
            Ok(arguments) => arguments,
            Err(error) => return Ok(format!("Error: {error:#}")),
        };
        let answer = self.connections.call(tool, arguments, caller, children).await?;
        match answer {
            CallReply::Executed(_) | CallReply::Replayed(_) => *self.usage.tools.entry(tool.path()).or_default() += 1,
            CallReply::Recorded(_) => {
                self.unsent_calls += 1;
                children.progress.log(&format!("the call of {name} is a retry, and gets the recorded result"));
            }
            CallReply::Proposed(proposed) => {
                self.unsent_calls += 1;
                children.progress.log(&format!("the call of {name} is proposed as action {}", proposed.action));
            }
            CallReply::Refused(_) => {
                self.unsent_calls += 1;
                // The reason can quote data of the run.
                children.progress.log(&format!("the call of {name} is refused"));
            }
        }
        Ok(functions::message(answer, caller.rules.need_permission(tool)))
    }

    fn check_call_budget(&self, progress: &Progress) -> Result<(), Failure> {
        let earlier = self.used_before.tools.iter().map(|tool| tool.calls);
        let executed: u64 = earlier.chain(self.usage.tools.values().copied().map(u64::from)).sum();
        if executed + self.unsent_calls >= self.model.max_calls {
            return Err(over_budget(&format!("{} tool calls (--max-calls)", self.model.max_calls), progress));
        }
        Ok(())
    }

    /// Returns the model's next complete message.
    async fn ask(&mut self, schemas: &Schemas, progress: &Progress) -> Result<Value, Failure> {
        loop {
            self.check_budgets(progress)?;
            progress.log(&format!("asking the model, turn {}", self.usage.turns + 1));
            let Some(mut response) = self.send(schemas, progress).await? else { continue };
            if response["system_fingerprint"] == "fp_ollama" {
                self.pin_task();
            }
            let mut choice = response["choices"][0].take();
            let ending = choice["finish_reason"].as_str().unwrap_or_default();
            if ending.starts_with("content_filter") || ending == "refusal" {
                return Err(Failure::Escalate("The content filter of the model has stopped its answer.".to_owned()));
            }
            if !matches!(ending, "length" | "model_length") {
                self.messages.push(reply::for_history(&choice["message"]));
                return Ok(choice["message"].take());
            }
            if std::mem::replace(&mut self.was_cut_off, true) {
                return Err(Failure::OverLimit(CUT_OFF.to_owned()));
            }
            // Some servers insist that the roles alternate.
            self.say("assistant", "(cut off)");
            self.say("user", SHORTER);
        }
    }

    /// Sends the conversation to the model. `None` means that the request was too long, and is now shorter.
    async fn send(&mut self, schemas: &Schemas, progress: &Progress) -> Result<Option<Value>, Failure> {
        let tools = self.functions.definitions.clone();
        let schemas = self.enforce.then_some(schemas);
        let request = Request { messages: &self.messages, files: &self.files, tools: &tools, schemas };
        let reason = match self.model.complete(request, &mut self.dialect, progress).await {
            Ok(response) => {
                let least = context::least_tokens(&self.messages, &self.files, self.last_input_tokens);
                self.count(&response, &tools);
                if !context::is_truncated(self.last_input_tokens, least) {
                    return Ok(Some(response));
                }
                format!(
                    "its server has read only {} of at least {least} tokens. For Ollama, raise OLLAMA_CONTEXT_LENGTH",
                    self.last_input_tokens
                )
            }
            Err(rejection) if rejection.kind == Kind::TooLong => rejection.to_string(),
            Err(rejection) => return Err(self.model.failure(&rejection, tools.len())),
        };
        if !self.files.withdraw() {
            return Err(Failure::OverLimit(format!("The step does not fit into the context of the model:\n{reason}")));
        }
        progress.report(&format!("asking again without the earlier files: {reason}"));
        self.last_input_tokens = 0;
        Ok(None)
    }

    /// Ollama silently drops the oldest messages that exceed its context, but never the system message or the last one.
    fn pin_task(&mut self) {
        if let [system, user, ..] = &mut self.messages[..]
            && !std::mem::replace(&mut self.is_pinned, true)
        {
            system["content"] = format!("{}\n\nThe JSON object: {}", reply::text(system), reply::text(user)).into();
            user["content"] = "Do the step.".into();
        }
    }

    fn count(&mut self, response: &Value, tools: &[Value]) {
        let reported = |name: &str| response["usage"][name].as_u64().filter(|tokens| *tokens > 0);
        let estimate = |bytes: usize| (bytes / BYTES_PER_TOKEN) as u64;
        let input = reported("prompt_tokens").unwrap_or_else(|| {
            let bytes = self.messages.iter().chain(tools).map(|part| part.to_string().len());
            let tokens = estimate(bytes.chain(self.files.texts().map(str::len)).sum());
            tokens.min(reported("total_tokens").unwrap_or(u64::MAX))
        });
        // Only the total includes the reasoning with all providers.
        let output =
            reported("total_tokens").map(|total| total.saturating_sub(input)).or(reported("completion_tokens"));
        let output = output.unwrap_or_else(|| estimate(response["choices"][0].to_string().len()));
        self.last_input_tokens = reported("prompt_tokens").unwrap_or(0);
        self.model.used_tokens.inc_by(input.saturating_add(output));
        self.usage.turns += 1;
        self.usage.input_tokens = self.usage.input_tokens.saturating_add(input);
        self.usage.output_tokens = self.usage.output_tokens.saturating_add(output);
        // The exact version, or the choice of a router.
        if let Some(name) = response["model"].as_str().filter(|name| !name.is_empty()) {
            name.clone_into(&mut self.usage.model);
        }
    }

    fn check_budgets(&self, progress: &Progress) -> Result<(), Failure> {
        let used = |before: Option<u64>, now: u64| before.unwrap_or(0).saturating_add(now);
        let tokens = used(self.used_before.input_tokens, self.usage.input_tokens)
            .saturating_add(used(self.used_before.output_tokens, self.usage.output_tokens));
        if used(self.used_before.turns, self.usage.turns.into()) >= self.model.max_turns.into() {
            return Err(over_budget(&format!("{} turns (--max-turns)", self.model.max_turns), progress));
        }
        if tokens >= self.model.max_tokens {
            return Err(over_budget(&format!("{} tokens (--max-tokens)", self.model.max_tokens), progress));
        }
        Ok(())
    }
}

async fn withdraw(arguments: &Value, caller: &Caller<'_>) -> Result<String, Failure> {
    let arguments = functions::parse_arguments(arguments).unwrap_or_default();
    let Some(action) = arguments["action"].as_u64().and_then(|number| u32::try_from(number).ok()) else {
        return Ok("Error: action must be the number of an action".to_owned());
    };
    let refusal = caller.withdraw(Some(action)).await?;
    Ok(refusal.map_or_else(|| format!("Action {action} is withdrawn."), |why| format!("Error: {why}")))
}

fn over_budget(budget: &str, progress: &Progress) -> Failure {
    Failure::OverLimit(format!("The model did not finish within its budget of {budget}.{}", progress.for_note()))
}
