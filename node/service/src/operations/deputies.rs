//! Deputies of absent people.

use agentprocess::time::{Span, Timestamp};
use quorate_model::admin::{AbsentPerson, DeputyList, RemoveDeputyRequest, SetDeputyRequest, read_time};
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::{Absence, Assigned, Caller, Code};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::deputies::{absences, deputy_at};
use quorate_statemachine::catalog::names::label;
use quorate_statemachine::rights;

use super::assignees::{self, invalid, own};
use super::{Human, OperationError, Operations};

/// How far in the past an absence may start. An earlier start is a mistyped year, and would move all work at once.
const SINCE_AGE_MAX: Span = Span(180 * 24 * 3_600_000);

impl Operations {
    /// People who are not operators see only their own deputy, and can change only that one.
    pub async fn list_deputies(&self, caller: &Human) -> Result<DeputyList, OperationError> {
        let catalog = self.catalog().await?;
        self.deputies(&catalog, caller)
    }

    /// Names a deputy, who gets the open and new work items of a person during an absence.
    pub async fn set_deputy(
        &self,
        caller: &Human,
        id: ChangeId,
        request: SetDeputyRequest,
    ) -> Result<DeputyList, OperationError> {
        let (catalog, now) = (self.catalog().await?, self.api.clock().now());
        let person = absent_person(&catalog, caller, request.person.as_deref())?;
        let (deputy, warning) = self.assignee(&catalog, caller, "deputy", &request.deputy)?;
        let since = time("since", request.since.as_deref())?.unwrap_or(now);
        if since.plus(SINCE_AGE_MAX) < now {
            return Err(invalid("since: is more than 180 days ago; correct the year, or leave it out".to_owned()));
        }
        let until = time("until", request.until.as_deref())?;
        if until.is_some_and(|until| until <= since.max(now)) {
            return Err(invalid("until: must be in the future, and after since".to_owned()));
        }
        let catalog = self.change_deputy(caller, id, person.clone(), Some(Absence { deputy, since, until })).await?;
        let mut list = self.deputies(&catalog, caller)?;
        list.warnings.extend(warning);
        if deputy_at(&catalog, &caller.org, &person, since.max(now))?.is_none() {
            list.warnings.push("All delegates are absent then, too. So the work stays where it is.".to_owned());
        }
        Ok(list)
    }

    pub async fn remove_deputy(
        &self,
        caller: &Human,
        id: ChangeId,
        request: RemoveDeputyRequest,
    ) -> Result<DeputyList, OperationError> {
        let catalog = self.catalog().await?;
        // The catalog may have forgotten a person who left long ago.
        let mut listed = absences(&catalog, &caller.org)?.into_iter().map(|row| row.person);
        let listed = listed.find(|person| caller.operator && request.person.as_deref() == Some(person.name()));
        let person = listed.map_or_else(|| absent_person(&catalog, caller, request.person.as_deref()), Ok)?;
        let catalog = self.change_deputy(caller, id, person, None).await?;
        self.deputies(&catalog, caller)
    }

    /// Returns the catalog after the change.
    async fn change_deputy(
        &self,
        caller: &Caller,
        id: ChangeId,
        person: Assigned,
        absence: Option<Absence>,
    ) -> Result<GroupState, OperationError> {
        let command = CatalogCommand::SetDeputy { org: caller.org.clone(), by: caller.id.clone(), person, absence };
        self.change_catalog(caller, id, command).await?;
        Ok(self.catalog().await?)
    }

    fn deputies(&self, catalog: &GroupState, caller: &Caller) -> Result<DeputyList, OperationError> {
        let (mut rows, own, now) = (absences(catalog, &caller.org)?, own(caller), self.api.clock().now());
        rows.retain(|row| !row.absence.is_over(now) && (rights::reads_everything(caller) || row.person.is_same(&own)));
        let all = rows.iter().flat_map(|row| [row.person.name(), row.absence.deputy.name()]);
        let people = assignees::people(all, |who| label(catalog, &caller.org, who).ok().flatten());
        let items = rows
            .into_iter()
            .map(|row| AbsentPerson { person: row.person.name().to_owned(), absence: row.absence.into() });
        Ok(DeputyList { items: items.collect(), warnings: Vec::new(), people })
    }
}

fn absent_person(catalog: &GroupState, caller: &Caller, name: Option<&str>) -> Result<Assigned, OperationError> {
    let own = own(caller);
    let Some(name) = name.filter(|name| *name != own.name()) else { return Ok(own) };
    let (person, _) = assignees::person(catalog, caller, "person", name)?;
    if caller.operator || person.is_same(&own) {
        return Ok(person);
    }
    Err(OperationError::new(Code::Forbidden, "Only operators change the delegate of another person."))
}

fn time(field: &str, text: Option<&str>) -> Result<Option<Timestamp>, OperationError> {
    let issue = || invalid(format!("{field}: must be a date or a time, such as 2026-01-31T12:00:00Z"));
    text.map(|text| read_time(text.trim()).ok_or_else(issue)).transpose()
}
