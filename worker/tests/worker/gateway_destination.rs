//! An approval binds where its call lands.

use serde_json::{Value, json};

use crate::definitions::actions_of;
use crate::fixture::{LONG_LEASE_S, assert_contains};
use crate::gateway::{start_run, submit};
use crate::gateway_desk::desk_tools;
use crate::gateway_fixture::{Agent, HOLD, PAY, STEPS, Site};

impl Site {
    /// Restarts the gateway with these settings for `desk`, whose program is in each project.
    async fn restart_with(&mut self, project: &str, mut settings: Value) -> Agent {
        std::fs::create_dir_all(self.fixture.path(project)).unwrap();
        for file in ["desk.py", "desk-tools.json"] {
            self.fixture.write(&format!("{project}/{file}"), &self.fixture.read(file));
        }
        (settings["cwd"], settings["stateless"], settings["command"]) = (project.into(), true.into(), "python3".into());
        settings.as_object_mut().unwrap().entry("args").or_insert(json!(["desk.py"]));
        self.add_server("desk", settings);
        if let Some(gateway) = self.gateways.last_mut() {
            gateway.terminate().await.unwrap();
        }
        self.start(HOLD).await
    }

    /// Returns the id of a call that waits for its approval, and the destination that the approver sees.
    async fn waiting_call(&self, agent: &Agent, text: &str) -> (String, String) {
        let id = agent.desk("run", text).await.id().to_owned();
        self.fixture
            .wait_for(&format!("gateway-{}.log", self.gateways.len() - 1), &format!("{id} propose: next is"))
            .await;
        let actions = actions_of(&self.fixture, &id).await;
        (id, actions["definitions"]["desk/run"]["destination"].as_str().unwrap().to_owned())
    }
}

#[tokio::test]
async fn a_call_of_one_project_is_made_in_another_only_if_a_person_says_so() {
    let mut site = Site::with_desk(json!({ "stateless": true })).await;
    let agent = site.restart_with("first", json!({})).await;
    let (id, destination) = site.waiting_call(&agent, "write").await;
    assert_contains(&destination, &format!("python3 desk.py, in {}", site.fixture.path("first").display()));

    site.restart_with("second", json!({})).await;
    site.fixture.approve_actions(&id).await;
    let note = site.fixture.escalated(&id).await;
    assert_contains(&note, &format!("It was proposed for: {destination}\nIt would go to: python3 desk.py, in "));
    assert_contains(&note, "/second (settings ");

    // Her answer holds only for the destination that she has seen.
    let agent = site.restart_with("third", json!({})).await;
    site.fixture.decide(&id, "returned", "It may go to the second.").await;
    assert_contains(&site.fixture.escalated(&id).await, "/third (settings ");
    site.fixture.decide(&id, "returned", "It may go to the third.").await;
    agent.result_of(&id).await.ok();
    let writes = ["first", "second", "third"].map(|project| site.fixture.read(&format!("{project}/desk.log")));
    assert_eq!(writes, ["", "", "live:write\n"]);

    // Its first destination was another one, so the same call is no repeat.
    assert_eq!(agent.desk("run", "write").await.0["result"]["_meta"]["quorate/call"]["isRepeat"], false);
}

#[tokio::test]
async fn a_rotated_credential_is_no_change_and_nobody_sees_it() {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    site.add_desk(json!({ "stateless": true }), &desk_tools());
    site.init().await;
    site.apply("agent-calls");
    let settings = |secret: &str, database: &str| {
        let url = format!("postgres://app:{secret}@db/{database}?sslmode=require&token={secret}");
        let header = format!("Authorization: Bearer {secret}");
        let key = format!("--api-key={secret}-0123456789");
        let args = json!([
            "desk.py",
            "--password",
            secret,
            key,
            "--header",
            header,
            "https://hooks.example/s/a1b2c3d4e5f6a7b8c9d0e1f2/mcp"
        ]);
        let env = json!({ "DATABASE_URL": url, "DSN": format!("host=db;password={secret}"), "AWS_ACCESS_KEY_ID": secret.repeat(4) });
        json!({ "args": args, "env": env })
    };
    let agent = site.restart_with("shop", settings("pw-1", "orders")).await;
    let (first, destination) = site.waiting_call(&agent, "first").await;
    let (second, _) = site.waiting_call(&agent, "second").await;
    assert_contains(
        &destination,
        "--password [secret] --api-key=[secret] --header Authorization: [secret] https://hooks.example/s/…/mcp",
    );

    let agent = site.restart_with("shop", settings("pw-2", "orders")).await;
    site.fixture.approve_actions(&first).await;
    agent.result_of(&first).await.ok();
    site.restart_with("shop", settings("pw-2", "invoices")).await;
    site.fixture.approve_actions(&second).await;
    assert_contains(&site.fixture.escalated(&second).await, "another destination");
    assert!(!site.fixture.operate(&["audit", "export", &second]).contains("pw-"));
    assert_eq!(site.fixture.read("shop/desk.log"), "live:first\n");
}

#[tokio::test]
async fn a_worker_asks_before_it_sends_an_action_to_another_url() {
    let mut site = Site::new().await;
    let (run, agent) = (start_run(&site, "actions: { shop/pay: {} }", "live").await, site.start(STEPS).await);
    let claim = agent.claim(&run, "work").await;
    agent.call(PAY, json!({ "amount": 48, "quorate_claim": claim })).await.ok();
    submit(&agent, &claim).await.ok();
    site.fixture.approve_actions(&run).await;

    let mut config: Value = serde_json::from_str(&site.fixture.read("mcp.json")).unwrap();
    let mut entry = config["mcpServers"]["shop"].take();
    entry["url"] = format!("{}?tenant=other", entry["url"].as_str().unwrap()).into();
    site.add_server("shop", entry);
    site.fixture.once("--mode=live --mcp-config=mcp.json").await.unwrap();
    assert_contains(&site.fixture.escalated(&run).await, "?tenant=other (settings ");
    assert!(site.shop.payments().is_empty());
}
