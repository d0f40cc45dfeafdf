//! The journal of a run, from which pages and commands tell its story.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use quorate_model::view::{self, Change};
use quorate_proto::{Caller, JournalPart, Refusal, RunId};
use quorate_statemachine::shard::refuse::run_not_found;

use super::names::Names;
use crate::api::Api;
use crate::api::envelope::{self, Envelope, retry};

/// Each part has at most 1,000 changes, or about 1 MiB.
const PARTS_MAX: usize = 10;

impl Api {
    /// Like [`Self::last_changes`], but ten times as many. That is the whole journal of nearly every run.
    pub async fn long_journal(&self, reader: &Caller, run: RunId, before: Option<u64>) -> Result<JournalPart, Refusal> {
        let mut journal = self.last_changes(reader, run, before).await?;
        for _ in 1..PARTS_MAX {
            let Some(before) = journal.next else { break };
            let earlier = self.last_changes(reader, run, Some(before)).await?;
            journal.changes.splice(0..0, earlier.changes);
            journal.next = earlier.next;
        }
        Ok(journal)
    }

    /// The resource with the [`view::Journal`] of a run.
    pub(crate) async fn read_journal(&self, reader: &Caller, run: &str) -> Envelope {
        match self.named_journal(reader, run).await {
            Ok(journal) => envelope::ok(&journal.into()),
            Err(refusal) => envelope::refused(&refusal),
        }
    }

    async fn named_journal(&self, reader: &Caller, run: &str) -> Result<Object, Refusal> {
        let mut changes = self.long_journal(reader, run.parse().map_err(|_| run_not_found())?, None).await?.changes;
        let mut actors = BTreeSet::new();
        let mut cited = BTreeSet::new();
        for change in &mut changes {
            // Only operators see these, in the signed record.
            change.remove("from");
            change.remove("requestId");
            let change: Change = view::read(change).map_err(|_| retry("unexpected answer of the shard"))?;
            actors.extend(change.people().into_iter().map(str::to_owned));
            cited.extend(change.files().map(str::to_owned));
        }
        let mut files = Object::new();
        for (id, info) in self.file_infos(&reader.org, &cited).await? {
            files.set(id.as_str(), info.name);
        }
        let names = Names::read(&*self.groups, &reader.org).await;
        let mut people = Object::new();
        for who in &actors {
            if let Some(name) = names.find(who) {
                people.set(who.as_str(), name);
            }
        }
        let mut journal = Object::new();
        journal.set("changes", changes.into_iter().map(Value::from).collect::<Vec<_>>());
        journal.set("people", people).set("files", files);
        Ok(journal)
    }
}
