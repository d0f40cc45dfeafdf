//! Tests `quorate dev` over MCP, with a test clock. Calls go to its nodes in turn.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use agentprocess::json::{Object, Value};
use agentprocess::time::{Span, Timestamp};
use quorate_load::dev_server;
use quorate_load::readiness::Readiness;
use quorate_load::server_process::ServerProcess;
use tokio::runtime::Runtime;

use crate::evaluator::ScriptedEvaluator;
use crate::json::{at, list, parse, text};
use crate::server::{ACTORS, Published, Settings, TestServer};

/// All notifications have arrived if there was none for this long. The server checks its outbox twice a second.
const NOTIFICATION_PAUSE: Duration = Duration::from_secs(2);

pub struct McpServer {
    process: ServerProcess,
    folder: PathBuf,
    /// The MCP address of each node.
    mcp: Vec<String>,
    /// The administration address of each node.
    admin: Vec<String>,
    tokens: BTreeMap<String, String>,
    http: reqwest::Client,
    runtime: Runtime,
    calls: AtomicU64,
    received: Arc<Mutex<Vec<String>>>,
    evaluator: Arc<ScriptedEvaluator>,
}

impl McpServer {
    /// Starts a server with one node. `name` is part of its folder's name.
    pub fn new(name: &str, settings: Settings) -> Self {
        Self::with_nodes(1, name, settings)
    }

    pub fn with_nodes(nodes: u16, name: &str, settings: Settings) -> Self {
        let folder = format!("scenarios-{name}-{nodes}-{}", std::process::id());
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(folder);
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(&folder).unwrap();
        let received = Arc::new(Mutex::new(Vec::new()));
        let notifications = Arc::clone(&received);
        let notify = serve(move |body| {
            notifications.lock().unwrap().push(body);
            "204 No Content\r\n\r\n".to_owned()
        });
        let evaluator = Arc::new(ScriptedEvaluator::default());
        let scripted = Arc::clone(&evaluator);
        let evaluator_url = serve(move |body| match scripted.respond(&parse(&body).unwrap()) {
            Some(json) => format!("200 OK\r\ncontent-length: {}\r\n\r\n{json}", json.len()),
            None => "500 Internal Server Error\r\ncontent-length: 0\r\n\r\n".to_owned(),
        });
        let options = [
            ["--shards", &settings.shards.to_string()],
            ["--nodes", &nodes.to_string()],
            ["--notify-url", &notify],
            ["--evaluator-url", &evaluator_url],
        ];
        let options = [options.as_flattened(), &["--test-clock"]].concat();
        let process = dev_server::process(Path::new(env!("CARGO_BIN_EXE_quorate")), &folder.join("data"), &options);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let http = quorate::http::client::client(Duration::from_mins(1)).unwrap();
        let mut server = Self {
            process,
            folder,
            mcp: Vec::new(),
            admin: Vec::new(),
            tokens: BTreeMap::new(),
            http,
            runtime,
            calls: AtomicU64::new(0),
            received,
            evaluator,
        };
        server.start().unwrap_or_else(|error| panic!("the server did not start: {error}, {}", server.log()));
        for (actor, org, human, groups) in ACTORS {
            let token = server.token(actor, org, *human, groups);
            server.tokens.insert((*actor).to_owned(), token);
        }
        server
    }

    fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    fn start(&mut self) -> Result<(), quorate_load::Error> {
        let data = self.data();
        let mut site = dev_server::start(&mut self.process, &data)?;
        self.mcp = serde_json::from_value(site["mcp"].take())?;
        self.admin = serde_json::from_value(site["admin"].take())?;
        for node in &self.admin {
            self.runtime.block_on(Readiness::wait_for(node, |answer| answer.is_ready))?;
        }
        Ok(())
    }

    /// The address of the next node, and the number of the call.
    fn next_node<'a>(&self, nodes: &'a [String]) -> (&'a str, u64) {
        let call = self.calls.fetch_add(1, Ordering::Relaxed);
        (&nodes[usize::try_from(call).unwrap() % nodes.len()], call)
    }

    fn log(&self) -> String {
        self.process.log().unwrap_or_default()
    }

    fn token(&self, actor: &str, org: &str, human: bool, groups: &[&str]) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(["token", "--org", org_name(org), "--data"]).arg(self.data());
        if human {
            command.arg("--human").arg(self.identity(actor));
        } else {
            command.arg("--agent").arg(actor);
        }
        let plain: Vec<_> = groups.iter().filter(|g| **g != "g_ops").copied().collect();
        if !plain.is_empty() {
            command.arg("--groups").arg(plain.join(","));
        }
        if plain.len() < groups.len() {
            command.arg("--operator");
        }
        let out = command.output().unwrap();
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        String::from_utf8(out.stdout).unwrap().trim().to_owned()
    }

    /// Calls a tool. Uses an old and a new version of MCP in turn.
    pub fn post(&self, actor: &str, tool: &str, arguments: &str) -> Result<(u16, String), String> {
        let (node, id) = self.next_node(&self.mcp);
        let old = id.is_multiple_of(2);
        let version = if old { "2025-11-25" } else { "2026-07-28" };
        let meta = r#""_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{},"io.modelcontextprotocol/clientInfo":{"name":"scenarios","version":"1"}},"#;
        let meta = if old { "" } else { meta };
        let body = format!(
            r#"{{"jsonrpc":"2.0","id":{id},"method":"tools/call","params":{{{meta}"name":"{tool}","arguments":{arguments}}}}}"#
        );
        let mut request = self
            .http
            .post(node)
            .header("content-type", "application/json")
            .header("accept", "application/json, text/event-stream")
            .header("mcp-protocol-version", version)
            .body(body);
        if !old {
            request = request.header("mcp-method", "tools/call").header("mcp-name", tool);
        }
        if let Some(token) = self.tokens.get(actor) {
            request = request.bearer_auth(token);
        }
        let exchange = async {
            let response = request.send().await?;
            Ok((response.status().as_u16(), response.text().await?))
        };
        self.runtime.block_on(exchange).map_err(|e: reqwest::Error| format!("{tool}: {e}; {}", self.log()))
    }

    /// Sends a request to the administration API as an operator of the organization.
    fn admin(&self, method: &str, path: &str, org: &str, body: &str) -> Result<(u16, String), String> {
        let method = method.parse::<reqwest::Method>().map_err(|e| e.to_string())?;
        let operator = if org == "A" { "olga" } else { "ben" };
        let request = self
            .http
            .request(method, format!("{}{path}", self.next_node(&self.admin).0))
            .bearer_auth(&self.tokens[operator])
            .header("content-type", if body.starts_with('{') { "application/json" } else { "text/markdown" })
            .body(body.to_owned());
        let exchange = async {
            let response = request.send().await?;
            Ok((response.status().as_u16(), response.text().await?))
        };
        self.runtime.block_on(exchange).map_err(|e: reqwest::Error| e.to_string())
    }

    /// Imports a document. Returns the server's answer.
    fn import_draft(&self, org: &str, source: &str) -> Result<Value, Vec<String>> {
        let (status, said) = self.admin("POST", "/admin/v1/drafts", org, source).unwrap();
        let said = parse(&said).map_err(|e| vec![format!("status {status}: {e}")])?;
        if status >= 400 { Err(issues(&said)) } else { Ok(said) }
    }

    fn clock(&self, by: &str) -> Timestamp {
        let body = format!(r#"{{"advance":"{by}"}}"#);
        let (status, said) = self.admin("POST", "/admin/v1/test/clock", "A", &body).unwrap();
        assert_eq!(status, 200, "{said}");
        Timestamp::parse(text(&parse(&said).unwrap(), "now")).unwrap_or_else(|| panic!("no time in {said}"))
    }
}

impl TestServer for McpServer {
    fn call(&self, actor: &str, tool: &str, arguments: &Value) -> Result<Value, String> {
        let (status, said) = self.post(actor, tool, &arguments.to_string())?;
        let answer = parse(&said).map_err(|e| format!("{tool}: status {status}: {e}"))?;
        let envelope =
            at(&answer, "result.structuredContent").ok_or_else(|| format!("{tool}: status {status}: {said}"))?;
        // The text block must contain the same JSON. `isError` must not be set, since some clients throw an exception
        // then (ERR-ENVELOPE).
        let blocks = list(&answer, "result.content");
        let block = blocks.first().map_or(String::new(), |b| text(b, "text").to_owned());
        if blocks.len() != 1 || parse(&block)? != *envelope {
            return Err(format!("{tool}: the text block differs from structuredContent: {said}"));
        }
        if at(&answer, "result.isError").and_then(Value::as_bool).unwrap_or(false) {
            return Err(format!("{tool}: isError is set: {said}"));
        }
        Ok(envelope.clone())
    }

    fn import(&self, org: &str, source: &str) -> Result<Vec<String>, Vec<String>> {
        let said = self.import_draft(org, source)?;
        Ok(list(&said, "roles").iter().map(|role| text(role, "role").to_owned()).collect())
    }

    fn publish(&self, org: &str, source: &str, group: &dyn Fn(&str) -> String) -> Result<Published, Vec<String>> {
        let said = self.import_draft(org, source)?;
        let mut roles = Object::new();
        for role in list(&said, "roles") {
            let name = text(role, "role");
            roles.set(name, group(name));
        }
        let mut publish = Object::new();
        publish.set("roles", roles).set("hash", text(&said, "hash"));
        let path = format!("/admin/v1/processes/{}/publish", text(&said, "process"));
        let (status, said) = self.admin("POST", &path, org, &Value::Object(publish).to_string()).unwrap();
        let said = parse(&said).map_err(|e| vec![format!("status {status}: {e}")])?;
        if status >= 400 {
            return Err(issues(&said));
        }
        let version = at(&said, "version.version").and_then(Value::as_u64).and_then(|v| u32::try_from(v).ok());
        let version = version.ok_or_else(|| vec![format!("no version in {said}")])?;
        Ok(Published { version, hash: text(&said, "version.hash").to_owned() })
    }

    fn now(&self) -> Timestamp {
        self.clock("0m")
    }

    fn advance(&self, by: Span) {
        self.clock(&format!("{}m", by.0 / 60_000));
    }

    fn advance_without_timers(&self, by: Span) {
        let body = format!(r#"{{"advance":"{}m","settle":false}}"#, by.0 / 60_000);
        let (status, said) = self.admin("POST", "/admin/v1/test/clock", "A", &body).unwrap();
        assert_eq!(status, 200, "{said}");
    }

    fn evaluator(&self) -> &ScriptedEvaluator {
        &self.evaluator
    }

    fn pid(&self) -> u32 {
        self.process.pid().unwrap()
    }

    fn open(&self, url: &str) -> Result<Vec<u8>, u16> {
        let exchange = async {
            let response = self.http.get(url).send().await.unwrap();
            let status = response.status();
            if status.is_success() { Ok(response.bytes().await.unwrap().to_vec()) } else { Err(status.as_u16()) }
        };
        self.runtime.block_on(exchange)
    }

    fn notifications(&self) -> Vec<Value> {
        let mut count = 0;
        let mut since = Instant::now();
        while since.elapsed() < NOTIFICATION_PAUSE {
            std::thread::sleep(Duration::from_millis(20));
            let now = self.received.lock().unwrap().len();
            if now != count {
                (count, since) = (now, Instant::now());
            }
        }
        let bodies = std::mem::take(&mut *self.received.lock().unwrap());
        bodies.iter().map(|body| convert(&parse(body).unwrap())).collect()
    }

    fn identity(&self, actor: &str) -> String {
        let human = ACTORS.iter().any(|(name, _, human, _)| *name == actor && *human);
        if human { format!("{actor}@example.com") } else { actor.to_owned() }
    }
}

impl Drop for McpServer {
    fn drop(&mut self) {
        drop(self.process.take());
        if !std::thread::panicking() {
            let _ = std::fs::remove_dir_all(&self.folder);
        }
    }
}

fn org_name(org: &str) -> &'static str {
    if org == "A" { "demo" } else { "other" }
}

/// The issues of a refused administration request.
fn issues(said: &Value) -> Vec<String> {
    let listed: Vec<_> = list(said, "error.issues").iter().map(|i| i.as_str().unwrap_or("?").to_owned()).collect();
    if listed.is_empty() { vec![said.to_string()] } else { listed }
}

/// Converts a notification to the form of [`TestServer::notifications`].
fn convert(n: &Value) -> Value {
    let mut out = Object::new();
    let to: Vec<Value> = list(n, "groups").iter().chain(list(n, "people")).cloned().collect();
    out.set("kind", text(n, "kind")).set("runId", text(n, "run")).set("stepId", text(n, "step")).set("to", to);
    Value::Object(out)
}

/// Serves HTTP. `respond` turns the body of a request into the response after `HTTP/1.1 `. Returns the URL.
fn serve(respond: impl Fn(String) -> String + Send + Sync + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}/", listener.local_addr().unwrap());
    let respond = Arc::new(respond);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let respond = Arc::clone(&respond);
            std::thread::spawn(move || handle_connection(&stream, &*respond));
        }
    });
    address
}

/// Answers all requests of a connection.
fn handle_connection(stream: &TcpStream, respond: &dyn Fn(String) -> String) -> Option<()> {
    let mut reader = BufReader::new(stream.try_clone().ok()?);
    let mut writer = stream.try_clone().ok()?;
    loop {
        let mut length = 0;
        loop {
            let mut line = String::new();
            if reader.read_line(&mut line).ok()? == 0 {
                return None;
            }
            if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                length = value.trim().parse().ok()?;
            }
            if line.trim().is_empty() {
                break;
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body).ok()?;
        let response = respond(String::from_utf8(body).ok()?);
        writer.write_all(format!("HTTP/1.1 {response}").as_bytes()).ok()?;
    }
}
