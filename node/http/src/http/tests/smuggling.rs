//! Requests that a proxy and this server could read differently, and names that could lead elsewhere.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::*;

/// A request that an attacker hides in the body of another one.
const HIDDEN: &str = "GET /hidden HTTP/1.1\r\nhost: localhost\r\n\r\n";

impl Server {
    /// Sends these bytes. Returns all answers, and whether the server has closed the connection.
    async fn exchange(&self, bytes: &str) -> (String, bool) {
        let mut stream = TcpStream::connect(self.base.strip_prefix("http://").unwrap()).await.unwrap();
        stream.write_all(bytes.as_bytes()).await.unwrap();
        let mut answers = Vec::new();
        let is_closed = timeout(Duration::from_secs(1), stream.read_to_end(&mut answers)).await.is_ok();
        (String::from_utf8(answers).unwrap(), is_closed)
    }
}

#[tokio::test]
async fn a_body_does_not_become_a_request() {
    let server = Server::start().await;
    let (answers, _) = server.exchange(&format!("GET / HTTP/1.1\r\nhost: localhost\r\n\r\n{HIDDEN}")).await;
    assert_eq!(answers.matches("HTTP/1.1 ").count(), 2, "two honest requests: {answers}");
    for (what, headers) in [
        ("two lengths", "content-length: 5\r\ncontent-length: 6"),
        ("two lengths in one header", "content-length: 5, 6"),
        ("a length with a sign", "content-length: +5"),
        ("a length, then chunks", "content-length: 5\r\ntransfer-encoding: chunked"),
        ("chunks, then a length", "transfer-encoding: chunked\r\ncontent-length: 5"),
        ("chunks inside another encoding", "transfer-encoding: chunked, identity"),
        ("two encodings", "transfer-encoding: chunked\r\ntransfer-encoding: identity"),
        ("a space before the colon", "transfer-encoding : chunked"),
        ("a continued line", "x: a\r\n transfer-encoding: chunked\r\ncontent-length : 5"),
        ("a control character", "transfer-encoding: \u{b}chunked"),
    ] {
        let request = format!("POST / HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n\r\n0\r\n\r\n{HIDDEN}");
        let (answers, is_closed) = server.exchange(&request).await;
        assert!(is_closed && answers.matches("HTTP/1.1 ").count() == 1, "{what}: {answers}");
    }
}

#[tokio::test]
async fn a_request_with_two_hosts_needs_permission_for_both() {
    let server = Server::start().await;
    let metadata = "/.well-known/oauth-protected-resource";
    for (target, hosts, status) in [
        (metadata.to_owned(), "host: localhost", "200"),
        (metadata.to_owned(), "host: localhost\r\nhost: evil.example.com", "403"),
        (metadata.to_owned(), "host: evil.example.com\r\nhost: localhost", "403"),
        (format!("http://evil.example.com{metadata}"), "host: localhost", "403"),
        (format!("http://localhost{metadata}"), "host: evil.example.com", "403"),
        (format!("http://localhost{metadata}"), "host: localhost", "200"),
        (metadata.to_owned(), "x: y", "403"),
    ] {
        let request = format!("GET {target} HTTP/1.1\r\n{hosts}\r\nconnection: close\r\n\r\n");
        let (answer, _) = server.exchange(&request).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{target} {hosts}: {answer}");
    }
}

#[tokio::test]
async fn forwarded_names_change_no_address() {
    let server = Server::start().await;
    let request = || server.request(Method::GET, "/.well-known/oauth-protected-resource");
    let honest = request().send().await.unwrap().text().await.unwrap();
    let forged = request()
        .header("x-forwarded-host", "evil.example.com")
        .header("x-forwarded-proto", "javascript")
        .header("x-forwarded-prefix", "//evil.example.com")
        .header("forwarded", "host=evil.example.com;proto=http")
        .header("x-original-url", "/files/f_1?s=1")
        .send();
    assert_eq!(forged.await.unwrap().text().await.unwrap(), honest);
}

#[tokio::test]
async fn paths_lead_nowhere_else() {
    let server = Server::start().await;
    for path in [
        "/files/../metrics",
        "/files/..%2f..%2fetc%2fpasswd",
        "/files/%2e%2e/%2e%2e/etc/passwd",
        "/files/f_1%00?s=1",
        "/files//f_1?s=1",
        "/files/f_1/../f_1?s=1",
        "//evil.example.com/%2f..",
        "/files/f_1%0d%0aset-cookie:%20a=b?s=1",
    ] {
        let (answer, _) =
            server.exchange(&format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")).await;
        assert!(answer.starts_with("HTTP/1.1 404") && !answer.contains("set-cookie"), "{path}: {answer}");
    }
}
