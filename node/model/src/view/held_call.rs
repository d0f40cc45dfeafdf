//! A call that a gateway holds, in mail and commands. The inputs of its run repeat the call, and only its reason is in the agent's words.

use agentprocess::json::{Object, Value};

use super::visible::visible;

const LABELS: [(&str, &str); 4] = [
    ("earlier", "Earlier calls"),
    ("agent", "Asked by"),
    ("requester", "On behalf of"),
    ("agent_reason", "The agent’s claim (not checked)"),
];

/// The label and the one line of each input that says more than the call itself.
pub fn facts(inputs: &Object) -> Vec<(String, String)> {
    let fact = |(name, label): (&str, &str)| {
        let words: Vec<_> = inputs.get(name).and_then(Value::as_str)?.split_whitespace().collect();
        (!words.is_empty()).then(|| (label.to_owned(), visible(&words.join(" "))))
    };
    LABELS.into_iter().filter_map(fact).collect()
}
