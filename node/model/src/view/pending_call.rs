//! A pending call of a gateway, in mail and commands. The inputs of its run repeat the call, and only its reason is in the agent's words.

use agentprocess::json::Object;
use quorate_views::Lenient;
use quorate_views::pending_call::PendingCallInputs;

use super::visible::visible;

/// The label and the one line of each input that says more than the call itself.
pub fn facts(inputs: &Object) -> Vec<(String, String)> {
    let inputs = PendingCallInputs::read_lenient(inputs);
    let labelled = [
        ("Earlier calls", inputs.earlier),
        ("Asked by", inputs.agent),
        ("On behalf of", inputs.requester),
        ("The agent’s claim (not checked)", inputs.agent_reason.unwrap_or_default()),
    ];
    let fact = |(label, text): (&str, String)| {
        let words: Vec<_> = text.split_whitespace().collect();
        (!words.is_empty()).then(|| (label.to_owned(), visible(&words.join(" "))))
    };
    labelled.into_iter().filter_map(fact).collect()
}
