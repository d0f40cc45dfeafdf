use std::collections::BTreeSet;

use quorate_proto::CallerKind;
use serde_json::{Value, json};

use super::{authenticator, claims_with, config, sign};
use crate::auth::{AuthError, Authenticator};

#[tokio::test]
async fn claims_map_to_one_identity() {
    let server = authenticator();
    let authenticate = async |changes: Value| server.authenticate(&sign(&claims_with(&changes), 1, Some("k1"))).await;
    let human = json!({ "kind": "human", "azp": "web", "sub": "mira", "email": "mira@example.com",
                         "email_verified": true, "groups": ["g_ops", "g_a"] });

    let mira = authenticate(human.clone()).await.unwrap();
    assert_eq!((mira.kind, mira.id.as_str(), mira.operator), (CallerKind::Human, "u_mira", true));
    assert_eq!(mira.person.as_deref(), Some("mira@example.com"));
    assert_eq!(mira.groups, BTreeSet::from(["g_a".to_owned(), "g_ops".to_owned()]));

    let human_with = |changes: Value| {
        let mut claims = human.clone();
        changes.as_object().unwrap().iter().for_each(|(k, v)| claims[k] = v.clone());
        claims
    };
    assert!(!authenticate(human_with(json!({ "groups": "g_a" }))).await.unwrap().operator, "one group as a string");

    // An agent in the operator group is not an operator (OPERATOR). A client id does not change the kind (IDENT-KINDS).
    let agent = authenticate(json!({ "groups": ["g_ops"], "azp": "a1", "client_id": "a1" })).await.unwrap();
    assert_eq!((agent.kind, agent.operator), (CallerKind::Agent, false));

    for (what, claims) in [
        ("human token of a client without a login", human_with(json!({ "azp": "robot" }))),
        ("human token without a client", human_with(json!({ "azp": null }))),
        ("neither kind", json!({ "kind": "robot" })),
        ("no kind", json!({ "kind": null })),
        ("no organization", json!({ "org": null })),
        ("empty organization", json!({ "org": "" })),
        ("organization of another type", json!({ "org": 7 })),
        ("two organizations", json!({ "org": ["acme", "other"] })),
        ("no subject", json!({ "sub": null })),
        ("reserved name", json!({ "sub": "server" })),
        ("control characters", json!({ "sub": "a\n1" })),
        ("groups that are not strings", json!({ "groups": [1] })),
    ] {
        assert_eq!(authenticate(claims).await, Err(AuthError::NoIdentity), "{what}");
    }
}

#[tokio::test]
async fn only_verified_addresses_count() {
    let person = async |server: &Authenticator, verified: Value| {
        let claims = json!({ "kind": "human", "azp": "web", "email": "mira@example.com", "email_verified": verified });
        server.authenticate(&sign(&claims_with(&claims), 1, Some("k1"))).await.unwrap().person
    };
    let (cautious, trusting) =
        (authenticator(), Authenticator::new(&config(&json!({ "emails_verified": true }))).unwrap());
    for (verified, by_default, by_setting) in [
        (json!(null), false, true),
        (json!(true), true, true),
        (json!("true"), true, true),
        (json!(false), false, false),
        (json!("false"), false, false),
    ] {
        assert_eq!(person(&cautious, verified.clone()).await.is_some(), by_default, "{verified}");
        assert_eq!(person(&trusting, verified.clone()).await.is_some(), by_setting, "{verified}");
    }
}

#[tokio::test]
async fn a_token_that_matches_two_rules_is_refused() {
    let both = json!([
        { "name": "all", "kind": "agent", "organization": { "value": "acme" }, "id": { "pointer": "/sub" } },
        { "name": "some", "when": [{ "pointer": "/scope", "contains": "work" }], "kind": "agent",
          "organization": { "value": "acme" }, "id": { "pointer": "/sub" }, "processes": { "pointer": "/processes" } },
    ]);
    let server = Authenticator::new(&config(&json!({ "identities": both }))).unwrap();
    let authenticate = async |changes: Value| server.authenticate(&sign(&claims_with(&changes), 1, Some("k1"))).await;
    assert_eq!(authenticate(json!({ "scope": "read work" })).await, Err(AuthError::NoIdentity));
    assert_eq!(authenticate(json!({ "scope": "read workers" })).await.unwrap().processes, None);
}

#[test]
fn condition_operators() {
    let claims = json!({ "a": { "b": "text" }, "n": 1, "l": ["x", "y"], "w": "one two", "z": null, "s/t": true });
    for (condition, expected) in [
        (json!({ "pointer": "/a/b", "equals": "text" }), true),
        (json!({ "pointer": "/a/b", "equals": "tex" }), false),
        (json!({ "pointer": "/n", "equals": 1 }), true),
        (json!({ "pointer": "/n", "equals": "1" }), false),
        (json!({ "pointer": "/s~1t", "equals": true }), true),
        (json!({ "pointer": "/a/b", "one_of": ["no", "text"] }), true),
        (json!({ "pointer": "/a/b", "one_of": [] }), false),
        (json!({ "pointer": "/l/1", "equals": "y" }), true),
        (json!({ "pointer": "/z", "exists": true }), false),
        (json!({ "pointer": "/z", "absent": true }), true),
        (json!({ "pointer": "/n", "exists": true }), true),
        (json!({ "pointer": "/n", "absent": true }), false),
        (json!({ "pointer": "/a/b", "prefix": "te" }), true),
        (json!({ "pointer": "/n", "prefix": "1" }), false),
        (json!({ "pointer": "/l", "contains": "y" }), true),
        (json!({ "pointer": "/l", "contains": "z" }), false),
        (json!({ "pointer": "/w", "contains": "two" }), true),
        (json!({ "pointer": "/w", "contains": "tw" }), false),
        (json!({ "pointer": "/a", "contains": "b" }), false),
    ] {
        let rule = json!({ "name": "r", "when": [condition], "kind": "agent",
            "organization": { "value": "o" }, "id": { "value": "i" } });
        let issuer = config(&json!({ "identities": [rule] })).issuers.remove(0);
        assert_eq!(crate::auth::rules::caller(&issuer, &claims).is_ok(), expected, "{condition}");
    }
}
