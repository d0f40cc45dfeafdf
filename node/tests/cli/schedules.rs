//! A schedule on the command line, with a test clock and a restart.

use super::*;

const OPS: &str = "ops@example.com";

#[tokio::test]
async fn an_operator_watches_pauses_and_runs_a_schedule() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let server = Server::dev(&data, &["--test-clock"]);
    let command =
        |who, arguments: &[&str]| run(&[arguments, &["--data", data.to_str().unwrap(), "--as", who]].concat());
    let ok = |arguments: &[&str]| {
        let (status, out, err) = command(OPS, arguments);
        assert_eq!(status, 0, "{arguments:?}: {out}{err}");
        out
    };
    let advance = async |span: &str| {
        let dev = dev_json(&data);
        let url = format!("{}/admin/v1/test/clock", dev["admin"][0].as_str().unwrap());
        assert_eq!(http("POST", &url, token(&dev, OPS), &json!({ "advance": span }).to_string()).await.0, 200);
    };
    folder.file("p/PROCESS.md", FILE);
    folder.file(
        "p/bindings.yaml",
        "roles: { lead: g_finance }\nschedules: { daily: { cron: 0 6 * * *, zone: Asia/Tokyo } }",
    );
    ok(&["process", "apply", folder.0.join("p").to_str().unwrap()]);
    assert!(ok(&["schedules", "list", "p"]).contains(" 06:00 +09:00"));

    advance("3d").await;
    assert!(ok(&["schedules", "show", "p", "daily"]).contains("2 times until"));
    assert_eq!(command("mira@example.com", &["schedules", "pause", "p", "daily"]).0, 1);
    assert!(command(OPS, &["schedules", "run", "p", "weekly"]).2.contains("no such schedule"));
    assert!(ok(&["schedules", "pause", "p", "daily"]).starts_with("daily: paused."));
    drop(server);
    let _server = Server::dev(&data, &["--test-clock"]);
    advance("2d").await;
    assert!(ok(&["schedules", "run", "p", "daily"]).starts_with("Started run "));
    assert_eq!(ok(&["schedules", "resume", "p", "daily"]).matches("next: ").count(), 3);
    advance("1d").await;

    let shown: Value = serde_json::from_str(&ok(&["schedules", "show", "p", "daily", "--json"])).unwrap();
    let history: Vec<_> = shown["history"].as_array().unwrap().iter().map(|item| item["what"].clone()).collect();
    assert_eq!(history, ["started", "resumed", "started", "paused", "started", "missed"]);
    let dev = dev_json(&data);
    let url = format!("{}/admin/v1/record", dev["admin"][0].as_str().unwrap());
    let (_, record) = http("GET", &url, token(&dev, OPS), "").await;
    assert_eq!(record["items"][1]["what"], "schedule_run", "{record}");
    assert_eq!(record["items"][1]["run"], shown["history"][2]["run"]);
}

#[test]
fn a_kept_schedule_without_a_new_input_stops_the_publication_and_not_the_import() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let _server = Server::dev(&data, &[]);
    let command = |expected: i32, arguments: &[&str]| {
        let (status, out, err) = run(&[arguments, &["--data", data.to_str().unwrap(), "--as", OPS]].concat());
        assert_eq!(status, expected, "{arguments:?}: {out}{err}");
        out + &err
    };
    let process = folder.0.join("p");
    let import = ["process", "import", process.to_str().unwrap()];
    let schedule = "schedules: { daily: { cron: 0 6 * * *, zone: UTC } }";
    folder.file("p/PROCESS.md", FILE);
    folder.file("p/bindings.yaml", &format!("roles: {{ lead: g_finance }}\n{schedule}"));
    command(0, &["process", "apply", process.to_str().unwrap()]);

    folder.file("p/PROCESS.md", &FILE.replace("steps:", "inputs: { bill: string }\nsteps:"));
    let issue = "schedules.daily.inputs.bill: missing";
    // The file's own schedule is its author's fault.
    assert!(command(1, &import).contains(issue));
    folder.file("p/bindings.yaml", "{}");
    for printed in [command(0, &import), command(1, &["process", "publish", "p"])] {
        assert!(printed.contains(issue) && printed.contains("keeps the present schedules"), "{printed}");
    }
    assert!(command(0, &["schedules", "list", "p"]).contains("daily"));

    folder.file("p/bindings.yaml", "schedules: {}");
    command(0, &import);
    assert!(command(0, &["process", "publish", "p"]).contains("Published version 2"));
    assert!(!command(0, &["schedules", "list", "p"]).contains("daily"));
}
