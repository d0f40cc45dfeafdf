use quorate_load::readiness::Readiness;

use super::support::binary::http;
use super::*;

/// More than the size after which a node purges its log.
const IMPORTS: usize = 80;

/// A node was away for so long that the others have purged the log that it needs. It receives a snapshot.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_returned_node_is_not_ready_until_it_can_serve() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    cluster.kill(2);
    let text = "x".repeat(1_000_000);
    for import in 0..IMPORTS {
        let steps = "steps:\n  - { id: a, wait: 1d }\n  - { id: z, finish: ok }";
        // The last drafts of half the size remain, and take a while to arrive.
        let file = format!("---\nname: p{}\ndescription: d\n{steps}\n---\n{text}{import}", import % (IMPORTS / 2));
        cluster.admin(0, "POST", "/drafts", &file).await;
    }
    cluster.admin(0, "POST", "/processes/p0/publish", "{}").await;

    cluster.start(2);
    Readiness::wait_for(&cluster.admin_url(2), |answer| answer.is_ready).await.unwrap();
    let (_, metrics) = http("GET", &format!("{}/metrics", cluster.admin_url(2)), "", "").await;
    let series = r#"quorate_group_log_applied{group="catalog"} "#;
    let applied = metrics.as_str().unwrap().lines().find_map(|line| line.strip_prefix(series)).unwrap();
    assert!(applied.parse::<usize>().unwrap() > IMPORTS, "ready at entry {applied}: {}", cluster.log(2));
    cluster.wait_until_ready(2).await;
    let start = json!({ "process": "p0", "inputs": {}, "requestId": "one" });
    let started = cluster.tool(2, "start_run", start).await;
    assert_eq!(started["ok"], true, "{started}");
}
