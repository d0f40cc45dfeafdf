#![expect(clippy::unwrap_used, reason = "tests")]

use std::cell::Cell;

use quorate_model::rehearsal::{MoveKind, PlayedVerdict};
use serde_json::{Value, json};

use super::*;

const NOW: Timestamp = Timestamp(1_800_000_000_000);
const SUPPLIER: &str = include_str!("../../../../examples/supplier-onboarding/PROCESS.md");
const REVIEW: &str = include_str!("../../../../examples/review-reply/PROCESS.md");
const WAITS: &str = "---
name: waits
description: d
steps:
  - { id: both, parallel: [short, long], next: sign }
  - { id: short, wait: 1h, next: paid }
  - { id: paid, wait_for: payment, timeout: 1d, next: join }
  - { id: long, wait: 3h, next: join }
  - { id: sign, person: initiator, approve: Sign it., due: 2d, next: done }
  - { id: done, finish: ok }
---
Body.
";

fn document(source: &str) -> Document {
    Document::read(source.as_bytes()).unwrap()
}

fn parse(moves: &[Value]) -> Vec<Move> {
    serde_json::from_str(&json!(moves).to_string()).unwrap()
}

fn report(source: &str, moves: &[Value]) -> Rehearsal {
    rehearse(&document(source), &Controls::default(), &parse(moves), NOW, &|| false).unwrap().report
}

/// All moves must be played.
fn played(source: &str, moves: &[Value]) -> Rehearsal {
    let report = report(source, moves);
    assert!(report.refused.is_none(), "{:?}", report.refused);
    report
}

fn open(report: &Rehearsal) -> Vec<String> {
    report.turns.iter().map(|turn| format!("{}: {}", turn.step.as_deref().unwrap_or("start"), turn.who)).collect()
}

fn data(report: &Rehearsal) -> Value {
    serde_json::from_str(&report.data.0.to_string()).unwrap()
}

fn start_supplier() -> Value {
    json!({ "do": "start", "inputs": { "vendorName": "Northwind", "amount": 5 } })
}

fn screen() -> Value {
    json!({
        "do": "submit", "output": { "cleared": true, "summary": "No match." }, "files": ["report.pdf"],
        "summary": "Searched.", "next": "approve", "reason": "No match.",
    })
}

fn reply(verdicts: &[&str]) -> Vec<Value> {
    let start = json!({ "do": "start", "inputs": { "review": "Late.", "product": "Lamp", "stars": 2 } });
    let output = json!({ "answer": "Sorry.", "complaints": ["late"] });
    let submit = |check: &&str| json!({ "do": "submit", "output": output, "summary": "Done.", "check": check });
    [start].into_iter().chain(verdicts.iter().map(submit)).collect()
}

#[test]
fn an_author_plays_agents_and_people_to_the_end() {
    let moves = [
        start_supplier(),
        json!({ "do": "escalate", "note": "The list is down." }),
        json!({ "do": "return", "note": "It is up." }),
        screen(),
        json!({ "do": "reject", "note": "Aliases?" }),
        screen(),
        json!({ "do": "approve" }),
    ];
    let (agent, finance) = ("check_vendor: An agent", "approve: Finance approver");
    let expected =
        ["start: The requester", agent, "check_vendor: The escalation group", agent, finance, agent, finance];
    for (count, turn) in expected.into_iter().enumerate() {
        assert_eq!(open(&played(SUPPLIER, &moves[..count])), [turn], "after {count} moves");
    }
    let end = played(SUPPLIER, &moves);
    assert_eq!((end.outcome.as_deref(), end.turns.len()), (Some("onboarded"), 0));
    assert_eq!(end.history[6].text, "Finance approver approved Approve. The run ended as onboarded.");
    assert_eq!(data(&end)["steps"]["check_vendor"]["history"][0]["evidence"][0]["ref"], "report.pdf");
}

#[test]
fn a_refused_move_names_its_issues_and_changes_nothing() {
    let before = played(SUPPLIER, &[start_supplier()]);
    for (wrong, issue) in [
        (json!({ "do": "submit", "summary": "s" }), "evidence: file required"),
        (json!({ "do": "escalate", "note": " " }), "note: missing; say why"),
        (json!({ "do": "approve" }), "do: no step offers approve now; open: check_vendor (submit, escalate)"),
        (json!({ "do": "submit", "step": "done" }), "step: done does not offer submit now"),
        (json!({ "do": "submit", "check": "fail" }), "check: no check applies"),
        (json!({ "do": "submit", "note": "n" }), "note: not allowed with submit"),
        (start_supplier(), "do: no step offers start now"),
    ] {
        let after = report(SUPPLIER, &[start_supplier(), wrong, screen()]);
        let refused = after.refused.as_ref().unwrap();
        assert!(refused.number == 2 && refused.issues.iter().any(|text| text.starts_with(issue)), "{refused:?}");
        assert_eq!((after.history.len(), open(&after), &after.data), (1, open(&before), &before.data));
    }
    assert_eq!(report(SUPPLIER, &[screen()]).refused.unwrap().issues, ["do: the first move must be start"]);
    assert_eq!(open(&report(SUPPLIER, &[json!({ "do": "start" })])), ["start: The requester"]);
}

#[test]
fn skipped_time_fires_each_timer_at_its_own_time() {
    let mut moves = vec![json!({ "do": "start", "at": "2027-03-01T09:00:00Z" }), json!({ "do": "skip" })];
    assert!(report(WAITS, &moves).refused.unwrap().issues[0].starts_with("step: missing, and several"));
    moves[1] = json!({ "do": "skip", "step": "long" });
    let waiting = played(WAITS, &moves);
    assert_eq!(waiting.now, "2027-03-01T12:00:00.000Z");
    assert_eq!(waiting.turns[0].until.as_deref(), Some("2027-03-02T10:00:00.000Z"));
    moves.extend([json!({ "do": "skip" }), json!({ "do": "skip" })]);
    let late = played(WAITS, &moves);
    assert_eq!((late.now.as_str(), open(&late)), ("2027-03-04T10:00:00.000Z", vec!["sign: The requester".to_owned()]));
    assert!(late.turns[0].overdue && !late.turns[0].moves.contains(&MoveKind::Skip));
}

#[test]
fn an_early_event_is_held() {
    let event = json!({ "do": "event", "name": "payment", "data": { "cents": 5 } });
    let report = played(WAITS, &[json!({ "do": "start" }), event, json!({ "do": "skip", "step": "short" })]);
    assert!(report.history[1].text.contains("It is held"), "{:?}", report.history);
    assert_eq!(open(&report), ["long: The server"]);
}

#[test]
fn each_verdict_has_the_effect_that_it_has_in_a_run() {
    let (again, person, next) = ("write: An agent", "write: The escalation group", "post: An agent");
    for (verdicts, turn) in [
        (&["pass"][..], next),
        (&["fail"], again),
        (&["fail", "pass"], next),
        (&["unsure"], person),
        (&["unanswered", "unanswered"], again),
        (&["unanswered", "unanswered", "unanswered"], person),
    ] {
        assert_eq!(open(&played(REVIEW, &reply(verdicts))), [turn], "{verdicts:?}");
    }
    let accepted = played(REVIEW, &[reply(&["unsure"]), vec![json!({ "do": "accept" })]].concat());
    assert_eq!(data(&accepted)["steps"]["write"]["output"]["answer"], "Sorry.");
    let advisory = played(&REVIEW.replace("    due: 4h\n", "    advisory: true\n"), &reply(&["fail"]));
    assert_eq!(open(&advisory), [next]);
    assert_eq!(data(&advisory)["steps"]["write"]["check"]["verdict"], "fail");
}

#[test]
fn only_possible_verdicts_are_offered() {
    let source = "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: do it, check: [{ ask: It is done. }], next: z }\n  \
                  - { id: z, finish: ok }\n---\nBody.\n";
    let unsure = json!({ "do": "submit", "summary": "s", "check": "unsure" });
    let report = report(source, &[json!({ "do": "start" }), unsure]);
    assert_eq!(report.turns[0].verdicts, [PlayedVerdict::Pass, PlayedVerdict::Fail, PlayedVerdict::Unanswered]);
    assert_eq!(report.refused.unwrap().issues, ["check: with its thresholds, this check is never unsure"]);
}

#[test]
fn numbers_keep_their_digits() {
    let text = r#"[{"do":"start","inputs":{"vendorName":"N","amount":9007199254740993.10}}]"#;
    let moves: Vec<Move> = serde_json::from_str(text).unwrap();
    assert_eq!(serde_json::to_string(&moves).unwrap(), text);
    let report = rehearse(&document(SUPPLIER), &Controls::default(), &moves, NOW, &|| false).unwrap().report;
    assert!(serde_json::to_string(&report).unwrap().contains(r#""amount":9007199254740993.10"#));
}

#[test]
fn moves_size_and_time_are_limited() {
    let mut moves = vec![json!({ "do": "start" })];
    moves.resize(MOVES_MAX + 5, json!({ "do": "event", "name": "other" }));
    assert_eq!(report(WAITS, &moves).refused.unwrap().number, MOVES_MAX + 1);
    moves[2]["data"] = json!({ "text": "x".repeat(MOVES_BYTES_MAX) });
    assert_eq!(report(WAITS, &moves).refused.unwrap().number, 3);
    let asked = Cell::new(0);
    let is_late = || asked.replace(asked.get() + 1) > 0;
    let refused = rehearse(&document(WAITS), &Controls::default(), &parse(&moves), NOW, &is_late)
        .unwrap()
        .report
        .refused
        .unwrap();
    assert!(refused.number == 2 && refused.issues[0].starts_with("moves: not played within"), "{refused:?}");
}

const PAYOUT: &str = "---
name: payout
description: d
steps:
  - { id: prepare, agent: Prepare., next: [finance_ok, pay] }
  - { id: finance_ok, approve: Pay?, person: finance, on_reject: prepare }
  - { id: pay, agent: Pay. }
  - { id: done, finish: paid }
---
";

fn payout(moves: &[Value]) -> Rehearsal {
    use quorate_model::bindings::{BindingsFile, Context, read};
    let file =
        "actions: { bank/pay: { approval_if: { /cents: { above: 10000 } }, require: { /cents: { at_most: 500000 } },
  reads_if: { /dry: { equals: true } }, show: { /cents: { currency: EUR, minor_units: true } },
  success: { /status: { equals: paid } } } }
tools: { prepare: { bank/log: { required: true } } }
access: { agents: { '*': [agent:payer] } }";
    let document = document(PAYOUT);
    let context = Context {
        process: &document.process,
        older: &[],
        is_offline: true,
        present: &BindingsFile::default(),
        needs_roles: false,
        is_unattended: false,
        check_group: &|_| Ok(()),
        check_secret: &|_| Ok(()),
    };
    let rules = read(file.as_bytes(), &context).unwrap().0.bindings.rules.controls;
    let moves = parse(&[&[json!({ "do": "start" })], moves].concat());
    rehearse(&document, &rules, &moves, NOW, &|| false).unwrap().report
}

fn prepare(amounts: &[u64], next: &str) -> Value {
    let calls: Vec<_> =
        amounts.iter().map(|cents| json!({ "tool": "bank/pay", "arguments": { "cents": cents } })).collect();
    json!({ "do": "submit", "actions": calls, "summary": "s", "next": next, "reason": "r" })
}

#[test]
fn an_approval_shows_the_proposed_actions_and_none_is_made() {
    let shown = |report: &Rehearsal| report.turns[0].actions.clone().unwrap_or_default();
    assert_eq!(payout(&[]).turns[0].proposes, ["bank/pay"]);
    let mut moves = vec![prepare(&[6000, 6000], "finance_ok")];
    let first = payout(&moves);
    assert_eq!(first.history[1].text, "An agent submitted Prepare. It proposed 2 actions.");
    assert!(shown(&first).starts_with("Approving does this:") && shown(&first).contains("€120.00"), "{first:?}");
    moves.extend([
        json!({ "do": "reject", "note": "Once." }),
        prepare(&[7000], "finance_ok"),
        json!({ "do": "approve" }),
    ]);
    let executing = shown(&payout(&moves));
    assert!(executing.contains("€70.00") && !executing.contains("€60.00"), "{executing}");
    moves.push(json!({ "do": "submit", "summary": "s" }));
    let ended = payout(&moves);
    assert_eq!(ended.history[5].text, "An agent submitted Pay. A rehearsal executes no action. The run ended as paid.");
    assert_eq!(open(&payout(&[prepare(&[10_000], "pay")])), ["pay: An agent"]);
}

#[test]
fn a_rehearsal_refuses_what_the_rule_of_an_action_refuses() {
    let other =
        |call: Value| json!({ "do": "submit", "actions": [call], "summary": "s", "next": "pay", "reason": "r" });
    for (moves, issue) in [
        (vec![prepare(&[6000, 6000], "pay")], "pay needs the approval finance_ok"),
        (vec![prepare(&[], "pay")], "you have proposed nothing"),
        (vec![prepare(&[1, 600_000], "finance_ok")], "actions[1]: /cents in bank/pay is €6,000.00"),
        (vec![other(json!({ "tool": "bank/log" }))], "actions[0]: the step does not propose bank/log; use bank/pay"),
        (vec![other(json!({ "tool": "bank/pay", "arguments": { "dry": true } }))], "only reads"),
        (vec![prepare(&[1], "pay"), prepare(&[1], "pay")], "actions: the bindings let nobody propose"),
    ] {
        let refused = payout(&moves).refused.unwrap();
        assert!(refused.issues.iter().any(|found| found.contains(issue)), "{issue}: {refused:?}");
    }
}

#[test]
fn the_moves_of_agents_build_no_view_of_the_run() {
    let steps: Vec<_> = (0..20).map(|number| format!("{{ id: s{number}, agent: Work. }}")).collect();
    let source = format!("---\nname: p\ndescription: d\nsteps: [{}, {{ id: z, finish: ok }}]\n---\n", steps.join(", "));
    let mut moves = vec![json!({ "do": "start" })];
    moves.extend(steps.iter().map(|_| json!({ "do": "submit", "summary": "Done." })));
    shard::VIEWS.set(0);
    assert_eq!(played(&source, &moves).outcome.as_deref(), Some("ok"));
    assert_eq!(shard::VIEWS.get(), 1);
}
