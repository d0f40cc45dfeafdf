//! The owner of a process that pays. She changes its steps and its rules while runs are open.

use quorate_model::admin::ApplyRequest;
use serde_json::{Value, json};

use super::shape::{APPROVALS, Shape};
use super::{OWNERS, PAYERS, TREASURER, TREASURY, policy};
use crate::clients::bound::bind;
use crate::clients::owner::{operate, remember_source};
use crate::clients::processes::ROLE;
use crate::dice::dice;
use crate::report;
use crate::rules::{self, Need, Numbers, Rules};

pub struct Owner {
    pub process: &'static str,
    /// The latest steps and rules that the cluster has confirmed.
    shape: Shape,
    pub rules: Rules,
}

impl Owner {
    pub async fn publish_any(process: &'static str) -> Option<Self> {
        let shape = Shape::generate();
        let mut rules = policy::generate(&shape);
        // The server refuses a new version with a route that no run can take.
        for needs in rules.gates.values_mut() {
            needs.retain(|need| !need.above.is_empty());
        }
        for rule in rules.actions.values_mut() {
            rule.threshold.get_or_insert(policy::THRESHOLDS[0]);
        }
        Self::publish(process, shape, rules).await
    }

    pub async fn publish(process: &'static str, shape: Shape, rules: Rules) -> Option<Self> {
        let source = shape.source(process);
        remember_source(&source);
        report::note(format_args!("{process} gets the steps {}", json!(shape.steps)));
        let request = ApplyRequest { source, bindings: Some(bindings(&rules).to_string()), dry_run: false };
        let applied = operate(move |operations, operator, id| async move {
            operations.apply_process(&operator.publisher(), id, process, &request).await
        });
        rules::change(process, &rules, async { applied.await.ok() }).await?;
        Some(Self { process, shape, rules })
    }

    pub async fn change_version(&mut self) -> Option<()> {
        *self = Self::publish_any(self.process).await?;
        Some(())
    }

    pub async fn change_rules(&mut self) -> Option<()> {
        if !self.rules.actions.is_empty() && dice().percent(50) {
            // With all else as before, open runs can still make their actions.
            let mut rules = self.rules.clone();
            for rule in rules.actions.values_mut() {
                rule.threshold = dice().percent(80).then(|| dice().of(&policy::THRESHOLDS));
            }
            return self.bind(rules).await;
        }
        self.bind(policy::generate(&self.shape)).await
    }

    /// Lets a step need all approvals before it.
    pub async fn tighten(&mut self, step: &str) -> Option<()> {
        let step = *self.shape.stages.iter().find(|stage| **stage == step)?;
        let approvals = Some(self.shape.before(step, &APPROVALS)).filter(|approvals| !approvals.is_empty())?;
        let needs = approvals.into_iter().map(|approval| Need { approval, above: Numbers::new() }).collect();
        self.bind(Rules { gates: [(step, needs)].into(), ..self.rules.clone() }).await
    }

    pub async fn remove_gates(&mut self) -> Option<()> {
        self.bind(Rules { gates: [].into(), ..self.rules.clone() }).await
    }

    pub async fn bind(&mut self, rules: Rules) -> Option<()> {
        rules::change(self.process, &rules, async { bind(self.process, bindings(&rules)).await.ok() }).await?;
        self.rules = rules;
        Some(())
    }
}

fn bindings(rules: &Rules) -> Value {
    with_people(json!(rules))
}

/// Adds the roles, agents and owners to a file of bindings. Readers and four eyes keep their defaults, as in a first file.
pub fn with_people(mut file: Value) -> Value {
    file["roles"] = json!({ ROLE: TREASURY });
    file["escalations"] = json!(TREASURY);
    file["access"] = json!({ "agents": { "*": [format!("group:{PAYERS}")] } });
    file["access"]["owners"] = json!([format!("id:{TREASURER}"), format!("group:{OWNERS}")]);
    file
}
