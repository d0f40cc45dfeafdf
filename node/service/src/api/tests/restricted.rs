//! Restricted runs in several shards (ACCESS).

use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_model::admin::{FiguresQuery, RunQuery};
use quorate_proto::bindings::{Bindings, Principal};
use quorate_proto::catalog::{CatalogCommand, SetBindings};
use quorate_proto::{Code, RunId};
use quorate_statemachine::rights::{Allowed, Denied};
use quorate_statemachine::shard::topics::Topic;

use super::fleets::with_paused_time;
use super::retention::{start_and_submit, upload};
use super::server::{SUPPLIER, TestGroups, TestServer, caller, page, simple, text, wait};

const NAME: &str = "supplier-onboarding";

/// Only `a1` works on it.
pub(super) fn restrict<G: TestGroups>(server: &TestServer<G>, process: &str, is_restricted: bool) {
    let mut bindings = Bindings::default();
    bindings.rules.access.readers = is_restricted.then(|| [Principal::Identity("hugo".to_owned())].into());
    bindings.rules.access.agents.insert("*".to_owned(), [Principal::Agent("a1".to_owned())].into());
    let set = SetBindings { org: "demo".to_owned(), process: process.to_owned(), bindings, ..SetBindings::default() };
    server.catalog(CatalogCommand::SetBindings(Box::new(set)));
    wait(server.api.spread_rules("demo", process)).unwrap();
}

/// Runs of mira that each cite a file, and wait for fin.
fn with_runs() -> (TestServer, Vec<(RunId, String)>) {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    restrict(&server, NAME, true);
    let runs = (0..4).map(|n| (start_and_submit(&server, n, &upload(&server, n)), upload(&server, n))).collect();
    (server, runs)
}

#[test]
fn only_readers_find_restricted_runs() {
    let (server, runs) = with_runs();
    let (api, run) = (&server.api, runs[0].0);
    for (who, count) in [("mira", 4), ("fin", 4), ("hugo", 4), ("eve", 0)] {
        let reader = caller(who);
        assert_eq!(page(&server.ok(who, "list_runs", "{}")), (count, None), "{who}");
        assert_eq!(wait(api.search_runs(&reader, &RunQuery::default(), 9)).unwrap().items.len(), count);
        assert_eq!(wait(api.count_found_runs(&reader, &RunQuery::default())).unwrap().runs, count);
        for scheme in ["run", "journal", "context"] {
            let answer = wait(api.read_resource(&reader, &format!("{scheme}://{run}"))).unwrap();
            assert_eq!(answer.error_code, (count == 0).then_some(Code::NotFound), "{who} {scheme}");
        }
        let subscription = wait(api.subscribe(&reader, [format!("run://{run}")].into())).unwrap();
        assert_eq!(subscription.uris().is_empty(), count == 0);
        let figures = wait(api.figures(&reader, NAME, &FiguresQuery::default()));
        assert_eq!(figures.err().map(|refusal| refusal.code), (who != "hugo").then_some(Code::Forbidden));
    }
    let member = Allowed::Participant(Principal::Group("g_finance".to_owned()));
    assert_eq!(member.to_string(), "The group g_finance has or had work in this run.");
    let rights = ["fin", "eve", "b1"].map(|who| wait(api.read_right(&caller(who), run)).unwrap());
    assert_eq!(rights, [Some(Ok(member)), Some(Err(Denied::NotReader)), None]);
}

#[test]
fn only_readers_cite_the_files_of_restricted_runs() {
    let (server, runs) = with_runs();
    server.publish(&simple("p").replace("next: done", "evidence: [file]\n    next: done"));
    let own = text(&server.ok("eve", "start_run", r#"{"process":"p","inputs":{},"requestId":"own"}"#), "run.id");
    let claim = server.ok("a2", "claim", &format!(r#"{{"runId":"{own}","stepId":"a","requestId":"claim"}}"#));
    let token = text(&claim, "token");
    let submit = |file: &str| {
        let evidence = format!(r#"[{{"kind":"file","ref":"{file}"}}]"#);
        format!(r#"{{"token":"{token}","output":{{}},"summary":"s","evidence":{evidence},"requestId":"submit"}}"#)
    };
    let unknown = server.call("a2", "submit", &submit("FILE")).to_string();
    assert!(unknown.contains("not_accepted"), "{unknown}");
    for (_, file) in &runs {
        // A report would attach the file to the agent's own run.
        let report = format!(r#"{{"token":"{token}","files":["{file}"],"requestId":"{file}"}}"#);
        assert_eq!(wait(server.api.call(&caller("a2"), "quorate_report", report)).unwrap().code(), "ok");
        assert_eq!(server.call("a2", "submit", &submit(file)).to_string().replace(file, "FILE"), unknown);
        assert!(wait(server.api.hidden_files(&caller("fin"), &[file.parse().unwrap()])).unwrap().is_empty());
    }
    server.ok("a2", "submit", &submit(&upload(&server, 9)));
}

#[test]
fn a_wave_reaches_the_agent_of_a_restricted_step() {
    let server = TestServer::new();
    server.publish(&simple("p"));
    restrict(&server, "p", true);
    server.ok("mira", "start_run", r#"{"process":"p","inputs":{},"requestId":"start"}"#);
    with_paused_time(async {
        let subscribe =
            async |who: &str, uri: &str| server.api.subscribe(&caller(who), [uri.to_owned()].into()).await.unwrap();
        assert!(subscribe("a2", "work://ready/p").await.uris().is_empty());
        let _first = subscribe("a2", "work://ready").await;
        let named = subscribe("a1", "work://ready").await;
        server.api.subscriptions.notify(Some(&Topic::work(&caller("a1"))));
        tokio::time::timeout(Duration::from_secs(1), server.widen_waves()).await.unwrap_err();
        assert!(named.changed().now_or_never().is_some());
    });
}
