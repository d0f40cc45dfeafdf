//! The groups that roles can be bound to.

use quorate_model::admin::{Group, GroupList};
use quorate_proto::Caller;
use quorate_statemachine::catalog::read;

use super::directory::OFFERED_MAX;
use super::{Human, Inspector, OperationError, Operations};
use crate::api::people::notices::groups_with_members;

/// Maximum number of processes whose groups are listed.
const PROCESSES_MAX: usize = 1000;

impl Operations {
    pub async fn list_groups(&self, caller: &Inspector) -> Result<GroupList, OperationError> {
        self.groups(caller).await
    }

    pub async fn offered_groups(&self, caller: &Human) -> Result<Vec<String>, OperationError> {
        Ok(self.groups(caller).await?.items.into_iter().take(OFFERED_MAX).map(|group| group.name).collect())
    }

    async fn groups(&self, caller: &Caller) -> Result<GroupList, OperationError> {
        let org = &caller.org;
        let declared = self.organizations.get().get(org).and_then(|o| o.groups.clone());
        let complete = declared.is_some();
        let names = if let Some(names) = declared {
            names
        } else {
            let mut names = caller.groups.clone();
            let catalog = self.catalog().await?;
            for version in read::list(&catalog, org, None, PROCESSES_MAX)? {
                names.extend(version.roles.into_values().chain(version.escalations));
            }
            // Only operators see the groups of other people.
            if caller.operator {
                let people = read::first_people(&catalog, org, OFFERED_MAX)?;
                for group in people.into_iter().flat_map(|(_, person)| person.groups) {
                    if names.len() < OFFERED_MAX {
                        names.insert(group);
                    }
                }
            }
            names
        };
        let known = groups_with_members(&self.catalog().await?, org)?;
        let group = |name: String| Group { seen: known.contains(&name) || (self.has_seen_group)(org, &name), name };
        Ok(GroupList { items: names.into_iter().map(group).collect(), complete })
    }
}
