//! A site with `desk.py`, whose reads are `select` and `echo`. Its writes are `run`, and `put`, which is idempotent.

use serde_json::{Value, json};

use crate::fixture::LONG_LEASE_S;
use crate::gateway_fixture::{Agent, Answer, Site};

pub fn desk_tools() -> Vec<Value> {
    let schema = json!({ "type": "object", "properties": { "text": { "type": "string" } } });
    vec![
        json!({ "name": "select", "inputSchema": schema, "annotations": { "readOnlyHint": true } }),
        json!({ "name": "echo", "inputSchema": schema, "annotations": { "readOnlyHint": true } }),
        json!({ "name": "put", "inputSchema": schema, "annotations": { "readOnlyHint": false, "idempotentHint": true } }),
        json!({ "name": "run", "inputSchema": schema }),
    ]
}

impl Site {
    /// Publishes what `init` writes. `settings` are further keys of the entry.
    pub async fn with_desk(settings: Value) -> Self {
        let site = Self::before_init(LONG_LEASE_S).await;
        site.add_desk(settings, &desk_tools());
        site.init().await;
        site.apply("agent-calls");
        site
    }

    pub fn add_desk(&self, mut settings: Value, tools: &[Value]) {
        self.fixture.write("desk.py", include_str!("../bank/desk.py"));
        self.fixture.write("desk-tools.json", &json!(tools).to_string());
        settings["command"] = "python3".into();
        settings["args"] = json!(["desk.py"]);
        self.add_server("desk", settings);
    }

    pub fn desk_writes(&self) -> Vec<String> {
        self.fixture.read("desk.log").lines().map(str::to_owned).collect()
    }

    /// Approves a pending call, and waits for its end.
    pub async fn finish(&self, agent: &Agent, held: &Answer) -> Answer {
        self.fixture.approve_actions(held.id()).await;
        agent.result_of(held.id()).await
    }
}

impl Agent {
    pub async fn desk(&self, tool: &str, text: &str) -> Answer {
        self.ask(&format!("desk__{tool}"), json!({ "text": text })).await
    }
}
