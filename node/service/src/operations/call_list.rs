//! The list of the writing calls of all runs, and its export.

use std::time::Duration;

use quorate_model::admin::{CallPage, CallQuery, ListedCall, PageQuery};
use quorate_proto::{Code, Refusal};
use quorate_raft::groups::run_blocking;

use super::assignees::people;
use super::{Human, OperationError, Operations};

const CALLS_PER_READ: usize = 100;
const EXPORT_CALLS_MAX: usize = 50_000;
/// Maximum size of the arguments, results and reasons in an export.
const EXPORT_BYTES_MAX: usize = 16 << 20;
const EXPORT_TIME_LIMIT: Duration = Duration::from_secs(50);

impl Operations {
    /// Lists the calls that may write and those that were refused, newest first, in the runs that the caller may read.
    pub async fn list_calls(&self, caller: &Human, query: &CallQuery) -> Result<CallPage, OperationError> {
        let limit = PageQuery { after: None, limit: query.limit }.limit()?;
        let names = self.names(&caller.org).await;
        let filter = query.filter(|address| names.id_of(address))?;
        let (items, next) = self.api.list_calls(caller, &filter, query.cursor.as_deref(), limit).await?;
        let people = people(items.iter().flat_map(ListedCall::people), |who| names.find(who));
        Ok(CallPage { items, next, people })
    }

    /// Exports calls as CSV. The file has all calls that match, or is refused: sums over a cut file would be wrong.
    pub async fn export_calls(&self, caller: &Human, query: &CallQuery) -> Result<String, OperationError> {
        let all = tokio::time::timeout(EXPORT_TIME_LIMIT, Box::pin(self.all_calls(caller, query))).await;
        let all = all.map_err(|_| too_large(&format!("take more than {} seconds", EXPORT_TIME_LIMIT.as_secs())))??;
        if !all.items.is_empty() {
            self.api.note(caller, "", "calls_exported", vec![format!("calls: {}", all.items.len())]).await?;
        }
        Ok(run_blocking(move || quorate_model::calls_csv::csv(&all)).await.map_err(Refusal::from)?)
    }

    async fn all_calls(&self, caller: &Human, query: &CallQuery) -> Result<CallPage, OperationError> {
        let mut query = CallQuery { cursor: None, limit: Some(CALLS_PER_READ), ..query.clone() };
        let (mut all, mut bytes) = (CallPage::default(), 0);
        loop {
            let page = self.list_calls(caller, &query).await?;
            bytes += page.items.iter().map(text_bytes).sum::<usize>();
            all.items.extend(page.items);
            all.people.extend(page.people);
            if all.items.len() > EXPORT_CALLS_MAX {
                return Err(too_large(&format!("have more than {EXPORT_CALLS_MAX} calls")));
            }
            if bytes > EXPORT_BYTES_MAX {
                return Err(too_large(&format!("have more than {} MiB", EXPORT_BYTES_MAX >> 20)));
            }
            query.cursor = page.next;
            if query.cursor.is_none() {
                return Ok(all);
            }
        }
    }
}

fn text_bytes(call: &ListedCall) -> usize {
    call.arguments.get().len() + call.result.iter().chain(&call.reason).map(String::len).sum::<usize>()
}

fn too_large(excess: &str) -> OperationError {
    OperationError::new(Code::Invalid, format!("This export would {excess}. Choose one tool, or fewer days."))
}
