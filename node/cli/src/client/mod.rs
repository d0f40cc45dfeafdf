//! Client of the administration API.

pub mod connection;
pub mod dev_file;
pub(crate) mod fields;
pub(crate) mod login;
pub mod mcp;
pub(crate) mod upload;

use crate::output::suggestion::suggest;
use std::io::Write;
use std::time::{Duration, Instant};

use anyhow::Context;
use quorate_model::admin::ErrorBody;
use quorate_model::routes::{JsonLines, Request, ResponseBody, Route};
use reqwest::{Method, RequestBuilder, StatusCode};
use serde::Serialize;

use self::connection::{Token, cannot_reach};
use crate::output::print_error_body;

pub use self::connection::Connection;

pub const TIMEOUT: Duration = Duration::from_mins(1);
const DOWNLOAD_TIMEOUT: Duration = Duration::from_hours(24);
/// Maximum number of pages that one command reads.
pub(crate) const PAGES_MAX: usize = 1000;
/// How long to repeat a change whose outcome is unknown.
pub(crate) const REPEAT_TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const REPEAT_INTERVAL: Duration = Duration::from_millis(500);

pub struct Client {
    pub base_url: String,
    pub token: Token,
    pub json: bool,
    pub http: reqwest::Client,
}

/// The server has refused the request as `invalid`.
#[derive(Debug)]
pub(crate) struct Invalid(anyhow::Error);

impl std::fmt::Display for Invalid {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(out)
    }
}

impl Client {
    /// The body of any page of the administration listener, whatever its status is.
    pub async fn text(&self, path: &str) -> anyhow::Result<String> {
        let url = format!("{}{path}", self.base_url.trim_end_matches("/admin/v1"));
        let (_, text) = answer(self.http.get(&url)).await.with_context(|| format!("cannot reach {url}"))?;
        Ok(text)
    }

    /// Returns the answer. For a refusal, prints the issues, or the JSON body with `--json`.
    pub async fn send<R: Route>(&self, route: R) -> anyhow::Result<R::Answer> {
        read(self.call(request(route)?).await?)
    }

    /// Returns a refusal instead of printing it.
    pub(crate) async fn try_send<R: Route>(&self, route: R) -> anyhow::Result<Result<R::Answer, ErrorBody>> {
        match self.try_call(request(route)?).await? {
            Ok(text) => read(text).map(Ok),
            Err(refusal) => Ok(Err(refusal)),
        }
    }

    /// Sends a request and prints the answer: as JSON with `--json`, or else with `print_text`.
    pub async fn run<R: Route<Answer: Serialize>>(
        &self,
        route: R,
        print_text: impl FnOnce(&R::Answer),
    ) -> anyhow::Result<()> {
        self.print(&self.send(route).await?, print_text)
    }

    /// Prints `response` as JSON with `--json`, or else with `print_text`.
    pub fn print<T: Serialize>(&self, response: &T, print_text: impl FnOnce(&T)) -> anyhow::Result<()> {
        if self.json {
            println!("{}", serde_json::to_string(response)?);
        } else {
            print_text(response);
        }
        Ok(())
    }

    /// Like [`Self::send`], but returns the text of the answer.
    pub async fn call(&self, request: Request) -> anyhow::Result<String> {
        self.try_call(request).await?.map_err(|error| print_error_body(&error, self.json))
    }

    async fn try_call(&self, Request { method, path, body }: Request) -> anyhow::Result<Result<String, ErrorBody>> {
        let url = format!("{}{path}", self.base_url);
        let token = self.token.text(&self.http).await?;
        let request = || self.http.request(method.clone(), &url).bearer_auth(&token).body(body.clone());
        let answer = if method == Method::GET { answer(request()).await } else { change(request).await };
        let (status, text) = answer.map_err(|error| cannot_reach(&url, error))?;
        if status.is_success() {
            return Ok(Ok(text));
        }
        serde_json::from_str(&text).map(Err).map_err(|_| self.error(&url, status, &text))
    }

    /// Writes a response of any length to `out` while it arrives.
    pub(crate) async fn download(
        &self,
        route: impl Route<Answer = JsonLines>,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let url = format!("{}{}", self.base_url, request(route)?.path);
        let token = self.token.text(&self.http).await?;
        let request = self.http.get(&url).bearer_auth(token).timeout(DOWNLOAD_TIMEOUT);
        let response =
            tokio::time::timeout(TIMEOUT, request.send()).await.with_context(|| format!("{url} does not answer"))?;
        let mut response = response.map_err(|error| cannot_reach(&url, error))?;
        let status = response.status();
        if !status.is_success() {
            let text = tokio::time::timeout(TIMEOUT, response.text()).await.ok().and_then(Result::ok);
            return Err(self.error(&url, status, &text.unwrap_or_default()));
        }
        loop {
            let chunk =
                tokio::time::timeout(TIMEOUT, response.chunk()).await.context("the server has stopped sending")?;
            match chunk.map_err(reqwest::Error::without_url).context("the output is incomplete; try again")? {
                Some(chunk) => out.write_all(&chunk).context("cannot write the output")?,
                None => return out.flush().context("cannot write the output"),
            }
        }
    }

    /// Prints the issues of an error response, or its JSON body with `--json`.
    fn error(&self, url: &str, status: StatusCode, text: &str) -> anyhow::Error {
        match serde_json::from_str::<ErrorBody>(text) {
            Ok(body) if body.error.code == "invalid" => anyhow::Error::msg(Invalid(print_error_body(&body, self.json))),
            Ok(body) => print_error_body(&body, self.json),
            Err(_) => anyhow::anyhow!("{url} returned {status}{}", other_error(status, text)),
        }
    }
}

pub fn request(route: impl Route) -> anyhow::Result<Request> {
    route.into_request().map_err(anyhow::Error::from_boxed)
}

fn read<A: ResponseBody>(text: String) -> anyhow::Result<A> {
    A::read(text).context("unexpected response; do the server and this command have the same version?")
}

async fn answer(request: RequestBuilder) -> reqwest::Result<(StatusCode, String)> {
    let response = request.send().await?;
    Ok((response.status(), response.text().await?))
}

/// Repeats a change while its outcome is unknown. All attempts have the same key, so that it takes effect once.
async fn change(request: impl Fn() -> RequestBuilder) -> reqwest::Result<(StatusCode, String)> {
    let (key, start, mut sent) = (uuid::Uuid::new_v4().to_string(), Instant::now(), false);
    loop {
        let answer = answer(request().header("Idempotency-Key", format!("{key:?}"))).await;
        let is_known = match &answer {
            Ok((status, _)) => *status != StatusCode::SERVICE_UNAVAILABLE,
            Err(error) => error.is_connect() && !sent,
        };
        if is_known || start.elapsed() > REPEAT_TIMEOUT {
            return answer;
        }
        sent = true;
        tokio::time::sleep(REPEAT_INTERVAL).await;
    }
}

/// Describes an error response in another format: for an invalid token, from a proxy, or from another server.
pub(crate) fn other_error(status: StatusCode, text: &str) -> String {
    if status == StatusCode::NOT_FOUND {
        return " (is this the administration address, admin_listen?)".to_owned();
    }
    let body: Option<serde_json::Value> = serde_json::from_str(text).ok();
    let description = body.as_ref().and_then(|body| body["error_description"].as_str());
    format!(": {}", description.unwrap_or(text.trim()))
}

/// Ends each command that does a single task after a restore.
pub(crate) fn point_to_checklist(client: &Client) {
    if !client.json {
        eprintln!("To see all that is left: {}", suggest("cluster finish-restore"));
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::sync::{Arc, Mutex};

    use axum::Json;
    use axum::http::{HeaderMap, StatusCode};
    use serde_json::json;

    use super::*;
    use quorate_adapters::http_client::client;

    /// Starts a server that refuses the first change with `retry`. Returns the keys of all changes.
    async fn start() -> (Client, Arc<Mutex<Vec<String>>>) {
        let keys = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&keys);
        let router = axum::Router::new().fallback(move |headers: HeaderMap| {
            let mut received = received.lock().unwrap();
            received.push(headers["idempotency-key"].to_str().unwrap().to_owned());
            let status = if received.len() == 1 { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
            std::future::ready((status, Json(json!({"error": {"code": "retry", "message": "m"}}))))
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let base_url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        let client =
            Client { base_url, token: Token::Fixed("t".to_owned()), json: false, http: client(TIMEOUT).unwrap() };
        (client, keys)
    }

    #[tokio::test]
    async fn a_change_with_an_unknown_outcome_is_repeated_with_the_same_key() {
        let (client, keys) = start().await;
        for _ in 0..2 {
            client.call(Request::new(Method::POST, "/x".to_owned())).await.unwrap();
        }
        let keys = keys.lock().unwrap();
        assert!(keys.len() == 3 && keys[0] == keys[1] && keys[1] != keys[2], "{keys:?}");
    }
}
