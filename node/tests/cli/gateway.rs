//! How `quorate gateway` and `quorate dev --gateway` start, listen and stop. The worker's tests check the rules for calls.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Instant;

use quorate::http::client::{client, client_trusting};
use quorate_load::tool_server::{self, LOOK_UP, PAY, ToolServer};

use super::*;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A tool server, and the files of `quorate gateway init` for it.
struct Bed {
    folder: Folder,
    shop: ToolServer,
    data: PathBuf,
}

impl Bed {
    async fn new() -> Self {
        let folder = Folder::new();
        let shop = ToolServer::start(Ipv4Addr::LOCALHOST.into()).await.unwrap();
        shop.write_config(&folder.0.join("mcp.json")).unwrap();
        let bed = Self { data: folder.0.join(".quorate-dev"), folder, shop };
        bed.succeed("gateway init --mcp-config mcp.json --agents agent-1");
        bed
    }

    fn agent(&self) -> String {
        token(&dev_json(&self.data), "agent-1").to_owned()
    }

    fn path(&self, name: &str) -> String {
        self.folder.0.join(name).to_str().unwrap().to_owned()
    }

    /// Runs a command in the folder.
    fn run(&self, line: &str) -> (i32, String, String) {
        let words: Vec<_> = line.split(' ').collect();
        binary::status_and_text(&quorate(&words).current_dir(&self.folder.0).output().unwrap())
    }

    fn succeed(&self, line: &str) -> String {
        let (status, out, err) = self.run(line);
        assert_eq!(status, 0, "{line}: {out}{err}");
        out
    }

    /// Returns the URL of the gateway, too.
    fn dev_with_gateway(&self) -> (Server, String) {
        let server = start(&self.data, &["--gateway", &self.path("mcp.json"), "--hold", &self.path("agent-calls")]);
        (server, dev_json(&self.data)["gateway"].as_str().unwrap().to_owned())
    }

    /// Starts `quorate dev`, and a gateway beside it.
    async fn separate_gateway(&self, options: &[&str]) -> Separate {
        let dev = start(&self.data, &[]);
        self.succeed("process apply agent-calls");
        self.folder.file("gateway.key", &self.succeed("agent-keys create gateway"));
        let mut command = quorate(&["gateway", "--listen", "127.0.0.1:0", "--metrics-listen", "127.0.0.1:0"]);
        command.args(["--mcp-config", &self.path("mcp.json"), "--hold", "agent-calls"]).args(options);
        command.args(["--token-file", &self.path("gateway.key"), "--data", &self.path(".quorate-dev")]);
        let gateway = Server::new(&self.folder.0, &command).spawn();
        wait_until(&gateway, async || gateway.log().contains("/metrics\n")).await;
        let printed = |name| gateway.log().lines().find_map(|line| line.strip_prefix(name)).unwrap().to_owned();
        let (url, readyz) = (printed("MCP  "), printed("Metrics  ").replace("/metrics", "/readyz"));
        wait_until(&gateway, async || http("GET", &readyz, "", "").await.0 == 200).await;
        Separate { gateway, url, readyz, _dev: dev }
    }

    async fn call(&self, url: &str, tool: &str, arguments: Value) -> Result<Value, quorate_load::Error> {
        tool_server::call(&client(TIMEOUT).unwrap(), url, &self.agent(), tool, &arguments).await
    }

    /// Sends SIGTERM once the tool server has a call that takes this long. Returns the answer to that call.
    async fn stop_during_call(&self, server: &Server, url: &str, delay_ms: u64) -> Result<Value, quorate_load::Error> {
        let stop = async {
            wait_until(server, async || self.shop.received().contains(&"slow".to_owned())).await;
            server.signal(Signal::TERM);
        };
        tokio::join!(self.call(url, LOOK_UP, json!({ "id": "slow", "delay_ms": delay_ms })), stop).0
    }

    /// Writes `tls.crt` and `tls.key`, and returns a client that trusts only them.
    fn new_certificate(&self) -> reqwest::Client {
        let new = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        self.folder.file("tls.key", &new.signing_key.serialize_pem());
        self.folder.file("tls.crt", &new.cert.pem());
        client_trusting(new.cert.pem().as_bytes(), TIMEOUT).unwrap()
    }
}

struct Separate {
    gateway: Server,
    url: String,
    readyz: String,
    _dev: Server,
}

async fn wait_until(server: &Server, is_done: impl AsyncFn() -> bool) {
    let start = Instant::now();
    while !is_done().await {
        assert!(start.elapsed() < TIMEOUT, "{}", server.log());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// The status of a request without a token: 401 if the guard lets it pass.
async fn status_with(url: &str, header: &str, value: &str) -> u16 {
    client(TIMEOUT).unwrap().post(url).header(header, value).send().await.unwrap().status().as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn dev_makes_a_pending_call_after_a_restart_and_keeps_or_replaces_its_key() {
    let bed = Bed::new().await;
    let key_file = bed.data.join("gateway.key");
    let key = || std::fs::read_to_string(&key_file).unwrap();
    let (mut server, url) = bed.dev_with_gateway();
    assert!(!url.contains(":8090/"), "{url}");
    assert_eq!(std::fs::metadata(&key_file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(status_with(&url, "host", "other.example.com").await, 403);
    assert_eq!(status_with(&url, "origin", "https://other.example.com").await, 403);
    assert_eq!(status_with(&url, "origin", "http://localhost:6274").await, 401);
    let first_key = key();
    let held = bed.call(&url, PAY, json!({ "id": "held" })).await.unwrap()["_meta"]["quorate/call"].clone();
    assert_eq!(held["state"], "waiting");
    assert_eq!(bed.stop_during_call(&server, &url, 500).await.unwrap()["content"][0]["text"], "slow");
    assert_eq!(server.wait_for_exit(), Some(0), "{}", server.log());
    let log = server.log();
    assert!(log.contains(&format!("  Gateway         {url}\n")) && log.contains("claude mcp add"), "{log}");
    assert!(!log.contains(first_key.trim()) && !log.contains("--retire-missing"), "{log}");

    let (mut server, _) = bed.dev_with_gateway();
    assert_eq!(key(), first_key);
    server.wait_for_log("agent-calls: unchanged");
    bed.succeed(&format!("agent-keys revoke {}", first_key.trim()));
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0), "{}", server.log());

    let (server, url) = bed.dev_with_gateway();
    assert_ne!(key(), first_key);
    assert_eq!(bed.shop.received(), ["slow"]);
    let dev = dev_json(&bed.data);
    let approver = token(&dev, "fin@example.com");
    let item = &tool(&dev, approver, "get_run", json!({ "runId": held["id"] })).await["data"]["workItems"][0];
    let decision = json!({
        "runId": held["id"], "workItemId": item["id"], "snapshot": item["snapshot"], "decision": "approved",
        "requestId": "r",
    });
    let decided = tool(&dev, approver, "decide", decision).await;
    assert_eq!(decided["ok"], true, "{decided}");
    let result = bed.call(&url, "wait_for_call", json!({ "id": held["id"], "seconds": 25 })).await.unwrap();
    assert_eq!(result["content"][0]["text"], "held", "{result}\n{}", server.log());
    assert_eq!(bed.shop.received(), ["slow", "held"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_options_and_files_get_an_error_that_names_the_fix() {
    let bed = Bed::new().await;
    bed.shop.write_config(&bed.folder.0.join("new.json")).unwrap();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap();
    let dev = "dev --listen 127.0.0.1:0";
    let gateway = "gateway --mcp-config mcp.json";
    for (line, expected_status, text) in [
        (format!("{dev} --gateway new.json"), 1, "quorate gateway accept"),
        (format!("{dev} --gateway absent.json"), 1, "absent.json"),
        (format!("{dev} --gateway mcp.json --hold absent"), 1, "cannot use --hold absent (quorate gateway init"),
        (format!("{dev} --gateway mcp.json --gateway-listen {taken}"), 1, "another address with --gateway-listen"),
        (format!("{dev} --hold agent-calls"), 2, "--gateway <FILE>"),
        ("gateway --listen 127.0.0.1:0".to_owned(), 2, "--mcp-config <FILE>"),
        (format!("{gateway} --listen 0.0.0.0:0"), 1, "set --public-url"),
        (format!("{gateway} --listen {taken}"), 1, "another address with --listen"),
        (format!("{gateway} --public-url https://a:b@tools.example.com"), 2, "must be a URL without a user"),
        (format!("{gateway} --allowed-host https://tools.example.com"), 2, "must be HOST or HOST:PORT"),
        (format!("{gateway} --drain soon"), 2, "such as 25s"),
        (format!("{gateway} --tls-cert tls.crt"), 2, "--tls-key <FILE>"),
        (format!("{gateway} --listen 127.0.0.1:0 --tls-cert mcp.json --tls-key k"), 1, "mcp.json: no certificate"),
    ] {
        let (status, _, err) = bed.run(&line);
        assert!(status == expected_status && err.contains(text), "{line}: {status}\n{err}");
        assert!(!bed.data.join("dev.json").exists(), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_public_url_and_allowed_hosts_reach_the_gateway() {
    let bed = Bed::new().await;
    let options = ["--public-url", "https://tools.example.com/mcp", "--allowed-host", "tools.internal"];
    let separate = bed.separate_gateway(&options).await;
    for (header, value, status) in [
        ("host", "tools.example.com", 401),
        ("host", "tools.internal:8090", 401),
        ("host", "other.example.com", 403),
        ("origin", "https://tools.example.com", 401),
        ("origin", "https://other.example.com", 403),
        ("origin", "http://localhost:6274", 403),
    ] {
        assert_eq!(status_with(&separate.url, header, value).await, status, "{header}: {value}");
    }
    let metadata = separate.url.replace("/mcp", "/.well-known/oauth-protected-resource/mcp");
    assert_eq!(http("GET", &metadata, "", "").await.1["resource"], "https://tools.example.com/mcp");
    assert_eq!(http("GET", &separate.url.replace("/mcp", "/metrics"), &bed.agent(), "").await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewed_certificate_needs_no_restart_and_a_broken_one_is_not_used() {
    let bed = Bed::new().await;
    let first = bed.new_certificate();
    let separate = bed.separate_gateway(&["--tls-cert", &bed.path("tls.crt"), "--tls-key", &bed.path("tls.key")]).await;
    let Separate { gateway, url, .. } = &separate;
    let read = async |http| tool_server::call(http, url, &bed.agent(), LOOK_UP, &json!({ "id": "a" })).await;
    assert!(url.starts_with("https://"), "{url}");

    bed.folder.file("tls.crt", "half written");
    wait_until(gateway, async || gateway.log().contains("the previous one stays in use")).await;
    read(&first).await.unwrap();

    let second = bed.new_certificate();
    wait_until(gateway, async || gateway.log().contains("loaded the new certificate")).await;
    read(&second).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn sigterm_lets_a_running_call_finish() {
    let bed = Bed::new().await;
    let mut separate = bed.separate_gateway(&[]).await;
    // Longer than an idle connection stays open.
    let result = bed.stop_during_call(&separate.gateway, &separate.url, 1500).await;
    assert_eq!(result.unwrap()["content"][0]["text"], "slow");
    assert_eq!(separate.gateway.wait_for_exit(), Some(0), "{}", separate.gateway.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_limits_the_wait_for_a_call() {
    let bed = Bed::new().await;
    let mut separate = bed.separate_gateway(&["--drain", "200ms"]).await;
    let start = Instant::now();
    bed.stop_during_call(&separate.gateway, &separate.url, 600_000).await.unwrap_err();
    assert_eq!(separate.gateway.wait_for_exit(), Some(0), "{}", separate.gateway.log());
    assert!(start.elapsed() < Duration::from_secs(20), "{:?}", start.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn during_the_stop_delay_it_serves_but_is_not_ready_and_a_second_signal_ends_it() {
    let bed = Bed::new().await;
    let mut separate = bed.separate_gateway(&["--stop-delay", "10m"]).await;
    separate.gateway.signal(Signal::TERM);
    wait_until(&separate.gateway, async || http("GET", &separate.readyz, "", "").await.0 == 503).await;
    bed.call(&separate.url, LOOK_UP, json!({ "id": "late" })).await.unwrap();
    let response = client(TIMEOUT).unwrap().post(&separate.url).send().await.unwrap();
    assert_eq!(response.headers()["connection"], "close");
    separate.gateway.signal(Signal::INT);
    assert_eq!(separate.gateway.wait_for_exit(), Some(0), "{}", separate.gateway.log());
}
