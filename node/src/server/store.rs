//! Opens the store in the data folder.

use std::fs::{DirBuilder, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use tokio::sync::watch;

use crate::cluster::control::free_bytes;
use crate::config::HealthLimits;
use crate::engine::rocks::Rocks;
use crate::engine::{Engine, EngineError};
use crate::format1;
use crate::raft::OpenError;

/// The store's folder in the data folder.
pub(crate) const STORE: &str = "store";

/// A store that is being deleted.
const DELETED_STORE: &str = "store.deleted";

const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn open(
    data: &Path,
    limits: &HealthLimits,
    waiting_for: &watch::Sender<String>,
) -> anyhow::Result<Arc<dyn Engine>> {
    private_folder(data, STORE)?;
    remove_folder(&data.join(DELETED_STORE))?;
    wait_for_space(data, limits, waiting_for).await;
    let store = data.join(STORE);
    // After a crash, this can take long.
    let opened = tokio::task::spawn_blocking(move || Rocks::open(&store)).await;
    let opened = opened.context("the data folder: opening the store failed")?;
    let engine: Arc<dyn Engine> = Arc::new(opened.map_err(explain)?);
    let (old, waiting_for) = (Arc::clone(&engine), waiting_for.clone());
    let migration = tokio::task::spawn_blocking(move || {
        format1::migrate(&old, &|progress| {
            tracing::info!("{progress}");
            waiting_for.send_replace(progress);
        })
    });
    let mut interruption = CloseOnDrop(Some(Arc::clone(&engine)));
    migration
        .await?
        .with_context(|| format!("cannot migrate {} from data format 1; the next start continues", data.display()))?;
    interruption.0 = None;
    Ok(engine)
}

/// Ends a migration if the node is told to stop.
struct CloseOnDrop(Option<Arc<dyn Engine>>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        drop(self.0.take().map(|engine| engine.close()));
    }
}

/// Deletes the store in the data folder. A crash leaves all of it, or nothing that a later start would use.
pub(crate) fn delete(data: &Path) -> anyhow::Result<()> {
    let deleted = data.join(DELETED_STORE);
    std::fs::rename(data.join(STORE), &deleted).context("cannot delete the data of this node")?;
    remove_folder(&deleted)
}

fn remove_folder(folder: &Path) -> anyhow::Result<()> {
    match std::fs::remove_dir_all(folder) {
        Err(e) if e.kind() != ErrorKind::NotFound => {
            Err(e).with_context(|| format!("cannot delete {}", folder.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Creates a data folder that other users of the machine cannot read, or makes an existing one private. `content` is the file or
/// folder in it that shows that it is in use.
pub(crate) fn private_folder(folder: &Path, content: &str) -> anyhow::Result<()> {
    let error = || format!("cannot create the data folder {}", folder.display());
    DirBuilder::new().recursive(true).mode(0o700).create(folder).with_context(error)?;
    let content = folder.join(content);
    let owner = |path: &Path| std::fs::metadata(path).ok().map(|metadata| metadata.uid());
    let is_used = content.exists();
    // A mounted volume can belong to another user. Then only its content becomes private.
    let is_volume = is_used && owner(&content) != owner(folder);
    let result = match make_private(if is_volume { &content } else { folder }, is_used) {
        Err(e) if e.kind() == ErrorKind::PermissionDenied && (is_volume || !is_used) => Ok(()),
        result => result,
    };
    result.with_context(|| {
        format!(
            "other users of this machine can open the data folder {0}; as its owner, run: chmod 700 {0}",
            folder.display()
        )
    })
}

fn make_private(path: &Path, is_used: bool) -> std::io::Result<()> {
    let mode = std::fs::metadata(path)?.mode() & 0o777;
    let private = mode & 0o700;
    if mode != private {
        std::fs::set_permissions(path, Permissions::from_mode(private))?;
        if is_used {
            tracing::warn!(
                "other users of this machine could open {}; changed its mode from {mode:o} to {private:o}",
                path.display()
            );
        }
    }
    Ok(())
}

/// Adds instructions for the operator to an error of the data folder.
pub(super) fn explain(error: impl Into<OpenError>) -> anyhow::Error {
    match error.into() {
        OpenError::Engine(error @ EngineError::InUse(_)) => error.into(),
        OpenError::Other { what: "shards", stored, asked } => anyhow!(
            "the data folder was created with `shards: {stored}`, but the setting is {asked} now; remove it, and add shards with \
             quorate cluster add-shards"
        ),
        error @ (OpenError::Engine(_)
        | OpenError::Other { .. }
        | OpenError::Shards(_)
        | OpenError::Release(_)
        | OpenError::Damaged(_)) => anyhow::Error::new(error).context("the data folder"),
    }
}

/// Waits for half of the space that new runs need. With less, the store would soon fail again.
async fn wait_for_space(folder: &Path, limits: &HealthLimits, waiting_for: &watch::Sender<String>) {
    let required = limits.disk_free_bytes_min / 2;
    while let Some(free) = free_bytes(folder).filter(|free| *free < required) {
        let (free, required, folder) = (free >> 20, required >> 20, folder.display());
        let reason = format!("waiting for disk space: {folder} has {free} MiB left, but {required} MiB are required");
        if *waiting_for.borrow() != reason {
            tracing::warn!(%reason, "cannot open the store yet");
            waiting_for.send_replace(reason);
        }
        tokio::time::sleep(SPACE_CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::engine::tests::Folder;

    #[test]
    fn data_folders_are_private() {
        let folder = Folder::new();
        let data = folder.path().join("a/data");
        let mode = || std::fs::metadata(&data).unwrap().mode() & 0o777;
        let set_mode = |mode| std::fs::set_permissions(&data, Permissions::from_mode(mode)).unwrap();
        private_folder(&data, STORE).unwrap();
        assert_eq!(mode(), 0o700);
        // Empty folders often come from other programs.
        set_mode(0o755);
        private_folder(&data, STORE).unwrap();
        assert_eq!(mode(), 0o700);
        Rocks::open(&data.join(STORE)).unwrap().close().unwrap();
        assert_eq!(std::fs::metadata(data.join(STORE)).unwrap().mode() & 0o777, 0o700);
        for loose in [0o755, 0o750, 0o701] {
            set_mode(loose);
            private_folder(&data, STORE).unwrap();
            assert_eq!(mode(), 0o700);
        }
    }

    #[test]
    fn a_volume_of_another_user_keeps_its_mode() {
        let volume = Folder::new();
        let paths = [volume.path().to_owned(), volume.path().join(STORE)];
        for path in &paths {
            std::fs::create_dir_all(path).unwrap();
            std::fs::set_permissions(path, Permissions::from_mode(0o775)).unwrap();
        }
        if std::os::unix::fs::chown(volume.path(), Some(12_345), None).is_err() {
            return eprintln!("skipped: only root can give a folder to another user");
        }
        private_folder(volume.path(), STORE).unwrap();
        assert_eq!(paths.map(|path| std::fs::metadata(path).unwrap().mode() & 0o777), [0o775, 0o700]);
    }
}
