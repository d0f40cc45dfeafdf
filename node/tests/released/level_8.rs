//! The stored processes get the closed defaults when the cluster is raised to feature level 8.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::client::Client;
use crate::eventually;
use crate::sample::{list, text};

/// One organization before the raise.
pub struct Before {
    /// The changes that `process check-upgrade` lists, by process.
    listed: BTreeMap<String, Vec<Value>>,
    bindings: BTreeMap<String, Value>,
}

async fn all_bindings(client: &Client) -> BTreeMap<String, Value> {
    let mut all = BTreeMap::new();
    for item in list(&client.get("/processes?limit=100").await["items"]) {
        let process = text(&item["process"]);
        all.insert(process.to_owned(), client.get(&format!("/processes/{process}/bindings")).await);
    }
    all
}

/// The processes with steps that wait for a name in `access.agents`.
async fn without_agents(client: &Client) -> BTreeSet<String> {
    let stuck = client.get("/runs/stuck").await;
    let causes = list(&stuck["causes"]).iter().filter(|cause| cause["cause"] == "no_agent");
    causes.flat_map(|cause| list(&cause["steps"])).map(|step| text(&step["run"]["process"]).to_owned()).collect()
}

impl Before {
    pub async fn read(client: &Client) -> Self {
        let (status, report) = client.command(&["process", "check-upgrade", "--json"]);
        let changes = |item: &Value| (text(&item["process"]).to_owned(), list(&item["changes"]).to_vec());
        let listed: BTreeMap<_, _> = list(&report["items"]).iter().map(changes).collect();
        assert_eq!(status == 1, listed.values().flatten().any(|change| change["isRequired"] == true), "{report}");
        Self { listed, bindings: all_bindings(client).await }
    }

    fn paths_of(&self, process: &str) -> BTreeSet<&str> {
        self.listed.get(process).into_iter().flatten().map(|change| text(&change["path"])).collect()
    }

    /// Compares the listing with what the raise has done, and adds the lines that it has asked for.
    pub async fn compare_and_repair(self, client: &Client) {
        for process in without_agents(client).await {
            assert!(self.paths_of(&process).contains("access.agents"), "{process} waits, and is not listed");
        }
        for (process, mut now) in all_bindings(client).await {
            let (old, paths) = (&self.bindings[&process], self.paths_of(&process));
            let has_changed = |pointer: &str| old.pointer(pointer) != now.pointer(pointer);
            for (path, pointer) in [("access.readers", "/access/readers"), ("second_person", "/second_person")] {
                assert_eq!(paths.contains(path), has_changed(pointer), "{process}: {old} became {now}");
            }
            assert_eq!(paths.iter().any(|path| path.starts_with("events.")), has_changed("/events"), "{process}");
            assert!(!paths.is_empty() || *old == now, "{process} is not listed: {old} became {now}");
            if paths.contains("access.agents") {
                now["access"]["agents"]["*"] = json!(["agent:agent-1"]);
                add_success(&mut now, &paths);
                let path = format!("/processes/{process}/bindings");
                // A protected process takes the change as a proposal, which a second owner has to confirm.
                let status = client.status("ops", "PUT", &path, &now.to_string()).await;
                assert_eq!(status, if now["protected"] == true { 409 } else { 200 }, "{process}: {now}");
            }
        }
    }
}

fn add_success(bindings: &mut Value, paths: &BTreeSet<&str>) {
    for tool in paths.iter().filter_map(|path| path.strip_prefix("actions.")?.strip_suffix(".success")) {
        bindings["actions"][tool]["success"] = json!({ "text": { "not_equals": "declined" } });
    }
}

/// Adds the agent to the senders of an event that only webhooks may send by now.
pub async fn let_agent_send(client: &Client, process: &str, event: &str) {
    let path = format!("/processes/{process}/bindings");
    let mut bindings = client.get(&path).await;
    if let Some(Value::Array(senders)) = bindings.pointer_mut(&format!("/events/{event}"))
        && senders.iter().all(|sender| text(sender).starts_with("webhook:"))
    {
        senders.push(json!("agent:agent-1"));
        assert_eq!(client.status("ops", "PUT", &path, &bindings.to_string()).await, 200);
    }
}

pub async fn wait_for_raise(operator: &Client) {
    eventually(async || {
        let (_, report) = operator.command(&["process", "check-upgrade", "--json"]);
        (report["isUpgraded"] == true).then_some(()).ok_or(format!("the cluster is not raised: {report}"))
    })
    .await;
}
