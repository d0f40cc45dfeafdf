//! Sends calls in the form in which they are recorded.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use quorate::auth::dev::{DevIdentity, DevIssuer, DevToken};
use serde_json::{Value, json};

use crate::eventually;
use crate::sample::{Sample, list, text};
use crate::support::binary::{http, quorate, status_and_text};
use crate::support::cluster::TIMEOUT;

/// The callers of one organization.
pub struct Client {
    pub org: String,
    /// The organization's part of the recording.
    pub recorded: Value,
    /// New access tokens, by the name of the caller.
    pub tokens: BTreeMap<String, String>,
    pub http: reqwest::Client,
    pub public_url: String,
    admin_url: String,
}

impl Client {
    /// `issuer` is the folder with the key that signs access tokens.
    pub fn new(sample: &Sample, issuer: &Path, org: &str, mcp_url: &str, admin_url: &str) -> Self {
        assert!(DevIssuer::exists(issuer).unwrap(), "{} has no signing key", issuer.display());
        let issuer = DevIssuer::open(issuer).unwrap();
        let token =
            |(caller, options): (&String, &Value)| (caller.clone(), issuer.token(&token(org, options)).unwrap());
        let recorded = &sample.recording["organizations"][org];
        let callers = recorded.get("callers").unwrap_or(&sample.recording["callers"]);
        Self {
            org: org.to_owned(),
            recorded: recorded.clone(),
            tokens: callers.as_object().unwrap().iter().map(token).collect(),
            http: quorate::http::client::client(TIMEOUT).unwrap(),
            public_url: mcp_url.trim_end_matches("/mcp").to_owned(),
            admin_url: admin_url.to_owned(),
        }
    }

    /// Calls a tool, plain HTTP or the administration API. Repeats the call while the server asks for that.
    pub async fn send(&self, call: &Value) -> Value {
        eventually(async || {
            let response = self.request(call).send().await.unwrap();
            let (status, body) = (response.status().as_u16(), response.text().await.unwrap());
            let body = serde_json::from_str(&body).unwrap_or(Value::String(body));
            let answer = body.pointer("/result/structuredContent").unwrap_or(&body);
            if matches!(status, 429 | 503) || answer["error"]["code"] == "retry" {
                return Err(format!("{}: {answer}", name(call)));
            }
            assert!(status < 300, "{}: {status} {answer}", name(call));
            Ok(answer.clone())
        })
        .await
    }

    fn request(&self, call: &Value) -> reqwest::RequestBuilder {
        if let Some(tool) = call.get("tool") {
            let params = json!({ "name": tool, "arguments": call["arguments"] });
            let mut request = self.http.post(format!("{}/mcp", self.public_url));
            if let Some(profiles) = self.recorded["profiles"].as_str().filter(|profiles| !profiles.is_empty()) {
                request = request.header("quorate-profiles", profiles);
            }
            for (name, value) in call["headers"].as_object().into_iter().flatten() {
                request = request.header(name, text(value));
            }
            return request
                .bearer_auth(&self.tokens[text(&call["caller"])])
                .header("accept", "application/json, text/event-stream")
                .json(&json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params }));
        }
        // Calls of the administration API name no caller.
        let url = match call.get("caller") {
            Some(_) => format!("{}/api/v1{}", self.public_url, text(&call["path"])),
            None => format!("{}/admin/v1{}", self.admin_url, text(&call["path"])),
        };
        let token = &self.tokens[call["caller"].as_str().unwrap_or("ops")];
        let mut request = self.http.request(text(&call["method"]).parse().unwrap(), url);
        if let Some(key) = call["key"].as_str() {
            request = request.header("idempotency-key", key);
        }
        let body = call["body"].as_str().unwrap_or_default().to_owned();
        request.bearer_auth(token).header("content-type", "application/json").body(body)
    }

    /// Returns the envelope.
    pub async fn tool(&self, caller: &str, tool: &str, arguments: Value) -> Value {
        self.send(&json!({ "caller": caller, "tool": tool, "arguments": arguments })).await
    }

    /// Returns the data of a call that must succeed.
    pub async fn ok(&self, caller: &str, tool: &str, arguments: Value) -> Value {
        let mut answer = self.tool(caller, tool, arguments.clone()).await;
        assert_eq!(answer["ok"], true, "{tool} {arguments}: {answer}");
        answer["data"].take()
    }

    pub async fn get(&self, path: &str) -> Value {
        self.send(&json!({ "method": "GET", "path": path })).await
    }

    pub async fn get_as(&self, caller: &str, path: &str) -> Value {
        let url = format!("{}/admin/v1{path}", self.admin_url);
        eventually(async || match http("GET", &url, &self.tokens[caller], "").await {
            (200, answer) => Ok(answer),
            (status, answer) => Err(format!("{path}: {status} {answer}")),
        })
        .await
    }

    /// Returns the status of a call of the administration API that may be refused.
    pub async fn status(&self, caller: &str, method: &str, path: &str, body: &str) -> u16 {
        let url = format!("{}/admin/v1{path}", self.admin_url);
        eventually(async || match http(method, &url, &self.tokens[caller], body).await {
            (429 | 503, answer) => Err(answer.to_string()),
            (status, _) => Ok(status),
        })
        .await
    }

    /// Returns the exit status and the JSON of an operator's command.
    pub fn command(&self, words: &[&str]) -> (i32, Value) {
        let mut command = quorate(&[words, &["--server", &self.admin_url]].concat());
        let (status, output, error) =
            status_and_text(&command.env("QUORATE_TOKEN", &self.tokens["ops"]).output().unwrap());
        (status, serde_json::Deserializer::from_str(&output).into_iter().next().expect(&error).unwrap())
    }

    /// Returns the cookie for the pages of `quorate dev`.
    pub async fn sign_in(&self, person: &str) -> String {
        let request = (self.http.post(format!("{}/sign-in", self.public_url)))
            .header("content-type", "application/x-www-form-urlencoded")
            .body(format!("person={person}%40example.com"));
        let response = request.send().await.unwrap();
        response.headers()["set-cookie"].to_str().unwrap().split(';').next().unwrap().to_owned()
    }

    /// The recorded reads with this tool.
    pub fn reads(&self, tool: &str) -> impl Iterator<Item = &Value> {
        list(&self.recorded["reads"]).iter().filter(move |call| call["tool"] == tool)
    }
}

/// Names a call in messages.
pub fn name(call: &Value) -> String {
    match call["tool"].as_str() {
        Some(tool) => format!("{tool} {:.300}", call["arguments"].to_string()),
        None => text(&call["path"]).to_owned(),
    }
}

/// A caller is recorded as the options of `quorate token`.
fn token(org: &str, options: &Value) -> DevToken {
    let options: Vec<_> = list(options).iter().map(text).collect();
    let value = |name| options.windows(2).find(|pair| pair[0] == name).map(|pair| pair[1].to_owned());
    DevToken {
        who: value("--agent").map(DevIdentity::Agent).or(value("--human").map(DevIdentity::Human)).unwrap(),
        organization: org.to_owned(),
        groups: value("--groups").iter().flat_map(|groups| groups.split(',')).map(str::to_owned).collect(),
        operator: options.contains(&"--operator"),
        ttl: Duration::from_hours(12),
    }
}
