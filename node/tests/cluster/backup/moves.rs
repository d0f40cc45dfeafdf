//! A restore after `backup.url` has changed, on purpose or by mistake.

use super::*;

const LATER: &str = "has a later backup in";

impl Cluster {
    async fn restart_with_store(&mut self, url: &str) {
        self.kill(0);
        self.set(0, "backup.url", &json!(url));
        self.start_and_wait(0).await;
    }

    /// As the manual says.
    async fn move_backup(&mut self, from: &str, to: &str) {
        self.back_up_now(0);
        self.restart_with_store(to).await;
        self.operate(0, &format!("backup move --from {from}")).unwrap();
    }
}

/// Also returns the URL of its store, and that of another one.
async fn cluster_with_payment() -> (Cluster, String, String) {
    let mut cluster = Cluster::with_backup_folder(1);
    cluster.start_first(1).await;
    cluster.publish_and_pay().await;
    let old = cluster.folder_url();
    let new = format!("{old}-new");
    (cluster, old, new)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_refuses_to_ignore_its_later_backup_in_another_store() {
    let (mut cluster, old, new) = cluster_with_payment().await;
    let fraud = cluster.start_run(0, "fraud").await;
    cluster.back_up_now(0);
    let before_move = time_between_writes().await;
    cluster.move_backup(&old, &new).await;
    cluster.cancel_as_fraud(&fraud);
    let run = cluster.start_run(0, "after the move").await;
    let after_move = time_between_writes().await;
    let id = cluster.back_up_and_destroy().await;
    cluster.set(0, "backup.url", &json!(old));

    for options in [&[][..], &["--at", &after_move]] {
        let error = cluster.command(&[&["restore"], options].concat(), 0).unwrap_err();
        assert!(error.contains(LATER) && error.contains(&format!("--from {new}")), "{error}");
    }
    // A drill and a copy lose nothing, and can read a replica that is behind.
    for command in [["backup", "drill"], ["restore", "--copy"]] {
        assert!(cluster.command(&command, 0).unwrap().contains(&format!("{LATER} {new}")));
    }
    cluster.destroy();
    assert!(!cluster.command(&["restore", "--from", &new], 0).unwrap().contains(LATER));

    // Only the old store has the time before the move.
    for (options, is_named) in [(&["--at", &before_move][..], false), (&["--accept-data-loss"], true)] {
        cluster.destroy();
        let output = cluster.restore_and_start(&[&["--cluster", &id], options].concat()).await;
        assert_eq!(output.contains(LATER), is_named, "{output}");
        assert!(cluster.is_cancelled(&fraud).await);
        assert!(cluster.operate(0, "cluster undone").unwrap().contains(&run));
        let status = cluster.admin(0, "GET", "/restore", "").await;
        assert!(*status["backupEnd"].as_str().unwrap() > *after_move, "{status}");
    }
    cluster.operate(0, &format!("cluster release --yes --replaces {id}")).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_later_backup_is_found_in_a_store_that_the_cluster_had_left() {
    let (mut cluster, old, new) = cluster_with_payment().await;
    cluster.move_backup(&old, &new).await;
    cluster.move_backup(&new, &old).await;
    cluster.back_up_now(0);
    assert!(!cluster.command(&["backup", "drill"], 0).unwrap().contains(LATER));
    cluster.move_backup(&old, &new).await;
    cluster.back_up_and_destroy().await;

    let error = cluster.command(&["restore", "--from", &old], 0).unwrap_err();
    assert!(error.contains(&format!("{LATER} {new}")), "{error}");
    cluster.set(0, "backup.url", &json!(old));
    let error = cluster.command(&["restore"], 0).unwrap_err();
    assert!(error.contains(&format!("{LATER} {new}")), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_later_backup_is_found_although_it_has_another_key() {
    let (mut cluster, old, new) = cluster_with_payment().await;
    cluster.environment.push(("NEW_KEY".to_owned(), "another key with at least 32 characters".to_owned()));
    cluster.set(0, "backup.key_env", &json!("NEW_KEY"));
    cluster.move_backup(&old, &new).await;
    cluster.back_up_and_destroy().await;
    cluster.set(0, "backup.key_env", &json!("BACKUP_KEY"));
    cluster.set(0, "backup.url", &json!(old));

    let error = cluster.command(&["restore"], 0).unwrap_err();
    assert!(error.contains(&format!("{LATER} {new}")), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_never_worked_is_no_part_of_the_history() {
    let (mut cluster, old, _) = cluster_with_payment().await;
    for is_waived in [false, true] {
        let typo = format!("{old}-typo-{is_waived}/backup");
        cluster.kill(0);
        cluster.set(0, "backup.url", &json!(typo));
        cluster.start(0);
        cluster.wait_for_readiness(0, &["quorate backup waive"]).await;
        if is_waived {
            cluster.operate(0, &format!("backup waive {typo} --yes")).unwrap();
        }
        tokio::time::sleep(held::QUIET).await;
    }
    cluster.restart_with_store(&old).await;
    let id = cluster.back_up_and_destroy().await;
    assert!(!cluster.command(&["backup", "drill"], 0).unwrap().contains("typo"));
    assert_eq!(cluster.backup_files(".quorate-owner-"), Vec::<PathBuf>::new());

    // Release 0.5.0 has named such a store.
    let other_typo = format!("{old}-other/backup");
    let link = json!({ "uses": { "cluster": id, "url": other_typo, "mark": null } });
    std::fs::write(cluster.backup().join(".quorate-owner-1"), link.to_string()).unwrap();
    assert!(cluster.command(&["backup", "drill"], 0).unwrap().contains(&format!("NOT CHECKED: {other_typo}")));
    cluster.restore_and_start(&[]).await;
    cluster.operate(0, "cluster release --yes").unwrap();
    cluster.wait_for_blockers(0, &[]).await;
}
