//! Runs that start with files (FILE-INPUT).

use std::collections::BTreeSet;

use agentprocess::json::Value;
use futures_util::TryStreamExt as _;
use quorate_audit::record::{Content, verify};
use quorate_model::view;
use quorate_proto::bindings::{Bindings, Principal};
use quorate_proto::catalog::{CatalogCommand, ChangeId, SetBindings};
use quorate_statemachine::shard::keys::Key;

use super::retention::{cancel, clean, days, on_node, rows, upload};
use super::server::{TestGroups, TestServer, at, caller, text, wait};
use crate::jobs::retention::Rules;

const PROCESS: &str = "---\nname: scan\ndescription: d\ninputs:\n  pdf: string\n  copy: { type: string, optional: true }\n  \
    note: { type: string, optional: true }\nsteps:\n  - { id: a, agent: Work. }\n  - { id: done, finish: done }\n---\n";

fn bind<G: TestGroups>(server: &TestServer<G>, change: impl FnOnce(&mut Bindings)) {
    let mut set = SetBindings { org: "demo".to_owned(), process: "scan".to_owned(), ..SetBindings::default() };
    set.bindings.rules.files = ["pdf", "copy"].map(str::to_owned).into();
    change(&mut set.bindings);
    server.catalog(CatalogCommand::SetBindings(Box::new(set)));
    wait(server.api.spread_rules("demo", "scan")).unwrap();
}

fn bound() -> TestServer {
    let server = TestServer::new();
    server.publish(PROCESS);
    bind(&server, |_| {});
    server
}

fn arguments(request: &str, inputs: &[(&str, &str)]) -> String {
    let inputs: Vec<_> = inputs.iter().map(|(name, value)| format!(r#""{name}":"{value}""#)).collect();
    format!(r#"{{"process":"scan","requestId":"{request}","inputs":{{{}}}}}"#, inputs.join(","))
}

fn start<G: TestGroups>(server: &TestServer<G>, request: &str, inputs: &[(&str, &str)]) -> String {
    text(&server.ok("a1", "start_run", &arguments(request, inputs)), "run.id")
}

fn claim(server: &TestServer, run: &str) -> Value {
    server.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"a","requestId":"{run}:c"}}"#))
}

fn stored_files(server: &TestServer) -> BTreeSet<String> {
    let id = |(key, _): (Key, Vec<u8>)| if let Key::File { file } = key { Some(file.to_string()) } else { None };
    rows(server).into_iter().filter_map(id).collect()
}

pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    server.publish(PROCESS);
    bind(server, |_| {});
    server.refused("a1", "start_run", &arguments("with-file", &[("pdf", "none")]));
    start(server, "with-file", &[("pdf", &upload(server, 77))]);
}

#[test]
fn a_claim_has_the_files_of_the_start_although_the_bindings_have_changed() {
    let server = bound();
    let [file, other] = [0, 1].map(|n| upload(&server, n));
    let run = start(&server, "s", &[("pdf", &file), ("copy", &file), ("note", &other)]);
    bind(&server, |bindings| bindings.rules.files.clear());
    let claimed = claim(&server, &run);
    let files = at(&claimed, "extensions.inputFiles").unwrap();
    assert_eq!([text(files, "pdf.id"), text(files, "copy.id")], [file.as_str(); 2]);
    assert!(at(files, "note").is_none() && text(files, "pdf.sha256").starts_with("2cf24dba"), "{files}");
    assert!(wait(server.api.file(&file, text(files, "pdf.url").split_once('?').unwrap().1)).is_ok());

    let later = start(&server, "later", &[("pdf", &file)]);
    assert!(at(&claim(&server, &later), "extensions").is_none());
}

#[test]
fn unknown_and_foreign_files_are_refused_together_with_other_issues() {
    let server = bound();
    let foreign = r#"{"fileName":"r","contentType":"text/plain","contentBase64":"aGVsbG8=","requestId":"u"}"#;
    let foreign = text(&server.ok("b1", "upload", foreign), "id");
    for pdf in [foreign.as_str(), "invoice.pdf", "f_zzz00000000000000000", ""] {
        let (code, issues) = server.refused("a1", "start_run", &arguments("s", &[("pdf", pdf), ("unknown", "")]));
        assert!(
            code == "invalid" && issues.len() == 2 && issues[1].starts_with("inputs.pdf: no such file"),
            "{issues:?}"
        );
    }
    start(&server, "s", &[("pdf", &upload(&server, 0))]);
}

#[test]
fn only_the_readers_of_a_restricted_run_can_start_another_with_its_file() {
    let server = bound();
    bind(&server, |bindings| bindings.rules.access.readers = Some([Principal::Group("g_finance".to_owned())].into()));
    let file = upload(&server, 0);
    start(&server, "s", &[("pdf", &file)]);
    let again = arguments("again", &[("pdf", &file)]);
    assert!(server.refused("mira", "start_run", &again).1[0].starts_with("inputs.pdf: no such file"));
    let run = view::read(&server.ok("fin", "start_run", &again)).unwrap();
    assert_eq!(wait(server.api.input_files(&caller("fin"), &run)).unwrap()["pdf"].id, file);
    assert!(wait(server.api.input_files(&caller("mira"), &run)).is_err());
}

#[test]
fn the_signed_record_has_the_file() {
    let server = bound();
    let run = start(&server, "s", &[("pdf", &upload(&server, 0))]).parse().unwrap();
    let lines: Vec<_> = wait(async { server.api.run_record("demo", run).await?.try_collect().await }).unwrap();
    let record = String::from_utf8(lines.concat()).unwrap();
    assert!(matches!(verify(record.as_bytes(), None).unwrap().content, Content::Run { files: 1, .. }));
    assert!(record.contains(r#""base64":"aGVsbG8=""#) && !record.contains("sig="), "{record}");
}

#[test]
fn a_file_is_kept_until_its_last_run_is_erased() {
    let server = bound();
    let [file, _unused] = [0, 1].map(|n| upload(&server, n));
    let runs = ["first", "second"].map(|request| start(&server, request, &[("pdf", &file)]));
    let retention = on_node(&server, 1, Rules { unused_uploads: Some(days(1)), ..Rules::default() });
    server.clock.advance(days(2));
    for (number, run) in (0u8..).zip(runs) {
        clean(&server, &retention);
        assert_eq!(stored_files(&server), [file.clone()].into());
        let run = run.parse().unwrap();
        cancel(&server, number.into(), run);
        let change = ChangeId { request: [number; 16], body: [1; 16] };
        wait(server.api.erase_run(&caller("olga"), change, run, "Asked for.".to_owned())).unwrap();
    }
    clean(&server, &retention);
    for (key, _) in rows(&server) {
        assert!(!matches!(key, Key::AttachedFile { .. } | Key::FileUse { .. } | Key::File { .. }), "{key:?}");
    }
}
