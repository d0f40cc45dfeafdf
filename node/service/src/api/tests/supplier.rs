//! Runs the supplier process from start to end, with a file, a refused submission, a renewal, an escalation, a
//! rejection and repeated calls.

use agentprocess::json::Value;

use super::server::{SUPPLIER, TestGroups, TestServer, at, text};

#[test]
fn the_supplier_process_runs_to_its_end() {
    run_supplier_process(&TestServer::new());
}

pub fn run_supplier_process<G: TestGroups>(server: &TestServer<G>) {
    server.publish(SUPPLIER);
    let listed = server.ok("a1", "list_processes", "{}");
    assert_eq!(text(&listed, "items.0.name"), "supplier-onboarding");
    assert_eq!(text(&server.ok("a1", "describe", "{}"), "protocol"), "agentprocess");

    let start = r#"{"process":"supplier-onboarding","inputs":{"vendorName":"Acme","amount":48000.10},"requestId":"s"}"#;
    let started = server.ok("mira", "start_run", start);
    let run = text(&started, "run.id");
    // A repeated call returns the original result (R/I-01).
    server.advance(1);
    assert_eq!(server.ok("mira", "start_run", start), started);

    let work = server.ok("a1", "get_work", "{}");
    assert_eq!(text(&work, "items.0.claim.arguments.runId"), run);
    let claim = format!(r#"{{"runId":"{run}","stepId":"check_vendor","requestId":"c1"}}"#);
    let claimed = server.ok("a1", "claim", &claim);
    assert_eq!(server.ok("a1", "claim", &claim), claimed);
    let first = text(&claimed, "token");
    let renewed = server.ok("a1", "renew", &format!(r#"{{"token":"{first}","progress":"half way","requestId":"n1"}}"#));
    let token = text(&renewed, "token");
    assert_ne!(first, token);
    let stale = server.refused("a1", "renew", &format!(r#"{{"token":"{first}","requestId":"n2"}}"#));
    assert_eq!(stale.0, "stale");

    let file = server.ok(
        "a1",
        "upload",
        r#"{"fileName":"r.txt","contentType":"text/plain","contentBase64":"aGVsbG8=","requestId":"u1"}"#,
    );
    let submit = |evidence: &str, request: &str, token: &str| {
        format!(
            r#"{{"token":"{token}","output":{{"cleared":true,"summary":"none"}},"evidence":[{evidence}],
                "summary":"Searched.","next":"approve","reason":"Clear.","requestId":"{request}"}}"#
        )
    };
    let (code, issues) = server.refused("a1", "submit", &submit(r#"{"kind":"file","ref":"f_0"}"#, "w1", &token));
    assert_eq!((code.as_str(), issues), ("not_accepted", vec!["evidence f_0: not found".to_owned()]));
    let item = format!(r#"{{"kind":"file","ref":"{}"}}"#, text(&file, "id"));
    let submitted = server.ok("a1", "submit", &submit(&item, "w1", &token));
    assert_eq!(text(&submitted, "data.steps.check_vendor.evidence.0.sha256"), text(&file, "sha256"));
    assert!(text(&submitted, "data.steps.check_vendor.evidence.0.url").starts_with("https://q.example/files/f_"));

    // Finance rejects the work. An agent claims the step again and escalates it, and an operator returns it.
    decide(server, "fin", "rejected", r#","note":"Which lists?""#, "d1");
    let token = text(&server.ok("a2", "claim", &claim.replace("\"c1\"", "\"c2\"")), "token");
    server.ok("a2", "escalate", &format!(r#"{{"token":"{token}","note":"stuck","requestId":"e1"}}"#));
    decide(server, "olga", "returned", r#","note":"Use form B.""#, "d2");
    let again = server.ok("a2", "claim", &claim.replace("\"c1\"", "\"c3\""));
    assert_eq!(text(&again, "handoff.returned.note"), "Use form B.");
    assert!(text(&again, "data.steps.check_vendor.history.0.evidence.0.url").contains("/files/f_"));
    server.ok("a2", "submit", &submit(&item, "w2", &text(&again, "token")));
    let ended = decide(server, "fin", "approved", "", "d3");
    assert_eq!((text(&ended, "run.state"), text(&ended, "run.outcome")), ("ended".into(), "onboarded".into()));
    assert_eq!(at(&ended, "data.inputs.amount").unwrap().to_string(), "48000.10");

    // The repeated first submission returns the original view, even after the run has ended (R/I-06).
    let replayed = server.ok("a1", "submit", &submit(&item, "w1", &text(&renewed, "token")));
    assert_eq!(text(&replayed, "run.state"), "waiting");
    let (code, issues) = server.refused("a1", "submit", &submit(&item, "w9", &text(&renewed, "token")));
    assert_eq!((code.as_str(), issues), ("conflict", vec!["run_ended".to_owned()]));
    let runs = server.ok("a1", "list_runs", r#"{"state":"ended","inputs":{"amount":480001e-1}}"#);
    assert_eq!(text(&runs, "items.0.id"), run);
    assert_eq!(
        server.call("b1", "get_run", &format!(r#"{{"runId":"{run}"}}"#)),
        server.call("b1", "get_run", r#"{"runId":"r_1"}"#)
    );
}

fn decide<G: TestGroups>(server: &TestServer<G>, who: &str, decision: &str, more: &str, request: &str) -> Value {
    let work = server.ok(who, "get_work", "{}");
    let part = |name: &str| text(&work, &format!("items.0.workItem.decide.arguments.{name}"));
    let (run, item, snapshot) = (part("runId"), part("workItemId"), part("snapshot"));
    let arguments = format!(
        r#"{{"runId":"{run}","workItemId":"{item}","snapshot":"{snapshot}","decision":"{decision}","requestId":"{request}"{more}}}"#
    );
    server.ok(who, "decide", &arguments)
}

/// R/D-05 R/D-06: the run need not exist.
#[test]
fn arguments_must_fit_the_decision() {
    let server = TestServer::new();
    let table = [
        ("completed", r#","note":"n""#, vec!["note: not with completed; say it in summary"]),
        ("approved", r#","output":{},"next":"a""#, vec!["output: only with completed", "next: only with completed"]),
        (
            "rejected",
            r#","evidence":[],"summary":"s","reason":"r""#,
            vec![
                "evidence: only with completed",
                "summary: only with completed",
                "reason: only with completed",
                "note: required",
            ],
        ),
        ("returned", r#","note":" \u00a0""#, vec!["note: required"]),
        ("failed", "", vec!["note: required"]),
        ("done", "", vec!["decision: one of completed, approved, rejected, returned, failed"]),
    ];
    for (decision, more, issues) in table {
        let arguments = format!(
            r#"{{"runId":"r_1","workItemId":"w","snapshot":"s","decision":"{decision}","requestId":"r"{more}}}"#
        );
        let refusal = server.refused("fin", "decide", &arguments);
        assert_eq!(refusal, ("invalid".to_owned(), issues.into_iter().map(str::to_owned).collect()), "{arguments}");
    }
    let blank = server.refused("olga", "cancel", r#"{"runId":"r_1","reason":" ","requestId":"r"}"#);
    assert_eq!(blank, ("invalid".to_owned(), vec!["reason: required".to_owned()]));
    let blank = server.refused("a1", "escalate", r#"{"token":"t","note":"","requestId":"r"}"#);
    assert_eq!(blank, ("invalid".to_owned(), vec!["note: required".to_owned()]));
}
