//! The settings in `docs/operators/identity-providers.md`, with tokens as these providers issue them.

use quorate_proto::{Caller, CallerKind};
use serde_json::{Value, json};

use super::{jwk, now, sign};
use crate::auth::TokenFault;
use crate::auth::{AuthError, Authenticator};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operators/identity-providers.md");
const TENANT: &str = "72f9b1c4-0000-4000-8000-000000000001";
const OPERATORS: &str = "0b9f6a11-0000-4000-8000-000000000004";

/// The settings below a heading, with a test key instead of the provider's.
fn server(heading: &str) -> Authenticator {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).unwrap();
    let yaml = section.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    let mut settings: Value = serde_saphyr::from_str(yaml).unwrap();
    let issuer = &mut settings["auth"]["issuers"][0];
    assert_eq!(issuer["algorithms"], json!(["RS256"]));
    issuer["algorithms"] = json!(["EdDSA"]);
    issuer["jwks"] = json!({ "keys": [jwk(1, "k1")] });
    for name in ["jwks_url", "ca_file", "jwks_token_file", "sign_in"] {
        issuer.as_object_mut().unwrap().remove(name);
    }
    Authenticator::new(&serde_json::from_value(settings["auth"].clone()).unwrap()).unwrap()
}

async fn caller(server: &Authenticator, claims: &Value, changes: Value) -> Result<Caller, AuthError> {
    let mut claims = claims.clone();
    claims["exp"] = json!(now() + 300);
    for (name, value) in changes.as_object().unwrap() {
        claims[name] = value.clone();
    }
    claims.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    server.authenticate(&sign(&claims, 1, Some("k1"))).await
}

/// Checks a person who is an operator, and an agent.
async fn check(server: &Authenticator, person: &Value, agent: &Value, ids: (&str, &str)) {
    let mira = caller(server, person, json!({})).await.unwrap();
    assert_eq!((mira.kind, mira.org.as_str(), mira.id.as_str()), (CallerKind::Human, "acme", ids.0));
    assert_eq!(mira.person.as_deref(), Some("mira@example.com"));
    assert!(mira.operator && mira.groups.len() == 2, "{mira:?}");
    let agent = caller(server, agent, json!({})).await.unwrap();
    assert_eq!((agent.kind, agent.org.as_str(), agent.id.as_str()), (CallerKind::Agent, "acme", ids.1));
}

/// An assistant's token has all claims of the person who signed in, but another client.
async fn check_assistant(server: &Authenticator, person: &Value, client: Value) {
    let mira = caller(server, person, json!({})).await.unwrap();
    let assistant = caller(server, person, client).await.unwrap();
    assert!(assistant.acts_for().eq([&*mira.id]));
    assert_eq!((assistant.kind, assistant.id.clone()), (CallerKind::Agent, format!("assistant:{}", mira.id)));
    assert!(assistant.person.is_none() && assistant.groups.iter().eq(["g_assistants"]) && !assistant.operator);
    assert!(!server.scopes().is_empty());
}

#[tokio::test]
async fn keycloak() {
    let server = server("Keycloak");
    let person = json!({
        "iat": now(), "auth_time": now(), "jti": "onrtac:1", "iss": "https://login.example.com/realms/acme",
        "aud": ["quorate", "account"], "sub": "f:1:mira", "typ": "Bearer", "azp": "quorate-cli", "sid": "s", "acr": "1",
        "realm_access": { "roles": ["offline_access"] }, "resource_access": { "account": { "roles": ["view-profile"] } },
        "scope": "openid profile email", "email_verified": true, "groups": ["g_ops", "finance"],
        "preferred_username": "mira", "email": "mira@example.com",
    });
    let agent = json!({
        "iat": now(), "jti": "trrtcc:2", "iss": "https://login.example.com/realms/acme", "aud": "quorate", "sub": "uuid",
        "typ": "Bearer", "azp": "screening-agent", "acr": "1", "scope": "profile email", "clientHost": "10.0.0.1",
        "email_verified": false, "preferred_username": "service-account-screening-agent", "clientAddress": "10.0.0.1",
        "client_id": "screening-agent",
    });
    check(&server, &person, &agent, ("f:1:mira", "screening-agent")).await;
    check_assistant(&server, &person, json!({ "azp": "assistant" })).await;
    let default = caller(&server, &person, json!({ "aud": "account" })).await;
    assert_eq!(default, Err(AuthError::Invalid(TokenFault::WrongAudience)));
    let service_account = json!({ "azp": "quorate-cli", "client_id": "quorate-cli" });
    assert_eq!(caller(&server, &agent, service_account).await, Err(AuthError::NoIdentity), "nobody is present");
    let unverified = caller(&server, &person, json!({ "email_verified": false })).await.unwrap();
    assert_eq!(unverified.person, None);
}

#[tokio::test]
async fn entra_id() {
    let server = server("Microsoft Entra ID");
    let issuer = format!("https://login.microsoftonline.com/{TENANT}/v2.0");
    let person = json!({
        "aud": "5d1e0a7b-0000-4000-8000-000000000002", "iss": issuer, "iat": now(), "nbf": now(), "aio": "A",
        "azp": "a3c4e2d9-0000-4000-8000-000000000003", "azpacr": "0", "email": "mira@example.com", "name": "Mira",
        "groups": [OPERATORS, "0b9f6a11-0000-4000-8000-000000000005"], "oid": "o-1", "preferred_username": "mira@example.com",
        "rh": "0.A", "scp": "access", "sub": "pairwise", "tid": TENANT, "uti": "u", "ver": "2.0",
    });
    let agent = json!({
        "aud": "5d1e0a7b-0000-4000-8000-000000000002", "iss": issuer, "iat": now(), "nbf": now(), "aio": "E2",
        "azp": "c0ffee00-0000-4000-8000-000000000006", "azpacr": "1", "idtyp": "app", "oid": "o-2", "sub": "o-2", "rh": "0.A",
        "roles": ["Agent"], "tid": TENANT, "uti": "u", "ver": "2.0",
    });
    check(&server, &person, &agent, ("o-1", "c0ffee00-0000-4000-8000-000000000006")).await;
    check_assistant(&server, &person, json!({ "azp": "e7d2b5f0-0000-4000-8000-000000000007" })).await;
    assert_eq!(server.scopes(), ["https://quorate.example.com/mcp/access", "profile"], "for the claim oid");
    let without_role = caller(&server, &agent, json!({ "roles": null })).await;
    assert_eq!(without_role, Err(AuthError::NoIdentity), "any application of the tenant can get such a token");
    let portal = json!({ "azp": "a3c4e2d9-0000-4000-8000-000000000003", "roles": null });
    assert_eq!(caller(&server, &agent, portal).await, Err(AuthError::NoIdentity), "nobody is present");

    let overage = json!({ "groups": null, "_claim_names": { "groups": "src1" },
                          "_claim_sources": { "src1": { "endpoint": "https://graph.example.com/getMemberObjects" } } });
    assert_eq!(caller(&server, &person, overage).await, Err(AuthError::GroupOverage));
    let version_1 = json!({ "iss": format!("https://sts.windows.net/{TENANT}/"), "ver": "1.0" });
    assert_eq!(caller(&server, &person, version_1).await, Err(AuthError::Invalid(TokenFault::UnknownIssuer)));
}

#[tokio::test]
async fn okta() {
    let server = server("Okta");
    let person = json!({
        "ver": 1, "jti": "AT.1", "iss": "https://acme.okta.com/oauth2/default", "aud": "https://quorate.example.com/mcp", "iat": now(),
        "cid": "quorate-cli", "uid": "00u1", "scp": ["openid", "profile"], "auth_time": now(), "sub": "mira@example.com",
        "email": "mira@example.com", "groups": ["g_ops", "Everyone"],
    });
    let agent = json!({
        "ver": 1, "jti": "AT.2", "iss": "https://acme.okta.com/oauth2/default", "aud": "https://quorate.example.com/mcp", "iat": now(),
        "cid": "screening-agent", "scp": ["processes"], "sub": "screening-agent",
    });
    check(&server, &person, &agent, ("00u1", "screening-agent")).await;
    check_assistant(&server, &person, json!({ "cid": "assistant" })).await;
    assert_eq!(caller(&server, &agent, json!({ "scp": ["other"] })).await, Err(AuthError::NoIdentity));
    assert_eq!(caller(&server, &agent, json!({ "cid": "quorate-cli", "scp": [] })).await, Err(AuthError::NoIdentity));
}

#[tokio::test]
async fn auth0() {
    let server = server("Auth0");
    let person = json!({
        "iss": "https://acme.eu.auth0.com/", "sub": "auth0|1", "iat": now(), "azp": "quorate-cli",
        "aud": ["https://quorate.example.com/mcp", "https://acme.eu.auth0.com/userinfo"], "scope": "openid profile email",
        "https://quorate.example.com/email": "mira@example.com",
        "https://quorate.example.com/groups": ["g_ops", "finance"],
    });
    let agent = json!({
        "iss": "https://acme.eu.auth0.com/", "sub": "screening-agent@clients", "aud": "https://quorate.example.com/mcp",
        "iat": now(), "azp": "screening-agent", "gty": "client-credentials", "scope": "processes",
    });
    check(&server, &person, &agent, ("auth0|1", "screening-agent")).await;
    check_assistant(&server, &person, json!({ "azp": "assistant" })).await;
    assert_eq!(caller(&server, &agent, json!({ "azp": "quorate-cli" })).await, Err(AuthError::NoIdentity));
    for grant in [json!("refresh_token"), json!(["refresh_token", "urn:ietf:params:oauth:grant-type:device_code"])] {
        let refreshed = caller(&server, &person, json!({ "gty": grant })).await;
        assert_eq!(refreshed.map(|caller| caller.kind), Ok(CallerKind::Human), "{grant}");
    }
    let in_a_list = caller(&server, &agent, json!({ "azp": "quorate-cli", "gty": ["client-credentials"] })).await;
    assert_eq!(in_a_list, Err(AuthError::NoIdentity));
}

#[tokio::test]
async fn kubernetes() {
    let server = server("Kubernetes service accounts");
    let token = json!({
        "aud": ["quorate"], "iat": now(), "nbf": now(), "iss": "https://kubernetes.default.svc.cluster.local", "jti": "e51f1fbc",
        "kubernetes.io": { "namespace": "agents", "node": { "name": "worker-1", "uid": "u" }, "pod": { "name": "screener-0", "uid": "u" },
                           "serviceaccount": { "name": "screener", "uid": "u" }, "warnafter": now() + 3607 },
        "sub": "system:serviceaccount:agents:screener",
    });
    let agent = caller(&server, &token, json!({})).await.unwrap();
    assert_eq!((agent.kind, agent.id.as_str()), (CallerKind::Agent, "screener"));
    let other = json!({ "kubernetes.io": { "namespace": "default", "serviceaccount": { "name": "screener" } } });
    assert_eq!(caller(&server, &token, other).await, Err(AuthError::NoIdentity));
    let for_api_server = json!({ "aud": ["https://kubernetes.default.svc.cluster.local"] });
    assert_eq!(caller(&server, &token, for_api_server).await, Err(AuthError::Invalid(TokenFault::WrongAudience)));
}
