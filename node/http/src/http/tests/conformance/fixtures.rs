//! The tools, resources and prompts that the scenarios of the official suite call.

use std::sync::Arc;

use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ClientCapabilities, CompleteRequestParams, CompleteResult,
    ErrorData, GetPromptRequestParams, GetPromptResponse, ListPromptsResult, ListResourceTemplatesResult,
    ListResourcesResult, ListToolsResult, PaginatedRequestParams, ProgressNotificationParam, Prompt,
    ReadResourceRequestParams, ReadResourceResponse, ReadResourceResult, Resource, ResourceTemplate,
    ServerCapabilities, ServerConfig, Tool,
};
use rmcp::service::RequestContext;
use rmcp::{RoleServer, ServerHandler};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::dialogs::{self, Answers};
use crate::http::handler::Handler;

const RESULTS: &str = include_str!("results.json");

/// Adds the fixtures to our own handler.
#[derive(Clone)]
pub struct Fixtures {
    pub server: Arc<Handler>,
    results: Value,
}

impl Fixtures {
    pub fn new(server: Arc<Handler>) -> Self {
        Self { server, results: serde_json::from_str(RESULTS).unwrap() }
    }

    fn names(&self, kind: &str) -> impl Iterator<Item = String> {
        self.results[kind].as_object().unwrap().keys().cloned()
    }

    /// A result of `results.json`.
    fn result<T: DeserializeOwned>(&self, kind: &str, name: &str) -> Option<T> {
        self.results[kind].get(name).map(|result| serde_json::from_value(result.clone()).unwrap())
    }
}

type Context = RequestContext<RoleServer>;

impl ServerHandler for Fixtures {
    fn get_info(&self) -> ServerConfig {
        let mut info = self.server.get_info();
        let fixtures = ServerCapabilities::builder().enable_prompts().enable_completions().enable_resources().build();
        info.capabilities.prompts = fixtures.prompts;
        info.capabilities.completions = fixtures.completions;
        info.capabilities.resources = info.capabilities.resources.or(fixtures.resources);
        info
    }

    async fn list_tools(
        &self,
        page: Option<PaginatedRequestParams>,
        context: Context,
    ) -> Result<ListToolsResult, ErrorData> {
        let mut list = self.server.list_tools(page, context).await?;
        let names = self.names("tools").chain(dialogs::tools().map(str::to_owned));
        let names = names.chain(["test_tool_with_progress", "test_missing_capability"].map(str::to_owned));
        let schema = json!({ "type": "object" }).as_object().unwrap().clone();
        list.tools.extend(names.map(|name| Tool::new(name, "For the official suite.", schema.clone())));
        Ok(list)
    }

    async fn call_tool(&self, request: CallToolRequestParams, context: Context) -> Result<CallToolResponse, ErrorData> {
        let answers = Answers {
            responses: request.input_responses.clone().unwrap_or_default(),
            state: request.request_state.clone(),
            capabilities: context.meta.client_capabilities().unwrap_or_default(),
        };
        if let Some(question) = dialogs::ask(&request.name, &answers)? {
            return Ok(question.into());
        }
        if dialogs::tools().any(|name| name == request.name) {
            let text = json!({ "content": [{ "type": "text", "text": "All answers are there: state-ok." }] });
            return Ok(serde_json::from_value::<CallToolResult>(text).unwrap().into());
        }
        if request.name == "test_missing_capability" {
            let required: ClientCapabilities = serde_json::from_value(json!({ "sampling": {} })).unwrap();
            return Err(ErrorData::missing_required_client_capability(required));
        }
        if request.name == "test_tool_with_progress" {
            for progress in [0.0, 50.0, 100.0] {
                let Some(token) = context.meta.get_progress_token() else { break };
                let notice = ProgressNotificationParam::new(token, progress).with_total(100.0);
                context.peer.notify_progress(notice).await.unwrap();
            }
            return Ok(self.result::<CallToolResult>("tools", "test_simple_text").unwrap().into());
        }
        match self.result::<CallToolResult>("tools", &request.name) {
            Some(result) => Ok(result.into()),
            None => self.server.call_tool(request, context).await,
        }
    }

    async fn list_resources(
        &self,
        page: Option<PaginatedRequestParams>,
        context: Context,
    ) -> Result<ListResourcesResult, ErrorData> {
        let mut list = self.server.list_resources(page, context).await?;
        list.resources.extend(self.names("resources").map(|uri| Resource::new(uri.clone(), uri)));
        Ok(list)
    }

    async fn list_resource_templates(
        &self,
        page: Option<PaginatedRequestParams>,
        context: Context,
    ) -> Result<ListResourceTemplatesResult, ErrorData> {
        let mut list = self.server.list_resource_templates(page, context).await?;
        list.resource_templates.push(ResourceTemplate::new("test://template/{id}/data", "data"));
        Ok(list)
    }

    async fn read_resource(
        &self,
        request: ReadResourceRequestParams,
        context: Context,
    ) -> Result<ReadResourceResponse, ErrorData> {
        let Some(mut contents) = self.result::<Value>("resources", &request.uri) else {
            return self.server.read_resource(request, context).await;
        };
        contents["uri"] = request.uri.into();
        Ok(ReadResourceResult::new(vec![serde_json::from_value(contents).unwrap()]).into())
    }

    async fn list_prompts(
        &self,
        _page: Option<PaginatedRequestParams>,
        _context: Context,
    ) -> Result<ListPromptsResult, ErrorData> {
        let names = self.names("prompts").chain([dialogs::PROMPT.to_owned()]);
        let prompts = names.map(|name| Prompt::new(name, Some("For the official suite."), None)).collect();
        Ok(ListPromptsResult::with_all_items(prompts))
    }

    async fn get_prompt(
        &self,
        request: GetPromptRequestParams,
        _context: Context,
    ) -> Result<GetPromptResponse, ErrorData> {
        let responses = request.input_responses.clone().unwrap_or_default();
        let answers =
            Answers { responses, state: request.request_state.clone(), capabilities: ClientCapabilities::default() };
        if let Some(question) = dialogs::ask(&request.name, &answers)? {
            return Ok(question.into());
        }
        let name = if request.name == dialogs::PROMPT { "test_simple_prompt" } else { &request.name };
        let mut text = self.results["prompts"][name].to_string();
        for (name, value) in request.arguments.unwrap_or_default() {
            text = text.replace(&format!("{{{name}}}"), value.as_str().unwrap_or_default());
        }
        let prompt: Option<rmcp::model::GetPromptResult> = serde_json::from_str(&text).unwrap();
        prompt.map(Into::into).ok_or_else(|| ErrorData::invalid_params("unknown prompt", None))
    }

    async fn complete(&self, _request: CompleteRequestParams, _context: Context) -> Result<CompleteResult, ErrorData> {
        Ok(CompleteResult::default())
    }
}
