//! What a restore or a recovery has undone, and what an operator does before the release.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_model::admin::{DeletionStatus, ReleaseRequest, RestoreStatus, SkipRequest, UndoneEntry};
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::shard::ShardCommand;
use quorate_proto::webhooks::{WebhookCommand, WebhookId};
use quorate_proto::{Code, Command, GroupId};
use quorate_statemachine::catalog::held;
use quorate_statemachine::undone::{Repeat, UndoneItem};

use super::{OperationError, Operations, ServerOperator};
use crate::backup::{Takeover, TakeoverConsent};

const SKIPS_MAX: usize = 500;
const CONCURRENT_SKIPS: usize = 16;

impl Operations {
    /// Shows what the last restore or recovery has undone in all organizations, and whether the cluster is still held.
    pub async fn restore_status(&self, _: &ServerOperator) -> Result<RestoreStatus, OperationError> {
        let later = self.later_backup().await?;
        let catalog = self.catalog().await?;
        let never = || OperationError::new(Code::NotFound, "This cluster knows of no restore or recovery.");
        let row = held::restore_row(&catalog)?.ok_or_else(never)?;
        let stores = self.stores.as_ref().filter(|_| row.copy.is_none());
        Ok(RestoreStatus {
            held: held::is_held(&catalog)?,
            at: row.at.to_string(),
            source: row.ancestors.last().cloned().unwrap_or_default(),
            restored_to: row.restored_to.map(|at| at.to_string()),
            backup_end: row.backup_end.map(|at| at.to_string()),
            copy_sends_to: row.copy.map(Vec::from_iter),
            protections: row.keeps_protections,
            stores: stores.map_or_default(|stores| stores.urls.clone()),
            counts: row.counts.into_iter().map(|(kind, count)| (kind.name().to_owned(), count)).collect(),
            items: held::items(&catalog)?.into_iter().map(|(number, item)| entry(number, item)).collect(),
            problems: row.problems.into_iter().chain(later).collect(),
        })
    }

    /// Keeps messages and times of schedules from happening a second time after the release.
    pub async fn skip_repeats(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        SkipRequest { items }: SkipRequest,
    ) -> Result<RestoreStatus, OperationError> {
        let invalid = |message: String| OperationError::new(Code::Invalid, message);
        if !(1..=SKIPS_MAX).contains(&items.len()) {
            return Err(invalid(format!("Name 1 to {SKIPS_MAX} items.")));
        }
        let catalog = self.catalog().await?;
        if !held::is_held(&catalog)? {
            return Err(held::not_held().into());
        }
        let (all, items) = (held::items(&catalog)?, BTreeSet::from_iter(items));
        drop(catalog);
        let mut commands = Vec::new();
        for number in &items {
            let found = all.iter().find(|(own, item)| own == number && item.repeat.is_some());
            let refusal = || {
                invalid(format!(
                    "The list has no message or schedule with the number {number}, so nothing was skipped. See quorate cluster undone."
                ))
            };
            commands.extend(shard_command(&found.ok_or_else(refusal)?.1));
        }
        self.change_shards(commands).await?;
        let (org, by) = (caller.org.clone(), caller.id.clone());
        self.change_catalog(caller, id, CatalogCommand::SkipUndone { org, by, items }).await?;
        self.restore_status(caller).await
    }

    async fn change_shards(&self, commands: Vec<(u16, ShardCommand)>) -> Result<(), OperationError> {
        let proposals = stream::iter(commands).map(|(shard, command)| async move {
            self.api.groups().propose(GroupId::Shard(shard), Command::Shard(command)).await??;
            Ok(())
        });
        proposals.buffer_unordered(CONCURRENT_SKIPS).try_collect().await
    }

    /// Releases a held cluster although the old one has run after the restore, or a store of its history is gone.
    pub async fn take_over(&self, caller: &ServerOperator, id: ChangeId) -> Result<DeletionStatus, OperationError> {
        let later = self.later_backup().await?;
        if !self.take_over_stores(caller, TakeoverConsent::DataLoss).await? {
            return Err(released_already());
        }
        self.api.note(caller, "", "data_loss_accepted", Vec::from_iter(later)).await?;
        self.end_pause(caller, id).await
    }

    /// Releases a held cluster although the address of the old one gives no clear answer.
    pub async fn release_replacing(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        ReleaseRequest { replaces }: ReleaseRequest,
    ) -> Result<DeletionStatus, OperationError> {
        if !self.take_over_stores(caller, TakeoverConsent::Replaces(replaces)).await? {
            return Err(released_already());
        }
        self.end_pause(caller, id).await
    }

    /// Says so if the backup of the old cluster has gone on since the restore of this held cluster.
    async fn later_backup(&self) -> Result<Option<String>, OperationError> {
        let catalog = self.catalog().await?;
        let Some(row) = held::restore_row(&catalog)?.filter(|row| row.copy.is_none()) else { return Ok(None) };
        let (source, is_held) = (held::SourceRow::read(&catalog, &row)?, held::is_held(&catalog)?);
        drop(catalog);
        let Some((stores, source)) = self.stores.as_ref().zip(source).filter(|_| is_held) else { return Ok(None) };
        Ok(stores.later_backup(&source).await)
    }

    /// Takes over the stores before the release of a held cluster that is no copy. Returns whether the cluster is held.
    pub(super) async fn take_over_stores(
        &self,
        caller: &ServerOperator,
        consent: TakeoverConsent,
    ) -> Result<bool, OperationError> {
        let catalog = self.catalog().await?;
        let row = held::restore_row(&catalog)?.filter(|row| row.copy.is_none());
        let source = row.as_ref().map(|row| held::SourceRow::read(&catalog, row)).transpose()?.flatten();
        let takeover = row.map(|_| Takeover { source, consent });
        let is_held = held::is_held(&catalog)?;
        drop(catalog);
        if let Some((stores, takeover)) = self.stores.as_ref().zip(takeover).filter(|_| is_held) {
            let changes = stores.take_over(&takeover).await;
            if changes.is_err() {
                self.record_takeover(caller, vec![stores.refusal()]).await?;
            }
            self.record_takeover(caller, changes?).await?;
        }
        Ok(is_held)
    }
}

fn released_already() -> OperationError {
    OperationError::new(Code::Conflict, "The cluster is not in maintenance mode, so it has its stores already.")
}

/// What skips an item in its shard. The catalog skips schedules.
fn shard_command(item: &UndoneItem) -> Option<(u16, ShardCommand)> {
    let of_webhook = |name: &str, command| {
        let webhook = WebhookId::new(&item.org, &item.process, name);
        Some((item.run?.0.shard, ShardCommand::Webhook { webhook, command: Box::new(command) }))
    };
    match item.repeat.as_ref()? {
        Repeat::ScheduledTime { .. } => None,
        Repeat::WebhookMessage { webhook, sequence } => {
            of_webhook(webhook, WebhookCommand::Attempted { sent: vec![*sequence], failed: Vec::new() })
        }
        Repeat::RunEnd { webhook } => of_webhook(webhook, WebhookCommand::SkipEnd { run: item.run? }),
        Repeat::Notification { shard, sequence } => {
            Some((*shard, ShardCommand::OutboxSent { sequences: vec![*sequence] }))
        }
        Repeat::Notice { shard, sequence } => {
            Some((*shard, ShardCommand::RecordMessages { messages: Vec::new(), delivered: vec![*sequence] }))
        }
    }
}

fn entry(number: u32, item: UndoneItem) -> UndoneEntry {
    let filled = |text: String| Some(text).filter(|text| !text.is_empty());
    UndoneEntry {
        number,
        kind: item.kind.name().to_owned(),
        organization: filled(item.org),
        process: filled(item.process),
        run: item.run.map(|run| run.to_string()),
        at: item.at.map(|at| at.to_string()),
        text: item.text,
        repeats: item.repeat.is_some() && !item.is_skipped,
        skipped: item.is_skipped,
    }
}
