//! Settings of the evaluator for checks.

use std::collections::BTreeMap;
use std::time::Duration;

use agentprocess::json::Number;
use quorate_adapters::evaluator::http::Http;
use quorate_adapters::evaluator::openai::OpenAi;
use quorate_adapters::http_client::{ServiceClient, names_private_address};
use quorate_proto::Thresholds;
use quorate_service::api::{CheckSettings, EVALUATOR_TIMEOUT_MAX_S};
use quorate_service::evaluator::{Endpoint, Evaluator, Limits};
use serde::Deserialize;

use super::Errors;
use super::validate::validate_service_url;

/// The evaluator for checks. All nodes need the same settings.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EvaluatorConfig {
    pub kind: EvaluatorKind,
    /// For `http`: where to send the requests.
    pub url: Option<String>,
    /// For `openai`: the URL without `/chat/completions`.
    pub base_url: Option<String>,
    /// For `openai`: the name of the model.
    pub model: Option<String>,
    /// For `openai`: how long a reasoning model thinks, such as `low`. `None`: its default.
    pub reasoning_effort: Option<String>,
    /// Name of the environment variable with the API key, which is sent as bearer token.
    pub api_key_env: Option<String>,
    /// Whether the evaluator may have a private or local address.
    pub private_addresses: bool,
    /// Time limit of a check, in seconds.
    pub timeout_s: u64,
    /// Maximum number of checks at the same time, for each node.
    pub concurrent_max: u32,
    /// `limits.checkPass`
    pub pass: serde_json::Number,
    /// `limits.checkFail`
    pub fail: Option<serde_json::Number>,
    /// `limits.checkConfidence`
    pub confidence: serde_json::Number,
    /// `limits.checkStateBytes`
    pub data_bytes_max: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EvaluatorKind {
    Http,
    Openai,
}

impl Default for EvaluatorConfig {
    fn default() -> Self {
        let CheckSettings { thresholds, data_bytes_max, timeout } = CheckSettings::default();
        let number = |number: &Number| number.as_str().parse().unwrap_or_else(|_| 1.into());
        Self {
            kind: EvaluatorKind::Http,
            url: None,
            base_url: None,
            model: None,
            reasoning_effort: None,
            api_key_env: None,
            private_addresses: false,
            timeout_s: timeout.as_secs(),
            concurrent_max: 16,
            pass: number(&thresholds.pass),
            fail: thresholds.fail.as_ref().map(number),
            confidence: number(&thresholds.confidence),
            data_bytes_max,
        }
    }
}

impl EvaluatorConfig {
    pub(super) fn validate(&self, environment: &BTreeMap<String, String>, errors: &mut Errors) {
        let (name, url) = self.address();
        match url.as_deref().map(|url| validate_service_url(url).map(|()| reqwest::Url::parse(url))) {
            None => errors.add(format!("evaluator.{name}"), "required"),
            Some(Err(error)) => errors.add(format!("evaluator.{name}"), error),
            Some(Ok(Ok(url))) if !self.private_addresses && names_private_address(&url) => {
                let message = "is a private address; set evaluator.private_addresses to true to allow it";
                errors.add(format!("evaluator.{name}"), message);
            }
            Some(Ok(_)) => {}
        }
        let is_openai = self.kind == EvaluatorKind::Openai;
        if is_openai && self.model.as_ref().is_none_or(String::is_empty) {
            errors.add("evaluator.model", "required; set the name of the model");
        }
        let unused = [
            ("url", self.url.is_some() && is_openai),
            ("base_url", self.base_url.is_some() && !is_openai),
            ("model", self.model.is_some() && !is_openai),
            ("reasoning_effort", self.reasoning_effort.is_some() && !is_openai),
        ];
        for (name, _) in unused.iter().filter(|(_, unused)| *unused) {
            errors.add(format!("evaluator.{name}"), "not allowed with this kind of evaluator; remove it");
        }
        if let Some(name) = &self.api_key_env
            && environment.get(name).is_none_or(String::is_empty)
        {
            errors.add("evaluator.api_key_env", format!("the environment variable {name} must hold the API key"));
        }
        let ranges = [
            ("timeout_s", self.timeout_s, (1, EVALUATOR_TIMEOUT_MAX_S)),
            ("concurrent_max", u64::from(self.concurrent_max), (1, 1000)),
            ("data_bytes_max", self.data_bytes_max, (1024, 16 << 20)),
        ];
        for (name, value, (min, max)) in ranges {
            if value < min || value > max {
                errors.add(format!("evaluator.{name}"), format!("is {value}, but must be from {min} to {max}"));
            }
        }
        let thresholds =
            [("pass", Some(&self.pass)), ("fail", self.fail.as_ref()), ("confidence", Some(&self.confidence))];
        for (name, value) in thresholds {
            if value.is_some_and(|value| !(Number::from(0)..=Number::from(1)).contains(&exact(value))) {
                errors.add(format!("evaluator.{name}"), "must be a number from 0 to 1");
            }
        }
        if self.fail.as_ref().is_some_and(|fail| exact(fail) > exact(&self.pass)) {
            errors.add("evaluator.fail", "must not be above evaluator.pass");
        }
    }

    pub fn settings(&self) -> CheckSettings {
        let (pass, fail, confidence) = (exact(&self.pass), self.fail.as_ref().map(exact), exact(&self.confidence));
        CheckSettings {
            thresholds: Thresholds { pass, fail, confidence },
            data_bytes_max: self.data_bytes_max,
            timeout: Duration::from_secs(self.timeout_s),
        }
    }

    /// The evaluator of valid settings.
    pub fn evaluator(&self, environment: impl Fn(&str) -> Option<String>) -> Result<Evaluator, reqwest::Error> {
        let timeout = Duration::from_secs(self.timeout_s);
        let url = self.address().1.clone().unwrap_or_default();
        let client = ServiceClient::new(&url, timeout, self.private_addresses)?;
        let api_key = self.api_key_env.as_deref().and_then(environment);
        let endpoint: Box<dyn Endpoint> = match self.kind {
            EvaluatorKind::Http => Box::new(Http::new(client, &url, api_key)),
            EvaluatorKind::Openai => {
                let openai = OpenAi::new(client, &url, self.model.clone().unwrap_or_default(), api_key);
                Box::new(openai.with_reasoning_effort(self.reasoning_effort.clone()))
            }
        };
        Ok(Evaluator::new(endpoint, Limits { timeout, concurrent_max: self.concurrent_max }))
    }

    /// The name and value of the setting with the address.
    fn address(&self) -> (&'static str, &Option<String>) {
        match self.kind {
            EvaluatorKind::Http => ("url", &self.url),
            EvaluatorKind::Openai => ("base_url", &self.base_url),
        }
    }
}

/// The number as it was written, if it has no more digits than a double.
fn exact(number: &serde_json::Number) -> Number {
    Number::parse(&number.to_string()).unwrap_or_else(|| Number::from(2))
}
