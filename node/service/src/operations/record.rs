//! Audit log of the changes that operators made.

use quorate_model::admin::{PageQuery, RecordItem, RecordPage};
use quorate_proto::catalog::NodeCommand;
use quorate_proto::views::AuditAct;
use quorate_statemachine::catalog::read::{self, AuditRow};
use quorate_statemachine::catalog::rows::AuditAction;

use super::{Auditor, OperationError, Operations};

impl Operations {
    /// Lists the changes that operators made in this organization, newest first.
    pub async fn list_changes(&self, caller: &Auditor, page: &PageQuery) -> Result<RecordPage, OperationError> {
        let limit = page.limit()?;
        let before = page.after_number()?;
        let catalog = self.catalog().await?;
        let rows = read::audit_rows(&catalog, &caller.org, before, limit + 1)?;
        let next = (rows.len() > limit).then(|| rows[limit - 1].0.to_string());
        Ok(RecordPage { items: rows.into_iter().take(limit).map(|(_, row)| item(row)).collect(), next })
    }
}

pub(super) fn item(row: AuditRow) -> RecordItem {
    let mut item = RecordItem {
        at: row.at.to_string(),
        by: row.by,
        process: (!row.process.is_empty()).then_some(row.process),
        ..RecordItem::default()
    };
    let what = match row.action {
        AuditAction::Noted(note) => {
            (item.run, item.changes) = (note.run.map(|run| run.to_string()), Some(note.details));
            return RecordItem { what: note.what, ..item };
        }
        AuditAction::Imported { hash } => {
            item.hash = Some(hash);
            "imported"
        }
        AuditAction::Published { version, hash, roles } => {
            (item.version, item.hash, item.roles) = (Some(version), Some(hash), Some(roles));
            "published"
        }
        AuditAction::Mapped { version, roles } => {
            (item.version, item.roles) = (Some(version), Some(roles));
            "mapped"
        }
        AuditAction::Bound { changes } => {
            item.changes = Some(changes);
            "bound"
        }
        AuditAction::Retired => "retired",
        AuditAction::Restored => "restored",
        AuditAction::Node(command) => {
            let (what, node, shards) = cluster_change(&command);
            (item.node, item.shards) = (node, shards);
            what
        }
        AuditAction::KeyAdded { key } => {
            item.key = Some(key);
            "key_added"
        }
        AuditAction::KeyWithdrawn { key } => {
            item.key = Some(key);
            "key_withdrawn"
        }
        AuditAction::DeletionPaused { reason } => {
            item.reason = Some(reason);
            "deletion_paused"
        }
        AuditAction::DeletionResumed => "deletion_resumed",
        AuditAction::ErasureRequested { run, reason } => {
            (item.run, item.reason) = (Some(run.to_string()), Some(reason));
            AuditAct::ErasureRequested.as_str()
        }
        AuditAction::VersionRetired { version } => {
            item.version = Some(version);
            "version_retired"
        }
        AuditAction::VersionRestored { version } => {
            item.version = Some(version);
            "version_restored"
        }
        AuditAction::DeputySet { person, absence } => {
            (item.person, item.absence) = (Some(person.name().to_owned()), Some(absence.into()));
            "deputy_set"
        }
        AuditAction::SchedulePaused { schedule } => {
            item.schedule = Some(schedule);
            "schedule_paused"
        }
        AuditAction::ScheduleResumed { schedule } => {
            item.schedule = Some(schedule);
            "schedule_resumed"
        }
        AuditAction::ScheduleRun { schedule, run } => {
            (item.schedule, item.run) = (Some(schedule), Some(run.to_string()));
            "schedule_run"
        }
        AuditAction::AgentKeyCreated(key) => {
            item.agent_key = Some((*key).into());
            "agent_key_created"
        }
        AuditAction::AgentKeyRevoked(key) => {
            item.agent_key = Some((*key).into());
            "agent_key_revoked"
        }
        AuditAction::DeputyRemoved { person } => {
            item.person = Some(person.name().to_owned());
            "deputy_removed"
        }
    };
    what.clone_into(&mut item.what);
    item
}

/// What an operator changed in the cluster: a name, the node, and the new number of shards.
fn cluster_change(command: &NodeCommand) -> (&'static str, Option<u64>, Option<u16>) {
    match command {
        NodeCommand::Drain { node, .. } => ("drained", Some(*node), None),
        NodeCommand::Resume { node } => ("resumed", Some(*node), None),
        NodeCommand::Remove { node } | NodeCommand::RemoveFinally { node } => ("removed", Some(*node), None),
        NodeCommand::AddShards { from, placement } => {
            let shards = u16::try_from(placement.len()).ok().and_then(|added| from.checked_add(added));
            ("shards_added", None, shards)
        }
        NodeCommand::CreateJoinToken { .. } => ("join_token_created", None, None),
        // Nodes propose these themselves.
        NodeCommand::AddInitialNodes { .. }
        | NodeCommand::Join(_)
        | NodeCommand::Update { .. }
        | NodeCommand::SetPlacement { .. }
        | NodeCommand::RemoveChecked { .. }
        | NodeCommand::SetKey { .. }
        | NodeCommand::RaiseFeatureLevel { .. } => ("changed", None, None),
    }
}
