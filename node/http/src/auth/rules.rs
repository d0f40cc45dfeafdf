//! Maps the claims of a token to a caller. Exactly one identity rule must match.

use std::collections::BTreeSet;
use std::sync::Once;

use quorate_proto::{Caller, CallerKind, ClientInfo, Grant};
use serde_json::Value;

use super::config::{ConditionConfig, IssuerConfig, KindConfig, RuleConfig, SourceConfig};

/// Maximum length of an organization, id, group or process name in a token.
const NAME_BYTES_MAX: usize = 256;
/// Maximum number of groups, and of processes, in one token.
const NAMES_MAX: usize = 1000;

/// The error is for the log. The caller must not see it.
pub fn caller(issuer: &IssuerConfig, claims: &Value) -> Result<Caller, String> {
    let matching: Vec<&RuleConfig> = issuer.identities.iter().filter(|rule| unmet(rule, claims).is_empty()).collect();
    match matching.as_slice() {
        [rule] => apply(issuer, rule, claims).map_err(|error| format!("rule {:?}: {error}", rule.name)),
        [] => Err("no identity rule matches".to_owned()),
        several => {
            let names: Vec<&str> = several.iter().map(|rule| rule.name.as_str()).collect();
            Err(format!("several identity rules match: {}", names.join(", ")))
        }
    }
}

/// The conditions of the rule that the claims do not meet. The rule matches if there are none.
pub fn unmet(rule: &RuleConfig, claims: &Value) -> Vec<ConditionConfig> {
    let clients = rule.clients.as_ref().map(|clients| ConditionConfig {
        pointer: clients.pointer.clone(),
        one_of: Some(clients.one_of.iter().map(|client| Value::from(client.as_str())).collect()),
        ..ConditionConfig::default()
    });
    clients.into_iter().chain(rule.when.iter().cloned()).filter(|condition| !holds(condition, claims)).collect()
}

/// The organizations that the rule can give to callers. `None`: any, because no condition lists the values of its claim.
pub fn organizations(rule: &RuleConfig) -> Option<Vec<String>> {
    let SourceConfig { pointer, value, prefix } = &rule.organization;
    if let Some(value) = value {
        return Some(vec![value.clone()]);
    }
    let mut conditions = rule.when.iter().filter(|condition| Some(&condition.pointer) == pointer.as_ref());
    let values = conditions.find_map(|it| it.equals.as_ref().map(std::slice::from_ref).or(it.one_of.as_deref()))?;
    let prefix = prefix.as_deref().unwrap_or_default();
    values.iter().map(|value| Some(format!("{prefix}{}", value.as_str()?))).collect()
}

/// Whether the issuer has left out the groups that the rule reads. Entra ID replaces more than 200 with a link, or with
/// `hasgroups`.
pub fn has_group_overage(rule: &RuleConfig, claims: &Value) -> bool {
    let Some(pointer) = rule.groups.as_ref().and_then(|source| source.pointer.as_deref()) else { return false };
    let is_replaced = claims.pointer(&format!("/_claim_names{pointer}")).is_some()
        || (pointer == "/groups" && claims.get("hasgroups").is_some_and(|flag| *flag != Value::Bool(false)));
    is_replaced && claims.pointer(pointer).is_none_or(Value::is_null)
}

/// The condition must have exactly one operator, as `AuthConfig::validate` checks.
fn holds(condition: &ConditionConfig, claims: &Value) -> bool {
    let ConditionConfig { pointer, equals, one_of, none_of, exists, absent, prefix, contains } = condition;
    let claim = claims.pointer(pointer).filter(|claim| !claim.is_null());
    let operators = [
        equals.as_ref().map(|value| claim == Some(value)),
        one_of.as_ref().map(|values| claim.is_some_and(|claim| values.contains(claim))),
        none_of.as_ref().map(|values| !claim.is_some_and(|claim| has_any(claim, values))),
        exists.map(|_| claim.is_some()),
        absent.map(|_| claim.is_none()),
        prefix.as_ref().map(|prefix| claim.and_then(Value::as_str).is_some_and(|text| text.starts_with(prefix))),
        contains.as_ref().map(|value| claim.is_some_and(|claim| contains_value(claim, value))),
    ];
    operators.into_iter().flatten().eq([true])
}

fn has_any(claim: &Value, values: &[Value]) -> bool {
    values.iter().any(|value| claim == value || contains_value(claim, value))
}

fn contains_value(claim: &Value, value: &Value) -> bool {
    match (claim, value) {
        (Value::Array(list), _) => list.contains(value),
        (Value::String(text), Value::String(word)) => text.split(' ').any(|part| part == word),
        (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_), _) => false,
    }
}

fn apply(issuer: &IssuerConfig, rule: &RuleConfig, claims: &Value) -> Result<Caller, String> {
    let human = rule.kind == KindConfig::Human;
    let mut groups = string_set(rule.groups.as_ref(), claims, "groups")?.unwrap_or_default();
    groups.retain(|group| !Grant::is_reserved(group));
    let operator = human && rule.operator_group.as_ref().is_some_and(|group| groups.contains(group));
    if !human && let Some(group) = &rule.operator_group {
        groups.remove(group);
    }
    let processes = string_set(rule.processes.as_ref(), claims, "processes")?;
    let id = required(&rule.id, claims, "id")?;
    if id == "server" {
        return Err("id: \"server\" is reserved".to_owned());
    }
    let org = required(&rule.organization, claims, "organization")?;
    let kind = if human { CallerKind::Human } else { CallerKind::Agent };
    let mut caller = Caller {
        person: if human { person(issuer, rule, claims)? } else { None },
        groups,
        operator,
        processes,
        client: ClientInfo { address: None, id: client_id(rule, claims) },
        ..Caller::new(&org, kind, id)
    };
    add_grants(&mut caller, rule, claims)?;
    Ok(caller)
}

fn add_grants(caller: &mut Caller, rule: &RuleConfig, claims: &Value) -> Result<(), String> {
    // Required, because the person could otherwise approve what the assistant has started.
    let person = rule.acts_for.as_ref().map(|source| required(source, claims, "acts_for")).transpose()?;
    // An id can look like an address.
    let address = person.as_deref().filter(|person| person.contains('@')).map(str::to_ascii_lowercase);
    let is_auditor = !caller.operator && rule.auditor_group.as_ref().is_some_and(|group| caller.groups.contains(group));
    let grants = person
        .iter()
        .chain(&address)
        .map(|person| Grant::ActsFor(person))
        .chain(is_auditor.then_some(Grant::Auditor))
        .chain(rule.publishes.iter().map(|process| Grant::Publishes(process)))
        .chain(rule.cluster_status.then_some(Grant::ClusterStatus))
        .chain(rule.backup.then_some(Grant::Backup));
    for grant in grants {
        caller.grant(grant);
    }
    Ok(())
}

/// The OAuth client, for the audit log.
fn client_id(rule: &RuleConfig, claims: &Value) -> Option<String> {
    let mut pointers = rule.clients.iter().map(|clients| clients.pointer.as_str()).chain(["/azp", "/client_id"]);
    let id = pointers.find_map(|pointer| claims.pointer(pointer)?.as_str())?;
    Some(id.chars().filter(|c| !c.is_control()).take(NAME_BYTES_MAX).collect())
}

/// The e-mail address, if it is verified. Otherwise anybody could get the work of others by entering their address.
fn person(issuer: &IssuerConfig, rule: &RuleConfig, claims: &Value) -> Result<Option<String>, String> {
    static WARNING: Once = Once::new();
    let Some(source) = &rule.email else { return Ok(None) };
    // Some issuers send a string.
    let is_verified = claims.get("email_verified").map(|flag| *flag == Value::Bool(true) || flag == "true");
    let email = string(source, claims, "email");
    if is_verified.unwrap_or(issuer.emails_verified) {
        return email;
    }
    if is_verified.is_none() && email.is_ok_and(|email| email.is_some()) {
        let message =
            "e-mail addresses are ignored, because the tokens lack email_verified; see emails_verified in the guide";
        WARNING.call_once(|| tracing::warn!(issuer = issuer.issuer, "{message}"));
    }
    Ok(None)
}

fn required(source: &SourceConfig, claims: &Value, what: &str) -> Result<String, String> {
    string(source, claims, what)?.ok_or_else(|| format!("{what}: the claim is missing"))
}

fn string(source: &SourceConfig, claims: &Value, what: &str) -> Result<Option<String>, String> {
    let found = strings(source, claims, what)?;
    match found.as_deref() {
        None => Ok(None),
        Some([one]) => Ok(Some(one.clone())),
        Some(_) => Err(format!("{what}: the claim must be one string")),
    }
}

/// Reads a set from a claim. `None` without the setting. Without the claim it is empty: the agent may then work on no process, rather than
/// on all.
fn string_set(source: Option<&SourceConfig>, claims: &Value, what: &str) -> Result<Option<BTreeSet<String>>, String> {
    let Some(source) = source else { return Ok(None) };
    Ok(Some(strings(source, claims, what)?.unwrap_or_default().into_iter().collect()))
}

fn strings(source: &SourceConfig, claims: &Value, what: &str) -> Result<Option<Vec<String>>, String> {
    if let Some(value) = &source.value {
        return Ok(Some(vec![value.clone()]));
    }
    let Some(claim) = source.pointer.as_ref().and_then(|pointer| claims.pointer(pointer)) else { return Ok(None) };
    let parts = match claim {
        Value::Null => return Ok(None),
        Value::String(text) => vec![text.as_str()],
        Value::Array(list) => list.iter().map(Value::as_str).collect::<Option<Vec<&str>>>().unwrap_or(vec![""]),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => vec![""],
    };
    let is_valid = |text: &str| !text.is_empty() && text.len() <= NAME_BYTES_MAX && !text.chars().any(char::is_control);
    if parts.len() > NAMES_MAX || !parts.iter().all(|text| is_valid(text)) {
        return Err(format!("{what}: the claim must hold only non-empty strings of at most {NAME_BYTES_MAX} bytes"));
    }
    let prefix = source.prefix.as_deref().unwrap_or_default();
    Ok(Some(parts.into_iter().map(|text| format!("{prefix}{text}")).collect()))
}
