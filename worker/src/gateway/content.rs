//! Passes on the accepted prompts and resources, and their completions. Each request has the rights and the session of a read without a claim.

use rmcp::model::{
    CompleteRequestParams, CompleteResult, ErrorData, GetPromptRequestParams, GetPromptResult, Prompt,
    ReadResourceResult, Reference, ResourceTemplate, Tool as Definition,
};
use serde_json::{Map, Value, json};

use super::Gateway;
use super::cluster::Agent;
use super::pool::Slot;
use super::tools::LIST_TTL_MS;
use crate::replies;
use crate::server::SHORT_TIMEOUT;
use crate::tools::{Content, Tool};

/// The URI schemes of the cluster's resources, for which no tool server may answer.
const CLUSTER_SCHEMES: [&str; 7] = ["actions", "context", "file-inputs", "inputs", "journal", "run", "work"];
/// The tools that stand for these requests in the bindings.
const GET_PROMPT: &str = "prompts.get";
const READ_RESOURCE: &str = "resources.read";

fn prompt_name(server: &str, prompt: &Prompt) -> String {
    format!("{server}__{}", prompt.name)
}

/// The text before the first variable. The server checks the rest of a URI.
fn prefix_of(template: &ResourceTemplate) -> &str {
    template.uri_template.split('{').next().unwrap_or_default()
}

/// A higher number is a closer match.
fn match_length(content: &Content, uri: &str) -> Option<usize> {
    if content.resources.iter().any(|resource| resource.uri == uri) {
        return Some(usize::MAX);
    }
    content.resource_templates.iter().map(prefix_of).filter(|prefix| uri.starts_with(*prefix)).map(str::len).max()
}

fn extend_list(result: &mut Value, key: &str, items: impl Iterator<Item = Value>) {
    let Some(Value::Array(list)) = result.get_mut(key) else { return };
    list.extend(items);
    // The cluster's own list is the same for everybody, until its next release.
    if result.get("ttlMs").is_some() {
        result["ttlMs"] = LIST_TTL_MS.into();
        result["cacheScope"] = "private".into();
    }
}

impl Gateway {
    /// Returns the content of the tool servers. It is empty without `--hold`, since no bindings then say who may read.
    fn content(&self) -> impl Iterator<Item = (&String, &Content)> {
        self.accepted.content.iter().filter(|_| self.args.hold.is_some())
    }

    pub(super) fn has_prompts(&self) -> bool {
        self.content().any(|(_, content)| !content.prompts.is_empty())
    }

    pub(super) fn has_completions(&self) -> bool {
        self.has_prompts() || self.content().any(|(_, content)| !content.resource_templates.is_empty())
    }

    pub(super) fn prompts(&self) -> Vec<Prompt> {
        let mut all = Vec::new();
        for (server, content) in self.content() {
            for mut prompt in content.prompts.iter().cloned() {
                prompt.name = prompt_name(server, &prompt);
                all.push(prompt);
            }
        }
        all
    }

    /// Adds to the cluster's capabilities, or to its list of resources or templates.
    pub(super) fn add_content(&self, result: &mut Value) {
        if let Some(Value::Object(capabilities)) = result.get_mut("capabilities") {
            capabilities.extend(self.has_prompts().then(|| ("prompts".to_owned(), json!({}))));
            capabilities.extend(self.has_completions().then(|| ("completions".to_owned(), json!({}))));
        }
        for (_, content) in self.content() {
            extend_list(result, "resources", content.resources.iter().map(|item| json!(item)));
            extend_list(result, "resourceTemplates", content.resource_templates.iter().map(|item| json!(item)));
        }
    }

    /// Whether the gateway serves this resource. Otherwise the cluster does.
    pub(super) fn answers_for_resource(&self, uri: &str) -> bool {
        self.args.hold.is_some() && uri.split_once(':').is_some_and(|(scheme, _)| !CLUSTER_SCHEMES.contains(&scheme))
    }

    /// The servers with the closest match.
    fn servers_of_resource(&self, uri: &str) -> Vec<&str> {
        if !self.answers_for_resource(uri) {
            return Vec::new();
        }
        let best = self.content().filter_map(|(_, content)| match_length(content, uri)).max();
        let closest = self.content().filter(|(_, content)| best.is_some() && match_length(content, uri) == best);
        closest.map(|(server, _)| server.as_str()).collect()
    }

    pub(super) async fn read_resource(&self, agent: &Agent, uri: &str) -> Result<ReadResourceResult, ErrorData> {
        let about = self.check_call(Some(agent), json!({ "process": self.args.hold }), SHORT_TIMEOUT);
        let about = about.await.map_err(|error| ErrorData::internal_error(replies::sentence(&error), None))?;
        let linked = self.links.server_of(&about.agent, uri);
        let server = match (linked.as_deref(), &self.servers_of_resource(uri)[..]) {
            (Some(server), _) | (None, &[server]) => server,
            (None, []) => {
                return Err(ErrorData::resource_not_found("there is no such resource", Some(json!({ "uri": uri }))));
            }
            (None, _) => {
                let message = "Several tool servers have this resource. An owner must accept only one.";
                return Err(ErrorData::invalid_params(message, None));
            }
        };
        let slot = self.reserve_content(agent, server, READ_RESOURCE).await?;
        let answer = slot.connection().read_resource(uri).await?;
        // The server's hints for caches do not hold for other agents.
        let mut result = ReadResourceResult::new(answer.contents);
        result.meta = answer.meta;
        Ok(result)
    }

    pub(super) async fn get_prompt(
        &self,
        agent: &Agent,
        asked: GetPromptRequestParams,
    ) -> Result<GetPromptResult, ErrorData> {
        let (server, prompt) = self.find_prompt(&asked.name)?;
        let mut request = GetPromptRequestParams::new(prompt.name.as_str());
        request.arguments = asked.arguments;
        let slot = self.reserve_content(agent, server, GET_PROMPT).await?;
        let answer = slot.connection().get_prompt(request).await?;
        let mut result = GetPromptResult::new(answer.messages);
        result.meta = answer.meta;
        result.description.clone_from(&prompt.description);
        Ok(result)
    }

    /// Finds a prompt by name, and returns it with its server.
    fn find_prompt(&self, name: &str) -> Result<(&String, &Prompt), ErrorData> {
        let found = self.content().find_map(|(server, content)| {
            Some((server, content.prompts.iter().find(|prompt| prompt_name(server, prompt) == name)?))
        });
        found.ok_or_else(|| ErrorData::invalid_params("There is no such prompt.", None))
    }

    /// Suggestions show data, so they need the same right as their prompt or resource.
    pub(super) async fn complete(
        &self,
        agent: &Agent,
        mut request: CompleteRequestParams,
    ) -> Result<CompleteResult, ErrorData> {
        request.meta = None;
        let slot = if let Some(name) = request.r#ref.as_prompt_name() {
            let (server, prompt) = self.find_prompt(name)?;
            request.r#ref = Reference::for_prompt(&prompt.name);
            self.reserve_content(agent, server, GET_PROMPT).await?
        } else if let [server] = self.servers_of_resource(request.r#ref.as_resource_uri().unwrap_or_default())[..] {
            self.reserve_content(agent, server, READ_RESOURCE).await?
        } else {
            return Err(ErrorData::invalid_params("This resource has no completions.", None));
        };
        Ok(CompleteResult::new(slot.connection().complete(request).await?.completion))
    }

    /// Reserves a connection for a request for content. For the bindings, the request is a call of the tool `SERVER/NAME`.
    async fn reserve_content(&self, agent: &Agent, server: &str, name: &'static str) -> Result<Slot<'_>, ErrorData> {
        let refusal = |reason: String| ErrorData::internal_error(reason, None);
        let tool =
            Tool { server: server.to_owned(), definition: Definition::new(name, "", Map::new()), destination: None };
        let question = json!({ "process": self.args.hold, "tool": tool.path(), "arguments": {} });
        let checked = self.check_call(Some(agent), question, SHORT_TIMEOUT).await;
        let checked = checked.map_err(|error| refusal(replies::sentence(&error)))?;
        if checked.rule.as_str().is_some_and(|rule| rule != "read") {
            return Err(refusal(format!("The bindings do not let {} pass as a read.", tool.path())));
        }
        self.reserve_read(agent, &checked, &tool).await.map_err(refusal)
    }
}
