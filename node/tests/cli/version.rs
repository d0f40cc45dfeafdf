//! `quorate --version`, and how `build.rs` finds the commit.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::{Folder, run};

#[test]
fn the_version_names_the_commit() {
    let expected = format!("quorate {} ({})\n", env!("CARGO_PKG_VERSION"), quorate::version::COMMIT);
    assert_eq!(run(&["--version"]), (0, expected, String::new()));
}

/// Runs a program without the variables of the caller, which can name a repository or a commit.
fn output(program: &Path, folder: &Path, arguments: &str, variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).envs(variables.iter().copied());
    let output = command.current_dir(folder).args(arguments.split_whitespace()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn git(folder: &Path, arguments: &str) -> String {
    output(Path::new("git"), folder, &format!("-c user.name=t -c user.email=t@example.com {arguments}"), &[])
}

/// The commit that the build script reports for a package, and the paths that it watches.
fn build(script: &Path, package: &Path, variables: &[(&str, &str)]) -> (String, Vec<PathBuf>) {
    let text = output(script, package, "", variables);
    let values = |prefix| text.lines().filter_map(move |line: &str| line.strip_prefix(prefix));
    // Fails for a path that does not exist. Cargo would rebuild each time.
    let watched = values("cargo::rerun-if-changed=").map(|path| package.join(path).canonicalize().unwrap());
    (values("cargo::rustc-env=BUILD_COMMIT=").collect(), watched.collect())
}

#[test]
fn the_build_script_finds_the_commit_and_watches_its_branch() {
    if Command::new("git").arg("--version").output().is_err() {
        eprintln!("skipped: the test of build.rs needs git");
        return;
    }
    let folder = Folder::new();
    let root = folder.0.canonicalize().unwrap();
    let (script, clone) = (root.join("script"), root.join("clone"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/build.rs");
    assert!(Command::new("rustc").args(["--edition=2024", source, "-o"]).arg(&script).status().unwrap().success());
    folder.file("clone/node/file", "");
    folder.file("clone/copy/node/file", "");
    let package = clone.join("node");
    assert_eq!(build(&script, &package, &[]), ("unknown".to_owned(), vec![]));

    for command in ["init --initial-branch=main", "add .", "commit -m one", "worktree add ../other"] {
        git(&clone, command);
    }
    git(&root.join("other"), "commit --allow-empty -m two");
    let head = |tree: &str| git(&root.join(tree), "rev-parse HEAD")[..7].to_owned();
    let in_git = |paths: [&str; 2]| paths.map(|path| clone.join(".git").join(path)).to_vec();
    assert_eq!(build(&script, &package, &[]), (head("clone"), in_git(["HEAD", "refs/heads/main"])));
    assert_eq!(build(&script, &package, &[("PROFILE", "release")]).0, head("clone"));
    assert_eq!(build(&script, &package, &[("PROFILE", "debug")]), ("dev".to_owned(), vec![]));
    let in_worktree = build(&script, &root.join("other/node"), &[]);
    assert_eq!(in_worktree, (head("other"), in_git(["worktrees/other/HEAD", "refs/heads/other"])));
    git(&clone, "pack-refs --all");
    assert_eq!(build(&script, &package, &[]), (head("clone"), in_git(["HEAD", "refs/heads"])));

    assert_eq!(build(&script, &clone.join("copy/node"), &[]).0, "unknown");
    assert_eq!(build(&script, &package, &[("PATH", "/nonexistent")]).0, "unknown");
    assert_eq!(build(&script, &package, &[("SOURCE_COMMIT", "0123456789")]), ("0123456".to_owned(), vec![]));
}
