//! The data folder in the file system.

use std::fmt;
use std::fs::{DirBuilder, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use futures_util::future::BoxFuture;
use quorate_env::engine::buffered::{BufferLimits, Buffered};
use quorate_env::engine::{Engine, EngineError};
use quorate_env::volume::{Store, Volume};

use crate::engine::leftovers;
use crate::engine::rocks::Rocks;
pub use crate::free_space::free_bytes;

pub const STORE: &str = "store";

const DELETED_STORE: &str = "store.deleted";

/// The folder of [`Store::Restoring`].
pub const RESTORING: &str = "restoring";

/// The folder of [`Store::Latest`].
pub const LATEST: &str = "latest";

pub struct DataFolder(pub PathBuf);

impl DataFolder {
    fn path(&self, store: Store) -> PathBuf {
        self.0.join(match store {
            Store::Current => STORE,
            Store::Restoring => RESTORING,
            Store::Latest => LATEST,
            Store::SetAside => "store.removed",
        })
    }

    /// Creates the folder, makes it private, and finishes an interrupted deletion.
    pub fn prepare(path: PathBuf) -> anyhow::Result<Self> {
        private_folder(&path, STORE)?;
        remove_folder(&path.join(DELETED_STORE))?;
        Ok(Self(path))
    }

    fn move_to(&self, store: Store, to: &Path) -> anyhow::Result<()> {
        let from = self.path(store);
        std::fs::rename(&from, to).with_context(|| format!("cannot rename {} to {}", from.display(), to.display()))?;
        std::fs::File::open(&self.0).and_then(|folder| folder.sync_all()).context("cannot flush the data folder")
    }
}

impl fmt::Display for DataFolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.display().fmt(f)
    }
}

impl Volume for DataFolder {
    fn free_bytes(&self) -> Option<u64> {
        free_bytes(&self.0)
    }

    fn has(&self, store: Store) -> bool {
        self.path(store).is_dir()
    }

    fn open(&self, store: Store) -> BoxFuture<'_, Result<Arc<dyn Engine>, EngineError>> {
        let path = self.path(store);
        Box::pin(async move {
            // After a crash, this can take long.
            let opened = tokio::task::spawn_blocking(move || Rocks::open(&path)).await;
            let rocks = opened.map_err(|error| EngineError::Failed(error.to_string()))??;
            Ok(Buffered::start(Arc::new(rocks), BufferLimits::default()) as _)
        })
    }

    fn remove_leftovers(&self) -> BoxFuture<'_, Result<u64, EngineError>> {
        let path = self.path(Store::Current);
        Box::pin(async move {
            let removed = tokio::task::spawn_blocking(move || leftovers::remove(&path)).await;
            removed.map_err(|error| EngineError::Failed(error.to_string()))?
        })
    }

    fn rename(&self, from: Store, to: Store) -> anyhow::Result<()> {
        self.move_to(from, &self.path(to))
    }

    fn delete(&self, store: Store) -> anyhow::Result<()> {
        let deleted = self.0.join(DELETED_STORE);
        if self.has(store) {
            self.move_to(store, &deleted)?;
        }
        remove_folder(&deleted)
    }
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
pub fn private_folder(folder: &Path, content: &str) -> anyhow::Result<()> {
    let error = || format!("cannot create the data folder {}", folder.display());
    DirBuilder::new().recursive(true).mode(0o700).create(folder).with_context(error)?;
    protect(folder, &folder.join(content), |path, mode| std::fs::set_permissions(path, mode)).with_context(|| {
        format!("cannot make the data folder private; as its owner, run: chmod 700 {}", folder.display())
    })
}

type Chmod = fn(&Path, Permissions) -> std::io::Result<()>;

fn protect(folder: &Path, content: &Path, chmod: Chmod) -> std::io::Result<()> {
    let owner = |path: &Path| std::fs::metadata(path).ok().map(|metadata| metadata.uid());
    let is_used = content.exists();
    // A mounted volume can belong to another user. Then only its content becomes private.
    let path = if is_used && owner(content) != owner(folder) { content } else { folder };
    let mode = std::fs::metadata(path)?.mode() & 0o777;
    let private = mode & 0o700;
    if mode == private {
        return Ok(());
    }
    let outcome = match chmod(path, Permissions::from_mode(private)) {
        Ok(()) => format!("changed its mode from {mode:o} to {private:o}"),
        // With `fsGroup` of Kubernetes, the node can write through its group, but may own nothing, as on a network volume.
        Err(e) if matches!(e.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported) => {
            format!("this user cannot change its mode {mode:o}, so make sure that only the node can reach it")
        }
        Err(e) => return Err(e),
    };
    if is_used {
        tracing::warn!("other users of this machine could open {}; {outcome}", path.display());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use quorate_testing::Folder;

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

    #[test]
    fn a_volume_whose_mode_cannot_change_opens_at_every_start() {
        let volume = Folder::new();
        let store = volume.path().join(STORE);
        std::fs::set_permissions(volume.path(), Permissions::from_mode(0o770)).unwrap();
        let not_the_owner: Chmod = |_, _| Err(ErrorKind::PermissionDenied.into());
        protect(volume.path(), &store, not_the_owner).unwrap();
        std::fs::create_dir(&store).unwrap();
        protect(volume.path(), &store, not_the_owner).unwrap();
        let read_only: Chmod = |_, _| Err(ErrorKind::ReadOnlyFilesystem.into());
        assert!(protect(volume.path(), &store, read_only).is_err());
    }
}
