//! The steps of `docs/operators/machines.md`, and the way from a single node to a cluster, on loopback addresses.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use quorate::http::client::client_trusting;
use serde_json::Value;

use super::*;
use crate::support::binary::{http, quorate, run, status_and_text};

/// The files of `quorate config init`. Each test has its own addresses, because the ports are fixed.
struct Site {
    folder: Folder,
    hosts: [String; 4],
    operator: String,
}

impl Site {
    fn new() -> Self {
        let (folder, random) = (Folder::new(), uuid::Uuid::new_v4().into_bytes());
        let hosts = [1, 2, 3, 4].map(|last| format!("127.{}.{}.{last}", random[0] | 1, random[1]));
        let issuer = folder.0.join("issuer");
        let token = |more: &[&str]| run(&[&["token", "--data", issuer.to_str().unwrap()], more].concat()).1;
        folder.file("auth.yaml", &token(&["--auth"]));
        let operator = token(&["--human", "ops@example.com", "--operator"]).trim().to_owned();
        Self { folder, hosts, operator }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.0.join("quorate-setup").join(name)
    }

    /// Runs a command in the folder of the test.
    fn run(&self, words: &str) -> (i32, String, String) {
        let mut command = quorate(&words.split(' ').collect::<Vec<_>>());
        command.current_dir(&self.folder.0).env("QUORATE_TOKEN", &self.operator);
        status_and_text(&command.output().unwrap())
    }

    fn succeed(&self, words: &str) -> String {
        let (status, out, err) = self.run(words);
        assert_eq!(status, 0, "{words}: {out}{err}");
        out
    }

    fn init(&self, url: &str, more: &str) -> (i32, String, String) {
        let nodes = self.hosts[..3].join(",");
        let more = if more.contains("--backup") { more.to_owned() } else { format!("--backup none {more}") };
        self.run(
            format!("config init --url {url} --node {nodes} --auth auth.yaml --organization demo {more}").trim_end(),
        )
    }

    fn start(&self, node: usize) -> Server {
        let folder = self.path(&self.hosts[node]);
        Server::start(&folder, &["serve", "--config", folder.join("quorate.yaml").to_str().unwrap()])
    }

    fn admin_url(&self, node: usize) -> String {
        format!("http://{}:8081", self.hosts[node])
    }

    async fn start_three(&self) -> [Server; 3] {
        let servers = [0, 1, 2].map(|node| self.start(node));
        for (node, server) in servers.iter().enumerate() {
            server.wait_until_ready(&self.admin_url(node)).await;
        }
        servers
    }

    /// Whether the first node has a certificate of this CA.
    async fn is_signed_by(&self, authority: &Path) -> bool {
        let client = client_trusting(&std::fs::read(authority).unwrap(), TIMEOUT).unwrap();
        client.get(format!("https://{}:8443/livez", self.hosts[0])).send().await.is_ok()
    }
}

async fn wait_until(what: &str, is_done: impl AsyncFn() -> bool) {
    let start = Instant::now();
    while !is_done().await {
        assert!(start.elapsed() < TIMEOUT, "{what}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_files_of_config_init_give_a_cluster_with_tls() {
    let site = Site::new();
    let (first, admin) = (&site.hosts[0], site.admin_url(0));
    let (status, out, err) = site.init("https://quorate.test", "");
    assert_eq!((status, err.as_str()), (0, ""), "{out}");
    for file in ["ca.key".to_owned(), format!("{first}/node.key"), format!("{first}/secret")] {
        assert_eq!(std::fs::metadata(site.path(&file)).unwrap().permissions().mode() & 0o077, 0, "{file}");
    }
    let (status, _, err) = site.init("https://quorate.test", "");
    assert!(status == 1 && err.contains("does not exist yet") && site.path("ca.key").exists(), "{err}");
    // The second node accepts only the public name, which no DNS knows.
    let second = site.path(&site.hosts[1]).join("quorate.yaml");
    let settings = std::fs::read_to_string(&second).unwrap();
    std::fs::write(second, settings.replace("allowed_hosts:", "#allowed_hosts:")).unwrap();
    let servers = site.start_three().await;

    let ca = "--ca-file quorate-setup/web-ca.pem";
    let nodes: Vec<_> = site.hosts[..3].iter().map(|host| format!("https://{host}:8443")).collect();
    site.succeed(&format!("ready {} {ca} --wait 60", nodes.join(" ")));
    assert_eq!(site.run(&format!("ready {}", nodes[0])).0, 1, "the system does not know this CA");
    for command in [format!("login {}", nodes[0]), format!("process list --server {}", nodes[0])] {
        let (status, _, err) = site.run(&command);
        assert!(status == 1 && err.contains("set --ca-file") && !err.contains("is the server running?"), "{err}");
    }
    site.succeed(&format!("cluster drill --watch --seconds 1 --server {admin} --node {} {ca}", nodes.join(",")));
    let (status, hint) = http("GET", &format!("http://{first}:8443/"), "", "").await;
    assert_eq!((status, hint), (400, json!("This port uses TLS. Use https://\n")));

    // A certificate without its key is reported and not used. With the key, it is used without a restart.
    assert_eq!(site.init("https://quorate.test", "--folder next").0, 0);
    let next = site.folder.0.join("next");
    let replace = |name| std::fs::copy(next.join(first).join(name), site.path(first).join(name)).unwrap();
    let readiness = async || http("GET", &format!("{admin}/readyz"), "", "").await.1.to_string();
    replace("web.pem");
    wait_until("a report", async || readiness().await.contains("not the key of the first certificate")).await;
    let (status, _, err) = site.run(&format!("cluster wait --can-stop 1,2,3 --timeout 0 --server {admin} {ca}"));
    assert!(status == 1 && err.contains("cannot restart"), "{err}");
    assert!(http("GET", &format!("{admin}/metrics"), "", "").await.1.to_string().contains("quorate_cannot_restart 1"));
    assert!(site.is_signed_by(&site.path("web-ca.pem")).await);
    replace("web.key");
    wait_until("the new certificate", async || site.is_signed_by(&next.join("web-ca.pem")).await).await;
    assert!(!site.is_signed_by(&site.path("web-ca.pem")).await);

    // A later node gets a certificate of the same CA.
    let fourth = &site.hosts[3];
    site.succeed(&format!("config certificate {fourth}"));
    for name in ["ca.pem", "secret", "web.pem", "web.key"] {
        std::fs::copy(site.path(first).join(name), site.path(fourth).join(name)).unwrap();
    }
    let settings = std::fs::read_to_string(site.path(first).join("quorate.yaml")).unwrap();
    let own = |line: &str| if line.contains(": [") { line.to_owned() } else { line.replace(first, fourth) };
    std::fs::write(site.path(fourth).join("quorate.yaml"), settings.lines().map(own).collect::<Vec<_>>().join("\n"))
        .unwrap();
    site.start(3).wait_until_ready(&site.admin_url(3)).await;
    drop(servers);

    std::fs::copy(next.join("ca.key"), site.path("ca.key")).unwrap();
    let (status, _, err) = site.run(&format!("config certificate {fourth}"));
    assert!(status == 1 && err.contains("are not a CA of quorate config init"), "{err}");
}

#[test]
fn config_init_refuses_mistakes_and_leaves_nothing() {
    let site = Site::new();
    for (url, more, error) in [
        ("http://quorate.test", "", "must start with https://"),
        ("https://quorate.test/q", "", "a path only with --behind-proxy"),
        ("https://quorate.test:8081", "", "need port 8081 themselves"),
        ("https://quorate.test", "--node q.test", "for all nodes or for none"),
        ("https://quorate.test", "--backup nowhere", "backup.url"),
        ("https://quorate.test", "--certificate auth.yaml --key auth.yaml", "no certificate found"),
    ] {
        let (status, _, err) = site.init(url, more);
        assert!(status == 1 && err.contains(error) && !site.path("").exists(), "{url} {more}: {err}");
    }
    let without_choice = "config init --url https://quorate.test --node q1.test,fd00::2,q3.test --auth auth.yaml";
    assert!(site.run(without_choice).2.contains("--backup") && !site.path("").exists());
    site.succeed(&format!("{without_choice} --backup none"));
    let settings = std::fs::read_to_string(site.path("fd00::2/quorate.yaml")).unwrap();
    for line in
        [r#"data_dir: "/var/lib/quorate""#, r#"address: "[fd00::2]:7000""#, r#"secret_file: "/etc/quorate/secret""#]
    {
        assert!(settings.contains(line), "{settings}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_moves_to_a_cluster_by_backup_and_restore() {
    let site = Site::new();
    let (first, admin) = (&site.hosts[0], site.admin_url(0));
    let (url, backup) = (format!("http://{first}:8080"), format!("file://{}/backup", site.folder.0.display()));
    let (status, _, err) = site.init(&url, &format!("--behind-proxy --backup {backup}"));
    assert_eq!(status, 0, "{err}");
    let (file, data) = (site.path(first).join("quorate.yaml"), site.path(first).join("data"));
    let settings = std::fs::read_to_string(&file).unwrap();
    let alone: Vec<_> = settings.split("\n\n").filter(|section| !section.starts_with("cluster:")).collect();
    std::fs::write(&file, alone.join("\n")).unwrap();
    let mut single = site.start(0);
    single.wait_until_ready(&admin).await;
    site.folder
        .file("p.md", "---\nname: p\ndescription: d\nsteps: [{ id: a, wait: 1d }, { id: z, finish: ok }]\n---\n");
    for command in ["process import p.md", "process publish p"] {
        site.succeed(&format!("{command} --server {admin}"));
    }
    let started: Value = serde_json::from_str(&site.succeed(&format!("runs start p --json --server {admin}"))).unwrap();
    site.succeed(&format!("backup now --server {admin}"));
    single.signal(Signal::TERM);
    assert_eq!(single.wait_for_exit(), Some(0));

    std::fs::write(&file, settings).unwrap();
    let (status, _, err) = site.run(&format!("serve --config {}", file.display()));
    assert!(status == 1 && err.contains("run quorate backup now") && err.contains("run quorate restore"), "{err}");
    std::fs::rename(&data, site.folder.0.join("old")).unwrap();
    site.succeed(&format!("restore --config {}", file.display()));
    let mut servers = site.start_three().await;
    site.succeed(&format!("retention resume --yes --server {admin}"));

    // The cluster has the run even without the node that was restored.
    let status = async || http("GET", &format!("{admin}/admin/v1/cluster"), &site.operator, "").await.1;
    let has_three = |group: &Value| group["voters"].as_array().unwrap().len() == 3;
    wait_until("three voters", async || status().await["groups"].as_array().unwrap().iter().all(has_three)).await;
    servers[0].signal(Signal::TERM);
    servers[0].wait_for_exit();
    let run = format!("{}/admin/v1/runs/{}", site.admin_url(1), started["run"]["id"].as_str().unwrap());
    wait_until("the run", async || http("GET", &run, &site.operator, "").await.1["process"] == "p").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn administration_can_use_tls() {
    let site = Site::new();
    let host = &site.hosts[0];
    site.succeed(&format!(
        "config init --url https://{host}:8443 --node {host} --backup none --auth auth.yaml --organization demo"
    ));
    let (folder, url) = (site.path(host), format!("https://{host}:8081"));
    let settings = std::fs::read_to_string(folder.join("quorate.yaml")).unwrap();
    let files = format!("{{ certificate: {0}/web.pem, key: {0}/web.key }}", folder.display());
    std::fs::write(folder.join("quorate.yaml"), format!("{settings}\nadmin_tls: {files}\n")).unwrap();
    let _server = site.start(0);
    let authority = format!("--ca-file {}", site.path("web-ca.pem").display());
    site.succeed(&format!("ready --wait 60 {authority} {url}"));
    assert!(site.succeed(&format!("cluster status --server {url} {authority}")).contains("ready"));
    assert_eq!(site.run(&format!("ready {}", site.admin_url(0))).0, 1, "plain HTTP");
}
