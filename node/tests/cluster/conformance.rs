//! `agentprocess-conformance` judges this server.

use agentprocess_conformance::report::Verdict;
use agentprocess_conformance::{Settings, run};

use super::support::binary::{Folder, Server, dev_json};

/// Each call goes to another node than the previous one.
fn judge(nodes: &str) {
    let folder = Folder::new();
    let _server = Server::dev(&folder.0, &["--nodes", nodes, "--test-clock"]);
    let urls = serde_json::from_value(dev_json(&folder.0)["mcp"].clone()).unwrap();
    let tokens = serde_json::from_slice(&std::fs::read(folder.0.join("conformance.json")).unwrap()).unwrap();
    let report = run(Settings::new(urls, tokens), &|_, _| {}).unwrap();
    assert!(report.passed > 0 && report.failed == 0, "{}", report.text());
    for check in &report.checks {
        if let Verdict::NotRun { reason } = &check.verdict {
            assert!(reason.starts_with("the server does not offer"), "{}: {reason}", check.id);
        }
    }
}

#[test]
fn one_node_conforms() {
    judge("1");
}

#[test]
fn three_nodes_conform() {
    judge("3");
}
