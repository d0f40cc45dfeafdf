//! The rule for each field of a step. Most fields take any value, because a template can stand for it.

use std::collections::BTreeSet;

use super::formats;
use super::place::Place;
use super::rule::Rule::{Any, Closed, Custom, Format, IfText, Integer, Is, List, Map, OneOf, Open, Required};
use super::rule::{BOOLEAN, DURATION, DURATION_TEXT, NOT_BLANK, Rule, SCHEMA, TEXT, WRITE_MODE, exactly_one};
use crate::issues::Issues;
use crate::json::{Number, Value};

const DAY_MILLIS: u64 = 86_400_000;
const QUESTIONS_MAX: usize = 16;
const ANSWERS_MAX: usize = 32;
const WAITS: &[&str] =
    &["resource", "condition", "signal", "run", "subagent", "message", "event", "webhook", "deadline", "mcp_task"];
const EVENTS: &[&str] =
    &["workflow.finished", "workflow.failed", "human.asked", "human.answered", "lifecycle.shutdown"];

const NAME: Rule = Required(&NOT_BLANK);
const STEP: Rule = Format("the id of one step", |_| true);
const PROBABILITY: Rule = Is("a number from 0 to 1", |value| {
    value.as_number().is_some_and(|number| (Number::from(0_u64)..=Number::from(1_u64)).contains(number))
});
const ROLE: Rule = IfText(&OneOf(&["operator", "user", "agent"]));
const GUARD: Rule = Closed(&[("noul", NAME), ("state", Any), ("confidence", PROBABILITY), ("model", TEXT)]);

/// The rule for a field that the kind allows.
pub(super) fn rule(kind: &str, field: &str, value: &Value) -> Rule {
    let is_mapping = value.as_object().is_some();
    match (kind, field) {
        (_, "depends_on") => Is("a list of step ids", |value| value.as_array().is_some() || value.as_str().is_some()),
        (_, "when") if is_mapping => GUARD,
        (_, "when") => Format("a CEL expression as text, or a mapping with noul", |_| true),
        (_, "timeout") | ("sleep", "duration") => DURATION,
        (_, "retry") => Open(&[("backoff", DURATION)]),
        (_, "on_error") => Format("fail, continue or goto:STEP", |text| {
            matches!(text, "fail" | "continue") || text.starts_with("goto:")
        }),
        (_, "on_replay") => IfText(&OneOf(&["retry", "skip", "fail"])),
        (_, "output_schema") | ("validate", "schema") => SCHEMA,
        (_, "skills") => List(&NOT_BLANK),

        // Starts
        (_, "into") => Closed(&[("stream", NAME), ("subject", NAME)]),
        ("schedule", "every" | "at") | ("correlate", "window") => DURATION_TEXT,
        ("schedule", "cron") => {
            Format("five cron fields of numbers, such as \"0 9 * * 1-5\"; Sunday is 0", formats::is_cron)
        }
        ("event", "on") => IfText(&OneOf(EVENTS)),
        ("correlate", "on") => {
            Is("a list of two or more subjects", |value| texts(value).is_some_and(|all| all.len() >= 2))
        }
        ("correlate", "on_incomplete") => IfText(&OneOf(&["fire_partial", "discard"])),
        ("correlate", "max_pending") => Integer(1, 100_000),
        ("stream", "from") => OneOf(&["new", "earliest"]),
        ("stream", "batch") => Closed(&[("size", Required(&Integer(2, 1000))), ("window", DURATION_TEXT)]),
        ("subscribe", "window") => Closed(&[("samples", Required(&Integer(1, 256)))]),
        ("webhook", "rate") => Format("calls per seconds, such as 10/60s", formats::is_rate_in_seconds),

        // Control and data
        (_, "collect") => Open(&[("mode", WRITE_MODE)]),
        (_, "branches") => {
            Is("a mapping with at least one branch", |value| value.as_object().is_some_and(|all| !all.is_empty()))
        }
        ("assign" | "transform", "mode") => WRITE_MODE,
        ("switch", "cases") if is_mapping => Map(&STEP),
        ("switch", "default") => STEP,
        ("switch", "on_no_match") => OneOf(&["skip", "fail"]),
        ("finish", "status") => IfText(&OneOf(&["completed", "failed", "refused", "cancelled"])),
        ("wait", "on") => IfText(&OneOf(WAITS)),
        ("wait", "task") => TEXT,
        ("wait", "subscribe") => Open(&[("server", NAME), ("event", NAME)]),

        // Calls
        ("http", "idempotency") => Custom(http_idempotency),
        ("http", "auth") => Closed(&[("kind", Required(&OneOf(&["company"]))), ("company", NAME), ("account", TEXT)]),
        ("mcp.tool" | "a2a.send" | "a2a.delegate", "idempotency") if is_mapping => Closed(&[("value", TEXT)]),
        ("mcp.tool" | "a2a.send" | "a2a.delegate", "idempotency") | (_, "detach") => BOOLEAN,
        ("http" | "mcp.tool" | "a2a.send" | "a2a.delegate", "rate") => {
            Format("calls per time, such as 10/1m", formats::is_rate)
        }
        (_, "breaker") => {
            Closed(&[("failures", Required(&Integer(1, u64::MAX))), ("cooldown", Required(&DURATION_TEXT))])
        }
        (_, "payment") => Custom(payment),
        (_, "registry") | ("mcp.tool" | "mcp.resource" | "wait", "version") => Custom(|place, issues| {
            NOT_BLANK.check(place, issues);
            refuse_computed(place, issues);
        }),
        ("mcp.tool" | "tool", "input") => Closed(&[("to", Custom(operator)), ("timeout", DURATION)]),
        (_, "auth_to") => Format("one principal id without *", |text| !text.trim().is_empty() && !text.contains('*')),
        (_, "auth_timeout") => Is("a duration from 1ms to 24h", |value| {
            formats::millis(value).is_some_and(|millis| (1..=DAY_MILLIS).contains(&millis))
        }),
        ("a2a.wait" | "wait", "from") => Custom(principal),
        ("emit", "forward") => Custom(forward),

        // Models and people
        (_, "effort") => OneOf(&["low", "medium", "high"]),
        (_, "confidence") => PROBABILITY,
        (_, "on_unsure") => OneOf(&["escalate", "fail", "continue"]),
        ("judge", "levels") => Is("a list of 2 to 32 names", |value| {
            texts(value).is_some_and(|all| (2..=ANSWERS_MAX).contains(&all.len()))
        }),
        ("decide", "questions") => Custom(questions),
        ("human", "to") if !value.as_str().is_some_and(formats::is_computed) => Custom(operator),
        ("human", "reply_uri") => {
            Custom(|place, issues| issues.add(&place.path, "agentd does not support it; remove the key"))
        }
        _ => Any,
    }
}

fn texts(value: &Value) -> Option<Vec<&str>> {
    value.as_array()?.iter().map(Value::as_str).collect()
}

fn refuse_computed(place: &Place, issues: &mut Issues) {
    place.for_each_text(&mut |text, path| {
        if formats::is_computed(text) {
            issues.add(path, "must be a fixed value, not a template or an expression");
        }
    });
}

fn http_idempotency(place: &Place, issues: &mut Issues) {
    Closed(&[("header", TEXT), ("query", TEXT), ("value", TEXT)]).check(place, issues);
    exactly_one(place, &["header", "query"], issues);
}

fn payment(place: &Place, issues: &mut Issues) {
    const AMOUNTS: Rule = Is("an amount such as \"5 USDC\", or a list of amounts", |value| {
        value.as_str().is_some() || texts(value).is_some_and(|all| !all.is_empty())
    });
    Closed(&[("wallet", NAME), ("max", Required(&AMOUNTS)), ("approve", BOOLEAN)]).check(place, issues);
    refuse_computed(place, issues);
}

fn forward(place: &Place, issues: &mut Issues) {
    const URL: Rule =
        Format("an http or https URL", |text| text.starts_with("http://") || text.starts_with("https://"));
    Closed(&[("webhook", URL), ("peer", NOT_BLANK), ("allow_private", Any)]).check(place, issues);
    exactly_one(place, &["webhook", "peer"], issues);
}

fn principal(place: &Place, issues: &mut Issues) {
    if place.value.as_object().is_none() {
        return NOT_BLANK.check(place, issues);
    }
    Closed(&[("id", Any), ("role", ROLE), ("labels", Map(&TEXT))]).check(place, issues);
    if place.text("id").is_none() && place.text("role").is_none() && place.members_of("labels").is_empty() {
        issues.add(&place.path, "at least one of id, role, labels");
    }
}

/// A principal who can answer a question.
fn operator(place: &Place, issues: &mut Issues) {
    let matches = |id: &str| {
        id == "operator" || id.strip_suffix('*').is_some_and(|start| !start.is_empty() && "operator".starts_with(start))
    };
    let (id, role) = (place.value.as_str().or(place.text("id")), place.text("role"));
    if id.or(role).is_none() || !id.is_none_or(matches) || role.is_some_and(|role| role != "operator") {
        issues.add(&place.path, "only agentd's operators can answer; write operator, or remove the key");
    } else {
        principal(place, issues);
    }
}

fn questions(place: &Place, issues: &mut Issues) {
    const CHOICE: Rule =
        Is("2 to 32 different answers: a list, or a mapping to their descriptions", |value| match value.as_object() {
            Some(all) => (2..=ANSWERS_MAX).contains(&all.len()) && all.iter().all(|(_, text)| text.as_str().is_some()),
            None => are_answers(value),
        });
    const SCORE: Rule = Is("a list of 2 to 32 different levels", are_answers);
    let all = place.members();
    if !(1..=QUESTIONS_MAX).contains(&all.len()) {
        issues.add(&place.path, format!("expected a mapping with 1 to {QUESTIONS_MAX} questions"));
    }
    for (_, question) in all {
        Closed(&[("noul", NOT_BLANK), ("choice", CHOICE), ("score", SCORE), ("instructions", TEXT)])
            .check(&question, issues);
        exactly_one(&question, &["noul", "choice", "score"], issues);
    }
}

fn are_answers(value: &Value) -> bool {
    texts(value)
        .is_some_and(|all| (2..=ANSWERS_MAX).contains(&all.len()) && BTreeSet::from_iter(&all).len() == all.len())
}
