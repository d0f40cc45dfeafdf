//! Helpers that the tests of several crates share.
#![expect(clippy::unwrap_used, reason = "tests")]

pub mod bindings;
pub mod drafts;
pub mod engine;
pub mod issuer;
pub mod reference_data;
pub mod results;
pub mod samples;
pub mod shard;

/// A temporary folder, deleted when dropped.
pub struct Folder(std::path::PathBuf);

impl Folder {
    #[expect(clippy::new_without_default, reason = "it creates a folder")]
    pub fn new() -> Self {
        static NUMBER: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
        let number = NUMBER.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let path = std::env::temp_dir().join(format!("quorate-test-{}-{number}", std::process::id()));
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    pub fn path(&self) -> &std::path::Path {
        &self.0
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(&self.0));
    }
}
