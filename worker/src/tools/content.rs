//! The prompts and resources of a tool server, without credentials.

use anyhow::anyhow;
use rmcp::ServiceError;
use rmcp::model::{
    CompleteRequestParams, CompleteResult, ErrorCode, ErrorData, GetPromptRequestParams, GetPromptResult, Prompt,
    ReadResourceRequestParams, ReadResourceResult, Resource, ResourceTemplate,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::timeout;

use super::connection::{Connection, keep_own_meta};
use super::outcome;

/// What a server lists besides its tools.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Content {
    pub prompts: Vec<Prompt>,
    pub resources: Vec<Resource>,
    pub resource_templates: Vec<ResourceTemplate>,
}

impl Content {
    pub fn count(&self) -> usize {
        self.prompts.len() + self.resources.len() + self.resource_templates.len()
    }
}

/// Many servers declare a capability, and lack some of its methods.
fn empty_if_unsupported<T>(listed: Result<Vec<T>, ErrorData>) -> anyhow::Result<Vec<T>> {
    match listed {
        Err(error) if error.code == ErrorCode::METHOD_NOT_FOUND => Ok(Vec::new()),
        listed => listed.map_err(|error| anyhow!(error.message)),
    }
}

impl Connection {
    pub async fn content(&self) -> anyhow::Result<Content> {
        let mut content = Content::default();
        let Some(server) = self.mcp.peer_info() else { return Ok(content) };
        if server.capabilities.prompts.is_some() {
            content.prompts = empty_if_unsupported(self.fetch(Box::pin(self.mcp.list_all_prompts())).await)?;
        }
        if server.capabilities.resources.is_some() {
            content.resources = empty_if_unsupported(self.fetch(Box::pin(self.mcp.list_all_resources())).await)?;
            content.resource_templates =
                empty_if_unsupported(self.fetch(Box::pin(self.mcp.list_all_resource_templates())).await)?;
        }
        Ok(content)
    }

    pub async fn get_prompt(&self, request: GetPromptRequestParams) -> Result<GetPromptResult, ErrorData> {
        let mut answer = self.fetch(Box::pin(self.mcp.get_prompt(request))).await?;
        keep_own_meta(&mut answer.meta);
        Ok(answer)
    }

    pub async fn read_resource(&self, uri: &str) -> Result<ReadResourceResult, ErrorData> {
        let mut answer = self.fetch(Box::pin(self.mcp.read_resource(ReadResourceRequestParams::new(uri)))).await?;
        keep_own_meta(&mut answer.meta);
        Ok(answer)
    }

    /// A server without completions suggests nothing.
    pub async fn complete(&self, request: CompleteRequestParams) -> Result<CompleteResult, ErrorData> {
        if self.mcp.peer_info().is_none_or(|server| server.capabilities.completions.is_none()) {
            return Ok(CompleteResult::default());
        }
        self.fetch(Box::pin(self.mcp.complete(request))).await
    }

    async fn fetch<T: Serialize + DeserializeOwned>(
        &self,
        request: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ErrorData> {
        let answer = timeout(self.call_timeout, request).await;
        let secrets = &self.secrets;
        let failure = |reason: &str| ErrorData::internal_error(secrets.hide(reason), None);
        match answer {
            Ok(Ok(result)) => serde_json::from_value(secrets.hide_in(json!(result)))
                .map_err(|_| failure("the answer is invalid without its credentials")),
            Ok(Err(ServiceError::McpError(error))) => {
                Err(ErrorData::new(error.code, secrets.hide(&error.message), secrets.hide_in(error.data)))
            }
            Ok(Err(error)) => Err(failure(&outcome::explain(&error.into()))),
            Err(_) => Err(failure("the tool server does not answer")),
        }
    }
}
