//! The answer to a call, and what a check expects of it.

use std::ops::Index;

use serde_json::Value;

use crate::json::{at, number_text, same_number};
use crate::mcp::shorten;
use crate::test::{Outcome, failed};
use crate::time::seconds;

pub struct Answer {
    /// The call and its caller, such as `claim by agent`.
    call: String,
    /// The JSON text of `{ok, data}` or `{ok, error}`, or why there is none.
    text: Result<String, String>,
    value: Value,
}

/// The data of an accepted call.
#[derive(Debug, Clone)]
pub struct Data {
    call: String,
    text: String,
    value: Value,
}

impl Answer {
    pub fn new(call: String, text: Result<String, String>) -> Self {
        let value = text.as_ref().ok().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        Self { call, text, value }
    }

    fn is_ok(&self) -> bool {
        self.value["ok"] == true
    }

    pub fn is_retry(&self) -> bool {
        self.value["ok"] == false && self.value["error"]["code"] == "retry"
    }

    pub fn run_id(&self) -> Option<String> {
        at(&self.value, "data.run.id")?.as_str().map(str::to_owned)
    }

    /// The whole answer, or what came in its place.
    pub fn summary(&self) -> String {
        match &self.text {
            Ok(text) => shorten(text),
            Err(error) => error.clone(),
        }
    }

    /// `{ok, data}` or `{ok, error}`.
    pub fn envelope(&self) -> &Value {
        &self.value
    }

    pub fn ok(self) -> Outcome<Data> {
        if self.is_ok() && self.value["data"].is_object() {
            let text = self.text.unwrap_or_default();
            return Ok(Data { call: self.call, text, value: self.value["data"].clone() });
        }
        failed(format!("{} succeeds", self.call), self.summary())
    }

    /// The call is refused, with any code.
    pub fn not_ok(self) -> Outcome {
        if self.value["ok"] == false && self.value["error"]["code"].is_string() {
            return Ok(());
        }
        failed(format!("{} is refused", self.call), self.summary())
    }

    /// The call is refused with this code. Returns the issues.
    pub fn refused(self, code: &str) -> Outcome<Vec<String>> {
        if self.value["ok"] == false && self.value["error"]["code"] == code {
            let issues = self.value["error"]["issues"].as_array().into_iter().flatten();
            return Ok(issues.filter_map(|issue| issue.as_str().map(str::to_owned)).collect());
        }
        failed(format!("{} is refused as `{code}`", self.call), self.summary())
    }

    pub fn invalid(self) -> Outcome {
        self.refused("invalid").map(drop)
    }

    pub fn forbidden(self) -> Outcome {
        self.refused("forbidden").map(drop)
    }

    pub fn not_found(self) -> Outcome {
        self.refused("not_found").map(drop)
    }

    pub fn stale(self) -> Outcome {
        self.refused("stale").map(drop)
    }

    /// The call is refused as `conflict` with this one issue.
    pub fn conflict(self, issue: &str) -> Outcome {
        let (call, came) = (self.call.clone(), self.summary());
        if self.refused("conflict")? == [issue] {
            return Ok(());
        }
        failed(format!("{call} is refused as `conflict` with issues [\"{issue}\"]"), came)
    }

    /// The submission is refused, with one issue for each of these beginnings, and no others.
    pub fn not_accepted(self, issues: &[&str]) -> Outcome {
        self.refused_for("not_accepted", issues)
    }

    pub fn refused_for(self, code: &str, issues: &[&str]) -> Outcome {
        let (call, came) = (self.call.clone(), self.summary());
        let mut listed = self.refused(code)?;
        let count = listed.len();
        for expected in issues {
            if let Some(found) = listed.iter().position(|issue| issue.starts_with(expected)) {
                listed.remove(found);
            }
        }
        if listed.is_empty() && count == issues.len() {
            return Ok(());
        }
        failed(format!("{call} is refused as `{code}` with {} issues, which begin with {issues:?}", issues.len()), came)
    }
}

impl Data {
    pub fn value(&self) -> &Value {
        &self.value
    }

    /// The value at a path such as `run.state` or `steps.approve.state`.
    pub fn at(&self, path: &str) -> Outcome<Value> {
        match at(&self.value, path) {
            Some(value) => Ok(value.clone()),
            None => failed(format!("the result of {} has `{path}`", self.call), shorten(&self.value.to_string())),
        }
    }

    pub fn text(&self, path: &str) -> Outcome<String> {
        let value = self.at(path)?;
        match value.as_str() {
            Some(text) => Ok(text.to_owned()),
            None => failed(format!("`{path}` in the result of {} is a string", self.call), value.to_string()),
        }
    }

    pub fn expect(&self, path: &str, expected: impl Into<Value>) -> Outcome {
        let (expected, got) = (expected.into(), self.at(path)?);
        if got == expected {
            return Ok(());
        }
        failed(format!("`{path}` in the result of {} is {expected}", self.call), got.to_string())
    }

    pub fn absent(&self, path: &str) -> Outcome {
        match at(&self.value, path) {
            None => Ok(()),
            Some(value) => failed(format!("the result of {} has no `{path}`", self.call), value.to_string()),
        }
    }

    /// The object at a path has exactly these keys. Those with `?` may be missing.
    pub fn shape(&self, path: &str, keys: &str) -> Outcome {
        let object = self.at(path)?;
        let known: Vec<_> =
            keys.split_whitespace().map(|key| (key.trim_end_matches('?'), key.ends_with('?'))).collect();
        let complete = known.iter().all(|(key, optional)| *optional || object.get(key).is_some());
        let exact = object.as_object().is_some_and(|o| o.keys().all(|key| known.iter().any(|(known, _)| key == known)));
        if complete && exact {
            return Ok(());
        }
        let place = if path.is_empty() { String::new() } else { format!("`{path}` in ") };
        failed(format!("{place}the result of {} has exactly the keys {keys}", self.call), shorten(&object.to_string()))
    }

    /// The time at a path, in seconds since 1970.
    pub fn time(&self, path: &str) -> Outcome<f64> {
        let text = self.text(path)?;
        match seconds(&text) {
            Some(time) => Ok(time),
            None => failed(format!("`{path}` in the result of {} is an RFC 3339 time", self.call), text),
        }
    }

    /// This text is nowhere in the result.
    pub fn lacks(&self, text: &str) -> Outcome {
        if self.text.contains(text) {
            return failed(format!("the result of {} does not contain {text}", self.call), shorten(&self.text));
        }
        Ok(())
    }

    /// A part of the result, such as an item of a list.
    #[must_use]
    pub fn with(&self, part: Value) -> Self {
        Self { call: self.call.clone(), text: part.to_string(), value: part }
    }

    pub fn states(&self, steps: &[(&str, Option<&str>)]) -> Outcome {
        steps.iter().try_for_each(|(step, state)| self.expect(&format!("steps.{step}.state"), *state))
    }

    /// The number at a path through objects has exactly this value.
    pub fn number(&self, path: &str, expected: &str) -> Outcome {
        let got = number_text(&self.text, &format!("data.{path}")).unwrap_or_else(|| "nothing".to_owned());
        if same_number(&got, expected) {
            return Ok(());
        }
        failed(format!("`{path}` in the result of {} is exactly {expected}", self.call), got)
    }
}

impl Index<&str> for Data {
    type Output = Value;

    fn index(&self, key: &str) -> &Value {
        &self.value[key]
    }
}
