//! Client of the tools, as any program uses them over MCP.

use agentprocess::json::Object;
use anyhow::{Context, anyhow};
use quorate_http::http::bearer::{PROFILES_HEADER, SEEN_HEADER};
use quorate_model::admin::ErrorBody;
use quorate_views::server::ListAnswer;
use quorate_worker::{Attempt, CallError, Changes, Server, request_id, tool_data};
use reqwest::Client as Http;
use reqwest::header::HeaderMap;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::REPEAT_TIMEOUT;
use super::connection::{Token, cannot_reach};
use crate::output::print_error_body;

const PAGE_ITEMS_MAX: u64 = 100;

pub struct Mcp {
    pub url: String,
    pub token: Token,
    pub json: bool,
    /// The extensions that this client implements, with commas between them.
    pub profile: String,
    /// The findings of limits that the person has read.
    pub seen: Option<String>,
    pub http: Http,
}

/// A part of a list.
pub struct Page(ListAnswer<Box<RawValue>>);

impl Page {
    pub fn is_empty(&self) -> bool {
        self.0.items.is_empty()
    }

    pub fn read_items<T: DeserializeOwned>(&self) -> anyhow::Result<Vec<T>> {
        self.0.items.iter().map(|item| read(item)).collect()
    }

    /// Prints the list as JSON with `--json`, or else as a table.
    pub fn print<T: DeserializeOwned>(&self, json: bool, text: impl FnOnce(Vec<T>) -> String) -> anyhow::Result<()> {
        if json {
            println!("{}", serde_json::to_string(&self.0)?);
            return Ok(());
        }
        println!("{}", text(self.read_items()?));
        if self.0.next_cursor.is_some() {
            eprintln!("There are more. To see them, set a higher --limit.");
        }
        Ok(())
    }
}

impl Mcp {
    /// Calls a tool, and returns `data` as the server sent it. Repeats the call while its outcome is unknown: a change needs a
    /// `requestId`, so that it takes effect once.
    pub async fn call(&self, tool: &str, arguments: Object) -> anyhow::Result<Box<RawValue>> {
        let mut params = Object::new();
        params.set("name", tool).set("arguments", arguments);
        let result = self.request("tools/call", &params).await?;
        result.and_then(|result| tool_data(&result)).map_err(|error| self.explain(error))
    }

    /// The JSON text of a resource. `None` if the server has no such resource.
    pub async fn resource(&self, uri: &str) -> anyhow::Result<Option<String>> {
        let mut params = Object::new();
        params.set("uri", uri);
        let result: serde_json::Value = match self.request("resources/read", &params).await? {
            Err(error) if error.is("not_found") => return Ok(None),
            result => read(&result.with_context(|| format!("{} did not return {uri}; try again", self.url))?)?,
        };
        Ok(result["contents"][0]["text"].as_str().map(str::to_owned))
    }

    /// Fetches at most `limit` items of a list.
    pub async fn list(&self, tool: &str, filter: &Object, limit: u64) -> anyhow::Result<Page> {
        let mut all = ListAnswer { items: Vec::new(), next_cursor: None };
        loop {
            let mut arguments = filter.clone();
            arguments.set("limit", (limit - all.items.len() as u64).min(PAGE_ITEMS_MAX));
            if let Some(cursor) = all.next_cursor.take() {
                arguments.set("cursor", cursor);
            }
            let page: ListAnswer<_> = read(&self.call(tool, arguments).await?)?;
            all.items.extend(page.items);
            all.next_cursor = page.next_cursor;
            if all.next_cursor.is_none() || all.items.len() as u64 >= limit {
                return Ok(Page(all));
            }
        }
    }

    /// Calls a tool that changes something, for `run` if it exists already.
    pub async fn change(&self, run: Option<&str>, tool: &str, mut arguments: Object) -> anyhow::Result<Box<RawValue>> {
        arguments.set("requestId", run.map_or_else(|| uuid::Uuid::new_v4().to_string(), request_id));
        self.call(tool, arguments).await
    }

    /// Prints `data` as JSON with `--json`, or else with `print_text`.
    pub fn print<T: DeserializeOwned>(&self, data: &RawValue, print_text: impl FnOnce(&T)) -> anyhow::Result<()> {
        if self.json {
            println!("{data}");
        } else {
            print_text(&read(data)?);
        }
        Ok(())
    }

    /// Tells when a resource has changed. Returns once the server listens: read the resource then.
    pub async fn listen(&self, uri: &str) -> anyhow::Result<Changes> {
        Box::pin(self.server().await?.subscribe(&[uri.to_owned()])).await?.context("the server does not listen")
    }

    async fn request(&self, method: &str, params: &Object) -> Attempt {
        let (server, params) = (self.server().await?, params.to_string());
        Box::pin(server.request(None, (method, &params), None, REPEAT_TIMEOUT)).await.or_else(|error| {
            match error.downcast::<reqwest::Error>() {
                Ok(error) => Err(cannot_reach(&self.url, error)),
                Err(error) => error.downcast::<CallError>().map(Err).map_err(|error| anyhow!("{error}")),
            }
        })
    }

    async fn server(&self) -> anyhow::Result<Server> {
        let mut headers = HeaderMap::new();
        headers.insert(PROFILES_HEADER, self.profile.parse()?);
        if let Some(seen) = &self.seen {
            headers.insert(SEEN_HEADER, seen.parse()?);
        }
        Ok(Server::for_command(&self.url, self.token.text(&self.http).await?, headers, &self.http))
    }

    fn explain(&self, error: CallError) -> anyhow::Error {
        match error {
            CallError::Refused(refusal) => print_error_body(&ErrorBody { error: refusal.into() }, self.json),
            CallError::Unauthorized(reason) => {
                let server = self.url.trim_end_matches("/mcp");
                anyhow!("the access token is not valid: {reason}; sign in again: quorate login {server}")
            }
            CallError::Unavailable(reason) => anyhow!(reason),
        }
    }
}

pub fn read<T: DeserializeOwned>(data: &RawValue) -> anyhow::Result<T> {
    serde_json::from_str(data.get())
        .context("unexpected response; do the server and this command have the same version?")
}
