//! Services on loopback that work or refuse. They end with the test's runtime.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::Request;
use axum::http::header::HOST;
use axum::http::{Method, StatusCode, Uri};
use axum::response::Response;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

/// What a service has received.
#[derive(Clone, Default)]
pub struct Received(Arc<Mutex<Vec<String>>>);

impl Received {
    pub fn push(&self, text: String) {
        self.0.lock().unwrap().push(text);
    }

    pub fn count(&self, part: &str) -> usize {
        self.0.lock().unwrap().iter().filter(|text| text.contains(part)).count()
    }
}

/// Nothing answers until somebody accepts its connections.
pub async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// `routes` gets the URL, which is also returned.
pub async fn http(routes: impl FnOnce(String) -> Router) -> String {
    let (listener, address) = listen().await;
    let url = format!("http://{address}");
    let service = routes(url.clone());
    tokio::spawn(async move { axum::serve(listener, service).await.unwrap() });
    url
}

/// The part of S3 that a probe needs. It lists and deletes nothing, and has this status for a missing object.
pub async fn bucket(missing: StatusCode) -> String {
    let objects = Arc::new(Mutex::new(BTreeMap::<String, String>::new()));
    let answer = move |method: Method, uri: Uri, body: String| {
        let (mut objects, key) = (objects.lock().unwrap(), uri.path().to_owned());
        let (status, body) = match (method, objects.get(&key).cloned()) {
            (Method::POST, _) => {
                (StatusCode::OK, "<DeleteResult><Deleted><Key>any</Key></Deleted></DeleteResult>".into())
            }
            (Method::GET, _) if uri.query().is_some() => (StatusCode::OK, "<ListBucketResult/>".into()),
            (Method::PUT, Some(_)) => (StatusCode::PRECONDITION_FAILED, String::new()),
            (Method::PUT, None) => (StatusCode::OK, objects.insert(key, body).unwrap_or_default()),
            (_, Some(content)) => (StatusCode::OK, content),
            (_, None) => (missing, String::new()),
        };
        std::future::ready((status, [("etag", "\"1\""), ("last-modified", "Mon, 04 Jan 2027 08:00:00 GMT")], body))
    };
    http(|_| Router::new().fallback(answer)).await
}

/// A mail server that gives this answer to a login.
pub async fn smtp(login: &'static str) -> (String, Received) {
    let ((listener, address), received) = (listen().await, Received::default());
    let log = received.clone();
    tokio::spawn(async move {
        loop {
            let (reader, mut writer) = listener.accept().await.unwrap().0.into_split();
            let (mut lines, mut in_message) = (BufReader::new(reader).lines(), false);
            let _ = writer.write_all(b"220 ready\r\n").await;
            while let Ok(Some(line)) = lines.next_line().await {
                log.push(line.clone());
                let command = line.split(' ').next().unwrap();
                let answer = match command {
                    _ if in_message && line != "." => continue,
                    "EHLO" => "250-hello\r\n250 AUTH PLAIN",
                    "AUTH" => login,
                    "DATA" => "354 go on",
                    "QUIT" => "221 bye",
                    _ => "250 ok",
                };
                in_message = command == "DATA";
                let _ = writer.write_all(format!("{answer}\r\n").as_bytes()).await;
            }
        }
    });
    (format!("smtp://{address}"), received)
}

/// How a reverse proxy is set up.
#[derive(Clone, Copy)]
pub struct Proxy {
    pub body_bytes_max: usize,
    /// Replaces the client's `Host`.
    pub host: Option<&'static str>,
    /// A header that it does not pass.
    pub drops: &'static str,
}

impl Proxy {
    /// Reads the whole request before it answers or passes it on.
    pub async fn forward(self, server: String, request: Request) -> Response {
        let (mut head, body) = request.into_parts();
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        if body.len() > self.body_bytes_max {
            let page = "<html><title>Request Entity Too Large</title></html>";
            return Response::builder().status(413).body(page.into()).unwrap();
        }
        head.headers.remove(self.drops);
        if let Some(host) = self.host {
            head.headers.insert(HOST, host.parse().unwrap());
        }
        quorate::http::client::install_tls();
        let client = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none()).build().unwrap();
        let request = client.request(head.method, format!("{server}{}", head.uri)).headers(head.headers).body(body);
        let Ok(answer) = request.send().await else {
            return Response::builder().status(502).body("".into()).unwrap();
        };
        let mut response = Response::builder().status(answer.status());
        *response.headers_mut().unwrap() = answer.headers().clone();
        response.body(answer.bytes().await.unwrap_or_default().into()).unwrap()
    }
}
