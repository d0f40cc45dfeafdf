//! Stores agent keys. A revoked key is deleted, and remains only in the audit record.

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use quorate_proto::agent_keys::AgentKey;
use quorate_proto::catalog::CatalogReply;
use quorate_proto::{Code, Refusal, codec};
use serde::{Deserialize, Serialize};

use super::apply::CommandResult;
use super::command::process::ProcessCommand;
use super::keys::{self, Key, Tag};
use super::read;
use super::rows::AuditAction;
use crate::store::{Fatal, Read, Store};

/// Maximum number of agent keys in an organization. Expired keys count until they are revoked.
pub const KEYS_MAX: usize = 1000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentKeyRow {
    pub org: String,
    pub key: AgentKey,
    /// SHA-256 of the key's text. The text has 256 random bits, so a slow hash would add nothing.
    pub hash: [u8; 32],
    pub created_at: Timestamp,
    /// Identity id of the operator.
    pub created_by: String,
    pub used_at: Option<Timestamp>,
}

/// Finds a key of any organization.
pub fn find(store: &dyn Read, id: &str) -> Result<Option<AgentKeyRow>, Fatal> {
    let org: Option<String> = read::row(store, &Key::AgentKeyOrg(id))?;
    org.map_or(Ok(None), |org| read::row(store, &Key::AgentKey(&org, id)))
}

pub fn of_org(store: &dyn Read, org: &str) -> Result<Vec<AgentKeyRow>, Fatal> {
    read::all_rows(store, keys::processes(Tag::AgentKey, org, None))
}

pub fn all(store: &dyn Read) -> Result<Vec<AgentKeyRow>, Fatal> {
    read::all_rows(store, keys::all(Tag::AgentKey))
}

fn put(store: &mut dyn Store, row: &AgentKeyRow) {
    store.put(Key::AgentKey(&row.org, &row.key.id).encode(), codec::encode(row));
}

/// The answer to a repeated request.
pub fn created_before(id: &str) -> Refusal {
    let message = format!(
        "This request has created the key {id} already, and a key is shown only once. If you did not get it, revoke it and create another."
    );
    Refusal::new(Code::Conflict, message)
}

pub(super) fn create(command: ProcessCommand, key: &AgentKey, hash: [u8; 32]) -> Result<CommandResult, Fatal> {
    if find(command.store, &key.id)?.is_some() {
        return Ok(Err(created_before(&key.id)));
    }
    if command.store.scan(keys::processes(Tag::AgentKey, command.org, None), false, KEYS_MAX)?.len() == KEYS_MAX {
        let message = format!("{} has {KEYS_MAX} agent keys. Revoke those that are unused or expired.", command.org);
        return Ok(Err(Refusal::new(Code::Conflict, message)));
    }
    let row = AgentKeyRow {
        org: command.org.to_owned(),
        key: key.clone(),
        hash,
        created_at: command.at,
        created_by: command.by.to_owned(),
        used_at: None,
    };
    put(command.store, &row);
    command.store.put(Key::AgentKeyOrg(&key.id).encode(), codec::encode(&row.org));
    command.add_audit_row(AuditAction::AgentKeyCreated(Box::new(row.key)))?;
    Ok(Ok(CatalogReply::Done))
}

pub(super) fn revoke(command: ProcessCommand, id: &str) -> Result<CommandResult, Fatal> {
    let Some(row) = find(command.store, id)?.filter(|row| row.org == command.org) else {
        return Ok(Err(Refusal::new(
            Code::NotFound,
            format!("There is no agent key {id}. It may be revoked already."),
        )));
    };
    command.store.delete(Key::AgentKey(command.org, id).encode());
    command.store.delete(Key::AgentKeyOrg(id).encode());
    command.add_audit_row(AuditAction::AgentKeyRevoked(Box::new(row.key)))?;
    Ok(Ok(CatalogReply::Done))
}

pub(super) fn record_use(store: &mut dyn Store, at: Timestamp, ids: &BTreeSet<String>) -> Result<CatalogReply, Fatal> {
    for id in ids {
        if let Some(row) = find(store, id)? {
            put(store, &AgentKeyRow { used_at: Some(at), ..row });
        }
    }
    Ok(CatalogReply::Done)
}
