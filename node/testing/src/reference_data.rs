//! Finds the outside data that some tests compare with, such as the protocol's fixtures. `tests/README.md` lists the files.
//!
//! The tests of crates that must not depend on the server include this file with `#[path]`, so it uses only `std`.

use std::path::{Path, PathBuf};

const VARIABLE: &str = "QUORATE_REFERENCE_DATA";

/// The root folder of this repository.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().find(|folder| folder.join("Cargo.lock").exists()).unwrap()
}

/// Returns the path of a file or folder of the reference data, if it exists.
#[allow(clippy::disallowed_methods, reason = "the pure crates forbid the environment, but their tests need it")]
pub fn find(name: &str) -> Option<PathBuf> {
    let folder = std::env::var_os(VARIABLE).filter(|folder| !folder.is_empty())?;
    let path = repository().join(folder).join(name);
    path.exists().then_some(path)
}

/// Like `find`. Without the data, the calling test counts as skipped.
pub fn find_or_skip(name: &str) -> Option<PathBuf> {
    let path = find(name);
    if path.is_none() {
        println!("skipped: {VARIABLE} names no folder that has {name}");
    }
    path
}
