//! How agents and people find their work.

use std::time::Duration;

use serde_json::{Value, json};

use super::{AGENT_STEP, APPROVAL, TASK, TWO_AGENT_STEPS};
use crate::answer::Data;
use crate::rule::{Rule, check};
use crate::test::{Actor, Outcome, failed};

pub(super) fn rules() -> Vec<Rule> {
    [of_agents(), of_people(), pages()].into_iter().flatten().collect()
}

fn of_agents() -> Vec<Rule> {
    vec![
        check(
            "work/agent-item",
            "tools get_work",
            "`get_work` shows an agent each ready agent step, with the exact `claim` call to make.",
            |t| {
                let run = t.start(AGENT_STEP)?;
                let Some(item) = find(&t.agent, &run)? else { return failed("an item of the run", "none") };
                item.shape("", "runId stepId process version mode readySince due overdue handoff claim")?;
                item.expect("stepId", "work")?;
                item.expect("process", run["run"]["process"].clone())?;
                item.expect("version", run["run"]["version"].clone())?;
                item.expect("due", Value::Null)?;
                item.expect("overdue", false)?;
                item.expect("claim.tool", "claim")?;
                let mut call = item.at("claim.arguments")?;
                call["requestId"] = json!(t.agent.new_request());
                t.agent.call_exactly("claim", &call).ok().map(drop)
            },
        ),
        check(
            "work/only-claimable",
            "tools get_work",
            "`get_work` never lists a step that the agent cannot claim: a claimed, escalated, finished or person's step, or \
             one of a cancelled run.",
            |t| {
                let run = t.start(TWO_AGENT_STEPS)?;
                match find(&t.agent, &run)? {
                    Some(item) => item.expect("stepId", "work")?,
                    None => return failed("the first step is listed", "no item"),
                }
                let token = t.agent.claim(&run, "work").ok()?.text("token")?;
                lists_nothing(&[&t.agent, &t.other_agent], &run)?;
                t.agent.escalate(&token).ok()?;
                lists_nothing(&[&t.agent, &t.other_agent], &run)?;
                t.operator.call("cancel", json!({"runId": run["run"]["id"], "reason": "A test."})).ok()?;
                lists_nothing(&[&t.agent], &run)?;
                let run = t.start(TWO_AGENT_STEPS)?;
                t.complete(&run, "work", json!({}))?;
                match find(&t.agent, &run)? {
                    Some(item) => item.expect("stepId", "more")?,
                    None => return failed("the second step is listed", "no item"),
                }
                lists_nothing(&[&t.agent], &t.start(APPROVAL)?)
            },
        ),
        check("work/free-again", "specification 3.3", "`get_work` lists a step again when its lease has ended.", |t| {
            let run = t.start(AGENT_STEP)?;
            t.agent.claim(&run, "work").ok()?;
            t.pass_lease()?;
            find(&t.other_agent, &run)?.map_or_else(|| failed("the step is listed", "no item"), |_| Ok(()))
        })
        .takes_time(),
    ]
}

fn of_people() -> Vec<Rule> {
    vec![
        check(
            "work/person-item",
            "specification 3.4, tools get_work",
            "`get_work` shows a person their work items with all requirements and the exact `decide` call to make.",
            |t| {
                let run = t.start(TASK)?;
                let Some(found) = find(&t.person, &run)? else { return failed("an item of the run", "none") };
                found.shape("", "runId process version mode workItem")?;
                let view = t.person.view(&run)?;
                found.expect("workItem", view.at("workItems.0")?)?;
                let shape =
                    "id stepId kind text output evidence next handoff assignedTo snapshot due escalation decide mode";
                view.shape("workItems.0", shape)?;
                let item = view.at("workItems.0")?;
                view.shape("workItems.0.assignedTo", "group")?;
                for (path, expected) in [
                    ("kind", json!("task")),
                    ("text", json!("Count the boxes.")),
                    ("output", json!({"boxes": "number"})),
                    ("next", Value::Null),
                    ("handoff", Value::Null),
                    ("escalation", Value::Null),
                    ("due", Value::Null),
                ] {
                    view.expect(&format!("workItems.0.{path}"), expected)?;
                }
                view.expect("workItems.0.decide.tool", "decide")?;
                view.expect("workItems.0.decide.decisions", json!(["completed", "failed"]))?;
                t.person.decide_item(&item, "completed", json!({"output": {"boxes": 3}})).ok().map(drop)
            },
        ),
        check(
            "work/approval-item",
            "tools get_run",
            "A work item for an approval has no requirements, and offers `approved`, `rejected` and `failed`.",
            |t| {
                let view = t.start(APPROVAL)?;
                for key in ["output", "evidence", "next"] {
                    view.expect(&format!("workItems.0.{key}"), Value::Null)?;
                }
                view.expect("workItems.0.decide.decisions", json!(["approved", "rejected", "failed"]))
            },
        ),
        check(
            "work/assignment",
            "specification 3.4, tools get_work",
            "Every member of the group finds an open work item, and nobody else.",
            |t| {
                let run = t.start(APPROVAL)?;
                for member in [&t.person, &t.colleague] {
                    if find(member, &run)?.is_none() {
                        return failed("each member of the group finds the work item", "a member does not");
                    }
                }
                lists_nothing(&[&t.operator, &t.agent], &run)?;
                t.person.decide(&run, "approve", "approved", json!({}))?.ok()?;
                lists_nothing(&[&t.colleague], &run)
            },
        ),
        check(
            "work/test-mode",
            "specification 3.3, tools get_run",
            "In a test run, every `get_work` item, claim and work item carries `mode: \"test\"`.",
            |t| {
                let run = t.start(AGENT_STEP)?;
                run.expect("run.mode", "test")?;
                let Some(item) = find(&t.agent, &run)? else { return failed("an item of the run", "none") };
                item.expect("mode", "test")?;
                t.agent.claim(&run, "work").ok()?.expect("mode", "test")?;
                let run = t.start(APPROVAL)?;
                run.expect("workItems.0.mode", "test")?;
                let Some(item) = find(&t.person, &run)? else { return failed("an item of the run", "none") };
                item.expect("mode", "test")?;
                item.expect("workItem.mode", "test")
            },
        ),
    ]
}

fn pages() -> Vec<Rule> {
    vec![
        check(
            "work/oldest-first",
            "specification 4.1, tools get_work",
            "`get_work` lists the oldest work first, for agents and people, and a cursor continues the list without repeating \
             or skipping an item.",
            |t| {
                for (process, reader) in [(AGENT_STEP, &t.agent), (APPROVAL, &t.person)] {
                    let process = t.publish_own(process)?;
                    let mut started = Vec::new();
                    for _ in 0..3 {
                        started.push(t.person.start(&process, json!({})).ok()?.text("run.id")?);
                        t.pass(Duration::from_secs(1))?;
                    }
                    let first = reader.call("get_work", json!({"process": process, "limit": 2})).ok()?;
                    let rest = json!({"process": process, "limit": 2, "cursor": first.text("nextCursor")?});
                    let rest = reader.call("get_work", rest).ok()?;
                    rest.expect("nextCursor", Value::Null)?;
                    let listed = [runs(&first)?, runs(&rest)?];
                    if listed != [started[..2].to_vec(), started[2..].to_vec()] {
                        return failed(format!("pages with the runs {started:?}"), format!("{listed:?}"));
                    }
                }
                Ok(())
            },
        )
        .takes_time(),
        check("work/default-limit", "tools get_work", "Without a `limit`, a page has up to 20 items.", |t| {
            let process = t.publish_own(AGENT_STEP)?;
            for _ in 0..21 {
                t.person.start(&process, json!({})).ok()?;
            }
            let page = t.agent.call("get_work", json!({ "process": process })).ok()?;
            page.text("nextCursor")?;
            // Other checks make this agent lose claims, and a server may then give it a shorter page (WORK-SPREAD).
            match runs(&page)?.len() {
                1..=20 => Ok(()),
                count => failed("1 to 20 items", format!("{count} items")),
            }
        }),
        check("work/limits", "tools get_work", "A `limit` outside 1 to 100 is `invalid`.", |t| {
            for limit in [json!(0), json!(101), json!("5"), json!(2.5)] {
                t.agent.call("get_work", json!({ "limit": limit })).invalid()?;
            }
            t.agent.call("get_work", json!({"limit": 100})).ok().map(drop)
        }),
        check("work/process-filter", "tools get_work", "`process` limits the list to the runs of one process.", |t| {
            let (one, other) = (t.start(AGENT_STEP)?, t.start(TWO_AGENT_STEPS)?);
            let page = t.agent.call("get_work", json!({"process": one["run"]["process"], "limit": 100})).ok()?;
            if runs(&page)?.contains(&other.text("run.id")?) {
                return failed("only runs of the process", "a run of another process");
            }
            Ok(())
        }),
    ]
}

/// The item of a run in the caller's list.
pub(super) fn find(reader: &Actor, run: &Data) -> Outcome<Option<Data>> {
    let mut cursor = Value::Null;
    loop {
        let mut arguments = json!({"process": run["run"]["process"], "limit": 100});
        if !cursor.is_null() {
            arguments["cursor"] = cursor;
        }
        let page = reader.call("get_work", arguments).ok()?;
        let items = page.at("items")?;
        let items = items.as_array().cloned().unwrap_or_default();
        if let Some(item) = items.into_iter().find(|item| item["runId"] == run["run"]["id"]) {
            return Ok(Some(page.with(item)));
        }
        cursor = page.at("nextCursor")?;
        if cursor.is_null() {
            return Ok(None);
        }
    }
}

pub(super) fn lists_nothing(readers: &[&Actor], run: &Data) -> Outcome {
    for reader in readers {
        if let Some(item) = find(reader, run)? {
            return failed("get_work lists nothing of the run", item.value().to_string());
        }
    }
    Ok(())
}

fn runs(page: &Data) -> Outcome<Vec<String>> {
    let items = page.at("items")?;
    Ok(items.as_array().into_iter().flatten().filter_map(|item| item["runId"].as_str().map(str::to_owned)).collect())
}
