//! Reads the bindings of processes and the secrets that they name, and brings their rules to the shards (BINDINGS).

use futures_util::future::join_all;
use quorate_proto::bindings::{Bindings, InstallRules};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId, Refusal};
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::shard::rules;

use super::Api;
use super::envelope::storage_error;
use super::runs::recount::Recount;

impl Api {
    /// The present bindings of a process, or the default.
    pub async fn bindings(&self, org: &str, process: &str) -> Result<Bindings, Refusal> {
        let row = self.read(GroupId::Catalog, |catalog| bindings::get(catalog, org, process)).await?;
        Ok(row.unwrap_or_default().bindings)
    }

    /// Returns a secret's value, or `None` if this node's settings have no such secret for the process.
    pub fn secret(&self, org: &str, process: &str, name: &str) -> Option<String> {
        let organizations = self.organizations.get();
        let secret = organizations.get(org)?.secrets.get(name)?;
        let is_allowed = secret.processes.as_ref().is_none_or(|processes| processes.contains(process));
        secret.value().filter(|_| is_allowed).map(str::to_owned)
    }

    /// Returns a secret's value if the process may send it to `url` in a header.
    pub(crate) fn secret_to_send(&self, org: &str, process: &str, name: &str, url: &str) -> Option<String> {
        let may_go = self.organizations.get().get(org)?.secrets.get(name)?.may_go_to(url);
        self.secret(org, process, name).filter(|_| may_go)
    }

    /// Returns once all shards have the present rules of a process. A shard that is down does not hold up the others.
    pub async fn spread_rules(&self, org: &str, process: &str) -> Result<(), Refusal> {
        let present = || self.read(GroupId::Catalog, |catalog| bindings::rules(catalog, org, process));
        let Some(wanted) = present().await? else { return Ok(()) };
        let proposals: Vec<_> =
            self.all_shards().await?.into_iter().map(|shard| self.groups.propose(shard, command(&wanted))).collect();
        for outcome in join_all(proposals).await {
            // A later change may have overtaken this one. If there was none, the catalog has lost entries.
            if let Err(refusal) = outcome?
                && present().await?.as_ref() == Some(&wanted)
            {
                return Err(refusal);
            }
        }
        if wanted.rules.controls.tools.limits().next().is_some() {
            Box::pin(Recount { api: self, org, process }.begin()).await;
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
