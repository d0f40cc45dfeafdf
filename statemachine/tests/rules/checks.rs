//! Checks of submitted work (profile-check).

use agentprocess::json::Value;
use agentprocess::time::Span;
use quorate_proto::shard::{Decide, Decision, ShardCommand, Submission, WriteAction};
use quorate_proto::{Caller, Claim, Code, Outcome, Reply, RunId};
use quorate_statemachine::shard::read;

use crate::support::process::{agent, approve, finish, one, process, role, task, with_check};
use crate::support::{
    CHECK_TIME, LEASE, World, approved, at, evaluation, good, has, person, refused, rejected, submission, text, token,
};

fn a1() -> Caller {
    crate::support::agent("a1")
}
fn a2() -> Caller {
    crate::support::agent("a2")
}
fn rita() -> Caller {
    person("rita", &["g_rev"])
}
fn olga() -> Caller {
    person("olga", &["g_ops"])
}

const LINE: &str = "check: Right? → no (0.1)";

/// A run of a process with a checked agent step `a`, a checked task `t`, and an approval `r`.
fn world(advisory: bool) -> (World, RunId) {
    let steps = vec![
        with_check(agent("a", one(1)), advisory),
        with_check(task("t", role("reviewer"), one(2)), advisory),
        approve("r", role("reviewer"), 3, Some(0)),
        finish("done", "ok"),
    ];
    let mut w = World::new(&[process("p", &[], steps)]);
    let run = w.start(&a1(), "p", "{}").unwrap();
    (w, run)
}

/// Makes a call with an evaluation: a probability, an empty text if the evaluator did not answer, or `None` for the first
/// proposal.
fn evaluated(w: &mut World, by: &Caller, request: &str, action: WriteAction, probability: Option<&str>) -> Outcome {
    let mut command = w.write_command(by, request, action);
    if let ShardCommand::Write { write, .. } = &mut command {
        write.evaluation = probability.map(evaluation);
    }
    w.apply(command)
}

fn submit(w: &mut World, claim: &Claim, request: &str, probability: Option<&str>) -> Outcome {
    // The arguments of a real call contain the request id, too.
    let work = submission(r#"{"n":1}"#, request, None);
    let action = WriteAction::Submit { token: token(claim), submission: work };
    evaluated(w, &crate::support::agent(&claim.holder), request, action, probability)
}

/// Completes the work item of a step.
fn complete(w: &mut World, by: &Caller, run: RunId, step: &str, probability: Option<&str>) -> Outcome {
    let item = w.item(run, step);
    let request = format!("request {}", w.next_number());
    let decision = Decision::Completed(submission(r#"{"n":1}"#, &request, None));
    let decide = Decide { run, work_item: text(&item, "id"), snapshot: text(&item, "snapshot"), decision };
    evaluated(w, by, &request, WriteAction::Decide(Box::new(decide)), probability)
}

fn verdict(of: &Value) -> String {
    text(at(of, "check"), "verdict")
}

/// R/K-05, R/K-06
#[test]
fn work_that_passes_its_check_completes_the_step() {
    let (mut w, run) = world(false);
    let claim = w.claim(&a1(), run, "a").unwrap();
    let bad = w.submit(&a1(), &claim, submission("{}", "", None));
    assert_eq!(refused(bad).1, ["summary: missing", "output.n: missing"], "the evaluator is not asked");
    let before = w.view(run);
    let Ok(Reply::NeedsEvaluation { revision, step: 0 }) = submit(&mut w, &claim, "x", None) else { panic!() };
    let material = read::material(&w.store, &w.machine.definitions, &revision, 0, 1000).unwrap();
    assert_eq!((material.instructions.as_str(), material.body.as_str()), ("Do it.", "\n# p\n"));
    assert_eq!((material.questions.len(), material.truncated), (1, false));
    assert_eq!(w.view(run), before, "callers see no change");
    let snapshot = read::run_summary(&w.store, "o", run).unwrap().unwrap().revision;
    submit(&mut w, &claim, "x", Some("0.9")).unwrap();
    assert_eq!(read::run_summary(&w.store, "o", run).unwrap().unwrap().revision, snapshot + 1);
    let check = at(&w.data(run, "a"), "check").to_string();
    let expected = r#"{"verdict":"pass","advisory":false,"model":"test","questions":[{"ask":"Right?","kind":"yes_no","answer":0.9,"result":"pass"}],"at":"2027-01-15T08:00:00.000Z"}"#;
    assert_eq!(check, expected);
}

/// R/K-06, R/K-04
#[test]
fn work_that_fails_its_check_is_refused_and_handed_off() {
    let (mut w, run) = world(false);
    let claim = w.claim(&a1(), run, "a").unwrap();
    let before = w.view(run);
    submit(&mut w, &claim, "x", None).unwrap();
    assert_eq!(refused(submit(&mut w, &claim, "x", Some("0.1"))), (Code::NotAccepted, vec![LINE.to_owned()]));
    assert_eq!(w.view(run), before, "run data and the claim do not change");
    // A later refusal by the objective rules keeps the verdict.
    let bad = submission("{}", "Done.", None);
    assert_eq!(refused(w.submit(&a1(), &claim, bad)).1, ["output.n: missing"]);
    w.advance(LEASE);
    let work = w.work_of(&a2(), None);
    assert!(work.is_empty(), "the lease ends with the next entry");
    w.tick();
    let handoff = at(&w.work_of(&a2(), None)[0], "handoff").clone();
    assert_eq!(verdict(&handoff), "fail");
    assert_eq!(at(&handoff, "issues").to_string(), r#"["output.n: missing"]"#);
    let second = w.claim(&a2(), run, "a").unwrap();
    refused(submit(&mut w, &second, "y", Some("0.1")));
    w.advance(LEASE);
    w.tick();
    assert_eq!(at(at(&w.work_of(&a2(), None)[0], "handoff"), "issues").to_string(), format!("[\"{LINE}\"]"));
}

/// R/K-07, R/K-08, R/K-10
#[test]
fn a_person_decides_about_unsure_work() {
    let (mut w, run) = world(false);
    let claim = w.claim(&a1(), run, "a").unwrap();
    submit(&mut w, &claim, "x", Some("0.6")).unwrap();
    assert_eq!((w.state(run, "a"), refused(w.submit(&a1(), &claim, good())).0), ("waiting".to_owned(), Code::Stale));
    let data = w.data(run, "a");
    assert!(verdict(&data) == "unsure" && !has(&data, "output"), "{data}");
    let item = w.item(run, "a");
    let escalation = at(&item, "escalation");
    assert_eq!(text(escalation, "note"), "Check unsure\ncheck: Right? → no (0.6)");
    assert_eq!((text(escalation, "by"), verdict(escalation)), ("server".to_owned(), "unsure".to_owned()));
    let candidate = at(escalation, "candidate");
    assert_eq!(
        (at(candidate, "output").to_string(), text(candidate, "by")),
        (r#"{"n":1}"#.to_owned(), "a1".to_owned())
    );
    assert!(!has(candidate, "check"));
    assert_eq!(at(at(&item, "decide"), "decisions").to_string(), r#"["returned","completed","failed"]"#);

    w.decide(&olga(), run, "a", Decision::Returned { note: "Say which.".to_owned() }).unwrap();
    assert_eq!((w.state(run, "a"), w.data(run, "a")), ("ready".to_owned(), Value::Null));
    let handoff = at(&w.work_of(&a1(), None)[0], "handoff").clone();
    assert!(has(&handoff, "returned") && verdict(&handoff) == "unsure", "{handoff}");
    assert_eq!(at(&handoff, "issues").to_string(), r#"["check: Right? → no (0.6)"]"#);

    let claim = w.claim(&a1(), run, "a").unwrap();
    submit(&mut w, &claim, "y", Some("0.7")).unwrap();
    let empty = Submission { output: None, evidence: None, summary: None, next: None, reason: None };
    w.decide(&olga(), run, "a", Decision::Completed(empty)).unwrap();
    let data = w.data(run, "a");
    assert_eq!(
        (text(&data, "by"), text(&data, "summary"), verdict(&data)),
        ("olga".into(), "y".into(), "unsure".into())
    );
    assert_eq!(at(&data, "output").to_string(), r#"{"n":1}"#);
}

/// R/K-09, R/K-15
#[test]
fn a_person_completes_with_other_work_or_the_run_is_cancelled() {
    let (mut w, run) = world(false);
    let claim = w.claim(&a1(), run, "a").unwrap();
    submit(&mut w, &claim, "x", Some("0.6")).unwrap();
    let bad = Decision::Completed(submission(r#"{"n":"x"}"#, "Own.", None));
    assert_eq!(refused(w.decide(&olga(), run, "a", bad)).1, ["output.n: expected number"]);
    let own = Decision::Completed(Submission { summary: None, ..submission(r#"{"n":2}"#, "", None) });
    w.decide(&olga(), run, "a", own).unwrap();
    let data = w.data(run, "a");
    assert!(at(&data, "output").to_string() == r#"{"n":2}"# && !has(&data, "summary"), "{data}");

    let run = w.start(&a1(), "p", "{}").unwrap();
    let claim = w.claim(&a1(), run, "a").unwrap();
    submit(&mut w, &claim, "y", Some("0.6")).unwrap();
    w.write(&olga(), WriteAction::Cancel { run, reason: "No.".to_owned() }).unwrap();
    assert_eq!(at(&w.view(run), "workItems").to_string(), "[]");
}

/// R/K-11
#[test]
fn a_checked_task_is_escalated_and_returned_to_its_assignee() {
    let (mut w, run) = world(false);
    let claim = w.claim(&a1(), run, "a").unwrap();
    submit(&mut w, &claim, "x", Some("1")).unwrap();
    let snapshot = text(&w.item(run, "t"), "snapshot");
    assert_eq!(refused(complete(&mut w, &rita(), run, "t", Some("0.1"))), (Code::NotAccepted, vec![LINE.to_owned()]));
    let item = w.item(run, "t");
    assert_eq!((verdict(at(&item, "handoff")), text(&item, "snapshot")), ("fail".to_owned(), snapshot));
    complete(&mut w, &rita(), run, "t", Some("0.6")).unwrap();
    let escalated = w.item(run, "t");
    assert_eq!(at(&escalated, "assignedTo").to_string(), r#"{"group":"g_ops"}"#);
    assert_eq!((text(&escalated, "kind"), verdict(at(&escalated, "escalation"))), ("task".into(), "unsure".into()));
    w.decide(&olga(), run, "t", Decision::Returned { note: "Again.".to_owned() }).unwrap();
    let third = w.item(run, "t");
    assert_eq!(at(&third, "assignedTo").to_string(), r#"{"group":"g_rev"}"#);
    assert!(has(at(&third, "handoff"), "returned") && verdict(at(&third, "handoff")) == "unsure");
    assert_eq!(w.state(run, "t"), "waiting");
    complete(&mut w, &rita(), run, "t", Some("0.95")).unwrap();
}

/// R/K-12, CHK-ERROR
#[test]
fn after_three_calls_without_an_answer_a_person_decides() {
    let (mut w, run) = world(false);
    let claim = w.claim(&a1(), run, "a").unwrap();
    let before = w.view(run);
    for request in ["x", "x"] {
        submit(&mut w, &claim, request, None).unwrap();
        assert_eq!(refused(submit(&mut w, &claim, request, Some(""))).0, Code::Retry);
        assert_eq!(w.view(run), before);
    }
    submit(&mut w, &claim, "x", Some("")).unwrap();
    let escalation = at(&w.item(run, "a"), "escalation").clone();
    assert_eq!((text(&escalation, "note"), verdict(&escalation)), ("Check not answered".into(), "error".into()));
    w.decide(&olga(), run, "a", Decision::Returned { note: "Again.".to_owned() }).unwrap();
    assert!(!has(at(&w.work_of(&a1(), None)[0], "handoff"), "issues"));
    let claim = w.claim(&a1(), run, "a").unwrap();
    assert_eq!(refused(submit(&mut w, &claim, "y", Some(""))).0, Code::Retry, "counts again from the start");
    submit(&mut w, &claim, "y", Some("0.9")).unwrap();
    // A task is never escalated because of this.
    for _ in 0..4 {
        assert_eq!(refused(complete(&mut w, &rita(), run, "t", Some(""))).0, Code::Retry);
    }
}

/// R/K-13, R/K-14
#[test]
fn an_advisory_check_only_records_its_verdict() {
    for (probability, expected) in [("0.1", "fail"), ("0.6", "unsure"), ("1", "pass"), ("", "error")] {
        let (mut w, run) = world(true);
        let claim = w.claim(&a1(), run, "a").unwrap();
        submit(&mut w, &claim, "x", Some(probability)).unwrap();
        let data = w.data(run, "a");
        assert_eq!((verdict(&data), at(at(&data, "check"), "advisory").as_bool()), (expected.to_owned(), Some(true)));
        complete(&mut w, &rita(), run, "t", Some("1")).unwrap();
        w.decide(&rita(), run, "r", rejected("Again.")).unwrap();
        let data = w.data(run, "a");
        assert_eq!(verdict(&at(&data, "history").as_array().unwrap()[0]), expected);
        assert!(at(&w.work_of(&a1(), None)[0], "handoff").is_null());
    }
}

/// CHK-LEASE
#[test]
fn a_claim_outlasts_its_lease_during_an_evaluation() {
    let (mut w, run) = world(false);
    let claim = w.claim(&a1(), run, "a").unwrap();
    w.advance(Span(LEASE.0 - 1000));
    submit(&mut w, &claim, "x", None).unwrap();
    w.advance(Span(2000));
    assert_eq!(refused(w.claim(&a2(), run, "a").map(|_| Reply::Done)).1, ["claimed_by_other"]);
    // Another node asks the evaluator again, which does not prolong the claim.
    submit(&mut w, &claim, "x", None).unwrap();
    submit(&mut w, &claim, "x", Some("0.95")).unwrap();

    let run = w.start(&a1(), "p", "{}").unwrap();
    let claim = w.claim(&a1(), run, "a").unwrap();
    w.advance(Span(LEASE.0 - 1000));
    submit(&mut w, &claim, "y", None).unwrap();
    w.advance(Span(2000));
    assert_eq!(refused(submit(&mut w, &claim, "y", Some("0.1"))).0, Code::NotAccepted);
    assert_eq!(w.step_state(run, 0), "ready", "after a fail, the lease counts again");

    let claim = w.claim(&a1(), run, "a").unwrap();
    w.advance(Span(LEASE.0 - 1000));
    submit(&mut w, &claim, "z", None).unwrap();
    w.advance(Span(2000));
    submit(&mut w, &claim, "z", None).unwrap();
    w.advance(Span(CHECK_TIME.0 - 2001));
    assert_eq!(w.state(run, "a"), "claimed");
    w.advance(Span(1));
    assert_eq!(w.state(run, "a"), "ready");
    assert_eq!(refused(submit(&mut w, &claim, "z", Some("0.95"))).0, Code::Stale);
}

/// CHK-CONCURRENT
#[test]
fn other_calls_wait_during_an_evaluation_but_the_run_can_end() {
    let (mut w, run) = world(false);
    let claim = w.claim(&a1(), run, "a").unwrap();
    submit(&mut w, &claim, "x", None).unwrap();
    assert_eq!(refused(submit(&mut w, &claim, "y", None)).0, Code::Retry);
    assert_eq!(refused(submit(&mut w, &claim, "y", Some("0.95"))).0, Code::Retry);
    let renew = WriteAction::Renew { token: token(&claim), progress: None, key: 1 };
    assert_eq!(refused(w.write(&a1(), renew.clone())).0, Code::Retry);
    assert_eq!(refused(w.write_as(&a1(), "x", renew.clone())).0, Code::Retry, "another call with the same id");
    let escalate = WriteAction::Escalate { token: token(&claim), note: "Help.".to_owned(), may_have_members: true };
    assert_eq!(refused(w.write(&a1(), escalate)).0, Code::Retry);
    w.advance(CHECK_TIME);
    w.write(&a1(), renew).unwrap();
    assert_eq!(refused(submit(&mut w, &claim, "x", Some("0.95"))).0, Code::Stale);

    let run = w.start(&a1(), "p", "{}").unwrap();
    let claim = w.claim(&a1(), run, "a").unwrap();
    submit(&mut w, &claim, "z", None).unwrap();
    w.write(&olga(), WriteAction::Cancel { run, reason: "No.".to_owned() }).unwrap();
    assert_eq!(refused(submit(&mut w, &claim, "z", Some("0.95"))).1, ["run_ended"]);
}

/// CHK-TASK: the refusal of an evaluated call frees the step at once.
#[test]
fn a_decision_with_an_old_snapshot_frees_its_item() {
    let (mut w, run) = world(false);
    let claim = w.claim(&a1(), run, "a").unwrap();
    submit(&mut w, &claim, "x", Some("1")).unwrap();
    let item = w.item(run, "t");
    let decide = |snapshot: &str| {
        let (work_item, snapshot) = (text(&item, "id"), snapshot.to_owned());
        WriteAction::Decide(Box::new(Decide { run, work_item, snapshot, decision: Decision::Completed(good()) }))
    };
    let current = decide(&text(&item, "snapshot"));
    evaluated(&mut w, &rita(), "y", current.clone(), None).unwrap();
    assert_eq!(refused(complete(&mut w, &rita(), run, "t", None)).0, Code::Retry);
    // Stands for a change of run data meanwhile: the call is the same, but its snapshot is no longer current.
    let mut stale = w.write_command(&rita(), "y", decide("old"));
    let ShardCommand::Write { write, .. } = &mut stale else { panic!() };
    write.evaluation = Some(evaluation("1"));
    write.fingerprint = crate::support::fingerprint(&rita(), &current);
    assert_eq!(refused(w.apply(stale)).0, Code::Stale);
    complete(&mut w, &rita(), run, "t", Some("1")).unwrap();
    w.decide(&rita(), run, "r", approved()).unwrap();
    assert_eq!(text(at(&w.view(run), "run"), "outcome"), "ok");
}
