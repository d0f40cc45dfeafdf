//! Checks the files that a call cites. The results are part of the proposed command, since the state machine cannot
//! read the files of other shards (FILE-VERIFY).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::EvidenceKind;
use quorate_proto::ask;
use quorate_proto::shard::{Evidence, FileCheck, Submission};
use quorate_proto::{FileId, GroupId, Refusal};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::read;
use quorate_statemachine::store::Fatal;

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::invalid;

type FileChecks = BTreeMap<FileId, FileCheck>;

/// Maximum total size of the files that one call cites, in bytes. All of them are read while the call waits.
const FILES_BYTES_MAX: u64 = 256 << 20;

impl Api {
    /// The work in a call of `submit`, or of `decide` with `completed`. The files that it cites are only read if the
    /// state of the run's shard shows that the call `is_allowed`. Otherwise they count as missing, and are only looked up.
    pub(crate) async fn submission(
        &self,
        call: &ApiCall,
        shard: u16,
        is_allowed: impl FnOnce(&GroupState) -> Result<bool, Fatal>,
    ) -> Result<Submission, Refusal> {
        let a = &call.arguments;
        let evidence = match a.evidence() {
            None if !a.has("output") => self.candidate_evidence(call, shard).await?,
            given => given,
        };
        let cited = evidence.iter().flatten().filter(|(kind, _)| *kind == EvidenceKind::File);
        let files: BTreeSet<FileId> = cited.filter_map(|(_, reference)| reference.parse().ok()).collect();
        // The files of a candidate belong to the run.
        let files =
            if a.has("evidence") { self.without_hidden_files(&call.caller, shard, files).await? } else { files };
        let facts = if files.is_empty() {
            FileChecks::new()
        } else if self.read(GroupId::Shard(shard), is_allowed).await? {
            self.check_files(&call.caller.org, files, "evidence").await?
        } else {
            self.unread_files(&call.caller.org, &files).await
        };
        let with_fact = |(kind, reference): (EvidenceKind, String)| {
            let file = match kind {
                EvidenceKind::File => {
                    let fact = reference.parse().ok().and_then(|file: FileId| facts.get(&file).copied());
                    fact.unwrap_or(FileCheck::Missing)
                }
                EvidenceKind::Link => FileCheck::NotAFile,
            };
            Evidence { kind, reference, file }
        };
        Ok(Submission {
            output: a.object("output"),
            evidence: evidence.map(|items| items.into_iter().map(with_fact).collect()),
            summary: a.string("summary"),
            next: a.string("next"),
            reason: a.string("reason"),
        })
    }

    /// The evidence of the work that the person can complete an escalated step with (CHK-CANDIDATE).
    async fn candidate_evidence(
        &self,
        call: &ApiCall,
        shard: u16,
    ) -> Result<Option<Vec<(EvidenceKind, String)>>, Refusal> {
        let (run, item) = (call.arguments.string("runId"), call.arguments.string("workItemId"));
        let Some((run, item)) = run.and_then(|run| run.parse().ok()).zip(item) else { return Ok(None) };
        let read = |state: &GroupState| read::candidate_evidence(state, &call.caller.org, run, &item);
        self.read(GroupId::Shard(shard), read).await
    }

    /// The files that exist. If the claim has ended meanwhile, they are still erased with the run. A failed look-up must not change the
    /// answer to the call.
    async fn unread_files(&self, org: &str, files: &BTreeSet<FileId>) -> FileChecks {
        let infos = self.file_infos(org, &files.iter().map(FileId::to_string).collect()).await.unwrap_or_default();
        infos.into_keys().filter_map(|file| Some((file.parse().ok()?, FileCheck::Unread))).collect()
    }

    /// Checks files, with one query to each shard that has some of them. `argument` names them in an issue.
    pub(super) async fn check_files(
        &self,
        org: &str,
        files: BTreeSet<FileId>,
        argument: &str,
    ) -> Result<FileChecks, Refusal> {
        let mut by_shard: BTreeMap<u16, Vec<FileId>> = BTreeMap::new();
        for file in files {
            if self.shard_exists(file.0.shard).await? {
                by_shard.entry(file.0.shard).or_default().push(file);
            }
        }
        let (mut facts, mut bytes_left) = (FileChecks::new(), FILES_BYTES_MAX);
        for (shard, files) in by_shard {
            let query = ask::Files { org: org.to_owned(), files, bytes_max: bytes_left };
            let found = self.query(GroupId::Shard(shard), query).await?;
            let too_large = || {
                invalid(vec![format!("{argument}: the cited files have more than {FILES_BYTES_MAX} bytes in total")])
            };
            let (found, bytes) = found.ok_or_else(too_large)?;
            for (file, fact) in found {
                facts.insert(file, self.verify_stored(org, file, fact).await?);
            }
            bytes_left = bytes_left.saturating_sub(bytes);
        }
        Ok(facts)
    }
}
