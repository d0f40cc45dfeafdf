//! Tests all that Quorate needs from a store, with one probe object. Each node runs this test, and so does `quorate doctor`.

use futures_util::future::join3;
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode};
use quorate_env::object_storage::{error_text, promptly, read_small};
use quorate_raft::blocker::BlockReason;

const CONTENT: &str = "Written by Quorate to test this store. You can delete this file.\n";

/// The ways in which an object store can fail the contract test, in the order of the test.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ContractViolation {
    #[error("cannot write: {0}")]
    Write(String),
    #[error(
        "{0}, so two clusters could execute the same call; use a store with conditional writes, or a folder with hard links"
    )]
    CreateOnly(String),
    #[error("cannot read: {0}")]
    Read(String),
    #[error("cannot list: {0}")]
    List(String),
    #[error("cannot delete {0}, so it stays: {1}")]
    Delete(Path, String),
}

impl ContractViolation {
    /// What it causes in the store of the backup. Intent records need no list and no deletion, so only the backup reports those.
    pub fn reason(&self) -> Option<BlockReason> {
        match self {
            Self::Write(_) | Self::Read(_) => Some(BlockReason::StoreFails),
            Self::CreateOnly(_) => Some(BlockReason::NoCreateOnly),
            Self::List(_) | Self::Delete(..) => None,
        }
    }
}

/// A probe for the store of the backup. It lies beside the intent records, since a policy can deny only those.
pub fn probe_among_calls(tester: &str) -> Path {
    probe_in(crate::intents::objects::FOLDER, tester)
}

pub(super) fn probe_in(folder: &str, tester: &str) -> Path {
    format!("{folder}/probe-{tester}.tmp").into()
}

/// No other test may use `probe` at the same time. It can be left from an earlier one. Takes three requests in a row.
pub async fn test(store: &dyn ObjectStore, probe: &Path) -> Vec<ContractViolation> {
    let written = match create(store, probe).await {
        Ok(()) | Err(Error::AlreadyExists { .. }) => Ok(()),
        Err(error) if may_lack_create_only(&error) => promptly(store.put(probe, CONTENT.into())).await.map(drop),
        Err(error) => Err(error),
    };
    if let Err(error) = written {
        return vec![ContractViolation::Write(error_text(error))];
    }
    let (kept, read, listed) =
        join3(refuses_to_overwrite(store, probe), read_back(store, probe), list(store, probe)).await;
    let deleted = promptly(store.delete(probe)).await;
    let deleted = deleted.map_err(|error| ContractViolation::Delete(probe.clone(), error_text(error)));
    [kept, read, listed, deleted].into_iter().filter_map(Result::err).collect()
}

/// Whether a plain write may work after a create-only write has failed like this. A folder needs hard links for the latter.
pub(super) fn may_lack_create_only(error: &Error) -> bool {
    matches!(error, Error::NotImplemented { .. } | Error::Generic { store: "LocalFileSystem", .. })
}

async fn create(store: &dyn ObjectStore, probe: &Path) -> Result<(), Error> {
    promptly(store.put_opts(probe, CONTENT.into(), PutMode::Create.into())).await.map(drop)
}

async fn refuses_to_overwrite(store: &dyn ObjectStore, probe: &Path) -> Result<(), ContractViolation> {
    match create(store, probe).await {
        Err(Error::AlreadyExists { .. }) => Ok(()),
        Ok(()) => Err(ContractViolation::CreateOnly("a create-only write has overwritten an object".to_owned())),
        Err(error) if may_lack_create_only(&error) => {
            Err(ContractViolation::CreateOnly(format!("create-only writes fail ({})", error_text(error))))
        }
        Err(error) => Err(ContractViolation::Write(error_text(error))),
    }
}

async fn read_back(store: &dyn ObjectStore, probe: &Path) -> Result<(), ContractViolation> {
    let found = read_small(store, probe).await.map_err(|error| ContractViolation::Read(error_text(error)))?;
    let is_equal = found.is_some_and(|found| found == CONTENT.as_bytes());
    if is_equal { Ok(()) } else { Err(ContractViolation::Read("it returns other bytes than it got".to_owned())) }
}

/// Lists a prefix without objects, since a store of uploads can have millions beside the probe.
async fn list(store: &dyn ObjectStore, probe: &Path) -> Result<(), ContractViolation> {
    let prefix = Path::from(format!("{probe}.d"));
    promptly(store.list_with_delimiter(Some(&prefix)))
        .await
        .map(drop)
        .map_err(|error| ContractViolation::List(error_text(error)))
}
