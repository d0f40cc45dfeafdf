//! The frozen files never change, and the frozen settings are valid.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use agentprocess::hex;
use sha2::{Digest as _, Sha256};

use crate::RELEASES;
use crate::sample::{paths_in, released, unpack};
use crate::support::binary::{Folder, quorate, status_and_text};

fn files_below(folder: &Path) -> Vec<PathBuf> {
    paths_in(folder).into_iter().flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

/// Compares all files below a folder with all `SHA256SUMS` below it.
fn differences(folder: &Path) -> Vec<String> {
    let (lists, files): (Vec<_>, Vec<_>) = files_below(folder).into_iter().partition(|f| f.ends_with("SHA256SUMS"));
    let mut sums = BTreeMap::new();
    for list in lists {
        for line in std::fs::read_to_string(&list).unwrap().lines() {
            let (sum, name) = line.split_once("  ").unwrap();
            sums.insert(list.with_file_name(name), sum.to_owned());
        }
    }
    let mut found = Vec::new();
    for file in files {
        match sums.remove(&file) {
            None => found.push((file, "is in no SHA256SUMS")),
            Some(sum) if sum != hex(&Sha256::digest(std::fs::read(&file).unwrap())) => {
                found.push((file, "has changed"));
            }
            Some(_) => {}
        }
    }
    found.extend(sums.into_keys().map(|file| (file, "is missing")));
    found.iter().map(|(file, what)| format!("{} {what}", file.strip_prefix(folder).unwrap().display())).collect()
}

#[test]
fn frozen_files_match_their_checksums() {
    for release in RELEASES {
        let found = differences(&released().join(release));
        assert!(found.is_empty(), "tests/released/{release} never changes; restore it from git: {found:?}");
    }
}

#[test]
fn changed_missing_and_unlisted_files_are_found() {
    let (folder, sum) = (Folder::new(), hex(&Sha256::digest("frozen")));
    folder.file("a/SHA256SUMS", &format!("{sum}  b/same\n{sum}  changed\n{sum}  gone\n"));
    for (name, content) in [("a/b/same", "frozen"), ("a/changed", "other"), ("new", "frozen")] {
        folder.file(name, content);
    }
    assert_eq!(differences(&folder.0), ["a/changed has changed", "new is in no SHA256SUMS", "a/gone is missing"]);
}

#[test]
fn each_release_is_tested() {
    for folder in paths_in(&released()).iter().filter(|path| path.is_dir()) {
        let is_tested = RELEASES.iter().any(|release| folder.ends_with(release));
        assert!(is_tested, "add {} to `releases!` in node/tests/released/main.rs", folder.display());
    }
}

#[test]
fn frozen_settings_are_accepted() {
    for release in RELEASES {
        let folder = unpack(release, "settings");
        let secret = std::fs::read_to_string(folder.0.join("secret")).unwrap();
        let mut files = paths_in(&folder.0);
        files.retain(|file| file.extension().is_some_and(|extension| extension == "yaml"));
        assert!(!files.is_empty());
        for file in files {
            let mut check = quorate(&["config", "check", "--config", file.to_str().unwrap()]);
            // The upgrade page names these two lines.
            let text = std::fs::read_to_string(&file).unwrap();
            match text.lines().find(|line| line.starts_with("backup:")) {
                None => _ = check.env("QUORATE_BACKUP", "none"),
                Some(line) if !line.contains("key_env") => _ = check.env("QUORATE_BACKUP__KEY_ENV", "none"),
                Some(_) => {}
            }
            let output = check.current_dir(&folder.0).env("SECRET", &secret).output().unwrap();
            let (status, _, error) = status_and_text(&output);
            assert_eq!(status, 0, "{} of {release}: {error}", file.display());
        }
    }
}
