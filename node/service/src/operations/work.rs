//! The work that waits for a person or a group.

use std::collections::BTreeSet;

use quorate_model::admin::{WORK_ITEMS_MAX, WaitingItem, WorkPage, WorkQuery};
use quorate_proto::{Assigned, WorkFilter};

use super::assignees::{invalid, known};
use super::{Human, OperationError, Operations};

const LIMIT: usize = 100;

impl Operations {
    /// Lists the open work items of a person or a group, the oldest first.
    pub async fn list_work(&self, caller: &Human, query: WorkQuery) -> Result<WorkPage, OperationError> {
        let WorkQuery { person, group, process, version, role, cursor, limit } = query;
        let limit = limit.unwrap_or(LIMIT);
        if !(1..=WORK_ITEMS_MAX).contains(&limit) {
            return Err(invalid(format!("limit: must be from 1 to {WORK_ITEMS_MAX}")));
        }
        if version.is_some() && process.is_none() {
            return Err(invalid("version: needs the name of the process, too".to_owned()));
        }
        let (mut assigned, mut groups) = (BTreeSet::new(), BTreeSet::new());
        match (person, group) {
            (None, Some(group)) => {
                assigned.insert(Assigned::Group(group.trim().to_owned()));
            }
            (Some(person), None) => {
                let name = &*quorate_model::input::person(&person);
                assigned.extend([Assigned::Person(name.to_owned()), Assigned::Identity(name.to_owned())]);
                // A tool can assign work to a text such as `mira@example.com;`.
                assigned.insert(Assigned::Person(person.trim().to_owned()));
                for (id, row) in known(&self.catalog().await?, &caller.org, name)? {
                    if caller.operator || id == caller.id {
                        groups.extend(row.groups);
                    }
                    assigned.insert(Assigned::Identity(id));
                    assigned.extend(row.address.map(Assigned::Person));
                }
            }
            (Some(_), Some(_)) | (None, None) => return Err(invalid("person, group: give one of the two".to_owned())),
        }
        let filter = WorkFilter { assigned: assigned.into_iter().collect(), process, version, role };
        let found = self.api.waiting_items(caller, &filter, cursor.as_deref(), limit).await?;
        let items = found.items.into_iter().filter_map(WaitingItem::of).collect();
        Ok(WorkPage { items, next: found.next, groups: groups.into_iter().collect() })
    }
}
