//! The free space on a disk.

use std::path::Path;

/// Free space on the disk of a folder, in bytes, if the system reports it.
pub fn free_bytes(folder: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(folder).ok()?;
    disk.f_bavail.checked_mul(disk.f_frsize)
}
