//! Says which differences between a restored catalog and another one are acts of that other history.
//!
//! For example, a sibling lacks an agent key. It may have revoked the key, or the restored cluster has created it after they diverged.
//! Only the sibling's audit log tells these apart.

use quorate_proto::codec;

use super::keys::{self, Tag};
use super::rows::AuditRow;
use crate::key_bytes::Reader;
use crate::store::{Fatal, Read};

pub enum Divergence {
    /// The other catalog is a later state of the restored one, so it has caused each difference.
    Later,
    /// The entries that only a relative's audit log has, each with its organization.
    Relative(Vec<(String, AuditRow)>),
}

impl Divergence {
    pub fn of_relative(restored: &dyn Read, relative: &dyn Read) -> Result<Self, Fatal> {
        let mut entries = Vec::new();
        crate::shard::storage::read::for_each(relative, keys::all(Tag::Audit), |key, row| {
            if restored.get(key)?.as_deref() != Some(row) {
                entries.push((Reader(&key[1..]).text().unwrap_or_default(), codec::decode(row)?));
            }
            Ok(())
        })?;
        Ok(Self::Relative(entries))
    }

    pub(super) fn is_later(&self) -> bool {
        matches!(self, Self::Later)
    }

    /// Whether the other history has caused the difference that such an entry would explain.
    pub(super) fn has(&self, org: &str, is_cause: impl Fn(&AuditRow) -> bool) -> bool {
        match self {
            Self::Later => true,
            Self::Relative(entries) => entries.iter().any(|(of, row)| of == org && is_cause(row)),
        }
    }
}
