//! The secrets of organizations, which the bindings of their processes name.

use std::collections::BTreeMap;

use agentprocess::is_valid_id;
use anyhow::anyhow;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_service::organization::Secret;
use quorate_views::encoding::decode;

use super::validate::WEBHOOK_SECRET_BYTES_MIN;
use super::{Config, Errors, Organization};

/// The value, without white space at its ends.
pub(super) fn read(secret: &Secret, environment: &dyn Fn(&str) -> Option<String>) -> Result<String, String> {
    let text = match (&secret.variable, &secret.file) {
        (Some(variable), None) => {
            environment(variable).ok_or_else(|| format!("set the environment variable {variable}"))?
        }
        (None, Some(file)) => {
            let bytes = std::fs::read(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
            decode(&bytes, None).map_err(|error| format!("{}: {error}", file.display()))?
        }
        (None, None) | (Some(_), Some(_)) => return Err("set either secret_env or secret_file".to_owned()),
    };
    let text = text.trim();
    let key = text.strip_prefix("whsec_").and_then(|encoded| STANDARD.decode(encoded).ok());
    if key.map_or(text.len(), |key| key.len()) < WEBHOOK_SECRET_BYTES_MIN {
        return Err(format!("the secret is too short; use at least {WEBHOOK_SECRET_BYTES_MIN} bytes"));
    }
    Ok(text.to_owned())
}

impl Config {
    pub(super) fn validate_secrets(&self, environment: &BTreeMap<String, String>, errors: &mut Errors) {
        for (org, organization) in &self.organizations {
            for (name, secret) in &organization.secrets {
                let path = format!("organizations.{org}.secrets.{name}");
                if !is_valid_id(name) {
                    errors.add(path, "a name starts with a letter, and has at most 64 of a-z, 0-9, _ and -");
                } else if let Err(error) = read(secret, &|variable| environment.get(variable).cloned()) {
                    errors.add(path, error);
                }
            }
        }
    }

    /// The organizations with the present values of their secrets.
    pub fn organizations_with_secrets(
        &self,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> anyhow::Result<BTreeMap<String, Organization>> {
        let mut organizations = self.organizations.clone();
        for (org, organization) in &mut organizations {
            for (name, secret) in &mut organization.secrets {
                let value =
                    read(secret, environment).map_err(|why| anyhow!("organizations.{org}.secrets.{name}: {why}"))?;
                secret.set_value(value);
            }
        }
        Ok(organizations)
    }
}
