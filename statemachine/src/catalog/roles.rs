//! Checks role maps: role names and the groups they are mapped to.

use std::collections::BTreeMap;

use agentprocess::Process;

/// Longest group id, in bytes.
const GROUP_BYTES_MAX: usize = 256;

/// All faults of a version's role map: roles without a group (ROLE-UNMAPPED), roles that the process does not have, and
/// texts that are no group ids.
pub fn issues(process: &Process, roles: &BTreeMap<String, String>) -> Vec<String> {
    issues_with(true, process, roles)
}

/// `allows_spaces`: whether [`GROUPS_WITH_SPACES`](crate::replay::GROUPS_WITH_SPACES) applies.
pub(super) fn issues_with(allows_spaces: bool, process: &Process, roles: &BTreeMap<String, String>) -> Vec<String> {
    let mut issues = binding_issues(allows_spaces, process, roles);
    let missing = process.roles().into_iter().filter(|name| !roles.contains_key(*name));
    issues.extend(missing.map(|name| format!("roles.{name}: bind this role to a group")));
    issues
}

/// Faults of the given bindings. Roles may be missing.
pub(super) fn binding_issues(allows_spaces: bool, process: &Process, roles: &BTreeMap<String, String>) -> Vec<String> {
    let used = process.roles();
    let mut issues = Vec::new();
    for (name, group) in roles {
        if !used.contains(&name.as_str()) {
            issues.push(format!("roles.{name}: the process has no such role; remove this binding"));
        } else if !is_group_with(allows_spaces, group) {
            // Replicas store refusals, so the earlier text must not change.
            let spaces = if allows_spaces { "spaces at the ends" } else { "spaces" };
            issues.push(format!("roles.{name}: not a group id; write 1 to {GROUP_BYTES_MAX} bytes without {spaces}"));
        }
    }
    issues
}

pub fn is_group(id: &str) -> bool {
    !id.is_empty() && id.len() <= GROUP_BYTES_MAX && id.trim() == id && !id.chars().any(char::is_control)
}

pub(super) fn is_group_with(allows_spaces: bool, id: &str) -> bool {
    is_group(id) && (allows_spaces || !id.contains(char::is_whitespace))
}
