use quorate_proto::{Caller, Grant};
use serde_json::{Value, json};

use super::{claims_with, settings, sign};
use crate::auth::Authenticator;

const AGENTS: usize = 0;
const PEOPLE: usize = 1;

/// Adds settings to a rule, and authenticates a token for that rule.
async fn caller(rule: usize, added: &Value, mut claims: Value) -> Result<Caller, String> {
    let mut settings = settings(&json!({}));
    settings["issuers"][0]["identities"][rule].as_object_mut().unwrap().extend(added.as_object().unwrap().clone());
    claims["kind"] = json!(["agent", "human"][rule]);
    claims["azp"] = json!("web");
    let server =
        Authenticator::new(&serde_json::from_value(settings).unwrap()).map_err(|errors| format!("{errors:?}"))?;
    server.authenticate(&sign(&claims_with(&claims), 1, Some("k1"))).await.map_err(|error| error.reason().to_owned())
}

#[tokio::test]
async fn identity_rules_give_grants() {
    let auditors = json!({ "auditor_group": "g_audit" });
    let machine = json!({ "publishes": ["p"], "cluster_status": true, "backup": true });
    for (rule, added, groups, expected) in [
        (PEOPLE, &auditors, json!(["g_audit"]), vec![Grant::Auditor]),
        (PEOPLE, &auditors, json!(["g_audit", "g_ops"]), vec![]),
        (PEOPLE, &auditors, json!(["g_other"]), vec![]),
        (AGENTS, &machine, json!([]), vec![Grant::Backup, Grant::Publishes("p"), Grant::ClusterStatus]),
        (
            AGENTS,
            &json!({ "acts_for": { "pointer": "/sub", "prefix": "u_" } }),
            json!([]),
            vec![Grant::ActsFor("u_a1")],
        ),
        (AGENTS, &json!({ "groups": { "pointer": "/groups", "prefix": "\u{1}" } }), json!(["auditor:"]), vec![]),
    ] {
        let caller = caller(rule, added, json!({ "groups": groups })).await.unwrap();
        assert_eq!(caller.grants().collect::<Vec<_>>(), expected, "{added} {groups}");
    }
}

#[tokio::test]
async fn reserved_names_and_contradicting_grants_are_refused() {
    for (rule, added, claims, expected) in [
        (AGENTS, json!({}), json!({ "groups": ["\u{1}auditor:"] }), "no identity"),
        (AGENTS, json!({ "acts_for": { "pointer": "/missing" } }), json!({}), "no identity"),
        (AGENTS, json!({ "backup": true, "auditor_group": "g" }), json!({}), "use two rules"),
        (PEOPLE, json!({ "publishes": ["p"] }), json!({}), "agents only"),
    ] {
        let error = caller(rule, &added, claims).await.unwrap_err();
        assert!(error.contains(expected), "{added}: {error}");
    }
}
