//! The figures of a process, and the cases of its backtests.

use quorate_model::admin::{CasePage, CaseQuery, FigureRunsQuery, FiguresQuery, ProcessFigures, RunPage};

use super::search::run_page;
use super::{Inspector, OperationError, Operations};

impl Operations {
    /// Shows the runs, outcomes, times, rates and advisory checks of a version in a period.
    pub async fn figures(
        &self,
        caller: &Inspector,
        process: &str,
        query: &FiguresQuery,
    ) -> Result<ProcessFigures, OperationError> {
        caller.check(process)?;
        Ok(self.api.figures(caller, process, query).await?)
    }

    /// Exports the results that agents have submitted for a step, with their claims and what people decided.
    pub async fn export_cases(
        &self,
        caller: &Inspector,
        process: &str,
        query: &CaseQuery,
    ) -> Result<CasePage, OperationError> {
        caller.check(process)?;
        Ok(self.api.export_cases(caller, process, query).await?)
    }

    pub async fn figure_runs(
        &self,
        caller: &Inspector,
        process: &str,
        query: &FigureRunsQuery,
    ) -> Result<RunPage, OperationError> {
        caller.check(process)?;
        let (found, _) = self.api.figure_runs(caller, process, query).await?;
        let names = self.names(&caller.org).await;
        Ok(run_page(found, &names))
    }
}
