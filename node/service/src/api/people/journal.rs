//! The journal of a run, from which pages and commands tell its story.

use std::collections::BTreeSet;

use agentprocess::json::Object;
use quorate_model::view::{Change, Journal};
use quorate_proto::{Caller, JournalPart, Refusal, RunId};
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_views::{Fields, View};

use super::names::Names;
use crate::api::Api;
use crate::api::envelope::{self, Envelope, unexpected};

/// Maximum number of journal parts that are read. Each has at most 1,000 changes, or about 1 MiB.
const PARTS_MAX: usize = 10;

impl Api {
    /// Reads ten times as many changes as [`Self::last_changes`]. That is the whole journal of nearly every run.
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

    /// The resource with the [`Journal`] of a run.
    pub(crate) async fn read_journal(&self, reader: &Caller, run: &str) -> Envelope {
        match self.named_journal(reader, run).await {
            Ok(journal) => envelope::ok(&journal.into_json()),
            Err(refusal) => envelope::refused(&refusal),
        }
    }

    async fn named_journal(&self, reader: &Caller, run: &str) -> Result<Journal<Object>, Refusal> {
        let mut changes = self.long_journal(reader, run.parse().map_err(|_| run_not_found())?, None).await?.changes;
        let mut actors = BTreeSet::new();
        let mut cited = BTreeSet::new();
        for change in &mut changes {
            // Only operators see these, in the signed record.
            change.remove(Change::FROM);
            change.remove(Change::REQUEST_ID);
            let change = Change::read_fields(change).map_err(unexpected)?;
            actors.extend(change.people().into_iter().map(str::to_owned));
            cited.extend(change.files().map(str::to_owned));
        }
        let files = self.file_infos(&reader.org, &cited).await?.into_iter().map(|(id, info)| (id, info.name)).collect();
        let names = Names::read(&*self.groups, &reader.org).await;
        let people = actors.iter().filter_map(|who| Some((who.clone(), names.find(who)?))).collect();
        Ok(Journal { changes, people, files })
    }
}
