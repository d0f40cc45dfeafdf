//! The keys that sign claim tokens and the URLs of files.

use super::remove::command_of;
use super::*;

const PROCESS: &str =
    "---\nname: ask\ndescription: d\nsteps:\n  - { id: a, agent: Answer. }\n  - { id: z, finish: ok }\n---\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_of_a_withdrawn_key_are_refused_on_all_nodes() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    cluster.admin(0, "POST", "/drafts", PROCESS).await;
    cluster.admin(0, "POST", "/processes/ask/publish", r#"{"roles":{}}"#).await;
    let mut tokens = Vec::new();
    for request in ["one", "two", "three"] {
        let start = json!({ "process": "ask", "inputs": {}, "requestId": request });
        let run = cluster.tool(0, "start_run", start).await["data"]["run"]["id"].clone();
        let claim = json!({ "runId": run, "stepId": "a", "requestId": format!("claim-{request}") });
        tokens.push(cluster.tool(0, "claim", claim).await["data"]["token"].clone());
    }
    let submit = async |index, token: &serde_json::Value, request: &str| {
        let work = json!({ "token": token, "output": {}, "summary": "Done.", "requestId": request });
        cluster.tool(index, "submit", work).await
    };
    let keys = |arguments: &[&str]| {
        let (status, text) = command_of(&cluster, 0, "keys", arguments);
        assert_eq!(status, 0, "{text}");
        text
    };
    // Several nodes of a new cluster can each add a first key.
    let last_old = cluster.admin(0, "GET", "/keys", "").await["keys"].as_array().unwrap().len();
    let new = last_old + 1;
    let rotated = keys(&["rotate"]);
    assert!(rotated.contains(&format!("Key {new} signs from now on")), "{rotated}");
    let answer = submit(1, &tokens[0], "submit-one").await;
    assert_eq!(answer["ok"], true, "the old key still verifies: {answer}");
    let (status, text) = command_of(&cluster, 0, "keys", &["withdraw", &new.to_string()]);
    assert!(status == 1 && text.contains("signs new tokens"), "{text}");

    for old in 1..=last_old {
        keys(&["withdraw", &old.to_string()]);
    }
    let list = keys(&["list"]);
    assert!(list.contains("1      withdrawn by ") && list.contains(&format!("{new}      signs new tokens")), "{list}");
    tokio::time::sleep(Duration::from_secs(1)).await;
    for index in 0..3 {
        let answer = submit(index, &tokens[1], &format!("submit-two-{index}")).await;
        let issue = answer["error"]["issues"][0].as_str().unwrap_or_default();
        assert!(issue.contains("its key was withdrawn by an operator"), "{answer}");
    }
    let record = cluster.admin(0, "GET", &format!("/record?limit={new}"), "").await;
    let changes: Vec<_> = record["items"].as_array().unwrap().iter().map(|i| (&i["what"], &i["key"])).collect();
    let (added, withdrawn) = (json!("key_added"), json!("key_withdrawn"));
    assert_eq!(changes[last_old - 1..], [(&withdrawn, &json!(1)), (&added, &json!(new))], "{record}");
}
