//! Reads the bindings of processes and the secrets that they name, and brings their rules to the shards (BINDINGS).

use futures_util::future::join_all;
use quorate_proto::bindings::{Bindings, InstallRules};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId, Refusal};
use quorate_statemachine::catalog::{bindings, read};
use quorate_statemachine::shard::rules;

use super::Api;
use super::envelope::{retry, storage_error};

impl Api {
    /// The present bindings of a process, or the default.
    pub async fn bindings(&self, org: &str, process: &str) -> Result<Bindings, Refusal> {
        let row = self.read(GroupId::Catalog, |catalog| bindings::get(catalog, org, process)).await?;
        Ok(row.unwrap_or_default().bindings)
    }

    /// `None` if the settings of this node have no such secret for the organization.
    pub fn secret(&self, org: &str, name: &str) -> Option<String> {
        self.organizations.get().get(org)?.secrets.get(name)?.value().map(str::to_owned)
    }

    /// Returns once all shards have the present rules of a process. A shard that is down does not hold up the others.
    pub async fn spread_rules(&self, org: &str, process: &str) -> Result<(), Refusal> {
        let present = || self.read(GroupId::Catalog, |catalog| bindings::rules(catalog, org, process));
        let found = self.read(GroupId::Catalog, |catalog| {
            Ok((bindings::rules(catalog, org, process)?, read::shards(catalog)?.unwrap_or(0)))
        });
        let (Some(wanted), shards) = found.await? else { return Ok(()) };
        // Other nodes may have started runs there already.
        if shards > self.groups.shards().total {
            return Err(retry("this node has not opened the added shards yet"));
        }
        let proposals: Vec<_> =
            self.groups.shards().groups().map(|shard| self.groups.propose(shard, command(&wanted))).collect();
        for outcome in join_all(proposals).await {
            // A later change may have overtaken this one. If there was none, the catalog has lost entries.
            if let Err(refusal) = outcome?
                && present().await?.as_ref() == Some(&wanted)
            {
                return Err(refusal);
            }
        }
        Ok(())
    }

    /// Returns once a shard with a replica on this node has these rules, or newer ones.
    pub(crate) async fn install_rules(&self, shard: GroupId, wanted: &InstallRules) -> Result<(), Refusal> {
        let state = self.groups.state_with_own_writes(shard).await?;
        if rules::lacks(&state, wanted).map_err(|e| storage_error(&e))? {
            // The shard refuses only if it has newer rules.
            self.groups.propose(shard, command(wanted)).await?.ok();
        }
        Ok(())
    }
}

fn command(rules: &InstallRules) -> Command {
    Command::Shard(ShardCommand::InstallRules(Box::new(rules.clone())))
}
