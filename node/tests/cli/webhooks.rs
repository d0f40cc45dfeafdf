//! Webhooks over real HTTP. One process reports to the inbound webhook of another.

use super::*;

#[tokio::test]
async fn a_failed_message_is_shown_and_sent_again() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let _server = Server::dev(&data, &["--secret", "s"]);
    let dev = &dev_json(&data);
    let command =
        |who: &str, arguments: &[&str]| run(&[arguments, &["--data", data.to_str().unwrap(), "--as", who]].concat());
    let ok = |arguments: &[&str]| {
        let (status, out, err) = command("ops@example.com", arguments);
        assert_eq!(status, 0, "{arguments:?}: {out}{err}");
        out
    };
    let apply = |name: &str, bindings: &str| {
        let source = format!("---\nname: {name}\ndescription: d\nsteps: [{{ id: z, finish: ok }}]\n---\nBody.\n");
        folder.file(&format!("{name}/PROCESS.md"), &source);
        folder.file(&format!("{name}/bindings.yaml"), bindings);
        ok(&["process", "apply", folder.0.join(name).to_str().unwrap()]);
    };
    let shows = async |process: &str, text: &str| {
        for _ in 0..300 {
            if ok(&["webhooks", "show", process]).contains(text) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("{text} is not in {}", ok(&["webhooks", "show", process]));
    };
    let url = dev["mcp"][0].as_str().unwrap().replace("/mcp", "/hooks/demo/q/new");
    let outbound = format!("outbound: {{ next: {{ url: '{url}', secret: s, when: [run_ended] }} }}");
    apply("p", &format!("{outbound}\naccess: {{ owners: [fin@example.com] }}"));
    tool(dev, token(dev, "agent-1"), "start_run", json!({ "process": "p", "inputs": {}, "requestId": "1" })).await;
    shows("p", "404 Not Found: No such webhook").await;

    apply("q", "inbound: { new: { secret: s } }");
    assert!(command("mira@example.com", &["webhooks", "retry", "p", "next"]).2.contains("forbidden"));
    assert!(command("fin@example.com", &["webhooks", "show", "q"]).2.contains("forbidden"));
    assert_eq!(command("fin@example.com", &["webhooks", "retry", "p", "next"]).0, 0);
    shows("p", "1 sent, 0 waiting, 0 dropped").await;
    shows("q", "accepted").await;

    assert_eq!(http("POST", &url, token(dev, "ops@example.com"), "{}").await.0, 401);
    assert_eq!(http("POST", &url, "none", &" ".repeat((1 << 20) + 1)).await.0, 413);
    shows("q", "webhook-signature is missing").await;
}
