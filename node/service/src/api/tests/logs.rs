//! Warnings and notifications for operators.

use std::io::{self, Write};
use std::sync::{Arc, Mutex, PoisonError};

use quorate_proto::GroupId;
use quorate_statemachine::shard::read;

use super::server::{TestServer, simple, text};

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<u8>>>);

impl Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns what this thread logs during `work`, at all levels.
pub(crate) async fn log_of(work: impl Future<Output = ()>) -> String {
    // With only one subscriber, a thread without it could disable a log statement for all threads.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    let lines = Lines::default();
    let writer = lines.clone();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_max_level(tracing::Level::TRACE);
    let _default = tracing::subscriber::set_default(subscriber.with_writer(move || writer.clone()).finish());
    work.await;
    let bytes = lines.0.lock().unwrap().clone();
    String::from_utf8(bytes).unwrap()
}

/// Runs `f` and returns its warnings.
fn warnings(f: impl FnOnce()) -> Vec<String> {
    let lines = Lines::default();
    let writer = lines.clone();
    let subscriber = tracing_subscriber::fmt().with_ansi(false).with_max_level(tracing::Level::WARN);
    tracing::subscriber::with_default(subscriber.with_writer(move || writer.clone()).finish(), f);
    let bytes = lines.0.lock().unwrap().clone();
    String::from_utf8(bytes).unwrap().lines().map(str::to_owned).collect()
}

/// TOKEN-OTHER
#[test]
fn the_use_of_another_callers_token_is_logged() {
    let server = TestServer::new();
    server.publish(&simple("p"));
    let started = server.ok("a1", "start_run", r#"{"process":"p","inputs":{},"requestId":"s"}"#);
    let run = text(&started, "run.id");
    let claimed = server.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"a","requestId":"c"}}"#));
    let token = text(&claimed, "token");
    for (tool, more) in [
        ("renew", ""),
        ("escalate", r#","note":"stuck""#),
        ("submit", r#","summary":"done","output":{},"evidence":[]"#),
    ] {
        for who in ["a2", "mira"] {
            let request = format!("{tool}-{who}");
            let call = format!(r#"{{"token":"{token}","requestId":"{request}"{more}}}"#);
            let lines = warnings(|| assert_eq!(server.refused(who, tool, &call).0, "forbidden"));
            assert_eq!(lines.len(), 1, "{lines:?}");
            for part in [format!("caller=\"{who}\""), "holder=\"a1\"".to_owned(), format!("run={run}"), request] {
                assert!(lines[0].contains(&part), "{part} is not in {}", lines[0]);
            }
            assert!(!lines[0].contains(&token), "the log must not contain the token");
        }
    }
    let own = format!(r#"{{"token":"{token}","requestId":"own"}}"#);
    let lines = warnings(|| drop(server.ok("a1", "renew", &own)));
    assert!(lines.is_empty(), "{lines:?}");
}

/// ESC-WHERE
#[test]
fn operators_are_notified_of_an_escalation_to_an_empty_group() {
    for (group_with_members, notifications) in [("g_ops", 0), ("g_other", 1)] {
        let mut server = TestServer::new();
        let api = Arc::into_inner(server.api).unwrap();
        server.api =
            Arc::new(api.with_members(Box::new(move |org, group| (org, group) == ("demo", group_with_members))));
        server.publish(&simple("p"));
        let started = server.ok("a1", "start_run", r#"{"process":"p","inputs":{},"requestId":"s"}"#);
        let run = text(&started, "run.id");
        let claimed = server.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"a","requestId":"c"}}"#));
        let call = format!(r#"{{"token":"{}","note":"stuck","requestId":"e"}}"#, text(&claimed, "token"));
        server.ok("a1", "escalate", &call);
        // A repeated call sends no second notification.
        server.ok("a1", "escalate", &call);
        let rows =
            (0..4).map(GroupId::Shard).flat_map(|shard| read::outbox(&server.groups.store(shard), 0, 10).unwrap());
        let kinds: Vec<_> = rows.map(|(_, notification)| notification.kind).collect();
        assert_eq!(kinds, ["escalation_unattended"; 1][..notifications]);
    }
}

#[test]
fn the_error_about_an_unreadable_view_quotes_no_value() {
    let error = quorate_model::view::read::<Vec<u32>>(&r#"["Canary"]"#).unwrap_err().to_string();
    assert!(error.contains("u32") && !error.contains("Canary"), "{error}");
}
