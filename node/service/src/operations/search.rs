//! The search of runs, and the runs that are stuck.

use quorate_model::admin::{FoundRun, RunPage, RunQuery, StuckRuns};
use quorate_proto::RunId;
use quorate_statemachine::shard::refuse::run_not_found;

use super::assignees::people;
use super::{Inspector, OperationError, Operations};
use crate::api::{FoundRuns, Names};

const LIMIT: usize = 50;
const LIMIT_MAX: usize = 100;

impl Operations {
    /// Finds runs by words of their inputs, process, version, state, outcome, people and age.
    pub async fn search_runs(&self, caller: &Inspector, query: &RunQuery) -> Result<RunPage, OperationError> {
        let limit = query.limit.unwrap_or(LIMIT).clamp(1, LIMIT_MAX);
        let found = self.api.search_runs(caller, query, limit).await?;
        let names = self.names(&caller.org).await;
        Ok(run_page(found, &names))
    }

    /// Shows a run, and who is to act.
    pub async fn show_run(&self, caller: &Inspector, run: &str) -> Result<FoundRun, OperationError> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        Ok(self.api.find_run(caller, run).await?)
    }

    /// Lists steps that do not go on without help, by cause.
    pub async fn stuck_runs(&self, caller: &Inspector) -> Result<StuckRuns, OperationError> {
        let causes = self.api.stuck_steps(caller).await?;
        let names = self.names(&caller.org).await;
        let steps = causes.iter().flat_map(|cause| &cause.steps);
        let people = people(steps.flat_map(|step| step.run.people()), |who| names.find(who));
        Ok(StuckRuns { causes, people })
    }
}

pub(super) fn run_page(FoundRuns { items, next }: FoundRuns, names: &Names) -> RunPage {
    let people = people(items.iter().flat_map(FoundRun::people), |who| names.find(who));
    RunPage { items, next, people }
}
