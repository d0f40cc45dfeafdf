//! Generates the steps of a process that pays.
//!
//! `assess` comes first. Some of `amend`, `budget` and `release` follow in any order, two of them perhaps in parallel. Then come `pay`,
//! perhaps `review`, and `end`. An agent can skip all steps up to `pay`. A rejection goes back to any earlier step, also a skipped one.
//! In seeds with actions, the agents of `amend` and `quote` may also work in parallel, before or after `assess`.

use serde_json::{Value, json};

use crate::clients::processes::ROLE;
use crate::dice::dice;
use crate::world::world;

pub const APPROVALS: [&str; 3] = ["budget", "release", "review"];
pub const AGENT_STEPS: [&str; 4] = ["assess", "amend", "quote", "pay"];
pub const PARALLEL: &str = "both";

#[derive(Clone)]
pub struct Shape {
    /// Without the branches.
    pub stages: Vec<&'static str>,
    branches: Vec<&'static str>,
    pub steps: Vec<Value>,
}

impl Shape {
    pub fn generate() -> Self {
        let mut middle = vec!["amend", "budget", "release"];
        middle.sort_by_cached_key(|id| if *id == "amend" && dice().percent(30) { 0 } else { dice().roll() });
        middle.truncate(dice().of(&[2, 3, 3]));
        let mut branches = Vec::new();
        if dice().percent(25) {
            branches = middle.split_off(middle.len() - 2);
            middle.push(PARALLEL);
        }
        let last: &[_] = if dice().percent(50) { &["pay", "review", "end"] } else { &["pay", "end"] };
        if world().setup.has_actions && dice().percent(30) {
            let first = dice().of(&[["assess", PARALLEL, "release"], [PARALLEL, "assess", "release"]]);
            return Self::new([&first, last].concat(), vec!["amend", "quote"]);
        }
        Self::new([&["assess"], &middle[..], last].concat(), branches)
    }

    pub fn new(stages: Vec<&'static str>, branches: Vec<&'static str>) -> Self {
        let payment = stages.iter().position(|id| *id == "pay").expect("a step that pays");
        let mut steps = Vec::new();
        for (index, id) in stages.iter().enumerate() {
            if *id == PARALLEL {
                steps.push(json!({ "id": id, "parallel": branches, "next": stages[index + 1] }));
                for id in &branches {
                    let mut branch = step(id);
                    branch["next"] = json!("join");
                    steps.push(branch);
                }
                continue;
            }
            let mut step = step(id);
            if APPROVALS.contains(id) {
                let earlier = &stages[..index];
                let amends = earlier.contains(&"amend") && dice().percent(50);
                step["on_reject"] = json!(if amends { "amend" } else { dice().of(earlier) });
            } else if index + 1 < payment {
                step["next"] = json!(stages[index + 1..=payment]);
            }
            steps.push(step);
        }
        Self { stages, branches, steps }
    }

    /// The text of its `PROCESS.md`.
    pub fn source(&self, name: &str) -> String {
        let inputs = json!({ "n": { "type": "number", "optional": true } });
        let front = json!({ "name": name, "description": "Pays.", "inputs": inputs, "steps": self.steps });
        format!("---\n{front}\n---\nBody.\n")
    }

    /// Those of `ids` from which a run can go forward to `step`.
    pub fn before(&self, step: &str, ids: &[&'static str]) -> Vec<&'static str> {
        let is_before = |id: &&str| self.stage_of(id).is_some_and(|stage| Some(stage) < self.stage_of(step));
        ids.iter().copied().filter(is_before).collect()
    }

    fn stage_of(&self, step: &str) -> Option<usize> {
        let id = if self.branches.contains(&step) { PARALLEL } else { step };
        self.stages.iter().position(|stage| *stage == id)
    }
}

fn step(id: &str) -> Value {
    if APPROVALS.contains(&id) {
        json!({ "id": id, "approve": "Is it right?", "person": ROLE })
    } else if AGENT_STEPS.contains(&id) {
        json!({ "id": id, "agent": "Work.", "output": { "n": "number" } })
    } else {
        json!({ "id": id, "finish": "done" })
    }
}
