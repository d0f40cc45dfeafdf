//! `quorate audit verify` and `quorate audit reconcile`, with logs that the tests sign and with that of the sample month.

mod bank_formats;
mod camt;
mod generated;
mod pages;
mod periods;
mod reading;
mod reconcile;
pub mod sample;
mod settle;
mod terms;
mod verify;

use agentprocess::json::{self, Object};
use quorate_audit::record::{AuditKey, Chain};
use serde_json::{Value, json};

use super::binary::{Folder, run};

/// The fields of a line that signs the log of March.
fn march() -> Value {
    json!({ "at": "2027-04-10T00:00:00Z", "since": "2027-03-01T00:00:00Z", "until": "2027-04-01T00:00:00Z" })
}

fn object(value: &Value) -> Object {
    json::parse(value.to_string().as_bytes(), 20).unwrap().as_object().unwrap().clone()
}

fn signed(entries: impl IntoIterator<Item = Value>, signature: &Value) -> String {
    let mut chain = Chain::default();
    let mut file: Vec<u8> = entries.into_iter().flat_map(|entry| chain.line("entry", object(&entry))).collect();
    file.extend(chain.sign(&AuditKey::new(&[7; 32]), object(signature)));
    String::from_utf8(file).unwrap()
}

/// The start of the only call of the run `r_NUMBER`, on a day of March. Mira has requested it, and Fin has approved it.
fn begun(number: u32, day: u32, arguments: &Value) -> Value {
    json!({
        "at": format!("2027-03-{day:02}T10:00:00Z"), "by": "agent-1", "what": "call_begun", "run": format!("r_{number}"),
        "process": "payout", "step": "pay", "call": 1, "tool": "bank/transfer", "key": format!("k{number:031x}-1"),
        "arguments": arguments, "action": 1, "requester": "mira", "approvedBy": ["fin"], "samePerson": false,
    })
}

fn with(mut entry: Value, fields: &Value) -> Value {
    entry.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    entry
}

/// A later entry about the call of `begun`.
fn after(begun: &Value, fields: &Value) -> Value {
    let shared = ["at", "by", "run", "process", "step", "call", "tool", "key"];
    with(Value::Object(shared.into_iter().map(|name| (name.to_owned(), begun[name].clone())).collect()), fields)
}

fn ended(begun: Value, outcome: &str, result: &str) -> Vec<Value> {
    let end = after(&begun, &json!({ "what": "call_ended", "outcome": outcome, "result": result }));
    vec![begun, end]
}

/// What an erasure leaves of an entry, in a process that is not protected.
fn erased(mut entry: Value) -> Value {
    entry.as_object_mut().unwrap().retain(|name, _| !["arguments", "result", "reason"].contains(&name.as_str()));
    if let Some(approvers) = entry.get_mut("approvedBy") {
        approvers.as_array_mut().unwrap().fill("erased".into());
        entry["requester"] = "erased".into();
    }
    with(entry, &json!({ "by": "erased", "erased": true, "anonymous": true }))
}

/// Runs `quorate audit COMMAND` with these files, and then the options.
fn audit(command: &str, files: &[&[u8]], options: &[&str]) -> (i32, String, String) {
    let folder = Folder::new();
    let paths: Vec<_> = (0..files.len()).map(|number| folder.file(&format!("file-{number}"), "")).collect();
    for (path, bytes) in paths.iter().zip(files) {
        std::fs::write(path, bytes).unwrap();
    }
    let paths: Vec<_> = paths.iter().map(|path| path.to_str().unwrap()).collect();
    run(&[&["audit", command], &paths[..], options].concat())
}

/// The last line of a command that passes.
#[track_caller]
fn not_checked(command: &str, files: &[&[u8]], options: &[&str]) -> String {
    let (status, out, err) = audit(command, files, options);
    let last = out.lines().last().unwrap_or_default();
    assert!(status == 0 && last.starts_with("Not checked: "), "{out}{err}");
    last.to_owned()
}

/// The JSON of `reconcile`. The first file is the log.
#[track_caller]
fn report(files: &[&[u8]], options: &[&str]) -> Value {
    let (status, out, err) = audit("reconcile", files, &[options, &["--json"]].concat());
    let report: Value = serde_json::from_str(&out).unwrap_or_else(|_| panic!("{err}"));
    assert_eq!(status, i32::from(report["differences"] != 0), "{err}");
    report
}

#[track_caller]
fn findings(log: &str, statement: &[u8], options: &[&str]) -> Vec<String> {
    findings_in(&report(&[log.as_bytes(), statement], options))
}

/// Each finding as its kind, its line and its run, such as `differs 3 r_1`.
fn findings_in(report: &Value) -> Vec<String> {
    let describe = |found: &Value| {
        let line = found["line"].as_u64().map_or_else(|| "-".to_owned(), |line| line.to_string());
        format!("{} {line} {}", found["kind"].as_str().unwrap(), found["call"]["run"].as_str().unwrap_or("-"))
    };
    report["findings"].as_array().unwrap().iter().map(describe).collect()
}

#[track_caller]
fn assert_refused(log: &str, statement: &[u8], options: &[&str], expected: &str) {
    let (status, out, err) = audit("reconcile", &[log.as_bytes(), statement], options);
    assert!(status == 1 && out.is_empty() && err.contains(expected), "{expected} is not in {err}{out}");
}
