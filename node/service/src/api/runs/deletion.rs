//! What operators do about deletion: erase a run, and see what retention deletes.

use agentprocess::time::{Span, Timestamp};
use quorate_proto::ask;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::retention::{ExpiredRuns, Rules};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Caller, Code, Command, GroupId, Refusal, RunId};
use quorate_statemachine::catalog::executed;

use crate::api::Api;
use crate::api::access::server_reader;
use crate::api::calls::route::group_of;
use crate::api::envelope::retry;
use crate::api::lists::query::QUERY_LIMIT;

impl Api {
    /// Counts the runs that the rules delete at `at`, for each shard and process. Fails unless all shards answer.
    pub async fn expired_runs(&self, rules: Rules, at: Timestamp) -> Result<Vec<ExpiredRuns>, Refusal> {
        let query = ask::ExpiredRuns { rules, at };
        let gathered = self.query_groups(self.groups.shards().groups().collect(), query, QUERY_LIMIT).await;
        if !gathered.unanswered.is_empty() {
            return Err(retry("a shard has no leader"));
        }
        Ok(gathered.answers.concat())
    }

    /// Refuses a run that cannot be erased. Returns the name of its process.
    pub async fn check_erasure(&self, org: &str, run: RunId) -> Result<String, Refusal> {
        let found = self.find_run(&server_reader(org), run).await?;
        let (issue, message) = if found.legal_hold {
            (
                "held",
                format!(
                    "Run {run} has a legal hold. If it is no longer needed: quorate runs release {run} --reason TEXT"
                ),
            )
        } else if matches!(&*found.state, "active" | "waiting") {
            ("not_ended", format!("Run {run} has not ended. Cancel it first: quorate runs cancel {run} --reason TEXT"))
        } else if self.run_calls(&server_reader(org), run, None).await?.calls.iter().any(|call| call.unreconciled) {
            let advice = format!("Say first whether it happened. To see it: quorate runs calls {run}");
            ("unsettled_call", format!("Run {run} has a tool call of unknown outcome. {advice}"))
        } else {
            return Ok(found.process);
        };
        Err(Refusal::new(Code::Conflict, message).with_issues(vec![issue.to_owned()]))
    }

    /// Hides an ended run without a legal hold. The leader of its shard then deletes the rest, as for retention. A repeated change
    /// takes effect once.
    pub async fn erase_run(&self, caller: &Caller, id: ChangeId, run: RunId, reason: String) -> Result<(), Refusal> {
        let process = match self.check_erasure(&caller.org, run).await {
            Err(refusal) if refusal.code == Code::NotFound => {
                let earlier = self.read(GroupId::Catalog, |catalog| executed(catalog, id)).await?;
                return earlier.unwrap_or(Err(refusal)).map(drop);
            }
            checked => checked?,
        };
        super::counting::count_before_deletion(&*self.groups, group_of(run), &caller.org, &[run]).await?;
        self.keep_trail(caller, &process, run).await?;
        // The audit entry comes first, so that no failure leaves an erasure without one.
        let record =
            CatalogCommand::RecordErasure { org: caller.org.clone(), by: caller.id.clone(), process, run, reason };
        let record = CatalogCommand::Once { id, command: Box::new(record), client: caller.client.clone() };
        self.groups.propose(GroupId::Catalog, Command::Catalog(record)).await??;
        let delete = ShardCommand::DeleteRuns { runs: vec![run], ended_for: Span(0) };
        self.groups.propose(group_of(run), Command::Shard(delete)).await??;
        // The shard keeps a run that got a legal hold in between.
        match self.check_erasure(&caller.org, run).await {
            Err(refusal) if refusal.code == Code::NotFound => Ok(()),
            Err(refusal) => Err(refusal),
            Ok(_) => {
                Err(retry("the run had a legal hold for a moment, or the upgrade has not read its tool calls yet"))
            }
        }
    }
}
