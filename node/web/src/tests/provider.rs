//! An identity provider whose answers the tests can change.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use axum::extract::{Form, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use quorate_http::auth::config::AuthConfig;
use quorate_testing::issuer::{jwk, sign};
use reqwest::Url;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// This variable always exists.
const SECRET_ENV: &str = "PATH";

#[derive(Clone, Default)]
pub struct Provider {
    pub issuer: String,
    /// Changes of the claims in the next tokens: ID token and access token.
    pub changes: Arc<Mutex<[Value; 2]>>,
    /// With it, access tokens are opaque.
    pub user_info: Arc<Mutex<Option<Value>>>,
    /// The parameters of the requests, by code.
    codes: Arc<Mutex<HashMap<String, BTreeMap<String, String>>>>,
}

pub fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

impl Provider {
    pub async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let issuer = format!("http://{}", listener.local_addr().unwrap());
        let provider = Self { issuer, ..Self::default() };
        let router = Router::new()
            .route("/.well-known/openid-configuration", get(metadata))
            .route("/token", post(token))
            .route("/me", get(user_info))
            .with_state(provider.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        provider
    }

    pub fn settings(&self) -> AuthConfig {
        let rule = json!({
            "name": "people", "kind": "human", "clients": { "pointer": "/azp", "one_of": ["pages"] },
            "organization": { "value": "acme" }, "id": { "pointer": "/sub" }, "groups": { "pointer": "/groups" },
        });
        let agents = json!({
            "name": "agents", "kind": "agent", "clients": { "pointer": "/azp", "one_of": ["robot"] },
            "organization": { "value": "acme" }, "id": { "pointer": "/sub" },
        });
        let sign_in =
            json!({ "client_id": "pages", "client_secret_env": SECRET_ENV, "parameters": { "resource": "q" } });
        let issuer = json!({
            "issuer": self.issuer, "audience": ["quorate"], "algorithms": ["EdDSA"], "jwks": { "keys": [jwk(1, "k1")] },
            "sign_in": sign_in, "identities": [rule, agents],
        });
        serde_json::from_value(json!({ "issuers": [issuer] })).unwrap()
    }

    /// Does what a person does there. Returns the path to which the browser is sent back.
    pub fn sign_in(&self, address: &str) -> String {
        let url = Url::parse(address).unwrap();
        assert!(address.starts_with(&format!("{}/authorize?", self.issuer)), "{address}");
        let request: BTreeMap<String, String> = url.query_pairs().into_owned().collect();
        assert_eq!((&*request["scope"], &*request["resource"]), ("openid email profile", "q"));
        let (code, state) = (uuid::Uuid::new_v4().to_string(), request["state"].clone());
        let back = request["redirect_uri"].strip_prefix(super::PUBLIC_URL).unwrap().to_owned();
        self.codes.lock().unwrap().insert(code.clone(), request);
        format!("{back}?code={code}&state={state}&iss={}", self.issuer)
    }

    /// Changes the claims of the next ID token and access token.
    pub fn change(&self, id_token: Value, access_token: Value) {
        *self.changes.lock().unwrap() = [id_token, access_token];
    }
}

async fn metadata(State(provider): State<Provider>) -> Json<Value> {
    let issuer = provider.issuer;
    let url = |path: &str| format!("{issuer}/{path}");
    Json(json!({
        "issuer": issuer, "authorization_endpoint": url("authorize"), "token_endpoint": url("token"),
        "userinfo_endpoint": url("me"), "end_session_endpoint": url("end"),
        "authorization_response_iss_parameter_supported": true,
    }))
}

async fn user_info(State(provider): State<Provider>, headers: HeaderMap) -> Json<Value> {
    assert_eq!(headers["authorization"], "Bearer opaque");
    Json(provider.user_info.lock().unwrap().clone().unwrap())
}

/// Accepts each code once, with its verifier.
async fn token(
    State(provider): State<Provider>,
    headers: HeaderMap,
    Form(form): Form<BTreeMap<String, String>>,
) -> (StatusCode, Json<Value>) {
    let credentials = headers["authorization"].to_str().unwrap().strip_prefix("Basic ").unwrap();
    assert!(STANDARD.decode(credentials).unwrap().starts_with(b"pages:"));
    let refused = (StatusCode::BAD_REQUEST, Json(json!({ "error": "invalid_grant" })));
    let Some(request) = provider.codes.lock().unwrap().remove(&form["code"]) else { return refused };
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(&form["code_verifier"]));
    if challenge != request["code_challenge"] || form["redirect_uri"] != request["redirect_uri"] {
        return refused;
    }
    let [of_id, of_access] = std::mem::take(&mut *provider.changes.lock().unwrap());
    let sign = |mut claims: Value, changes: &Value| {
        let changes = changes.as_object().into_iter().flatten();
        changes.for_each(|(name, value)| claims[name] = value.clone());
        sign(&claims, 1, Some("k1"))
    };
    let (issuer, exp) = (&provider.issuer, now_s() + 300);
    let id_token = json!({ "iss": issuer, "aud": "pages", "sub": "mira", "exp": exp, "nonce": request["nonce"] });
    let access_token = json!({ "iss": issuer, "aud": "quorate", "sub": "mira", "exp": exp, "azp": "pages" });
    let is_opaque = provider.user_info.lock().unwrap().is_some();
    let access_token = if is_opaque { "opaque".to_owned() } else { sign(access_token, &of_access) };
    let tokens = json!({ "id_token": sign(id_token, &of_id), "access_token": access_token, "token_type": "Bearer" });
    (StatusCode::OK, Json(tokens))
}
