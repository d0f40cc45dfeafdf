//! The record of a run as one file: the process, all changes, the submitted files, and a signature.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_audit::record::{AuditKey, Chain, DataLine, FileLine, LineKind, RunLine, SignatureLine, VersionLine};
use quorate_env::object_storage::LineStream;
use quorate_proto::ask;
use quorate_proto::{Code, FileId, GroupId, JournalPart, Refusal, RunId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::refuse::run_not_found;

use super::restore_entries::restored_at;
use super::stream::{LineWriter, stream};
use crate::api::Api;
use crate::api::calls::route::group_of;
use crate::api::envelope::retry;
use crate::api::files::file::{Download, FileError};
use crate::api::signing::keys::KeyUse;

fn file_refusal(file: FileId, error: FileError) -> Refusal {
    match error {
        FileError::Unavailable(reason) => retry(&reason),
        FileError::NotSigned | FileError::Expired | FileError::Missing | FileError::Damaged => {
            Refusal::new(Code::Conflict, format!("The file {file} of this run is missing or damaged."))
        }
    }
}

impl Api {
    /// The lines of a run's record. The record of a run that continues has its changes so far.
    pub async fn run_record(self: &Arc<Self>, org: &str, run: RunId) -> Result<LineStream, Refusal> {
        let permits = self.download_permits(org, &run.to_string()).await?;
        if !self.shard_exists(run.0.shard).await? {
            return Err(run_not_found());
        }
        let first = self.journal_part(org, run, 1).await?;
        let (process, number) = (first.process.clone(), first.version);
        let read = |state: &GroupState| {
            let version = catalog::version(state, org, &process, number)?;
            Ok(version.zip(catalog::source(state, org, &process, number)?))
        };
        let found = self.read(GroupId::Catalog, read).await?;
        let (version, source) = found.ok_or_else(|| retry("this node does not know the process of this run yet"))?;
        let header = RunLine { run: run.to_string(), organization: org.to_owned() };
        let process = VersionLine { process: version.process.name, version: number.into(), hash: version.hash, source };
        let (api, org) = (Arc::clone(self), org.to_owned());
        Ok(stream(Chain::default(), |mut lines| async move {
            let _permits = permits;
            lines.add(LineKind::Run, header).await?;
            lines.add(LineKind::Version, process).await?;
            let files = api.write_changes(&mut lines, &org, run, first).await?;
            for file in files {
                api.write_file(&mut lines, &org, file).await?;
            }
            api.sign(&mut lines, SignatureLine::default()).await
        }))
    }

    /// Refuses a record with a missing or damaged file. A response that has begun could only break off.
    pub(crate) async fn check_record_files(self: &Arc<Self>, org: &str, run: RunId) -> Result<(), Refusal> {
        let _permits = self.download_permits(org, &run.to_string()).await?;
        let (mut files, mut next) = (BTreeSet::new(), self.shard_exists(run.0.shard).await?.then_some(1));
        while let Some(revision) = next {
            let part = self.journal_part(org, run, revision).await?;
            files.extend(part.files);
            next = part.next;
        }
        for file in files {
            let (mut download, mut next) = (Download::new(self, org.to_owned(), file), Some(0));
            while let Some(chunk) = next {
                next = download.part(chunk).await.map_err(|error| file_refusal(file, error))?.next;
            }
        }
        Ok(())
    }

    /// Returns the files that the changes cite.
    async fn write_changes(
        &self,
        lines: &mut LineWriter,
        org: &str,
        run: RunId,
        mut part: JournalPart,
    ) -> Result<BTreeSet<FileId>, Refusal> {
        let (mut files, mut restores) = (BTreeSet::new(), Vec::new());
        loop {
            self.guard_record(run, &part.changes).await?;
            files.extend(part.files);
            restores.extend(part.changes.iter().filter_map(restored_at));
            for change in part.changes {
                lines.add(LineKind::Change, change).await?;
            }
            let Some(next) = part.next else { break };
            part = self.journal_part(org, run, next).await?;
        }
        for entry in self.restore_entries(org, run, &restores).await? {
            lines.add(LineKind::Entry, entry).await?;
        }
        Ok(files)
    }

    async fn write_file(self: &Arc<Self>, lines: &mut LineWriter, org: &str, file: FileId) -> Result<(), Refusal> {
        let mut download = Download::new(self, org.to_owned(), file);
        let mut next = Some(0);
        while let Some(chunk) = next {
            let part = download.part(chunk).await.map_err(|error| file_refusal(file, error))?;
            if chunk == 0 {
                let start = FileLine {
                    id: file.to_string(),
                    file_name: part.file_name,
                    content_type: part.content_type,
                    sha256: hex(&part.sha256),
                };
                lines.add(LineKind::File, start).await?;
            }
            lines.add(LineKind::Data, DataLine { base64: STANDARD.encode(&part.bytes) }).await?;
            next = part.next;
        }
        Ok(())
    }

    async fn journal_part(&self, org: &str, run: RunId, revision: u64) -> Result<JournalPart, Refusal> {
        let query = ask::Journal { org: org.to_owned(), run, revision };
        let part = self.query(group_of(run), query).await?;
        part.ok_or_else(run_not_found)
    }

    /// Adds the signature at the end of a file.
    pub(crate) async fn sign(&self, lines: &mut LineWriter, fields: SignatureLine) -> Result<(), Refusal> {
        let key = AuditKey::new(&self.signing_key().await?.sign(KeyUse::AUDIT, &[]));
        lines.sign(&key, SignatureLine { at: self.clock.now().to_string(), ..fields }).await
    }

    /// The public keys that sign records and audit logs, newest last.
    pub async fn audit_keys(&self) -> Result<Vec<String>, Refusal> {
        // Creates the first one.
        self.signing_key().await?;
        let numbers = self.read(GroupId::Catalog, |state| catalog::keys(state)).await?;
        let mut keys = Vec::new();
        for (number, _) in numbers {
            let key = self.find_key(number).await?;
            keys.extend(key.map(|key| AuditKey::new(&key.sign(KeyUse::AUDIT, &[])).public()));
        }
        Ok(keys)
    }
}
