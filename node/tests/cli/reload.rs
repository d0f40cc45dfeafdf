//! Settings that change while the server runs.

use std::path::Path;

use quorate_load::ports::free_ports;

use super::*;

struct Node {
    server: Server,
    mcp: String,
    admin: String,
}

impl Node {
    async fn status(&self, token: &str, host: Option<&str>) -> u16 {
        let client = quorate::http::client::client(Duration::from_secs(5)).unwrap();
        let mut request =
            client.post(&self.mcp).bearer_auth(token).header("accept", "application/json, text/event-stream");
        if let Some(host) = host {
            request = request.header("host", host);
        }
        let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": "describe", "arguments": {} } });
        request.json(&call).send().await.map_or(0, |response| response.status().as_u16())
    }

    async fn get(&self, path: &str) -> String {
        let client = quorate::http::client::client(Duration::from_secs(5)).unwrap();
        let Ok(response) = client.get(format!("{}/{path}", self.admin)).send().await else { return String::new() };
        response.text().await.unwrap()
    }

    async fn wait_until(&self, what: &str, done: impl AsyncFn() -> bool) {
        let started = std::time::Instant::now();
        while !done().await {
            assert!(started.elapsed() < Duration::from_secs(30), "{what}: {}", self.server.log());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

fn agent(issuer: &DevIssuer) -> String {
    let who = DevIdentity::Agent("a1".to_owned());
    let (organization, ttl) = ("acme".to_owned(), Duration::from_mins(5));
    issuer.token(&DevToken { who, organization, groups: Vec::new(), operator: false, ttl }).unwrap()
}

/// Replaces a file as Kubernetes does: by a link to new content.
fn replace(link: &Path, content: &Value) {
    let [target, new_link] =
        ["content", "link"].map(|kind| link.with_extension(format!("{kind}-{}", uuid::Uuid::new_v4())));
    std::fs::write(&target, content.to_string()).unwrap();
    std::os::unix::fs::symlink(&target, &new_link).unwrap();
    std::fs::rename(new_link, link).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_settings_take_effect_without_a_restart() {
    let folder = Folder::new();
    let issuers = ["one", "two"].map(|name| {
        let issuer = folder.0.join(name);
        std::fs::create_dir(&issuer).unwrap();
        DevIssuer::open(&issuer).unwrap()
    });
    let keys = issuers.each_ref().map(|issuer| issuer.settings["issuers"][0]["jwks"].clone());
    let ports: [u16; 2] = free_ports(2).unwrap().try_into().unwrap();
    let [listen, admin] = ports.map(|port| format!("127.0.0.1:{port}"));
    let (file, jwks_file) = (folder.0.join("quorate.yaml"), folder.0.join("jwks.json"));
    let mut auth = issuers[0].settings.clone();
    auth["issuers"][0].as_object_mut().unwrap().remove("jwks");
    auth["issuers"][0]["jwks_file"] = json!(jwks_file);
    let mut settings = json!({
        "data_dir": folder.0.join("data"), "backup": "none", "listen": listen, "admin_listen": admin, "public_url": format!("http://{listen}"),
        "operator_group": "g_ops", "auth": auth, "log": { "filter": "info" },
    });
    replace(&jwks_file, &keys[0]);
    replace(&file, &settings);
    let server = Server::start(&folder.0, &["serve", "--config", file.to_str().unwrap()]);
    let mut node = Node { server, mcp: format!("http://{listen}/mcp"), admin: format!("http://{admin}") };
    node.wait_until("start", async || node.get("readyz").await == "ready\n").await;
    let [one, two] = issuers.each_ref().map(agent);
    assert_eq!((node.status(&one, None).await, node.status(&two, None).await), (200, 401));

    // A changed key file. The first token was accepted and remembered before.
    replace(&jwks_file, &keys[1]);
    node.wait_until("new keys", async || node.status(&two, None).await == 200).await;
    assert_eq!(node.status(&one, None).await, 401);

    // A changed settings file, with a setting that needs a restart.
    assert_eq!(node.status(&two, Some("new.example.com")).await, 403);
    assert!(!node.server.log().contains("\"DEBUG\""));
    settings["allowed_hosts"] = json!(["new.example.com"]);
    settings["log"]["filter"] = json!("debug");
    settings["lease_s"] = json!(77);
    replace(&file, &settings);
    node.wait_until("new host", async || node.status(&two, Some("new.example.com")).await == 200).await;
    assert_eq!(node.get("readyz").await, "ready\nRestart this node to apply the changed settings lease_s.\n");
    node.wait_until("new filter", async || node.server.log().contains("\"DEBUG\"")).await;

    // Invalid settings change nothing.
    let valid = settings.clone();
    settings["allowed_hosts"] = json!([]);
    settings["auth"]["issuers"][0]["audience"] = json!([]);
    settings["auth"]["leeway_s"] = json!(1000);
    replace(&file, &settings);
    node.server.signal(Signal::HUP);
    node.wait_until("problems", async || node.get("readyz").await.contains("previous ones stay in use")).await;
    let ready = node.get("readyz").await;
    assert!(ready.contains("auth.issuers[0].audience: ") && ready.contains("auth.leeway_s: "), "{ready}");
    assert!(node.get("metrics").await.contains("\nquorate_settings_problems 1\n"));
    assert_eq!(node.status(&two, Some("new.example.com")).await, 200);

    let mut repaired = valid;
    repaired.as_object_mut().unwrap().remove("lease_s");
    replace(&file, &repaired);
    node.server.signal(Signal::HUP);
    node.wait_until("repaired", async || node.get("readyz").await == "ready\n").await;
    node.server.signal(Signal::TERM);
    assert_eq!(node.server.wait_for_exit(), Some(0), "{}", node.server.log());
}
