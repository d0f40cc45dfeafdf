//! Explains to operators why the server accepts or refuses a token.

use std::collections::BTreeSet;
use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_proto::{Caller, CallerKind, Grant};
use serde::Serialize;
use serde_json::{Value, json};

use super::config::{ConditionConfig, IssuerConfig, RuleConfig};
use super::{Authenticator, TokenFault, now, rules, unverified_claims, validity};

/// Contains neither the token nor its signature, and only the claims that the settings name.
#[derive(Debug, Serialize)]
pub struct Explanation {
    pub accepted: bool,
    /// What a refused caller sees.
    pub refusal: Option<String>,
    pub checks: Vec<Check>,
    /// The rules of the token's issuer.
    pub rules: Vec<RuleMatch>,
    pub identity: Option<Identity>,
    /// What the settings ask for, but the token lacks.
    pub notes: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct Check {
    pub name: &'static str,
    pub passed: bool,
    pub detail: String,
}

#[derive(Debug, Serialize)]
pub struct RuleMatch {
    pub rule: String,
    pub matches: bool,
    /// The conditions that are not met. Empty if the rule matches.
    pub unmet: Vec<UnmetCondition>,
}

/// A condition that a claim does not meet.
#[derive(Debug, Serialize)]
pub struct UnmetCondition {
    pub claim: String,
    pub expected: String,
    /// `null` if the claim is missing.
    pub found: Value,
}

#[derive(Debug, Serialize)]
pub struct Identity {
    pub kind: &'static str,
    pub organization: String,
    pub id: String,
    pub email: Option<String>,
    pub groups: BTreeSet<String>,
    pub operator: bool,
    /// The only processes that an agent may work on. `null`: all.
    pub processes: Option<BTreeSet<String>>,
    /// What else the rule says, such as "publishes leave".
    pub grants: Vec<String>,
}

impl From<Caller> for Identity {
    fn from(caller: Caller) -> Self {
        let kind = match caller.kind {
            CallerKind::Human => "human",
            CallerKind::Agent => "agent",
        };
        let grants = caller.grants().map(describe).collect();
        let Caller { org, id, person, groups, operator, processes, .. } = caller;
        Self { kind, organization: org, id, email: person, groups, operator, processes, grants }
    }
}

fn describe(grant: Grant<'_>) -> String {
    match grant {
        Grant::Auditor => "is an auditor".to_owned(),
        Grant::Publishes(process) => format!("publishes {process}"),
        Grant::ClusterStatus => "reads the cluster status".to_owned(),
        Grant::Backup => "starts backups".to_owned(),
        Grant::Step { process, step: quorate_proto::agent_keys::START } => format!("starts {process}"),
        Grant::Step { process, step } => format!("works on {process}/{step}"),
        Grant::ActsFor(person) => format!("acts for {person}"),
        Grant::Through(gateway) => format!("comes through the gateway {gateway}"),
        Grant::Key => "is an agent key".to_owned(),
        Grant::CreatedBy(id) => format!("was created by {id}"),
        Grant::Actions => "handles actions".to_owned(),
        Grant::Saw(_) => "has seen the warning of a limit".to_owned(),
        Grant::Journal => "records its tool calls".to_owned(),
        Grant::Held => "waits until maintenance mode ends".to_owned(),
        Grant::Trigger => "is a trigger".to_owned(),
        Grant::Blind => "gets no verdict of a blind sample".to_owned(),
    }
}

impl Authenticator {
    /// Checks everything, even after a failure.
    pub async fn explain(&self, token: &str) -> Explanation {
        let outcome = self.authenticate(token).await;
        let mut explanation = Explanation {
            accepted: outcome.is_ok(),
            refusal: outcome.as_ref().err().map(ToString::to_string),
            checks: Vec::new(),
            rules: Vec::new(),
            identity: outcome.ok().map(Identity::from),
            notes: Vec::new(),
        };
        let mut check = |name, passed, detail| explanation.checks.push(Check { name, passed, detail });
        let issuer = match self.issuer(token) {
            Ok(issuer) => issuer,
            Err(refusal) => {
                check("issuer", false, refusal.detail);
                return explanation;
            }
        };
        let config = &issuer.config;
        check("issuer", true, config.issuer.clone());
        let confirmation = if config.introspection.is_some() { "introspection" } else { "signature" };
        let claims = match issuer.claims(token).await {
            Ok(claims) => {
                check(confirmation, true, "valid".to_owned());
                Some(claims)
            }
            Err(refusal) => {
                check(confirmation, false, refusal.detail);
                unverified_claims(token)
            }
        };
        let Some(claims) = claims else { return explanation };
        let faults = validity::faults(config, &claims, now(), self.leeway_s);
        let is_timely = !faults
            .iter()
            .any(|fault| [TokenFault::Expired, TokenFault::NotValidYet, TokenFault::Malformed].contains(fault));
        check("time", is_timely, time_limits(&claims));
        let accepted = &config.audience;
        let detail = format!("{}; the setting audience has {accepted:?}", claims.get("aud").unwrap_or(&Value::Null));
        check("audience", !faults.contains(&TokenFault::WrongAudience), detail);
        if let Err(error) = rules::caller(config, &claims) {
            check("rules", false, error);
        }
        let matches = |rule: &RuleConfig| {
            let unmet: Vec<UnmetCondition> =
                rules::unmet(rule, &claims).iter().map(|one| explain_unmet(one, &claims)).collect();
            RuleMatch { rule: rule.name.clone(), matches: unmet.is_empty(), unmet }
        };
        explanation.rules = config.identities.iter().map(matches).collect();
        let matching = config.identities.iter().zip(&explanation.rules).filter(|(_, outcome)| outcome.matches);
        explanation.notes = matching.flat_map(|(rule, _)| notes(config, rule, &claims)).collect();
        explanation
    }
}

fn time_limits(claims: &Value) -> String {
    let time = |name: &str| match claims.get(name) {
        None => "is missing".to_owned(),
        Some(value) => {
            let time = value.as_f64().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
            let time = time.and_then(|time| i64::try_from(time.as_millis()).ok());
            time.map_or_else(|| value.to_string(), |ms| Timestamp(ms).to_string())
        }
    };
    let now = i64::try_from(now().as_millis()).unwrap_or(i64::MAX);
    let start = claims.get("nbf").map_or_default(|_| format!("nbf {}, ", time("nbf")));
    format!("{start}exp {}; now it is {}", time("exp"), Timestamp(now))
}

fn explain_unmet(condition: &ConditionConfig, claims: &Value) -> UnmetCondition {
    let ConditionConfig { pointer, equals, one_of, none_of, exists: _, absent, prefix, contains } = condition;
    let expected = if let Some(value) = equals {
        value.to_string()
    } else if let Some(values) = one_of {
        format!("one of {}", json!(values))
    } else if let Some(values) = none_of {
        format!("none of {}", json!(values))
    } else if let Some(prefix) = prefix {
        format!("a string that starts with {}", json!(prefix))
    } else if let Some(value) = contains {
        format!("a list or words with {value}")
    } else if absent.is_some() {
        "no such claim".to_owned()
    } else {
        "any value".to_owned()
    };
    UnmetCondition { claim: pointer.clone(), expected, found: claims.pointer(pointer).cloned().unwrap_or_default() }
}

/// Why a person may have no e-mail address or no groups, although a rule asks for them.
fn notes(issuer: &IssuerConfig, rule: &RuleConfig, claims: &Value) -> Vec<String> {
    let is_missing = |pointer: &str| claims.pointer(pointer).is_none_or(Value::is_null);
    let mut notes = Vec::new();
    if let Some(pointer) = rule.groups.as_ref().and_then(|source| source.pointer.as_ref()).filter(|p| is_missing(p)) {
        let has_overage = rules::has_group_overage(rule, claims);
        let reason = if has_overage { "the caller has too many for a token" } else { "the token has no such claim" };
        notes.push(format!("no groups from {pointer}: {reason}"));
    }
    if let Some(pointer) = rule.email.as_ref().and_then(|source| source.pointer.as_ref()) {
        let verified = claims.get("email_verified");
        if is_missing(pointer) {
            notes.push(format!("no e-mail address from {pointer}: the token has no such claim"));
        } else if verified.map_or(!issuer.emails_verified, |flag| *flag != Value::Bool(true) && flag != "true") {
            let found = verified.map_or("is missing".to_owned(), |flag| format!("is {flag}"));
            notes
                .push(format!("the e-mail address is ignored: the claim email_verified {found} (see emails_verified)"));
        }
    }
    notes
}
