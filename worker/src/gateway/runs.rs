//! Lists the runs of the process in `--hold`.

use quorate_views::run::ListedRun;
use quorate_views::server::ListAnswer;
use serde_json::{Value, json};

use super::Gateway;
use super::cluster::Agent;
use crate::server::{CallError, SHORT_TIMEOUT};

const PAGE_RUNS: usize = 100;

impl Gateway {
    /// One page of `list_runs`, in the name of an agent or else of the gateway. With a cursor, it can lack the runs of a shard.
    pub(super) async fn list_runs(
        &self,
        reader: Option<&Agent>,
        mut filter: Value,
    ) -> Result<ListAnswer<ListedRun>, CallError> {
        filter["process"] = json!(self.args.hold);
        self.ask(reader, "list_runs", filter, SHORT_TIMEOUT).await
    }

    /// The runs in a state that have these inputs, each without its inputs. Stops at an empty page.
    pub(super) async fn runs_in_state(&self, state: &str, inputs: &Value) -> Result<Vec<ListedRun>, CallError> {
        let mut runs = Vec::new();
        let mut cursor = String::new();
        loop {
            let filter = json!({ "state": state, "inputs": inputs, "limit": PAGE_RUNS, "cursor": cursor });
            let ListAnswer { items, next_cursor } = self.list_runs(None, filter).await?;
            let next = next_cursor.filter(|_| !items.is_empty());
            runs.extend(items.into_iter().map(|run| ListedRun { inputs: None, ..run }));
            let Some(next) = next else { return Ok(runs) };
            cursor = next;
        }
    }
}
