//! Explains the rights of the caller, or of somebody else. The functions that enforce them give the answers.

use agentprocess::json::Object;
use agentprocess::{StepKind, is_valid_person};
use quorate_model::admin::{ExplainedRight, FoundRun, OpenStep, Rights, RightsQuery};
use quorate_proto::{Caller, CallerKind, Code, Grant, RunId};
use quorate_statemachine::catalog::{auditors, names, read};
use quorate_statemachine::rights::{self, Right};
use quorate_statemachine::shard::read::is_assigned;
use quorate_statemachine::shard::refuse::run_not_found;

use super::assignees::{invalid, known};
use super::{OperationError, Operations};

const ASSUMED: &str = "A token or key can make somebody a machine, or limit an agent. To include that, ask with it.";

impl Operations {
    /// Explains rights to any caller. A run that the caller may not read is `not_found`.
    pub async fn explain_rights(&self, caller: &Caller, query: &RightsQuery) -> Result<Rights, OperationError> {
        if (query.person.is_some() || query.agent.is_some()) && !rights::reads_everything(caller) {
            return Err(OperationError::new(
                Code::Forbidden,
                "Only operators and auditors ask for the rights of others.",
            ));
        }
        let (who, notes) = self.explained_identity(caller, query).await?;
        let (process, rights) = match (&query.process, &query.run) {
            (Some(process), None) => (process.clone(), self.process_rights(caller, &who, process).await?),
            (None, Some(run)) => {
                let id = run.parse().ok().filter(|_| !caller.is_machine()).ok_or_else(run_not_found)?;
                let run = self.api.find_run(caller, id).await?;
                let rights = self.run_rights(&who, id, &run).await?;
                (run.process, rights)
            }
            (Some(_), Some(_)) | (None, None) => return Err(invalid("process, run: give one of the two".to_owned())),
        };
        Ok(Rights { groups: who.groups.iter().cloned().collect(), who: who.id, process, rights, notes })
    }

    /// Returns the identity whose rights are explained, and the assumptions made about it.
    pub(super) async fn explained_identity(
        &self,
        caller: &Caller,
        query: &RightsQuery,
    ) -> Result<(Caller, Vec<String>), OperationError> {
        let (kind, name) = match (&query.person, &query.agent, &query.groups) {
            (None, None, None) => return Ok((caller.clone(), Vec::new())),
            (Some(person), None, _) => (CallerKind::Human, person.trim()),
            (None, Some(agent), _) => (CallerKind::Agent, agent.trim()),
            _ => return Err(invalid("person, agent: give one of the two".to_owned())),
        };
        let (mut notes, mut is_auditor) = (vec![ASSUMED.to_owned()], false);
        let mut who = Caller::new(&caller.org, kind, name);
        if kind == CallerKind::Human {
            let catalog = self.catalog().await?;
            let note = if let Some((id, row)) =
                known(&catalog, &who.org, name)?.into_iter().max_by_key(|(_, row)| row.seen_at)
            {
                (who.id, who.person, who.groups) = (id, row.address, row.groups);
                format!("The groups are those of the sign-in at {}.", row.seen_at)
            } else {
                who.id = names::id_of(&catalog, &who.org, name)?.unwrap_or(who.id);
                let address = names::by_id(&catalog, &who.org, &who.id)?.and_then(|row| row.address);
                who.person = address.or_else(|| is_valid_person(name).then(|| name.to_owned()));
                "This person has not signed in to the web UI, so no groups are known. To name them: quorate auth explain --groups".to_owned()
            };
            notes.extend(query.groups.is_none().then_some(note));
            is_auditor = auditors::all(&catalog)?.get(&who.org).is_some_and(|ids| ids.contains(&who.id));
        }
        if let Some(groups) = &query.groups {
            if groups.contains(char::is_control) {
                return Err(invalid("groups: must be ids of groups, separated by commas".to_owned()));
            }
            who.groups = groups.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect();
        }
        who.operator = kind == CallerKind::Human && who.groups.contains(self.api.operator_group());
        if is_auditor {
            who.grant(Grant::Auditor);
        }
        Ok((who, notes))
    }

    async fn process_rights(
        &self,
        caller: &Caller,
        who: &Caller,
        process: &str,
    ) -> Result<Vec<ExplainedRight>, OperationError> {
        let access = &self.api.bindings(&who.org, process).await?.rules.access;
        let catalog = self.catalog().await?;
        let version = read::latest(&catalog, &who.org, process)?;
        let sees_drafts = rights::reads_everything(caller) || rights::publish(caller, process, access).is_ok();
        let exists = version.is_some() || (sees_drafts && read::draft(&catalog, &who.org, process)?.is_some());
        if !exists || (caller.is_machine() && !sees_drafts) {
            return Err(OperationError::new(Code::NotFound, "There is no such process. Check its name."));
        }
        let mut all = vec![
            explained("publish", None, rights::publish(who, process, access)),
            explained("manage", None, rights::manage(who, access)),
            explained("start", None, rights::start(who, process, access)),
            explained("read", None, rights::read_all(who, process, access)),
        ];
        let steps = version.iter().flat_map(|version| &version.process.steps);
        for step in steps.filter(|step| who.kind == CallerKind::Agent && matches!(step.kind, StepKind::Agent(_))) {
            all.push(explained("claim", Some(&step.id), rights::work(who, process, &step.id, access)));
        }
        if who.is_machine() {
            refuse_all_but_first(&mut all, "A machine calls no tool, and reads no run.");
        }
        Ok(all)
    }

    async fn run_rights(&self, who: &Caller, id: RunId, run: &FoundRun) -> Result<Vec<ExplainedRight>, OperationError> {
        let rules = &self.api.bindings(&who.org, &run.process).await?.rules;
        let access = &rules.access;
        let reads = self.api.read_right(who, id).await?.ok_or_else(run_not_found)?;
        let is_hidden = reads.is_err();
        let mut all = vec![
            explained("read", None, reads),
            explained("manage", None, rights::manage(who, access)),
            explained("send_event", None, rights::send_event(who, &run.process, rules, None)),
        ];
        for event in rules.controls.senders.keys() {
            all.push(explained("send_event", Some(event), rights::send_event(who, &run.process, rules, Some(event))));
        }
        for step in &run.open {
            if step.work_item.is_some() {
                all.push(line("decide", Some(&step.id), decision(who, run, step)));
            } else if step.kind == "agent" {
                all.push(explained("claim", Some(&step.id), rights::work(who, &run.process, &step.id, access)));
            }
        }
        if is_hidden {
            refuse_all_but_first(&mut all, "This needs the right to read the run.");
        }
        Ok(all)
    }
}

fn decision(who: &Caller, run: &FoundRun, step: &OpenStep) -> Result<String, String> {
    rights::change(who).map_err(|denied| denied.to_string())?;
    let assigned = step.assigned_to.as_ref().filter(|_| who.kind == CallerKind::Human).ok_or("Only people decide.")?;
    let mut fields = Object::new();
    fields.set("group", assigned.group.clone()).set("person", assigned.person.clone());
    if !is_assigned(who, &fields) {
        return Err(format!("The work item is only for {}.", assigned.name()));
    }
    run.obstacle(step, who).map_or_else(|| Ok(format!("The work item is assigned to {}.", assigned.name())), Err)
}

fn refuse_all_but_first(all: &mut [ExplainedRight], reason: &str) {
    for right in all.iter_mut().skip(1).filter(|right| right.allowed) {
        right.allowed = false;
        reason.clone_into(&mut right.reason);
    }
}

fn explained(action: &str, step: Option<&str>, right: Right) -> ExplainedRight {
    line(action, step, right.map(|allowed| allowed.to_string()).map_err(|denied| denied.to_string()))
}

fn line(action: &str, step: Option<&str>, outcome: Result<String, String>) -> ExplainedRight {
    let allowed = outcome.is_ok();
    let (Ok(reason) | Err(reason)) = outcome;
    ExplainedRight { action: action.to_owned(), step: step.map(str::to_owned), allowed, reason }
}
