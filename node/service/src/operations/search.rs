//! The search of runs, and the runs that are stuck.

use agentprocess::json::Object;
use quorate_model::admin::{FoundRun, RunPage, RunQuery, StuckCause, StuckRuns};
use quorate_proto::{Refusal, RunId};
use quorate_statemachine::shard::refuse::run_not_found;

use super::assignees::people;
use super::{Inspector, OperationError, Operations, typed};
use crate::api::Names;

const LIMIT: usize = 50;
const LIMIT_MAX: usize = 100;

impl Operations {
    /// Finds runs by words of their inputs, process, version, state, outcome, people and age.
    pub async fn search_runs(&self, caller: &Inspector, query: &RunQuery) -> Result<RunPage, OperationError> {
        let limit = query.limit.unwrap_or(LIMIT).clamp(1, LIMIT_MAX);
        let found = self.api.search_runs(caller, query, limit).await?;
        let names = self.names(&caller.org).await;
        Ok(run_page(&found.items, found.next, &names)?)
    }

    /// Shows a run, and who is to act.
    pub async fn show_run(&self, caller: &Inspector, run: &str) -> Result<FoundRun, OperationError> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        Ok(typed(&self.api.find_run(caller, run).await?)?)
    }

    /// Lists steps that do not go on without help, by cause.
    pub async fn stuck_runs(&self, caller: &Inspector) -> Result<StuckRuns, OperationError> {
        let found = self.api.stuck_steps(caller).await?;
        let names = self.names(&caller.org).await;
        let causes = found.into_iter().map(|found| {
            let steps = found.items.iter().filter_map(|item| item.as_object()).map(typed).collect::<Result<_, _>>()?;
            Ok(StuckCause { cause: found.cause.to_owned(), group: found.group, steps, has_more: found.has_more })
        });
        let causes = causes.collect::<Result<Vec<_>, Refusal>>()?;
        let steps = causes.iter().flat_map(|cause| &cause.steps);
        let people = people(steps.flat_map(|step| step.run.people()), |who| names.find(who));
        Ok(StuckRuns { causes, people })
    }
}

pub(super) fn run_page(runs: &[Object], next: Option<String>, names: &Names) -> Result<RunPage, Refusal> {
    let items = runs.iter().map(typed).collect::<Result<Vec<FoundRun>, _>>()?;
    let people = people(items.iter().flat_map(FoundRun::people), |who| names.find(who));
    Ok(RunPage { items, next, people })
}
