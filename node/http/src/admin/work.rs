//! The work that waits for a person or a group.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, WORK_ITEMS_MAX, WaitingItem, WorkPage, WorkQuery};
use quorate_proto::{Assigned, WorkFilter};

use super::Admin;
use super::assignees::{invalid, known};
use super::error::AdminError;
use super::extract::{Human, QueryParams};
use super::search::typed;

const LIMIT: usize = 100;

/// Lists the open work items of a person or a group, the oldest first. For all people, since they can read all runs.
#[utoipa::path(
    get, path = "/admin/v1/work", tag = "work", params(WorkQuery),
    responses(
        (status = 200, body = WorkPage),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn list_work(
    State(admin): State<Arc<Admin>>,
    Human(caller): Human,
    QueryParams(query): QueryParams<WorkQuery>,
) -> Result<Json<WorkPage>, AdminError> {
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
            let name = person.trim();
            assigned.extend([Assigned::Person(name.to_owned()), Assigned::Identity(name.to_owned())]);
            for (id, row) in known(&admin.backend.catalog().await?, &caller.org, name)? {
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
    let found = admin.backend.runs().waiting_items(&caller.org, &filter, cursor.as_deref(), limit).await?;
    let mut items = Vec::new();
    for item in &found.items {
        items.extend(WaitingItem::of(typed(item)?));
    }
    Ok(Json(WorkPage { items, next: found.next, groups: groups.into_iter().collect() }))
}
