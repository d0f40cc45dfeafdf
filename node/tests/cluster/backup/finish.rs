//! One command leads through all that is left after a restore.

use super::super::support::binary::http;
use super::books::{PAYOUT, pay, propose, with_payouts};
use super::*;

fn bindings(at_most: u32) -> Value {
    let rule = json!({
        "proposed_in": "assess", "approval": "ok", "made_in": "pay", "amount": { "at": "/amount", "currency": "EUR" },
        "success": { "text": { "not_equals": "declined" } },
        "limits": { "daily": { "at_most": { "EUR": at_most }, "per": "1d" } },
    });
    json!({ "roles": { "lead": "g_ops" }, "actions": { "bank/pay": rule } })
}

/// Returns the kind and the count of each task that is left.
fn finish(cluster: &Cluster, options: &[&str]) -> Vec<String> {
    let token = cluster.folder.file("operator", &cluster.tokens.operator);
    let server = cluster.admin_url(0);
    let command = ["cluster", "finish-restore", "--json", "--server", &server, "--token-file", token.to_str().unwrap()];
    let (status, output, error) = run(&[&command, options].concat());
    let list: Value = serde_json::from_str(&output).unwrap_or_else(|_| panic!("{output}{error}"));
    let tasks = list["tasks"].as_array().unwrap();
    assert_eq!(status == 0, tasks.is_empty(), "{output}{error}");
    // On a slow machine, the notices of the approvals still wait at the restored time.
    let certain = tasks.iter().filter(|task| task["kind"] != "skip_repeats");
    certain.map(|task| format!("{} {}", task["kind"].as_str().unwrap(), task["count"])).collect()
}

async fn waiting_runs(cluster: &Cluster) -> u64 {
    let (_, metrics) = http("GET", &format!("{}/metrics", cluster.admin_url(0)), "", "").await;
    let series = metrics.as_str().unwrap().lines().filter(|line| line.starts_with("quorate_restored_runs{"));
    series.map(|line| line.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_command_settles_the_calls_and_confirms_the_limits_before_the_runs() {
    let mut cluster = with_payouts().await;
    assert!(cluster.operate(0, "cluster finish-restore").unwrap_err().contains("knows of no restore"));
    cluster.apply(0, PAYOUT, &bindings(2000)).await;
    let paid = propose(&cluster, "INV-1001").await;
    let open = propose(&cluster, "INV-1002").await;
    for run in [&paid, &open] {
        cluster.decide(run, "approved").await;
    }
    let at = time_between_writes().await;
    let lost_version = PAYOUT.replace("Pay.", "Pay it.");
    cluster.apply(0, &lost_version, &bindings(1000)).await;
    cluster.back_up_now(0);
    pay(&cluster, &paid).await;
    cluster.destroy();
    cluster.command(&["restore", "--at", &at], 0).unwrap();
    cluster.start_and_wait(0).await;

    let all = ["release 1", "settle_calls 1", "confirm_limits 1", "confirm_runs 2", "apply_process 1"];
    assert_eq!(finish(&cluster, &["--release", "--dry-run"]), all);
    let table = cluster.operate(0, "runs restored").unwrap();
    let marked: Vec<_> = table.lines().filter(|line| line.contains("UNKNOWN OUTCOME")).collect();
    assert!(marked.len() == 1 && marked[0].contains(&paid) && table.contains("finish-restore"), "{table}");
    assert_eq!(waiting_runs(&cluster).await, 2);

    let too_early = cluster.operate(0, &format!("runs settle-call {paid} pay 1 not-happened --yes")).unwrap_err();
    assert!(too_early.contains("may still execute this call"), "{too_early}");

    let lines = format!("Date,Amount,Currency,Reference\n{},-48.00,EUR,INV-1001\n", &at[..10]);
    let statement = cluster.folder.file("bank.csv", &lines);
    let settle = ["--statement", statement.to_str().unwrap()];
    assert_eq!(finish(&cluster, &settle), all, "the release comes first");
    let confirm = ["--release", "--confirm-limits", "--confirm-runs", "Checked"];
    assert_eq!(finish(&cluster, &confirm), all[1..], "the calls come first");
    assert_eq!(finish(&cluster, &settle), ["confirm_limits 1", "confirm_runs 1", "apply_process 1"]);
    assert_eq!(waiting_runs(&cluster).await, 1);
    let status = cluster.operate(0, "cluster status").unwrap();
    assert!(status.contains("Restored runs wait") && status.contains("since the restore: 1."), "{status}");

    assert_eq!(finish(&cluster, &confirm), ["apply_process 1"]);
    cluster.apply(0, &lost_version, &bindings(1000)).await;
    assert!(finish(&cluster, &confirm).is_empty());
    assert_eq!(waiting_runs(&cluster).await, 0);
    assert_eq!(cluster.status(0).await["waiting"], json!([]));
    pay(&cluster, &open).await;
    assert!(cluster.operate(0, "process limits payout").unwrap().contains("96.00"));

    cluster.operate(0, "writes pause --process payout --reason Audit").unwrap();
    assert!(cluster.operate(0, "cluster status").unwrap().contains("Pauses of writes: 1."));
    let end = cluster.operate(0, "cluster finish-restore").unwrap();
    assert!(end.contains("Nothing is left to do.") && end.contains("paused"), "{end}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_is_compared_although_no_call_waits() {
    let mut cluster = with_payouts().await;
    let run = propose(&cluster, "INV-1001").await;
    cluster.decide(&run, "approved").await;
    let at = time_between_writes().await;
    cluster.back_up_now(0);
    cluster.destroy();
    cluster.command(&["restore", "--at", &at], 0).unwrap();
    cluster.start_and_wait(0).await;

    let day = &at[..10];
    let finish_with = |row: &str, options: &str| {
        let lines = format!("Date,Amount,Currency,Reference,Status\n{day},0,EUR,,\n{row}");
        let statement = cluster.folder.file("bank.csv", &lines);
        cluster.operate(0, &format!("cluster finish-restore --statement {} {options}", statement.display()))
    };
    let paid = format!("{day},-48.00,EUR,INV-1001,");
    let all = "--skip-repeats --release --confirm-runs Checked";
    for (row, options) in [
        (paid.as_str(), "--dry-run"),
        (&paid, "--confirm-limits"),
        (&paid, all),
        (&format!("{paid}Pending"), all),
        ("2099-01-01,-48.00,EUR,INV-1001,", all),
    ] {
        let error = finish_with(row, options).unwrap_err();
        assert!(error.contains("INV-1001") && error.contains("the log have 1 difference"), "{row} {options}: {error}");
    }
    assert_eq!(finish(&cluster, &[]), ["confirm_runs 1"]);
    assert!(finish_with("", all).unwrap().contains("Nothing is left to do."));
    let error = finish_with(&paid, all).unwrap_err();
    assert!(error.contains("1 difference") && !error.contains("Nothing is left"), "{error}");
}
