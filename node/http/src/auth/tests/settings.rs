use serde_json::json;

use super::settings;
use crate::auth::Authenticator;
use crate::auth::config::AuthConfig;

#[test]
fn all_errors_are_reported_at_once() {
    let bad = json!({ "leeway_s": 900, "scopes": ["read write", "a\"b"], "issuers": [
        { "issuer": "", "audience": [], "algorithms": [], "identities": [] },
        { "issuer": "x", "audience": ["a"], "algorithms": ["RS256"], "jwks_url": "http://keys.example.com/",
          "identities": [
            { "name": "h", "kind": "human", "organization": {}, "id": { "pointer": "sub" }, "processes": { "value": "p" } },
            { "name": "a", "kind": "agent", "organization": { "value": "o" }, "id": { "pointer": "/sub" }, "operator_group": "g",
              "when": [{ "pointer": "/x" }, { "pointer": "/x", "exists": false }, { "pointer": "/x", "prefix": "a", "equals": 1 }] } ] } ] });
    let errors = Authenticator::new(&serde_json::from_value(bad).unwrap()).err().unwrap();
    for part in [
        "leeway_s: must be at most 300",
        "scopes[0]: \"read write\" is not a scope",
        "scopes[1]",
        "issuers[0].issuer: must not be empty",
        "issuers[0].audience",
        "issuers[0].algorithms",
        "issuers[0].identities",
        "issuers[0]: set exactly one of jwks_url",
        "issuers[1].jwks_url: must be an https URL",
        "identities[0].clients: required for humans",
        "identities[0].processes: applies to agents only",
        "identities[0].organization: set exactly one of pointer, value",
        "identities[0].id.pointer: \"sub\" is not a JSON Pointer",
        "identities[1].operator_group: an agent cannot be an operator",
        "when[0]: set exactly one of equals",
        "when[1]: exists and absent accept only true",
        "when[2]: set exactly one of equals",
    ] {
        assert!(errors.iter().any(|error| error.to_string().contains(part)), "{part} not in {errors:#?}");
    }
    for algorithm in ["none", "HS256", "HS384", "HS512"] {
        let mut issuer = settings(&json!({}));
        issuer["issuers"][0]["algorithms"] = json!([algorithm]);
        assert!(serde_json::from_value::<AuthConfig>(issuer).is_err(), "{algorithm}");
    }
    let mut unknown = settings(&json!({}));
    unknown["issuers"][0]["audiance"] = json!("x");
    assert!(serde_json::from_value::<AuthConfig>(unknown).unwrap_err().to_string().contains("audiance"));
}
