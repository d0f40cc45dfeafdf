use serde_json::{Value, json};

use super::{AUDIENCE, authenticator, claims, claims_with, now, sign};

/// The explanation as JSON. Fails if it reveals a part of the token.
async fn explain(token: &str) -> Value {
    let explanation = serde_json::to_value(authenticator().explain(token).await).unwrap();
    let text = explanation.to_string();
    for part in token.split('.').filter(|part| part.len() > 8) {
        assert!(!text.contains(part), "{part} is in {text}");
    }
    explanation
}

fn failures(explanation: &Value) -> Vec<(&str, &str)> {
    let checks = explanation["checks"].as_array().unwrap().iter().filter(|check| check["passed"] == false);
    checks.map(|check| (check["name"].as_str().unwrap(), check["detail"].as_str().unwrap())).collect()
}

#[tokio::test]
async fn an_accepted_token_shows_its_identity_and_rule() {
    let explanation = explain(&sign(&claims_with(&json!({ "groups": ["g_a"] })), 1, Some("k1"))).await;
    assert_eq!((explanation["accepted"].as_bool(), failures(&explanation)), (Some(true), vec![]));
    let identity = json!({ "kind": "agent", "organization": "acme", "id": "a1", "email": null, "groups": ["g_a"],
                           "operator": false, "processes": null, "grants": [] });
    assert_eq!(explanation["identity"], identity);
    let unmet = json!([{ "claim": "/azp", "expected": "one of [\"web\"]", "found": null },
                       { "claim": "/kind", "expected": "\"human\"", "found": "agent" }]);
    let rules = json!([{ "rule": "agents", "matches": true, "unmet": [] }, { "rule": "people", "matches": false, "unmet": unmet }]);
    assert_eq!(explanation["rules"], rules);
}

#[tokio::test]
async fn all_reasons_to_refuse_a_token_are_shown() {
    let changes = json!({ "exp": now() - 100, "aud": "account", "kind": "robot" });
    let explanation = explain(&sign(&claims_with(&changes), 2, Some("k1"))).await;
    assert_eq!(explanation["refusal"], "the access token is not valid: bad signature");
    let failed = failures(&explanation);
    let names: Vec<&str> = failed.iter().map(|(name, _)| *name).collect();
    assert_eq!(names, ["signature", "time", "audience", "rules"]);
    assert!(failed[1].1.contains("now it is 20"), "{failed:?}");
    assert!(failed[2].1.contains("\"account\"") && failed[2].1.contains(AUDIENCE), "{failed:?}");
    assert_eq!(failed[3].1, "no identity rule matches");

    let other_issuer =
        explain(&sign(&claims_with(&json!({ "iss": "https://login.example.com" })), 1, Some("k1"))).await;
    let failed_issuer = failures(&other_issuer);
    assert!(failed_issuer[0].1.contains("\"https://login.example.com\", but the settings have only"), "{other_issuer}");
    for (token, detail) in [
        ("opaque".to_owned(), "not a JSON Web Token"),
        (sign(&claims(), 1, Some("k2")), "no key \"k2\" of the issuer fits EdDSA"),
        (
            jsonwebtoken::encode(
                &jsonwebtoken::Header::new(jsonwebtoken::Algorithm::HS256),
                &claims(),
                &jsonwebtoken::EncodingKey::from_secret(b"secret").unwrap(),
            )
            .unwrap(),
            "signed with HS256, but the setting algorithms has only",
        ),
    ] {
        let explanation = explain(&token).await;
        assert!(failures(&explanation)[0].1.contains(detail), "{explanation}");
    }
}

#[tokio::test]
async fn missing_groups_and_addresses_are_explained() {
    let human =
        json!({ "kind": "human", "azp": "web", "email": "mira@example.com", "_claim_names": { "groups": "src1" } });
    let explanation = explain(&sign(&claims_with(&human), 1, Some("k1"))).await;
    let notes = explanation["notes"].to_string();
    assert!(notes.contains("too many for a token") && notes.contains("email_verified is missing"), "{notes}");
    assert_eq!(explanation["identity"]["email"], Value::Null);
}
