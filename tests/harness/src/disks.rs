//! A small disk for each node, which tests can fill up. Needs Linux, root and `mkfs.ext4`.

use std::fs::File;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use crate::{Error, command};

/// The images are sparse: unwritten parts take no space.
const DISK_BYTES: u64 = 4 << 30;
/// The file that takes all free space of a full disk.
const FILLER: &str = "filler";

/// Loop devices, unmounted on drop.
pub struct Disks {
    folders: Vec<PathBuf>,
}

impl Disks {
    pub fn new(data: &Path, nodes: usize) -> Result<Self, Error> {
        let mut disks = Self { folders: Vec::new() };
        for node in 0..nodes {
            let (image, folder) = (data.join(format!("disk-{node}.img")), data.join(format!("disk-{node}")));
            File::create(&image)?.set_len(DISK_BYTES)?;
            let image = image.to_string_lossy();
            command::run("mkfs.ext4", &["-q", "-m", "0", "-F", &image])?;
            std::fs::create_dir(&folder)?;
            command::run("mount", &["-o", "loop,discard", &image, &folder.to_string_lossy()])?;
            disks.folders.push(folder);
        }
        Ok(disks)
    }

    /// Where a node's disk is mounted.
    pub fn folder(&self, node: usize) -> &Path {
        &self.folders[node]
    }

    /// Allocates all free space of a node's disk.
    pub fn fill(&self, node: usize) -> Result<(), Error> {
        let filler = File::create(self.folder(node).join(FILLER))?;
        let (mut offset, mut length) = (0, DISK_BYTES);
        while length >= 4096 {
            match fallocate(&filler, FallocateFlags::empty(), offset, length) {
                Ok(()) => offset += length,
                Err(Errno::NOSPC) => length /= 2,
                Err(e) => return Err(e.into()),
            }
        }
        Ok(())
    }

    pub fn free(&self, node: usize) -> Result<(), Error> {
        Ok(std::fs::remove_file(self.folder(node).join(FILLER))?)
    }
}

impl Drop for Disks {
    fn drop(&mut self) {
        for folder in &self.folders {
            // Lazy, since a process that hangs in the kernel may still use it.
            if let Err(e) = command::run("umount", &["-l", &folder.to_string_lossy()]) {
                eprintln!("{e}");
            }
        }
    }
}
