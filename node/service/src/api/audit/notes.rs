//! Adds entries to the audit log for acts that leave no other trace.

use std::time::Duration;

use agentprocess::json::Object;
use quorate_proto::catalog::{AuditNote, CatalogCommand, ChangeId};
use quorate_proto::views::{Change, Event, EventKind};
use quorate_proto::{Caller, Command, GroupId, Refusal, RunId, codec};
use quorate_statemachine::catalog::executed;
use quorate_views::Lenient;
use sha2::{Digest as _, Sha256};

use crate::api::access::server_reader;
use crate::api::{Api, random_bytes};

/// The longest time that a refusal waits for its audit entry.
const REFUSAL_TIME: Duration = Duration::from_secs(1);
const HOUR_MS: i64 = 3_600_000;
/// Maximum number of acts that are kept of an erased run. The latest ones stay.
const ACTS_MAX: usize = 1000;

/// Derives a change id from the subject, so that entries with the same subject are added once.
fn id_of(subject: &impl serde::Serialize) -> ChangeId {
    let mut request = [0; 16];
    request.copy_from_slice(&Sha256::digest(codec::encode(subject))[..16]);
    ChangeId { request, body: [0; 16] }
}

impl Api {
    pub async fn note(&self, caller: &Caller, process: &str, what: &str, details: Vec<String>) -> Result<(), Refusal> {
        let id = ChangeId { request: random_bytes()?, body: [0; 16] };
        self.note_once(caller, id, process, AuditNote { what: what.to_owned(), run: None, details }).await
    }

    /// One entry for each caller, run and hour.
    pub(crate) async fn note_refused_decision(&self, caller: &Caller, run: RunId) {
        let what = "decision_refused".to_owned();
        let id = id_of(&(&what, &caller.org, &caller.id, run, self.clock().now().0 / HOUR_MS));
        let noted = self.note_once(caller, id, "", AuditNote { what, run: Some(run), details: Vec::new() });
        if !matches!(tokio::time::timeout(REFUSAL_TIME, noted).await, Ok(Ok(()))) {
            tracing::warn!(by = caller.id, org = caller.org, %run, "cannot add a refused decision to the audit log");
        }
    }

    /// Records who did what and when, without the run's content, before a run of a protected process is erased.
    pub(crate) async fn keep_trail(&self, caller: &Caller, process: &str, run: RunId) -> Result<(), Refusal> {
        if !self.bindings(&caller.org, process).await?.rules.controls.protected {
            return Ok(());
        }
        let (mut details, mut before) = (Vec::new(), None);
        loop {
            let part = self.last_changes(&server_reader(&caller.org), run, before).await?;
            details.splice(0..0, part.changes.iter().flat_map(acts));
            before = part.next;
            if before.is_none() || details.len() >= ACTS_MAX {
                break;
            }
        }
        let note = AuditNote { what: "trail_kept".to_owned(), run: Some(run), details };
        self.note_once(caller, id_of(&note), process, note).await
    }

    async fn note_once(&self, caller: &Caller, id: ChangeId, process: &str, note: AuditNote) -> Result<(), Refusal> {
        if self.read(GroupId::Catalog, |catalog| executed(catalog, id)).await?.is_some() {
            return Ok(());
        }
        let (org, by, process) = (caller.org.clone(), caller.id.clone(), process.to_owned());
        let command = Box::new(CatalogCommand::Note { org, by, process, note: Box::new(note) });
        let once = CatalogCommand::Once { id, command, client: caller.client.clone() };
        self.groups.propose(GroupId::Catalog, Command::Catalog(once)).await??;
        Ok(())
    }
}

/// Describes the acts in a change, such as "2027-03-18T09:00:00Z u7 approved release".
fn acts(change: &Object) -> Vec<String> {
    let change = Change::read_lenient(change);
    let act = |event: &Event| {
        let decision = if let EventKind::Completed(completed) = &event.kind {
            completed.record.decision.as_str()
        } else if matches!(event.kind, EventKind::Started(_) | EventKind::Reassigned { .. } | EventKind::Ended { .. }) {
            None
        } else {
            return None;
        };
        let step = event.step.as_ref().map_or_default(|step| format!(" {step}"));
        Some(format!("{} {} {}{step}", change.at, change.by, decision.unwrap_or(&event.what)))
    };
    change.events.iter().filter_map(act).collect()
}
