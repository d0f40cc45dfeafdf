//! What the page of a work item shows besides the run: how the item was closed, and the names of files.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Object;
use quorate_proto::ask::{self, for_reader};
use quorate_proto::{Caller, FileId, FileInfo, GroupId, Refusal, WorkItemId};

use crate::api::Api;
use crate::api::calls::route::group_of;

/// The metadata of files, by file id.
pub type FileInfos = BTreeMap<String, FileInfo>;

impl Api {
    /// Who closed a work item, when and how. `None` if it is open, or there is none with this id.
    pub async fn closed_item(&self, reader: &Caller, item: &str) -> Result<Option<Object>, Refusal> {
        let Ok(item) = item.parse::<WorkItemId>() else { return Ok(None) };
        if !self.shard_exists(item.run.0.shard).await? {
            return Ok(None);
        }
        let query = for_reader(reader, ask::ClosedItem { org: reader.org.clone(), item });
        self.query(group_of(item.run), query).await
    }

    /// The names and sizes of files. Omits those that the organization does not have.
    pub async fn file_infos(&self, org: &str, files: &BTreeSet<String>) -> Result<FileInfos, Refusal> {
        let mut shards: BTreeMap<u16, Vec<FileId>> = BTreeMap::new();
        for file in files.iter().filter_map(|file| file.parse::<FileId>().ok()) {
            shards.entry(file.0.shard).or_default().push(file);
        }
        let mut infos = FileInfos::new();
        for (shard, files) in shards {
            if !self.shard_exists(shard).await? {
                continue;
            }
            let query = ask::FileInfo { org: org.to_owned(), files };
            let found = self.query(GroupId::Shard(shard), query).await?;
            infos.extend(found.into_iter().map(|(file, info)| (file.to_string(), info)));
        }
        Ok(infos)
    }
}
