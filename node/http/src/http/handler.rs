//! The MCP SDK's view of this server: everything but tool calls.

use std::sync::Arc;

use axum::http::request::Parts;
use quorate_proto::{Caller, Code};
use quorate_service::api::resources;
use rmcp::model::{
    CacheScope, CallToolRequestParams, CallToolResponse, DiscoverResult, ErrorData, Implementation,
    InitializeRequestParams, InitializeResult, ListResourceTemplatesResult, ListResourcesResult, ListToolsResult,
    PaginatedRequestParams, ReadResourceRequestParams, ReadResourceResponse, ReadResourceResult, Resource,
    ResourceContents, ResourceTemplate, ServerCapabilities, ServerConfig,
};
use rmcp::service::RequestContext;
use rmcp::{RoleServer, ServerHandler};
use serde_json::json;

use super::tool_list::ToolList;
use super::tools::Tools;

const JSON: &str = "application/json";
const INSTRUCTIONS: &str = include_str!("instructions.txt");
/// How long clients can keep what only changes with a new release. Old tools continue to work after an upgrade.
const RELEASE_TTL_MS: u64 = 60 * 60 * 1000;

pub struct Handler {
    tools: Arc<dyn Tools>,
    listed: ToolList,
}

impl Handler {
    pub fn new(tools: Arc<dyn Tools>) -> Arc<Self> {
        let listed = ToolList::new(tools.tools());
        Arc::new(Self { tools, listed })
    }
}

impl ServerHandler for Handler {
    fn get_info(&self) -> ServerConfig {
        let capabilities =
            ServerCapabilities::builder().enable_tools().enable_resources().enable_resources_subscribe().build();
        let mut implementation = Implementation::new("quorate", env!("CARGO_PKG_VERSION"));
        implementation.title = Some("Quorate process server".to_owned());
        let mut info = ServerConfig::new(capabilities).with_instructions(INSTRUCTIONS);
        info.server_info = implementation;
        info
    }

    async fn initialize(
        &self,
        request: InitializeRequestParams,
        _context: RequestContext<RoleServer>,
    ) -> Result<InitializeResult, ErrorData> {
        let mut result = self.negotiate_initialize(&request)?;
        // These revisions send notices to sessions, which this server does not have.
        if let Some(resources) = &mut result.capabilities.resources {
            resources.subscribe = None;
        }
        Ok(result)
    }

    async fn discover(&self, _context: RequestContext<RoleServer>) -> Result<DiscoverResult, ErrorData> {
        let versions = self.supported_protocol_versions().into_owned();
        let result = DiscoverResult::from_server_info(versions, self.get_info());
        Ok(result.with_ttl_ms(RELEASE_TTL_MS).with_cache_scope(CacheScope::Public))
    }

    async fn list_tools(
        &self,
        _page: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        let query = context.extensions.get::<Parts>().and_then(|parts| parts.uri.query()).unwrap_or_default();
        let tools = self.listed.select(query).map_err(|error| ErrorData::invalid_params(error, None))?;
        let list = ListToolsResult::with_all_items(tools);
        Ok(list.with_ttl_ms(RELEASE_TTL_MS).with_cache_scope(CacheScope::Public))
    }

    async fn list_resources(
        &self,
        _page: Option<PaginatedRequestParams>,
        _context: RequestContext<RoleServer>,
    ) -> Result<ListResourcesResult, ErrorData> {
        let work = Resource::new(resources::WORK, "work")
            .with_description("Your oldest work. Subscribe to it to wait for new work.")
            .with_mime_type(JSON);
        let list = ListResourcesResult::with_all_items(vec![work]);
        Ok(list.with_ttl_ms(RELEASE_TTL_MS).with_cache_scope(CacheScope::Public))
    }

    async fn list_resource_templates(
        &self,
        _page: Option<PaginatedRequestParams>,
        _context: RequestContext<RoleServer>,
    ) -> Result<ListResourceTemplatesResult, ErrorData> {
        let run = ResourceTemplate::new(format!("{}{{runId}}", resources::RUN), "run")
            .with_description("A run. Subscribe to it to wait for its changes.")
            .with_mime_type(JSON);
        let work = ResourceTemplate::new(format!("{}{{process}}", resources::PROCESS_WORK), "process-work")
            .with_description("Your oldest work in one process. Subscribe to it to wait for new work.")
            .with_mime_type(JSON);
        let list = ListResourceTemplatesResult::with_all_items(vec![run, work]);
        Ok(list.with_ttl_ms(RELEASE_TTL_MS).with_cache_scope(CacheScope::Public))
    }

    async fn read_resource(
        &self,
        request: ReadResourceRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        let uri = request.uri;
        let not_found = || ErrorData::resource_not_found("there is no such resource", Some(json!({ "uri": uri })));
        let parts = context.extensions.get::<Parts>();
        let caller = parts.and_then(|parts| parts.extensions.get::<Arc<Caller>>()).ok_or_else(not_found)?;
        let envelope = self.tools.read_resource(caller, &uri).await.ok_or_else(not_found)?;
        match envelope.error_code {
            None => {
                let contents = ResourceContents::text(envelope.data(), &uri).with_mime_type(JSON);
                Ok(ReadResourceResult::new(vec![contents]).into())
            }
            Some(Code::NotFound) => Err(not_found()),
            Some(_) => Err(ErrorData::internal_error(envelope.text, None)),
        }
    }

    /// Only calls of unknown tools get here. [`super::call`] answers the others.
    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        _context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        Err(ErrorData::invalid_params(format!("Unknown tool: {}", request.name), None))
    }
}
