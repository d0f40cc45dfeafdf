//! Servers of issuers that fail, hang or mislead, and tokens that try to choose their own key.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::{claims, config, jwk, raw, sign};
use crate::auth::TokenFault;
use crate::auth::{AuthError, Authenticator};

/// Answers each connection with `answer`, which gets the number of the request. Returns the URL.
async fn start<A: Future<Output = ()> + Send>(
    answer: impl Fn(TcpStream, usize) -> A + Send + Sync + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/jwks", listener.local_addr().unwrap());
    tokio::spawn(async move {
        for number in 0..usize::MAX {
            let mut stream = listener.accept().await.unwrap().0;
            let _ = stream.read(&mut [0; 8192]).await.unwrap();
            answer(stream, number).await;
        }
    });
    url
}

async fn send(mut stream: TcpStream, head: &str, body: &str) {
    let response = format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len());
    drop(stream.write_all(response.as_bytes()).await);
}

fn server(url: &str) -> Authenticator {
    Authenticator::new(&config(&json!({ "jwks": null, "jwks_url": url }))).unwrap()
}

fn keys() -> String {
    json!({ "keys": [jwk(1, "k1")] }).to_string()
}

#[tokio::test]
async fn useless_answers_make_the_issuer_unavailable() {
    let good = start(async |stream, _| send(stream, "200 OK", &keys()).await).await;
    server(&good).authenticate(&sign(&claims(), 1, Some("k1"))).await.unwrap();
    let redirected = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&redirected);
    let other = start(move |stream, _| {
        count.fetch_add(1, Ordering::SeqCst);
        async move { send(stream, "200 OK", &keys()).await }
    })
    .await;
    let redirect = start(move |stream, _| {
        let head = format!("302 Found\r\nlocation: {other}");
        async move { send(stream, &head, "").await }
    })
    .await;
    let endless = start(async |mut stream, _| {
        let head = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
        let chunk = format!("10000\r\n{}\r\n", " ".repeat(1 << 16));
        let mut sent = stream.write_all(head.as_bytes()).await;
        while sent.is_ok() {
            sent = stream.write_all(chunk.as_bytes()).await;
        }
    })
    .await;
    let closed = start(async |stream, _| drop(stream)).await;
    let text = start(async |stream, _| send(stream, "200 OK", "<html>").await).await;
    let nested = start(async |stream, _| send(stream, "200 OK", &"[".repeat(500_000)).await).await;
    let useless =
        start(async |stream, _| send(stream, "200 OK", r#"{"keys":[{"kty":"oct","k":"AAAA","kid":"k1"}]}"#).await)
            .await;
    for (what, url) in [
        ("a redirect", redirect),
        ("an endless answer", endless),
        ("no answer", closed),
        ("not JSON", text),
        ("deeply nested JSON", nested),
        ("no usable key", useless),
    ] {
        let started = Instant::now();
        let outcome = server(&url).authenticate(&sign(&claims(), 1, Some("k1"))).await;
        assert_eq!(outcome, Err(AuthError::Unavailable), "{what}");
        assert!(started.elapsed() < Duration::from_secs(4), "{what}");
    }
    assert_eq!(redirected.load(Ordering::SeqCst), 0, "the redirect was followed");
}

/// One slow answer delays the first callers, and nobody else.
#[tokio::test]
async fn a_slow_issuer_delays_callers_for_a_limited_time() {
    let slow = start(async |mut stream, _| {
        // Never silent, so that only a limit for the whole answer helps.
        for byte in "HTTP/1.1 200 OK\r\ncontent-length: 1000\r\n\r\n".bytes().chain(std::iter::repeat(b' ')) {
            if stream.write_all(&[byte]).await.is_err() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
    let (server, started) = (server(&slow), Instant::now());
    let token = sign(&claims(), 1, Some("k1"));
    let outcomes = futures_util::future::join_all((0..50).map(|_| server.authenticate(&token))).await;
    assert!(outcomes.iter().all(|outcome| *outcome == Err(AuthError::Unavailable)), "{outcomes:?}");
    assert!(started.elapsed() < Duration::from_secs(8), "{:?}", started.elapsed());
    let again = Instant::now();
    assert_eq!(server.authenticate(&token).await, Err(AuthError::Unavailable));
    assert!(again.elapsed() < Duration::from_secs(1), "no second attempt within the minimum interval");
}

#[tokio::test]
async fn an_issuer_that_was_down_at_start_is_asked_again() {
    let url = start(async |stream, number| match number {
        0 => send(stream, "503 Service Unavailable", "").await,
        // All keys have vanished. That is more likely a fault than a withdrawal of all keys.
        2 => send(stream, "200 OK", r#"{"keys":[]}"#).await,
        _ => send(stream, "200 OK", &keys()).await,
    })
    .await;
    let server = server(&url);
    let authenticate = async |sub: &str| {
        server.authenticate(&sign(&super::claims_with(&json!({ "sub": sub })), 1, Some("k1"))).await.map(drop)
    };
    assert_eq!(authenticate("a").await, Err(AuthError::Unavailable));
    super::keys::advance(Duration::from_secs(11)).await;
    assert_eq!(authenticate("b").await, Ok(()));
    super::keys::advance(Duration::from_mins(11)).await;
    assert_eq!(authenticate("c").await, Ok(()));
}

#[tokio::test]
async fn a_token_cannot_choose_its_key() {
    let requests = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&requests);
    let own_keys = start(move |stream, _| {
        count.fetch_add(1, Ordering::SeqCst);
        async move { send(stream, "200 OK", &json!({ "keys": [jwk(2, "k1")] }).to_string()).await }
    })
    .await;
    let elliptic = json!({ "kty": "EC", "crv": "P-256", "kid": "ec", "x": "MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4",
                           "y": "4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM" });
    let server = Authenticator::new(&config(&json!({ "jwks": { "keys": [jwk(1, "k1"), elliptic] } }))).unwrap();
    let signed = sign(&claims(), 2, Some("k1"));
    let signature = signed.rsplit('.').next().unwrap();
    let with_header = |header: Value, signature: &str| raw(&header, &claims(), signature);
    let zeros = URL_SAFE_NO_PAD.encode([0; 64]);
    for (what, token, reason) in [
        (
            "own key URL",
            with_header(json!({ "alg": "EdDSA", "kid": "k1", "jku": own_keys }), signature),
            TokenFault::BadSignature,
        ),
        (
            "own certificate URL",
            with_header(json!({ "alg": "EdDSA", "kid": "k1", "x5u": own_keys }), signature),
            TokenFault::BadSignature,
        ),
        ("key id as URL", with_header(json!({ "alg": "EdDSA", "kid": own_keys }), signature), TokenFault::UnknownKey),
        ("a signature of zeros", with_header(json!({ "alg": "ES256", "kid": "ec" }), &zeros), TokenFault::BadSignature),
        ("an empty signature", with_header(json!({ "alg": "ES256", "kid": "ec" }), ""), TokenFault::BadSignature),
        ("no algorithm", with_header(json!({ "kid": "k1" }), ""), TokenFault::Malformed),
        ("key id as a number", with_header(json!({ "alg": "EdDSA", "kid": 1 }), signature), TokenFault::Malformed),
    ] {
        assert_eq!(server.authenticate(&token).await, Err(AuthError::Invalid(reason)), "{what}");
    }
    assert_eq!(requests.load(Ordering::SeqCst), 0);
}
