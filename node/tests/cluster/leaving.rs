//! Pods of a `StatefulSet` that becomes smaller leave the cluster by themselves.

use std::sync::Arc;

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use super::*;

/// Answers like the Kubernetes API, with the number of replicas in `folder/replicas`.
async fn serve_kubernetes_api(cluster: &mut Cluster) -> tokio::task::JoinHandle<()> {
    let certified = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let account = |name: &str, text: &str| cluster.folder.file(&format!("account/{name}"), text);
    account("ca.crt", &certified.cert.pem());
    account("namespace", "demo");
    let dir = account("token", "the-token\n").parent().unwrap().to_owned();
    let key = PrivateKeyDer::try_from(certified.signing_key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(quorate::http::client::tls_provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth();
    let config = config.with_single_cert(vec![certified.cert.der().clone()], key).unwrap();
    let (acceptor, listener) = (TlsAcceptor::from(Arc::new(config)), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let port = listener.local_addr().unwrap().port().to_string();
    let variable = |name: &str, value: &str| (format!("KUBERNETES_SERVICE_{name}"), value.to_owned());
    cluster.environment = vec![variable("HOST", "127.0.0.1"), variable("PORT", &port)];
    for index in 0..cluster.size() {
        cluster.set(index, "cluster.stateful_set", &json!("quorate"));
        cluster.set(index, "cluster.service_account_dir", &json!(dir));
    }
    let replicas = cluster.folder.0.join("replicas");
    tokio::spawn(async move {
        loop {
            let Ok(mut stream) = acceptor.accept(listener.accept().await.unwrap().0).await else { continue };
            let mut request = Vec::new();
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await.unwrap());
            }
            let request = String::from_utf8(request).unwrap().to_lowercase();
            let known = request.starts_with("get /apis/apps/v1/namespaces/demo/statefulsets/quorate http/1.1")
                && request.contains("authorization: bearer the-token\r\n");
            let status = if known { "200 OK" } else { "403 Forbidden" };
            let replicas: Value = serde_json::from_str(&std::fs::read_to_string(&replicas).unwrap()).unwrap();
            let body = json!({ "metadata": { "name": "quorate" }, "spec": { "replicas": replicas } }).to_string();
            let head = format!("HTTP/1.1 {status}\r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
            stream.write_all(format!("{head}\r\nconnection: close\r\n\r\n{body}").as_bytes()).await.unwrap();
            drop(stream.shutdown().await);
        }
    })
}

impl Cluster {
    fn scale(&self, replicas: usize) {
        self.folder.file("replicas", &replicas.to_string());
    }

    /// Stops a node with SIGTERM. Returns its log.
    fn stop_in_background(&mut self, index: usize) -> tokio::task::JoinHandle<String> {
        let mut node = self.take(index);
        node.signal(Signal::TERM);
        tokio::task::spawn_blocking(move || {
            assert_eq!(node.wait_for_exit(), Some(0), "{}", node.log());
            node.log()
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_leave_when_their_set_becomes_smaller_and_join_again() {
    let mut cluster = Cluster::with_initial_nodes(5, 3);
    cluster.share_secret();
    let api = serve_kubernetes_api(&mut cluster).await;
    for index in 0..5 {
        cluster.set(index, "cluster.rejoin", &json!(true));
    }
    cluster.start_first(5).await;
    cluster.wait_until_settled(0, &[1, 2, 3, 4, 5]).await;

    cluster.scale(3);
    let mut leaving = vec![cluster.stop_in_background(3), cluster.stop_in_background(4)];
    let mut runs = Vec::new();
    while let Some(stopped) = leaving.pop() {
        while !stopped.is_finished() {
            runs.push(cluster.start_run(runs.len() % 3, &format!("run-{}", runs.len())).await);
        }
        let log = stopped.await.unwrap();
        assert!(log.contains("other nodes have all replicas of this one"), "{log}");
    }
    cluster.wait_until_settled(0, &[1, 2, 3]).await;
    for (index, run) in runs.iter().enumerate() {
        cluster.assert_has_run(index % 3, run).await;
    }

    // With two nodes, a shard could not have three replicas. So the third only stops, and comes back.
    cluster.scale(2);
    let log = cluster.stop_in_background(2).await.unwrap();
    assert!(log.contains("2 nodes would be left, but each shard needs 3 replicas"), "{log}");
    cluster.start(2);
    cluster.wait_until_ready(2).await;

    // The set grows again: the pods come back with their old volumes.
    cluster.scale(5);
    for index in [3, 4] {
        cluster.start(index);
    }
    for index in [3, 4] {
        cluster.wait_until_ready(index).await;
        cluster.assert_has_run(index, &runs[0]).await;
    }
    cluster.wait_until_settled(0, &[1, 2, 3, 6, 7]).await;

    // A set that is scaled to 0 keeps all nodes, and so does one whose API does not answer.
    cluster.scale(0);
    let log = cluster.stop_in_background(4).await.unwrap();
    assert!(!log.contains("leaving the cluster for good") || log.matches("leaving the cluster for good").count() == 1);
    cluster.scale(3);
    api.abort();
    let log = cluster.stop_in_background(3).await.unwrap();
    assert!(log.contains("cannot ask the Kubernetes API"), "{log}");
    let status = cluster.status(0).await;
    assert_eq!(status["nodes"].as_array().unwrap().len(), 5, "{status}");
}
