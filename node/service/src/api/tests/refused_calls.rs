//! A run with a refused call is flagged, found and counted, and its owners are told.

use quorate_model::admin::{FigureRunsQuery, FiguresQuery, RunQuery};
use quorate_proto::{GroupId, RunId};
use quorate_raft::groups::Groups as _;
use quorate_statemachine::shard::keys::{Facet, Key};
use quorate_statemachine::shard::people::refused_calls::REFUSED_CALL;
use quorate_statemachine::shard::read;

use super::actions::{amount, rule, start, start_in_mode};
use super::retention::{clean, keep_for, on_node, rows};
use super::server::{TestServer, caller, wait};
use super::tool_calls::{Refund, assert_refused};
use crate::api::runs::counting::count;
use crate::jobs::notices::tests::letter_to;

const LIMIT: &str = "require: { /amount: { at_most: 100 } }";

fn shard(run: &str) -> GroupId {
    GroupId::Shard(run.parse::<RunId>().unwrap().0.shard)
}

fn refuse_twice(refund: &Refund<'_, quorate_raft::memory::MemoryGroups>) {
    let claim = refund.claim("assess");
    for value in [4800, 4900] {
        assert_refused(&refund.propose_with(&claim, &amount(value), r#""try":1"#), "at most 100");
    }
}

/// The groups of each notice about a refused call.
fn told(server: &TestServer, run: &str) -> Vec<Vec<String>> {
    let notices = read::notices(&wait(server.groups.state(shard(run))).unwrap(), 0, 100).unwrap();
    notices.into_iter().filter(|(_, notice)| notice.kind == REFUSED_CALL).map(|(_, notice)| notice.groups).collect()
}

fn found(server: &TestServer, who: &str) -> usize {
    let query = RunQuery { refused_call: true, ..RunQuery::default() };
    let runs = wait(server.api.search_runs(&caller(who), &query, 10)).unwrap().items;
    assert!(runs.iter().all(|run| run.refused_call), "{runs:?}");
    assert_eq!(wait(server.api.count_found_runs(&caller(who), &query)).unwrap().runs, runs.len());
    runs.len()
}

fn figure(server: &TestServer) -> u64 {
    wait(server.api.figures(&caller("olga"), "refund", &FiguresQuery::default())).unwrap().runs_with_refused_call
}

#[test]
fn a_run_is_flagged_counted_and_reported_once_and_its_flag_is_erased_with_it() {
    let server = TestServer::new();
    let refund = start(&server, LIMIT);
    refund.bind(&format!("{}access: {{ owners: [group:g_owners] }}", rule(LIMIT)));
    server.ok("mira", "start_run", r#"{"process":"refund","inputs":{"order":"B","total":1},"requestId":"other"}"#);
    let count_all = || {
        let state = || wait(server.groups.state(shard(&refund.run))).unwrap();
        while wait(count(&*server.groups, &<_>::default(), shard(&refund.run), &state())).unwrap() {}
    };
    count_all();
    assert_eq!((found(&server, "olga"), figure(&server)), (0, 0));

    refuse_twice(&refund);
    assert_eq!((found(&server, "olga"), figure(&server)), (1, 1));
    assert_eq!(told(&server, &refund.run), [["g_owners"]]);
    let letter = letter_to(&server, &refund.run, "kim@example.com").unwrap();
    assert!(letter.subject.starts_with("A tool call was refused:") && !letter.text.contains("4800"), "{}", letter.text);
    let behind = FigureRunsQuery { figure: "refused_call".to_owned(), ..FigureRunsQuery::default() };
    assert_eq!(wait(server.api.figure_runs(&caller("olga"), "refund", &behind)).unwrap().0.items.len(), 1);

    count_all();
    refund.write(&caller("olga"), "cancel", &format!(r#""runId":"{}","reason":"r""#, refund.run));
    count_all();
    server.advance(2 * 24 * 60);
    clean(&server, &on_node(&server, 1, keep_for(1)));
    let is_flag = |(key, _): &(Key, _)| matches!(key, Key::RunList { facet: Facet::RefusedCall, .. });
    assert!(!rows(&server).iter().any(is_flag));
    assert_eq!((found(&server, "olga"), figure(&server)), (0, 1));
}

#[test]
fn a_test_run_is_flagged_and_nobody_is_told() {
    let server = TestServer::new();
    let refund = start_in_mode(&server, LIMIT, "test");
    refuse_twice(&refund);
    assert_eq!((found(&server, "olga"), figure(&server), told(&server, &refund.run).len()), (1, 0, 0));
}

#[test]
fn only_readers_find_a_restricted_run() {
    let server = TestServer::new();
    let refund = start(&server, LIMIT);
    refuse_twice(&refund);
    refund
        .bind(&format!("{}access: {{ readers: [], agents: {{ assess: [agent:a1], pay: [agent:a1] }} }}", rule(LIMIT)));
    assert_eq!([found(&server, "olga"), found(&server, "fin")], [1, 0]);
    let text = letter_to(&server, &refund.run, "list@example.com").unwrap().text;
    assert!(text.contains("refusedCall=true") && !text.contains(&refund.run), "{text}");
}
