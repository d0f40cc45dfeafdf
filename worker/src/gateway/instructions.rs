//! The instructions that an agent gets when it connects.

use super::accepted::AcceptedTools;

const ABOUT_CALLS: &str = "You are connected through a gateway, which has the company's tools. Their names have two underscores. \
    If an answer says “Not done yet”, the call has not happened: follow that answer, and do not look for another way to the same effect.";
const ABOUT_CLAIMS: &str =
    "While you work on a claimed step, pass its latest token to each of the company's tools as quorate_claim.";
/// The number of characters of instructions that Claude Code reads of each server. A gateway is one server.
const READ_CHARS_MAX: usize = 4096;

/// `about_steps` is the text of the cluster, if the agent gets the tools of the protocol.
pub fn text(accepted: &AcceptedTools, about_steps: Option<&str>) -> String {
    let mut parts = vec![ABOUT_CALLS.to_owned()];
    for (server, text) in &accepted.instructions {
        parts.push(format!("About the tools of {server}:\n{text}"));
    }
    parts.extend(about_steps.map(|text| format!("{ABOUT_CLAIMS}\n\n{text}")));
    parts.join("\n\n")
}

pub fn warning(accepted: &AcceptedTools) -> Option<String> {
    let count = text(accepted, None).chars().count();
    (count > READ_CHARS_MAX).then(|| {
        format!(
            "Warning: the instructions of these servers have {count} characters together, and Claude Code reads only {READ_CHARS_MAX} \
             of a gateway. Shorten them in the lock file, or give some servers a gateway of their own."
        )
    })
}
