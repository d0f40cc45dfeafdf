//! Environment variables. `std::env::vars` panics if any of them is not UTF-8, even one of another program.

use std::collections::BTreeMap;

use crate::config::ConfigError;

/// Returns the environment variables that are valid UTF-8.
pub(super) fn variables() -> BTreeMap<String, String> {
    let all = std::env::vars_os();
    all.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?))).collect()
}

/// An error for each of our own variables that [`variables`] leaves out. Otherwise a setting would be ignored.
pub(super) fn unreadable_settings() -> Vec<ConfigError> {
    let unreadable = std::env::vars_os().filter(|(_, value)| value.to_str().is_none());
    let names = unreadable.filter_map(|(name, _)| name.into_string().ok());
    // These two are paths, which can have any bytes.
    let settings =
        names.filter(|name| name.starts_with("QUORATE_") && !matches!(&**name, "QUORATE_CONFIG" | "QUORATE_CACHE"));
    settings.map(|name| ConfigError::new(name, "the value of this environment variable must be UTF-8")).collect()
}
