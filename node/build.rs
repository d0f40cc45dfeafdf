//! Tells the compiler which commit it builds, in the variable `BUILD_COMMIT`.
//!
//! The variable `SOURCE_COMMIT` names the commit. Without it, git does. Without git or a repository, the commit is `unknown`.
//! A development build does not ask git, and says `dev`. Otherwise each commit would rebuild this package and its tests.

use std::path::Path;
use std::process::Command;

/// Releases are named by this many digits of their commit.
const DIGITS: usize = 7;

fn main() {
    println!("cargo::rerun-if-env-changed=SOURCE_COMMIT");
    let named = std::env::var("SOURCE_COMMIT").ok().filter(|commit| !commit.is_empty());
    let is_development = std::env::var("PROFILE").is_ok_and(|profile| profile == "debug");
    let commit = match named {
        Some(commit) => commit,
        None if is_development => "dev".to_owned(),
        None => checked_out_commit().unwrap_or_else(|| "unknown".to_owned()),
    };
    println!("cargo::rustc-env=BUILD_COMMIT={}", commit.chars().take(DIGITS).collect::<String>());
}

fn checked_out_commit() -> Option<String> {
    // A copy of the sources can lie inside another repository.
    git(&["rev-parse", "--show-prefix"]).filter(|folder| folder == "node/")?;
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    for name in ["HEAD"].into_iter().chain(branch.as_deref()) {
        // Cargo runs this script in every build if a watched path does not exist. A packed branch has no file, and its next commit
        // creates one in the folder.
        let file = git(&["rev-parse", "--git-path", name])?;
        watch(Path::new(&file).ancestors().find(|path| path.exists())?);
    }
    // A repository in the reftable format keeps its branches here.
    let tables = Path::new(&git(&["rev-parse", "--git-common-dir"])?).join("reftable");
    if tables.exists() {
        watch(&tables);
    }
    git(&["rev-parse", "--verify", "HEAD"])
}

fn watch(path: &Path) {
    println!("cargo::rerun-if-changed={}", path.display());
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
