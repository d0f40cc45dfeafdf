//! The catalog takes over the rules that only a shard has, as after a recovery that has lost its last entries.

use quorate_proto::bindings::{InstallRules, RunRules};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::Groups as _;
use serde_json::json;

use crate::clients::ORG;
use crate::clients::bound::ensure;
use crate::dice::dice;
use crate::world::world;

const LOST: &str = "lost";

/// In a tenth of the seeds, since it takes seconds.
pub async fn check() -> Option<()> {
    let node = dice().any(&world().nodes()).filter(|_| dice().percent(10))?;
    let rules = RunRules { key: Some("invoice".to_owned()), ..RunRules::default() };
    let install = InstallRules { org: ORG.to_owned(), process: LOST.to_owned(), number: 1, rules: rules.clone() };
    let command = Command::Shard(ShardCommand::InstallRules(Box::new(install)));
    node.ask(|node| async move { node.groups.propose(GroupId::Shard(0), command).await }).await.ok()?.ok()?.ok()?;
    // Leaders compare after their election, and after any change of bindings.
    let front = json!({ "inputs": { "invoice": "string" }, "steps": [{ "id": "end", "finish": "done" }] });
    ensure("bound-later", front, json!({ "key": "invoice" })).await?;
    eventually!(async || {
        let node = dice().any(&world().nodes()).ok_or("no node runs")?;
        let found = node.ask(|node| async move { node.api.bindings(ORG, LOST).await }).await?;
        let is_adopted = found.is_ok_and(|found| found.rules == rules);
        is_adopted.then_some(()).ok_or_else(|| "the catalog lacks the rules of shard 0".to_owned())
    });
    Some(())
}
