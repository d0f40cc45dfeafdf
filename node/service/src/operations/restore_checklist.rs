//! Lists all that is left to do after a restore or a recovery. It stores nothing: each task is read from the state that it changes.
//!
//! The order matters. Only after the release is it certain that a call will not happen later. A reconciled call enters the counters, so
//! limits are confirmed after that. Runs come last, since unconfirmed limits would escalate each of their actions.

use std::collections::BTreeSet;
use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_model::admin::{
    ChecklistScope, ErrorDetails, RestoreChecklist, RestoreTask, RestoreTaskKind as Kind, RestoredQuery,
    UnreconciledQuery,
};
use quorate_proto::question::QuestionKind;
use quorate_proto::{Code, Refusal};
use quorate_raft::blocker::BlockReason;
use quorate_statemachine::catalog::{bindings, held, pauses, read, restore_log};
use quorate_statemachine::rights;
use quorate_statemachine::store::{Fatal, Read};
use quorate_statemachine::undone::UndoneItem;
use tokio::time::timeout;

use super::action_limits::unconfirmed_limits;
use super::{Inspector, OperationError, Operations};

const PAGES_MAX: usize = 100;
/// Time limit for each of the checklist's four parts. All of them end within the minute that a command waits.
const PART_LIMIT: Duration = Duration::from_secs(12);
const NAMES_MAX: usize = 20;

#[derive(Default)]
struct Tasks {
    all: Vec<RestoreTask>,
    has_unread_calls: bool,
}

/// What the catalog has about the restore.
struct Restore {
    at: Timestamp,
    items: Vec<UndoneItem>,
}

impl Operations {
    /// An owner gets the tasks of her processes. The server's operators also learn which other organizations have tasks.
    pub async fn restore_checklist(&self, caller: &Inspector) -> Result<RestoreChecklist, OperationError> {
        let operator = self.server_operator(caller.shared());
        let scope = match &operator {
            Ok(_) => ChecklistScope::Server,
            Err(_) if rights::reads_everything(caller) => ChecklistScope::Organization,
            Err(_) => ChecklistScope::Processes,
        };
        let catalog = self.catalog().await?;
        let Some(row) = held::restore_row(&catalog)? else {
            return Ok(RestoreChecklist { restore: None, scope, tasks: Vec::new(), warnings: Vec::new() });
        };
        let restore = Restore { at: row.at, items: held::items(&catalog)?.into_iter().map(|(_, item)| item).collect() };
        let is_held = held::is_held(&catalog)?;
        let mut others = restore_log::organizations(&catalog)?;
        others.retain(|org| *org != caller.org);
        let mut warnings = self.restore_warnings(&catalog, caller)?;
        drop(catalog);

        let mut tasks = Box::pin(self.tasks_of(caller, &restore)).await?;
        if let Ok(operator) = &operator {
            warnings.extend(self.restore_status(operator).await?.problems);
            let read = timeout(PART_LIMIT, Box::pin(self.add_organizations(&mut tasks, others, &restore))).await;
            tasks.note_failure("other organizations", read.ok());
        }
        if is_held {
            let repeats = restore.items.iter().filter(|item| item.repeat.is_some() && !item.is_skipped).count();
            if operator.is_ok() {
                tasks.add(RestoreTask { count: repeats as u64, ..RestoreTask::new(Kind::SkipRepeats, None) });
            }
            let obstacle = operator.err().map(|refusal| refusal.message);
            tasks.add(RestoreTask { obstacle, ..RestoreTask::new(Kind::Release, None) });
        }
        Ok(RestoreChecklist { restore: Some(row.summary()), scope, tasks: tasks.in_order(), warnings })
    }

    fn restore_warnings(&self, catalog: &dyn Read, caller: &Inspector) -> Result<Vec<String>, Fatal> {
        let reason = self.api.block_reason().filter(|reason| *reason != BlockReason::Held);
        let mut warnings = Vec::from_iter(reason.map(BlockReason::sentence));
        let paused = pauses::get(catalog, &caller.org)?.pauses.into_keys();
        let own = paused.filter(|scope| scope.process().is_none_or(|process| caller.covers(process)));
        warnings.extend(own.map(|scope| scope.sentence()));
        Ok(warnings)
    }

    async fn tasks_of(&self, caller: &Inspector, restore: &Restore) -> Result<Tasks, OperationError> {
        let mut tasks = Tasks::default();
        let catalog = self.catalog().await?;
        for process in unconfirmed_limits(&catalog, &caller.org, self.api.clock().now())? {
            tasks.add(RestoreTask::new(Kind::ConfirmLimits, Some(&process)));
        }
        for process in restore.processes_to_apply(&catalog, &caller.org)? {
            tasks.add(RestoreTask::new(Kind::ApplyProcess, Some(process)));
        }
        drop(catalog);
        tasks.all.retain(|task| task.process.as_ref().is_some_and(|process| caller.covers(process)));

        let read = timeout(PART_LIMIT, self.add_calls(&mut tasks, caller, restore)).await;
        tasks.has_unread_calls = !matches!(read, Ok(Ok(())));
        tasks.note_failure("calls", read.ok());
        let read = timeout(PART_LIMIT, self.add_runs(&mut tasks, caller)).await;
        tasks.note_failure("runs", read.ok());
        let read = timeout(PART_LIMIT, self.add_stopped_calls(&mut tasks, caller)).await;
        tasks.note_failure("escalations", read.ok());
        if let Err(refusal) = rights::change(caller).map_err(Refusal::from) {
            for task in &mut tasks.all {
                task.obstacle.get_or_insert_with(|| refusal.message.clone());
            }
        }
        Ok(tasks)
    }

    /// The calls of other clusters, and those that were running at the restored time.
    async fn add_calls(&self, tasks: &mut Tasks, caller: &Inspector, restore: &Restore) -> Result<(), OperationError> {
        let mut query = UnreconciledQuery::default();
        for _ in 0..PAGES_MAX {
            let (steps, next) = self.api.unreconciled_calls(caller, &query).await?;
            for call in steps.iter().flat_map(|step| &step.calls).filter(|call| !call.has_failed()) {
                if call.foreign_intent_at.is_some() || Timestamp::parse(&call.at) <= Some(restore.at) {
                    tasks.add(RestoreTask::new(Kind::ReconcileCalls, Some(&call.process)));
                }
            }
            query.cursor = next;
            if query.cursor.is_none() {
                return Ok(());
            }
        }
        Err(too_many())
    }

    async fn add_runs(&self, tasks: &mut Tasks, caller: &Inspector) -> Result<(), OperationError> {
        let mut query = RestoredQuery::default();
        for _ in 0..PAGES_MAX {
            let page = self.restored_runs(caller, &query).await?;
            for item in &page.items {
                let task = |kind| RestoreTask::new(kind, Some(&item.run.process));
                if item.is_confirmable() {
                    tasks.add(RestoreTask { obstacle: item.refused.clone(), ..task(Kind::ConfirmRuns) });
                }
                let count = item.steps.iter().filter(|step| step.needs_check).count() as u64;
                tasks.add(RestoreTask { count, ..task(Kind::CheckSteps) });
            }
            query.cursor = page.next;
            if query.cursor.is_none() {
                return Ok(());
            }
        }
        Err(too_many())
    }

    /// An intent record stops a call with a value that another cluster has used.
    async fn add_stopped_calls(&self, tasks: &mut Tasks, caller: &Inspector) -> Result<(), OperationError> {
        let found = self.escalation_groups(caller).await?;
        for group in &found.groups {
            if group.question.iter().any(|kind| kind == QuestionKind::IntentRecord.as_str()) {
                let task = RestoreTask::new(Kind::CheckSteps, Some(&group.process));
                tasks.add(RestoreTask { count: group.count as u64, ..task });
            }
        }
        if found.has_more { Err(too_many()) } else { Ok(()) }
    }

    async fn add_organizations(
        &self,
        tasks: &mut Tasks,
        others: Vec<String>,
        restore: &Restore,
    ) -> Result<(), OperationError> {
        let mut names = Vec::new();
        for org in others {
            let found = self.tasks_of(&Inspector::server(&org), restore).await?.all;
            if found.iter().any(|task| task.kind != Kind::Unknown) {
                names.push(org);
            } else {
                for unknown in found {
                    tasks.add(unknown);
                }
            }
        }
        let count = names.len() as u64;
        let more = if names.len() > NAMES_MAX { ", and more" } else { "" };
        names.truncate(NAMES_MAX);
        let obstacle = format!("Only their own operators and owners see and do them: {}{more}.", names.join(", "));
        tasks.add(RestoreTask { count, obstacle: Some(obstacle), ..RestoreTask::new(Kind::OtherOrganizations, None) });
        Ok(())
    }
}

fn too_many() -> OperationError {
    OperationError::new(Code::Conflict, "There are too many. The others show once these are done.")
}

impl Restore {
    fn processes_to_apply(&self, catalog: &dyn Read, org: &str) -> Result<BTreeSet<&str>, Fatal> {
        let mut processes = BTreeSet::new();
        for item in self.items.iter().filter(|item| item.org == org && item.needs_lost_version()) {
            let published = read::latest(catalog, org, &item.process)?.map(|version| version.published_at);
            let bound = bindings::get(catalog, org, &item.process)?.map(|row| row.changed_at);
            if published.max(bound) <= Some(self.at) {
                processes.insert(item.process.as_str());
            }
        }
        Ok(processes)
    }
}

impl Tasks {
    fn add(&mut self, new: RestoreTask) {
        let is_same =
            |task: &RestoreTask| task.kind == new.kind && task.process == new.process && task.obstacle == new.obstacle;
        match self.all.iter_mut().find(|task| is_same(task)) {
            Some(task) => task.count += new.count,
            None if new.count > 0 => self.all.push(new),
            None => {}
        }
    }

    /// `read` is `None` after a time-out.
    fn note_failure(&mut self, subject: &str, read: Option<Result<(), OperationError>>) {
        let why = match read {
            Some(Ok(())) => return,
            Some(Err(error)) => ErrorDetails::from(error).message,
            None => "That takes too long.".to_owned(),
        };
        let obstacle = Some(format!("Not all {subject} were read. {why}"));
        self.add(RestoreTask { obstacle, ..RestoreTask::new(Kind::Unknown, None) });
    }

    fn in_order(mut self) -> Vec<RestoreTask> {
        self.all.sort_by_key(|task| (task.kind, task.process.clone(), task.obstacle.clone()));
        self.all.iter().map(|task| RestoreTask { waits_for: self.first_for(task), ..task.clone() }).collect()
    }

    fn first_for(&self, task: &RestoreTask) -> Option<Kind> {
        let earlier: &[Kind] = match task.kind {
            Kind::ReconcileCalls | Kind::CheckSteps => &[Kind::Release],
            Kind::ConfirmLimits if self.has_unread_calls => &[Kind::Unknown],
            Kind::ConfirmLimits => &[Kind::ReconcileCalls, Kind::Release],
            Kind::ConfirmRuns => &[Kind::ConfirmLimits, Kind::Release],
            Kind::SkipRepeats | Kind::Release | Kind::ApplyProcess | Kind::OtherOrganizations | Kind::Unknown => &[],
        };
        earlier.iter().copied().find(|kind| self.all.iter().any(|first| first.kind == *kind && first.concerns(task)))
    }
}
