//! Reads the retention rules in the settings.

use std::collections::BTreeMap;

use agentprocess::time::Span;
use quorate_model::settings::Errors;
use quorate_proto::retention::{OrganizationRules, Rules};

use crate::organization::{Organization, RetentionConfig};

/// Keeps runs for ever, also if there is a shorter time for all organizations.
const FOREVER: &str = "forever";
/// The shortest retention time. A client must be able to repeat a call with the same request id.
const DAYS_MIN: u64 = 1;
const DAY_MS: u64 = 24 * 3_600_000;

/// The rules of valid settings, without the window of the backup.
pub fn rules_of(config: &RetentionConfig, organizations: &BTreeMap<String, Organization>) -> Rules {
    let parse = |text: &String| parse(text).unwrap_or(None);
    let default = config.ended_runs.as_ref().and_then(parse);
    let organizations = organizations.iter().filter_map(|(name, Organization { retention, .. })| {
        let processes = retention.processes.iter().map(|(process, text)| (process.clone(), parse(text)));
        let rules = OrganizationRules {
            default: retention.ended_runs.as_ref().map_or(default, parse),
            processes: processes.collect(),
        };
        (retention.ended_runs.is_some() || !rules.processes.is_empty()).then(|| (name.clone(), rules))
    });
    Rules {
        default,
        organizations: organizations.collect(),
        unused_uploads: config.unused_uploads.as_ref().and_then(parse),
        backup_window: Span(0),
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

pub fn validate(text: &str, path: String, errors: &mut Errors) {
    if let Err(error) = parse(text) {
        errors.add(path, error);
    }
}
