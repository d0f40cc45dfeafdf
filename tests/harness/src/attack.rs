//! Clients that try to use up what others need.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use futures_util::future::join_all;
use rustix::process::{Resource, Rlimit, getrlimit, nice, setrlimit};
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::WriteHalf;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::oneshot;

use crate::Error;
use crate::test_process::NAME;

#[derive(Clone, Copy, Debug)]
pub enum Attack {
    /// Opens connections as fast as it can, keeps thousands of them, and sends nothing.
    Connections,
    /// Sends large bodies at a rate that the server just accepts.
    SlowBodies,
    /// Requests large responses on many HTTP/2 streams, and reads none.
    OpenStreams,
    /// Sends calls with an invalid token, as fast as it can.
    InvalidTokens,
    /// Sends calls that are refused, as fast as it can.
    RefusedCalls,
    /// Asks for work, as fast as it can.
    Reads,
    /// The same with many identities of one organization.
    Organization,
    /// Uploads files as fast as it can.
    Uploads,
    /// Many identities of one organization start runs, upload files and ask for work, as fast as they can.
    GreedyOrganization,
}

/// Another address of this machine than that of other clients.
const SOURCE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const LOWEST_PRIORITY: i32 = 19;
const CONNECTIONS: usize = 4000;
const CALLERS: usize = 64;
/// Of one connection.
const STREAMS: usize = 200;
const CONNECTIONS_WITH_STREAMS: usize = 20;
const SLOW_PAUSE: Duration = Duration::from_millis(100);
/// Then the attacker resets the stream and opens another one.
const STREAM_PAUSE: Duration = Duration::from_secs(5);
const FILE_BYTES: usize = 1 << 20;
/// Each call needs an id of its own. This one is replaced before each call.
const REQUEST_ID: &str = "00000000000000000000";

static NEXT_REQUEST: AtomicU64 = AtomicU64::new(0);

/// The attacked server, and an identity of the attacker.
#[derive(Clone)]
pub struct Target {
    address: SocketAddr,
    url: String,
    token: String,
    /// Tokens of other members of the attacker's organization.
    colleagues: Vec<String>,
}

/// Ends the attack when it is dropped.
pub struct RunningAttack {
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Target {
    /// `url` is the MCP endpoint.
    pub fn new(url: &str, token: String, colleagues: Vec<String>) -> Result<Self, Error> {
        let address = url.strip_prefix("http://").and_then(|rest| rest.split('/').next()).unwrap_or_default();
        Ok(Self { address: address.parse()?, url: url.to_owned(), token, colleagues })
    }

    /// The server as seen by each other member of the attacker's organization.
    fn colleagues(&self) -> impl Iterator<Item = Self> {
        self.colleagues.iter().map(|token| Self { token: token.clone(), ..self.clone() })
    }

    async fn connect(&self) -> std::io::Result<TcpStream> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((SOURCE, 0).into())?;
        socket.connect(self.address).await
    }

    fn head(&self, length: usize) -> String {
        let Self { address, token, .. } = self;
        format!(
            "POST /mcp HTTP/1.1\r\nhost: {address}\r\nauthorization: Bearer {token}\r\ncontent-type: application/json\r\n\
             mcp-protocol-version: 2025-11-25\r\ncontent-length: {length}\r\n\r\n"
        )
    }

    fn call(&self, tool: &str, arguments: &serde_json::Value) -> Vec<u8> {
        let params = json!({"name": tool, "arguments": arguments});
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}).to_string();
        (self.head(body.len()) + &body).into_bytes()
    }
}

impl Attack {
    pub const ALL: [Self; 9] = [
        Self::Connections,
        Self::SlowBodies,
        Self::OpenStreams,
        Self::InvalidTokens,
        Self::RefusedCalls,
        Self::Reads,
        Self::Organization,
        Self::Uploads,
        Self::GreedyOrganization,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::SlowBodies => "slow_bodies",
            Self::OpenStreams => "open_streams",
            Self::InvalidTokens => "invalid_tokens",
            Self::RefusedCalls => "refused_calls",
            Self::Reads => "reads",
            Self::Organization => "organization",
            Self::Uploads => "uploads",
            Self::GreedyOrganization => "greedy_organization",
        }
    }

    pub fn start(self, target: &Target) -> Result<RunningAttack, Error> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let target = target.clone();
        let thread = std::thread::Builder::new().name("attack".to_owned()).spawn(move || {
            // It must take no processor time from the server and the other clients, since it would be another machine.
            use_lowest_priority();
            runtime.block_on(async {
                tokio::select! {
                    () = self.run(&target) => {}
                    _ = stopped => {}
                }
            });
        })?;
        Ok(RunningAttack { stop: Some(stop), thread: Some(thread) })
    }

    async fn run(self, target: &Target) {
        let unknown_process = json!({"process": "none", "inputs": {}, "requestId": REQUEST_ID});
        let file = json!({"fileName": "f", "contentType": "text/plain", "contentBase64": "A".repeat(FILE_BYTES), "requestId": REQUEST_ID});
        match self {
            Self::Connections => open_connections(target).await,
            Self::SlowBodies => {
                join_all((0..CALLERS).map(|_| repeat(async || send_slowly(target).await))).await;
            }
            Self::OpenStreams => {
                join_all((0..CONNECTIONS_WITH_STREAMS).map(|_| read_nothing(target))).await;
            }
            Self::InvalidTokens => {
                // The signature is at the end.
                let stranger =
                    Target { token: format!("{}AAAA", &target.token[..target.token.len() - 4]), ..target.clone() };
                send_all(&stranger, &stranger.call("get_work", &json!({}))).await;
            }
            Self::RefusedCalls => send_all(target, &target.call("start_run", &unknown_process)).await,
            Self::Reads => send_all(target, &target.call("get_work", &json!({}))).await,
            Self::Organization => {
                let calls =
                    target.colleagues().map(async |one| send_all(&one, &one.call("get_work", &json!({}))).await);
                join_all(calls).await;
            }
            Self::Uploads => send_all(target, &target.call("upload", &file)).await,
            Self::GreedyOrganization => {
                let start = json!({"process": NAME, "inputs": {"tag": "greedy"}, "requestId": REQUEST_ID});
                let calls = [("start_run", start), ("upload", file), ("get_work", json!({}))];
                let busy = target.colleagues().zip(calls.iter().cycle());
                join_all(busy.map(async |(one, (tool, arguments))| send_all(&one, &one.call(tool, arguments)).await))
                    .await;
            }
        }
    }
}

impl Drop for RunningAttack {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// On Linux, this applies to the present thread only.
pub fn use_lowest_priority() {
    let _ = nice(LOWEST_PRIORITY);
}

/// The server may refuse or close any connection, so errors only mean that the attacker has to connect again.
async fn repeat(attempt: impl AsyncFn() -> std::io::Result<()>) {
    loop {
        if attempt().await.is_err() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
}

async fn open_connections(target: &Target) {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let mut open = VecDeque::new();
    loop {
        match target.connect().await {
            Ok(connection) => open.push_back(connection),
            Err(_) => tokio::time::sleep(Duration::from_millis(1)).await,
        }
        if open.len() > CONNECTIONS {
            open.pop_front();
        }
    }
}

async fn send_slowly(target: &Target) -> std::io::Result<()> {
    let mut connection = target.connect().await?;
    connection.write_all(target.head(8 << 20).as_bytes()).await?;
    connection.write_all(&vec![b' '; 100 << 10]).await?;
    loop {
        connection.write_all(&[b' '; 4 << 10]).await?;
        tokio::time::sleep(SLOW_PAUSE).await;
    }
}

/// Requests a large response on each stream of one connection.
async fn read_nothing(target: &Target) {
    let client = reqwest::Client::builder()
        .http2_prior_knowledge()
        .http2_initial_stream_window_size(1)
        .local_address(Some(SOURCE.into()))
        .build();
    let Ok(client) = client else { return };
    let list = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/list"});
    let stream = || {
        repeat(async || {
            let request = client.post(&target.url).bearer_auth(&target.token).json(&list);
            let response = request.header("mcp-protocol-version", "2025-11-25").send().await;
            let _unread = response.map_err(std::io::Error::other)?;
            tokio::time::sleep(STREAM_PAUSE).await;
            Ok(())
        })
    };
    join_all((0..STREAMS).map(|_| stream())).await;
}

/// Sends a call again and again on many connections, without waiting for answers.
async fn send_all(target: &Target, call: &[u8]) {
    let connection = || {
        repeat(async || {
            let mut connection = target.connect().await?;
            // Otherwise the kernel would send the buffered calls after the attack, and slow the calls that it is compared with.
            connection.set_zero_linger()?;
            let ((mut reader, mut writer), mut answers) = (connection.split(), tokio::io::sink());
            tokio::select! {
                ended = tokio::io::copy(&mut reader, &mut answers) => ended.map(drop),
                ended = write_calls(&mut writer, call.to_vec()) => ended,
            }
        })
    };
    join_all((0..CALLERS).map(|_| connection())).await;
}

async fn write_calls(writer: &mut WriteHalf<'_>, mut call: Vec<u8>) -> std::io::Result<()> {
    let id = call.windows(REQUEST_ID.len()).position(|part| part == REQUEST_ID.as_bytes());
    loop {
        if let Some(id) = id {
            let number = format!("{:020}", NEXT_REQUEST.fetch_add(1, Ordering::Relaxed));
            call[id..id + number.len()].copy_from_slice(number.as_bytes());
        }
        writer.write_all(&call).await?;
    }
}
