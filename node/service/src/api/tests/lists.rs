//! Lists over several shards, and their cursors.

use std::sync::Arc;

use quorate_proto::GroupId;
use quorate_raft::memory::MemoryGroups;

use super::server::{TestServer, at, page, simple, test_clock, text, wait};
use crate::jobs::timers::fire_due_timers;

fn start(server: &TestServer, process: &str, n: usize) {
    let call = format!(r#"{{"process":"{process}","inputs":{{"n":{n}}},"requestId":"{process}-{n}"}}"#);
    server.ok("a1", "start_run", &call);
    server.advance(1);
}

/// R/W-02 R/W-03 R/V-04
#[test]
fn pages_contain_each_row_once_and_in_order() {
    let server = TestServer::new();
    server.publish(&simple("p1"));
    (0..23).for_each(|n| start(&server, "p1", n));
    for (tool, filter, newest_first) in [("get_work", "", false), ("list_runs", r#","process":"p1""#, true)] {
        for limit in [1, 2, 5, 20, 23, 100] {
            let (mut seen, mut cursor) = (Vec::new(), None::<String>);
            loop {
                let after = cursor.map_or_default(|c| format!(r#","cursor":"{c}""#));
                let got = server.ok("a1", tool, &format!(r#"{{"limit":{limit}{filter}{after}}}"#));
                let (items, next) = page(&got);
                assert!(items == limit || next.is_none(), "{tool} {limit}: a short page");
                let key = if newest_first { "startedAt" } else { "readySince" };
                seen.extend((0..items).map(|n| text(&got, &format!("items.{n}.{key}"))));
                cursor = next;
                if cursor.is_none() {
                    break;
                }
            }
            let mut wanted = seen.clone();
            wanted.sort();
            wanted.dedup();
            if newest_first {
                wanted.reverse();
            }
            assert_eq!((seen.len(), &seen), (23, &wanted), "{tool} {limit}");
        }
        assert_eq!(page(&server.ok("a1", tool, "{}")).0, 20);
    }
    let one = server.ok("a1", "list_runs", r#"{"inputs":{"n":7.0}}"#);
    assert_eq!((page(&one), at(&one, "items.0.inputs.n").unwrap().to_string()), ((1, None), "7".to_owned()));
    assert_eq!(page(&server.ok("a1", "list_runs", r#"{"process":"nope"}"#)), (0, None));
}

#[test]
fn a_cursor_is_valid_for_one_caller_tool_and_filter() {
    let server = TestServer::new();
    server.publish(&simple("p1"));
    (0..3).for_each(|n| start(&server, "p1", n));
    let cursor = page(&server.ok("a1", "get_work", r#"{"limit":1,"process":"p1"}"#)).1.unwrap();
    let with = |tail: &str| format!(r#"{{"cursor":"{cursor}"{tail}}}"#);
    // The limit may change.
    assert_eq!(page(&server.ok("a1", "get_work", &with(r#","limit":2,"process":"p1""#))), (2, None));
    let broken =
        vec!["cursor: not valid for this list and these filters; leave it out to start from the first page".to_owned()];
    for (who, tool, arguments) in [
        ("a2", "get_work", with(r#","process":"p1""#)),
        ("fin", "get_work", with(r#","process":"p1""#)),
        ("b1", "get_work", with(r#","process":"p1""#)),
        ("a1", "get_work", with("")),
        ("a1", "get_work", with(r#","process":"p2""#)),
        ("a1", "list_runs", with(r#","process":"p1""#)),
        ("a1", "list_processes", with("")),
        ("a1", "get_work", r#"{"cursor":"garbage"}"#.to_owned()),
        ("a1", "get_work", with(r#","process":"p1""#).replace("v1.", "v1.A")),
    ] {
        assert_eq!(server.refused(who, tool, &arguments), ("invalid".to_owned(), broken.clone()), "{who} {tool}");
    }
}

#[test]
fn a_page_has_a_hundred_processes() {
    let server = TestServer::new();
    (0..101).for_each(|n| {
        server.publish(&simple(&format!("p{n:03}")));
    });
    let first = server.ok("fin", "list_processes", "{}");
    let (items, cursor) = page(&first);
    assert_eq!((items, text(&first, "items.99.name")), (100, "p099".to_owned()));
    let last = server.ok("fin", "list_processes", &format!(r#"{{"cursor":"{}"}}"#, cursor.unwrap()));
    assert_eq!((page(&last), text(&last, "items.0.name")), ((1, None), "p100".to_owned()));
}

/// TIMER-LATE
#[test]
fn lists_show_no_ended_wait_and_write_nothing_while_many_timers_are_due() {
    const RUNS: usize = 600;
    let clock = Arc::new(test_clock());
    let server = TestServer::over(Arc::new(MemoryGroups::new(1, Arc::clone(&clock))), clock);
    server.publish(&simple("p1").replace("  - id: a\n", "  - id: w\n    wait: 1m\n    next: a\n  - id: a\n"));
    for n in 0..RUNS {
        server.ok("a1", "start_run", &format!(r#"{{"process":"p1","inputs":{{}},"requestId":"{n}"}}"#));
    }
    assert_eq!(page(&server.ok("a1", "list_runs", r#"{"state":"waiting"}"#)).0, 20);
    server.advance(1);
    let before = server.groups.store(GroupId::Shard(0));
    let all = server.ok("a1", "list_runs", "{}");
    assert!((0..20).all(|n| text(&all, &format!("items.{n}.state")) == "active"), "{all}");
    assert_eq!(page(&server.ok("a1", "list_runs", r#"{"state":"waiting","limit":100}"#)), (0, None));
    server.ok("a1", "get_work", "{}");
    assert!(server.groups.store(GroupId::Shard(0)) == before, "a list has proposed a tick");
    assert!(wait(fire_due_timers(&*server.groups)).is_ok());
    assert_eq!(at(&server.ok("a1", "list_runs", "{}"), "items"), at(&all, "items"));
    assert_eq!(page(&server.ok("a1", "get_work", "{}")).0, 20);
}
