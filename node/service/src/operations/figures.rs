//! The figures of a process.

use quorate_model::admin::{FigureRunsQuery, FiguresQuery, ProcessFigures, RunPage};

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

    /// Lists the runs behind a figure.
    pub async fn figure_runs(
        &self,
        caller: &Inspector,
        process: &str,
        query: &FigureRunsQuery,
    ) -> Result<RunPage, OperationError> {
        caller.check(process)?;
        let (found, _) = self.api.figure_runs(caller, process, query).await?;
        let names = self.names(&caller.org).await;
        Ok(run_page(&found.items, found.next, &names)?)
    }
}
