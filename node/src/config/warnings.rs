//! Warnings about valid settings that are probably a mistake.

use quorate_adapters::http_client::names_private_address;
use quorate_env::delivery::parse_channel;
use reqwest::Url;
use serde_json::Value;

use super::{Config, ConfigError, Errors};

/// Word processors replace straight quotes, and YAML takes the curly ones as a part of the text.
pub(super) fn warn_of_curly_quotes(path: &str, setting: &Value, warnings: &mut Vec<ConfigError>) {
    const QUOTES: [char; 6] = ['“', '”', '„', '‘', '’', '‚'];
    let is_quoted = |text: &str| text.starts_with(QUOTES) || text.ends_with(['“', '”']);
    let warning =
        |path: &str| ConfigError::new(path, "the curly quotes are a part of the text; use straight ones (\")");
    match setting {
        Value::String(text) if is_quoted(text) => warnings.push(warning(path)),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                warn_of_curly_quotes(&format!("{path}[{index}]"), item, warnings);
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                warnings.extend(is_quoted(name).then(|| warning(&path)));
                warn_of_curly_quotes(&path, member, warnings);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

impl Config {
    pub(super) fn warnings(&self) -> Vec<ConfigError> {
        let mut warnings = Errors::default();
        if self.public_url.trim_end_matches('/').ends_with("/mcp") {
            warnings.add("public_url", "ends in /mcp, but the server adds /mcp itself; remove it");
        }
        self.warn_about_operators(&mut warnings);
        self.warn_about_channels(&mut warnings);
        if let Some(cluster) = self.cluster.as_ref().filter(|cluster| cluster.insecure) {
            let message =
                format!("anyone who can connect to {} can read and change all data; set cluster.tls", cluster.listen);
            warnings.add("cluster.insecure", message);
        }
        if self.cluster.as_ref().is_some_and(|cluster| cluster.bootstrap_expect % 2 == 0) {
            let message = "an even number of nodes survives no more failures than one node less; use an odd number";
            warnings.add("cluster.bootstrap_expect", message);
        }
        if self.backup.as_ref().is_some_and(|backup| backup.start_empty) {
            let message = "nodes that lose their data start empty instead of waiting for a restore; remove it after the first start";
            warnings.add("backup.start_empty", message);
        }
        if !self.admin_listen.ip().is_loopback() {
            let message = "administration uses plain HTTP on this address; use a loopback address, or a reverse proxy \
                           with TLS";
            warnings.add("admin_listen", message);
        }
        if self.admin_listen.ip().is_unspecified() && self.allowed_hosts.is_empty() {
            let message = "empty, so administration accepts only the host of public_url and loopback names; add the \
                           names and addresses that operators use";
            warnings.add("allowed_hosts", message);
        }
        warnings.into_vec()
    }

    /// No error, since 896ce22 starts with these settings.
    fn warn_about_channels(&self, warnings: &mut Errors) {
        if self.notifications.private_addresses {
            return;
        }
        for (name, organization) in &self.organizations {
            for (group, addresses) in &organization.members {
                for (index, address) in addresses.iter().enumerate() {
                    let url = parse_channel(address).and_then(|(url, _)| Url::parse(url).ok());
                    if url.is_some_and(|url| names_private_address(&url)) {
                        let message =
                            "is a private address, so it gets no messages; set notifications.private_addresses to true";
                        warnings.add(format!("organizations.{name}.members.{group}[{index}]"), message);
                    }
                }
            }
        }
    }

    fn warn_about_operators(&self, warnings: &mut Errors) {
        if self.auth.issuers.is_empty() {
            warnings.add("auth.issuers", "empty, so nobody can sign in; add a token issuer");
        }
        let rules = || self.auth.issuers.iter().flat_map(|issuer| &issuer.identities);
        if !rules().any(|rule| rule.operator_group.is_some()) && rules().next().is_some() {
            let message = "no rule sets operator_group, so nobody can publish processes, cancel runs or decide \
                           escalations; set it in a rule for humans";
            warnings.add("auth.issuers", message);
        }
        for (index, issuer) in self.auth.issuers.iter().enumerate() {
            let mut clients = issuer.identities.iter().filter_map(|rule| rule.clients.as_ref());
            if let Some(sign_in) = &issuer.sign_in
                && !clients.any(|clients| clients.one_of.contains(&sign_in.client_id))
            {
                let message = format!(
                    "no identity rule lists the client {}, so nobody can sign in with it; add it to clients.one_of of the \
                     rule for people",
                    sign_in.client_id
                );
                warnings.add(format!("auth.issuers[{index}].sign_in.client_id"), message);
            }
        }
        for group in rules().filter_map(|rule| rule.operator_group.as_ref()) {
            if *group != self.operator_group {
                let message = format!(
                    "an identity rule makes the members of {group} operators, but work for operators goes to {}; use \
                     the same group in both",
                    self.operator_group
                );
                warnings.add("operator_group", message);
            }
        }
    }
}
