//! Two tries of one time see different runs, bindings or versions.

use std::sync::Once;

use super::*;

/// Keys that lead to several shards, and no key.
const KEYS: [Option<u64>; 5] = [None, Some(1), Some(2), Some(3), Some(4)];

fn bind_key(server: &TestServer, key: Option<u64>) {
    let mut schedule = Schedule { overlap: false, ..hourly() };
    schedule.inputs.set("n", key.unwrap_or(0));
    bind_with_rules(server, Some(schedule), RunRules { key: key.map(|_| "n".to_owned()), ..RunRules::default() });
}

/// At 10:00. Runs must not overlap.
fn due_server(key: Option<u64>) -> Arc<TestServer> {
    let server = server_with(hourly());
    bind_key(&server, key);
    server.advance(60);
    Arc::new(server)
}

/// A try whose first such command arrives only after `meanwhile`.
fn try_delayed(server: &Arc<TestServer>, is_delayed: fn(&Command) -> bool, meanwhile: fn(&TestServer)) {
    let shared = Arc::clone(server);
    let once = Once::new();
    let delay = move |command: &Command| {
        if is_delayed(command) {
            // `wait` cannot be nested in one thread.
            once.call_once(|| std::thread::scope(|scope| scope.spawn(|| meanwhile(&shared)).join().unwrap()));
        }
        false
    };
    try_losing(server, delay).unwrap();
}

fn is_start(command: &Command) -> bool {
    matches!(command, Command::Shard(ShardCommand::Write { .. }))
}

fn has_outcome(command: &Command) -> bool {
    let Command::Catalog(CatalogCommand::Schedule { command, .. }) = command else { return false };
    matches!(command, ScheduleCommand::Begin { skipped: Some(_), .. } | ScheduleCommand::Finish { .. })
}

/// The next leader records the start of this run, and skips the following time because of it.
fn assert_is_recorded(server: &TestServer, run: RunId) {
    after(server, 0);
    after(server, 60);
    let expected = [TimeOutcome::Started(run), TimeOutcome::StillOpen(run)].map(ScheduleEvent::Due);
    assert!(history(server).ends_with(&expected), "{:?}", history(server));
}

#[test]
fn a_late_skip_does_not_hide_a_run() {
    let server = due_server(None);
    after(&server, 0);
    let first = runs(&server)[0];
    server.advance(60);
    try_delayed(&server, has_outcome, |server| {
        cancel(server, runs(server)[0]);
        try_losing(server, is_finish).unwrap_err();
    });
    assert_is_recorded(&server, runs(&server).into_iter().find(|run| *run != first).unwrap());
}

#[test]
fn forbidding_overlap_does_not_hide_a_run() {
    let server = server_with(hourly());
    after(&server, 60);
    let first = runs(&server)[0];
    server.advance(60);
    try_losing(&server, is_finish).unwrap_err();
    bind(&server, Some(Schedule { overlap: false, ..hourly() }));
    assert_is_recorded(&server, runs(&server).into_iter().find(|run| *run != first).unwrap());
}

#[test]
fn new_inputs_or_a_retirement_do_not_hide_a_run() {
    for key in KEYS {
        for interfere in [retire, |server: &TestServer| bind_key(server, Some(9))] {
            let server = due_server(key);
            try_losing(&server, is_finish).unwrap_err();
            interfere(&server);
            assert_is_recorded(&server, runs(&server)[0]);
            assert_eq!(runs(&server).len(), 1);
        }
    }
}

#[test]
fn a_late_start_fails_after_a_recorded_refusal() {
    for key in KEYS {
        let server = due_server(key);
        try_delayed(&server, is_start, |server| {
            retire(server);
            after(server, 0);
        });
        assert_eq!(history(&server), [ScheduleEvent::Due(TimeOutcome::Retired)]);
        assert_eq!(runs(&server), []);
    }
}

#[test]
fn a_late_refusal_is_still_true() {
    let server = due_server(None);
    server.publish(&simple("report").replace("type: number", "type: string"));
    try_delayed(&server, has_outcome, |server| {
        server.publish(&simple("report"));
        try_losing(server, is_finish).unwrap_err();
    });
    assert_eq!(state(&server), "refused");
    assert_eq!(runs(&server), []);
}

#[test]
fn a_manual_run_that_takes_the_key_of_a_time_is_the_previous_run() {
    let server = due_server(Some(1));
    try_losing(&server, is_start).unwrap_err();
    server.ok("olga", "start_run", r#"{"process":"report","inputs":{"n":1},"requestId":"now"}"#);
    let run = runs(&server)[0];
    change(&server, ScheduleCommand::RecordManualRun { by: "olga".to_owned(), run });
    after(&server, 0);
    assert_eq!(state(&server), "refused");
    after(&server, 60);
    assert_eq!(history(&server)[2], ScheduleEvent::Due(TimeOutcome::StillOpen(run)));
}
