//! Servers with special settings.

use quorate_load::ports::free_ports;

use super::*;

/// The store fails if it cannot open a file.
#[tokio::test(flavor = "multi_thread")]
async fn connections_leave_files_for_the_store() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    std::fs::create_dir(&data).unwrap();
    let mut limited = std::process::Command::new("/bin/sh");
    // The server must raise the soft limit itself.
    limited.args(["-c", "ulimit -Sn 100 && ulimit -Hn 400 && exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_quorate")]);
    limited.args(["dev", "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()]);
    let server = Server::new(&data, &limited).start_dev(&data);
    let dev = dev_json(&data);
    let url: reqwest::Url = dev["mcp"][0].as_str().unwrap().parse().unwrap();
    let address = ("127.0.0.1", url.port().unwrap());
    let silent: Vec<_> = (0..450).map(|_| std::net::TcpStream::connect(address)).collect();
    let file = json!({ "fileName": "f", "contentType": "text/plain", "contentBase64": "AAEC", "requestId": "r" });
    let stored = tool(&dev, token(&dev, "agent-1"), "upload", file).await;
    assert_eq!(stored["ok"], true, "{stored}");
    assert!(!server.log().contains("cannot accept"), "{}", server.log());
    drop(silent);
}

#[tokio::test(flavor = "multi_thread")]
async fn serve_takes_its_settings_from_a_file() {
    let folder = Folder::new();
    let issuer = DevIssuer::open(&folder.0).unwrap();
    let [listen, admin] = free_ports(2).unwrap().try_into().unwrap();
    let (listen, admin) = (format!("127.0.0.1:{listen}"), format!("127.0.0.1:{admin}"));
    let settings = json!({
        "data_dir": folder.0.join("data"), "backup": "none", "listen": listen, "admin_listen": admin, "shards": 2, "lease_s": 77,
        "public_url": format!("http://{listen}"), "operator_group": "g_ops", "auth": issuer.settings,
        "operated_by": "acme", "organizations": { "acme": { "groups": ["g_known"] } }, "allowed_hosts": ["quorate.example.com"],
    });
    let file = folder.file("quorate.yaml", &settings.to_string());
    let (status, out, err) = run(&["config", "check", "--config", file.to_str().unwrap()]);
    assert!(status == 0 && out.contains("valid"), "{out}{err}");
    let mut server = Server::start(&folder.0, &["serve", "--config", file.to_str().unwrap()]);
    let base = format!("http://{admin}");
    let (status, out, err) = run(&["ready", "--wait", "60", &base]);
    assert!(status == 0 && out == format!("{base} is ready\n"), "{out}{err}{}", server.log());
    let client = quorate::http::client::client(Duration::from_secs(5)).unwrap();
    let ops = issuer
        .token(&DevToken {
            who: DevIdentity::Human("ops@example.com".to_owned()),
            organization: "acme".to_owned(),
            groups: Vec::new(),
            operator: true,
            ttl: Duration::from_mins(5),
        })
        .unwrap();
    let dev = json!({ "mcp": [format!("http://{listen}/mcp")] });
    assert_eq!(tool(&dev, &ops, "describe", json!({})).await["data"]["leaseSeconds"], 77);
    assert_eq!(http("POST", &format!("{base}/admin/v1/drafts"), &ops, FILE).await.0, 200);
    let publish = format!("{base}/admin/v1/processes/p/publish");
    let (status, refused) = http("POST", &publish, &ops, r#"{"roles":{"lead":"g_other"}}"#).await;
    assert_eq!((status, &refused["error"]["code"]), (422, &json!("invalid")));
    assert_eq!(http("POST", &publish, &ops, r#"{"roles":{"lead":"g_known"}}"#).await.0, 200);
    assert_eq!(http("POST", &format!("{base}/admin/v1/test/clock"), &ops, r#"{"advance":"1m"}"#).await.0, 404);
    for path in ["livez", "metrics"] {
        assert!(client.get(format!("{base}/{path}")).send().await.unwrap().status().is_success());
    }
    // Allowed hosts get 401 without a token. Other hosts get 403.
    for (host, status) in [("quorate.example.com", 401), ("127.0.0.1", 401), ("other.example.com", 403)] {
        let answer = client.post(format!("http://{listen}/mcp")).header("host", host).send().await.unwrap();
        assert_eq!(answer.status().as_u16(), status, "{host}");
    }
    // Load balancers name the IP address of the node.
    for (path, text) in [("livez", "alive\n"), ("readyz", "ready\n")] {
        let answer =
            client.get(format!("http://{listen}/{path}")).header("host", "192.0.2.7:8080").send().await.unwrap();
        assert_eq!((answer.status().as_u16(), answer.text().await.unwrap()), (200, text.to_owned()));
    }
    let line = server.wait_for_log("serving").lines().find(|line| line.contains("serving")).unwrap().to_owned();
    assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["message"], "serving");
    // A second server with the same data folder is refused.
    let (status, _, err) = binary::status_and_text(
        &quorate(&["serve", "--config", file.to_str().unwrap()])
            .env("QUORATE_LISTEN", "127.0.0.1:0")
            .env("QUORATE_ADMIN_LISTEN", "127.0.0.1:0")
            .output()
            .unwrap(),
    );
    assert!(status == 1 && err.contains("data folder"), "{err}");
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0), "{}", server.log());
    let (status, out, err) = run(&["ready", &base]);
    assert!(status == 1 && out.is_empty() && err.contains(&format!("{base} is not ready: ")), "{out}{err}");

    std::fs::set_permissions(folder.0.join("data"), std::fs::Permissions::from_mode(0o755)).unwrap();
    let server = Server::start(&folder.0, &["serve", "--config", file.to_str().unwrap()]);
    assert_eq!(run(&["ready", "--wait", "60", &base]).0, 0, "{}", server.log());
    server.wait_for_log("changed its mode from 755 to 700");
}

/// An operator can install a server first, and configure its issuers later.
#[test]
fn a_server_without_issuers_warns_that_nobody_can_sign_in() {
    let folder = Folder::new();
    let settings = json!({ "data_dir": folder.0, "backup": "none", "public_url": "https://quorate.example.com" });
    let file = folder.file("quorate.yaml", &settings.to_string());
    let (status, _, err) = run(&["config", "check", "--config", file.to_str().unwrap()]);
    assert!(status == 0 && err.contains("warning: auth.issuers: empty, so nobody can sign in"), "{err}");
}

#[test]
fn the_check_reads_the_keys_of_an_issuer() {
    let folder = Folder::new();
    let keys = folder.file("keys.json", "not a key");
    let agents =
        json!({ "name": "agents", "kind": "agent", "organization": { "value": "acme" }, "id": { "pointer": "/sub" } });
    let issuer = json!({
        "issuer": "https://id.example.com", "audience": ["quorate"], "jwks_file": keys, "algorithms": ["RS256"], "identities": [agents],
    });
    let settings = json!({ "data_dir": folder.0, "backup": "none", "public_url": "https://quorate.example.com", "auth": { "issuers": [issuer] } });
    let file = folder.file("quorate.yaml", &settings.to_string());
    let (status, _, err) = run(&["config", "check", "--config", file.to_str().unwrap()]);
    assert!(status == 1 && err.contains("the auth settings cannot be used"), "{err}");
}

/// The nodes have copies of one data folder, so that no group has a majority.
#[test]
fn dev_stops_while_it_waits_for_a_leader() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let mut server = start(&data, &["--nodes", "3"]);
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0), "{}", server.log());
    let node = |number| data.join(format!("node-{number}"));
    for copy in [2, 3] {
        std::fs::remove_dir_all(node(copy)).unwrap();
        assert!(std::process::Command::new("cp").arg("-r").args([node(1), node(copy)]).status().unwrap().success());
    }
    let mut server =
        Server::start(&data, &["dev", "--data", data.to_str().unwrap(), "--listen", "127.0.0.1:0", "--nodes", "3"]);
    server.wait_for_log("waiting for the catalog");
    let stopped = std::time::Instant::now();
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0), "{}", server.log());
    assert!(stopped.elapsed() < Duration::from_secs(10), "{:?}", stopped.elapsed());
}
