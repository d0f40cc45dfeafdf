//! Time limits, disconnects, and stopping the server.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;

pub(super) const SLOW: &str =
    r#"{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"slow","arguments":{}}}"#;

impl Server {
    /// Waits until the slow call has reached its tool.
    async fn started(&self) {
        tokio::time::timeout(Duration::from_secs(5), self.tools.started.notified()).await.expect("the call starts");
    }
}

#[tokio::test]
async fn a_call_over_its_time_limit_is_answered_and_continues() {
    let server = Server::start().await;
    let (status, body) = server.send("2025-11-25", SLOW.replace("slow", "late")).await;
    let body = format!("{body:?}");
    assert!(status == 200 && body.contains("retry") && body.contains("it took longer than 0 s"), "{body}");
    server.tools.proceed.notify_one();
    tokio::time::timeout(Duration::from_secs(5), async {
        while server.tools.finished.load(Ordering::SeqCst) < 1 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await
    .expect("the call finishes");
}

#[tokio::test]
async fn a_call_finishes_after_its_client_disconnects() {
    let mut server = Server::start().await;
    let call = tokio::spawn(server.post("2025-11-25", SLOW).send());
    server.started().await;
    call.abort();
    call.await.unwrap_err();
    // The server may not have noticed yet. Either way the call continues, and the server waits for it when it stops.
    server.stop.take().unwrap().send(()).unwrap();
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!((server.tools.finished.load(Ordering::SeqCst), server.ended.is_finished()), (0, false));
    server.tools.proceed.notify_one();
    tokio::time::timeout(Duration::from_secs(5), server.ended).await.expect("stopped").unwrap();
    assert_eq!(server.tools.finished.load(Ordering::SeqCst), 1, "the call finished");
}

#[tokio::test]
async fn a_stopping_server_finishes_requests_and_accepts_no_connections() {
    let mut server = Server::start().await;
    let call = tokio::spawn(server.post("2025-11-25", SLOW).send());
    server.started().await;
    server.stop.take().unwrap().send(()).unwrap();
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(!server.ended.is_finished());
    let fresh = reqwest::Client::new().get(format!("{}/nothing", server.base)).send().await;
    assert!(fresh.is_err(), "no new connection");
    server.tools.proceed.notify_one();
    assert_eq!(call.await.unwrap().unwrap().status(), 200);
    tokio::time::timeout(Duration::from_secs(5), server.ended).await.expect("stopped").unwrap();
}

/// A client may be sending a request on an idle connection when the server stops.
#[tokio::test]
async fn an_idle_connection_can_send_a_last_request_to_a_stopping_server() {
    let mut server = Server::start().await;
    let address = server.base.trim_start_matches("http://").to_owned();
    let mut connection = tokio::net::TcpStream::connect(address).await.unwrap();
    let request = b"GET /nothing HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n";
    let mut response = vec![0; 4096];
    connection.write_all(request).await.unwrap();
    let size = connection.read(&mut response).await.unwrap();
    assert!(!String::from_utf8_lossy(&response[..size]).contains("connection: close"));

    server.stop.take().unwrap().send(()).unwrap();
    tokio::time::sleep(Duration::from_millis(200)).await;
    connection.write_all(request).await.unwrap();
    let mut last = String::new();
    connection.read_to_string(&mut last).await.unwrap();
    assert!(last.starts_with("HTTP/1.1 404") && last.contains("connection: close"), "{last}");
    tokio::time::timeout(Duration::from_secs(5), server.ended).await.expect("stopped").unwrap();
}

#[tokio::test]
async fn stopping_has_a_time_limit() {
    let mut server = Server::start_with(ConnectionLimits {
        stop_timeout: Duration::from_millis(200),
        ..ConnectionLimits::default()
    })
    .await;
    let call = tokio::spawn(server.post("2025-11-25", SLOW).send());
    server.started().await;
    server.stop.take().unwrap().send(()).unwrap();
    tokio::time::timeout(Duration::from_secs(5), server.ended).await.expect("stopped").unwrap();
    call.abort();
}

#[tokio::test]
async fn accepted_sockets_have_nodelay() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let _client = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (stream, _) = crate::http::serve::accept(&listener).await.unwrap();
    assert!(stream.nodelay().unwrap());
}

#[tokio::test]
async fn a_load_balancer_learns_that_a_node_is_not_ready_but_not_why() {
    let readiness: crate::http::health::Readiness = Arc::new(|| {
        let mut problems = quorate_raft::raft::Problems::default();
        problems.blocking.push("this node is stopping".to_owned());
        Box::pin(async move { problems })
    });
    let request = axum::extract::Request::get("/readyz").body(axum::body::Body::empty()).unwrap();
    let response = tower::ServiceExt::oneshot(crate::http::health::public_health(readiness), request).await.unwrap();
    assert_eq!(response.status().as_u16(), 503);
    assert_eq!(axum::body::to_bytes(response.into_body(), 1 << 20).await.unwrap(), "not ready\n");
}

#[tokio::test]
async fn health_and_metrics() {
    let metrics = Arc::new(Metrics::default());
    let problems = Arc::new(std::sync::Mutex::new(quorate_raft::raft::Problems::default()));
    let reported = Arc::clone(&problems);
    let readiness: crate::http::health::Readiness = Arc::new(move || {
        let problems = reported.lock().unwrap().clone();
        Box::pin(async move { problems })
    });
    let router = crate::http::health::health(Arc::clone(&metrics), readiness);
    let get = async |path: &str| {
        let request = axum::extract::Request::get(path).body(axum::body::Body::empty()).unwrap();
        let response = tower::ServiceExt::oneshot(router.clone(), request).await.unwrap();
        let status = response.status().as_u16();
        let body = axum::body::to_bytes(response.into_body(), 1 << 20).await.unwrap();
        (status, String::from_utf8(body.to_vec()).unwrap())
    };
    assert_eq!(get("/livez").await, (200, "alive\n".to_owned()));
    assert_eq!(get("/readyz").await, (200, "ready\n".to_owned()));
    problems.lock().unwrap().warnings.push("shard 3 has no leader".to_owned());
    assert_eq!(get("/readyz").await, (200, "ready\nshard 3 has no leader\n".to_owned()));
    problems.lock().unwrap().blocking.push("this node is stopping".to_owned());
    assert_eq!(get("/readyz").await, (503, "this node is stopping\nshard 3 has no leader\n".to_owned()));
    let (status, text) = get("/metrics").await;
    assert!(
        status == 200 && text.contains("# TYPE quorate_http_connections gauge") && text.ends_with("# EOF\n"),
        "{text}"
    );
}
