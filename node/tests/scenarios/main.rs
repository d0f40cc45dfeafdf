//! Runs the files of `tests/scenarios/` in memory, over MCP, and on a cluster of three nodes.
//!
//! `UPDATE_GOLDENFILES=1 cargo test -p quorate --test scenarios in_memory` updates the expected output. Check each
//! changed line against the specification before you commit it.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::format_push_string,
    clippy::wildcard_enum_match_arm,
    clippy::single_match_else,
    reason = "tests, read more than run"
)]

mod args;
mod envelope;
mod evaluator;
mod fixtures;
mod hostile;
mod json;
mod language;
mod mcp;
mod memory;
mod names;
mod player;
mod races;
mod server;
mod show;
mod sketch;

use std::path::{Path, PathBuf};

use language::Script;
use server::{Settings, TestServer};

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/scenarios")
}

/// Reads the header of a file: `# settings: shards=1` and `# memory-only: <reason>`.
fn header(name: &str) -> (Settings, Option<String>) {
    let text = std::fs::read_to_string(folder().join(format!("{name}.txt"))).unwrap();
    let mut settings = Settings::default();
    let mut memory_only = None;
    for line in text.lines().take_while(|line| line.starts_with('#')) {
        if let Some(shards) = line.strip_prefix("# settings: shards=") {
            settings.shards = shards.parse().unwrap();
        }
        if let Some(reason) = line.strip_prefix("# memory-only: ") {
            memory_only = Some(reason.to_owned());
        }
    }
    (settings, memory_only)
}

fn run_file(server: &dyn TestServer, name: &str) {
    let mut script = Script::new(server);
    let path = folder().join(format!("{name}.txt"));
    goldenscript::run(&mut script, &path).unwrap_or_else(|e| panic!("tests/scenarios/{name}.txt: {e}"));
}

macro_rules! files {
    ($($test:ident: $name:literal,)*) => {
        const FILES: &[&str] = &[$($name),*];

        mod in_memory {
            use super::*;
            $(#[test]
            fn $test() {
                run_file(&memory::MemoryServer::new(header($name).0), $name);
            })*

            #[test]
            fn claims_race() {
                races::claims(&memory::MemoryServer::new(Settings::default()));
            }

            #[test]
            fn decisions_race() {
                races::decisions(&memory::MemoryServer::new(Settings::default()));
            }

            #[test]
            fn identical_calls_race() {
                races::identical_calls(&memory::MemoryServer::new(Settings::default()));
            }

            #[test]
            fn calls_with_the_same_request_id_race() {
                races::calls_with_the_same_request_id(&memory::MemoryServer::new(Settings { shards: 4 }));
            }

            #[test]
            fn hostile_documents_are_refused() {
                hostile::documents(&memory::MemoryServer::new(Settings::default()));
            }

            #[test]
            fn fixtures_run_to_an_end() {
                fixtures::run_all(&memory::MemoryServer::new(Settings::default()));
            }

            #[test]
            fn vendor_check_takes_every_path() {
                fixtures::check_vendors(&memory::MemoryServer::new(Settings::default()));
            }
        }

        mod over_mcp {
            use super::*;
            $(#[test]
            fn $test() {
                let (settings, memory_only) = header($name);
                match memory_only {
                    Some(reason) => eprintln!("skipped: tests/scenarios/{}.txt is for memory only: {reason}", $name),
                    None => run_file(&mcp::McpServer::new($name, settings), $name),
                }
            })*

            /// D/S-12 (AUTH-401).
            #[test]
            fn a_caller_without_a_token_gets_401() {
                let refused = mcp::McpServer::new("nobody", Settings::default()).post("nobody", "describe", "{}").unwrap();
                assert_eq!(refused.0, 401, "{refused:?}");
            }

            #[test]
            fn races() {
                let server = mcp::McpServer::new("races", Settings::default());
                races::claims(&server);
                races::decisions(&server);
                races::identical_calls(&server);
                races::calls_with_the_same_request_id(&server);
            }

            #[test]
            fn hostile_documents_are_refused() {
                hostile::documents(&mcp::McpServer::new("hostile", Settings::default()));
            }

            #[test]
            fn fixtures_run_to_an_end() {
                fixtures::run_all(&mcp::McpServer::new("fixtures", Settings::default()));
            }

            #[test]
            fn vendor_check_takes_every_path() {
                fixtures::check_vendors(&mcp::McpServer::new("vendor-check", Settings::default()));
            }
        }

        /// Each call goes to another node than the previous one.
        mod over_three_nodes {
            use super::*;
            $(#[test]
            fn $test() {
                let (settings, memory_only) = header($name);
                match memory_only {
                    Some(reason) => eprintln!("skipped: tests/scenarios/{}.txt is for memory only: {reason}", $name),
                    None => run_file(&mcp::McpServer::with_nodes(3, $name, settings), $name),
                }
            })*

            #[test]
            fn races() {
                let server = mcp::McpServer::with_nodes(3, "races", Settings::default());
                races::claims(&server);
                races::decisions(&server);
                races::identical_calls(&server);
                races::calls_with_the_same_request_id(&server);
            }

            #[test]
            fn fixtures_run_to_an_end() {
                fixtures::run_all(&mcp::McpServer::with_nodes(3, "fixtures", Settings::default()));
            }
        }
    };
}

files! {
    checks: "checks",
    claims: "claims",
    decisions: "decisions",
    documents: "documents",
    due: "due",
    ending: "ending",
    files_and_urls: "files",
    finding_work: "finding-work",
    handoff: "handoff",
    idempotency: "idempotency",
    leases: "leases",
    organizations: "organizations",
    parallel: "parallel",
    publishing: "publishing",
    rework: "rework",
    starting: "starting",
    submissions: "submissions",
    views: "views",
    waits_events: "waits-events",
}

#[test]
fn all_files_are_run() {
    let mut files: Vec<_> = std::fs::read_dir(folder())
        .unwrap()
        .filter_map(|f| f.unwrap().file_name().to_string_lossy().strip_suffix(".txt").map(str::to_owned))
        .filter(|name| name != "ids" && name != "later")
        .collect();
    files.sort();
    let mut listed: Vec<_> = FILES.iter().map(|f| (*f).to_owned()).collect();
    listed.sort();
    assert_eq!(files, listed);
}
