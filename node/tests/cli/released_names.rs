//! The names of release 2b474ee have the same effect as those that replace them.

use std::collections::BTreeSet;

use super::*;

#[test]
fn process_map_binds_roles() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let _server = start(&data, &[]);
    let process = |arguments: &[&str]| run(&[&["process", "--data", data.to_str().unwrap()], arguments].concat());
    assert_eq!(process(&["import", folder.file("p.md", FILE).to_str().unwrap()]).0, 0);
    assert_eq!(process(&["publish", "p", "--role", "lead=g_finance"]).0, 0);

    let (status, _, error) = process(&["map", "p", "--version", "1", "--role", "lead=g_ops"]);
    assert_eq!(status, 0, "{error}");
    assert!(process(&["show", "p"]).1.contains("role lead = g_ops"));
    assert_eq!(process(&["map", "p", "--version", "1"]).0, 2);
    assert_eq!(process(&["map", "p", "--role", "lead=g_ops"]).0, 2);
    assert!(!process(&["map", "--help"]).1.contains("--role"));
}

#[tokio::test(flavor = "multi_thread")]
async fn former_fields_and_metrics_have_the_current_values() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let _server = start(&data, &["--nodes", "3"]);
    let cluster = |command| -> Value {
        serde_json::from_str(&run(&["cluster", command, "--json", "--data", data.to_str().unwrap()]).1).unwrap()
    };
    let (status, plan) = (cluster("status"), cluster("plan"));
    assert_eq!(status["asked"], status["answeredBy"].as_u64().unwrap());
    assert_eq!(status["groups"][1]["wanted"], json!([1, 2, 3]), "{status}");
    assert_eq!(plan["shards"][0]["wanted"], json!([1, 2, 3]), "{plan}");

    let (_, metrics) = http("GET", &format!("{}/metrics", dev_json(&data)["admin"][0].as_str().unwrap()), "", "").await;
    let after = |prefix: &str| -> Vec<_> {
        metrics.as_str().unwrap().lines().filter_map(|line| line.strip_prefix(prefix)).collect()
    };
    for (former, current) in [
        ("quorate_group_checked{", "quorate_group_last_verified{"),
        ("quorate_group_differs{", "quorate_group_state_mismatch{"),
        ("quorate_node_aside{matter", "quorate_node_unfit{reason"),
        ("quorate_peer_connects{", "quorate_peer_connections_total{"),
        ("quorate_peer_sent_bytes{", "quorate_peer_sent_bytes_total{"),
    ] {
        assert!(!after(former).is_empty(), "{former}");
        assert_eq!(after(former), after(current), "{former}");
    }
    // Strict parsers refuse a scrape that declares a name twice.
    let mut names = BTreeSet::new();
    for declaration in after("# TYPE ") {
        assert!(names.insert(declaration.split(' ').next()), "{declaration}");
    }
}
