//! Issues tokens that last seconds, which `quorate token` does not.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::UNIX_EPOCH;

use axum::http::{HeaderMap, StatusCode};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::signature::Ed25519KeyPair;
use serde_json::json;

use crate::fixture::{Fixture, serve};

pub struct Issuer {
    key: Ed25519KeyPair,
    pub issued: AtomicUsize,
}

impl Issuer {
    pub fn new(fixture: &Fixture) -> Arc<Self> {
        let seed = URL_SAFE_NO_PAD.decode(fixture.read("dev-issuer-key").trim()).unwrap();
        fixture.write("secret", "a+b\n");
        Arc::new(Self { key: Ed25519KeyPair::from_seed_unchecked(&seed).unwrap(), issued: AtomicUsize::new(0) })
    }

    pub fn token(&self, agent: &str, lifetime_s: i64) -> String {
        let now = UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed();
        let claims = json!({
            "iss": "urn:quorate:dev", "aud": "urn:quorate:dev:server", "iat": now - 60, "exp": now + lifetime_s,
            "org": "demo", "kind": "agent", "sub": agent, "groups": [],
        });
        let parts =
            [json!({ "alg": "EdDSA", "kid": "dev" }), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        let signed = parts.join(".");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(self.key.sign(signed.as_bytes())))
    }

    /// Serves client credentials, and returns the worker's options. The client `basic` must use HTTP Basic, and `form` form
    /// fields. The first token has expired already, although the response says otherwise.
    pub async fn serve(self: &Arc<Self>, lifetime_s: i64) -> String {
        let issuer = self.clone();
        let grant = move |headers: HeaderMap, form: String| async move {
            let basic = format!("Basic {}", STANDARD.encode("basic:a%2Bb"));
            let fields = form.strip_prefix("grant_type=client_credentials");
            let client = match fields.and_then(|fields| fields.strip_suffix("&scope=work")) {
                Some("") if headers["authorization"] == basic => "basic",
                Some("&client_id=form&client_secret=a%2Bb") => "form",
                Some(_) | None => return Err((StatusCode::UNAUTHORIZED, r#"{"error": "invalid_client"}"#)),
            };
            let is_first = issuer.issued.fetch_add(1, Ordering::Relaxed) == 0;
            let token = issuer.token(client, if is_first { -10 } else { lifetime_s });
            let granted = json!({ "access_token": token, "token_type": "Bearer", "expires_in": lifetime_s });
            Ok(([("content-type", "application/json")], granted.to_string()))
        };
        let url = serve(axum::Router::new().route("/token", axum::routing::post(grant))).await;
        format!("--token-url={url}/token --client-secret-file=secret --token-param=scope=work")
    }
}
