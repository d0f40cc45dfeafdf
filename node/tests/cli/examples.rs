//! `quorate examples`. `tests/system/packages/test-install` runs the scripts that it writes.

use std::os::unix::fs::PermissionsExt;

use crate::binary::{Folder, run};

#[test]
fn examples_are_written_and_existing_files_are_kept() {
    let folder = Folder::new();
    let own = folder.file("call", "my own file");
    for _ in 0..2 {
        let (status, out, err) = run(&["examples", folder.0.to_str().unwrap()]);
        assert_eq!(status, 0, "{err}");
        let kept: Vec<_> = out.lines().filter(|line| line.starts_with("Kept")).collect();
        assert_eq!(kept, [format!("Kept {}, which differs from the example.", own.display())]);
    }
    assert_eq!(std::fs::read_to_string(&own).unwrap(), "my own file");
    let is_executable = |name| folder.0.join(name).metadata().unwrap().permissions().mode() & 0o100 != 0;
    assert!(is_executable("walk") && !is_executable("bindings.json"));
    let process = std::fs::read_to_string(folder.0.join("supplier-onboarding/PROCESS.md")).unwrap();
    assert_eq!(process, include_str!("../../../examples/supplier-onboarding/PROCESS.md"));

    let (status, _, err) = run(&["examples", own.to_str().unwrap()]);
    assert_eq!(status, 1);
    assert!(err.contains(&format!("cannot write {}", own.display())), "{err}");
}
