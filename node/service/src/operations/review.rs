//! Reviews access: who reads a run, and what a person may do. Takes away what people should no longer have.

use std::collections::BTreeSet;

use quorate_model::admin::{
    AccessQuery, AccessReview, EndSessionsRequest, EndedSessions, FoundRun, HeldRight, RemoveReaderRequest, RightsQuery,
};
use quorate_proto::bindings::Principal;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::shard::WriteAction;
use quorate_proto::{Code, RunAccess, RunId};
use quorate_statemachine::catalog::{bindings, names, read};
use quorate_statemachine::rights::{self, Allowed};
use quorate_statemachine::shard::refuse::run_not_found;

use super::assignees::{invalid, known};
use super::runs::check_reason;
use super::{Inspector, OperationError, Operations, Operator, Owner};

const NAMES_AT_ONCE: usize = 1000;

impl Operations {
    /// An owner learns only about the own processes.
    pub async fn review_access(&self, caller: &Inspector, query: AccessQuery) -> Result<AccessReview, OperationError> {
        match query {
            AccessQuery { run: Some(run), person: None } => self.readers(caller, &run).await,
            AccessQuery { run: None, person: Some(person) } => self.rights_of(caller, person).await,
            AccessQuery { .. } => Err(invalid("run, person: give one of the two".to_owned())),
        }
    }

    async fn readers(&self, caller: &Inspector, run: &str) -> Result<AccessReview, OperationError> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        self.api.find_run(caller, run).await?;
        let RunAccess { process, access, participants } =
            self.api.run_access(&caller.org, run).await?.ok_or_else(run_not_found)?;
        caller.check(&process)?;
        let mut all = vec![("everybody".to_owned(), Allowed::Everybody)];
        if let Some(readers) = access.readers {
            let named = |reason: fn(Principal) -> Allowed| move |who: Principal| (who.to_string(), reason(who));
            all = vec![("operators".to_owned(), Allowed::Operator), ("auditors".to_owned(), Allowed::Auditor)];
            all.extend(access.owners.into_iter().map(named(Allowed::Owner)));
            all.extend(readers.into_iter().map(named(Allowed::Reader)));
            all.extend(
                access.agents.into_values().flatten().collect::<BTreeSet<_>>().into_iter().map(named(Allowed::Agent)),
            );
            all.extend(participants.into_iter().map(named(Allowed::Participant)));
        }
        let right = |(who, reason): (String, Allowed)| HeldRight {
            who,
            process: process.clone(),
            action: "read".to_owned(),
            reason: reason.to_string(),
        };
        Ok(AccessReview { items: all.into_iter().map(right).collect(), notes: Vec::new() })
    }

    async fn rights_of(&self, caller: &Inspector, person: String) -> Result<AccessReview, OperationError> {
        let query = RightsQuery { person: Some(person), ..RightsQuery::default() };
        let (who, mut notes) = self.explained_identity(caller, &query).await?;
        notes.push(
            "A person also reads the restricted runs in which they had a part. This list omits those.".to_owned(),
        );
        let (catalog, mut items, mut after) = (self.catalog().await?, Vec::new(), None);
        loop {
            let heads = read::heads(&catalog, &who.org, after.as_deref(), NAMES_AT_ONCE)?;
            let Some((last, _)) = heads.last() else { return Ok(AccessReview { items, notes }) };
            after = Some(last.clone());
            for (process, head) in heads.into_iter().filter(|(process, _)| caller.covers(process)) {
                let access = bindings::rules(&catalog, &who.org, &process)?.map_or_default(|row| row.rules.access);
                let general = [
                    ("manage", rights::manage(&who, &access)),
                    ("start", rights::start(&who, &process, &access)),
                    ("read", rights::read_all(&who, &process, &access)),
                ];
                let general = general.into_iter().filter_map(|(action, right)| Some((action, right.ok()?.to_string())));
                let roles =
                    read::version(&catalog, &who.org, &process, head.latest)?.into_iter().flat_map(|row| row.roles);
                let roles = roles.filter(|(_, group)| who.groups.contains(group));
                let roles = roles.map(|(role, group)| ("decide", format!("The group {group} has the role {role}.")));
                items.extend(general.chain(roles).map(|(action, reason)| HeldRight {
                    who: who.id.clone(),
                    process: process.clone(),
                    action: action.to_owned(),
                    reason,
                }));
            }
        }
    }

    /// Takes away the right to read a run that earlier work has given.
    pub async fn remove_reader(
        &self,
        caller: &Owner,
        id: ChangeId,
        run: &str,
        RemoveReaderRequest { reader, reason }: RemoveReaderRequest,
    ) -> Result<FoundRun, OperationError> {
        check_reason(&reason)?;
        let issue = || invalid("reader: must be an e-mail address, id:ID, agent:ID or group:ID".to_owned());
        // A gateway's entry is no participant.
        let reader = Principal::parse(reader.trim()).filter(|reader| !matches!(reader, Principal::Through(..)));
        let reader = Box::new(reader.ok_or_else(issue)?);
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        self.api.repair_run(caller, id, run, WriteAction::RemoveReader { run, reader, reason }).await?;
        Ok(self.api.find_run(caller, run).await?)
    }

    /// Signs a person out of the pages in all browsers.
    pub async fn end_sessions(
        &self,
        caller: &Operator,
        id: ChangeId,
        EndSessionsRequest { person }: EndSessionsRequest,
    ) -> Result<EndedSessions, OperationError> {
        let (catalog, org, name) = (self.catalog().await?, &caller.org, person.trim());
        let signed_in = known(&catalog, org, name)?.into_iter().max_by_key(|(id, row)| (id == name, row.seen_at));
        let person = match signed_in {
            Some((id, _)) => Some(id),
            None => names::id_of(&catalog, org, name)?.or(names::by_id(&catalog, org, name)?.map(|_| name.to_owned())),
        };
        let unknown = || {
            OperationError::new(Code::NotFound, "Nobody has signed in to the web UI with this address or identity id.")
        };
        let person = person.ok_or_else(unknown)?;
        let command = CatalogCommand::EndSessions { org: org.clone(), by: caller.id.clone(), person: person.clone() };
        self.change_catalog(caller, id, command).await?;
        Ok(EndedSessions { person })
    }
}
