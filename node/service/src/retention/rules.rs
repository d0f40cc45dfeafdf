//! How long runs are kept after their end.

use std::collections::BTreeMap;

use agentprocess::time::Span;
use quorate_model::settings::Errors;

use crate::organization::{Organization, RetentionConfig};

/// Keeps runs for ever, also if there is a shorter time for all organizations.
const FOREVER: &str = "forever";
/// A client must be able to repeat a call with the same request id.
const DAYS_MIN: u64 = 1;
const DAY_MS: u64 = 24 * 3_600_000;

/// `None` keeps runs for ever.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// For organizations without a rule.
    pub default: Option<Span>,
    pub organizations: BTreeMap<String, OrganizationRules>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OrganizationRules {
    /// For processes without a rule.
    pub default: Option<Span>,
    pub processes: BTreeMap<String, Option<Span>>,
}

impl Rules {
    /// From valid settings.
    pub fn new(config: &RetentionConfig, organizations: &BTreeMap<String, Organization>) -> Self {
        let parse = |text: &String| parse(text).unwrap_or(None);
        let default = config.ended_runs.as_ref().and_then(parse);
        let rules = organizations.iter().map(|(name, organization)| {
            let retention = &organization.retention;
            let processes = retention.processes.iter().map(|(process, text)| (process.clone(), parse(text)));
            let rules = OrganizationRules {
                default: retention.ended_runs.as_ref().map_or(default, parse),
                processes: processes.collect(),
            };
            (name.clone(), rules)
        });
        Self { default, organizations: rules.collect() }
    }

    /// How long the runs of a process are kept after their end.
    pub fn ended_runs(&self, org: &str, process: &str) -> Option<Span> {
        match self.organizations.get(org) {
            Some(rules) => rules.processes.get(process).copied().unwrap_or(rules.default),
            None => self.default,
        }
    }
}

fn parse(text: &str) -> Result<Option<Span>, String> {
    if text == FOREVER {
        return Ok(None);
    }
    match Span::parse(text) {
        Some(span) if span.0 >= DAYS_MIN * DAY_MS => Ok(Some(span)),
        Some(_) | None => {
            Err(format!("{text:?} must be a number of days such as 365d, at least {DAYS_MIN}d, or {FOREVER}"))
        }
    }
}

/// Checks a time in the settings.
pub fn validate(text: &str, path: String, errors: &mut Errors) {
    if let Err(error) = parse(text) {
        errors.add(path, error);
    }
}
