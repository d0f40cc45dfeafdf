//! The groups that roles can be bound to.

use std::collections::BTreeSet;

use quorate_model::admin::{Group, GroupList};
use quorate_statemachine::catalog::read;

use super::{OperationError, Operations, Operator};

/// Only the groups of so many processes are listed.
const PROCESSES_MAX: usize = 1000;

impl Operations {
    /// Lists the groups of the settings.
    pub async fn list_groups(&self, caller: &Operator) -> Result<GroupList, OperationError> {
        let org = &caller.org;
        let declared = self.organizations.get().get(org).and_then(|o| o.groups.clone());
        let complete = declared.is_some();
        let names = if let Some(names) = declared {
            names
        } else {
            let mut names: BTreeSet<String> = caller.groups.iter().cloned().collect();
            let catalog = self.catalog().await?;
            for version in read::list(&catalog, org, None, PROCESSES_MAX)? {
                names.extend(version.roles.into_values().chain(version.escalations));
            }
            names
        };
        let group = |name: String| Group { seen: (self.has_seen_group)(org, &name), name };
        Ok(GroupList { items: names.into_iter().map(group).collect(), complete })
    }
}
