//! Which operators manage a single node that several organizations share.

use quorate_load::ports::free_ports;

use super::*;

const REASON: &str = "Lawsuit of Globex";

struct Node {
    server: Server,
    folder: Folder,
    issuer: DevIssuer,
    settings: Value,
    admin_url: String,
}

impl Node {
    /// Its identity rules take the organization from a claim, and it has no `operated_by`.
    async fn start() -> Self {
        let folder = Folder::new();
        let issuer = DevIssuer::open(&folder.0).unwrap();
        let ports: [u16; 2] = free_ports(2).unwrap().try_into().unwrap();
        let [listen, admin] = ports.map(|port| format!("127.0.0.1:{port}"));
        let settings = json!({
            "data_dir": folder.0.join("data"), "backup": "none", "listen": listen, "admin_listen": admin,
            "public_url": format!("http://{listen}"), "operator_group": "g_ops", "auth": issuer.settings,
        });
        let file = folder.file("quorate.yaml", &settings.to_string());
        let server = Server::start(&folder.0, &["serve", "--config", file.to_str().unwrap()]);
        let admin_url = format!("http://{admin}");
        server.wait_until_ready(&admin_url).await;
        Self { server, folder, issuer, settings, admin_url }
    }

    /// Returns once the node uses the changed settings.
    async fn reload(&mut self, change: impl FnOnce(&mut Value)) {
        let reloads = || self.server.log().matches("applied the changed settings").count();
        let (before, started) = (reloads(), std::time::Instant::now());
        change(&mut self.settings);
        let new = self.folder.file("new.yaml", &self.settings.to_string());
        std::fs::rename(new, self.folder.0.join("quorate.yaml")).unwrap();
        self.server.signal(Signal::HUP);
        while reloads() == before {
            assert!(started.elapsed() < Duration::from_secs(30), "{}", self.server.log());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Calls the administration API as an operator of `organization`.
    async fn call(&self, organization: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
        let who = DevIdentity::Human(format!("ops@{organization}.example.com"));
        let (organization, ttl) = (organization.to_owned(), Duration::from_mins(5));
        let token = self.issuer.token(&DevToken { who, organization, groups: Vec::new(), operator: true, ttl });
        http(method, &format!("{}/admin/v1{path}", self.admin_url), &token.unwrap(), body).await
    }

    async fn assert_refused(&self, organization: &str, advice: &str) {
        for (method, path) in [("GET", "/diagnostics"), ("POST", "/retention/resume"), ("DELETE", "/keys/1")] {
            let (status, answer) = self.call(organization, method, path, "").await;
            assert_eq!(status, 403, "{organization}: {method} {path}: {answer}");
            assert!(answer["error"]["message"].as_str().unwrap().contains(advice), "{answer}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_operators_of_operated_by_control_a_shared_server() {
    let mut node = Node::start().await;
    node.assert_refused("acme", "set operated_by to").await;
    node.assert_refused("other", "set operated_by to").await;
    assert_eq!(node.call("other", "POST", "/drafts", FILE).await.0, 200);
    node.server.wait_for_log(r#""setting":"operated_by""#);
    let (status, out, err) =
        run(&["config", "check", "--config", node.folder.0.join("quorate.yaml").to_str().unwrap()]);
    assert!(status == 0 && err.contains("operated_by: "), "{out}{err}");

    node.reload(|settings| settings["operated_by"] = json!("acme")).await;
    assert_eq!(node.call("acme", "GET", "/diagnostics", "").await.0, 200);
    let pause = json!({ "reason": REASON }).to_string();
    assert_eq!(node.call("acme", "POST", "/retention/pause", &pause).await.0, 200);
    node.assert_refused("other", "organization in the setting operated_by").await;
    let (_, own) = node.call("acme", "GET", "/retention/preview", "").await;
    assert!(own["paused"].as_str().unwrap().contains(REASON), "{own}");
    let (_, other) = node.call("other", "GET", "/retention/preview", "").await;
    let paused = other["paused"].as_str().unwrap();
    assert!(!paused.contains(REASON) && !paused.contains("acme") && other["expiredElsewhere"].is_null(), "{other}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_organization_manages_the_server_unless_another_one_has_processes() {
    let only_acme = |settings: &mut Value| {
        for rule in settings["auth"]["issuers"][0]["identities"].as_array_mut().unwrap() {
            rule["organization"] = json!({ "value": "acme" });
        }
    };
    let mut node = Node::start().await;
    let publish = async |node: &Node, organization| {
        assert_eq!(node.call(organization, "POST", "/drafts", FILE).await.0, 200);
        assert_eq!(node.call(organization, "POST", "/processes/p/publish", r#"{"roles":{"lead":"g"}}"#).await.0, 200);
    };
    let several = node.settings.clone();
    node.reload(only_acme).await;
    publish(&node, "acme").await;
    assert_eq!(node.call("acme", "GET", "/diagnostics", "").await.0, 200);

    node.reload(|settings| *settings = several).await;
    node.assert_refused("acme", "set operated_by to").await;
    publish(&node, "other").await;
    node.reload(only_acme).await;
    node.assert_refused("acme", "set operated_by to").await;
}
