//! The rotation of the backup's key.

use super::super::support::binary::{quorate, status_and_text};
use super::*;

const NEW_KEY: (&str, &str) = ("NEW_KEY", "another key with at least 32 characters");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_time_stays_restorable_and_a_node_without_the_old_key_stores_nothing() {
    let mut cluster = Cluster::with_backup(1, 3600);
    cluster.environment.push((NEW_KEY.0.to_owned(), NEW_KEY.1.to_owned()));
    cluster.start_first(1).await;
    cluster.back_up_now(0);
    let (id, since) = (cluster.backup_id(0).await, cluster.admin(0, "GET", "/backup", "").await["since"].clone());
    let mut times = Vec::new();
    for (key, others) in [("NEW_KEY", &[][..]), ("NEW_KEY", &["BACKUP_KEY"])] {
        times.push((cluster.start_run(0, &format!("run-{}", others.len())).await, time_between_writes().await));
        cluster.stop(0);
        let files = cluster.backup_files("");
        cluster.set(0, "backup.key_env", &json!(key));
        cluster.set(0, "backup.other_keys_env", &json!(others));
        cluster.start_and_wait(0).await;
        if others.is_empty() {
            cluster.wait_for_log(0, "backup.other_keys_env").await;
            assert_eq!(cluster.backup_files(""), files);
        }
    }
    cluster.back_up_now(0);
    assert_eq!(cluster.admin(0, "GET", "/backup", "").await["since"], since);
    let settings = cluster.folder.0.join("node-0.yaml");
    for (run, at) in times {
        cluster.destroy();
        let mut restore = quorate(&["restore", "--at", &at, "--cluster", &id, "--config", settings.to_str().unwrap()]);
        let (status, output, error) = status_and_text(&restore.env(NEW_KEY.0, NEW_KEY.1).output().unwrap());
        assert_eq!(status, 0, "{output}{error}");
        cluster.start_and_wait(0).await;
        cluster.assert_has_run(0, &run).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_backup_stays_restorable_once_there_is_a_key() {
    let mut cluster = Cluster::with_backup(1, 3600);
    cluster.set(0, "backup.key_env", &json!("none"));
    cluster.start_first(1).await;
    let plain = cluster.start_run(0, "plain").await;
    cluster.back_up_now(0);
    cluster.stop(0);
    cluster.set(0, "backup.key_env", &json!("BACKUP_KEY"));
    cluster.set(0, "backup.other_keys_env", &json!(["none"]));
    cluster.start_and_wait(0).await;
    let encrypted = cluster.start_run(0, "encrypted").await;
    cluster.back_up_now(0);
    cluster.destroy();
    cluster.command(&["restore"], 0).unwrap();
    cluster.start_and_wait(0).await;
    for run in [plain, encrypted] {
        cluster.assert_has_run(0, &run).await;
    }
}
