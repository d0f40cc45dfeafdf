use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jsonwebtoken::Algorithm;
use serde_json::{Value, json};

use super::{claims, claims_with, config, jwk, now, sign};
use crate::auth::TokenFault;
use crate::auth::{AuthError, Authenticator};

#[test]
fn unusable_keys_are_ignored() {
    let set = |keys: Value| crate::auth::keys::KeySet::parse(&json!({ "keys": keys }));
    let mut encryption = jwk(1, "k");
    encryption["use"] = json!("enc");
    for (what, key) in [
        ("a shared secret", json!({ "kty": "oct", "k": "AAAA", "kid": "k" })),
        ("a short Ed25519 key", json!({ "kty": "OKP", "crv": "Ed25519", "x": "AAAA", "kid": "k" })),
        ("a short EC key", json!({ "kty": "EC", "crv": "P-256", "x": "AAAA", "y": "AAAA", "kid": "k" })),
        ("a short RSA key", json!({ "kty": "RSA", "n": "AQAB", "e": "AQAB", "kid": "k" })),
        ("a huge RSA key", json!({ "kty": "RSA", "n": "x".repeat(100_000), "e": "AQAB", "kid": "k" })),
        ("a key for encryption", encryption),
        ("an unknown kind", json!({ "kty": "XYZ", "kid": "k" })),
        ("no key", json!(1)),
    ] {
        assert!(set(json!([key])).is_err(), "{what}");
        assert!(set(json!([key, jwk(2, "good")])).unwrap().find(Some("good"), Algorithm::EdDSA).is_some(), "{what}");
    }
    let two = set(json!([jwk(1, "a"), jwk(2, "b")])).unwrap();
    assert!(two.find(None, Algorithm::EdDSA).is_none(), "without kid, two keys match");
    assert!(set(json!([])).is_err());

    let elliptic = json!({ "kty": "EC", "crv": "P-256", "kid": "k", "x": "MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4",
                           "y": "4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM" });
    let same_id = set(json!([elliptic, jwk(1, "k"), jwk(2, "k")])).unwrap();
    assert!(same_id.find(Some("k"), Algorithm::EdDSA).is_some() && same_id.find(Some("k"), Algorithm::ES256).is_some());
    assert!(same_id.find(Some("k"), Algorithm::RS256).is_none());
    let many: Vec<Value> = (0..1000).map(|number| jwk(1, &format!("k{number}"))).collect();
    let many = set(json!(many)).unwrap();
    assert!(many.find(Some("k99"), Algorithm::EdDSA).is_some() && many.find(Some("k100"), Algorithm::EdDSA).is_none());
}

/// A JWK set endpoint. A test can change its answer; `None` is an error 500.
pub(super) struct JwksEndpoint {
    url: String,
    pub(super) answer: Arc<Mutex<Option<Value>>>,
    requests: Arc<AtomicUsize>,
}

impl JwksEndpoint {
    pub(super) async fn start(keys: Value) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/jwks", listener.local_addr().unwrap());
        let answer = Arc::new(Mutex::new(Some(json!({ "keys": keys }))));
        let requests = Arc::new(AtomicUsize::new(0));
        let (set, count) = (Arc::clone(&answer), Arc::clone(&requests));
        let router = axum::Router::new().fallback(move || {
            count.fetch_add(1, Ordering::SeqCst);
            let set = set.lock().unwrap().clone();
            async move { set.map(axum::Json).ok_or(axum::http::StatusCode::INTERNAL_SERVER_ERROR) }
        });
        tokio::spawn(async move { axum::serve(listener, router).await });
        Self { url, answer, requests }
    }

    pub(super) fn authenticator(&self) -> Authenticator {
        Authenticator::new(&config(&json!({ "jwks": null, "jwks_url": self.url }))).unwrap()
    }

    pub(super) fn requests(&self) -> usize {
        self.requests.load(Ordering::SeqCst)
    }
}

/// Advances tokio's clock. It must not stay paused: a paused clock jumps to the next time-out while sockets wait.
pub(super) async fn advance(span: Duration) {
    tokio::time::pause();
    tokio::time::advance(span).await;
    tokio::time::resume();
}

#[tokio::test]
async fn new_keys_are_fetched_and_invented_key_ids_are_not() {
    let endpoint = JwksEndpoint::start(json!([jwk(1, "k1")])).await;
    let server = endpoint.authenticator();
    let token = |number: u8, kid: &str, sub: &str| sign(&claims_with(&json!({ "sub": sub })), number, Some(kid));
    server.authenticate(&token(1, "k1", "a")).await.unwrap();
    server.authenticate(&token(1, "k1", "b")).await.unwrap();
    assert_eq!(endpoint.requests(), 1, "fetched once, then cached");

    *endpoint.answer.lock().unwrap() = Some(json!({ "keys": [jwk(2, "k2")] }));
    for number in 0..20 {
        let refused = server.authenticate(&token(1, &format!("made-up-{number}"), "a")).await;
        assert_eq!(refused, Err(AuthError::Invalid(TokenFault::UnknownKey)));
    }
    assert_eq!(endpoint.requests(), 1, "no second fetch within the minimum interval");

    advance(Duration::from_secs(11)).await;
    server.authenticate(&token(2, "k2", "a")).await.expect("the new key");
    assert_eq!(endpoint.requests(), 2);
    assert_eq!(
        server.authenticate(&token(1, "k1", "c")).await,
        Err(AuthError::Invalid(TokenFault::UnknownKey)),
        "revoked"
    );
}

#[tokio::test]
async fn cached_keys_are_used_for_a_day_while_the_issuer_is_down() {
    let endpoint = JwksEndpoint::start(json!([jwk(1, "k1")])).await;
    let server = endpoint.authenticator();
    let token = |sub: &str| sign(&claims_with(&json!({ "sub": sub, "exp": now() + 7 * 86_400 })), 1, Some("k1"));
    server.authenticate(&token("a")).await.unwrap();
    *endpoint.answer.lock().unwrap() = None;
    advance(Duration::from_mins(11)).await;
    server.authenticate(&token("b")).await.expect("old keys while the issuer is down");
    assert_eq!(endpoint.requests(), 2, "one attempt to refresh");
    advance(Duration::from_hours(25)).await;
    assert_eq!(server.authenticate(&token("c")).await, Err(AuthError::Unavailable));
}

#[tokio::test]
async fn without_keys_the_issuer_is_unavailable() {
    let endpoint = JwksEndpoint::start(json!([])).await;
    let server = endpoint.authenticator();
    assert_eq!(server.authenticate(&sign(&claims(), 1, Some("k1"))).await, Err(AuthError::Unavailable));
}
