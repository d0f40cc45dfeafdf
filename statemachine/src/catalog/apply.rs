//! Applies one entry of the catalog's log.

use agentprocess::time::Timestamp;
use quorate_proto::catalog::{CatalogCommand, CatalogReply, NodeCommand};
use quorate_proto::{ClientInfo, Outcome, Refusal, Reply, codec};

use super::command::process::ProcessCommand;
use super::command::{bindings, homes, keys, nodes, once, people, retention};
use super::keys::Key;
use super::names::NameRow;
use super::rows::AuditAction;
use super::{agent_keys, deputies, read};
use crate::store::{Fatal, Store};

pub(super) type CommandResult = Result<CatalogReply, Refusal>;

/// Applies a command that the leader proposed at `proposed_at`. A refused command changes only the clock, and the
/// record of [`once`].
pub fn apply(store: &mut dyn Store, proposed_at: Timestamp, command: &CatalogCommand) -> Result<Outcome, Fatal> {
    // Only a reset sets a group's clock back (CLOCK-ONE).
    let before = read::clock(store)?;
    let before = if let CatalogCommand::ResetClock { to } = command { before.min(*to) } else { before };
    let at = before.max(proposed_at);
    store.put(Key::Clock.encode(), codec::encode(&at));
    Ok(execute(store, at, &ClientInfo::default(), command)?.map(Reply::Catalog))
}

/// `client`: that of the operator, if an operator sent the command.
#[expect(clippy::too_many_lines, reason = "it names each command")]
pub(super) fn execute(
    store: &mut dyn Store,
    at: Timestamp,
    client: &ClientInfo,
    command: &CatalogCommand,
) -> Result<CommandResult, Fatal> {
    Ok(match command {
        CatalogCommand::AddKey { secret } => Ok(CatalogReply::KeyAdded { key: keys::add(store, at, *secret)? }),
        CatalogCommand::ChangeKeys { org, by, change } => {
            keys::change(ProcessCommand { store, at, org, process: "", by, client }, change)?
        }
        CatalogCommand::ImportDraft(draft) => {
            let (org, process, by) = (&draft.org, &draft.process.name, &draft.by);
            ProcessCommand { store, at, org, process, by, client }.import_draft(draft)?
        }
        CatalogCommand::ImportWithBindings { draft, bindings } => {
            let (org, process, by) = (&draft.org, &draft.process.name, &draft.by);
            let reply = ProcessCommand { store, at, org, process, by, client }.import_draft(draft)?;
            store.put(Key::DraftBindings(org, process).encode(), codec::encode(bindings));
            reply
        }
        CatalogCommand::Publish { org, process, roles, escalations, by, hash } => {
            let command = ProcessCommand { store, at, org, process, by, client };
            command.publish(roles, escalations.as_deref(), hash.as_deref())?
        }
        CatalogCommand::MapRoles { org, process, version, roles, by } => {
            ProcessCommand { store, at, org, process, by, client }.map_roles(*version, roles)?
        }
        CatalogCommand::Retire { org, process, retired, by } => {
            ProcessCommand { store, at, org, process, by, client }.retire(*retired)?
        }
        CatalogCommand::RetireVersion { org, process, version, retired, by } => {
            ProcessCommand { store, at, org, process, by, client }.retire_version(*version, *retired)?
        }
        CatalogCommand::SetDeputy { org, by, person, absence } => {
            deputies::set(ProcessCommand { store, at, org, process: "", by, client }, person, absence.as_ref())?
        }
        CatalogCommand::RememberPerson { org, id, address, groups, choices } => {
            people::remember(store, at, (org, id), (address.as_ref(), groups), choices.as_ref())?
        }
        CatalogCommand::NamePerson { org, id, name, address } => {
            super::names::remember(store, (org, id), NameRow { name: name.clone(), address: address.clone() })?
        }
        CatalogCommand::MarkAuditor { org, id, is_auditor } => Ok(super::auditors::mark(store, org, id, *is_auditor)?),
        CatalogCommand::ReportRetention { node, rules } => Ok(retention::report(store, *node, rules)),
        CatalogCommand::ReportSettings { node, report } => {
            store.put(Key::Settings(*node).encode(), codec::encode(report));
            Ok(CatalogReply::Done)
        }
        CatalogCommand::CheckClock { previous, now, jumped_from } => {
            Ok(retention::check_clock(store, *previous, *now, *jumped_from)?)
        }
        CatalogCommand::PauseDeletion { org, by, reason } => {
            Ok(retention::pause(ProcessCommand { store, at, org, process: "", by, client }, reason)?)
        }
        CatalogCommand::ResumeDeletion { org, by, now } => {
            Ok(retention::resume(ProcessCommand { store, at, org, process: "", by, client }, *now)?)
        }
        CatalogCommand::RecordErasure { org, by, process, run, reason } => {
            Ok(retention::record_erasure(ProcessCommand { store, at, org, process, by, client }, *run, reason)?)
        }
        CatalogCommand::ResetClock { .. } => {
            super::schedules::rewind(store, at)?;
            Ok(retention::correct_audit_times(store, at)?)
        }
        CatalogCommand::Schedule { id, command } => super::schedules::apply(store, at, client, id, command)?,
        CatalogCommand::SetBindings(set) => bindings::set(store, at, client, set)?,
        CatalogCommand::ProposeBindings { set, is_owner } => bindings::propose(store, at, client, set, *is_owner)?,
        CatalogCommand::Note { org, by, process, note } => {
            ProcessCommand { store, at, org, process, by, client }
                .add_audit_row(super::rows::AuditAction::Noted((**note).clone()))?;
            Ok(CatalogReply::Done)
        }
        CatalogCommand::EndSessions { org, by, person } => {
            super::names::end_sessions(ProcessCommand { store, at, org, process: "", by, client }, person)?
        }
        CatalogCommand::ConfirmLimits { org, process, by } => {
            super::limits::confirm(ProcessCommand { store, at, org, process, by, client })?
        }
        CatalogCommand::ChangePauses { org, by, change } => {
            Ok(super::pauses::change(ProcessCommand { store, at, org, process: "", by, client }, change)?)
        }
        CatalogCommand::ChangeStores { org, by, change } => {
            Ok(super::stores::change(ProcessCommand { store, at, org, process: "", by, client }, &change.0)?)
        }
        CatalogCommand::SkipUndone { org, by, items } => {
            super::held::skip(ProcessCommand { store, at, org, process: "", by, client }, items)?
        }
        CatalogCommand::Suggest { org, process, by, source } => {
            let new = super::suggestions::Suggestion { process: process.clone(), by: by.clone(), at };
            super::suggestions::set(store, org, &new, source.as_ref())?.map(|()| CatalogReply::Done)
        }
        CatalogCommand::SuggestWithBindings { org, process, by, suggested } => {
            let new = super::suggestions::Suggestion { process: process.clone(), by: by.clone(), at };
            super::suggestions::set(store, org, &new, Some(&suggested.source))?.map(|()| {
                store.put(Key::SuggestedBindings(org, process, by).encode(), codec::encode(&suggested.bindings));
                CatalogReply::Done
            })
        }
        CatalogCommand::AdoptRules(install) => Ok(bindings::adopt(store, at, install)?),
        CatalogCommand::CreateAgentKey { org, by, key, hash } => {
            agent_keys::create(ProcessCommand { store, at, org, process: "", by, client }, key, *hash)?
        }
        CatalogCommand::RevokeAgentKey { org, by, key } => {
            agent_keys::revoke(ProcessCommand { store, at, org, process: "", by, client }, key)?
        }
        CatalogCommand::RecordKeyUse { keys } => Ok(agent_keys::record_use(store, at, keys)?),
        CatalogCommand::ReserveChange => Ok(CatalogReply::Done),
        CatalogCommand::MoveHomes { before, after } => homes::apply(store, *before, *after)?,
        CatalogCommand::Node(command) => nodes::apply(store, at, command)?,
        CatalogCommand::Once { id, command, client } => once::apply(store, at, *id, client, command)?,
        CatalogCommand::NodeByOperator { org, by, command } => {
            let before = nodes::operated_rows(store)?;
            let result = nodes::apply(store, at, command)?;
            // Without a change, there is nothing to record.
            let changed =
                matches!(command, NodeCommand::CreateJoinToken { .. }) || before != nodes::operated_rows(store)?;
            if result.is_ok() && changed {
                let operator = ProcessCommand { store, at, org, process: "", by, client };
                operator.add_audit_row(AuditAction::Node(command.clone()))?;
            }
            result
        }
    })
}
