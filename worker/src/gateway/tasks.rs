//! Shows a pending call as a task of MCP's extension `io.modelcontextprotocol/tasks`. Its id is that of the run, so any replica answers.

use quorate_views::pending_call::{PendingCall, RunProgress};
use rmcp::model::{
    CreateTaskResult, DetailedTask, ErrorData, GetTaskResult, TASKS_EXTENSION_ID, Task, TaskPayload, TaskStatus,
};
use serde_json::{Value, json};

use super::cluster::Agent;
use super::{Gateway, answer};
use crate::replies;
use crate::server::CallError;

const POLL_INTERVAL_MS: u64 = 2000;

fn task_of(call: &PendingCall) -> Task {
    let mut task = Task::new(&call.id, TaskStatus::Working, &call.started_at, &call.updated_at);
    task.status_message = answer::waiting_reason(call).map(|why| format!("Not done yet: {why}. See {}", call.url));
    task.with_poll_interval_ms(POLL_INTERVAL_MS)
}

/// Returns the MCP task for a pending call that is open.
pub fn created(call: &PendingCall) -> CreateTaskResult {
    CreateTaskResult::new(task_of(call))
}

pub fn rpc_error(error: &CallError) -> ErrorData {
    let message = replies::sentence(error);
    if error.is("not_found") {
        ErrorData::invalid_params(message, None)
    } else {
        ErrorData::internal_error(message, None)
    }
}

impl Gateway {
    /// Adds to the cluster's answer to `server/discover`. Older revisions declare capabilities once for a session, and a gateway keeps none.
    pub(super) fn offer_tasks(&self, result: &mut Value) {
        if self.args.hold.is_some() && result["supportedVersions"].is_array() {
            result["capabilities"]["extensions"][TASKS_EXTENSION_ID] = json!({});
        }
    }

    pub(super) async fn task(&self, agent: &Agent, id: &str) -> Result<GetTaskResult, CallError> {
        let call = self.find_call(agent, id).await?;
        let payload = if call.state.is_open() {
            TaskPayload::Working
        } else if call.state == RunProgress::Withdrawn {
            TaskPayload::Cancelled
        } else {
            let answer = json!(self.answer_of(&call, None));
            TaskPayload::Completed { result: serde_json::from_value(answer).unwrap_or_default() }
        };
        Ok(GetTaskResult::new(DetailedTask::new(task_of(&call), payload)))
    }
}
