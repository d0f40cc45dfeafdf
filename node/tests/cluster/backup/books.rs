//! A restore finds the calls of the lost time, and takes in what its relatives know.

use super::*;

pub(super) const PAYOUT: &str = "---\nname: payout\ndescription: d\nsteps:\n  - { id: assess, agent: Assess. }\n  \
    - { id: ok, approve: Right?, person: lead }\n  - { id: pay, agent: Pay. }\n  - { id: z, finish: paid }\n---\n";

pub(super) async fn with_payouts() -> Cluster {
    let mut cluster = Cluster::with_backup(1, 3600);
    cluster.start_first(1).await;
    cluster.back_up_now(0);
    let rule = json!({ "proposed_in": "assess", "approval": "ok", "made_in": "pay" });
    cluster.apply(0, PAYOUT, &json!({ "roles": { "lead": "g_ops" }, "actions": { "bank/pay": rule } })).await;
    cluster
}

/// Claims a step, makes these calls with its token, and submits it.
async fn do_step(cluster: &Cluster, run: &str, step: &str, calls: &[(&str, Value)]) {
    let claim = async || cluster.worker("claim", json!({ "runId": run, "stepId": step })).await;
    let token = wait_for(claim, |answer| answer["ok"] == true).await["data"]["token"].clone();
    for (name, mut arguments) in calls.iter().cloned().chain([("submit", json!({ "output": {}, "summary": "Done." }))])
    {
        arguments["token"] = token.clone();
        let answer = cluster.worker(name, arguments).await;
        assert_eq!(answer["ok"], true, "{name}: {answer}");
    }
}

/// Returns a run that waits for its approval.
pub(super) async fn propose(cluster: &Cluster, invoice: &str) -> String {
    let started = cluster.worker("start_run", json!({ "process": "payout", "inputs": {} })).await;
    let run = started["data"]["run"]["id"].as_str().unwrap().to_owned();
    let call = json!({ "tool": "bank/pay", "arguments": { "amount": 48, "currency": "EUR", "invoice": invoice } });
    do_step(cluster, &run, "assess", &[("quorate_begin_call", call)]).await;
    run
}

pub(super) async fn pay(cluster: &Cluster, run: &str) {
    let end = json!({ "call": 1, "outcome": "done" });
    do_step(cluster, run, "pay", &[("quorate_begin_action", json!({ "action": 1 })), ("quorate_end_call", end)]).await;
}

/// `None` if the table of restored runs lacks the run.
fn unknown_calls(cluster: &Cluster, run: &str) -> Option<u64> {
    let table = cluster.json_of("runs restored");
    table["items"].as_array().unwrap().iter().find(|item| item["run"]["id"] == run)?["unknownCalls"].as_u64()
}

async fn create_key(cluster: &Cluster, name: &str) -> String {
    let created = cluster.admin(0, "POST", "/agent-keys", &json!({ "name": name }).to_string()).await;
    created["key"]["id"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_statement_settles_the_calls_of_the_lost_time() {
    let mut cluster = with_payouts().await;
    let old = cluster.backup_id(0).await;
    let paid = propose(&cluster, "INV-1001").await;
    let approved_later = propose(&cluster, "INV-1002").await;
    let not_booked = propose(&cluster, "INV-1003").await;
    let open = propose(&cluster, "INV-1004").await;
    for run in [&paid, &not_booked, &open] {
        cluster.decide(run, "approved").await;
    }
    let at = time_between_writes().await;
    cluster.back_up_now(0);
    cluster.decide(&approved_later, "approved").await;
    for run in [&paid, &approved_later, &not_booked] {
        pay(&cluster, run).await;
    }
    cluster.destroy();

    cluster.command(&["restore", "--at", &at], 0).unwrap();
    cluster.start_and_wait(0).await;
    let marks = || [&paid, &approved_later, &not_booked, &open].map(|run| unknown_calls(&cluster, run));
    assert_eq!(marks(), [1, 1, 1, 0].map(Some));
    let day = &at[..10];
    let lines = format!("Date,Amount,Currency,Reference\n{day},-48.00,EUR,INV-1001\n{day},-48.00,EUR,INV-1002\n");
    let statement = cluster.folder.file("bank.csv", &lines);
    let log = cluster.folder.0.join("export.jsonl");
    let reconcile = format!("audit reconcile {} {}", log.display(), statement.display());
    cluster.export("/audit").await;
    assert!(cluster.operate(0, &format!("{reconcile} --settle")).unwrap_err().contains("add --yes"));
    // The bank can still book the third call.
    cluster.operate(0, &format!("{reconcile} --settle --yes")).unwrap();
    assert_eq!(marks(), [None, None, Some(1), Some(0)]);
    cluster.operate(0, &format!("cluster release --yes --replaces {old}")).unwrap();
    cluster.operate(0, &format!("{reconcile} --settle --yes --until 2099-01-01")).unwrap();
    assert_eq!(marks(), [None, None, Some(1), Some(0)], "a missing line proves nothing");
    cluster.operate(0, &format!("runs settle-call {not_booked} pay 1 not-happened --yes")).unwrap();
    assert_eq!(marks(), [None, None, Some(0), Some(0)]);

    cluster.export("/audit").await;
    assert!(cluster.operate(0, &reconcile).unwrap().contains("Agreed: 2. Differences: 0."));
    let verify = |option: &str| cluster.operate(0, &format!("audit verify {} {option}", log.display()));
    let report = verify("--rules").unwrap();
    assert!(report.contains("the approvals of 1 call that a restore has lost"), "{report}");
    let row = report.lines().find(|line| line.contains(&approved_later)).unwrap();
    assert!(row.contains("unknown (lost in a restore)"), "{report}");
    assert!(report.contains("Of these, 1 may have had approvals that a restore has lost"), "{report}");
    let printed = verify("--rules --json").unwrap();
    let report: Value = serde_json::from_str(printed.lines().next().unwrap()).unwrap();
    let exceptions = report["files"][0]["calls"]["exceptions"].as_array().unwrap();
    assert_eq!(exceptions.len(), 1, "{report}");
    assert_eq!(exceptions[0]["ofAnotherCluster"], true, "{report}");
    assert!(verify("--four-eyes").unwrap_err().contains(&approved_later));
    let story = cluster.operate(0, &format!("runs show {paid}")).unwrap();
    assert!(story.contains("call of another cluster"), "{story}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_restore_takes_in_what_the_first_one_did() {
    let mut cluster = with_payouts().await;
    let first = cluster.backup_id(0).await;
    let revoked = create_key(&cluster, "revoked").await;
    let paid = propose(&cluster, "INV-1001").await;
    let fraud = propose(&cluster, "INV-1002").await;
    cluster.decide(&paid, "approved").await;
    let at = time_between_writes().await;
    // The sibling never has these two.
    let kept = create_key(&cluster, "kept").await;
    let later = propose(&cluster, "INV-1003").await;
    cluster.back_up_now(0);
    cluster.destroy();

    cluster.command(&["restore", "--at", &at], 0).unwrap();
    cluster.start_and_wait(0).await;
    let sibling = cluster.backup_id(0).await;
    cluster.operate(0, &format!("cluster release --yes --replaces {first}")).unwrap();
    cluster.operate(0, "runs confirm --all --note Checked --yes").unwrap();
    pay(&cluster, &paid).await;
    cluster.operate(0, &format!("runs cancel {fraud} --reason Fraud --yes")).unwrap();
    cluster.admin(0, "DELETE", &format!("/agent-keys/{revoked}"), "").await;
    let lost = propose(&cluster, "INV-1004").await;
    cluster.back_up_now(0);
    cluster.destroy();

    let restore =
        |cluster: &Cluster, more: &[&str]| cluster.command(&[&["restore", "--cluster", &first], more].concat(), 0);
    for options in [&[][..], &["--at", &at]] {
        restore(&cluster, options).unwrap();
        cluster.start_and_wait(0).await;
        let keys = cluster.admin(0, "GET", "/agent-keys", "").await.to_string();
        assert!(!keys.contains(&revoked) && keys.contains(&kept) == options.is_empty(), "{keys}");
        assert_eq!(cluster.admin(0, "GET", &format!("/runs/{fraud}"), "").await["state"], "cancelled");
        assert_eq!(unknown_calls(&cluster, &paid), Some(1));
        assert!(cluster.operate(0, "cluster undone").unwrap().contains(&lost));
        assert_eq!(cluster.operate(0, &format!("runs confirm {later} --dry-run")).is_ok(), options.is_empty());
        cluster.operate(0, &format!("runs settle-call {paid} pay 1 happened --note T-1 --yes")).unwrap();
        assert_eq!(unknown_calls(&cluster, &paid), None);
        cluster.destroy();
    }

    if std::env::var_os("TEST_BACKUP_URL").is_some() {
        return eprintln!("skipped: the rest changes files in a folder");
    }
    for file in cluster.backup_files(&format!("{sibling}/catalog/base-")) {
        std::fs::write(file, "damaged").unwrap();
    }
    let refusal = restore(&cluster, &[]).unwrap_err();
    assert!(
        refusal.contains(&format!("related cluster {sibling}")) && refusal.contains("--accept-data-loss"),
        "{refusal}"
    );
    std::fs::remove_dir_all(cluster.backup().join(&sibling)).unwrap();
    assert!(restore(&cluster, &[]).unwrap().contains("its backup is gone"));
}
