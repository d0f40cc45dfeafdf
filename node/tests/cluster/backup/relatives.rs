//! A restore takes the protections of related clusters that were never put into service.

use super::books::{propose, with_payouts};
use super::held::Protected;
use super::*;

impl Cluster {
    /// Stores the latest writes, and deletes the data folder. Returns the id of the cluster.
    pub(super) async fn back_up_and_destroy(&mut self) -> String {
        self.back_up_now(0);
        let id = self.backup_id(0).await;
        self.destroy();
        id
    }

    /// Returns what the restore prints.
    pub(super) async fn restore_and_start(&mut self, options: &[&str]) -> String {
        let output = self.command(&[&["restore"], options].concat(), 0).unwrap();
        self.start_and_wait(0).await;
        output
    }

    pub(super) async fn is_cancelled(&self, run: &str) -> bool {
        self.admin(0, "GET", &format!("/runs/{run}"), "").await["state"] == "cancelled"
    }

    pub(super) fn cancel_as_fraud(&self, run: &str) {
        self.operate(0, &format!("runs cancel {run} --reason Fraud --yes")).unwrap();
    }

    async fn has_legal_hold(&self, run: &str) -> bool {
        self.admin(0, "GET", &format!("/runs/{run}"), "").await.to_string().contains(r#""legalHold":true"#)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_restore_keeps_the_protections_of_a_held_cluster() {
    let mut cluster = with_payouts().await;
    let protected = Protected::prepare(&cluster).await;
    let fraud = propose(&cluster, "INV-1001").await;
    cluster.decide(&fraud, "approved").await;
    let wrong_time = time_between_writes().await;
    let later = propose(&cluster, "INV-1002").await;
    let original = cluster.back_up_and_destroy().await;

    cluster.restore_and_start(&["--at", &wrong_time]).await;
    protected.protect(&cluster, 0).await;
    cluster.cancel_as_fraud(&fraud);
    let held = cluster.back_up_and_destroy().await;

    for (holds, options) in [(true, &[][..]), (false, &["--without-protections"])] {
        let output = cluster.restore_and_start(&[&["--cluster", &original], options].concat()).await;
        protected.check(&cluster, holds).await;
        assert_eq!([cluster.is_cancelled(&fraud).await, cluster.is_cancelled(&later).await], [holds, false]);
        assert!(output.contains(&held) && !output.contains("PROBLEM"), "{output}");
        cluster.destroy();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_held_cluster_is_found_in_the_store_of_the_settings() {
    let mut cluster = Cluster::with_backup_folder(1);
    cluster.start_first(1).await;
    let fraud = cluster.start_run(0, "fraud").await;
    cluster.back_up_and_destroy().await;
    let source = cluster.folder_url();
    cluster.set(0, "backup.url", &json!(format!("{source}-new")));
    cluster.restore_and_start(&["--from", &source]).await;
    cluster.cancel_as_fraud(&fraud);
    cluster.back_up_and_destroy().await;

    cluster.restore_and_start(&["--from", &source]).await;
    assert!(cluster.is_cancelled(&fraud).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_protection_of_a_held_cluster_that_was_lifted_does_not_return() {
    let mut cluster = Cluster::with_backup(1, 3600);
    cluster.start_first(1).await;
    let run = cluster.start_run(0, "disputed").await;
    let original = cluster.back_up_and_destroy().await;
    cluster.restore_and_start(&[]).await;
    cluster.operate(0, &format!("runs hold {run} --reason Lawsuit")).unwrap();
    let held = cluster.back_up_and_destroy().await;

    cluster.restore_and_start(&["--cluster", &original]).await;
    assert!(cluster.has_legal_hold(&run).await);
    cluster.operate(0, &format!("cluster release --yes --replaces {original}")).unwrap();
    cluster.operate(0, &format!("runs release {run} --reason Settled")).unwrap();
    let in_service = cluster.back_up_and_destroy().await;

    let output = cluster.restore_and_start(&["--cluster", &in_service]).await;
    assert!(!cluster.has_legal_hold(&run).await && !output.contains(&held), "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_restore_of_a_held_cluster_reads_its_original_if_that_has_gone_on() {
    let mut cluster = Cluster::with_backup(2, 3600);
    for index in 0..2 {
        cluster.set(index, "cluster", &json!(null));
        cluster.set(index, "operated_by", &json!("demo"));
    }
    cluster.start_first(1).await;
    let fraud = cluster.start_run(0, "fraud").await;
    cluster.back_up_now(0);
    cluster.command(&["restore"], 1).unwrap();
    cluster.start_and_wait(1).await;
    cluster.back_up_now(1);
    let held = cluster.backup_id(1).await;
    cluster.cancel_as_fraud(&fraud);
    cluster.back_up_and_destroy().await;

    cluster.restore_and_start(&["--cluster", &held]).await;
    assert!(cluster.is_cancelled(&fraud).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unrelated_and_unfinished_backups_stop_no_restore_and_no_drill() {
    let mut cluster = Cluster::with_backup_folder(1);
    cluster.start_first(1).await;
    let fraud = cluster.start_run(0, "fraud").await;
    let original = cluster.back_up_and_destroy().await;
    cluster.set(0, "backup.start_empty", &json!(true));
    cluster.start_and_wait(0).await;
    cluster.operate(0, "retention pause --reason Audit").unwrap();
    let unrelated = cluster.back_up_and_destroy().await;
    let output = cluster.restore_and_start(&["--cluster", &original]).await;
    assert!(!output.contains(&unrelated) && !cluster.operate(0, "cluster undone").unwrap().contains("paused deletion"));
    cluster.cancel_as_fraud(&fraud);
    let held = cluster.back_up_and_destroy().await;

    // The held cluster was stopped during its first backup, and the unrelated one cannot be read.
    let shard_of_fraud = fraud.parse::<quorate_proto::RunId>().unwrap().0.shard;
    std::fs::remove_dir_all(cluster.backup().join(format!("{held}/shard-{}", 1 - shard_of_fraud))).unwrap();
    for file in cluster.backup_files(&format!("{unrelated}/catalog/base-")) {
        std::fs::write(file, "damaged").unwrap();
    }
    let drill = cluster.command(&["backup", "drill", "--cluster", &original], 0).unwrap();
    let restore = cluster.restore_and_start(&["--cluster", &original]).await;
    assert!(cluster.is_cancelled(&fraud).await);
    for output in [drill, restore, cluster.operate(0, "cluster undone").unwrap()] {
        assert!(output.contains(&unrelated) && output.contains(&format!("{held} may be unknown: shard-")), "{output}");
    }
}
