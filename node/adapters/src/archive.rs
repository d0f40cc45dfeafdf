//! Stores the records of runs in a folder or in an object store.

use std::sync::Arc;

use futures_util::TryStreamExt as _;
use futures_util::future::BoxFuture;
use object_store::ObjectStore;
use object_store::buffered::BufWriter;
use object_store::path::Path;
use quorate_env::object_storage::{LineStream, RecordArchive, in_time};
use quorate_proto::RunId;
use tokio::io::AsyncWriteExt as _;

use crate::object_storage;

#[derive(Clone)]
pub struct Archive(pub Arc<dyn ObjectStore>);

impl Archive {
    /// Opens the archive at a URL that [`object_storage::open`] accepts.
    pub fn open(url: &str) -> anyhow::Result<Self> {
        object_storage::open(url).map(Self)
    }

    /// Returns once the whole record is stored as `organization/process/run.jsonl`. Replaces an earlier one.
    async fn write(&self, org: &str, process: &str, run: RunId, mut lines: LineStream) -> Result<(), String> {
        let path = Path::from_iter([org, process, &format!("{run}.jsonl")]);
        let mut file = BufWriter::new(Arc::clone(&self.0), path);
        loop {
            match lines.try_next().await {
                Ok(Some(line)) => in_time(file.put(line.into())).await.map_err(|error| error.to_string())?,
                // Only now, the file becomes visible.
                Ok(None) => {
                    let closed =
                        in_time(async { Ok(file.shutdown().await) }).await.map_err(|error| error.to_string())?;
                    return closed.map_err(|error| error.to_string());
                }
                Err(refusal) => {
                    // The error of the record matters more.
                    let _ = in_time(file.abort()).await;
                    return Err(refusal.message);
                }
            }
        }
    }
}

impl RecordArchive for Archive {
    fn store<'a>(
        &'a self,
        org: &'a str,
        process: &'a str,
        run: RunId,
        lines: LineStream,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(self.write(org, process, run, lines))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use futures_util::{StreamExt as _, stream};
    use quorate_proto::ShardedId;

    use super::*;

    /// The name of an organization comes from a token.
    #[tokio::test]
    async fn names_lead_to_no_other_folder() {
        let folder = std::env::temp_dir().join(format!("quorate-archive-{}", uuid::Uuid::new_v4()));
        std::fs::create_dir(&folder).unwrap();
        let archive = Archive::open(&format!("file://{}/inside", folder.display())).unwrap();
        let run = RunId(ShardedId { shard: 0, random: [7; 10] });
        for (org, process) in [("..", ".."), ("../..", "p"), ("/etc", "."), ("a/../../b", "p"), ("%2e%2e", "%2e%2e")] {
            archive.store(org, process, run, stream::iter([Ok(b"x".to_vec())]).boxed()).await.unwrap();
        }
        let names: Vec<_> = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(names, ["inside"]);
        assert_eq!(std::fs::read_dir(folder.join("inside")).unwrap().count(), 5, "a folder for each organization");
        std::fs::remove_dir_all(folder).unwrap();
    }
}
