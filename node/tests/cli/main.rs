//! The command line, run as its users run it.
#![cfg(unix)]
#![allow(clippy::unwrap_used, missing_docs, reason = "tests")]

mod actions;
mod audit;
mod auth;
#[path = "../support/binary.rs"]
mod binary;
mod bindings;
mod books;
mod debug;
mod defaults;
mod doctor;
mod escalations;
mod examples;
mod first_minutes;
mod four_eyes;
mod gateway;
mod limits;
mod login;
mod operated_by;
mod pages;
mod people;
mod plain_http;
mod records;
mod rehearse;
mod reload;
mod robust;
mod run_keys;
mod schedules;
mod serve;
mod settle;
mod stores;
mod story;
mod version;
mod webhooks;
mod workflow;

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use quorate::auth::dev::{DevIdentity, DevIssuer, DevToken};
use quorate_load::server_process::Signal;
use serde_json::{Value, json};

use binary::{Folder, Server, dev_json, http, quorate, run, tool};

const FILE: &str = "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: do it, next: b }\n  - { id: b, approve: all well, person: lead, next: z }\n  - { id: z, finish: ok }\n---\n\nBody.\n";

fn token<'a>(dev: &'a Value, name: &str) -> &'a str {
    dev["tokens"][name].as_str().unwrap()
}

#[test]
fn config_check_reports_all_errors() {
    let folder = Folder::new();
    let bad = folder
        .file("bad.yaml", "shards: 0\nlease: 5\nlog: { filter: quorate=debgu }\nauth: { issuers: [{ issuer: x }] }\n");
    let (status, out, err) = run(&["config", "check", "--config", bad.to_str().unwrap()]);
    assert_eq!((status, out.as_str()), (1, ""));
    for path in [
        "auth.issuers[0].algorithms",
        "auth.issuers[0].audience",
        "auth.issuers[0].identities",
        "backup",
        "data_dir",
        "lease",
        "log.filter",
        "public_url",
        "shards",
    ] {
        assert!(err.lines().any(|line| line.starts_with(&format!("{path}: "))), "{path} is not in\n{err}");
    }
    // `serve` refuses the same settings.
    let (status, _, same) = run(&["serve", "--config", bad.to_str().unwrap()]);
    assert_eq!((status, same), (1, err));
    let (status, _, _) = run(&["config", "check", "--config", "/nowhere.yaml"]);
    assert_eq!(status, 1);
}

#[test]
fn processes_are_checked_without_a_server() {
    let folder = Folder::new();
    let check =
        |path: &std::path::Path, more: &[&str]| run(&[&["process", "check", path.to_str().unwrap()], more].concat());
    let file = folder.file("p/PROCESS.md", FILE);
    let (status, out, err) = check(file.parent().unwrap(), &[]);
    assert!(status == 0 && out.starts_with("The process p is valid. Its content hash is "), "{out}{err}");

    let (status, map, err) = run(&["process", "map", file.to_str().unwrap()]);
    assert!(status == 0 && map.starts_with("<svg ") && map.contains("<style>"), "{map}{err}");

    let bad = folder.file("bad/PROCESS.md", "---\nname: Bad\nsteps: []\n---\n");
    let (status, out, err) = check(&bad, &[]);
    let places: Vec<_> = err.lines().filter_map(|line| line.split_once(": ")).map(|(place, _)| place).collect();
    assert_eq!((status, out.as_str(), places.as_slice()), (1, "", &["line 2", "description", "line 3", "quorate"][..]));
    let (status, map, err) = run(&["process", "map", bad.to_str().unwrap()]);
    assert!(status == 1 && map.is_empty() && err.lines().count() == 4, "{map}{err}");
    let (status, out, _) = check(&bad, &["--json"]);
    let refused: Value = serde_json::from_str(&out).unwrap();
    assert_eq!((status, refused["error"]["issues"].as_array().unwrap().len()), (1, 3));
    std::fs::write(&bad, FILE).unwrap();
    let (status, _, err) = check(bad.parent().unwrap(), &[]);
    assert!(status == 1 && err.starts_with("line 2: name: folder is named bad"), "{err}");
}

#[test]
fn dev_refuses_an_evaluator_without_a_valid_url() {
    let folder = Folder::new();
    let (status, _, err) = run(&["dev", "--data", folder.0.to_str().unwrap(), "--evaluator-url", "nonsense"]);
    assert!(status == 1 && err.contains("--evaluator-url nonsense: not a URL"), "{err}");
}

#[tokio::test(flavor = "multi_thread")]
async fn dev_keeps_its_data_after_a_restart() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let mut server = start(&data, &[]);
    let dev = dev_json(&data);
    let mode = std::fs::metadata(data.join("dev.json")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    let keys: Vec<_> = dev.as_object().unwrap().keys().map(String::as_str).collect();
    assert_eq!(keys, ["mcp", "admin", "web", "organization", "tokens"]);
    let mut names: Vec<_> = dev["tokens"].as_object().unwrap().keys().map(String::as_str).collect();
    names.sort_unstable();
    assert_eq!(names, ["agent-1", "agent-2", "fin@example.com", "mira@example.com", "ops@example.com"]);
    assert_eq!(dev["organization"], "demo");

    let listed = tool(&dev, token(&dev, "agent-1"), "list_processes", json!({})).await;
    assert_eq!(listed["data"]["items"].as_array().unwrap().len(), 12, "{listed}");
    let inputs = json!({ "vendorName": "Example Ltd", "amount": 5 });
    let start_run = json!({ "process": "supplier-onboarding", "inputs": inputs, "requestId": "one" });
    let run = tool(&dev, token(&dev, "mira@example.com"), "start_run", start_run.clone()).await;
    let id = run["data"]["run"]["id"].clone();
    assert!(id.is_string(), "{run}");
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0), "{}", server.log());
    // `dev` prints the URLs a moment after it has written dev.json.
    assert!(server.log().contains(dev["mcp"][0].as_str().unwrap()), "{}", server.log());

    let mut server = start(&data, &[]);
    let dev = dev_json(&data);
    let again = tool(&dev, token(&dev, "mira@example.com"), "start_run", start_run).await;
    assert_eq!(again["data"]["run"]["id"], id, "{again}");
    let listed = tool(&dev, token(&dev, "agent-1"), "list_processes", json!({})).await;
    assert!(listed["data"]["items"].as_array().unwrap().iter().all(|item| item["version"] == 1), "{listed}");
    server.signal(Signal::INT);
    assert_eq!(server.wait_for_exit(), Some(0), "{}", server.log());
}

/// As in `quorate process list | head -1`.
#[test]
fn a_closed_pipe_is_no_error() {
    let folder = Folder::new();
    let data = folder.0.to_str().unwrap();
    let exit = |arguments: &[&str], closed_output: bool| {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut command = quorate(arguments);
        if closed_output {
            command.stdout(writer);
        } else {
            command.stderr(writer);
        }
        let output = command.output().unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    };
    assert_eq!(exit(&["token", "--data", data, "--auth"], true), (Some(0), String::new()));
    assert_eq!(exit(&["token", "--data", data, "--agent", "a"], true), (Some(0), String::new()));
    assert_eq!(exit(&["config", "check", "--config", "/nowhere.yaml"], false), (Some(1), String::new()));
}

#[test]
fn data_folders_of_dev_are_private_and_keep_their_nodes() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let mode = |mode| std::fs::set_permissions(&data, std::fs::Permissions::from_mode(mode)).unwrap();
    for _ in 0..2 {
        let mut server = start(&data, &["--nodes", "3", "--test-clock"]);
        server.signal(Signal::TERM);
        assert_eq!(server.wait_for_exit(), Some(0), "{}", server.log());
    }
    assert_eq!(std::fs::metadata(&data).unwrap().permissions().mode() & 0o777, 0o700);
    let dev = |nodes| run(&["dev", "--data", data.to_str().unwrap(), "--listen", "127.0.0.1:0", "--nodes", nodes]);
    for nodes in ["1", "2", "5"] {
        let (status, _, error) = dev(nodes);
        assert!(status == 1 && error.contains("start with --nodes 3, or choose another folder"), "{error}");
    }
    mode(0o755);
    let server = start(&data, &["--nodes", "3", "--test-clock"]);
    server.wait_for_log("changed its mode from 755 to 700");
    assert_eq!(std::fs::metadata(&data).unwrap().permissions().mode() & 0o777, 0o700);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_dev_with_the_same_folder_is_refused() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let mut server = start(&data, &[]);
    let dev = dev_json(&data);
    // A single node has its store in another folder than the nodes of a cluster.
    for nodes in ["1", "3"] {
        let second = ["dev", "--data", data.to_str().unwrap(), "--listen", "127.0.0.1:0", "--nodes", nodes];
        let (status, _, err) = run(&second);
        assert!(status == 1 && err.contains("another quorate dev is using the data folder"), "{err}");
    }
    assert_eq!(dev_json(&data), dev);
    assert_eq!(tool(&dev, token(&dev, "agent-1"), "describe", json!({})).await["ok"], true);
    let taken = dev["mcp"][0].as_str().unwrap().strip_prefix("http://").unwrap().strip_suffix("/mcp").unwrap();
    let other = folder.0.join("other");
    let (status, _, err) = run(&["dev", "--data", other.to_str().unwrap(), "--listen", taken]);
    assert!(status == 1 && err.contains("choose another address with listen"), "{err}");
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0), "{}", server.log());
    assert!(server.log().contains("stopped"), "{}", server.log());
}

#[test]
fn tokens_need_the_data_folder_of_dev() {
    let folder = Folder::new();
    let nowhere = folder.0.join("nowhere");
    let (status, out, err) = run(&["token", "--data", nowhere.to_str().unwrap(), "--agent", "a"]);
    assert!(status == 1 && out.is_empty() && err.contains("is not a data folder of quorate dev"), "{out}{err}");
    assert!(!nowhere.exists());
    assert_eq!(run(&["token", "--human", "nobody"]).0, 2);
}

fn start(data: &std::path::Path, more: &[&str]) -> Server {
    std::fs::create_dir_all(data).unwrap();
    Server::dev(data, more)
}

#[tokio::test(flavor = "multi_thread")]
async fn operators_manage_processes() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let mut server = start(&data, &[]);
    let at = data.to_str().unwrap();
    let process = |arguments: &[&str]| {
        let mut all = vec!["process", "--data", at];
        all.extend(arguments);
        run(&all)
    };
    // The folder must have the name of the process. Other files in it are ignored with a warning.
    let wrong = folder.file("wrong/PROCESS.md", FILE);
    folder.file("p/PROCESS.md", FILE);
    folder.file("p/notes.txt", "");
    let (status, _, err) = process(&["import", wrong.parent().unwrap().to_str().unwrap()]);
    assert!(status == 1 && err.lines().next().unwrap().starts_with("line 2: name: folder is named wrong"), "{err}");
    let (status, out, err) = process(&["import", folder.0.join("p").to_str().unwrap()]);
    assert!(status == 0 && out.contains("--role lead=GROUP") && err.contains("warning: notes.txt"), "{out}{err}");
    let bad = folder.file("bad.md", "---\nname: Bad\nsteps: []\n---\n");
    let (status, _, err) = process(&["import", bad.to_str().unwrap()]);
    assert!(status == 1 && err.lines().count() >= 4, "not one line per issue:\n{err}");

    // JSON-LIMITS: a clear error for any size, not a broken connection.
    for bytes in [(1 << 20) + 1, 100 << 20] {
        let large = folder.file("large.md", &format!("{FILE}{}", "x".repeat(bytes)));
        let (status, _, err) = process(&["import", large.to_str().unwrap()]);
        assert!(status == 1 && err.lines().any(|line| line == "file: larger than 1048576 bytes"), "{err}");
    }

    // Publishing with a hash fails if another draft was imported since.
    let command = out.lines().find_map(|line| line.split_once("--hash ")).unwrap().1;
    let hash = command.split(' ').next().unwrap().to_owned();
    let other = folder.file("other.md", &FILE.replace("Body.", "Another body."));
    assert_eq!(process(&["import", other.to_str().unwrap()]).0, 0);
    let (status, _, err) = process(&["publish", "p", "--hash", &hash, "--role", "lead=g_finance"]);
    assert!(status == 1 && err.contains("is not the one you saw"), "{err}");
    assert!(!process(&["list"]).1.contains("p 1"));
    assert_eq!(process(&["import", folder.0.join("p").to_str().unwrap()]).0, 0);
    let (status, _, err) = process(&["publish", "p"]);
    assert!(status == 1 && err.lines().any(|line| line.starts_with("roles.lead: ")), "{err}");
    let (status, out, _) = process(&["publish", "p", "--hash", &hash, "--role", "lead=g_finance", "--json"]);
    let published: Value = serde_json::from_str(&out).unwrap();
    assert_eq!((status, &published["version"]["version"], &published["created"]), (0, &json!(1), &json!(true)));
    assert_eq!(published["version"]["hash"], hash.as_str());
    let (status, out, _) = process(&["publish", "p", "--role", "lead=g_unknown"]);
    assert!(status == 0 && out.contains("already has this content"), "{out}");
    assert!(out.contains("quorate process bind p --version 1 --role") && !out.contains("g_unknown"), "{out}");
    let (status, out, _) = process(&["import", folder.0.join("p").to_str().unwrap()]);
    assert!(status == 0 && out.contains("identical to version 1") && !out.contains("Next:"), "{out}");
    let (status, _, err) = process(&["publish", "p", "--role", "lead=g_x", "--role", "lead=g_y"]);
    assert!(status == 1 && err.contains("--role lead is set twice"), "{err}");
    assert_eq!(process(&["publish", "p", "--hash", "0000"]).0, 2);
    let (status, out, _) = process(&["publish", "nowhere", "--json"]);
    let refused: Value = serde_json::from_str(&out).unwrap();
    assert_eq!((status, &refused["error"]["code"]), (1, &json!("not_found")));

    assert!(process(&["list"]).1.lines().any(|line| line == "p 1"));
    assert_eq!(process(&["show", "p", "--source", "1"]).1, FILE);
    assert!(process(&["bind", "p", "--version", "1", "--role", "lead=g_ops"]).1.contains("role lead = g_ops"));
    assert!(process(&["retire", "p"]).1.contains("p is retired"));
    assert!(process(&["list"]).1.lines().any(|line| line == "p 1 retired"));
    assert!(process(&["restore", "p"]).1.contains("p is active"));
    assert!(process(&["show", "p"]).1.contains(published["version"]["hash"].as_str().unwrap()));

    // Errors suggest a fix.
    let mcp = dev_json(&data)["mcp"][0].as_str().unwrap().to_owned();
    let file = folder.file("token", token(&dev_json(&data), "ops@example.com"));
    for (server, hint) in [(mcp.as_str(), "admin_listen?"), ("http://127.0.0.1:9", "is the server running?")] {
        let (status, _, err) = run(&["process", "list", "--server", server, "--token-file", file.to_str().unwrap()]);
        assert!(status == 1 && err.contains(hint), "{err}");
    }
    let (status, _, err) = process(&["import", "/nowhere"]);
    assert!(status == 1 && err.contains("must be a PROCESS.md or a folder with one"), "{err}");

    // With a URL and a token, as on another machine. An agent is refused.
    let dev = dev_json(&data);
    let server_url = dev["admin"][0].as_str().unwrap();
    for (name, status) in [("ops@example.com", 0), ("agent-1", 1)] {
        let file = folder.file("token", token(&dev, name));
        let (got, _, err) = run(&["process", "list", "--server", server_url, "--token-file", file.to_str().unwrap()]);
        assert_eq!(got, status, "{err}");
    }
    // Only a server with --test-clock has a test clock.
    let clock = format!("{server_url}/admin/v1/test/clock");
    assert_eq!(http("POST", &clock, token(&dev, "ops@example.com"), r#"{"advance":"1m"}"#).await.0, 404);
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_and_the_test_clock() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let at = data.to_str().unwrap();
    let mut server = start(&data, &["--test-clock"]);
    let dev = dev_json(&data);
    let new_token = |arguments: &[&str]| {
        let mut all = vec!["token", "--data", at];
        all.extend(arguments);
        let (status, out, err) = run(&all);
        assert_eq!(status, 0, "{err}");
        out.trim().to_owned()
    };
    let agent = new_token(&["--agent", "agent-9"]);
    assert_eq!(tool(&dev, &agent, "list_processes", json!({})).await["ok"], true);
    // The other organization has no processes, and its own operators.
    let boss =
        new_token(&["--human", "boss@example.com", "--operator", "--org", "other", "--groups", "a,b", "--ttl", "5m"]);
    assert_eq!(tool(&dev, &boss, "list_processes", json!({})).await["data"]["items"], json!([]));
    let admin = format!("{}/admin/v1", dev["admin"][0].as_str().unwrap());
    assert_eq!(http("GET", &format!("{admin}/processes"), &boss, "").await.1["items"], json!([]));
    assert_eq!(http("GET", &format!("{admin}/processes"), &agent, "").await.0, 403);
    assert_eq!(run(&["token", "--data", at, "--agent", "a", "--operator"]).0, 2, "an agent cannot be an operator");
    assert_eq!(run(&["token", "--data", at]).0, 2);

    let first = advance(&dev, "0m").await;
    assert_eq!(advance(&dev, "0m").await, first, "the clock is stopped");
    let later = advance(&dev, "10d").await;
    assert!(later > first);
    // The test clock keeps its time after a restart.
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
    let _server = start(&data, &["--test-clock"]);
    assert_eq!(advance(&dev_json(&data), "0m").await, later);
}

/// Advances the test clock. Returns its new time.
async fn advance(dev: &Value, span: &str) -> String {
    let url = format!("{}/admin/v1/test/clock", dev["admin"][0].as_str().unwrap());
    let (status, answer) =
        http("POST", &url, token(dev, "ops@example.com"), &json!({ "advance": span }).to_string()).await;
    assert_eq!(status, 200, "{answer}");
    answer["now"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_server_keeps_what_it_acknowledged() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let at = data.to_str().unwrap().to_owned();
    let mut server = start(&data, &[]);
    let file = folder.file("p.md", FILE);
    assert_eq!(run(&["process", "import", file.to_str().unwrap(), "--data", &at]).0, 0);
    assert_eq!(run(&["process", "publish", "p", "--role", "lead=g_finance", "--data", &at]).0, 0);
    server.signal(Signal::KILL);
    assert_eq!(server.wait_for_exit(), None);
    let _server = start(&data, &[]);
    assert!(run(&["process", "list", "--data", &at]).1.lines().any(|line| line == "p 1"));
}
