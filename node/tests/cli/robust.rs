//! No command panics on its data or its environment, prints control codes, or suggests a command that fails.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::process::{Command, Stdio};

use super::*;
use binary::{BINARY, status_and_text};

const PROCESS: &str = r#"---
name: odd
description: "Clears \e[2J and \x9b2J the screen."
inputs:
  rows: { type: list, items: object }
steps:
  - { id: a, approve: "Fine \e[2J?", person: "team's lead", next: z }
  - { id: z, finish: ok }
---
Rings BELL the bell.
"#;

/// Returns standard output and standard error together.
fn check(command: &mut Command, expected_status: i32) -> String {
    let (status, out, err) = status_and_text(&command.output().unwrap());
    let text = out + &err;
    assert_eq!(status, expected_status, "{command:?}: {text}");
    assert!(!text.contains(|c: char| c.is_control() && c != '\n'), "{command:?}: {text:?}");
    text
}

/// Runs the last command in a text, as a person would.
fn follow(text: &str) -> String {
    let (_, arguments) = text.rsplit_once(" quorate ").unwrap();
    let arguments = arguments.lines().next().unwrap().replace("GROUP", "g_finance");
    let yes =
        if arguments.starts_with("runs cancel") || arguments.starts_with("work reassign") { " --yes" } else { "" };
    let mut shell = Command::new("/bin/sh");
    check(shell.env_clear().stdin(Stdio::null()).args(["-c", &format!("\"$0\" {arguments}{yes}"), BINARY]), 0)
}

#[test]
fn odd_data_is_shown_and_suggested_commands_work() {
    let folder = Folder::new();
    let data = folder.0.join("my data");
    let _server = Server::dev(&data, &[]);
    let call = |arguments: &[&str], status| check(quorate(arguments).arg("--data").arg(&data), status);
    let source = PROCESS.replace("BELL", "\u{7}");
    let file = folder.file("odd/PROCESS.md", &source);
    let import = ["process", "import", file.to_str().unwrap()];
    assert!(follow(&call(&import, 0)).contains("Published version 1"));
    let printed = quorate(&["process", "show", "odd", "--source", "1", "--data"]).arg(&data).output().unwrap();
    assert_eq!(printed.stdout, source.as_bytes(), "a file stays as it is");
    std::fs::write(&file, source.replace("the bell", "\u{1b}[2J")).unwrap();
    assert!(call(&import, 0).contains(r"+Rings \u0007 \u001b[2J"));

    let long = "x".repeat(70_000);
    let rows = format!(r#"rows=[{{"a":"{long}","b":"\u009b2J"}},{{"a":"short","b":"c"}}]"#);
    let started = call(&["runs", "start", "odd", &rows], 0);
    let run = started.split(' ').find(|word| word.starts_with("r_")).unwrap();
    assert!(call(&["runs", "show", run], 0).contains(&long));
    let shown: Value = serde_json::from_str(&call(&["runs", "show", run, "--json"], 0)).unwrap();
    assert_eq!(shown["data"]["inputs"]["rows"][0]["b"], "\u{9b}2J");
    call(&["process", "list"], 0);
    call(&["runs", "list"], 0);
    call(&["work", "list", "--as", "fin@example.com"], 0);

    follow(&call(&["process", "bind", "odd", "--version", "1", "--role", "team's lead=new team"], 0));
    call(&["runs", "hold", run, "--reason", "r"], 0);
    let erase = ["runs", "erase", run, "--dry-run"];
    assert!(follow(&call(&erase, 1)).contains("no legal hold"));
    assert!(follow(&call(&erase, 1)).contains("cancelled"));
    call(&erase, 0);
}

#[test]
fn variables_that_are_not_utf8_cause_no_panic() {
    let (folder, bytes) = (Folder::new(), OsStr::from_bytes(b"caf\xe9"));
    let token = folder.file("token", "a");
    let explain = ["auth", "explain", "--token-file", token.to_str().unwrap()];
    for arguments in [&["config", "check"][..], &["serve"], &["doctor"], &explain] {
        let text = check(quorate(arguments).env("OTHER", bytes).env(bytes, "a"), 1);
        assert!(!text.contains("OTHER"), "{text}");
    }
    let text = check(quorate(&["config", "check"]).env("QUORATE_DATA_DIR", bytes), 1);
    assert!(text.contains("QUORATE_DATA_DIR: the value of this environment variable must be UTF-8"), "{text}");
}

#[test]
fn dev_is_ready_only_with_its_file_and_its_examples() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let data = data.to_str().unwrap();
    check(&mut quorate(&["ready", "--data", data]), 1);
    let port = first_of_two_free_ports();
    let _server = Server::start(&folder.0, &["dev", "--data", data, "--listen", &format!("127.0.0.1:{port}")]);
    let mut by_folder = quorate(&["ready", "--data", data, "--wait"]).stdout(Stdio::null()).spawn().unwrap();
    // Without a pause, so that it sees the first moment at which the server says that it is ready.
    let url = format!("http://127.0.0.1:{}", port + 1);
    let start = std::time::Instant::now();
    while run(&["ready", &url]).0 != 0 {
        assert!(start.elapsed() < Duration::from_mins(1), "the server does not become ready");
    }
    assert!(folder.0.join("data/dev.json").exists());
    assert!(check(&mut quorate(&["process", "list", "--data", data]), 0).contains("supplier-onboarding"));
    assert!(by_folder.wait().unwrap().success());
    check(&mut quorate(&["ready", &url, "--wait", &u64::MAX.to_string()]), 0);
}

/// `quorate dev` uses the next port, too.
pub(super) fn first_of_two_free_ports() -> u16 {
    let mut pairs = std::iter::repeat_with(|| quorate_load::ports::free_ports(2).unwrap());
    pairs.find(|ports| ports[1] == ports[0] + 1).unwrap()[0]
}
