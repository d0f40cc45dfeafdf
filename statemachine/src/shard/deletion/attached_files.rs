//! Files that belong to a run although its journal does not cite them: those of inputs, comments and refused work, and those that a report
//! names. They are deleted with the run.

use quorate_proto::comment::COMMENTS_PER_RUN_MAX;
use quorate_proto::shard::{Decision, FileCheck, Write, WriteAction};
use quorate_proto::{CallerKind, FileId, RunId};

use crate::replay;
use crate::shard::run::change::WriteBatch;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::attached_range;
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Store};

/// Maximum number of attached files of a run, since one entry deletes their rows. Further ones count as uploads that no run cites.
const FILES_MAX: usize = 2000;

pub(crate) fn attach(store: &dyn Read, run: RunId, files: &[FileId], writes: &mut WriteBatch) -> Result<(), Fatal> {
    let mut new = Vec::new();
    for file in files {
        if store.get(Key::FileUse { file: *file, run }.writer().as_bytes())?.is_none() {
            new.push(*file);
        }
    }
    if new.is_empty() {
        return Ok(());
    }
    for file in new.into_iter().take(FILES_MAX.saturating_sub(of_run(store, run)?.len())) {
        writes.put(&Key::FileUse { file, run }, Vec::new());
        writes.put(&Key::AttachedFile { run, file }, Vec::new());
    }
    Ok(())
}

/// Attaches a comment's file to a run, even beyond the limit.
pub(crate) fn attach_always(store: &dyn Read, run: RunId, file: FileId, writes: &mut WriteBatch) -> Result<(), Fatal> {
    if store.get(Key::FileUse { file, run }.writer().as_bytes())?.is_none() {
        writes.put(&Key::FileUse { file, run }, Vec::new());
        writes.put(&Key::AttachedFile { run, file }, Vec::new());
    }
    Ok(())
}

/// Attaches the files of a refused write, if its caller holds or held the step, or may decide its work item.
pub(crate) fn attach_refused(store: &mut dyn Store, write: &Write) -> Result<(), Fatal> {
    let (run, submission, is_holder) = if let Some((token, submission)) = write.action.submitted() {
        (token.run, submission, write.caller.kind == CallerKind::Agent && write.caller.id == token.holder)
    } else if let WriteAction::Decide(decide) = &write.action
        && let Decision::Completed(submission) = &decide.decision
    {
        (decide.run, submission, false)
    } else {
        return Ok(());
    };
    let cited = submission.evidence.iter().flatten().filter(|item| match item.file {
        // The proposer reads files only for a caller who may submit.
        FileCheck::Verified(_) | FileCheck::Mismatch => true,
        FileCheck::Unread => is_holder,
        FileCheck::NotAFile | FileCheck::Missing => false,
    });
    let files: Vec<FileId> = cited.filter_map(|item| item.reference.parse().ok()).collect();
    if files.is_empty()
        || !replay::ATTACHED_FILES.applies(store)?
        || read::head(store, &write.caller.org, run)?.is_none()
    {
        return Ok(());
    }
    let mut writes = WriteBatch::default();
    attach(store, run, &files, &mut writes)?;
    writes.apply(store);
    Ok(())
}

pub(crate) fn of_run(store: &dyn Read, run: RunId) -> Result<Vec<FileId>, Fatal> {
    let decode = |(key, _): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::AttachedFile { file, .. }) => Ok(file),
        Some(_) | None => Err(Fatal("an attached file without a key of one".to_owned())),
    };
    store.scan(attached_range(run), false, FILES_MAX + COMMENTS_PER_RUN_MAX)?.into_iter().map(decode).collect()
}
