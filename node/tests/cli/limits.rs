//! Limits of organizations, as clients and operators see them.

use quorate_load::ports::free_ports;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn operators_see_what_their_organization_uses_of_its_limits() {
    let folder = Folder::new();
    let issuer = DevIssuer::open(&folder.0).unwrap();
    let [listen, admin] = free_ports(2).unwrap().try_into().unwrap();
    let (listen, admin) = (format!("127.0.0.1:{listen}"), format!("127.0.0.1:{admin}"));
    let settings = json!({
        "data_dir": folder.0.join("data"), "backup": "none", "listen": listen, "admin_listen": admin, "shards": 2,
        "public_url": format!("http://{listen}"), "operator_group": "g_ops", "auth": issuer.settings,
        "limits": { "open_runs": 1, "stored_bytes": 1_000_000_000 }, "organizations": { "acme": { "limits": { "open_runs": 2 } }, "busy": { "limits": { "open_runs": 5 } } },
    });
    let file = folder.file("quorate.yaml", &settings.to_string());
    let server = Server::start(&folder.0, &["serve", "--config", file.to_str().unwrap()]);
    let (base, dev) = (format!("http://{admin}"), json!({ "mcp": [format!("http://{listen}/mcp")] }));
    let client = quorate::http::client::client(Duration::from_secs(5)).unwrap();
    server.wait_until_ready(&base).await;
    let operator = |organization: &str| {
        let (who, ttl) = (DevIdentity::Human("ops@example.com".to_owned()), Duration::from_mins(5));
        let organization = organization.to_owned();
        issuer.token(&DevToken { who, organization, groups: Vec::new(), operator: true, ttl }).unwrap()
    };
    let process = "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: do it }\n  - { id: z, finish: ok }\n---\n";
    let mut refused = Vec::new();
    for organization in ["acme", "small"] {
        let ops = operator(organization);
        assert_eq!(http("POST", &format!("{base}/admin/v1/drafts"), &ops, process).await.0, 200);
        assert_eq!(http("POST", &format!("{base}/admin/v1/processes/p/publish"), &ops, "{}").await.0, 200);
        for n in 0..3 {
            let start = json!({ "process": "p", "inputs": {}, "requestId": format!("r{n}") });
            let answer = tool(&dev, &ops, "start_run", start).await;
            refused.extend((answer["ok"] == false).then(|| (organization, answer["error"]["code"].clone())));
        }
    }
    let ops = operator("busy");
    assert_eq!(http("POST", &format!("{base}/admin/v1/drafts"), &ops, process).await.0, 200);
    assert_eq!(http("POST", &format!("{base}/admin/v1/processes/p/publish"), &ops, "{}").await.0, 200);
    let start =
        |n| tool(&dev, &ops, "start_run", json!({ "process": "p", "inputs": {}, "requestId": format!("r{n}") }));
    let started = futures_util::future::join_all((0..40).map(start)).await.iter().filter(|a| a["ok"] == true).count();
    assert!((1..=5).contains(&started), "{started} runs started at the same time");

    let retry = json!("retry");
    assert_eq!(refused, [("acme", retry.clone()), ("small", retry.clone()), ("small", retry)]);

    let (status, shown) = http("GET", &format!("{base}/admin/v1/limits"), &operator("acme"), "").await;
    assert_eq!((status, &shown["openRuns"]), (200, &json!({ "used": 2, "limit": 2 })), "{shown}");
    assert!(shown["storedBytes"]["used"].as_u64().unwrap() > 100 && shown["storedBytes"]["limit"] == 1_000_000_000);
    let token = folder.file("token", &operator("acme"));
    let (status, out, err) = run(&["limits", "--server", &base, "--token-file", token.to_str().unwrap()]);
    let runs = out.lines().find(|line| line.starts_with("open runs")).unwrap_or_else(|| panic!("{out}{err}"));
    assert_eq!((status, runs.split_whitespace().collect::<Vec<_>>()), (0, vec!["open", "runs", "2", "2"]));

    let metrics = client.get(format!("{base}/metrics")).send().await.unwrap().text().await.unwrap();
    for line in [
        r#"quorate_organization_open_runs{organization="acme"} 2"#,
        r#"quorate_organization_open_runs{organization="others"} 1"#,
        r#"quorate_organization_open_runs_limit{organization="acme"} 2"#,
    ] {
        assert!(metrics.lines().any(|found| found == line), "{line} is not in\n{metrics}");
    }
    assert!(metrics.contains(r#"quorate_limit_refusals_total{limit="open_runs"} "#), "{metrics}");
    assert!(!metrics.contains("small"), "the number of labels has a limit");
}
