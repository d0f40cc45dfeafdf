//! The writes on one run: `renew`, `submit`, `escalate`, `decide`, `cancel`, `send_event`.

use quorate_proto::shard::{Decide, Decision, Submission, Token, WriteAction};
use quorate_proto::{Refusal, RunId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::read;
use quorate_statemachine::shard::refuse::run_not_found;

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::calls::route::group_of;
use crate::api::envelope::{ToolResult, invalid};
use crate::api::signing::token::is_holder;

impl Api {
    pub(crate) async fn renew(&self, call: &ApiCall) -> ToolResult {
        let token = self.verify_token(call).await?;
        // A blank note must not replace an earlier one (RENEW-RACE).
        let progress = call.arguments.non_blank("progress");
        let key = self.signing_key().await?.id;
        self.write(call, token.run.0.shard, WriteAction::Renew { token, progress, key }).await
    }

    pub(crate) async fn submit(&self, call: &ApiCall) -> ToolResult {
        let (token, submission) = self.submitted(call).await?;
        self.write(call, token.run.0.shard, WriteAction::Submit { token, submission }).await
    }

    pub(super) async fn submitted(&self, call: &ApiCall) -> Result<(Token, Submission), Refusal> {
        let token = self.verify_token(call).await?;
        let has_claim = |state: &GroupState| {
            Ok(is_holder(&call.caller, &token) && read::is_current_claim(state, &call.caller.org, &token)?)
        };
        let submission = self.submission(call, token.run.0.shard, has_claim).await?;
        Ok((token, submission))
    }

    pub(crate) async fn escalate(&self, call: &ApiCall) -> ToolResult {
        let note = call.arguments.required_non_blank("note")?;
        let token = self.verify_token(call).await?;
        let may_have_members = self.may_have_decider(&call.caller.org, token.run).await?;
        self.write(call, token.run.0.shard, WriteAction::Escalate { token, note, may_have_members }).await
    }

    /// Whether the escalation group of a run may have members. If not, the operators are notified (ESC-WHERE).
    pub(crate) async fn may_have_decider(&self, org: &str, run: RunId) -> Result<bool, Refusal> {
        let version = self.read(group_of(run), |state| match read::run_summary(state, org, run)? {
            Some(run) => read::version(state, org, &run.process, run.version),
            // The state machine refuses a run that does not exist.
            None => Ok(None),
        });
        Ok(version.await?.is_none_or(|version| (self.has_members)(org, &version.escalations)))
    }

    /// Checks here only that the arguments fit the decision, which needs no state (DECIDE-ORDER).
    pub(crate) async fn decide(&self, call: &ApiCall) -> ToolResult {
        let a = &call.arguments;
        let decision = a.required_string("decision")?;
        let issues = decide_issues(call, &decision);
        if !issues.is_empty() {
            return Err(invalid(issues).into());
        }
        let run = self.run_of(call).await?;
        let (work_item, snapshot) = (a.required_string("workItemId")?, a.required_string("snapshot")?);
        let decision = match decision.as_str() {
            "completed" => {
                let item = (run, work_item.as_str(), snapshot.as_str());
                let can_complete =
                    |state: &GroupState| read::can_complete(state, &self.definitions, &call.caller, item);
                Decision::Completed(self.submission(call, run.0.shard, can_complete).await?)
            }
            "approved" => Decision::Approved { note: a.non_blank("note") },
            "rejected" => Decision::Rejected { note: a.required_non_blank("note")? },
            "returned" => Decision::Returned { note: a.required_non_blank("note")? },
            _ => Decision::Failed { note: a.required_non_blank("note")? },
        };
        let decide = Decide { run, work_item, snapshot, decision };
        self.write(call, run.0.shard, WriteAction::Decide(Box::new(decide))).await
    }

    pub(crate) async fn cancel(&self, call: &ApiCall) -> ToolResult {
        let reason = call.arguments.required_non_blank("reason")?;
        let run = self.run_of(call).await?;
        self.write(call, run.0.shard, WriteAction::Cancel { run, reason }).await
    }

    pub(crate) async fn send_event(&self, call: &ApiCall) -> ToolResult {
        let run = self.run_of(call).await?;
        // The state machine validates the name, since the refusal for an ended run comes first (ERR-TOOLS).
        let action = WriteAction::SendEvent {
            run,
            name: call.arguments.required_string("name")?,
            data: call.arguments.object("data"),
        };
        self.write(call, run.0.shard, action).await
    }

    pub(crate) async fn run_of(&self, call: &ApiCall) -> Result<RunId, Refusal> {
        let run: RunId = call.arguments.required_string("runId")?.parse().map_err(|_| run_not_found())?;
        if self.shard_exists(run.0.shard).await? { Ok(run) } else { Err(run_not_found()) }
    }
}

/// Issues of arguments that do not fit the decision (DECIDE-ARGS, NOTE-BLANK).
fn decide_issues(call: &ApiCall, decision: &str) -> Vec<String> {
    let a = &call.arguments;
    if decision == "completed" {
        return if a.has("note") { vec!["note: not with completed; say it in summary".to_owned()] } else { vec![] };
    }
    let work = ["output", "evidence", "summary", "next", "reason"];
    let mut issues: Vec<_> =
        work.iter().filter(|name| a.has(name)).map(|name| format!("{name}: only with completed")).collect();
    if decision != "approved" && a.non_blank("note").is_none() {
        issues.push("note: required".to_owned());
    }
    issues
}
