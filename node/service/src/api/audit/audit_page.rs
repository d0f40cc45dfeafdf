//! Pages of the audit log, newest first, for people who look for something.

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::future::try_join_all;
use quorate_model::sentence::subject_name;
use quorate_proto::ask;
use quorate_proto::views::AuditEntry;
use quorate_proto::{AuditKey, GroupId, Refusal, RunId, codec};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::shard::search_terms::fold;

use super::audit_log::{PAGE_ENTRIES, Position, ShowCatalogEntry, Source, read_position};
use crate::api::access::server_reader;
use crate::api::{Api, Names};

/// Maximum number of entries that one call reads, even if few of them match.
const ENTRIES_READ_MAX: usize = 1000;

/// Selects entries that match all given fields.
#[derive(Clone, Debug, Default)]
pub struct AuditSearch {
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
    pub about: Option<AuditSubject>,
    /// A part of any text in the entry, of its run's name, or of its person's name or address. Case and accents do not count.
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditSubject {
    Runs,
    /// The changes of processes and of the cluster.
    Changes,
}

pub struct AuditPage {
    pub entries: Vec<Object>,
    /// Where the next page starts. `None`: there are no older entries.
    pub next: Option<String>,
    /// The time of the oldest entry that was read.
    pub read_to: Option<Timestamp>,
}

impl Api {
    /// The newest entries of an organization, or those before an earlier page's `next`.
    pub async fn audit_page(
        &self,
        org: &str,
        search: &AuditSearch,
        next: Option<&str>,
        (limit, show): (usize, ShowCatalogEntry),
    ) -> Result<AuditPage, Refusal> {
        let mut sources = self.sources(search, next)?;
        let text = plain(&search.text);
        let names = Names::read(&*self.groups, org).await;
        let (mut page, mut read) = (AuditPage { entries: Vec::new(), next: None, read_to: None }, 0);
        while page.entries.len() < limit && read < ENTRIES_READ_MAX {
            let empty = sources.iter_mut().filter(|source| source.entries.is_empty() && source.has_more);
            try_join_all(empty.map(|source| self.read_before(org, source, show, !text.is_empty()))).await?;
            let newest = sources.iter_mut().max_by_key(|source| source.entries.front().map(|(key, _)| key.at));
            let Some((source, (key, mut entry))) = newest.and_then(|source| {
                let entry = source.entries.pop_front()?;
                Some((source, entry))
            }) else {
                break;
            };
            if search.since.is_some_and(|since| key.at < since) {
                // All others are older.
                sources.clear();
                break;
            }
            source.after = key;
            (read, page.read_to) = (read + 1, Some(key.at));
            if let Some(name) = entry.get(AuditEntry::BY).and_then(Value::as_str).and_then(|by| names.find(by)) {
                entry.set(AuditEntry::BY_NAME, name);
            }
            if text.is_empty() || contains(&entry, &text) {
                page.entries.push(entry);
            }
        }
        if sources.iter().any(|source| source.has_more || !source.entries.is_empty()) {
            let position: Position = sources.into_iter().map(|source| (source.group, source.after)).collect();
            page.next = Some(URL_SAFE_NO_PAD.encode(codec::encode(&position)));
        }
        Ok(page)
    }

    fn sources(&self, search: &AuditSearch, next: Option<&str>) -> Result<Vec<Source>, Refusal> {
        let position = next.map(read_position).transpose()?.unwrap_or_default();
        let start = AuditKey { at: search.until.unwrap_or(Timestamp::MAX), number: u64::MAX };
        let catalog = (search.about != Some(AuditSubject::Runs)).then_some(GroupId::Catalog);
        let shards = self.groups.shards().groups().filter(|_| search.about != Some(AuditSubject::Changes));
        let sources = catalog.into_iter().chain(shards).map(|group| {
            let after = position.get(&group).copied().unwrap_or(start);
            Source { group, after, entries: [].into(), has_more: true }
        });
        Ok(sources.collect())
    }

    async fn read_before(
        &self,
        org: &str,
        source: &mut Source,
        show: ShowCatalogEntry,
        with_cases: bool,
    ) -> Result<(), Refusal> {
        if source.group == GroupId::Catalog {
            let before = source.after;
            let read = |state: &GroupState| catalog::audit_rows_before(state, org, before, PAGE_ENTRIES);
            let rows = self.read(source.group, read).await?;
            source.has_more = rows.len() == PAGE_ENTRIES;
            source.entries.extend(rows.into_iter().map(|(key, row)| (key, show(row))));
            return Ok(());
        }
        // A page can be empty although there are more entries.
        while source.entries.is_empty() && source.has_more {
            let query = ask::AuditBefore { org: org.to_owned(), before: source.after, limit: PAGE_ENTRIES };
            let page = self.query(source.group, query).await?;
            source.has_more = page.more.is_some();
            source.after = page.more.filter(|_| page.rows.is_empty()).unwrap_or(source.after);
            source.entries.extend(page.rows);
        }
        if with_cases {
            self.name_cases(org, source).await;
        }
        Ok(())
    }

    /// Adds the names of the runs. The log does not store them, so that they go when a run is erased.
    async fn name_cases(&self, org: &str, source: &mut Source) {
        let runs = source.entries.iter().filter_map(|(_, entry)| run_of(entry)).collect();
        let cases = self.cases(&server_reader(org), runs).await;
        for (_, entry) in &mut source.entries {
            if let Some((field, value)) = run_of(entry).and_then(|run| cases.get(&run)?.subject.as_ref()) {
                entry.set(AuditEntry::CASE, subject_name(field, value));
            }
        }
    }
}

fn run_of(entry: &Object) -> Option<RunId> {
    entry.get(AuditEntry::RUN)?.as_str()?.parse().ok()
}

/// Normalizes a text for search, so that `check_vendor` equals “Check vendor”.
fn plain(text: &str) -> String {
    fold(text).replace(['-', '_'], " ")
}

/// Whether a field of the entry contains `text`, which must be a result of [`plain`].
fn contains(entry: &Object, text: &str) -> bool {
    entry.iter().any(|(name, value)| field_contains(name, value, text))
}

fn field_contains(name: &str, value: &Value, text: &str) -> bool {
    match value {
        Value::String(found) => plain(found).contains(text),
        Value::Number(number) => format!("{name} {}", number.as_str()) == *text,
        Value::Object(object) => contains(object, text),
        Value::Array(items) => items.iter().any(|item| field_contains(name, item, text)),
        Value::Null | Value::Bool(_) => false,
    }
}
