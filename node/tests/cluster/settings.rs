//! Nodes compare what they really use.

use serde_json::Value;

use super::remove::command_of;
use super::support::binary::http;
use super::*;

async fn gauge(cluster: &Cluster, index: usize, name: &str) -> u64 {
    let (_, metrics) = http("GET", &format!("{}/metrics", cluster.admin_url(index)), "", "").await;
    let value = metrics.as_str().unwrap().lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_keys_stores_and_audiences_are_reported_until_they_are_corrected() {
    let mut cluster = Cluster::new(3);
    cluster.environment.push(("OTHER_KEY".to_owned(), "another key with at least 32 characters".to_owned()));
    let url = |name: &str| json!(format!("file://{}/{name}", cluster.folder.0.display()));
    let (backup, archive, uploads, local) = (url("backup"), url("archive"), url("uploads"), url("local"));
    let configure = |cluster: &Cluster, index| {
        cluster.set(index, "backup", &json!({ "url": backup, "interval_s": 1, "key_env": "BACKUP_KEY" }));
        cluster.set(index, "retention", &json!({ "archive": archive }));
        cluster.set(index, "upload_store", &uploads);
    };
    for index in 0..3 {
        configure(&cluster, index);
    }
    cluster.set(1, "backup.key_env", &json!("OTHER_KEY"));
    cluster.set(1, "upload_store", &local);
    cluster.set(2, "backup.key_env", &Value::Null);
    cluster.set(2, "retention.archive", &local);
    for index in 0..3 {
        cluster.start(index);
    }
    cluster.wait_for_readiness(0, &["its setting upload_store differs"]).await;
    cluster.wait_for_readiness(0, &["its setting retention.archive differs"]).await;
    let (one, two) = (cluster.node_number(1).await, cluster.node_number(2).await);
    let keys = format!("its setting backup.key_env differs from that of the nodes {:?}", [one.min(two), one.max(two)]);
    cluster.wait_for_readiness(0, &[&keys]).await;
    // The retention rules differ, too, until all nodes have reported theirs.
    wait_for(async || gauge(&cluster, 0, "quorate_settings_unequal").await, |count: &u64| *count == 3).await;
    cluster.wait_for_log(2, "encrypt the backup, and this node has no key").await;
    assert_eq!(gauge(&cluster, 2, "quorate_backup_bytes_total").await, 0, "nothing is stored in plain text");

    for index in [1, 2] {
        cluster.stop(index);
        configure(&cluster, index);
        cluster.start(index);
        cluster.wait_for_readiness(index, &["ready\n"]).await;
    }
    cluster.wait_until_ready(0).await;
    assert_eq!(gauge(&cluster, 0, "quorate_settings_unequal").await, 0);

    // Without a restart.
    let file = std::fs::read_to_string(cluster.folder.0.join("node-2.yaml")).unwrap();
    let issuers = serde_json::from_str::<Value>(&file).unwrap()["auth"]["issuers"].clone();
    let mut mistyped = issuers.clone();
    mistyped[0]["audience"] = json!(["https://mistyped.example.com/mcp"]);
    cluster.set(2, "auth.issuers", &mistyped);
    let problem = format!("].audience differs from that of the nodes [{two}]");
    cluster.wait_for_readiness(0, &[&problem]).await;
    assert!(command_of(&cluster, 0, "cluster", &["status"]).1.contains(&problem));
    cluster.set(2, "auth.issuers", &issuers);
    cluster.wait_until_ready(0).await;
}
