//! `describe` (DESC-LIMITS).

use agentprocess::json::{Number, Object, Value};
use agentprocess::{CHECK_PROFILE, PARALLEL_PROFILE, WORKFLOW_PROFILE};
use quorate_views::server::{DescribeAnswer, Limits};
use quorate_views::{Raw, View};

use crate::api::access::ACCESS_PROFILE;
use crate::api::{Api, CLAIMS_PROFILE, TAKE_PROFILE, TOOLS_PROFILE, tools};

impl Api {
    pub(crate) fn describe(&self) -> Value {
        let mut person = Object::new();
        person.set("format", "email");
        let checks = &self.settings.checks;
        let limits = Limits {
            run_data_bytes: Some(self.settings.run_data_bytes_max),
            check_pass: Some(checks.thresholds.pass.clone()),
            check_fail: checks.thresholds.fail.clone(),
            check_confidence: Some(checks.thresholds.confidence.clone()),
            check_state_bytes: Some(checks.data_bytes_max),
        };
        let mut profiles = vec![PARALLEL_PROFILE.to_owned()];
        profiles.extend(self.evaluator.as_ref().map(|_| CHECK_PROFILE.to_owned()));
        let always = [
            WORKFLOW_PROFILE,
            CLAIMS_PROFILE,
            ACCESS_PROFILE,
            TOOLS_PROFILE,
            TAKE_PROFILE,
            tools::OUTCOMES_PROFILE,
            tools::ACTIONS_PROFILE,
            tools::GATEWAY_PROFILE,
            tools::PENDING_PROFILE,
        ];
        profiles.extend(always.map(str::to_owned));
        profiles.extend(self.is_copy().then(|| tools::COPY_PROFILE.into()));
        DescribeAnswer {
            protocol: "agentprocess".to_owned(),
            version: "core-2".to_owned(),
            profiles,
            lease_seconds: Raw::new(seconds(self.settings.lease.0)),
            person,
            tools: tools().iter().map(|tool| tool.name.to_owned()).collect(),
            max_upload_bytes: Some(self.settings.upload_bytes_max),
            limits,
        }
        .into_json()
    }
}

fn decimal(text: &str) -> Value {
    Number::parse(text).map_or(Value::Null, Value::Number)
}

fn seconds(millis: u64) -> Value {
    let (whole, rest) = (millis / 1000, millis % 1000);
    if rest == 0 { whole.into() } else { decimal(&format!("{whole}.{rest:03}")) }
}
