//! `quorate workflow check`. The rules have their tests in `process/cel/`.

use crate::binary::{Folder, run};

#[test]
fn a_workflow_is_checked_without_a_server() {
    let folder = Folder::new();
    let check = |text: &str| run(&["workflow", "check", folder.file("w.yaml", text).to_str().unwrap()]);
    let valid = "name: w\nsteps:\n  go: { kind: once }\n  end: { kind: finish, depends_on: [go], when: a > 1 }\n";
    assert_eq!(check(valid), (0, "The workflow w is valid.\n".to_owned(), String::new()));
    let (status, _, err) = check(&valid.replace("> 1", ">").replace("name: w", "name: 2w"));
    assert_eq!(status, 1);
    assert!(err.starts_with("line 1: name: ") && err.contains("\nline 4: steps.end.when: CEL: "), "{err}");
}
