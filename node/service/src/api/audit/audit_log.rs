//! The audit log of an organization: merges the entries of all shards and the catalog by time.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_audit::record::{Chain, LineKind, SignatureLine};
use quorate_env::object_storage::LineStream;
use quorate_proto::ask;
use quorate_proto::{AuditKey, GroupId, Refusal, codec};
use quorate_statemachine::catalog::read::{self as catalog, AuditRow};

use super::stream::{LineWriter, stream};
use crate::api::Api;
use crate::api::envelope::invalid;

/// How many entries are read from a group at once.
pub(crate) const PAGE_ENTRIES: usize = 50;

pub type ShowCatalogEntry = fn(AuditRow) -> Object;

/// A selection of audit log entries.
#[derive(Clone, Debug, Default)]
pub struct AuditRange {
    pub since: Option<Timestamp>,
    /// The end of the range. The default is now.
    pub until: Option<Timestamp>,
    /// `next` of the last signature line, and the hash of that line. Continues the log after it.
    pub after: Option<(String, [u8; 32])>,
}

/// The last entry that was read from each group.
pub(crate) type Position = BTreeMap<GroupId, AuditKey>;

/// The entries of one group that were read but not written yet.
pub(crate) struct Source {
    pub(crate) group: GroupId,
    pub(crate) after: AuditKey,
    pub(crate) entries: VecDeque<(AuditKey, Object)>,
    pub(crate) has_more: bool,
}

impl Api {
    /// The lines of the audit log. Empty if `after` is given and there are no newer entries.
    pub async fn audit_log(
        self: &Arc<Self>,
        org: &str,
        range: AuditRange,
        show: ShowCatalogEntry,
    ) -> Result<LineStream, Refusal> {
        let permits = self.download_permits(org, "audit log").await?;
        let until = match range.until {
            Some(until) => until,
            None => self.agreed_time().await?.max(self.clock.now()),
        };
        let (chain, position) = match &range.after {
            Some((next, hash)) => (Chain::after(*hash), read_position(next)?),
            None => (Chain::default(), Position::new()),
        };
        // New entries would come before such a position, and the caller would never get them.
        if range.until.is_none() && position.values().any(|key| key.at > until && key.number > 0) {
            let issue = "after: is in the future, because the clock was set back; start a new export with since";
            return Err(invalid(vec![issue.to_owned()]));
        }
        // Before the first entry of this time.
        let start = range.since.map_or(AuditKey::default(), |since| AuditKey { at: since, number: 0 });
        let groups = [GroupId::Catalog].into_iter().chain(self.groups.shards().groups());
        let source = |group| {
            let after = position.get(&group).copied().unwrap_or_default().max(start);
            Source { group, after, entries: VecDeque::new(), has_more: true }
        };
        let sources: Vec<_> = groups.map(source).collect();
        let (api, org, continues) = (Arc::clone(self), org.to_owned(), range.after.is_some());
        Ok(stream(chain, move |mut lines| async move {
            let _permits = permits;
            let (entries, position) = api.write_entries(&mut lines, &org, sources, until, show).await?;
            if entries == 0 && continues {
                return Ok(());
            }
            let signature = SignatureLine {
                next: Some(URL_SAFE_NO_PAD.encode(codec::encode(&position))),
                organization: Some(org),
                until: Some(until.to_string()),
                since: range.since.map(|since| since.to_string()),
                ..SignatureLine::default()
            };
            api.sign(&mut lines, signature).await
        }))
    }

    /// Writes the entries of all groups up to `until`, oldest first. Returns their number and the position after them.
    async fn write_entries(
        &self,
        lines: &mut LineWriter,
        org: &str,
        mut sources: Vec<Source>,
        until: Timestamp,
        show: ShowCatalogEntry,
    ) -> Result<(u64, Position), Refusal> {
        let mut written = 0;
        loop {
            for source in sources.iter_mut().filter(|source| source.entries.is_empty() && source.has_more) {
                self.read_entries(org, source, show).await?;
            }
            let next = sources.iter_mut().filter(|source| !source.entries.is_empty());
            let next = next.min_by_key(|source| source.entries.front().map(|(key, _)| key.at));
            let Some((source, (key, entry))) = next.and_then(|source| {
                let entry = source.entries.pop_front().filter(|(key, _)| key.at <= until)?;
                Some((source, entry))
            }) else {
                break;
            };
            source.after = key;
            lines.add(LineKind::Entry, entry).await?;
            written += 1;
        }
        Ok((written, sources.into_iter().map(|source| (source.group, source.after)).collect()))
    }

    async fn read_entries(&self, org: &str, source: &mut Source, show: ShowCatalogEntry) -> Result<(), Refusal> {
        let mut after = source.after;
        if source.group == GroupId::Catalog {
            let rows =
                self.read(source.group, |state| catalog::audit_rows_after(state, org, after, PAGE_ENTRIES)).await?;
            source.has_more = rows.len() == PAGE_ENTRIES;
            source.entries.extend(rows.into_iter().map(|(key, row)| (key, show(row))));
            return Ok(());
        }
        // A page is empty if all its rows are of deleted runs.
        while source.entries.is_empty() && source.has_more {
            let query = ask::Audit { org: org.to_owned(), after, limit: PAGE_ENTRIES };
            let page = self.query(source.group, query).await?;
            source.has_more = page.more.is_some();
            after = page.more.unwrap_or(after);
            source.entries.extend(page.rows);
        }
        Ok(())
    }
}

pub(crate) fn read_position(text: &str) -> Result<Position, Refusal> {
    let position = URL_SAFE_NO_PAD.decode(text).ok().and_then(|bytes| codec::decode(&bytes).ok());
    position.ok_or_else(|| invalid(vec!["after: must be next of the last signature line".to_owned()]))
}
