//! Only one cluster acts: an old one that returns or was never dead, and one that was meant as a copy.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::super::support::binary::{call_tool, http};
use super::held::{QUIET, Receiver};
use super::*;

const OLD: usize = 0;
const NEW: usize = 1;
const PAY: &str = "---\nname: pay\ndescription: d\nsteps: [{ id: pay, agent: Pay. }, { id: z, finish: paid }]\n---\n";
const APPROVED_PAY: &str = "---\nname: pay\ndescription: d\nsteps:\n  - { id: ok, approve: Right?, person: lead }\n  \
    - { id: pay, agent: Pay. }\n  - { id: z, finish: paid }\n---\n";
const REPLACED: &str = "has taken over the store in backup.url";

impl Cluster {
    /// Two single nodes with one backup. Each reaches it through a mount of its own.
    fn old_and_new() -> Self {
        let cluster = Self::with_backup(2, 3600);
        for index in [OLD, NEW] {
            cluster.set(index, "cluster", &json!(null));
            cluster.set(index, "operated_by", &json!("demo"));
            cluster.mount(index);
        }
        cluster
    }

    fn mount(&self, index: usize) {
        let (shared, point) = (self.folder.0.join("shared"), self.folder.0.join(format!("mount-{index}")));
        std::fs::create_dir_all(&shared).unwrap();
        std::os::unix::fs::symlink(shared, &point).unwrap();
        self.set(index, "backup.url", &json!(format!("file://{}/backup", point.display())));
    }

    /// From the next start on.
    fn unmount(&self, index: usize) {
        std::fs::remove_file(self.folder.0.join(format!("mount-{index}"))).unwrap();
    }

    async fn try_start(&self, index: usize, request: &str) -> Value {
        self.tool(index, "start_run", json!({ "process": "pay", "inputs": {}, "requestId": request })).await
    }

    async fn signing_keys(&self, index: usize) -> Vec<Value> {
        let (_, keys) = http("GET", &self.mcp_url(index).replace("/mcp", "/receipts/jwks.json"), "", "").await;
        keys["keys"].as_array().unwrap().iter().map(|key| key["kid"].clone()).collect()
    }

    /// For a new run of [`APPROVED_PAY`].
    async fn key_of_a_receipt(&self, index: usize) -> Value {
        let run = self.try_start(index, "receipt").await["data"]["run"]["id"].clone();
        let operate =
            async |name, arguments| call_tool(&self.mcp_url(index), &self.tokens.operator, name, arguments).await;
        let item = operate("get_run", json!({ "runId": run })).await["data"]["workItems"][0].clone();
        let decision = json!({
            "runId": run, "workItemId": item["id"], "snapshot": item["snapshot"], "decision": "approved", "requestId": "approve",
        });
        assert_eq!(operate("decide", decision).await["ok"], true);
        let claim = self.worker_at(index, "claim", json!({ "runId": run, "stepId": "pay" })).await;
        let receipt = claim["data"]["extensions"]["receipt"].as_str().unwrap_or_else(|| panic!("{claim}"));
        let header = URL_SAFE_NO_PAD.decode(receipt.split('.').next().unwrap()).unwrap();
        serde_json::from_slice::<Value>(&header).unwrap()["kid"].clone()
    }

    /// Runs a worker that reports each step as done, until none is left.
    fn work(&self, index: usize, options: &[&str]) -> Result<(), String> {
        let token = self.folder.file("agent-token", &self.tokens.agent);
        let connection = ["--server", &self.mcp_url(index), "--token-file", token.to_str().unwrap()];
        let script = ["--", "/bin/echo", r#"{"output":{},"summary":"Paid."}"#];
        let (status, _, error) =
            run(&[&["worker", "--once", "--mode=live"], &connection[..], options, &script].concat());
        if status == 0 { Ok(()) } else { Err(error) }
    }

    async fn state_of(&self, index: usize, run: &Value) -> Value {
        self.tool(index, "get_run", json!({ "runId": run })).await["data"]["run"]["state"].clone()
    }
}

fn paying() -> Value {
    json!({ "tools": { "pay": { "shop/refund": {} } } })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_cluster_that_returns_holds_itself_for_good() {
    let mut cluster = Cluster::old_and_new();
    let receiver = Receiver::start(&cluster).await;
    cluster.start_first(1).await;
    let mut bindings = paying();
    bindings["outbound"] = receiver.binding();
    cluster.apply(OLD, PAY, &bindings).await;
    cluster.back_up_now(OLD);
    cluster.wait_until_owner(OLD).await;
    cluster.kill(OLD);
    cluster.command(&["restore"], NEW).unwrap();
    cluster.start_and_wait(NEW).await;
    cluster.operate(NEW, "cluster release --yes").unwrap();

    // Without its store, it cannot know. So it serves people, but does not act.
    cluster.unmount(OLD);
    cluster.start(OLD);
    let is_unsure = |text: &String| text.starts_with("ready\n") && text.contains("has not answered since this node");
    wait_for(async || cluster.readiness(OLD).await, is_unsure).await;
    let unpaid = cluster.try_start(OLD, "unpaid").await["data"]["run"]["id"].clone();
    let ended = cluster.try_start(OLD, "ended").await["data"]["run"]["id"].clone();
    let cancel = json!({ "runId": ended, "reason": "r", "requestId": "cancel" });
    assert_eq!(call_tool(&cluster.mcp_url(OLD), &cluster.tokens.operator, "cancel", cancel).await["ok"], true);
    cluster.work(OLD, &[]).unwrap();
    assert_eq!(cluster.state_of(OLD, &unpaid).await, "active");

    cluster.mount(OLD);
    for is_store_down in [false, true] {
        if is_store_down {
            tokio::time::sleep(QUIET).await;
            cluster.kill(OLD);
            cluster.unmount(OLD);
            cluster.start(OLD);
        }
        cluster.wait_for_readiness(OLD, &[REPLACED]).await;
        assert_eq!(http("GET", &format!("{}/readyz", cluster.admin_url(OLD)), "", "").await.0, 503);
        let refused = cluster.try_start(OLD, "late").await;
        assert!(refused["error"]["code"] == "retry" && refused.to_string().contains(REPLACED), "{refused}");
        let (_, metrics) = http("GET", &format!("{}/metrics", cluster.admin_url(OLD)), "", "").await;
        assert!(metrics.as_str().unwrap().contains("\nquorate_replaced 1\n"));
    }
    assert_eq!((receiver.runs().len(), cluster.state_of(OLD, &unpaid).await), (0, json!("active")));
    cluster.wait_until_owner(NEW).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_release_compares_with_the_backup_again() {
    let mut cluster = Cluster::old_and_new();
    cluster.start_first(1).await;
    cluster
        .apply(OLD, APPROVED_PAY, &json!({ "roles": { "lead": "g_ops" }, "receipts": { "pay": { "approval": "ok" } } }))
        .await;
    let old_keys = cluster.signing_keys(OLD).await;
    cluster.back_up_now(OLD);
    let old = cluster.backup_id(OLD).await;
    cluster.command(&["restore"], NEW).unwrap();
    let late = cluster.start_run(OLD, "after the restore").await;
    cluster.back_up_now(OLD);
    cluster.kill(OLD);
    cluster.start_and_wait(NEW).await;
    let has_run = format!("cluster {old} has run after the restore");
    assert!(cluster.operate(NEW, "cluster undone").unwrap().contains(&format!("PROBLEM: {has_run}")));
    let error = cluster.operate(NEW, "retention resume --yes").unwrap_err();
    assert!(error.contains(&has_run) && error.contains("restore again"), "{error}");
    assert_eq!(cluster.tool(NEW, "get_run", json!({ "runId": late })).await["error"]["code"], "not_found");

    cluster.operate(NEW, "cluster release --yes --accept-data-loss").unwrap();
    cluster.wait_until_owner(NEW).await;
    assert!(cluster.admin(NEW, "GET", "/record", "").await.to_string().contains("data_loss_accepted"));
    let key = cluster.key_of_a_receipt(NEW).await;
    assert!(!old_keys.contains(&key) && cluster.signing_keys(NEW).await.contains(&key), "{key} {old_keys:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_does_not_turn_the_consent_to_lost_writes_into_a_waiver() {
    let mut cluster = Cluster::old_and_new();
    cluster.set(NEW, "backup.url", &json!(format!("file://{}/second", cluster.folder.0.display())));
    cluster.start_first(1).await;
    cluster.back_up_now(OLD);
    let source = cluster.admin(OLD, "GET", "/backup", "").await["url"].as_str().unwrap().to_owned();
    cluster.command(&["restore", "--from", &source], NEW).unwrap();
    cluster.start_run(OLD, "after the restore").await;
    cluster.back_up_now(OLD);
    cluster.kill(OLD);
    cluster.start_and_wait(NEW).await;
    let error = cluster.operate(NEW, "cluster release --yes").unwrap_err();
    assert!(error.contains("To give up those writes"), "{error}");

    cluster.kill(NEW);
    cluster.unmount(OLD);
    cluster.start(NEW);
    cluster.wait_for_readiness(NEW, &[&source]).await;
    let error = cluster.operate(NEW, "cluster release --yes --accept-data-loss").unwrap_err();
    assert!(error.contains(&source) && error.contains("executed a second time"), "{error}");
    cluster.operate(NEW, "cluster release --yes --accept-data-loss").unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn staging_with_its_own_backup_stays_held_and_has_its_own_key() {
    let mut cluster = Cluster::old_and_new();
    cluster.set(NEW, "backup.url", &json!(format!("file://{}/staging", cluster.folder.0.display())));
    cluster.start_first(1).await;
    let production_keys = cluster.signing_keys(OLD).await;
    cluster.back_up_now(OLD);
    cluster.wait_until_owner(OLD).await;
    let source = cluster.admin(OLD, "GET", "/backup", "").await["url"].as_str().unwrap().to_owned();
    cluster.command(&["restore", "--from", &source], NEW).unwrap();
    cluster.start_and_wait(NEW).await;
    let error = cluster.operate(NEW, "cluster release --yes").unwrap_err();
    assert!(error.contains(&source) && error.contains("still writes there") && error.contains("--copy"), "{error}");
    cluster.wait_until_ready(OLD).await;

    let own_keys = cluster.signing_keys(NEW).await;
    assert!(own_keys.len() == 2 && own_keys[..1] == production_keys && own_keys[1] != own_keys[0], "{own_keys:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_says_so_and_a_worker_must_opt_in() {
    let mut cluster = Cluster::old_and_new();
    cluster.start_first(1).await;
    cluster.apply(OLD, PAY, &paying()).await;
    cluster.back_up_now(OLD);
    cluster.command(&["restore", "--copy"], NEW).unwrap();
    cluster.start_and_wait(NEW).await;
    cluster.operate(NEW, "cluster release --yes").unwrap();
    for (index, is_copy) in [(OLD, false), (NEW, true)] {
        let described = cluster.tool(index, "describe", json!({})).await;
        assert_eq!(described.to_string().contains("quorate-copy-1"), is_copy);
        assert_eq!(cluster.status(index).await["copy"], is_copy);
        assert_eq!(cluster.operate(index, "cluster status").unwrap().contains("is a copy"), is_copy);
    }
    let run = cluster.try_start(NEW, "rehearsal").await["data"]["run"]["id"].clone();
    assert!(cluster.work(NEW, &[]).unwrap_err().contains("--allow-copy"));
    // A worker of an earlier release, or one that was started before its address led here.
    let claim = json!({ "runId": run, "stepId": "pay", "requestId": "claim" });
    assert!(cluster.worker_at(NEW, "claim", claim).await.to_string().contains("cluster_held"));
    cluster.work(NEW, &["--allow-copy"]).unwrap();
    assert_ne!(cluster.state_of(NEW, &run).await, "active");
}
