//! The standard variables of OpenTelemetry for headers and resource attributes.

use anyhow::Context as _;
use opentelemetry::KeyValue;
use opentelemetry_sdk::Resource;
use percent_encoding::percent_decode_str;
use reqwest::header::{HeaderName, HeaderValue};

const HEADERS: [&str; 2] = ["OTEL_EXPORTER_OTLP_TRACES_HEADERS", "OTEL_EXPORTER_OTLP_HEADERS"];
const ATTRIBUTES: &str = "OTEL_RESOURCE_ATTRIBUTES";

/// The exporter reads these variables itself, and would silently drop a malformed entry. Errors do not show it, since it holds a key.
pub(super) fn check_headers(environment: impl Fn(&str) -> Option<String>) -> anyhow::Result<()> {
    for variable in HEADERS {
        for (number, (name, value)) in (1..).zip(pairs(variable, &environment(variable).unwrap_or_default())?) {
            let is_valid = name.parse::<HeaderName>().is_ok() && value.parse::<HeaderValue>().is_ok();
            anyhow::ensure!(is_valid, "{variable}: entry {number} is no valid HTTP header; write NAME=VALUE in ASCII");
        }
    }
    Ok(())
}

/// What all spans say about this node. The variables override our own attributes.
pub(super) fn resource(address: &str, environment: impl Fn(&str) -> Option<String>) -> anyhow::Result<Resource> {
    let own =
        [("service.name", "quorate"), ("service.version", env!("CARGO_PKG_VERSION")), ("service.instance.id", address)];
    let given = pairs(ATTRIBUTES, &environment(ATTRIBUTES).unwrap_or_default())?;
    let name = environment("OTEL_SERVICE_NAME").filter(|name| !name.is_empty());
    Ok(Resource::builder_empty()
        .with_attributes(own.map(|(key, value)| KeyValue::new(key, value.to_owned())))
        .with_attributes(given.into_iter().map(|(key, value)| KeyValue::new(key, value)))
        .with_attributes(name.map(|name| KeyValue::new("service.name", name)))
        .build())
}

/// Parses `a=1,b=2`, with percent-encoding. The detector of the SDK does not decode it.
fn pairs(variable: &str, text: &str) -> anyhow::Result<Vec<(String, String)>> {
    let decode = |text: &str| percent_decode_str(text.trim()).decode_utf8_lossy().into_owned();
    let entries = text.split(',').enumerate().filter(|(_, entry)| !entry.trim().is_empty());
    entries
        .map(|(index, entry)| {
            let pair = entry.split_once('=').map(|(name, value)| (decode(name), decode(value)));
            let fix = "write NAME=VALUE, and %2C for a comma in a value";
            pair.with_context(|| format!("{variable}: entry {} has no =; {fix}", index + 1))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn variables<const N: usize>(all: [(&'static str, &'static str); N]) -> impl Fn(&str) -> Option<String> {
        move |name| all.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned())
    }

    #[test]
    fn malformed_headers_stop_the_start_and_errors_hide_them() {
        check_headers(variables([(HEADERS[1], "Authorization=Basic%20YQ==, x-team = a%2Cb,")])).unwrap();
        for text in ["a=1,secret", "a=1,b=secret%0A", "a=1,secret key=2", "a=1,b=secret%C3%BC"] {
            let error = format!("{:#}", check_headers(variables([(HEADERS[1], text)])).unwrap_err());
            assert!(error.starts_with("OTEL_EXPORTER_OTLP_HEADERS: entry 2") && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn variables_add_and_override_attributes() {
        let get =
            |resource: &Resource, key: &'static str| resource.get(&opentelemetry::Key::new(key)).unwrap().to_string();
        let attributes = (ATTRIBUTES, "service.name=flows,site=Z%C3%BCrich");
        let found = resource("node-1", variables([attributes])).unwrap();
        let values = ["service.name", "site", "service.instance.id"].map(|key| get(&found, key));
        assert_eq!(values, ["flows", "Zürich", "node-1"]);
        let named = resource("node-1", variables([attributes, ("OTEL_SERVICE_NAME", "q")])).unwrap();
        assert_eq!(get(&named, "service.name"), "q");
    }
}
