//! Verification of tokens, and the identities that claims map to (AUTH-401, IDENT-KINDS, OPERATOR, HUMAN-CRED).
#![expect(clippy::unwrap_used, reason = "tests")]

mod advertised;
mod directories;
mod explain;
mod grants;
mod health;
mod hostile_issuers;
mod identities;
mod introspection;
mod keys;
mod people;
mod private_issuer;
mod providers;
mod settings;
mod tokens;

use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_testing::issuer::{jwk, sign};
use serde_json::{Value, json};

use super::Authenticator;
use super::config::AuthConfig;

const ISSUER: &str = "https://login.example.com/";
const AUDIENCE: &str = "https://quorate.example.com/mcp";

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

fn claims() -> Value {
    json!({ "iss": ISSUER, "aud": [AUDIENCE, "other"], "sub": "a1", "exp": now() + 600, "org": "acme", "kind": "agent" })
}

/// A token with this exact header and payload, and any signature.
fn raw(header: &Value, claims: &Value, signature: &str) -> String {
    let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
    format!("{}.{}.{signature}", part(header), part(claims))
}

/// Settings of one issuer with these changes. `null` removes a setting.
fn settings(changes: &Value) -> Value {
    let mut issuer = json!({
        "issuer": ISSUER, "audience": [AUDIENCE], "algorithms": ["EdDSA", "ES256", "RS256"],
        "jwks": { "keys": [jwk(1, "k1")] },
        "identities": [
            { "name": "agents", "when": [{ "pointer": "/kind", "equals": "agent" }], "kind": "agent",
              "organization": { "pointer": "/org" }, "id": { "pointer": "/sub" }, "groups": { "pointer": "/groups" } },
            { "name": "people", "when": [{ "pointer": "/kind", "equals": "human" }], "kind": "human",
              "clients": { "pointer": "/azp", "one_of": ["web"] }, "organization": { "pointer": "/org" },
              "id": { "pointer": "/sub", "prefix": "u_" }, "email": { "pointer": "/email" },
              "groups": { "pointer": "/groups" }, "operator_group": "g_ops" },
        ],
    });
    for (name, value) in changes.as_object().unwrap() {
        issuer[name] = value.clone();
    }
    issuer.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    json!({ "issuers": [issuer] })
}

fn config(changes: &Value) -> AuthConfig {
    serde_json::from_value(settings(changes)).unwrap()
}

fn authenticator() -> Authenticator {
    Authenticator::new(&config(&json!({}))).unwrap()
}

/// The default claims with these changes. `null` removes a claim.
fn claims_with(changes: &Value) -> Value {
    let mut claims = claims();
    for (name, value) in changes.as_object().unwrap() {
        claims[name] = value.clone();
    }
    claims.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    claims
}
