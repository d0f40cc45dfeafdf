use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use base64::Engine;
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::{AUDIENCE, ISSUER, claims, config, now, settings, sign};
use crate::auth::TokenFault;
use crate::auth::{AuthError, Authenticator};

/// This variable always exists. Its value has characters that must be encoded.
const SECRET_ENV: &str = "PATH";

/// A provider that knows one token. `None`: it is down.
#[derive(Clone, Default)]
struct Provider {
    answer: Arc<Mutex<Option<Value>>>,
    requests: Arc<Mutex<Vec<(HeaderMap, String)>>>,
    running: Arc<AtomicUsize>,
    running_max: Arc<AtomicUsize>,
}

impl Provider {
    /// Returns the provider and a server that asks it.
    async fn start(answer: Value) -> (Self, Authenticator) {
        let provider = Self::default();
        *provider.answer.lock().unwrap() = Some(answer);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/introspect", listener.local_addr().unwrap());
        let router = axum::Router::new().fallback(introspect).with_state(provider.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        (provider, Authenticator::new(&config(&introspected(&url))).unwrap())
    }

    fn requests(&self) -> usize {
        self.requests.lock().unwrap().len()
    }
}

async fn introspect(State(provider): State<Provider>, headers: HeaderMap, body: String) -> impl IntoResponse {
    provider.requests.lock().unwrap().push((headers, body));
    let running = provider.running.fetch_add(1, Ordering::SeqCst) + 1;
    provider.running_max.fetch_max(running, Ordering::SeqCst);
    tokio::time::sleep(Duration::from_millis(10)).await;
    provider.running.fetch_sub(1, Ordering::SeqCst);
    let answer = provider.answer.lock().unwrap().clone();
    answer.map_or((StatusCode::BAD_GATEWAY, String::new()), |answer| (StatusCode::OK, answer.to_string()))
}

fn introspected(url: &str) -> Value {
    let introspection = json!({ "url": url, "client_id": "quorate:1", "client_secret_env": SECRET_ENV });
    json!({ "jwks": null, "algorithms": null, "introspection": introspection })
}

fn active(changes: &Value) -> Value {
    let mut answer =
        json!({ "active": true, "aud": AUDIENCE, "sub": "a1", "org": "acme", "kind": "agent", "client_id": "a1" });
    changes.as_object().unwrap().iter().for_each(|(name, value)| answer[name] = value.clone());
    answer
}

#[tokio::test]
async fn an_opaque_token_is_checked_with_its_issuer() {
    let (provider, server) = Provider::start(active(&json!({}))).await;
    let caller = server.authenticate("opaque+/=").await.unwrap();
    assert_eq!((caller.org.as_str(), caller.id.as_str()), ("acme", "a1"));
    server.authenticate("opaque+/=").await.unwrap();
    let requests = provider.requests.lock().unwrap().clone();
    assert_eq!(requests.len(), 1, "cached");
    assert_eq!(requests[0].1, "token=opaque%2B%2F%3D&token_type_hint=access_token");
    let credentials = requests[0].0["authorization"].to_str().unwrap().strip_prefix("Basic ").unwrap().to_owned();
    let credentials = base64::engine::general_purpose::STANDARD.decode(credentials).unwrap();
    let (id, secret) = std::str::from_utf8(&credentials).unwrap().split_once(':').unwrap();
    assert_eq!(id, "quorate%3A1");
    let decoded = percent_encoding::percent_decode_str(secret).decode_utf8().unwrap();
    assert_eq!(decoded, std::env::var(SECRET_ENV).unwrap());
    assert!(!secret.contains('/'));
}

#[tokio::test]
async fn refused_tokens_are_remembered_for_a_moment() {
    for (what, answer, error) in [
        ("revoked", json!({ "active": false }), AuthError::Invalid(TokenFault::NotActive)),
        ("revoked, with claims", active(&json!({ "active": false })), AuthError::Invalid(TokenFault::NotActive)),
        ("expired", active(&json!({ "exp": now() - 100 })), AuthError::Invalid(TokenFault::Expired)),
        ("wrong audience", active(&json!({ "aud": "other" })), AuthError::Invalid(TokenFault::WrongAudience)),
        ("no audience", active(&json!({ "aud": null })), AuthError::Invalid(TokenFault::WrongAudience)),
        (
            "another issuer",
            active(&json!({ "iss": "https://other.example.com" })),
            AuthError::Invalid(TokenFault::UnknownIssuer),
        ),
        ("no rule", active(&json!({ "kind": "robot" })), AuthError::NoIdentity),
    ] {
        let (provider, server) = Provider::start(answer).await;
        for _ in 0..3 {
            assert_eq!(server.authenticate("t").await, Err(error.clone()), "{what}");
        }
        assert_eq!(provider.requests(), 1, "{what}");
    }
}

#[tokio::test]
async fn an_unavailable_issuer_refuses_nobody() {
    let (provider, server) = Provider::start(json!({})).await;
    assert_eq!(server.authenticate("t").await, Err(AuthError::Unavailable), "an answer without `active`");
    *provider.answer.lock().unwrap() = None;
    assert_eq!(server.authenticate("t").await, Err(AuthError::Unavailable));
    *provider.answer.lock().unwrap() = Some(active(&json!({})));
    server.authenticate("t").await.expect("the failure is not remembered");
}

#[tokio::test]
async fn only_some_requests_run_at_the_same_time() {
    let (provider, server) = Provider::start(active(&json!({}))).await;
    let tokens: Vec<String> = (0..60).map(|number| format!("t{number}")).collect();
    let outcomes = join_all(tokens.iter().map(|token| server.authenticate(token))).await;
    assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    assert_eq!(provider.running_max.load(Ordering::SeqCst), 16);
    let before = provider.requests();
    join_all((0..100).map(|_| server.authenticate("the same"))).await;
    assert!(provider.requests() - before <= 16, "waiting calls use the first answer");
}

/// Otherwise the other issuer could use the token.
#[tokio::test]
async fn a_token_is_only_sent_to_its_own_issuer() {
    let (provider, _) = Provider::start(active(&json!({}))).await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let router = axum::Router::new().fallback(introspect).with_state(provider.clone());
    tokio::spawn(async move { axum::serve(listener, router).await });
    let mut both = settings(&json!({}));
    let mut other = settings(&introspected(&url))["issuers"][0].clone();
    other["issuer"] = json!("https://opaque.example.com");
    both["issuers"].as_array_mut().unwrap().push(other.clone());
    let server = Authenticator::new(&serde_json::from_value(both.clone()).unwrap()).unwrap();
    server.authenticate(&sign(&claims(), 1, Some("k1"))).await.unwrap();
    let foreign = sign(&claims(), 2, Some("k1"));
    assert_eq!(server.authenticate(&foreign).await, Err(AuthError::Invalid(TokenFault::BadSignature)));
    let unknown = sign(&super::claims_with(&json!({ "iss": "https://unknown.example.com" })), 1, None);
    assert_eq!(server.authenticate(&unknown).await, Err(AuthError::Invalid(TokenFault::UnknownIssuer)));
    assert_eq!(provider.requests(), 0);
    let signed = sign(&super::claims_with(&json!({ "iss": "https://opaque.example.com" })), 3, None);
    server.authenticate(&signed).await.expect("its issuer was asked");
    assert_eq!(provider.requests(), 1);

    other["issuer"] = json!(ISSUER.trim_end_matches('/'));
    both["issuers"].as_array_mut().unwrap().push(other);
    let errors = Authenticator::new(&serde_json::from_value(both).unwrap()).err().unwrap();
    assert!(errors[0].message.contains("only one issuer can have introspection"), "{errors:?}");
}

#[tokio::test]
async fn an_issuer_that_is_down_is_reported_until_it_answers() {
    let (provider, server) = Provider::start(json!({ "active": false })).await;
    let answer = provider.answer.lock().unwrap().take();
    server.check_issuers().await;
    assert!(server.problems().concat().contains("cannot check the tokens of"), "{:?}", server.problems());
    *provider.answer.lock().unwrap() = answer;
    server.check_issuers().await;
    server.check_issuers().await;
    assert_eq!((server.problems(), provider.requests()), (vec![], 2));
}
