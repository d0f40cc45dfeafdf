//! The people whose last token made them auditors. They decide nothing, so their work is stuck.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::catalog::CatalogReply;
use quorate_proto::codec;

use super::keys::{self, Key, Tag};
use super::read::row;
use crate::key_bytes::Reader;
use crate::store::{Fatal, Read, Store};

/// Maximum number of auditors that are remembered for an organization.
const AUDITORS_MAX: usize = 1000;

/// The identity ids of auditors, by organization.
pub type Auditors = BTreeMap<String, BTreeSet<String>>;

pub fn all(store: &dyn Read) -> Result<Auditors, Fatal> {
    let rows = store.scan(keys::all(Tag::Auditors), false, usize::MAX)?.into_iter();
    rows.map(|(key, ids)| Ok((Reader(&key[1..]).text().unwrap_or_default(), codec::decode(&ids)?))).collect()
}

/// The auditors of the organization with or without this person. `None` if that changes nothing.
pub fn changed(store: &dyn Read, org: &str, id: &str, is_auditor: bool) -> Result<Option<BTreeSet<String>>, Fatal> {
    let mut ids: BTreeSet<String> = row(store, &Key::Auditors(org))?.unwrap_or_default();
    let is_changed = if is_auditor { ids.len() < AUDITORS_MAX && ids.insert(id.to_owned()) } else { ids.remove(id) };
    Ok(is_changed.then_some(ids))
}

pub(super) fn mark(store: &mut dyn Store, org: &str, id: &str, is_auditor: bool) -> Result<CatalogReply, Fatal> {
    match changed(store, org, id, is_auditor)? {
        Some(ids) if ids.is_empty() => store.delete(Key::Auditors(org).encode()),
        Some(ids) => store.put(Key::Auditors(org).encode(), codec::encode(&ids)),
        None => {}
    }
    Ok(CatalogReply::Done)
}
