//! Reports every error of the authentication settings at once, each with the path of its setting.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::settings::Errors;

use super::config::{
    AuthConfig, ConditionConfig, IntrospectionConfig, IssuerConfig, KindConfig, RuleConfig, SignInConfig, SourceConfig,
};
use super::rules;

const LEEWAY_S_MAX: u64 = 300;
/// The server sets these parameters of a sign-in itself.
const OWN_PARAMETERS: [&str; 9] = [
    "client_id",
    "code_challenge",
    "code_challenge_method",
    "nonce",
    "redirect_uri",
    "response_mode",
    "response_type",
    "scope",
    "state",
];

impl AuthConfig {
    /// Validates the settings of authentication. `environment` holds the secrets.
    pub fn validate(&self, environment: &BTreeMap<String, String>, errors: &mut Errors) {
        if self.leeway_s > LEEWAY_S_MAX {
            errors.add("auth.leeway_s", format!("must be at most {LEEWAY_S_MAX}"));
        }
        for (index, scope) in self.scopes.iter().enumerate() {
            // RFC 6749 §3.3.
            if scope.is_empty() || !scope.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"\\".contains(&byte)) {
                let message = format!("{scope:?} is not a scope; list each on its own, without spaces or quotes");
                errors.add(format!("auth.scopes[{index}]"), message);
            }
        }
        let mut names = BTreeSet::new();
        for (index, issuer) in self.issuers.iter().enumerate() {
            let path = format!("auth.issuers[{index}]");
            if !names.insert(&issuer.issuer) {
                errors.add(format!("{path}.issuer"), format!("{:?} is listed twice; remove one", issuer.issuer));
            }
            validate_issuer(issuer, &path, errors);
            if let Some(introspection) = &issuer.introspection {
                validate_introspection(introspection, environment, &format!("{path}.introspection"), errors);
            }
            if let Some(sign_in) = &issuer.sign_in {
                validate_sign_in(issuer, sign_in, environment, &format!("{path}.sign_in"), errors);
            }
        }
        if self.issuers.iter().filter(|issuer| issuer.introspection.is_some()).count() > 1 {
            let message = "only one issuer can have introspection: an opaque token does not name its issuer, and must not \
                           be sent to another one";
            errors.add("auth.issuers", message);
        }
    }

    /// All organizations that the identity rules can give to callers. `None`: a rule takes any from a claim.
    pub fn organizations(&self) -> Option<BTreeSet<String>> {
        let rules = self.issuers.iter().flat_map(|issuer| &issuer.identities);
        let of_rules: Option<Vec<_>> = rules.map(rules::organizations).collect();
        Some(of_rules?.into_iter().flatten().collect())
    }
}

fn validate_issuer(issuer: &IssuerConfig, path: &str, errors: &mut Errors) {
    if issuer.issuer.is_empty() {
        errors.add(format!("{path}.issuer"), "must not be empty");
    }
    let introspects = issuer.introspection.is_some();
    if (issuer.audience.is_empty() && !introspects) || issuer.audience.iter().any(String::is_empty) {
        errors.add(format!("{path}.audience"), "list at least one audience; none may be empty");
    }
    match (issuer.algorithms.is_empty(), introspects) {
        (true, false) => errors.add(format!("{path}.algorithms"), "list at least one signature algorithm"),
        (false, true) => errors.add(format!("{path}.algorithms"), "not used with introspection; remove it"),
        (true, true) | (false, false) => {}
    }
    if issuer.identities.is_empty() {
        errors.add(format!("{path}.identities"), "add at least one rule");
    }
    let sources = [issuer.jwks_url.is_some(), issuer.jwks_file.is_some(), issuer.jwks.is_some(), introspects];
    if sources.iter().filter(|given| **given).count() != 1 {
        errors.add(path, "set exactly one of jwks_url, jwks_file, jwks, introspection");
    }
    let files = [
        ("jwks_file", &issuer.jwks_file, true),
        ("ca_file", &issuer.ca_file, issuer.jwks_url.is_some() || introspects),
        ("jwks_token_file", &issuer.jwks_token_file, issuer.jwks_url.is_some()),
    ];
    for (name, file, is_used) in files {
        let Some(file) = file else { continue };
        if !is_used {
            errors.add(format!("{path}.{name}"), "not used without a URL of the issuer; remove it");
        } else if !file.is_file() {
            errors.add(format!("{path}.{name}"), format!("file {} does not exist", file.display()));
        }
    }
    if let Some(url) = &issuer.jwks_url
        && !is_trustworthy_url(url)
    {
        errors.add(format!("{path}.jwks_url"), "must be an https URL (http is allowed for localhost only)");
    }
    for (index, rule) in issuer.identities.iter().enumerate() {
        validate_rule(rule, &format!("{path}.identities[{index}]"), errors);
    }
}

fn validate_introspection(
    introspection: &IntrospectionConfig,
    environment: &BTreeMap<String, String>,
    path: &str,
    errors: &mut Errors,
) {
    let IntrospectionConfig { url, client_id, client_secret_env } = introspection;
    if !is_trustworthy_url(url) {
        errors.add(format!("{path}.url"), "must be an https URL (http is allowed for localhost only)");
    }
    validate_client((client_id, client_secret_env), environment, path, errors);
}

fn validate_sign_in(
    issuer: &IssuerConfig,
    sign_in: &SignInConfig,
    environment: &BTreeMap<String, String>,
    path: &str,
    errors: &mut Errors,
) {
    let SignInConfig { name: _, client_id, client_secret_env, scopes, parameters } = sign_in;
    validate_client((client_id, client_secret_env), environment, path, errors);
    if !is_trustworthy_url(&issuer.issuer) {
        errors.add(path, "the issuer must be an https URL (http is allowed for localhost only)");
    }
    if issuer.jwks_token_file.is_some() {
        errors.add(path, "not possible together with jwks_token_file; remove one of them");
    }
    if !scopes.iter().any(|scope| scope == "openid") {
        errors.add(format!("{path}.scopes"), "must contain openid");
    }
    for name in parameters.keys().filter(|name| OWN_PARAMETERS.contains(&name.as_str())) {
        errors.add(format!("{path}.parameters.{name}"), "the server sets this parameter itself; remove it");
    }
}

/// This server as a client of an issuer.
fn validate_client(
    (client_id, name): (&str, &str),
    environment: &BTreeMap<String, String>,
    path: &str,
    errors: &mut Errors,
) {
    if client_id.is_empty() {
        errors.add(format!("{path}.client_id"), "required; set the id of this server at the issuer");
    }
    if environment.get(name).is_none_or(String::is_empty) {
        let message = format!("the environment variable {name} must hold the secret of the client");
        errors.add(format!("{path}.client_secret_env"), message);
    }
}

/// Anyone on the network can replace keys that are fetched over plain HTTP.
pub(super) fn is_trustworthy_url(url: &str) -> bool {
    let Ok(url) = reqwest::Url::parse(url) else { return false };
    let loopback = matches!(url.host_str(), Some("127.0.0.1" | "localhost" | "[::1]"));
    url.scheme() == "https" || (url.scheme() == "http" && loopback)
}

fn validate_rule(rule: &RuleConfig, path: &str, errors: &mut Errors) {
    for (index, condition) in rule.when.iter().enumerate() {
        validate_condition(condition, &format!("{path}.when[{index}]"), errors);
    }
    match (&rule.clients, rule.kind) {
        (None, KindConfig::Human) => {
            errors.add(format!("{path}.clients"), "required for humans; list the clients with an interactive login");
        }
        (None, KindConfig::Agent) => {}
        (Some(clients), KindConfig::Human | KindConfig::Agent) => {
            validate_pointer(&clients.pointer, &format!("{path}.clients.pointer"), errors);
            if clients.one_of.is_empty() {
                errors.add(format!("{path}.clients.one_of"), "list at least one client");
            }
        }
    }
    if rule.kind == KindConfig::Agent && rule.operator_group.is_some() {
        errors.add(format!("{path}.operator_group"), "an agent cannot be an operator; remove this setting");
    }
    validate_rights(rule, path, errors);
    let required = [("organization", Some(&rule.organization)), ("id", Some(&rule.id))];
    let optional = [
        ("email", &rule.email),
        ("groups", &rule.groups),
        ("processes", &rule.processes),
        ("acts_for", &rule.acts_for),
    ];
    for (name, source) in required.into_iter().chain(optional.map(|(name, source)| (name, source.as_ref()))) {
        if let Some(source) = source {
            validate_source(source, &format!("{path}.{name}"), errors);
        }
    }
}

fn validate_rights(rule: &RuleConfig, path: &str, errors: &mut Errors) {
    let of_workers = [("processes", rule.processes.is_some()), ("acts_for", rule.acts_for.is_some())];
    let of_machines =
        [("publishes", !rule.publishes.is_empty()), ("cluster_status", rule.cluster_status), ("backup", rule.backup)];
    let name_if_set = |(name, is_set): (&'static str, bool)| is_set.then_some(name);
    if rule.kind == KindConfig::Human {
        for name in of_workers.into_iter().chain(of_machines).filter_map(name_if_set) {
            errors.add(format!("{path}.{name}"), "applies to agents only; remove this setting");
        }
    } else if let Some(right) = of_machines.into_iter().find_map(name_if_set) {
        for name in
            of_workers.into_iter().chain([("auditor_group", rule.auditor_group.is_some())]).filter_map(name_if_set)
        {
            errors.add(format!("{path}.{name}"), format!("an agent with {right} can do nothing else; use two rules"));
        }
    }
    if rule.auditor_group.is_some() && rule.groups.is_none() {
        errors.add(format!("{path}.auditor_group"), "needs groups; set groups to the claim that lists them");
    }
}

fn validate_source(source: &SourceConfig, path: &str, errors: &mut Errors) {
    match (&source.pointer, &source.value) {
        (Some(pointer), None) => validate_pointer(pointer, &format!("{path}.pointer"), errors),
        (None, Some(value)) if value.is_empty() => errors.add(format!("{path}.value"), "must not be empty"),
        (None, Some(_)) if source.prefix.is_some() => {
            errors.add(format!("{path}.prefix"), "allowed only together with pointer");
        }
        (None, Some(_)) => {}
        (Some(_), Some(_)) | (None, None) => errors.add(path, "set exactly one of pointer, value"),
    }
}

fn validate_condition(condition: &ConditionConfig, path: &str, errors: &mut Errors) {
    validate_pointer(&condition.pointer, &format!("{path}.pointer"), errors);
    let operators = [
        condition.equals.is_some(),
        condition.one_of.is_some(),
        condition.none_of.is_some(),
        condition.exists.is_some(),
        condition.absent.is_some(),
        condition.prefix.is_some(),
        condition.contains.is_some(),
    ];
    if operators.iter().filter(|given| **given).count() != 1 {
        errors.add(path, "set exactly one of equals, one_of, none_of, exists, absent, prefix, contains");
    }
    if condition.exists == Some(false) || condition.absent == Some(false) {
        errors.add(path, "exists and absent accept only true");
    }
}

fn validate_pointer(pointer: &str, path: &str, errors: &mut Errors) {
    if !pointer.starts_with('/') {
        errors.add(path, format!("{pointer:?} is not a JSON Pointer; it must start with /"));
    }
}
