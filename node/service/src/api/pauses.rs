//! Brings the pauses of writes to the shards (WRITE-PAUSE), and says what else keeps writes waiting.

use futures_util::future::join_all;
use quorate_proto::pauses::InstallPauses;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Code, Command, GroupId, Refusal};
use quorate_raft::blocker::{BlockReason, BlockedWork};
use quorate_statemachine::{catalog, shard};

use super::Api;
use super::envelope::storage_error;

/// How often a change is sent again because a later one has overtaken it.
const ROUNDS_MAX: usize = 3;

impl Api {
    /// Returns once all shards have the present pauses of an organization. A shard that is down does not hold up the others.
    pub async fn spread_pauses(&self, org: &str) -> Result<(), Refusal> {
        let mut lacking = Vec::new();
        for _ in 0..ROUNDS_MAX {
            let wanted = self.read(GroupId::Catalog, |state| catalog::pauses::get(state, org)).await?.for_shards(org);
            if wanted.number == 0 {
                return Ok(());
            }
            let shards = self.all_shards().await?;
            let outcomes = join_all(shards.iter().map(|shard| self.groups.propose(*shard, command(&wanted)))).await;
            let failed = (0u16..).zip(&outcomes).filter(|(_, outcome)| !matches!(outcome, Ok(Ok(_))));
            lacking = failed.map(|(shard, _)| shard.to_string()).collect();
            if lacking.is_empty() {
                return Ok(());
            }
            if outcomes.iter().any(Result::is_err) {
                break;
            }
        }
        let message = format!(
            "The change is stored, but NOT CONFIRMED. These shards may not have it yet: {}. The cluster keeps sending it. Retry this \
             request until it succeeds.",
            lacking.join(", ")
        );
        Err(Refusal::new(Code::Retry, message))
    }

    /// The blocker of this node that stops most work. `None` also if another node does that work instead.
    pub fn block_reason(&self) -> Option<BlockReason> {
        let standing = self.standing().ok()?;
        let has_better_peer = self.groups.authority().has_better_peer;
        let counts =
            |reason: &BlockReason| !has_better_peer || matches!(reason, BlockReason::Held | BlockReason::Replaced);
        let reason = standing.blockers().map(|blocker| blocker.reason).filter(counts).min()?;
        (reason.waiting() > BlockedWork::Nothing).then_some(reason)
    }

    /// Returns the reason why the cluster is blocked, if it stops steps of this process.
    pub async fn block_reason_of(&self, org: &str, process: &str) -> Result<Option<BlockReason>, Refusal> {
        let Some(reason) = self.block_reason() else { return Ok(None) };
        let tools = self.bindings(org, process).await?.rules.controls.tools;
        let is_concerned = match reason.waiting() {
            BlockedWork::Nothing => false,
            BlockedWork::CallsWithIntent => tools.steps.values().flatten().any(|(_, rule)| rule.effect.announce),
            BlockedWork::Effects | BlockedWork::Writes => true,
        };
        Ok(is_concerned.then_some(reason))
    }

    /// Installs the pauses in a local shard before a run starts there. The shard may have been added after the pause.
    pub(crate) async fn install_pauses(&self, group: GroupId, wanted: &InstallPauses) -> Result<(), Refusal> {
        if wanted.scopes.is_empty() {
            return Ok(());
        }
        let state = self.groups.state_with_own_writes(group).await?;
        if shard::pauses::get(&state, &wanted.org).map_err(|e| storage_error(&e))?.number < wanted.number {
            // The shard refuses only if it has got newer ones meanwhile.
            self.groups.propose(group, command(wanted)).await?.ok();
        }
        Ok(())
    }
}

fn command(pauses: &InstallPauses) -> Command {
    Command::Shard(ShardCommand::InstallPauses(Box::new(pauses.clone())))
}
