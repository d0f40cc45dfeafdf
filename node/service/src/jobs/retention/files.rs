//! Deletes files: those of deleted runs, uploads that no run cites, and later their bytes in the store of uploads.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use quorate_proto::FileId;
use quorate_proto::ask;
use quorate_proto::shard::ShardCommand;
use quorate_statemachine::shard::file_retention as rows;
use quorate_statemachine::shard::retention::before;

use super::{ITEMS_MAX, Retention, text};
use crate::jobs::settings::UPLOAD_STORE;

/// Where the next round continues. Each round looks at one page of the files of a shard, so its work does not grow with their number.
#[derive(Default)]
pub struct FileCursors {
    uploads: Option<FileId>,
    deleted: Option<FileId>,
}

impl Retention {
    /// Deletes some of the files that are due.
    pub async fn clean_files(&self, shard: u16, cursors: &mut FileCursors) -> Result<(), String> {
        let state = self.state(shard).await?;
        let Some(rules) = self.rules_at(state.at).await? else { return Ok(()) };
        if let Some(kept) = rules.unused_uploads {
            let page = rows::uploads(&state, cursors.uploads, ITEMS_MAX).map_err(text)?;
            self.delete_unused_files(due(&page, before(state.at, kept), &mut cursors.uploads)).await?;
        }
        // The bytes would stay in the store of the other nodes for ever.
        if !(self.shares_store)(UPLOAD_STORE) {
            return Ok(());
        }
        let until = before(state.at, rules.backup_window);
        let page = rows::deleted_files(&state, cursors.deleted, ITEMS_MAX).map_err(text)?;
        let files: Vec<FileId> = due(&page, until, &mut cursors.deleted);
        for file in &files {
            // A client may have repeated the upload, also while this loop waited for the store.
            if !rows::exists(&self.state(shard).await?, *file).map_err(text)? {
                self.api.delete_stored(&[*file]).await?;
            }
        }
        if !files.is_empty() {
            self.propose(shard, ShardCommand::ForgetFiles { files, until }).await?;
        }
        Ok(())
    }

    /// Deletes those of the files that no run of any shard cites.
    pub(super) async fn delete_unused_files(&self, files: Vec<FileId>) -> Result<(), String> {
        for files in files.chunks(ITEMS_MAX) {
            let mut unused: BTreeSet<FileId> = files.iter().copied().collect();
            for group in self.api.all_shards().await.map_err(|refusal| refusal.message)? {
                let query = ask::FilesInUse { files: unused.iter().copied().collect() };
                let used = self.api.query(group, query).await.map_err(|refusal| refusal.message)?;
                unused.retain(|file| !used.contains(file));
            }
            let mut by_shard: BTreeMap<u16, Vec<FileId>> = BTreeMap::new();
            for file in unused {
                by_shard.entry(file.0.shard).or_default().push(file);
            }
            for (shard, files) in by_shard {
                self.propose(shard, ShardCommand::DeleteFiles { files }).await?;
            }
        }
        Ok(())
    }
}

/// The files of a page whose time is `until` or earlier. Moves the cursor to the next page, or to the start after the last one.
fn due(page: &[(FileId, Timestamp)], until: Timestamp, cursor: &mut Option<FileId>) -> Vec<FileId> {
    *cursor = page.get(ITEMS_MAX - 1).map(|(file, _)| *file);
    page.iter().filter(|(_, at)| *at <= until).map(|(file, _)| *file).collect()
}
