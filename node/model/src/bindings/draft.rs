//! The bindings that travel with a `PROCESS.md`: in the editor, in a copy, and in a draft.
//!
//! A copy must keep the rules of its steps. It must not get the schedules and webhooks of the original: those would start each run
//! twice, and use the original's secrets. So the editor's text leaves them out, and a draft keeps those that its process has.

use agentprocess::Issue;
use agentprocess::json::{Object, Value};

use super::write::{object, yaml};
use super::{BindingsFile, Context, read_completed, sections};

const NOT_COPIED: [&str; 5] = ["roles", "escalations", "schedules", "inbound", "outbound"];
/// The sections that a draft keeps if its file omits them. An example that replaces a process must not remove its owners and readers.
const KEPT_IF_ABSENT: [&str; 4] = ["access", "schedules", "inbound", "outbound"];

impl BindingsFile {
    /// The sections that a copy gets. Empty if there are none.
    pub fn rules_yaml(&self) -> String {
        let mut sections = sections::write(self);
        sections.retain(|(name, _)| !NOT_COPIED.contains(name));
        yaml(&object(sections))
    }

    pub fn has_triggers(&self) -> bool {
        let bindings = &self.bindings;
        !(bindings.schedules.is_empty() && bindings.inbound.is_empty() && bindings.rules.outbound.is_empty())
    }

    pub fn remove_triggers(&mut self) {
        self.bindings.schedules.clear();
        self.bindings.inbound.clear();
        self.bindings.rules.outbound.clear();
    }
}

/// Like [`super::read`], but `access`, schedules and webhooks stay as they are if the file leaves them out.
pub fn read_for_draft(file: &[u8], context: &Context<'_>) -> Result<(BindingsFile, Vec<Issue>), Vec<Issue>> {
    read_completed(file, context, |root, present| {
        let warnings = if root.get("inbound").is_none() { drop_missing_senders(root, present) } else { Vec::new() };
        for (name, section) in sections::write(present) {
            if KEPT_IF_ABSENT.contains(&name) && root.get(name).is_none() && !section.is_null() {
                root.set(name, section);
            }
        }
        warnings
    })
}

/// The event keeps its entry even if no sender is left. Without one, agents could send it.
fn drop_missing_senders(root: &mut Object, present: &BindingsFile) -> Vec<Issue> {
    let mut warnings = Vec::new();
    let Some(Value::Object(events)) = root.get_mut("events") else { return warnings };
    for (event, senders) in events.iter_mut() {
        let Value::Array(senders) = senders else { continue };
        let count = senders.len();
        senders.retain(|sender| {
            let webhook = sender.as_str().and_then(|name| name.strip_prefix("webhook:"));
            webhook.is_none_or(|name| present.bindings.inbound.contains_key(name))
        });
        if senders.len() < count {
            let message = "this process lacks the webhook that sends it, so that sender is left out; add the webhook in inbound, \
                or name another sender";
            warnings.push(Issue { path: format!("events.{event}"), message: message.to_owned(), line: None });
        }
    }
    warnings
}
