//! The gateway as rmcp sees it: the list of all tools, and the calls of those that are not the cluster's.
//! It also hands prompts and resources to `content`.

use std::sync::Arc;
use std::time::Duration;

use axum::http::request::Parts;
use rmcp::model::{
    CacheScope, CallToolRequestParams, CallToolResponse, CallToolResult, CancelTaskParams, CompleteRequestParams,
    CompleteResult, ErrorData, GetPromptRequestParams, GetPromptResponse, GetTaskParams, GetTaskResult,
    ListPromptsResult, ListToolsResult, PaginatedRequestParams, ReadResourceRequestParams, ReadResourceResponse,
    ServerCapabilities, ServerConfig, Tool as Definition, ToolAnnotations, UpdateTaskParams,
};
use rmcp::service::RequestContext;
use rmcp::{RoleServer, ServerHandler};
use serde_json::{Map, Value, json};
use tokio::time::timeout;

use super::cluster::Agent;
use super::in_claim::STILL_EXECUTING;
use super::portable::make_portable;
use super::without_claim::CallOptions;
use super::{ANSWER_TIMEOUT, Gateway, progress, tasks};
use crate::replies;
use crate::server::SHORT_TIMEOUT;
use crate::tools::Tool;

const CLAIM: &str = "quorate_claim";
const AGAIN: &str = "quorate_again";
const REASON: &str = "quorate_reason";
const WITHDRAW_CALL: &str = "withdraw_call";
const WAIT: &str = "wait_for_call";
const EXECUTE: &str = "make_actions";
const WITHDRAW: &str = "withdraw_action";
/// The query that leaves the protocol's tools out of the list. That saves tokens for an agent that does no steps.
const WITHOUT_STEPS: &str = "tools=none";
/// The default time to wait, in seconds. One client gives up after five.
const WAIT_DEFAULT_S: u64 = 4;
/// The keys of a call's `_meta` that its tool gets. Others could change what it does, and no rule or approver sees them.
const TRACE_KEYS: [&str; 2] = ["traceparent", "tracestate"];
pub const LIST_TTL_MS: u64 = 60_000;

#[derive(Clone)]
pub struct Handler(pub Arc<Gateway>);

/// Whether a URL with this query has the tools of the protocol.
pub fn lists_steps(query: Option<&str>) -> bool {
    query.is_none_or(|query| query.split('&').all(|pair| pair != WITHOUT_STEPS))
}

fn claim_property() -> Value {
    json!({ "type": "string", "description": "The token of the step that you have claimed, if you work on one." })
}

fn own_tool(name: &'static str, description: &'static str, properties: Value, required: &[&str]) -> Definition {
    let schema = [("type", "object".into()), ("properties", properties), ("required", json!(required))];
    Definition::new(name, description, Map::from_iter(schema.map(|(name, value)| (name.to_owned(), value))))
}

impl Gateway {
    pub(super) fn has_tool(&self, name: &str) -> bool {
        self.accepted.tools.contains_key(name)
            || [EXECUTE, WITHDRAW].contains(&name)
            || ([WAIT, WITHDRAW_CALL].contains(&name) && self.args.hold.is_some())
    }

    fn definitions(&self, has_steps: bool) -> Vec<Definition> {
        let mut all: Vec<_> =
            self.accepted.tools.iter().map(|(name, tool)| self.definition(name, tool, has_steps)).collect();
        if self.args.hold.is_some() {
            let properties = json!({
                "id": { "type": "string", "description": "The id of the call." },
                "seconds": { "type": "integer", "description": "How long to wait. Use 600, the maximum. If that times out, use 50, and then the default, 4." },
            });
            let description = "Waits for a call that was not done yet. Returns its result, or why it was rejected, or that it still waits.";
            let mut wait = own_tool(WAIT, description, properties, &["id"]);
            wait.annotations = Some(ToolAnnotations::new().read_only(true));
            all.push(wait);
            let properties = json!({ "id": { "type": "string", "description": "The id of the call." } });
            all.push(own_tool(
                WITHDRAW_CALL,
                "Takes back a call that was not done yet, unless it has begun.",
                properties,
                &["id"],
            ));
        }
        if has_steps {
            let description = "Executes the approved actions of your claimed step, which its extensions.tools.actions.make lists. \
                Call it until it says that they are done, and then submit.";
            all.push(own_tool(EXECUTE, description, json!({ CLAIM: claim_property() }), &[CLAIM]));
            let properties = json!({ CLAIM: claim_property(), "action": { "type": "integer", "description": "The number of the action." } });
            all.push(own_tool(
                WITHDRAW,
                "Takes back an action that you have proposed.",
                properties,
                &[CLAIM, "action"],
            ));
        }
        all
    }

    /// Returns a tool's definition for agents. It has no output schema, since clients would check "not done yet" against it.
    fn definition(&self, name: &str, tool: &Tool, has_steps: bool) -> Definition {
        let mut schema = (*tool.definition.input_schema).clone();
        schema.entry("type").or_insert("object".into());
        if let Value::Object(properties) = schema.entry("properties").or_insert(json!({})) {
            properties.extend(has_steps.then(|| (CLAIM.to_owned(), claim_property())));
            if self.args.hold.is_some() && !tool.only_reads() {
                let text = |description: &str| json!({ "type": "string", "description": description });
                properties.insert(AGAIN.to_owned(), text("Leave it out, unless an answer has told you to use it."));
                properties.insert(REASON.to_owned(), text("Why you make this call, for the person who approves it."));
            }
        }
        make_portable(&mut schema);
        let mut definition = tool.definition.clone();
        (definition.name, definition.input_schema) = (name.to_owned().into(), schema.into());
        definition.output_schema = None;
        definition
    }
}

impl Handler {
    async fn call(
        &self,
        agent: Arc<Agent>,
        name: &str,
        mut arguments: Map<String, Value>,
        accepts_task: bool,
    ) -> CallToolResponse {
        let gateway = self.0.clone();
        // Models send an empty text or null for an argument that they do not mean.
        let mut take = |name: &str| match arguments.shift_remove(name) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text).filter(|text| !text.is_empty())),
            Some(_) => Err(format!("The argument {name} must be a text.")),
        };
        let (claim, options) = match (take(CLAIM), take(AGAIN), take(REASON)) {
            (Ok(claim), Ok(again), Ok(reason)) => (claim, CallOptions { again, reason, accepts_task }),
            (Err(refusal), ..) | (_, Err(refusal), _) | (.., Err(refusal)) => {
                return replies::not_executed(&refusal).into();
            }
        };
        let arguments = Value::Object(arguments);
        let tool = gateway.accepted.tools.get(name).map(|tool| gateway.pool.locate(tool));
        let result = match (name, tool, claim) {
            (_, Some(tool), None) => {
                return Box::pin(gateway.call_without_claim(&agent, (&tool, arguments), &options)).await;
            }
            (_, Some(tool), Some(token)) => {
                self.detached(async move { gateway.call_in_claim(&agent, &token, &tool, arguments).await }).await
            }
            (WAIT, ..) => {
                let limit = Duration::from_secs(arguments["seconds"].as_u64().unwrap_or(WAIT_DEFAULT_S));
                Box::pin(gateway.wait_for_call(&agent, arguments["id"].as_str().unwrap_or_default(), limit)).await
            }
            (WITHDRAW_CALL, ..) => {
                Box::pin(gateway.withdraw_call(&agent, arguments["id"].as_str().unwrap_or_default())).await
            }
            (EXECUTE, _, Some(token)) => {
                let executing = self.detached(async move { gateway.execute_actions(&agent, &token).await });
                timeout(ANSWER_TIMEOUT, executing).await.unwrap_or_else(|_| replies::text(STILL_EXECUTING))
            }
            (_, _, Some(token)) => Box::pin(gateway.withdraw_action(&agent, &token, &arguments["action"])).await,
            (_, _, None) => replies::error(format!("Pass the token of your claim in the argument {CLAIM}.")),
        };
        result.into()
    }

    /// A call that has begun must get its outcome, even if its client has gone.
    async fn detached(&self, work: impl Future<Output = CallToolResult> + Send + 'static) -> CallToolResult {
        let ended = self.0.calls.spawn(Box::pin(work)).await;
        ended.unwrap_or_else(|_| replies::error("The gateway has failed. The call may have taken effect."))
    }
}

fn sender(context: &RequestContext<RoleServer>) -> Result<(Arc<Agent>, Option<&str>), ErrorData> {
    let found = context
        .extensions
        .get::<Parts>()
        .and_then(|parts| Some((parts.extensions.get::<Arc<Agent>>()?.clone(), parts.uri.query())));
    found.ok_or_else(|| ErrorData::internal_error("the request has no sender", None))
}

impl ServerHandler for Handler {
    fn get_info(&self) -> ServerConfig {
        ServerConfig::new(
            ServerCapabilities::builder().enable_tools().enable_tasks().enable_prompts().enable_resources().build(),
        )
    }

    async fn list_tools(
        &self,
        _page: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        let (agent, query) = sender(&context)?;
        let has_steps = lists_steps(query);
        // This also checks the token.
        let listed = self.0.request(&agent, "tools/list", &json!({}), query.filter(|_| has_steps)).await;
        let mut listed = listed.map_err(|error| ErrorData::internal_error(error.to_string(), None))?;
        let mut tools: Vec<Definition> = serde_json::from_value(listed["tools"].take()).unwrap_or_default();
        tools.retain(|_| has_steps);
        tools.extend(self.0.definitions(has_steps));
        Ok(ListToolsResult::with_all_items(tools).with_ttl_ms(LIST_TTL_MS).with_cache_scope(CacheScope::Private))
    }

    async fn list_prompts(
        &self,
        _page: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListPromptsResult, ErrorData> {
        let (agent, _) = sender(&context)?;
        // This checks the token.
        let checked = self.0.call_cluster(Some(&agent), "describe", json!({}), SHORT_TIMEOUT).await;
        checked.map_err(|error| ErrorData::internal_error(error.to_string(), None))?;
        Ok(ListPromptsResult::with_all_items(self.0.prompts())
            .with_ttl_ms(LIST_TTL_MS)
            .with_cache_scope(CacheScope::Private))
    }

    async fn get_prompt(
        &self,
        request: GetPromptRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<GetPromptResponse, ErrorData> {
        let (agent, _) = sender(&context)?;
        Box::pin(self.0.get_prompt(&agent, request)).await.map(Into::into)
    }

    async fn read_resource(
        &self,
        request: ReadResourceRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        let (agent, _) = sender(&context)?;
        Box::pin(self.0.read_resource(&agent, &request.uri)).await.map(Into::into)
    }

    async fn complete(
        &self,
        request: CompleteRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CompleteResult, ErrorData> {
        let (agent, _) = sender(&context)?;
        Box::pin(self.0.complete(&agent, request)).await
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        if !self.0.has_tool(&request.name) {
            return Err(ErrorData::invalid_params(format!("Unknown tool: {}", request.name), None));
        }
        let (agent, _) = sender(&context)?;
        let _running = self.0.running.enter(json!(context.id), &agent);
        let trace = TRACE_KEYS.into_iter().filter_map(|key| Some((key.to_owned(), context.meta.get(key)?.clone())));
        drop(agent.trace.set(trace.collect()));
        let accepts_task = context.client_capabilities().is_some_and(|declared| declared.supports_tasks());
        let call =
            Box::pin(self.call(agent.clone(), &request.name, request.arguments.unwrap_or_default(), accepts_task));
        let answer = context.ct.run_until_cancelled(Box::pin(progress::forward(&context, &agent, call))).await;
        Ok(answer
            .unwrap_or_else(|| replies::error("The request was cancelled. The call may still take effect.").into()))
    }

    async fn get_task(
        &self,
        request: GetTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<GetTaskResult, ErrorData> {
        let (agent, _) = sender(&context)?;
        Box::pin(self.0.task(&agent, &request.task_id)).await.map_err(|error| tasks::rpc_error(&error))
    }

    /// No task asks for input, and MCP has a server ignore such answers.
    async fn update_task(
        &self,
        request: UpdateTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let (agent, _) = sender(&context)?;
        Box::pin(self.0.find_call(&agent, &request.task_id)).await.map(drop).map_err(|error| tasks::rpc_error(&error))
    }

    /// MCP acknowledges only the request. The task's status says whether it came in time.
    async fn cancel_task(
        &self,
        request: CancelTaskParams,
        context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        let (agent, _) = sender(&context)?;
        Box::pin(self.0.withdraw(&agent, &request.task_id)).await.map(drop).map_err(|error| tasks::rpc_error(&error))
    }
}
