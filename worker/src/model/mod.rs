//! Does a step with a chat model and the user's MCP tools.

mod endpoint;
mod mcp_config;
mod schema;
mod tools;

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use prometheus_client::metrics::counter::Counter;
use serde_json::{Map, Value, json};

use self::endpoint::Endpoint;
use self::mcp_config::ToolServer;
use self::tools::Tools;
use crate::answer::{Answer, Failure, parse_object};
use crate::args::ModelArgs;
use crate::child::Children;
use crate::log::{log, shorten};
use crate::task::{Progress, Task};

const INSTRUCTIONS: &str = include_str!("instructions.md");
/// For servers that report no usage.
const BYTES_PER_TOKEN: usize = 4;
/// Fields of a request that `--model-param` cannot set.
const OWN_FIELDS: [&str; 5] = ["model", "messages", "stream", "tools", "tool_choice"];

pub struct Model {
    endpoint: Endpoint,
    http: reqwest::Client,
    /// The fields that all requests have.
    parameters: Map<String, Value>,
    servers: BTreeMap<String, ToolServer>,
    test_tools: Vec<String>,
    max_turns: u32,
    max_tokens: u64,
    used_tokens: Counter,
}

impl Model {
    pub async fn new(args: &ModelArgs, http: &reqwest::Client, used_tokens: Counter) -> anyhow::Result<Option<Self>> {
        let (Some(name), Some(url)) = (&args.name, &args.base_url) else { return Ok(None) };
        let mut parameters = Map::from_iter([("model".to_owned(), json!(name))]);
        for (field, value) in &args.model_param {
            ensure!(!OWN_FIELDS.contains(&field.as_str()), "--model-param {field}: the worker sets this field");
            parameters.insert(field.clone(), serde_json::from_str(value).unwrap_or_else(|_| json!(value)));
        }
        let mut servers = BTreeMap::new();
        if let Some(file) = &args.mcp_config {
            let error = || format!("cannot use --mcp-config {}", file.display());
            servers = mcp_config::read(file).with_context(error)?;
            let children = Children::for_check("--mcp-config");
            let paths = Tools::connect(&servers, None, http, &children).await.map(|tools| tools.paths());
            children.wait().await;
            let paths = paths.with_context(error)?;
            for tool in &args.test_tool {
                ensure!(paths.contains(tool), "--test-tool {tool}: no such tool; choose from {}", paths.join(", "));
            }
            log!("tools: {}", paths.join(", "));
        }
        Ok(Some(Self {
            endpoint: Endpoint::connect(url, http).await.with_context(|| format!("cannot use --base-url {url}"))?,
            http: http.clone(),
            parameters,
            servers,
            test_tools: args.test_tool.clone(),
            max_turns: args.max_turns,
            max_tokens: args.max_tokens,
            used_tokens,
        }))
    }

    pub async fn check(&self) -> Result<(), String> {
        std::future::ready(self.parameters.contains_key("model")).await.then_some(()).ok_or_else(String::new)
    }
}

/// Lasts for all tries of a claim, so that the model corrects its answer without repeating its tool calls.
pub struct Conversation<'a> {
    model: &'a Model,
    tools: Tools,
    messages: Vec<Value>,
    turns: u32,
    tokens: u64,
}

impl<'a> Conversation<'a> {
    pub fn new(model: &'a Model) -> Self {
        Self { model, tools: Tools::default(), messages: Vec::new(), turns: 0, tokens: 0 }
    }

    pub fn usage(&self) -> crate::task::Usage {
        crate::task::Usage { turns: self.turns, ..Default::default() }
    }

    pub async fn execute(&mut self, task: &Task, children: &Children) -> Result<Answer, Failure> {
        let schema = schema::answer(&task.step());
        match self.messages.last() {
            None => self.open(task, &schema, children).await.map_err(|error| Failure::retry(format!("{error:#}")))?,
            Some(last) if last["role"] == "assistant" => {
                self.say(
                    "user",
                    &format!("Your answer was refused. Correct it, or escalate.\n{}", task.issues.join("\n")),
                );
            }
            // The last request failed, and is sent again.
            Some(_) => (),
        }
        // Many servers call no tools while a schema is enforced. With tools, it is enforced only after an answer in prose.
        let mut enforce = self.tools.paths().is_empty();
        loop {
            let message = self.ask(enforce.then_some(&schema), &children.progress).await?;
            if let Some(calls) = message["tool_calls"].as_array().filter(|calls| !calls.is_empty()) {
                for call in calls {
                    let name = call["function"]["name"].as_str().unwrap_or_default();
                    children.progress.report(&format!("calling {name}"));
                    let result = self.tools.call(name, &call["function"]["arguments"]).await;
                    self.messages.push(json!({ "role": "tool", "tool_call_id": call["id"], "content": result }));
                }
                continue;
            }
            if let Some(refusal) = message["refusal"].as_str().filter(|text| !text.is_empty()) {
                return Err(Failure::Escalate(format!("The model refused the step: {refusal}")));
            }
            match parse_object(json_part(message["content"].as_str().unwrap_or_default())) {
                Ok(fields) => {
                    return Answer::from_json(
                        fields.get("result").and_then(Value::as_object).cloned().unwrap_or(fields),
                    );
                }
                Err(failure) if enforce => return Err(failure),
                Err(_) => self.say("user", "Now answer with the JSON object only."),
            }
            enforce = true;
        }
    }

    async fn open(&mut self, task: &Task, schema: &Value, children: &Children) -> anyhow::Result<()> {
        let only = task.is_test().then_some(self.model.test_tools.as_slice());
        self.tools = Tools::connect(&self.model.servers, only, &self.model.http, children).await?;
        self.say("system", &format!("{INSTRUCTIONS}{schema}"));
        self.say("user", &serde_json::to_string(task)?);
        Ok(())
    }

    fn say(&mut self, role: &str, text: &str) {
        self.messages.push(json!({ "role": role, "content": text }));
    }

    /// One turn. The model's message stays in the conversation unchanged, since providers sign their reasoning.
    async fn ask(&mut self, schema: Option<&Value>, progress: &Progress) -> Result<Value, Failure> {
        self.check_budgets(progress)?;
        self.turns += 1;
        progress.log(&format!("asking the model, turn {}", self.turns));
        let request = self.request(schema);
        let response = self.model.endpoint.complete(&request, progress).await;
        let response =
            response.map_err(|reason| Failure::retry(format!("the request to the model failed: {reason}")))?;
        let choice = &response["choices"][0];
        let estimate = || ((request.to_string().len() + choice.to_string().len()) / BYTES_PER_TOKEN) as u64;
        let used = response["usage"]["total_tokens"].as_u64().filter(|used| *used > 0).unwrap_or_else(estimate);
        self.tokens = self.tokens.saturating_add(used);
        self.model.used_tokens.inc_by(used);
        if !choice["message"].is_object() {
            return Err(Failure::retry(format!(
                "the model's response has no message: {}",
                shorten(&response.to_string(), 500)
            )));
        }
        if choice["finish_reason"] == "length" {
            return Err(Failure::retry("the model's answer was cut off at its limit of tokens"));
        }
        self.messages.push(choice["message"].clone());
        Ok(choice["message"].clone())
    }

    fn request(&self, schema: Option<&Value>) -> Value {
        let mut request = Value::Object(self.model.parameters.clone());
        request["messages"] = json!(self.messages);
        let tools = self.tools.definitions();
        if !tools.is_empty() {
            request["tools"] = tools.into();
            request["tool_choice"] = if schema.is_some() { "none" } else { "auto" }.into();
        }
        if let Some(schema) = schema
            && request.get("response_format").is_none()
        {
            request["response_format"] =
                json!({ "type": "json_schema", "json_schema": { "name": "answer", "schema": schema } });
        }
        request
    }

    fn check_budgets(&self, progress: &Progress) -> Result<(), Failure> {
        let budget = if self.turns >= self.model.max_turns {
            format!("{} turns (--max-turns)", self.model.max_turns)
        } else if self.tokens >= self.model.max_tokens {
            format!("{} tokens (--max-tokens)", self.model.max_tokens)
        } else {
            return Ok(());
        };
        Err(Failure::Escalate(format!(
            "The model did not finish within its budget of {budget}.{}",
            progress.for_note()
        )))
    }
}

/// Removes the reasoning and the code fence that models put around JSON.
fn json_part(content: &str) -> &str {
    let content = content.trim();
    // Some chat templates open the reasoning in the prompt, so that the answer has only the closing tag.
    let reasoning = content.split_once("</think>").filter(|_| !content.starts_with(['{', '`']));
    let content = reasoning.map_or(content, |(_, answer)| answer.trim());
    let fenced = content.strip_prefix("```").and_then(|rest| rest.strip_suffix("```"));
    fenced.map_or(content, |code| code.trim_start_matches("json"))
}
