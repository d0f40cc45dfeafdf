//! The private folders of steps. Only a killed worker leaves one behind, and agentd resumes from it.

use std::fs::{DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use uuid::Uuid;

use crate::log::log;

const ABANDONED_AFTER: Duration = Duration::from_hours(24);

/// Workers of one user can share it.
pub struct WorkDir(PathBuf);

impl WorkDir {
    /// Opens the work folder. It is always a subfolder, so that the worker never removes the user's files.
    pub fn open(parent: Option<&Path>) -> anyhow::Result<Self> {
        let user = rustix::process::geteuid().as_raw();
        let path = parent.map_or_else(std::env::temp_dir, Path::to_owned).join(format!("quorate-worker-{user}"));
        let open = || {
            create_private(&path)?;
            let metadata = path.symlink_metadata()?;
            let is_private = metadata.is_dir() && metadata.uid() == user && metadata.mode() & 0o002 == 0;
            ensure!(is_private, "another user can change it");
            for entry in path.read_dir()? {
                // Fails if the folder is in use, or if another worker has just removed it.
                drop(remove_if_abandoned(&entry?.path()));
            }
            Ok(Self(path.canonicalize()?))
        };
        open().with_context(|| format!("cannot use {} (choose another --work-dir)", path.display()))
    }

    /// Returns a step's folder. The same name gives the same folder, unless a stalled worker still uses it.
    pub fn step(&self, name: &str) -> io::Result<StepFolder> {
        let name: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
        // Programs that put the path into a URL or a format string would misread these characters.
        StepFolder::lock(self.0.join(name.replace(['%', '*', '+'], "_"))).or_else(|_| self.temporary())
    }

    pub fn temporary(&self) -> io::Result<StepFolder> {
        StepFolder::lock(self.0.join(Uuid::new_v4().to_string()))
    }
}

pub struct StepFolder {
    path: PathBuf,
    _lock: File,
}

impl StepFolder {
    fn lock(path: PathBuf) -> io::Result<Self> {
        create_private(&path)?;
        let lock = File::open(&path)?;
        lock.try_lock()?;
        Ok(Self { path, _lock: lock })
    }

    /// Creates the folder of a try. It is empty, unless `resume` keeps the files of a killed worker.
    pub async fn for_try(&self, number: u32, resume: bool) -> io::Result<PathBuf> {
        let path = self.path.join(format!("try-{number}"));
        if resume { create_private(&path) } else { create_empty(&path).await }.map(|()| path)
    }

    /// An empty folder for the files of earlier steps.
    pub async fn for_downloads(&self) -> io::Result<PathBuf> {
        let path = self.path.join("downloads");
        create_empty(&path).await.map(|()| path)
    }

    pub async fn remove(self) {
        if let Err(error) = remove(&self.path).await {
            log!("cannot remove {}: {error}", self.path.display());
        }
    }
}

pub async fn create_empty(path: &Path) -> io::Result<()> {
    remove(path).await?;
    create_private(path)
}

async fn remove(path: &Path) -> io::Result<()> {
    if !path.exists() {
        return Ok(());
    }
    let path = path.to_owned();
    tokio::task::spawn_blocking(move || remove_tree(&path)).await?
}

/// Package managers and archives leave folders without the right to write.
fn remove_tree(path: &Path) -> io::Result<()> {
    std::fs::remove_dir_all(path).or_else(|_| {
        let mut folders = vec![path.to_owned()];
        while let Some(folder) = folders.pop() {
            std::fs::set_permissions(&folder, Permissions::from_mode(0o700))?;
            let entries = folder.read_dir()?.flatten();
            folders.extend(
                entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path()),
            );
        }
        std::fs::remove_dir_all(path)
    })
}

fn create_private(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

fn remove_if_abandoned(path: &Path) -> io::Result<()> {
    let folder = File::open(path)?;
    if folder.metadata()?.modified()?.elapsed().is_ok_and(|age| age > ABANDONED_AFTER) {
        folder.try_lock()?;
        remove_tree(path)?;
    }
    Ok(())
}
