//! Deputies of absent people.

use std::sync::Arc;

use agentprocess::time::{Span, Timestamp};
use axum::Json;
use axum::extract::State;
use quorate_model::admin::{AbsentPerson, DeputyList, ErrorBody, RemoveDeputyRequest, SetDeputyRequest, read_time};
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::{Absence, Assigned, Caller, Code};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::deputies::{absences, deputy_at};
use quorate_statemachine::catalog::names::label;

use super::Admin;
use super::assignees::{self, invalid, own};
use super::error::AdminError;
use super::extract::{Human, JsonChange};

/// An earlier start is a mistyped year. It would move all work at once.
const SINCE_AGE_MAX: Span = Span(180 * 24 * 3_600_000);

/// Lists the deputies. People who are not operators see their own.
#[utoipa::path(get, path = "/admin/v1/deputies", tag = "work", responses((status = 200, body = DeputyList)))]
pub(super) async fn list_deputies(
    State(admin): State<Arc<Admin>>,
    Human(caller): Human,
) -> Result<Json<DeputyList>, AdminError> {
    let catalog = admin.backend.catalog().await?;
    admin.deputies(&catalog, &caller).map(Json)
}

/// Names a deputy, who gets the open and new work items of a person during an absence. People who are not operators name their own.
#[utoipa::path(
    put, path = "/admin/v1/deputies", tag = "work", request_body = SetDeputyRequest,
    responses(
        (status = 200, body = DeputyList),
        (status = 409, body = ErrorBody, description = "Too many people have a deputy, or the cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn set_deputy(
    State(admin): State<Arc<Admin>>,
    Human(caller): Human,
    JsonChange(id, request): JsonChange<SetDeputyRequest>,
) -> Result<Json<DeputyList>, AdminError> {
    let (catalog, now) = (admin.backend.catalog().await?, admin.backend.clock().now());
    let person = absent_person(&catalog, &caller, request.person.as_deref())?;
    let (deputy, warning) = admin.assignee(&catalog, &caller, "deputy", &request.deputy)?;
    let since = time("since", request.since.as_deref())?.unwrap_or(now);
    if since.plus(SINCE_AGE_MAX) < now {
        return Err(invalid("since: is more than 180 days ago; correct the year, or leave it out".to_owned()));
    }
    let until = time("until", request.until.as_deref())?;
    if until.is_some_and(|until| until <= since.max(now)) {
        return Err(invalid("until: must be in the future, and after since".to_owned()));
    }
    let catalog = admin.change_deputy(&caller, id, person.clone(), Some(Absence { deputy, since, until })).await?;
    let mut list = admin.deputies(&catalog, &caller)?;
    list.warnings.extend(warning);
    if deputy_at(&catalog, &caller.org, &person, since.max(now))?.is_none() {
        list.warnings.push("All deputies are absent then, too. So the work stays where it is.".to_owned());
    }
    Ok(Json(list))
}

/// Removes the deputy of a person. Work that the deputy has got stays there. People who are not operators remove their own.
#[utoipa::path(
    post, path = "/admin/v1/deputies/remove", tag = "work", request_body = RemoveDeputyRequest,
    responses(
        (status = 200, body = DeputyList),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn remove_deputy(
    State(admin): State<Arc<Admin>>,
    Human(caller): Human,
    JsonChange(id, request): JsonChange<RemoveDeputyRequest>,
) -> Result<Json<DeputyList>, AdminError> {
    let catalog = admin.backend.catalog().await?;
    // The catalog may have forgotten a person who left long ago.
    let mut listed = absences(&catalog, &caller.org)?.into_iter().map(|row| row.person);
    let listed = listed.find(|person| caller.operator && request.person.as_deref() == Some(person.name()));
    let person = listed.map_or_else(|| absent_person(&catalog, &caller, request.person.as_deref()), Ok)?;
    let catalog = admin.change_deputy(&caller, id, person, None).await?;
    admin.deputies(&catalog, &caller).map(Json)
}

fn absent_person(catalog: &GroupState, caller: &Caller, name: Option<&str>) -> Result<Assigned, AdminError> {
    let own = own(caller);
    let Some(name) = name.filter(|name| *name != own.name()) else { return Ok(own) };
    let person = assignees::person(catalog, &caller.org, "person", name)?;
    if caller.operator || person.is_same(&own) {
        return Ok(person);
    }
    Err(AdminError::new(Code::Forbidden, "Only operators change the deputy of another person."))
}

fn time(field: &str, text: Option<&str>) -> Result<Option<Timestamp>, AdminError> {
    let issue = || invalid(format!("{field}: must be a date or a time, such as 2026-01-31T12:00:00Z"));
    text.map(|text| read_time(text.trim()).ok_or_else(issue)).transpose()
}

impl Admin {
    /// Returns the catalog after the change.
    async fn change_deputy(
        &self,
        caller: &Caller,
        id: ChangeId,
        person: Assigned,
        absence: Option<Absence>,
    ) -> Result<GroupState, AdminError> {
        self.backend.runs().check_repair_level()?;
        let command = CatalogCommand::SetDeputy { org: caller.org.clone(), by: caller.id.clone(), person, absence };
        self.backend.change_catalog(caller, id, command).await?;
        Ok(self.backend.catalog().await?)
    }

    fn deputies(&self, catalog: &GroupState, caller: &Caller) -> Result<DeputyList, AdminError> {
        let (mut rows, own, now) = (absences(catalog, &caller.org)?, own(caller), self.backend.clock().now());
        rows.retain(|row| !row.absence.is_over(now) && (caller.operator || row.person.is_same(&own)));
        let all = rows.iter().flat_map(|row| [row.person.name(), row.absence.deputy.name()]);
        let people = assignees::people(all, |who| label(catalog, &caller.org, who).ok().flatten());
        let items = rows
            .into_iter()
            .map(|row| AbsentPerson { person: row.person.name().to_owned(), absence: row.absence.into() });
        Ok(DeputyList { items: items.collect(), warnings: Vec::new(), people })
    }
}
