//! Uploaded bytes in an object store instead of the shards (setting `upload_store`).
//!
//! Such a file has no chunks in its shard. Everything else about it is there.

use quorate_proto::ask;
use quorate_proto::shard::FileCheck;
use quorate_proto::{FileId, GroupId, Refusal};

use crate::api::envelope::retry;
use crate::api::sha256::Sha256;
use crate::api::{Api, UploadStore};

/// An operator finds the reason in the log, and the client can repeat the call.
pub(crate) fn unavailable(error: &str) -> Refusal {
    tracing::warn!(error, "the store of uploads does not answer");
    retry("the store of uploads does not answer")
}

impl Api {
    /// Returns the upload store, or `None` while it may belong to another cluster. The shards take the bytes then.
    pub(crate) fn writable_upload_store(&self) -> Result<Option<&dyn UploadStore>, Refusal> {
        let Some(store) = self.upload_store.as_deref() else { return Ok(None) };
        Ok(self.standing()?.uses_stores().then_some(store))
    }

    /// Whether the bytes of a file match its hash. `fact` is what its shard says, which has no bytes of some files.
    pub(crate) async fn verify_stored(&self, org: &str, file: FileId, fact: FileCheck) -> Result<FileCheck, Refusal> {
        let Some(store) = self.upload_store.as_ref().filter(|_| fact == FileCheck::Mismatch) else { return Ok(fact) };
        let query = ask::File { org: org.to_owned(), file, chunk: 0 };
        let Some(part) = self.query(GroupId::Shard(file.0.shard), query).await? else {
            return Ok(fact);
        };
        if !part.bytes.is_empty() {
            return Ok(fact);
        }
        let (mut hash, mut start) = (Sha256::new(), 0);
        while let Some((bytes, more)) = store.read(file, start).await.map_err(|error| unavailable(&error))? {
            hash.update(&bytes);
            start += bytes.len() as u64;
            if !more {
                break;
            }
        }
        let hash = hash.finalize();
        Ok(if hash == part.sha256 { FileCheck::Verified(hash) } else { fact })
    }

    /// Deletes the bytes of files that their shards no longer have. A copy leaves them to its original.
    pub(crate) async fn delete_stored(&self, files: &[FileId]) -> Result<(), String> {
        if self.standing().map_err(|refusal| refusal.message)?.copy.is_some() {
            return Ok(());
        }
        let store = self.writable_upload_store().map_err(|refusal| refusal.message)?;
        let store = store.ok_or("this node has no upload_store; set the same one on all nodes")?;
        for file in files {
            store.delete(*file).await?;
        }
        Ok(())
    }
}
