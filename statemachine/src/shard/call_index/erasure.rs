//! What the audit log keeps of the calls of an erased run.
//!
//! An erasure is one operator's act, so it must not hide a payment, or that its requester approved it. A protected process keeps the
//! people of each entry. Any other process keeps the entries without them.

use agentprocess::json::{Object, Value};
use quorate_proto::views::{AuditEntry, CallConsent, RecordedRule};
use quorate_proto::{RunId, codec};

use super::entries;
use crate::key_bytes::range;
use crate::replay;
use crate::shard::rules;
use crate::shard::run::head::Head;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Store};

/// The value of [`Key::ErasedRun`] if the entries lose their people. Otherwise it is empty.
const ANONYMOUS: [u8; 1] = [1];
/// The text that replaces each identity id of an erased run.
const PLACEHOLDER: &str = "erased";
/// The fields with identity ids, in an entry, in its rule and in its consents.
const IDENTITIES: [&str; 6] = [
    AuditEntry::BY,
    AuditEntry::REQUESTER,
    AuditEntry::APPROVED_BY,
    RecordedRule::ALLOWED_BY,
    RecordedRule::ALSO_ALLOWED_BY,
    CallConsent::BY,
];

/// Keeps the call entries of a run that an operator erases.
pub(crate) fn keep_entries(store: &mut dyn Store, head: &Head) -> Result<(), Fatal> {
    if store.scan(range(Tag::CallEntry.prefix().run(head.run), None), false, 1)?.is_empty() {
        return Ok(());
    }
    let key = Key::ErasedRun { run: head.run }.encode();
    if rules::get(store, &head.org, &head.process)?.controls.protected {
        store.put(key, Vec::new());
    } else if !head.test && replay::ANONYMOUS_ENTRIES.applies(store)? {
        store.put(key, ANONYMOUS.to_vec());
    }
    Ok(())
}

/// Whether the entry of a deleted run stays in the audit log.
pub(crate) fn is_kept(store: &dyn Read, run: RunId, revision: u64) -> Result<bool, Fatal> {
    Ok(store.get(Key::ErasedRun { run }.writer().as_bytes())?.is_some() && entries::exists(store, run, revision)?)
}

fn is_anonymous(store: &dyn Read, run: RunId) -> Result<bool, Fatal> {
    Ok(store.get(Key::ErasedRun { run }.writer().as_bytes())?.is_some_and(|value| value == ANONYMOUS))
}

/// What is left of an entry of a deleted run.
pub(crate) fn entry(store: &dyn Read, run: RunId, revision: u64) -> Result<Option<Object>, Fatal> {
    if !is_kept(store, run, revision)? {
        return Ok(None);
    }
    let mut fields: Object = read::row(store, &Key::CallEntry { run, revision })?.unwrap_or_default();
    fields.set(AuditEntry::ERASED, true);
    if is_anonymous(store, run)? {
        // A long run is deleted in several steps, so the row can still have its people.
        anonymize(&mut fields);
        fields.set(AuditEntry::ANONYMOUS, true);
    }
    Ok(Some(fields))
}

/// Removes the people from a kept entry, if its run is anonymous.
pub(super) fn remove_people(store: &mut dyn Store, run: RunId, revision: u64) -> Result<(), Fatal> {
    let key = Key::CallEntry { run, revision };
    if is_anonymous(store, run)?
        && let Some(mut fields) = read::row::<Object>(store, &key)?
    {
        anonymize(&mut fields);
        store.put(key.encode(), codec::encode(&fields));
    }
    Ok(())
}

/// Replaces the identity ids of an entry. A list keeps its length, which shows how many people have approved.
pub fn anonymize(fields: &mut Object) {
    for (_, value) in fields.iter_mut().filter(|(name, _)| IDENTITIES.contains(name)) {
        if let Value::Array(people) = value {
            people.fill(PLACEHOLDER.into());
        } else {
            *value = PLACEHOLDER.into();
        }
    }
    if let Some(Value::Object(rule)) = fields.get_mut(AuditEntry::RULE) {
        anonymize(rule);
    }
    if let Some(Value::Array(consents)) = fields.get_mut(AuditEntry::CONSENTS) {
        for consent in consents {
            if let Value::Object(consent) = consent {
                anonymize(consent);
            }
        }
    }
}
