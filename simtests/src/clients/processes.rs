//! Generates processes with all kinds of steps.

use agentprocess::time::Span;
use serde_json::{Value, json};

use crate::dice::dice;
use crate::world::world;

/// Retention deletes the runs of this process, and of no other.
pub const SHORT_LIVED: &str = "short-lived";
pub const RETENTION: Span = Span(2000);
pub const NAMES: [&str; 3] = ["first", "second", SHORT_LIVED];
pub const ROLE: &str = "decider";
pub const EVENT: &str = "ping";

pub fn start_arguments(process: &str) -> Value {
    json!({ "process": process, "inputs": { "at": world().now().plus(Span(dice().between(0, 4000))).to_string() } })
}

/// A `PROCESS.md`. Each has another body.
pub fn generate(name: &str) -> String {
    let (last, mut steps) = (dice().between(1, if name == SHORT_LIVED { 2 } else { 5 }), Vec::new());
    for number in 0..last {
        let (id, next) = (format!("s{number}"), format!("s{}", number + 1));
        if dice().percent(15) {
            let branches = [format!("{id}a"), format!("{id}b")];
            steps.push(json!({ "id": id, "parallel": branches, "next": next }));
            steps.extend(branches.map(|id| step(&id, "join")));
            continue;
        }
        let mut step = step(&id, &next);
        if step["output"].is_object() && number + 1 < last && dice().percent(40) {
            step["next"] = json!([next, format!("s{last}")]);
        }
        if step["approve"].is_string() && number > 0 && dice().percent(70) {
            step["on_reject"] = json!("s0");
        }
        steps.push(step);
    }
    steps.push(json!({ "id": format!("s{last}"), "finish": "done" }));
    let front = json!({ "name": name, "description": "Generated.", "inputs": { "at": "datetime" }, "steps": steps });
    format!("---\n{front}\n---\nBody {}.\n", dice().roll())
}

fn step(id: &str, next: &str) -> Value {
    let output = json!({ "n": "number" });
    let mut step = match dice().between(1, 20) {
        1 => {
            let steps = json!({ "start": { "kind": "manual" }, "done": { "kind": "finish", "depends_on": ["start"] } });
            json!({ "agent": "Work.", "output": output, "workflow": { "name": "work", "steps": steps } })
        }
        2..=6 => json!({ "agent": "Work.", "output": output, "due": "1m" }),
        7..=8 => json!({ "agent": "Work.", "output": output, "evidence": ["file"] }),
        9..=11 => {
            json!({ "agent": "Work.", "output": output, "check": [{ "ask": "It is done.", "pass": 0.9, "fail": 0.2 }] })
        }
        12..=13 => json!({ "task": "Work.", "person": ROLE, "output": output }),
        14..=16 => json!({ "approve": "Is it right?", "person": ROLE, "due": "1m" }),
        17..=18 => json!({ "wait_until": "inputs.at" }),
        19 => json!({ "wait_for": EVENT, "timeout": "1m" }),
        _ => json!({ "wait": "1m" }),
    };
    step["id"] = json!(id);
    step["next"] = json!(next);
    step
}
