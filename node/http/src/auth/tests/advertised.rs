//! What clients are told about issuers and scopes.

use serde_json::{Value, json};

use super::{ISSUER, settings};
use crate::auth::Authenticator;

const KUBERNETES: &str = "https://kubernetes.default.svc.cluster.local";
const ROBOTS: &str = "https://robots.example.com";

/// Each issuer is the default one with these changes.
fn server(scopes: &[&str], issuers: &[&Value]) -> Authenticator {
    let issuers: Vec<_> = issuers.iter().map(|changes| settings(changes)["issuers"][0].clone()).collect();
    Authenticator::new(&serde_json::from_value(json!({ "scopes": scopes, "issuers": issuers })).unwrap()).unwrap()
}

fn rule(kind: &str, id: &str) -> Value {
    let clients = json!({ "pointer": "/azp", "one_of": ["web"] });
    json!([{ "name": "r", "kind": kind, "clients": clients, "organization": { "value": "o" }, "id": { "pointer": id } }])
}

#[test]
fn only_issuers_where_one_can_sign_in_are_advertised() {
    let company = json!({});
    let pods = json!({ "issuer": KUBERNETES, "identities": rule("agent", "/kubernetes.io/serviceaccount/name") });
    let robots = json!({ "issuer": ROBOTS, "identities": rule("agent", "/sub") });
    let wanted = json!({ "issuer": ROBOTS, "identities": rule("agent", "/sub"), "advertise": true });
    let hidden = json!({ "issuer": "https://old.example.com", "advertise": false });
    let cases: [(&[&Value], &[&str]); 4] = [
        (&[&pods, &robots, &company], &[ISSUER]),
        (&[&pods, &robots], &[ROBOTS]),
        (&[&pods], &[]),
        (&[&hidden, &wanted, &company], &[ISSUER, ROBOTS]),
    ];
    for (issuers, expected) in cases {
        assert_eq!(server(&[], issuers).authorization_servers(), expected);
    }
}

#[test]
fn clients_are_told_the_scopes_that_the_rules_need() {
    let sign_in = json!({ "client_id": "web", "client_secret_env": "PATH", "scopes": ["openid", "api://q/access"] });
    let entra = json!({ "sign_in": sign_in, "identities": rule("human", "/oid") });
    assert_eq!(server(&["own"], &[&entra]).scopes(), ["own", "profile"]);
    assert_eq!(server(&[], &[&entra]).scopes(), ["api://q/access", "profile"]);
    assert_eq!(server(&[], &[&entra]).sign_in_scopes()[ISSUER], ["openid", "api://q/access", "profile"]);
    // Applications have `oid` without a scope, and some issuers refuse them `openid`.
    let others =
        json!({ "sign_in": { "client_id": "web", "client_secret_env": "PATH" }, "identities": rule("agent", "/oid") });
    assert_eq!(server(&[], &[&others]).scopes(), [""; 0]);
}
