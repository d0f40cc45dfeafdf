//! What the directories of companies send: many groups, and reasons for errors.

use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use reqwest::Method;
use serde_json::{Value, json};

use super::{authenticator, claims_with, config, sign};
use crate::auth::AuthError;
use crate::auth::provider::{Provider, ProviderMetrics};
use crate::auth::sign_in::{IssuerRedirect, add_missing_claims};

fn token(changes: &Value) -> String {
    sign(&claims_with(changes), 1, Some("k1"))
}

#[tokio::test]
async fn a_token_can_have_a_thousand_groups() {
    let groups: Vec<_> = (0..1000).map(|_| uuid::Uuid::new_v4().to_string()).collect();
    let caller = authenticator().authenticate(&token(&json!({ "groups": groups }))).await.unwrap();
    assert_eq!(caller.groups.len(), 1000);
}

#[tokio::test]
async fn only_groups_that_were_left_out_are_an_overage() {
    for (changes, error) in [
        (json!({ "_claim_names": { "groups": "src1" } }), Some(AuthError::GroupOverage)),
        (json!({ "hasgroups": true }), Some(AuthError::GroupOverage)),
        (json!({ "hasgroups": true, "groups": ["a"] }), None),
        (json!({ "_claim_names": { "address": "src1" } }), None),
        (json!({}), None),
    ] {
        assert_eq!(authenticator().authenticate(&token(&changes)).await.err(), error, "{changes}");
    }
}

#[tokio::test]
async fn the_log_gets_the_reason_of_the_issuer() {
    let error = json!({ "error": "invalid_client", "error_description": "The secret\nhas expired." });
    let expected = r#""invalid_client": "The secret\nhas expired.""#;
    let detail = serde_json::from_value::<IssuerRedirect>(error.clone()).unwrap().code().unwrap_err().detail;
    assert!(detail.contains(expected), "{detail}");

    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let refuse = get(move || std::future::ready((StatusCode::BAD_REQUEST, Json(error.clone()))));
    tokio::spawn(async move { axum::serve(listener, Router::new().route("/", refuse)).await });
    let provider = Provider::new(&config(&json!({})).issuers[0], &url, &ProviderMetrics::default()).unwrap();
    let detail = provider.send(provider.request(Method::GET)).await.unwrap_err();
    assert!(detail.contains(expected), "{detail}");
}

#[test]
fn an_address_is_not_verified_by_the_flag_of_another() {
    let (verified, unverified) =
        (json!({ "email": "a@x.example", "email_verified": true }), json!({ "email": "b@x.example" }));
    for (id_token, info, expected) in [
        (&unverified, &verified, &unverified),
        (&json!({ "email_verified": true }), &unverified, &unverified),
        (&json!({ "email": "a@x.example" }), &verified, &verified),
        (&json!({}), &verified, &verified),
    ] {
        let mut claims = id_token.as_object().unwrap().clone();
        add_missing_claims(&mut claims, info.as_object().unwrap().clone());
        assert_eq!(&Value::Object(claims), expected);
    }
}
