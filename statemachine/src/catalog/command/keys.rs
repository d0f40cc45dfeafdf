//! Changes the key ring.

use agentprocess::time::Timestamp;
use quorate_proto::catalog::{CatalogReply, KeyChange};
use quorate_proto::{Code, Refusal, codec};

use super::process::ProcessCommand;
use crate::catalog::apply::CommandResult;
use crate::catalog::keys::Key;
use crate::catalog::read;
use crate::catalog::rows::{AuditAction, WithdrawnKeyRow};
use crate::replay;
use crate::store::{Fatal, Store};

/// Adds a key, which signs from then on. Returns its number.
pub(in crate::catalog) fn add(store: &mut dyn Store, at: Timestamp, secret: [u8; 32]) -> Result<u32, Fatal> {
    // The newest key cannot be withdrawn, so no number is used again.
    let number = read::keys(store)?.last().map_or(1, |(last, _)| last + 1);
    store.put(Key::SigningKey(number).encode(), secret.to_vec());
    if replay::KEY_DATES.applies(store)? {
        store.put(Key::SigningKeyAdded(number).encode(), codec::encode(&at));
    }
    Ok(number)
}

pub(in crate::catalog) fn change(operator: ProcessCommand, change: &KeyChange) -> Result<CommandResult, Fatal> {
    let ProcessCommand { store, at, by, .. } = operator;
    let (action, reply) = match change {
        KeyChange::Rotate { secret } => {
            let key = add(store, at, *secret)?;
            (AuditAction::KeyAdded { key }, CatalogReply::KeyAdded { key })
        }
        KeyChange::Withdraw { key } => {
            if read::withdrawn_keys(store)?.contains_key(key) {
                return Ok(Ok(CatalogReply::KeyWithdrawn));
            }
            let keys = read::keys(store)?;
            if !keys.iter().any(|(number, _)| number == key) {
                return Ok(Err(Refusal::new(Code::NotFound, format!("There is no key {key}. See quorate keys list."))));
            }
            if keys.last().is_some_and(|(last, _)| last == key) {
                let message = format!("Key {key} signs new tokens. Add another one first: quorate keys rotate");
                return Ok(Err(Refusal::new(Code::Conflict, message)));
            }
            store.delete(Key::SigningKey(*key).encode());
            let row = WithdrawnKeyRow { at, by: by.to_owned() };
            store.put(Key::WithdrawnKey(*key).encode(), codec::encode(&row));
            (AuditAction::KeyWithdrawn { key: *key }, CatalogReply::KeyWithdrawn)
        }
    };
    ProcessCommand { store, ..operator }.add_audit_row(action)?;
    Ok(Ok(reply))
}
