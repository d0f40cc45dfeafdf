//! What completes a step.

use serde_json::{Value, json};

use super::{AGENT_STEP, ROUTES};
use crate::json::raw;
use crate::rule::{Rule, check};
use crate::test::{Outcome, Test};

pub(super) fn rules() -> Vec<Rule> {
    [acceptance(), fields(), routes()].into_iter().flatten().collect()
}

const LINK: &str = "https://example.com/report";

fn acceptance() -> Vec<Rule> {
    vec![
        check(
            "submissions/record",
            "specification 3.1, 3.2",
            "An accepted submission completes the step, and the run data records all of it, with who and when.",
            |t| {
                let run = t.start(ROUTES)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                let evidence = json!([{"kind": "link", "ref": LINK}]);
                let work = json!({"output": {"ok": true}, "evidence": evidence, "summary": "All checked.",
                    "next": "more", "reason": "There is more."});
                let view = t.agent.submit(&token, work).ok()?;
                view.states(&[("work", Some("done")), ("more", Some("ready")), ("done", None)])?;
                view.shape("data.steps.work", "output evidence summary next reason by at history")?;
                for (key, value) in [
                    ("output", json!({"ok": true})),
                    ("evidence", evidence),
                    ("summary", json!("All checked.")),
                    ("next", json!("more")),
                    ("reason", json!("There is more.")),
                    ("by", json!(t.agent.id()?)),
                    ("history", json!([])),
                ] {
                    view.expect(&format!("data.steps.work.{key}"), value)?;
                }
                t.person.view(&run)?.expect("data", view["data"].clone())
            },
        ),
        check(
            "submissions/all-issues",
            "specification 6.3, tools submit",
            "A submission that breaks several rules gets every issue at once.",
            |t| {
                let run = t.start(ROUTES)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                let work = json!({"summary": " ", "output": {"note": 1, "extra": 1}});
                t.agent.submit(&token, work).not_accepted(&[
                    "summary",
                    "output.ok",
                    "output.note",
                    "output.extra",
                    "evidence",
                    "next",
                    "reason",
                ])
            },
        ),
        check(
            "submissions/nothing-changed",
            "specification 6.3, tools submit",
            "A submission that is not accepted changes nothing: the claim stands, and corrected work is accepted.",
            |t| {
                let run = t.start(NUMBER)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                let before = t.agent.view(&run)?;
                t.agent.submit(&token, json!({"output": {"n": "1"}})).not_accepted(&["output.n"])?;
                let after = t.agent.view(&run)?;
                after.expect("data", before["data"].clone())?;
                after.expect("steps", before["steps"].clone())?;
                t.agent.submit(&token, json!({"output": {"n": 1}})).ok().map(drop)
            },
        ),
        check(
            "submissions/summary",
            "specification 3.3, tools submit",
            "An agent must give a summary of 1 to 2000 characters.",
            |t| {
                let run = t.start(AGENT_STEP)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                let without = json!({"token": token, "output": {}, "requestId": t.agent.new_request()});
                t.agent.call_exactly("submit", &without).not_ok()?;
                t.agent.submit(&token, json!({"summary": ""})).not_ok()?;
                t.agent.submit(&token, json!({"summary": "x".repeat(2001)})).not_ok()?;
                // Characters, not bytes.
                t.agent.submit(&token, json!({"summary": "é".repeat(2000)})).ok().map(drop)
            },
        ),
        check(
            "submissions/arguments",
            "specification 6.3",
            "Arguments that break the schema of the tool are `invalid`, whatever the step requires.",
            |t| {
                let run = t.start(AGENT_STEP)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                let request = t.agent.new_request();
                let without = json!({"token": token, "summary": "Done.", "requestId": request});
                t.agent.call_exactly("submit", &without).invalid()?;
                for wrong in [
                    json!({"output": []}),
                    json!({"output": "x"}),
                    json!({"summary": 1}),
                    json!({"evidence": [{"kind": "photo", "ref": "x"}]}),
                    json!({"evidence": [{"kind": "link"}]}),
                    json!({"unknown": 1}),
                ] {
                    t.agent.submit(&token, wrong).invalid()?;
                }
                t.agent.submit(&token, json!({})).ok().map(drop)
            },
        ),
        check(
            "submissions/size",
            "specification 6.3",
            "A submission that would make the run data larger than `limits.runDataBytes` is not accepted.",
            |t| {
                let limit = t.run_data_limit()?;
                let run = t.start(TEXT)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                t.agent.submit(&token, json!({"output": {"text": "x".repeat(limit)}})).refused("not_accepted")?;
                t.agent.submit(&token, json!({"output": {"text": "x".repeat(limit / 2)}})).ok()?;
                // Together with the first step it is too much.
                let token = t.agent.claim(&run, "more").ok()?.text("token")?;
                t.agent
                    .submit(&token, json!({"output": {"text": "x".repeat(limit / 2)}}))
                    .refused("not_accepted")
                    .map(drop)
            },
        ),
    ]
}

const NUMBER: &str =
    process!["id: work, agent: Count., output: { n: number }, next: done", "id: done, finish: finished"];

const TEXT: &str = process![
    "id: work, agent: Write., output: { text: string }, next: more",
    "id: more, agent: Write more., output: { text: string }, next: done",
    "id: done, finish: finished"
];

const TYPES: &str = process![
    "id: work, agent: Fill in the form., output: { s: { type: string, optional: true }, n: { type: number, optional: true }, \
     b: { type: boolean, optional: true }, d: { type: date, optional: true }, t: { type: datetime, optional: true }, \
     l: { type: list, optional: true }, o: { type: object, optional: true }, p: { type: person, optional: true } }, next: done",
    "id: done, finish: finished"
];

const CHOICES: &str = process![
    "id: work, agent: Choose., output: { size: { type: string, one_of: [small, large] }, count: { type: number, one_of: [1, 2.5] }, \
     tags: { type: list, items: { type: string, one_of: [red, blue] } }, rows: { type: list, items: { type: list, items: number } } }, \
     next: done",
    "id: done, finish: finished"
];

/// Checks that each of these values in the field is refused with an issue that names the field.
fn refuses(t: &Test, token: &str, field: &str, values: &[Value]) -> Outcome {
    for value in values {
        t.agent.submit(token, json!({"output": {field: value}})).not_accepted(&[&format!("output.{field}")])?;
    }
    Ok(())
}

fn fields() -> Vec<Rule> {
    vec![
        check("submissions/types", "specification 2.3, 6.3", "Every value must have the declared type.", |t| {
            let run = t.start(TYPES)?;
            let token = t.agent.claim(&run, "work").ok()?.text("token")?;
            refuses(t, &token, "s", &[json!(5), json!(true), json!([])])?;
            refuses(t, &token, "n", &[json!("5"), json!(true)])?;
            refuses(t, &token, "b", &[json!("true"), json!(0), json!("yes")])?;
            refuses(t, &token, "l", &[json!({}), json!("a")])?;
            refuses(t, &token, "o", &[json!([]), json!("{}")])?;
            refuses(t, &token, "p", &[json!(5), json!({})])?;
            let right = json!({"s": "", "n": -0.5, "b": false, "d": "2024-02-29", "t": "2026-10-06T09:00:00.5+05:30",
                    "l": [1, "a"], "o": {"a": [1]}});
            t.agent.submit(&token, json!({ "output": right })).ok()?.expect("data.steps.work.output", right)
        }),
        check(
            "submissions/dates",
            "specification 2.3",
            "A `date` is a real day in the form YYYY-MM-DD, and a `datetime` has an offset.",
            |t| {
                let run = t.start(TYPES)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                let dates =
                    ["2026-02-30", "2023-02-29", "2026-13-01", "2026-2-3", "06-10-2026", "2026-10-06T00:00:00Z"];
                refuses(t, &token, "d", &dates.map(Value::from))?;
                let times =
                    ["2026-10-06T09:00:00", "2026-02-30T09:00:00Z", "2026-10-06T24:00:00Z", "2026-10-06", "soon"];
                refuses(t, &token, "t", &times.map(Value::from))
            },
        ),
        check(
            "submissions/null",
            "specification 2.3",
            "An optional field may be left out, but `null` is not a value.",
            |t| {
                let run = t.start(TYPES)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                refuses(t, &token, "s", &[Value::Null])?;
                refuses(t, &token, "o", &[Value::Null])?;
                t.agent.submit(&token, json!({})).ok()?.expect("data.steps.work.output", json!({}))
            },
        ),
        check(
            "submissions/choices",
            "specification 2.3, 6.3",
            "A value must be one of `one_of`, also inside lists, and list elements must have the type of `items`.",
            |t| {
                let run = t.start(CHOICES)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                let right = json!({"size": "small", "count": 2.5, "tags": ["red", "red"], "rows": [[1], []]});
                for (field, wrong) in [
                    ("size", json!("Small")),
                    ("size", json!("medium")),
                    ("count", json!("1")),
                    ("count", json!(2)),
                    ("tags", json!(["red", "green"])),
                    ("tags", json!([1])),
                    ("rows", json!([[1], ["2"]])),
                    ("rows", json!([1])),
                ] {
                    let mut output = right.clone();
                    output[field] = wrong;
                    t.agent.submit(&token, json!({ "output": output })).not_accepted(&[&format!("output.{field}")])?;
                }
                t.agent.submit(&token, json!({ "output": right })).ok().map(drop)
            },
        ),
        check(
            "submissions/undeclared-field",
            "specification 2.3, 6.3",
            "A field that the step does not declare is refused.",
            |t| {
                let run = t.start(AGENT_STEP)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                t.agent.submit(&token, json!({"output": {"extra": 1}})).not_accepted(&["output.extra"])
            },
        ),
        check("submissions/exact-numbers", "specification 2.3", "The server never rounds a number.", |t| {
            let run = t.start(TYPES)?;
            let token = t.agent.claim(&run, "work").ok()?.text("token")?;
            let (large, fine) = ("12345678901234567890123", "0.30000000000000000001");
            let output = json!({"n": raw(large), "o": {"fine": raw(fine)}});
            let view = t.agent.submit(&token, json!({ "output": output })).ok()?;
            for view in [view, t.person.view(&run)?] {
                view.number("data.steps.work.output.n", large)?;
                view.number("data.steps.work.output.o.fine", fine)?;
            }
            Ok(())
        }),
    ]
}

fn routes() -> Vec<Rule> {
    vec![
        check(
            "submissions/route",
            "specification 3.2, 6.3",
            "Where `next` is a list, a submission must choose one of its steps and give a reason that is not blank.",
            |t| {
                let run = t.start(ROUTES)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                let submit = |next: &str, reason: &str| {
                    let evidence = json!([{"kind": "link", "ref": LINK}]);
                    let work = json!({"output": {"ok": true}, "evidence": evidence, "next": next, "reason": reason});
                    t.agent.submit(&token, work)
                };
                submit("work", "Because.").not_accepted(&["next"])?;
                submit("nowhere", "Because.").not_accepted(&["next"])?;
                submit("done", "").not_accepted(&["reason"])?;
                submit("done", " \n").not_accepted(&["reason"])?;
                let view = submit("done", "Because.").ok()?;
                view.states(&[("work", Some("done")), ("more", None), ("done", Some("done"))])
            },
        ),
        check(
            "submissions/needless-route",
            "specification 3.2",
            "Where `next` is not a list, a submission with `next` or `reason` is not accepted.",
            |t| {
                let run = t.start(AGENT_STEP)?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                t.agent.submit(&token, json!({"next": "done"})).refused("not_accepted")?;
                t.agent.submit(&token, json!({"reason": "Because."})).refused("not_accepted")?;
                t.agent.submit(&token, json!({})).ok().map(drop)
            },
        ),
        check(
            "submissions/default-next",
            "specification 2.2, 3.2",
            "Without `next`, the run goes on at the following step in the list.",
            |t| {
                let run = t.start(process![
                    "id: work, agent: Do the work.",
                    "id: more, agent: Do more., next: done",
                    "id: done, finish: finished"
                ])?;
                t.complete(&run, "work", json!({}))?.expect("steps.more.state", "ready")
            },
        ),
        check(
            "submissions/link-evidence",
            "specification 5, 6.3",
            "Every evidence kind that the step lists must be attached.",
            |t| {
                let run = t.start(process![
                    "id: work, agent: Do the work., evidence: [link], next: done",
                    "id: done, finish: finished"
                ])?;
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                t.agent.submit(&token, json!({})).not_accepted(&["evidence"])?;
                t.agent.submit(&token, json!({"evidence": []})).not_accepted(&["evidence"])?;
                let view = t.agent.submit(&token, json!({"evidence": [{"kind": "link", "ref": "INV-7"}]})).ok()?;
                view.expect("data.steps.work.evidence", json!([{"kind": "link", "ref": "INV-7"}]))
            },
        ),
    ]
}
