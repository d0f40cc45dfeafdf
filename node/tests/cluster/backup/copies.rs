//! A cluster that is restored beside its original harms nobody.

use futures_util::TryStreamExt as _;
use object_store::ObjectStore as _;
use quorate_adapters::object_storage::open;

use super::super::scrub::{PROCESS, run_with_file};
use super::super::support::binary::{call_tool, http};
use super::held::Receiver;
use super::*;

/// The node that is restored beside the three of production.
const COPY: usize = 3;

async fn names_in(url: &str) -> Vec<String> {
    let files: Vec<_> = open(url).unwrap().list(None).try_collect().await.unwrap();
    let mut names: Vec<_> = files.iter().map(|file| file.location.to_string()).collect();
    // A release that is refused leaves its challenge and the answer.
    names.retain(|name| !name.starts_with(".quorate-owner-"));
    names.sort();
    names
}

/// Restores, erases a run with a file, and ends another one. Returns the latter.
async fn use_copy(cluster: &mut Cluster, options: &[&str], erased: &str) -> String {
    cluster.command(&[&["restore"], options].concat(), COPY).unwrap();
    cluster.start_and_wait(COPY).await;
    cluster.operate(COPY, &format!("audit export {erased}")).unwrap();
    cluster.operate(COPY, &format!("runs erase {erased} --reason r --yes")).unwrap();
    let upload = json!({ "fileName": "f", "contentType": "text/plain", "contentBase64": "AAAA", "requestId": "new" });
    assert_eq!(cluster.tool(COPY, "upload", upload).await["ok"], true);
    let run = cluster.start_run(COPY, "only in the copy").await;
    cluster.operate(COPY, &format!("runs cancel {run} --reason r --yes")).unwrap();
    run
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_changes_nothing_for_a_loaded_production_cluster() {
    let mut cluster = Cluster::with_initial_nodes(4, 3);
    cluster.set_backup(1);
    let backup = stores::url(&cluster.folder);
    let (uploads, archive) = (format!("{backup}-uploads"), format!("{backup}-archive"));
    for index in 0..4 {
        cluster.set(index, "backup.url", &json!(backup));
        cluster.set(index, "upload_store", &json!(uploads));
        cluster.set(index, "retention.archive", &json!(archive));
    }
    cluster.set(COPY, "cluster", &json!(null));
    cluster.set(COPY, "operated_by", &json!("demo"));
    let receiver = Receiver::start(&cluster).await;
    cluster.start_first(3).await;
    cluster.admin(0, "PUT", "/processes/wait/bindings", &json!({ "outbound": receiver.binding() }).to_string()).await;
    cluster.apply(0, PROCESS, &json!({})).await;
    let with_file = run_with_file(&cluster, "text", "file", "AAAA").await;
    let start = json!({ "process": "note", "inputs": { "text": "t" }, "requestId": "open" });
    let open_run = cluster.tool(0, "start_run", start).await["data"]["run"]["id"].clone();
    cluster.back_up_now(0);
    cluster.wait_until_owner(0).await;
    wait_for(async || names_in(&uploads).await.len() + names_in(&archive).await.len(), |files| *files == 5).await;
    let (id, stored) = (cluster.backup_id(0).await, names_in(&uploads).await);
    let agent = Client::new(quorate_load::client::http(0).unwrap(), vec![cluster.mcp_url(1)], 0, &cluster.tokens.agent);
    let answered = Arc::new(Mutex::new(Vec::new()));
    let load = tokio::spawn(start_runs(0, agent, Arc::clone(&answered)));

    use_copy(&mut cluster, &["--copy"], &with_file).await;
    cluster.operate(COPY, "retention resume --yes").unwrap();
    let has_dropped = |status: &Value| status["outbound"][0]["dropped"] == 1;
    wait_for(async || cluster.admin(COPY, "GET", "/processes/wait/webhooks", "").await, has_dropped).await;
    assert!(cluster.operate(COPY, "backup now").unwrap_err().contains("is a copy"));
    let claim = json!({ "runId": open_run, "stepId": "a", "requestId": "claim" });
    let token = cluster.tool(COPY, "claim", claim.clone()).await["data"]["token"].clone();
    assert_eq!(cluster.tool(0, "claim", claim).await["ok"], true);
    let renewed =
        call_tool(&cluster.mcp_url(0), &cluster.tokens.agent, "renew", json!({ "token": token, "requestId": "r" }))
            .await;
    assert_eq!(renewed["error"]["code"], "invalid", "{renewed}");
    let keys =
        async |index| http("GET", &cluster.mcp_url(index).replace("/mcp", "/receipts/jwks.json"), "", "").await.1;
    assert_ne!(keys(0).await["keys"][0]["x"], keys(COPY).await["keys"][0]["x"]);
    assert_eq!(quorate_service::backup::clusters(&*open(&backup).unwrap()).await.unwrap(), std::slice::from_ref(&id));

    // Somebody forgets the option.
    cluster.kill(COPY);
    cluster.delete_data(COPY);
    use_copy(&mut cluster, &[], &with_file).await;
    let error = cluster.operate(COPY, "retention resume --yes").unwrap_err();
    assert!(error.contains(&format!("cluster {id} still writes there")) && error.contains("--copy"), "{error}");
    assert_eq!(receiver.runs(), [""; 0]);

    cluster.kill(COPY);
    cluster.delete_data(COPY);
    // The held cluster has left a backup with its erasure.
    let options = ["--cluster", &id, "--copy", "--without-protections", "--send-to", &receiver.url];
    let reported = use_copy(&mut cluster, &options, &with_file).await;
    cluster.operate(COPY, "cluster release --yes").unwrap();
    receiver.wait_for(1).await;
    assert_eq!(receiver.runs(), [reported]);

    load.abort();
    assert!(load.await.unwrap_err().is_cancelled());
    assert_eq!((names_in(&uploads).await, names_in(&archive).await.len()), (stored, 2));
    cluster.wait_until_owner(0).await;
    cluster.operate(0, &format!("audit export {with_file}")).unwrap();
    let last = answered.lock().unwrap().pop().unwrap();
    cluster.assert_has_run(0, &last.run).await;
    assert!(cluster.command(&["backup", "drill"], 0).unwrap().contains(&id));
}
