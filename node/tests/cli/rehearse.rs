//! `quorate process try`. The rules have their tests in `node/service`.

use serde_json::Value;

use crate::FILE;
use crate::binary::{Folder, run};

#[test]
fn a_process_is_rehearsed_without_a_server() {
    let folder = Folder::new();
    let file = folder.file("p/PROCESS.md", FILE);
    let play = |moves: &str, more: &[&str]| {
        let moves = folder.file("moves.json", moves);
        run(&[&["process", "try", file.to_str().unwrap(), "--moves", moves.to_str().unwrap()], more].concat())
    };
    let all = r#"[{"do": "start"}, {"do": "submit", "summary": "Done."}, {"do": "approve"}]"#;
    let (status, out, err) = play(all, &["--expect", "ok"]);
    assert!(status == 0 && out.ends_with("Lead approved B. The run ended as ok.\n"), "{out}{err}");
    let (status, _, err) = play(all, &["--expect", "rejected"]);
    assert!(status == 1 && err.contains("the run ended as ok; expected rejected"), "{err}");

    let (status, out, _) = play(r#"[{"do": "start"}, {"do": "submit"}]"#, &["--json"]);
    let report: Value = serde_json::from_str(&out).unwrap();
    assert_eq!((status, report["refused"]["issues"][0].as_str()), (1, Some("summary: missing")));
    assert_eq!(report["turns"][0]["step"], "a");

    let (status, _, err) = play(r#"[{"do": "start", "input": {}}]"#, &[]);
    assert!(status == 1 && err.contains("unknown field `input`") && err.contains("line 1"), "{err}");
}
