//! Tells clients where people sign in, and which scopes to request (RFC 9728).

use std::collections::BTreeMap;

use super::Authenticator;
use super::config::{IssuerConfig, KindConfig, RuleConfig};

/// Scopes that ask for facts about a person, not for access to this server. Some issuers refuse them to clients without a person.
const OPENID_SCOPES: [&str; 6] = ["openid", "email", "profile", "address", "phone", "offline_access"];

impl Authenticator {
    /// The issuers where clients can get a token (`authorization_servers`). MCP clients take the first one.
    pub fn authorization_servers(&self) -> Vec<&str> {
        self.advertised().into_iter().map(|issuer| issuer.issuer.as_str()).collect()
    }

    /// The scopes that all clients must request (`scopes_supported`). Without the setting `scopes`, they are those with which the
    /// pages get a token for this server.
    pub fn scopes(&self) -> Vec<&str> {
        let mut scopes: Vec<&str> = self.scopes.iter().map(String::as_str).collect();
        let Some(issuer) = self.advertised().first().copied() else { return scopes };
        if scopes.is_empty() {
            scopes.extend(sign_in_scopes(issuer).into_iter().filter(|scope| !OPENID_SCOPES.contains(scope)));
        }
        with_scopes_of_claims(scopes, issuer)
    }

    /// The scopes with which people sign in to the pages, by issuer. `quorate login` requests them, too.
    pub fn sign_in_scopes(&self) -> BTreeMap<&str, Vec<&str>> {
        let issuers = self.issuers.iter().map(|issuer| &issuer.config).filter(|issuer| issuer.sign_in.is_some());
        issuers.map(|issuer| (issuer.issuer.as_str(), sign_in_scopes(issuer))).collect()
    }

    fn advertised(&self) -> Vec<&IssuerConfig> {
        let has_url = |issuer: &&IssuerConfig| ["https://", "http://"].iter().any(|it| issuer.issuer.starts_with(it));
        let all = || self.issuers.iter().map(|issuer| &issuer.config).filter(has_url);
        let is_for_people = |issuer: &IssuerConfig| issuer.sign_in.is_some() || rules_for_people(issuer).count() > 0;
        // Assistants sign in with rules for agents, so a server may have none for people.
        let has_people = all().any(is_for_people);
        let by_default =
            |issuer: &IssuerConfig| if has_people { is_for_people(issuer) } else { !is_kubernetes(issuer) };
        let mut issuers: Vec<_> =
            all().filter(|issuer| issuer.advertise.unwrap_or_else(|| by_default(issuer))).collect();
        issuers.sort_by_key(|issuer| !is_for_people(issuer));
        issuers
    }
}

/// What the pages request when a person signs in.
pub(super) fn sign_in_scopes(issuer: &IssuerConfig) -> Vec<&str> {
    let scopes = issuer.sign_in.iter().flat_map(|sign_in| &sign_in.scopes).map(String::as_str);
    with_scopes_of_claims(scopes.collect(), issuer)
}

/// Entra ID puts `oid` and `tid` into the token of a person only with the scope `profile`.
fn with_scopes_of_claims<'a>(mut scopes: Vec<&'a str>, issuer: &IssuerConfig) -> Vec<&'a str> {
    let needs_profile = rules_for_people(issuer).flat_map(claims).any(|claim| matches!(claim, "/oid" | "/tid"));
    if needs_profile && !scopes.contains(&"profile") {
        scopes.push("profile");
    }
    scopes
}

fn is_kubernetes(issuer: &IssuerConfig) -> bool {
    let mut claims = issuer.identities.iter().flat_map(claims);
    issuer.jwks_token_file.is_some() || claims.any(|claim| claim.starts_with("/kubernetes.io/"))
}

fn rules_for_people(issuer: &IssuerConfig) -> impl Iterator<Item = &RuleConfig> {
    issuer.identities.iter().filter(|rule| rule.kind == KindConfig::Human)
}

/// The pointers to the claims without which the rule accepts no token.
fn claims(rule: &RuleConfig) -> impl Iterator<Item = &str> {
    let sources = [&rule.id, &rule.organization].into_iter().filter_map(|source| source.pointer.as_deref());
    sources.chain(rule.when.iter().map(|condition| condition.pointer.as_str()))
}
