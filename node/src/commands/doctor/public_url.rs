//! Calls the running server at its public URL, as a client does: through the reverse proxy.

use std::time::Duration;

use quorate_adapters::http_client::{client, client_trusting};
use quorate_model::outcome::Outcome;
use quorate_proto::released_texts::ServerRefusal;
use quorate_views::envelope::EnvelopeView;
use reqwest::header::{self, HeaderMap, HeaderName};
use reqwest::{Client, RequestBuilder, Url};
use serde::Deserialize as _;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::{Check, with_causes};
use crate::config::Config;

const SERVICE: &str = "public URL";
/// A call of `describe`, which changes nothing, and which every caller may make.
const DESCRIBE: &str = r#"{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"describe","arguments":{}}}"#;
/// The room for the arguments of an upload other than its content.
const UPLOAD_OVERHEAD_BYTES: u64 = 1024;
/// The rest of a response is not read.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

#[derive(Clone)]
struct Site {
    client: Client,
    /// The public URL, without a trailing slash.
    url: String,
}

struct Response {
    status: u16,
    headers: HeaderMap,
    body: String,
}

/// `authorities`: the PEM certificates to trust instead of those of the system.
pub(super) fn checks<'a>(
    config: &'a Config,
    token: Option<&'a str>,
    authorities: Option<&[u8]>,
    timeout: Duration,
) -> Vec<Check<'a>> {
    let trusting = authorities.and_then(|pem| client_trusting(pem, timeout).ok());
    let site = match trusting.map_or_else(|| client(timeout), Ok) {
        Ok(client) => Site { client, url: config.public_url.trim_end_matches('/').to_owned() },
        Err(error) => return vec![Check::known(SERVICE, "MCP endpoint", no_response(error))],
    };
    vec![
        Check::new(SERVICE, "MCP endpoint", site.clone().endpoint()),
        Check::new(SERVICE, "resource metadata", site.clone().metadata()),
        Check::new(SERVICE, "pages", site.clone().pages()),
        Check::new(SERVICE, "access token", site.clone().call(token)),
        Check::new(SERVICE, "upload size", site.upload(config.upload_bytes_max, token)),
    ]
}

impl Site {
    async fn endpoint(self) -> Outcome {
        match self.challenge().await {
            Ok(_) => Outcome::works(format!("{}/mcp answers 401 with the URL of its metadata", self.url)),
            Err(outcome) => outcome,
        }
    }

    /// The URL of the metadata in the answer to a call without a token.
    async fn challenge(&self) -> Result<String, Outcome> {
        let response = send(self.post(DESCRIBE.into(), None)).await.map_err(no_response)?;
        if response.status != 401 {
            return Err(response.unexpected());
        }
        let challenge = response.header(&header::WWW_AUTHENTICATE);
        let url = challenge.split_once("resource_metadata=\"").and_then(|(_, rest)| rest.split('"').next());
        url.map(str::to_owned).ok_or_else(|| {
            Outcome::failed(
                format!("status 401 without resource_metadata in WWW-Authenticate: {challenge}"),
                "Turn off the proxy's own authentication for this server, and let it pass WWW-Authenticate.",
            )
        })
    }

    async fn metadata(self) -> Outcome {
        let Ok(url) = self.challenge().await else { return endpoint_failed() };
        let repair =
            "Give all nodes the same public_url, and restart them. Check that the proxy leads to this cluster.";
        let origin = |url: &str| Url::parse(url).ok().map(|url| url.origin());
        if origin(&url) != origin(&self.url) {
            return Outcome::failed(format!("the server says that its metadata is at {url}"), repair);
        }
        let response = match send(self.client.get(&url)).await {
            Ok(response) => response,
            Err(error) => return no_response(error),
        };
        let expected = format!("{}/mcp", self.url);
        match response.json()["resource"].as_str().filter(|_| response.status == 200) {
            Some(resource) if resource == expected => Outcome::works(format!("{url} names the resource {expected}")),
            Some(resource) => Outcome::failed(format!("{url} names the resource {resource}, not {expected}"), repair),
            None => {
                Outcome::failed(format!("{url}: {}", response.summary()), "Let the proxy pass this path to the server.")
            }
        }
    }

    async fn pages(self) -> Outcome {
        if self.challenge().await.is_err() {
            return endpoint_failed();
        }
        let home = format!("{}/", self.url);
        let response = match send(self.client.get(&home)).await {
            Ok(response) => response,
            Err(error) => return no_response(error),
        };
        if !(300..400).contains(&response.status) {
            let repair =
                "The server redirects to its sign-in page. Let the proxy pass all paths below public_url to it.";
            return Outcome::failed(format!("{home}: {}", response.summary()), repair);
        }
        let location = response.header(&header::LOCATION);
        let is_sign_in = |home: Url| match (home.join(location), home.join("sign-in")) {
            (Ok(target), Ok(sign_in)) => target.as_str().starts_with(sign_in.as_str()),
            _ => false,
        };
        if Url::parse(&home).is_ok_and(is_sign_in) {
            return Outcome::works(format!("{home} redirects to the sign-in page"));
        }
        Outcome::failed(
            format!("{home} redirects to {location}, not to {home}sign-in"),
            "Give the server the public_url with its path, and do not let the proxy rewrite Location.",
        )
    }

    async fn call(self, token: Option<&str>) -> Outcome {
        if token.is_none() {
            return Outcome::not_tried("add --token-file");
        }
        if self.challenge().await.is_err() {
            return endpoint_failed();
        }
        let response = match send(self.post(DESCRIBE.into(), token)).await {
            Ok(response) => response,
            Err(error) => return no_response(error),
        };
        let repair = match response.status {
            _ if response.is_result() => return Outcome::works("the server accepts the token and answers describe"),
            401 if ServerRefusal::TokenRequired.is_in(&response.body) => "Let the proxy pass the Authorization header.",
            401 | 403 => "quorate auth explain says why the server refuses a token.",
            400 | 431 => "Raise the proxy's limit for request headers, such as large_client_header_buffers in nginx.",
            _ => return response.unexpected(),
        };
        Outcome::failed(response.summary(), repair)
    }

    /// Sends as many bytes as the largest upload has in base64. They are spaces before a call, so nothing is stored.
    async fn upload(self, upload_bytes_max: u64, token: Option<&str>) -> Outcome {
        if self.challenge().await.is_err() {
            return endpoint_failed();
        }
        let bytes = upload_bytes_max.div_ceil(3) * 4 + UPLOAD_OVERHEAD_BYTES;
        let mut body = vec![b' '; usize::try_from(bytes).unwrap_or(usize::MAX) - DESCRIBE.len()];
        body.extend_from_slice(DESCRIBE.as_bytes());
        let repair = format!(
            "Let the proxy take bodies of {} MiB, such as with client_max_body_size in nginx, and give it time for them.",
            bytes.div_ceil(1 << 20)
        );
        let failed = |error: String| Outcome::failed(format!("a body of {bytes} bytes: {error}"), &repair);
        match send(self.post(body, token)).await {
            Ok(response) if response.is_result() => {
                Outcome::works(format!("a body of {bytes} bytes reached the server"))
            }
            Ok(response) if response.status == 413 => failed(response.summary()),
            // The server answers 401 before it reads the body, and may close the connection while the body is being sent.
            _ if token.is_none() => Outcome::not_tried(format!(
                "no 413 for a body of {bytes} bytes, but the server reads a body only with a token; add --token-file"
            )),
            _ if !send(self.post(DESCRIBE.into(), token)).await.is_ok_and(|small| small.is_result()) => {
                Outcome::not_tried("a small call with this token fails, too")
            }
            Ok(response) if response.status == 429 => Outcome::not_tried("status 429; try again later"),
            Ok(response) => failed(response.summary()),
            Err(error) => failed(with_causes(error)),
        }
    }

    fn post(&self, body: Vec<u8>, token: Option<&str>) -> RequestBuilder {
        let request = self
            .client
            .post(format!("{}/mcp", self.url))
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::ACCEPT, "application/json, text/event-stream")
            .body(body);
        if let Some(token) = token { request.bearer_auth(token) } else { request }
    }
}

impl Response {
    fn header(&self, name: &HeaderName) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// Whether the server has answered `describe`.
    fn is_result(&self) -> bool {
        let envelope = EnvelopeView::<IgnoredAny>::deserialize(&self.json()["result"]["structuredContent"]);
        self.status == 200 && envelope.is_ok_and(|envelope| envelope.ok)
    }

    fn summary(&self) -> String {
        let title = self.body.split_once("<title>").and_then(|(_, rest)| rest.split_once("</title>"));
        let text = match self.header(&header::LOCATION) {
            "" => title.map_or(self.body.as_str(), |(title, _)| title),
            location => location,
        };
        format!("status {} {text}", self.status)
    }

    fn unexpected(&self) -> Outcome {
        let repair = match self.status {
            300..400 => "Set public_url to the final URL. Turn off the proxy's own sign-in for this server.",
            403 if ServerRefusal::HostNotAllowed.is_in(&self.body) => {
                "Let the proxy pass the client's Host header, or add the name that it sends to allowed_hosts."
            }
            403 => "Check the access rules of the proxy or the firewall.",
            404 | 405 => {
                "Route this host to the server's listen port. If public_url has a path, the proxy must strip it."
            }
            503 if ServerRefusal::NotReady.is_in(&self.body) => {
                "The server is starting. quorate ready shows what it waits for."
            }
            502..=504 => "Start the server, and check that the proxy connects to its listen address.",
            _ => "Check that public_url leads to this server's listen port.",
        };
        Outcome::failed(self.summary(), repair)
    }
}

async fn send(request: RequestBuilder) -> Result<Response, reqwest::Error> {
    let mut response = request.send().await?;
    let (status, headers, mut body) = (response.status().as_u16(), response.headers().clone(), Vec::new());
    // The status counts even if the connection breaks: a proxy closes it after a 413.
    while body.len() < RESPONSE_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend_from_slice(&chunk);
    }
    Ok(Response { status, headers, body: String::from_utf8_lossy(&body).into_owned() })
}

fn no_response(error: reqwest::Error) -> Outcome {
    Outcome::call_failed(with_causes(error), "Check the scheme and the port of public_url, and the proxy's log.")
}

fn endpoint_failed() -> Outcome {
    Outcome::not_tried("the MCP endpoint failed")
}
