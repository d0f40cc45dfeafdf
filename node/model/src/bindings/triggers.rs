//! What schedules and webhooks share: names, secrets, and the checks of a start.

use agentprocess::is_valid_id;
use agentprocess::json::Value;

use super::reader::{Node, Reader};
use super::write::one_or_several;

const SECRET_NAME: &str = "the name of a secret in the server's settings, not the secret itself";

pub(super) fn is_header(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

impl Reader<'_> {
    /// The entries of a section that are mappings.
    pub(super) fn named<'v>(&mut self, section: &Node<'v>, max: usize, fields: &[&str]) -> Vec<(String, Node<'v>)> {
        let mut named = Vec::new();
        for (name, node) in self.entries(section, max) {
            if !is_valid_id(name) {
                self.issue(&node, "a name starts with a letter, and has at most 64 of a-z, 0-9, _ and -");
            }
            if self.has_only(&node, fields) {
                named.push((name.to_owned(), node));
            }
        }
        named
    }

    pub(super) fn require_inputs(&mut self, node: &Node<'_>, what: &str) {
        for input in self.context.process.inputs.declared.iter().filter(|input| !input.schema.optional) {
            self.required(node, &input.name, &format!("{what}, since the process requires this input"));
        }
    }

    pub(super) fn check_trigger(&mut self, node: &Node<'_>) {
        if let Some(step) = self.context.process.initiator_step() {
            self.issue(
                node,
                format!(
                    "only a person can start this process, since step {} goes to the initiator; give that step a role",
                    step.id
                ),
            );
        }
    }

    /// The secret of a webhook, and a second one during a rotation.
    pub(super) fn secrets(&mut self, webhook: &Node<'_>) -> Option<(String, Option<String>)> {
        let node = self.required(webhook, "secret", SECRET_NAME);
        let mut names = self.one_or_several(&node, 2, Self::secret)?.into_iter();
        Some((names.next()?, names.next()))
    }

    /// No issue repeats the value, since somebody may have pasted the secret itself.
    pub(super) fn secret(&mut self, node: &Node<'_>) -> Option<String> {
        let name = self.matching(node, is_valid_id, SECRET_NAME)?;
        self.accept(node, (self.context.check_secret)(&name))?;
        Some(name)
    }
}

pub(super) fn secrets(first: &str, second: Option<&str>) -> Value {
    one_or_several([first].into_iter().chain(second))
}
