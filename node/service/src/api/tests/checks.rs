//! Checks of submitted work: how often the evaluator is asked, and what happens without one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use agentprocess::json::{Number, Value};
use futures_util::future::{BoxFuture, join_all};
use quorate_env::evaluator::{Evaluated, EvaluatorRequest};
use quorate_proto::{Caller, EvaluatorAnswer};

use super::server::{TestServer, at, caller, text, value};
use crate::api::Evaluate;

const CHECKED: &str = "---\nname: p\ndescription: A test.\nsteps:\n  - { id: a, agent: Work., check: Right? }\n  \
                       - { id: z, finish: ok }\n---\n";

/// Passes all work after a while, and counts the requests.
#[derive(Default)]
struct Slow(AtomicU32);

impl Evaluate for Slow {
    fn evaluate<'a>(&'a self, _: &'a Caller, _: &'a EvaluatorRequest) -> BoxFuture<'a, Option<Evaluated>> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Box::pin(async {
            tokio::time::sleep(Duration::from_millis(50)).await;
            Some(Evaluated { model: "m".to_owned(), answers: vec![EvaluatorAnswer::YesNo(Number::from(1))], tokens: 0 })
        })
    }
}

/// Publishes a process with a check, and claims its step. Returns the arguments of a submission.
fn claimed(server: &TestServer) -> String {
    server.publish(CHECKED);
    let run = server.ok("ann", "start_run", r#"{"process":"p","inputs":{},"requestId":"start"}"#);
    let claim = format!(r#"{{"runId":"{}","stepId":"a","requestId":"claim"}}"#, text(&run, "run.id"));
    let token = text(&server.ok("a1", "claim", &claim), "token");
    format!(r#"{{"token":"{token}","output":{{}},"summary":"Done.","requestId":"submit"}}"#)
}

/// IDEM-INFLIGHT
#[test]
fn the_evaluator_is_asked_once_for_repeated_calls() {
    let evaluator = Arc::new(Slow::default());
    let TestServer { api, groups, clock } = TestServer::new();
    let api = Arc::into_inner(api).unwrap().with_evaluator(Some(Arc::clone(&evaluator) as _));
    let server = TestServer { api: Arc::new(api), groups, clock };
    let submit = claimed(&server);
    let a1 = caller("a1");
    let calls = join_all((0..3).map(|_| server.api.call(&a1, "submit", &submit)));
    let answers: Vec<Value> = super::server::wait(calls).iter().map(|answer| value(answer.as_ref().unwrap())).collect();
    assert_eq!(text(&answers[0], "data.run.state"), "ended");
    assert!(answers.iter().all(|answer| *answer == answers[0]), "{answers:?}");
    assert_eq!(evaluator.0.load(Ordering::Relaxed), 1);
}

/// CHK-ERROR: the processes of a server whose evaluator was removed.
#[test]
fn without_an_evaluator_a_person_decides_after_three_calls() {
    let server = TestServer::new();
    let submit = claimed(&server);
    for _ in 0..2 {
        assert_eq!(server.refused("a1", "submit", &submit).0, "retry");
    }
    let view = server.ok("a1", "submit", &submit);
    assert_eq!(text(&view, "workItems.0.escalation.check.verdict"), "error");
    let profiles = at(&server.ok("a1", "describe", "{}"), "profiles").unwrap().to_string();
    assert_eq!(
        profiles,
        r#"["parallel-1","workflow-1","quorate-claims-1","quorate-access-1","quorate-tools-1","quorate-take-1","quorate-outcomes-1","quorate-actions-1","quorate-gateway-1","quorate-pending-1"]"#
    );
}
