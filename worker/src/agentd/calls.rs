//! Makes the tool calls of one run of a workflow.
//!
//! agentd sends a call again after a time-out, for a `retry`, and when it resumes. So the journal treats a workflow like a model, and not
//! like a script: the same call has one effect, however often it comes.

use std::collections::{BTreeMap, HashMap};

use rmcp::model::CallToolResult;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::endpoint::WorkflowCall;
use crate::answer::Failure;
use crate::child::Children;
use crate::exact;
use crate::model::ONLY_PROPOSES;
use crate::replies::{self, error, of_called};
use crate::tools::{CallReply, CallResult, Caller, Connections, Outcome, Recorded, Tool};

pub struct Calls<'a> {
    caller: &'a Caller<'a>,
    children: &'a Children,
    connections: Connections<'a>,
    /// agentd's key at the first arrival of each call that is done or proposed, by tool and arguments.
    first_keys: HashMap<(String, String), Option<String>>,
    /// The tool of the last call, if that has failed and another try would only get the same failure.
    pub failed: Option<String>,
}

impl<'a> Calls<'a> {
    pub fn new(caller: &'a Caller<'a>, children: &'a Children) -> Self {
        let connections = Connections::new(caller.toolbox);
        Self { caller, children, connections, first_keys: HashMap::new(), failed: None }
    }

    /// The tools that a model of the workflow is told of, by server. In a live run, a server starts only when it is called.
    pub async fn servers(&mut self) -> Result<BTreeMap<String, Vec<rmcp::model::Tool>>, Failure> {
        let (caller, rules, toolbox) = (self.caller, &self.caller.rules, self.caller.toolbox);
        let mut tools: BTreeMap<_, _> = toolbox.offered.iter().map(|tool| (tool.path(), tool.clone())).collect();
        if !caller.is_live() {
            let for_tests = self.connections.open(&toolbox.test, rules, self.children).await?;
            tools.extend(for_tests.into_iter().map(|tool| (tool.path(), tool)));
        }
        let mut servers = super::without_tools(toolbox).map_err(|error| Failure::ToolsDown(format!("{error:#}")))?;
        for (path, tool) in tools {
            if rules.withhold(&tool) || !(caller.may_reach(&path) || rules.requires_proposal(&path)) {
                continue;
            }
            let mut definition = tool.definition.clone();
            definition.input_schema = rules.schema(&tool).into();
            if rules.requires_proposal(&path) {
                let description = definition.description.unwrap_or_default();
                definition.description = Some(format!("{description}\n\n{ONLY_PROPOSES}").trim().to_owned().into());
                definition.output_schema = None;
            }
            servers.entry(tool.server).or_default().push(definition);
        }
        Ok(servers)
    }

    /// Makes one call at a time, until agentd has ended. It then finishes the present call, whose outcome would otherwise be unknown.
    /// Fails if the workflow must stop.
    pub async fn serve(
        &mut self,
        calls: &mut mpsc::Receiver<WorkflowCall>,
        agentd_ended: &CancellationToken,
    ) -> Result<(), Failure> {
        while let Some(Some(call)) = agentd_ended.run_until_cancelled(calls.recv()).await {
            // agentd has given up while the call waited for its turn.
            if call.reply.is_closed() {
                continue;
            }
            let answer = Box::pin(self.call(&call.tool, call.arguments, call.key)).await?;
            drop(call.reply.send(answer));
        }
        Ok(())
    }

    async fn call(&mut self, path: &str, arguments: Value, key: Option<String>) -> Result<CallToolResult, Failure> {
        let Self { caller, children, .. } = *self;
        self.failed = None;
        let Some(tool) = self.connections.find(path, caller, children).await? else {
            return Ok(error(format!("The worker has no tool {path}. Check its --mcp-config and --tool.")));
        };
        children.progress.report(&format!("calling {path}"));
        let identity = (path.to_owned(), exact::sorted(arguments.clone()));
        let called = self.connections.call(&tool, arguments, caller, children).await?;
        let is_recorded = matches!(called, CallReply::Recorded(_));
        let result = match called {
            CallReply::Executed(result) if caller.rules.need_permission(&tool) => result,
            CallReply::Recorded(Recorded { result, .. }) => {
                children.progress.log(&format!("the call of {path} is a retry, and gets the recorded result"));
                result
            }
            CallReply::Proposed(proposed) => {
                children.progress.log(&format!("the call of {path} is proposed as action {}", proposed.action));
                if *self.first_keys.entry(identity).or_insert_with(|| key.clone()) != key {
                    return Ok(second_call(path, &format!("It is action {}.", proposed.action)));
                }
                return Ok(CallToolResult::structured(json!(proposed)));
            }
            CallReply::Executed(_) | CallReply::Refused(_) | CallReply::Replayed(_) => return Ok(of_called(called)),
        };
        if result.outcome != Outcome::Done {
            self.failed = (!caller.rules.is_repeatable(path)).then(|| path.to_owned());
            return Ok(error(result.text));
        }
        if is_recorded && result.is_cut {
            return Err(Failure::Escalate(format!(
                "An earlier try has called {path} with success, but the journal does not have the whole result.\n\
                 The workflow cannot continue without it, so complete this step yourself."
            )));
        }
        if *self.first_keys.entry(identity).or_insert_with(|| key.clone()) != key && is_recorded {
            return Ok(second_call(path, &format!("Its result was: {}", result.text)));
        }
        Ok(from_text(&tool, result))
    }
}

/// Refuses a repeated call. Another workflow step or loop item may mean a second effect, and a success would hide that it has none.
fn second_call(tool: &str, first: &str) -> CallToolResult {
    error(format!(
        "This workflow has already called {tool} with these arguments, and the same call has only one effect. For a second \
         one, the arguments must differ. If the tool only reads, give it `writes: false` in the bindings. {first}"
    ))
}

/// The journal keeps only the text of a result. The first answer is built from it too, so that a repeat looks the same to the workflow.
///
/// agentd uses the structured content, or else parses the text. That content is the whole text or its last line. Or it only wraps the text
/// in one field, which the tool's schema names.
fn from_text(tool: &Tool, result: CallResult) -> CallToolResult {
    let fields = tool.definition.output_schema.as_ref().and_then(|schema| schema.get("properties")?.as_object());
    let only_field = fields.filter(|fields| fields.len() == 1).and_then(|fields| fields.iter().next());
    let text_field = only_field.filter(|(_, field)| field["type"] == "string").map(|(name, _)| name);
    let object = |text: &str| exact::parse::<Value>(text).ok().filter(Value::is_object);
    let data = object(&result.text).or_else(|| object(result.text.lines().last()?));
    let data = data.filter(|data| text_field.is_none_or(|name| data[name].is_string()));
    let structured = data.or_else(|| text_field.map(|name| json!({ name: result.text })));
    let mut answer = replies::text(result.text);
    answer.structured_content = structured;
    answer
}
