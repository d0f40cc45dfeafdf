//! After a restore or a recovery, owners confirm the runs that may write, and auditors see what was undone.

use super::held::{REFUND, Receiver};
use super::*;

impl Cluster {
    async fn bind_refund(&self, more: Value) {
        let mut bindings =
            json!({ "roles": { "lead": "g_ops" }, "tools": { "pay": { "shop/refund": { "calls": 1 } } } });
        bindings.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        self.apply(0, REFUND, &bindings).await;
    }

    pub(super) fn json_of(&self, command: &str) -> Value {
        let output = self.operate(0, &format!("{command} --json")).unwrap();
        serde_json::from_str(&output).unwrap_or_else(|_| panic!("{output}"))
    }

    /// The lines of a signed file, which must verify.
    pub(super) async fn export(&self, path: &str) -> Vec<Value> {
        let text = self.admin(0, "GET", path, "").await.as_str().unwrap().to_owned();
        let file = self.folder.file("export.jsonl", &text);
        let (status, output, error) = run(&["audit", "verify", file.to_str().unwrap()]);
        assert_eq!(status, 0, "{output}{error}");
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    async fn assert_fraud_stays_cancelled(&self, fraud: &str) {
        let view = self.as_operator("get_run", json!({ "runId": fraud })).await;
        assert_eq!(view["data"]["run"]["state"], "cancelled", "{view}");
        let start = self.worker("start_run", json!({ "process": "refund", "inputs": {} })).await;
        assert_eq!(start["ok"], false, "the process is retired: {start}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancellation_a_retirement_and_a_replaced_key_are_not_lost_unnoticed() {
    let mut cluster = Cluster::with_backup(1, 3600);
    let receiver = Receiver::start(&cluster).await;
    cluster.start_first(1).await;
    cluster.back_up_now(0);
    cluster.bind_refund(json!({ "outbound": receiver.binding() })).await;
    let old_key = cluster.admin(0, "POST", "/agent-keys", r#"{"name":"bot"}"#).await["key"]["id"].clone();
    let (fraud, honest) = (cluster.start_refund("fraud").await, cluster.start_refund("honest").await);
    for run in [&fraud, &honest] {
        cluster.decide(run, "approved").await;
    }
    let at = time_between_writes().await;
    cluster.operate(0, &format!("runs cancel {fraud} --reason Fraud --yes")).unwrap();
    cluster.admin(0, "POST", "/processes/refund/retire", "").await;
    let new_key = cluster.admin(0, "POST", "/agent-keys", r#"{"name":"bot"}"#).await["key"]["id"].clone();
    cluster.admin(0, "DELETE", &format!("/agent-keys/{}", old_key.as_str().unwrap()), "").await;
    receiver.wait_for(1).await;
    let has_sent = |status: &Value| status["outbound"][0]["waiting"] == 0;
    wait_for(async || cluster.admin(0, "GET", "/processes/refund/webhooks", "").await, has_sent).await;
    cluster.back_up_now(0);
    cluster.destroy();

    let output = cluster.command(&["restore", "--at", &at], 0).unwrap();
    assert!(output.contains("Runs that write nothing until an owner confirms them: 1."), "{output}");
    cluster.start_and_wait(0).await;
    let undone = cluster.operate(0, "cluster undone").unwrap();
    let lost_key = format!("created the agent key {} (bot)", new_key.as_str().unwrap());
    for part in ["cancelled the run", "retired the process", &lost_key, "quorate agent-keys create bot"] {
        assert!(undone.contains(part), "{part}: {undone}");
    }
    cluster.operate(0, "cluster release --yes").unwrap();
    cluster.assert_fraud_stays_cancelled(&fraud).await;

    let table = cluster.operate(0, "runs restored").unwrap();
    assert!(table.contains(&honest) && !table.contains(&fraud) && table.contains("pay: was open"), "{table}");
    assert_eq!(cluster.json_of("runs confirm --all --dry-run")["runs"], json!([{ "run": honest, "error": null }]));
    assert!(cluster.operate(0, "runs confirm --all --note Checked").unwrap_err().contains("add --yes"));
    assert!(cluster.operate(0, &format!("runs confirm {fraud} --dry-run")).unwrap_err().contains("does not wait"));
    assert!(cluster.claim_payment(&honest).await.to_string().contains("not_ready"));
    cluster.operate(0, "runs confirm --all --process refund --note Checked --yes").unwrap();
    cluster.pay(&honest).await;
    assert_eq!(cluster.json_of("runs restored")["items"], json!([]));
    let story = cluster.operate(0, &format!("runs show {honest}")).unwrap();
    assert!(story.contains("Restored at ") && story.contains("Checked"), "{story}");
    // A queue keeps its order, so a second message about the cancellation would have come first.
    wait_for(async || receiver.runs().join(" "), |runs| runs.contains(&honest)).await;
    assert_eq!(receiver.runs().len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_audit_log_and_the_record_name_a_restore_and_what_it_undid() {
    let mut cluster = Cluster::with_backup(1, 3600);
    let receiver = Receiver::start(&cluster).await;
    cluster.start_first(1).await;
    cluster.back_up_now(0);
    cluster.bind_refund(json!({ "outbound": receiver.binding() })).await;
    let run = cluster.start_refund("rejected").await;
    let at = time_between_writes().await;
    cluster.decide(&run, "rejected").await;
    let has_sent = |status: &Value| status["outbound"][0]["waiting"] == 0;
    wait_for(async || cluster.admin(0, "GET", "/processes/refund/webhooks", "").await, has_sent).await;
    cluster.back_up_now(0);
    cluster.destroy();

    cluster.command(&["restore", "--at", &at, "--without-protections"], 0).unwrap();
    cluster.start_and_wait(0).await;
    cluster.operate(0, "cluster skip --all").unwrap();
    cluster.operate(0, "cluster release --yes").unwrap();
    cluster.decide(&run, "approved").await;
    assert!(cluster.json_of("runs restored")["items"][0]["backup"].to_string().contains("ok: rejected by "));
    cluster.operate(0, &format!("runs confirm {run} --note Checked --yes")).unwrap();
    cluster.pay(&run).await;

    let (log, record) = (cluster.export("/audit").await, cluster.export(&format!("/runs/{run}/record")).await);
    let entry = |lines: &[Value], what: &str| {
        lines.iter().filter(|line| line["what"] == what).map(Value::to_string).collect::<String>()
    };
    let event = record.iter().map(|line| &line["events"][0]).find(|event| event["what"] == "restored").unwrap();
    for named in [entry(&log, "cluster_restored"), event.to_string()] {
        assert!(named.contains("without later protections") && named.contains("ok: rejected by "), "{named}");
    }
    assert!(entry(&log, "confirmed").contains(&run));
    for lines in [&log, &record] {
        assert!(entry(lines, "repeat_skipped").contains("run.ended to the webhook erp"));
        assert!(entry(lines, "cluster_released").contains("Restored at "));
    }
}

/// The first node lacks the added shard, which was the home of some keys.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fourth_node_adds_no_shard_and_a_recovery_keeps_keys_and_cancellations() {
    const ORDER: &str = "---\nname: order\ndescription: d\ninputs: { id: number }\nsteps: [{ id: a, wait: 1d }, { id: z, finish: ok }]\n---\n";
    let mut cluster = Cluster::with_initial_nodes(4, 3);
    cluster.share_secret();
    cluster.set_backup(3600);
    (0..4).for_each(|index| cluster.set(index, "shards", &json!(null)));
    cluster.start_first(3).await;
    cluster.apply(0, ORDER, &json!({ "key": "id" })).await;
    cluster.bind_refund(json!({})).await;
    let fraud = cluster.start_refund("fraud").await;
    cluster.decide(&fraud, "approved").await;
    let start = async |cluster: &Cluster, index: usize, id: u32| {
        cluster.worker_at(index, "start_run", json!({ "process": "order", "inputs": { "id": id } })).await
    };
    for id in 0..30 {
        wait_for(async || start(&cluster, 0, id).await, |answer| answer["error"]["code"] != "retry").await;
    }
    cluster.start_and_wait(3).await;
    cluster.operate(0, "cluster wait --nodes 4 --timeout 90").unwrap();
    assert!(cluster.operate(0, "cluster add-shards 1").unwrap().contains("now has 4 shards"));
    cluster.wait_for_shards(0, 4).await;
    cluster.operate(0, "cluster wait --nodes 4 --timeout 90").unwrap();

    let (plan, mut own) = (cluster.plan(0).await, 0);
    for index in 0..4 {
        let number = json!(cluster.node_number(index).await);
        if !plan["shards"][3]["planned"].as_array().unwrap().contains(&number) {
            own = index;
        }
    }
    cluster.wait_until_caught_up(own).await;
    cluster.stop(own);
    let other = (own + 1) % 4;
    cluster.operate(other, &format!("runs cancel {fraud} --reason Fraud --yes")).unwrap();
    cluster.admin(other, "POST", "/processes/refund/retire", "").await;
    cluster.back_up_now(other);
    (0..4).filter(|index| *index != own).for_each(|index| cluster.kill(index));
    let output = cluster.command(&["cluster", "recover", "--accept-data-loss"], own).unwrap();
    assert!(output.contains("lost for good: 3."), "{output}");
    cluster.start_and_wait(own).await;
    for id in 0..30 {
        let again =
            wait_for(async || start(&cluster, own, id).await, |answer| answer["error"]["code"] != "retry").await;
        assert_eq!(again["error"]["issues"][0], "key_in_use", "{id}: {again}");
    }
    assert_eq!(cluster.admin(own, "GET", &format!("/runs/{fraud}"), "").await["state"], "cancelled");
    let log = cluster.admin(own, "GET", "/audit", "").await.to_string();
    assert!(log.contains("cluster_recovered") && log.contains("retired the process"), "{log}");
}
