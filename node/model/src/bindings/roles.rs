//! The sections `roles` and `escalations`.

use std::collections::BTreeMap;

use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::{BindingsFile, Context};

impl Reader<'_> {
    pub(super) fn roles(&mut self, node: &Node<'_>) -> BTreeMap<String, String> {
        let Context { process, present, needs_roles, .. } = *self.context;
        let used = process.roles();
        let mut roles = present.roles.clone();
        roles.retain(|role, _| used.contains(&role.as_str()));
        for (role, entry) in self.entries(node, usize::MAX) {
            if !used.contains(&role) {
                self.unknown(&entry, "the process has no role", role, &used);
            }
            let group = self.group(&entry, present.roles.get(role).map(String::as_str));
            roles.insert(role.to_owned(), group.unwrap_or_default());
        }
        for role in used.into_iter().filter(|role| needs_roles && !roles.contains_key(*role)) {
            self.issue(&node.get(role), format!("bind this role to a group, as in roles: {{ {role}: GROUP }}"));
        }
        roles
    }

    pub(super) fn escalations(&mut self, node: &Node<'_>) -> Option<String> {
        let present = self.context.present.escalations.clone();
        self.group(node, present.as_deref()).or(present)
    }

    fn group(&mut self, node: &Node<'_>, present: Option<&str>) -> Option<String> {
        if present.is_some() && node.value?.as_str() == present {
            return present.map(str::to_owned);
        }
        let group = self.name(node)?;
        self.accept(node, (self.context.check_group)(&group))?;
        Some(group)
    }
}

pub(super) fn compare(
    roles: &BTreeMap<String, String>,
    escalations: Option<&str>,
    limit: &BindingsFile,
    weaker: &mut Weakenings,
) {
    weaker.report_if_strict(escalations != limit.escalations.as_deref(), "escalations: another group decides them");
    for (role, group) in &limit.roles {
        let is_changed = roles.get(role).is_some_and(|own| own != group);
        weaker.report_if_strict(is_changed, &format!("roles.{role}: another group decides"));
    }
}
