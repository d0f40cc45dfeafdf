//! The groups that roles can be bound to.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{Group, GroupList};
use quorate_statemachine::catalog::read;

use super::Admin;
use super::error::AdminError;
use super::extract::Operator;

/// Only the groups of so many processes are listed.
const PROCESSES_MAX: usize = 1000;

/// Lists the groups of the settings. If the settings have none, the groups that processes use and those of the caller.
#[utoipa::path(get, path = "/admin/v1/groups", tag = "processes", responses((status = 200, body = GroupList)))]
pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
) -> Result<Json<GroupList>, AdminError> {
    let org = &caller.org;
    let declared = admin.organizations.get().get(org).and_then(|o| o.groups.clone());
    let complete = declared.is_some();
    let names = if let Some(names) = declared {
        names
    } else {
        let mut names: BTreeSet<String> = caller.groups.iter().cloned().collect();
        let catalog = admin.backend.catalog().await?;
        for version in read::list(&catalog, org, None, PROCESSES_MAX)? {
            names.extend(version.roles.into_values().chain(version.escalations));
        }
        names
    };
    let authenticator = admin.authenticator.get();
    let group = |name: String| Group { seen: authenticator.has_seen(org, &name), name };
    Ok(Json(GroupList { items: names.into_iter().map(group).collect(), complete }))
}
