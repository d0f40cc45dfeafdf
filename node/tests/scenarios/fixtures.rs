//! Publishes the fixtures of the specification, and runs each to its end. Skipped without the reference data.

use std::path::{Path, PathBuf};
use std::process::Command;

use agentprocess::Document;
use quorate_testing::reference_data;

use crate::json::text;
use crate::player::{Player, RouteChoice};
use crate::server::TestServer;

/// Name, path and text of each fixture. Empty if the specification is missing.
fn fixtures() -> Vec<(String, PathBuf, String)> {
    let Some(folder) = reference_data::find_or_skip("upstream/conformance/fixtures") else { return Vec::new() };
    let entries = std::fs::read_dir(folder).unwrap();
    let mut all: Vec<_> = entries
        .map(|entry| {
            let entry = entry.unwrap();
            let path = entry.path().join("PROCESS.md");
            let source = std::fs::read_to_string(&path).unwrap();
            (entry.file_name().to_string_lossy().into_owned(), path, source)
        })
        .collect();
    all.sort();
    assert_eq!(all.len(), 12, "number of fixtures");
    all
}

/// The answers that pass the check of vendor-check.
const PASS: &str = "0.95, states 0.9, 2 0.9";

/// D/V-34: all fixtures can be published and run to their end.
pub fn run_all(server: &dyn TestServer) {
    server.evaluator().set_script(&[PASS.to_owned()]);
    for (name, _, source) in fixtures() {
        let published = server.publish("A", &source, &|_| "g_rev".to_owned());
        let published = published.unwrap_or_else(|issues| panic!("{name}: {issues:?}"));
        let document = Document::read(source.as_bytes()).unwrap_or_else(|issues| panic!("{name}: {issues:?}"));
        assert_eq!(published, crate::server::Published { version: 1, hash: document.hash.clone() }, "{name}");
        for route_choice in [RouteChoice::First, RouteChoice::Last] {
            let mut player = Player { server, route_choice, writes: 0, name: name.clone(), escalations: "returned" };
            let view = player.run_to_end(&document.process).unwrap_or_else(|e| panic!("{name}, {route_choice:?}: {e}"));
            assert_eq!(text(&view, "run.state"), "ended", "{name}: {view}");
            assert_eq!(text(&view, "run.ended.by"), "server", "{name}: {view}");
        }
    }
}

/// Takes every path through the check of vendor-check: a fail, unsure work that is returned, completed or failed, and a pass.
pub fn check_vendors(server: &dyn TestServer) {
    let Some((name, _, source)) = fixtures().into_iter().find(|(name, ..)| name == "vendor-check") else { return };
    server.publish("A", &source, &|_| "g_rev".to_owned()).unwrap();
    let process = Document::read(source.as_bytes()).unwrap().process;
    for route_choice in [RouteChoice::First, RouteChoice::Last] {
        for (script, decision, outcome) in [
            (["0.1, states 0.9, 2 0.9", PASS], "completed", None),
            (["0.95, unclear 0.9, 2 0.9", PASS], "returned", None),
            (["0.95, states 0.9, 2 0.5", PASS], "completed", None),
            (["0.6, hedges 0.9, 0 0.9", PASS], "failed", Some("failed")),
        ] {
            server.evaluator().set_script(&script.map(str::to_owned));
            let name = format!("{name} {} {decision}", script[0]);
            let mut player = Player { server, route_choice, writes: 0, name: name.clone(), escalations: decision };
            let view = player.run_to_end(&process).unwrap_or_else(|e| panic!("{name}, {route_choice:?}: {e}"));
            let route = if matches!(route_choice, RouteChoice::First) { "onboarded" } else { "declined" };
            assert_eq!(text(&view, "run.outcome"), outcome.unwrap_or(route), "{name}: {view}");
        }
    }
}

/// `tests/scenarios/content_hash/content_hash.py` computes the hashes with other libraries.
#[test]
fn python_computes_the_same_content_hashes() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let Some(python) = python() else { return };
    let own = [root.join("examples"), root.join("tests/scenarios/processes")];
    let mut files: Vec<_> = own.iter().flat_map(|folder| find_documents(folder)).collect();
    files.extend(fixtures().into_iter().map(|(_, path, _)| path));
    assert!(files.len() >= 7, "{files:?}");
    let out = Command::new(python)
        .arg(root.join("tests/scenarios/content_hash/content_hash.py"))
        .args(&files)
        .output()
        .unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let lines = String::from_utf8(out.stdout).unwrap();
    assert_eq!(lines.lines().count(), files.len());
    for (line, file) in lines.lines().zip(&files) {
        let (document, _) = quorate_workflow::read_process(None, &std::fs::read(file).unwrap()).unwrap();
        assert_eq!(line.split_whitespace().next(), Some(document.hash.as_str()), "{}", file.display());
    }
}

/// All process documents in a folder.
fn find_documents(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(find_documents(&path));
        } else if std::fs::read_to_string(&path).is_ok_and(|text| text.starts_with("---\nname:")) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// The Python that `scripts/setup --tests` installs with a YAML parser. The test is skipped without it, but fails in CI.
fn python() -> Option<PathBuf> {
    let set = |name: &str| std::env::var_os(name).map(PathBuf::from);
    let cache = set("QUORATE_CACHE")
        .or_else(|| Some(set("XDG_CACHE_HOME").or_else(|| Some(set("HOME")?.join(".cache")))?.join("quorate")));
    let python = cache.unwrap_or_default().join("content-hash/bin/python");
    let ready = Command::new(&python).args(["-c", "import ruamel.yaml"]).output().is_ok_and(|out| out.status.success());
    let problem = format!("{} does not exist or has no ruamel.yaml; run scripts/setup --tests", python.display());
    assert!(ready || std::env::var_os("CI").is_none(), "{problem}");
    if !ready {
        eprintln!("skipped: {problem}");
    }
    ready.then_some(python)
}
