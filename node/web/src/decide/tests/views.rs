//! The typed views fit what the server sends.

use std::collections::BTreeSet;
use std::fmt::Debug;

use agentprocess::json::Object;
use quorate_model::story::{Act, Story, Wording};
use quorate_model::view::instruction::in_utc;
use quorate_model::view::{Change, ClosedItem, EventKind, RunView, read};
use quorate_proto::catalog::ChangeId;
use quorate_views::View;

use super::*;
use crate::test_support::api::wait;

const PROCESS: &str = "---
name: all
description: Has each part of a view.
inputs: { z: number, a: number }
steps:
  - id: write
    agent: Write.
    due: 1h
    output: { size: number }
    evidence: [file]
    check: [{ ask: Which tone?, one_of: { calm: Calm., rude: Rude. }, pass: [calm], confidence: 0.8 }]
    next: [{ to: sign, when: Ready }, { to: done }]
  - { id: sign, approve: Fine?, person: initiator, on_reject: write, next: both }
  - { id: both, parallel: [hear, pause], next: done }
  - { id: hear, wait_for: news, next: join }
  - { id: pause, wait: 1m, next: join }
  - { id: done, finish: ok }
---
";
/// A double holds neither number, and the names are not sorted.
const INPUTS: &str = r#"{"z":9007199254740993.10,"a":0.10000000000000000000001}"#;

/// Answers with these choices and confidences, the last first.
struct Answers(std::sync::Mutex<Vec<(&'static str, &'static str)>>);

impl Evaluate for Answers {
    fn evaluate<'a>(&'a self, _: &'a Caller, _: &'a EvaluatorRequest) -> BoxFuture<'a, Option<Evaluated>> {
        let (name, confidence) = self.0.lock().unwrap().pop().unwrap();
        let answers =
            vec![EvaluatorAnswer::Choice { name: name.to_owned(), confidence: Number::parse(confidence).unwrap() }];
        Box::pin(async { Some(Evaluated { model: "model-1".to_owned(), answers, tokens: 0 }) })
    }
}

/// What the server says during a run with each kind of event, and a cancelled one: views, changes and closed items.
fn answers() -> [Vec<Value>; 3] {
    let site = Site::new(Some(Arc::new(Answers(vec![("calm", "0.9"), ("calm", "0.5"), ("rude", "0.9")].into()))));
    site.server.publish(PROCESS);
    let (run, cancelled, api) = (site.start("all", INPUTS), site.start("all", INPUTS), &site.server.api);
    let request = |fields: &str| format!(r#"{{{fields},"requestId":"{}"}}"#, uuid::Uuid::new_v4());
    let call = |who: &str, tool: &str, fields: &str| site.server.ok(who, tool, &request(fields));
    let token = |answer: Value| format!(r#""token":"{}""#, text(&answer, "token"));
    let claim = || token(call("a1", "claim", &format!(r#""runId":"{run}","stepId":"write""#)));
    let (mut views, mut closed) = (Vec::new(), Vec::new());
    let mut decide = |who: &str, decision: &str| {
        let view = site.run(&run);
        let (item, snapshot) = (text(&view, "workItems.0.id"), text(&view, "workItems.0.snapshot"));
        let note = if decision == "completed" { "" } else { r#","note":"Why.""# };
        let place = format!(r#""runId":"{run}","workItemId":"{item}","snapshot":"{snapshot}""#);
        views.extend([view, call(who, "decide", &format!(r#"{place},"decision":"{decision}"{note}"#))]);
        closed.push(Value::from(wait(api.closed_item(&caller("olga"), &item)).unwrap().unwrap()));
    };
    let file = site.upload("a.txt", "text/plain", "Tm8gbWF0Y2gu");
    let evidence = format!(r#""evidence":[{{"kind":"file","ref":"{file}"}}]"#);
    let work = format!(r#""output":{{"size":1.50}},"summary":"Wrote.","next":"sign","reason":"Ready.",{evidence}"#);

    call("olga", "cancel", &format!(r#""runId":"{cancelled}","reason":"Twice.""#));
    call("olga", "send_event", &format!(r#""runId":"{run}","name":"news","data":{{"n":1}}"#));
    call("a1", "renew", &format!(r#"{},"progress":"Half.""#, claim()));
    site.server.advance(24 * 60);
    site.work(&run, "write", "escalate", r#""note":"Help.""#);
    decide("olga", "returned");
    let held = claim();
    for refused in [r#""output":{},"summary":"Nothing.""#, &work] {
        assert_eq!(site.server.refused("a1", "submit", &request(&format!("{held},{refused}"))).0, "not_accepted");
    }
    site.server.call("a1", "submit", &request(&format!("{held},{work}")));
    decide("olga", "completed");
    decide("mira", "rejected");
    site.work(&run, "write", "submit", &work);
    decide("mira", "approved");
    site.server.advance(2);
    for is_held in [true, false] {
        let id = ChangeId { request: [is_held.into(); 16], body: [0; 16] };
        wait(api.set_legal_hold(&caller("olga"), id, run.parse().unwrap(), is_held, "Case 7".to_owned())).unwrap();
    }
    let mut changes = Vec::new();
    for run in [&run, &cancelled] {
        views.push(site.run(run));
        site.page(&caller("olga"), &format!("/runs/{run}"));
        let journal = wait(api.last_changes(&caller("olga"), run.parse().unwrap(), None)).unwrap();
        changes.extend(journal.changes.into_iter().map(Value::from));
    }
    [views, changes, closed]
}

/// For each field at any depth: its name after that of its parent, and a copy of `value` without it.
fn without_each_field(parent: &str, value: &Value) -> Vec<(String, Value)> {
    let mut copies = Vec::new();
    let items = value.as_array().unwrap_or_default();
    for (index, item) in items.iter().enumerate() {
        for (name, item) in without_each_field(parent, item) {
            let mut copy = items.to_vec();
            copy[index] = item;
            copies.push((name, copy.into()));
        }
    }
    let object: Object = value.as_object().cloned().unwrap_or_default();
    for (key, member) in object.iter() {
        let mut copy = object.clone();
        // The names in these are not the server's, or are those of a call.
        if !matches!((parent, key), (_, "inputs" | "output" | "arguments") | ("events", "data")) {
            for (name, member) in without_each_field(key, member) {
                copies.push((name, copy.set(key, member).clone().into()));
            }
        }
        copy.remove(key);
        copies.push((format!("{parent}.{key}"), copy.into()));
    }
    copies
}

/// The fields whose absence neither fails nor changes a view. A field that the server renames shows up here.
fn unread<T: Debug, E: Debug>(answers: &[Value], view: impl Fn(&Value) -> Result<T, E>) -> String {
    let (mut sent, mut used) = (BTreeSet::new(), BTreeSet::new());
    for answer in answers {
        let whole = format!("{:?}", view(answer).unwrap());
        for (name, copy) in without_each_field("", answer) {
            if !used.contains(&name) && !view(&copy).is_ok_and(|view| format!("{view:?}") == whole) {
                used.insert(name.clone());
            }
            sent.insert(name);
        }
    }
    sent.difference(&used).cloned().collect::<Vec<_>>().join(" ")
}

#[test]
fn each_field_and_event_of_the_server_is_read_or_listed_here() {
    let [views, changes, closed] = answers();
    let typed_part = |answer: &Value| {
        let mut view: RunView = read(answer)?;
        view.data.json = Value::Null;
        serde_json::Result::Ok(view)
    };
    let of_views = ".body";
    let found =
        [unread(&views, typed_part), unread(&changes, Change::from_json), unread(&closed, ClosedItem::from_json)];
    assert_eq!(found, [of_views, "", ""]);
    let renamed = views[0].to_string().replace(r#""progress":"#, r#""soFar":"#);
    let renamed = agentprocess::json::parse(renamed.as_bytes(), 100).unwrap();
    assert!(unread(&[renamed], typed_part).contains("handoff.soFar"));

    let events = changes.iter().flat_map(|change| Change::from_json(change).unwrap().events);
    let others = events.filter_map(|event| matches!(event.kind, EventKind::Other).then_some(event.what));
    assert_eq!(others.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn a_missing_field_is_an_error_even_if_it_can_be_null() {
    let site = Site::new(None);
    let view = site.run(&supplier(&site)).to_string();
    for name in ["startedBy", "outcome", "ended", "inputs", "history", "by", "at", "ref", "handoff", "escalation"] {
        let error = read::<RunView>(&view.replace(&format!(r#""{name}":"#), r#""renamed":"#)).unwrap_err();
        assert!(error.to_string().contains(&format!("missing field `{name}`")), "{error}");
    }
    read::<RunView>(&view.replace(r#""by":"#, r#""added":1,"by":"#)).unwrap();
}

#[test]
fn numbers_keep_their_digits_and_fields_their_order() {
    let [views, ..] = answers();
    let ended = views.iter().map(|view| read::<RunView>(view).unwrap()).find(|view| view.run.has_ended()).unwrap();
    assert_eq!(ended.data.inputs.to_string(), INPUTS);
    assert_eq!(ended.data.records().map(|(step, _)| step).collect::<Vec<_>>(), ["write", "sign", "hear", "pause"]);
    assert_eq!(ended.data.steps[0].history[0].output().to_string(), r#"{"size":1.50}"#);
}

#[test]
fn the_printed_hash_of_a_run_with_files_is_its_snapshot() {
    let site = Site::new(None);
    let run = supplier(&site);
    let (snapshot, page) =
        (text(&site.run(&run), "workItems.0.snapshot"), site.page(&caller("mira"), &format!("/runs/{run}")));
    assert!(page.contains(&format!("Hash of its data: {snapshot}.")), "{page}");
}

#[test]
fn each_result_and_decision_is_told_once_wherever_the_journal_is_cut() {
    let [views, changes, _] = answers();
    let view = views.iter().map(|view| read::<RunView>(view).unwrap()).find(|view| view.run.has_ended()).unwrap();
    // The last two are those of the cancelled run.
    let changes: Vec<Change> =
        changes[..changes.len() - 2].iter().map(|change| Change::from_json(change).unwrap()).collect();
    for first in 0..=changes.len() {
        let story = Story::new(&view, &changes[first..], Wording { name: &str::to_owned, time: &in_utc });
        let told = story.entries.iter().filter(|entry| matches!(entry.act, Act::Done | Act::Approved | Act::Rejected));
        assert_eq!(told.count(), view.data.all_records().count(), "from {first}: {story:#?}");
        assert_eq!(story.is_complete, first == 0);
    }
}

#[test]
fn the_inbox_and_the_run_mark_a_case_that_has_failed_its_check_unless_it_is_a_blind_sample() {
    let process = "---
name: letter
description: Has an advisory check.
steps:
  - id: write
    agent: Write.
    check: [{ ask: Which tone?, one_of: { calm: Calm., rude: Rude. }, pass: [calm], confidence: 0.8 }]
    advisory: true
  - { id: sign, approve: Fine?, person: finance-approver }
  - { id: done, finish: ok }
---
";
    for (tone, is_blind, is_marked) in [("calm", false, false), ("rude", false, true), ("rude", true, false)] {
        let site = Site::new(Some(Arc::new(Answers(vec![(tone, "0.99")].into()))));
        site.server.publish(process);
        if is_blind {
            site.bind("letter", "blind: { write: 100 }");
        }
        let run = site.start("letter", "{}");
        site.work(&run, "write", "submit", r#""output":{},"summary":"Wrote.""#);
        let page = site.page(&caller("fin"), "/");
        assert!(page.contains(&format!("/runs/{run}/items/")), "{page}");
        assert_eq!(page.contains("Check not passed"), is_marked, "{tone}, {is_blind}");
        let page = site.page(&caller("fin"), &format!("/runs/{run}"));
        let (top, _) = page.split_once("Who is to act").unwrap();
        assert_eq!(top.contains("Failed: "), is_marked, "{tone}, {is_blind}: {top}");
        assert_eq!(top.contains(r#"id="warnings""#), is_marked, "{tone}, {is_blind}: {top}");
    }
    // The table for several treats a hidden failure and a hidden pass alike.
    for (tone, is_blind, is_offered) in [("calm", false, true), ("calm", true, false), ("rude", true, false)] {
        let site = Site::new(Some(Arc::new(Answers(vec![(tone, "0.99")].into()))));
        site.server.publish(process);
        if is_blind {
            site.bind("letter", "blind: { write: 100 }");
        }
        let run = site.start("letter", "{}");
        site.work(&run, "write", "submit", r#""output":{},"summary":"Wrote.""#);
        let table = site.page(&caller("fin"), "/approvals?process=letter&step=sign");
        assert_eq!(table.contains(r#"name="pick""#), is_offered, "{tone}, {is_blind}");
        assert_eq!(table.contains("It is a blind sample, so it needs its own page."), is_blind, "{table}");
    }
}
