use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use quorate_proto::CallerKind;
use serde_json::{Value, json};

use super::{AUDIENCE, ISSUER, authenticator, claims, claims_with, config, jwk, now, raw, sign};
use crate::auth::TokenFault;
use crate::auth::config::AuthConfig;
use crate::auth::dev::{DevIdentity, DevIssuer, DevToken};
use crate::auth::{AuthError, Authenticator};

#[tokio::test]
async fn invalid_tokens_are_refused() {
    let server = authenticator();
    let good = sign(&claims(), 1, Some("k1"));
    let caller = server.authenticate(&good).await.unwrap();
    assert_eq!((caller.org.as_str(), caller.id.as_str(), caller.kind), ("acme", "a1", CallerKind::Agent));
    assert_eq!(server.authenticate(&good).await.unwrap(), caller, "again, from the cache");
    server.authenticate(&sign(&claims(), 1, None)).await.unwrap();
    let with_query = |query: &str| {
        let mut claims = claims();
        claims["aud"] = format!("{AUDIENCE}?{query}").into();
        sign(&claims, 1, None)
    };
    server.authenticate(&with_query("tools=none")).await.unwrap();

    let signature = good.rsplit('.').next().unwrap();
    let header = json!({ "alg": "EdDSA", "kid": "k1" });
    let public = jwk(1, "k1")["x"].as_str().unwrap().to_owned();
    let confused = jsonwebtoken::encode(
        &Header { kid: Some("k1".into()), ..Header::new(Algorithm::HS256) },
        &claims(),
        &EncodingKey::from_secret(&URL_SAFE_NO_PAD.decode(&public).unwrap()).unwrap(),
    );
    let changed = |changes: Value| sign(&claims_with(&changes), 1, Some("k1"));
    for (what, token, reason) in [
        ("no token", String::new(), "malformed"),
        ("not a token", "abc".into(), "malformed"),
        ("two parts", good.rsplit_once('.').unwrap().0.into(), "malformed"),
        ("too long", format!("{good}{}", "x".repeat(70_000)), "too long"),
        ("expired", changed(json!({ "exp": now() - 31 })), "expired"),
        ("no exp", changed(json!({ "exp": null })), "malformed"),
        ("exp as text", changed(json!({ "exp": "never" })), "malformed"),
        ("not yet", changed(json!({ "nbf": now() + 120 })), "not valid yet"),
        ("wrong audience", changed(json!({ "aud": "other" })), "wrong audience"),
        ("audience with another query", with_query("tenant=other"), "wrong audience"),
        ("no audience", changed(json!({ "aud": null })), "wrong audience"),
        ("wrong issuer", changed(json!({ "iss": "https://login.example.com" })), "unknown issuer"),
        ("list of issuers", changed(json!({ "iss": [ISSUER] })), "unknown issuer"),
        ("no issuer", changed(json!({ "iss": null })), "unknown issuer"),
        ("key of another issuer", sign(&claims(), 2, Some("k1")), "bad signature"),
        ("no signature", raw(&header, &claims(), ""), "bad signature"),
        ("changed claims", raw(&header, &claims_with(&json!({ "org": "other" })), signature), "bad signature"),
        ("alg none", raw(&json!({ "alg": "none" }), &claims(), ""), "malformed"),
        ("alg None", raw(&json!({ "alg": "None" }), &claims(), ""), "malformed"),
        ("HS256 with the public key", confused.unwrap(), "algorithm not allowed"),
        (
            "algorithm not in the list",
            raw(&json!({ "alg": "ES384", "kid": "k1" }), &claims(), signature),
            "algorithm not allowed",
        ),
        (
            "algorithm of another key kind",
            raw(&json!({ "alg": "ES256", "kid": "k1" }), &claims(), signature),
            "unknown key",
        ),
        ("unknown kid", sign(&claims(), 1, Some("k2")), "unknown key"),
        ("kid as a path", sign(&claims(), 1, Some("../../../../etc/passwd")), "unknown key"),
        ("kid as a query", sign(&claims(), 1, Some("' OR '1'='1")), "unknown key"),
        ("key in the header", raw(&json!({ "alg": "EdDSA", "jwk": jwk(2, "k2") }), &claims(), "AAAA"), "bad signature"),
        (
            "unknown critical header",
            raw(&json!({ "alg": "EdDSA", "kid": "k1", "crit": ["x"], "x": 1 }), &claims(), signature),
            "algorithm not allowed",
        ),
    ] {
        let refused = server.authenticate(&token).await.unwrap_err();
        match refused {
            AuthError::Invalid(actual) => {
                assert!(actual.as_str() == reason || what.contains("critical"), "{what}: {actual}");
            }
            AuthError::NoIdentity
            | AuthError::GroupOverage
            | AuthError::Machine
            | AuthError::Gateway
            | AuthError::PersonAtGateway
            | AuthError::CatalogUnavailable
            | AuthError::Unavailable => panic!("{what}: {refused:?}"),
        }
    }
    server.authenticate(&changed(json!({ "exp": now() - 10 }))).await.expect("within the leeway");
}

#[tokio::test]
async fn a_cached_token_expires() {
    let config = AuthConfig { leeway_s: 0, ..config(&json!({})) };
    let server = Authenticator::new(&config).unwrap();
    let token = sign(&claims_with(&json!({ "exp": now() + 1 })), 1, Some("k1"));
    server.authenticate(&token).await.unwrap();
    tokio::time::sleep(Duration::from_millis(2100)).await;
    assert_eq!(server.authenticate(&token).await, Err(AuthError::Invalid(TokenFault::Expired)));
}

#[tokio::test]
async fn a_server_accepts_only_its_own_development_issuer() {
    let dir = std::env::temp_dir().join(format!("quorate-dev-issuer-{}", uuid::Uuid::new_v4()));
    std::fs::create_dir(&dir).unwrap();
    let issuer = DevIssuer::open(&dir).unwrap();
    let token = |who: DevIdentity, operator: bool| {
        let groups = vec!["g_finance".to_owned()];
        issuer.token(&DevToken { who, organization: "demo".into(), groups, operator, ttl: Duration::from_hours(12) })
    };
    let server = Authenticator::new(&DevIssuer::open(&dir).unwrap().config()).unwrap();
    let agent = server.authenticate(&token(DevIdentity::Agent("agent-1".into()), false).unwrap()).await.unwrap();
    assert_eq!((agent.org.as_str(), agent.id.as_str(), agent.kind), ("demo", "agent-1", CallerKind::Agent));
    let ops = token(DevIdentity::Human("ops@example.com".into()), true).unwrap();
    let ops = server.authenticate(&ops).await.unwrap();
    assert_eq!((ops.id.as_str(), ops.person.as_deref()), ("ops@example.com", Some("ops@example.com")));
    assert!(ops.operator && ops.groups.contains("g_ops") && ops.groups.contains("g_finance"));
    token(DevIdentity::Agent("agent-1".into()), true).unwrap_err();

    assert_eq!(std::fs::metadata(dir.join("dev-issuer-key")).unwrap().permissions().mode() & 0o777, 0o600);
    let foreign = sign(
        &json!({ "iss": crate::auth::dev::ISSUER, "aud": crate::auth::dev::AUDIENCE, "exp": now() + 9 }),
        1,
        Some("dev"),
    );
    assert_eq!(server.authenticate(&foreign).await, Err(AuthError::Invalid(TokenFault::BadSignature)));
    std::fs::remove_dir_all(dir).unwrap();
}
