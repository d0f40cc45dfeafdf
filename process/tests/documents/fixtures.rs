//! Checks that the fixtures of the specification and the examples of this repository are valid.
#![expect(clippy::disallowed_methods, reason = "tests read files")]

use std::path::Path;

use agentprocess::Document;

use crate::reference_data;

#[test]
fn specification_fixtures_are_valid() {
    // D/V-34
    let Some(folder) = reference_data::find_or_skip("upstream/conformance/fixtures") else { return };
    let entries = std::fs::read_dir(folder).unwrap();
    let mut count = 0;
    for entry in entries {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        let document = Document::read_in_folder(Some(&name), &std::fs::read(path.join("PROCESS.md")).unwrap());
        let document = document.unwrap_or_else(|issues| panic!("{name}: {issues:?}"));
        assert!(document.body.starts_with('\n'), "{name}");
        let profiles: &[&str] = match name.as_str() {
            "major-incident" => &["parallel-1"],
            "vendor-check" => &["check-1"],
            _ => &[],
        };
        assert_eq!(document.process.required_profiles(), profiles, "{name}");
        count += 1;
    }
    assert_eq!(count, 12);
}

#[test]
fn repository_examples_are_valid() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples");
    let mut count = 0;
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let Ok(file) = std::fs::read(path.join("PROCESS.md")) else { continue };
        let folder = path.file_name().unwrap().to_str();
        Document::read_with_workflows(folder, &file, |_| Ok(()))
            .unwrap_or_else(|issues| panic!("{}: {issues:?}", path.display()));
        count += 1;
    }
    assert!(count >= 6);
}
