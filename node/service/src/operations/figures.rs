//! The figures of a process.

use quorate_model::admin::{FigureRunsQuery, FiguresQuery, ProcessFigures, RunPage};

use super::search::run_page;
use super::{OperationError, Operations, Operator};

impl Operations {
    /// Shows the runs, outcomes, times, rates and advisory checks of a version in a period.
    pub async fn figures(
        &self,
        caller: &Operator,
        process: &str,
        query: &FiguresQuery,
    ) -> Result<ProcessFigures, OperationError> {
        Ok(self.api.figures(&caller.org, process, query).await?)
    }

    /// Lists the runs behind a figure.
    pub async fn figure_runs(
        &self,
        caller: &Operator,
        process: &str,
        query: &FigureRunsQuery,
    ) -> Result<RunPage, OperationError> {
        let (found, _) = self.api.figure_runs(&caller.org, process, query).await?;
        let names = self.names(&caller.org).await;
        Ok(run_page(&found.items, found.next, &names)?)
    }
}
