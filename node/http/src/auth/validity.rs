//! Checks the time limits and the audience of a token.

use std::time::Duration;

use serde_json::Value;

use super::TokenFault;
use super::config::IssuerConfig;

/// Queries that choose the listed tools of a server or gateway. A token for a URL with one of them is valid for the URL without it.
pub const RESOURCE_QUERIES: [&str; 3] = ["?tools=all", "?tools=none", "?tools=steps"];

/// Every reason to refuse the token.
pub fn faults(issuer: &IssuerConfig, claims: &Value, now: Duration, leeway_s: u64) -> Vec<TokenFault> {
    let (now, leeway) = (now.as_secs_f64(), Duration::from_secs(leeway_s).as_secs_f64());
    let mut faults = Vec::new();
    match seconds(claims, "exp") {
        Ok(Some(exp)) if exp + leeway < now => faults.push(TokenFault::Expired),
        Ok(Some(_)) => {}
        // The issuer was just asked, so its answer is valid for a moment.
        Ok(None) if issuer.introspection.is_some() => {}
        Ok(None) | Err(()) => faults.push(TokenFault::Malformed),
    }
    match seconds(claims, "nbf") {
        Ok(Some(nbf)) if now + leeway < nbf => faults.push(TokenFault::NotValidYet),
        Ok(_) => {}
        Err(()) => faults.push(TokenFault::Malformed),
    }
    if !issuer.audience.is_empty() && !has_audience(claims, &issuer.audience) {
        faults.push(TokenFault::WrongAudience);
    }
    faults
}

/// When the token expires, as time since the epoch. Without `exp`, never.
pub fn expires(claims: &Value, leeway_s: u64) -> Duration {
    let exp = seconds(claims, "exp").ok().flatten().and_then(|exp| Duration::try_from_secs_f64(exp).ok());
    exp.map_or(Duration::MAX, |exp| exp.saturating_add(Duration::from_secs(leeway_s)))
}

fn seconds(claims: &Value, name: &str) -> Result<Option<f64>, ()> {
    match claims.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(time) => time.as_f64().map(Some).ok_or(()),
    }
}

fn names(audience: &str, accepted: &str) -> bool {
    audience.strip_prefix(accepted).is_some_and(|rest| rest.is_empty() || RESOURCE_QUERIES.contains(&rest))
}

/// Whether the token's `aud` claim, a string or a list, has an accepted audience.
fn has_audience(claims: &Value, accepted: &[String]) -> bool {
    let is_accepted = |value: &Value| value.as_str().is_some_and(|value| accepted.iter().any(|one| names(value, one)));
    match claims.get("aud") {
        Some(Value::Array(list)) => list.iter().any(is_accepted),
        Some(one) => is_accepted(one),
        None => false,
    }
}
