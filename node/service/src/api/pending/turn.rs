//! `quorate_turn`: whether an approved call may be executed now, given the other calls of its agent.
//!
//! For example, an agent asks for an `INSERT` into an archive, and then for a `DELETE`. The `DELETE` is approved first, and waits until the
//! `INSERT` is done. If that is rejected, corrected or fails, the `DELETE` goes to people, since the agent has counted on it.

use agentprocess::json::Value;
use quorate_proto::{Caller, Refusal};
use quorate_views::View as _;
use quorate_views::pending_call::{Obstacle, PendingCallInputs, RunProgress, Turn};

use super::history::{History, ListedCall};
use super::run::CallRun;
use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::ToolResult;

/// Maximum number of pages searched for the agent's last call that is done. That is about 1,000 calls.
const PAGES_MAX: usize = 11;

/// One call among those of its agent.
struct Queue<'a> {
    api: &'a Api,
    reader: &'a Caller,
    history: History<'a>,
    own: &'a CallRun,
}

impl Api {
    pub(crate) async fn turn(&self, call: &ApiCall) -> ToolResult {
        let (reader, arguments) = (&call.caller, &call.arguments);
        let own = self.call_run(reader, &arguments.required_string("runId")?).await?;
        let history = History::new(self, reader, own.process(), (PendingCallInputs::AGENT, &own.inputs.agent));
        let queue = Queue { api: self, reader, history, own: &own };
        let started_at = own.order().started_at;
        let mut obstacle = None;
        if arguments.fields().get("followsSettlement") == Some(&Value::Bool(true)) {
            obstacle = queue.later_call().await?;
        }
        if obstacle.is_none() {
            obstacle = queue.earlier_call(arguments.str("returnedAt").unwrap_or(started_at)).await?;
        }
        Ok(Turn { started_at: started_at.to_owned(), obstacle }.into_json())
    }
}

impl Queue<'_> {
    /// The agent goes on after an error. “It did not happen” says nothing about whether the call still fits what came after it.
    async fn later_call(&self) -> Result<Option<Obstacle>, Refusal> {
        let is_later = |call: &ListedCall| call.order() > self.own.order() && call.is_done();
        let calls = self.history.latest(PAGES_MAX, |call| is_later(call) || call.run.id == self.own.id()).await?;
        Ok(calls.into_iter().find(is_later).map(|later| Obstacle::Escalate {
            note: format!(
                "This call could undo later calls of its agent.\nThe latest one that is done is in the run {}.",
                later.run.id
            ),
        }))
    }

    /// The agent, or the person who has returned the step, knew what had become of other calls at `decided_at`.
    async fn earlier_call(&self, decided_at: &str) -> Result<Option<Obstacle>, Refusal> {
        let is_earlier = |call: &ListedCall| call.order() < self.own.order();
        let mut calls = self.history.latest(PAGES_MAX, |call| is_earlier(call) && call.is_done()).await?;
        calls.retain(is_earlier);
        let failed = self.history.failed(&calls).await?;

        let mut unsuccessful = None;
        // A call that is done has passed this check, so the failures before it are accepted.
        let mut is_accepted = false;
        for listed in &calls {
            let is_known = is_accepted || listed.run.updated_at.as_str() < decided_at;
            is_accepted |= is_known && listed.is_done();
            if is_known && (!listed.is_open() || failed.contains(&listed.run.id)) {
                continue;
            }
            let call = self.api.call_run(self.reader, &listed.run.id).await?;
            if self.is_undecided(&call) {
                let etag = call.view(&self.api.settings.public_url).etag;
                return Ok(Some(Obstacle::Wait { run_id: call.id().to_owned(), etag, note: call.as_predecessor() }));
            }
            let is_done = call.progress() == RunProgress::Done;
            let is_as_asked = is_done && !call.is_corrected();
            if !is_accepted && !is_as_asked && call.updated_at() >= decided_at {
                unsuccessful.get_or_insert(call);
            }
            is_accepted |= is_done;
        }
        Ok(unsuccessful.map(|call| Obstacle::Escalate {
            note: format!("This call may depend on one that has not succeeded as asked.\n{}", call.as_predecessor()),
        }))
    }

    fn is_undecided(&self, call: &CallRun) -> bool {
        let has_same_server = server_of(&call.inputs.tool) == server_of(&self.own.inputs.tool);
        let is_stranded = has_same_server && call.is_stranded(self.own.inputs.session.as_deref());
        call.progress().is_open() && !is_stranded
    }
}

fn server_of(tool: &str) -> &str {
    tool.split_once('/').map_or(tool, |(server, _)| server)
}
