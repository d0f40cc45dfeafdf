//! A node that refuses valid tokens says so.

use std::time::Duration;

use serde_json::json;

use super::keys::{JwksEndpoint, advance};
use super::{AUDIENCE, authenticator, claims, claims_with, config, jwk, sign};
use crate::auth::Authenticator;

async fn call_three_times(server: &Authenticator, token: &str) {
    for _ in 0..3 {
        assert_eq!(server.problems(), [""; 0], "fewer refusals are the mistake of a client");
        server.authenticate(token).await.unwrap_err();
    }
}

#[tokio::test]
async fn a_wrong_setting_is_reported_until_it_is_corrected() {
    let rule = json!({ "name": "r", "kind": "agent", "organization": { "value": "o" }, "id": { "pointer": "/sup" } });
    for (mistake, reason) in [
        (json!({ "audience": ["quorat"] }), format!(r#"has ["quorat"], but the last token is for ["{AUDIENCE}""#)),
        (json!({ "issuer": "https://login.example.com" }), r#"(iss) "https://login.example.com/""#.to_owned()),
        (json!({ "algorithms": ["RS256"] }), "it is signed with EdDSA".to_owned()),
        (json!({ "identities": [rule] }), "the identity rules do not accept them".to_owned()),
    ] {
        let server = Authenticator::new(&config(&mistake)).unwrap();
        call_three_times(&server, &sign(&claims(), 1, Some("k1"))).await;
        let problem = server.problems().concat();
        assert!(problem.starts_with("it refuses all tokens of https://") && problem.contains(&reason), "{problem}");
        assert_eq!(server.with_config(&config(&json!({}))).unwrap().problems(), [""; 0]);
    }
}

#[tokio::test]
async fn forged_and_expired_tokens_are_no_problem_of_the_node() {
    let server = authenticator();
    for token in [
        sign(&claims_with(&json!({ "aud": "other" })), 2, Some("k1")),
        sign(&claims_with(&json!({ "iss": "other" })), 2, Some("k1")),
        sign(&claims_with(&json!({ "exp": 1 })), 1, Some("k1")),
        "nonsense".to_owned(),
    ] {
        call_three_times(&server, &token).await;
    }
    assert_eq!(server.problems(), [""; 0]);
}

#[tokio::test]
async fn refusals_count_only_while_no_token_is_accepted() {
    let server = authenticator();
    let token = |sub: &str| sign(&claims_with(&json!({ "sub": sub })), 1, Some("k1"));
    let for_another = sign(&claims_with(&json!({ "aud": "other" })), 1, Some("k1"));
    server.authenticate(&token("a")).await.unwrap();
    call_three_times(&server, &for_another).await;
    advance(Duration::from_mins(16)).await;
    call_three_times(&server, &for_another).await;
    assert_eq!(server.problems().len(), 1);
    server.authenticate(&token("b")).await.unwrap();
    assert_eq!(server.problems(), [""; 0]);
}

#[tokio::test]
async fn a_start_while_the_issuer_is_down_is_reported_without_callers() {
    let endpoint = JwksEndpoint::start(json!([jwk(1, "k1")])).await;
    let (server, keys) = (endpoint.authenticator(), endpoint.answer.lock().unwrap().take());
    server.check_issuers().await;
    let problem = server.problems().concat();
    assert!(problem.starts_with("it cannot check the tokens of") && problem.contains("500"), "{problem}");

    *endpoint.answer.lock().unwrap() = keys;
    server.authenticate(&sign(&claims(), 1, Some("k1"))).await.expect("a caller does not wait for the next check");
    server.check_issuers().await;
    assert_eq!((server.problems(), endpoint.requests()), (vec![], 2));

    *endpoint.answer.lock().unwrap() = None;
    for (pause, start) in [(11, "it cannot refresh the keys of"), (24 * 60, "it cannot check the tokens of")] {
        advance(Duration::from_mins(pause)).await;
        server.check_issuers().await;
        assert!(server.problems().concat().starts_with(start), "{:?}", server.problems());
    }
}
