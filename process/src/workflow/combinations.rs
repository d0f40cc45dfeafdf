//! Fields of a step that need or exclude each other.

use super::kinds::Kind;
use super::place::Place;
use super::rule::exactly_one;
use crate::issues::{Issues, MISSING, child_path};

/// A field, and the field that it needs in each kind that has both.
const NEEDS: [(&str, &str); 5] = [
    ("args", "command"),
    ("on_unsure", "confidence"),
    ("version", "registry"),
    ("params", "template"),
    ("forward", "stream"),
];
/// Fields that exclude each other in each kind that has both.
const EXCLUDES: [(&str, &str); 7] = [
    ("cron", "every"),
    ("at", "every"),
    ("rate", "batch"),
    ("tools", "template"),
    ("servers", "template"),
    ("stream", "subscribe"),
    ("subject", "subscribe"),
];
/// Fields of `wait` that only one value of `on` allows.
const WAIT_FIELDS: [(&str, &str); 4] =
    [("registry", "resource"), ("from", "message"), ("subscribe", "event"), ("task", "mcp_task")];

pub(super) fn check(kind: &Kind, step: &Place, issues: &mut Issues) {
    let has = |field| step.has(field) && kind.owns(field);
    let path = |field| child_path(&step.path, field);
    for (field, needed) in NEEDS {
        if has(field) && kind.owns(needed) && !has(needed) {
            issues.add(path(field), format!("allowed only when {needed} is present"));
        }
    }
    for (field, other) in EXCLUDES {
        if has(field) && has(other) {
            issues.add(path(field), format!("not allowed together with {other}; keep one"));
        }
    }
    match kind.name {
        "schedule" if !has("cron") && !has("every") && !has("at") => {
            issues.add(&step.path, "at least one of cron, every, at");
        }
        "a2a.delegate" if !has("objective") && !has("command") => {
            issues.add(&step.path, "at least one of objective, command");
        }
        "correlate" if !has("window") => issues.add(path("window"), MISSING),
        "emit" if has("stream") != has("subject") => issues.add(&step.path, "both or neither of stream, subject"),
        "subagent" => exactly_one(step, &["instruction", "template"], issues),
        "wait" => {
            for (field, on) in WAIT_FIELDS {
                if has(field) && step.text("on") != Some(on) {
                    issues.add(path(field), format!("allowed only with on: {on}"));
                }
            }
            if step.text("on") == Some("mcp_task") && !has("task") {
                issues.add(path("task"), MISSING);
            }
        }
        _ => {}
    }
    if kind.is_start && step.get("when").is_some_and(|when| when.value.as_object().is_some()) {
        issues.add(path("when"), "a start cannot ask a model; move it to the next step");
    }
}
