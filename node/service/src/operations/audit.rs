//! Exports for auditors: the record of a run, and the audit log.

use agentprocess::json::Object;
use quorate_env::object_storage::LineStream;
use quorate_model::admin::{AuditItem, AuditItemPage, AuditKeys, AuditPageQuery, AuditQuery, PageQuery, read_time};
use quorate_proto::views::{AuditEntry, Origin};
use quorate_proto::{Code, RunId};
use quorate_statemachine::catalog::read::AuditRow;
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_statemachine::store::Fatal;
use quorate_views::Fields;

use super::record::item;
use super::{Auditor, OperationError, Operations};
use crate::api::{AuditRange, AuditSearch, AuditSubject};

impl Operations {
    /// Exports the record of a run as JSON Lines: its process, all changes, the submitted files, and a signature.
    pub async fn run_record(&self, caller: &Auditor, run: &str) -> Result<LineStream, OperationError> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        self.api.check_record_files(&caller.org, run).await?;
        Ok(self.api.run_record(&caller.org, run).await?)
    }

    /// Exports what people and operators did as JSON Lines, oldest first: started runs, decisions, cancelled runs, events, and
    /// changes of processes and of the cluster.
    pub async fn audit_log(&self, caller: &Auditor, query: &AuditQuery) -> Result<LineStream, OperationError> {
        let range = range(query)?;
        // A signed log without entries would look like proof that nothing happened.
        // But a program that polls can ask for the same instant twice.
        let is_day = query.until.as_ref().is_some_and(|until| !until.contains(':'));
        if range.since.zip(range.until).is_some_and(|(since, until)| until < since || (until == since && is_day)) {
            let issue = "until: must be later than since; for one day, name the next day".to_owned();
            return Err(OperationError::invalid("The period is empty.", vec![issue]));
        }
        Ok(self.api.audit_log(&caller.org, range, show).await?)
    }

    /// Lists what people and operators did, newest first.
    pub async fn audit_entries(
        &self,
        caller: &Auditor,
        query: AuditPageQuery,
    ) -> Result<AuditItemPage, OperationError> {
        let limit = PageQuery { after: None, limit: query.limit }.limit()?;
        let range = range(&AuditQuery { since: query.since, until: query.until, after: None, prev: None })?;
        let about = match query.about.as_deref() {
            None => None,
            Some("runs") => Some(AuditSubject::Runs),
            Some("changes") => Some(AuditSubject::Changes),
            Some(_) => return Err(OperationError::new(Code::Invalid, "about: must be runs or changes")),
        };
        let search =
            AuditSearch { since: range.since, until: range.until, about, text: query.text.unwrap_or_default() };
        let page = self.api.audit_page(&caller.org, &search, query.after.as_deref(), (limit, show)).await?;
        let items = page.entries.iter().map(AuditItem::read);
        let items =
            items.collect::<Result<_, _>>().map_err(|error| Fatal(format!("an entry of the audit log: {error}")))?;
        Ok(AuditItemPage { items, next: page.next, searched_to: page.read_to.map(|time| time.to_string()) })
    }

    /// Lists the public keys that sign records and audit logs.
    pub async fn audit_keys(&self, _: &Auditor) -> Result<AuditKeys, OperationError> {
        Ok(AuditKeys { keys: self.api.audit_keys().await? })
    }
}

fn range(query: &AuditQuery) -> Result<AuditRange, OperationError> {
    let mut issues = Vec::new();
    let mut time = |name: &str, text: &Option<String>| {
        let parsed = text.as_deref().map(|text| read_time(text).ok_or(name));
        parsed.transpose().unwrap_or_else(|name| {
            issues.push(format!("{name}: must be a date or a time, such as 2026-01-31T12:00:00Z"));
            None
        })
    };
    let (since, until) = (time("since", &query.since), time("until", &query.until));
    let after = match (&query.after, query.prev.as_deref().map(read_hash)) {
        (None, None) => None,
        (Some(next), Some(Some(hash))) => Some((next.clone(), hash)),
        (Some(_) | None, _) => {
            issues.push("after, prev: must be next and the SHA-256 hash of the last signature line".to_owned());
            None
        }
    };
    if issues.is_empty() {
        return Ok(AuditRange { since, until, after });
    }
    Err(OperationError::invalid("The query is invalid.", issues))
}

fn read_hash(text: &str) -> Option<[u8; 32]> {
    let digits = text.as_bytes().chunks(2).map(|digits| {
        let digits = std::str::from_utf8(digits).ok().filter(|digits| digits.len() == 2)?;
        u8::from_str_radix(digits, 16).ok()
    });
    digits.collect::<Option<Vec<u8>>>()?.try_into().ok()
}

/// An operator's change of the catalog, as the audit log shows it.
fn show(row: AuditRow) -> Object {
    let from = Origin::of(&row.client);
    let mut shown = item(row).to_entry();
    AuditEntry { from, ..AuditEntry::default() }.write_fields(&mut shown);
    shown
}
