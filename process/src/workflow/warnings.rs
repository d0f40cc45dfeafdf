//! Mistakes that agentd does not report when it loads a workflow. They show only during a run, or never.

use std::collections::BTreeSet;

use super::CelSyntax;
use super::expressions::{check_expression, check_templates};
use super::formats::{integer, is_computed, marked_expression};
use super::graph::switch_targets;
use super::kinds::all_steps;
use super::place::Place;
use super::rule::Rule::{Any, Closed, Open};
use super::rule::{BOOLEAN, COUNT, MAPPING, Rule, TEXT};
use crate::issues::Issues;

/// agentd's default of `limits.workflow.fan_out`.
const FAN_OUT: u64 = 8;

/// The types of agentd's JSON Schema that its loader does not check.
const DOCUMENT_TYPES: Rule = Open(&[
    ("description", TEXT),
    ("armed", BOOLEAN),
    ("outputs", MAPPING),
    ("concurrency", Closed(&[("max_runs", COUNT), ("on_overflow", TEXT), ("scope", TEXT)])),
    ("limits", Closed(&[("budget", MAPPING), ("deadline", Any), ("steps", COUNT), ("tokens", COUNT)])),
]);
const STEP_TYPES: Rule = Open(&[
    ("description", TEXT),
    ("budget", COUNT),
    ("cache", MAPPING),
    ("idempotent", BOOLEAN),
    ("otel", MAPPING),
    ("retry", Closed(&[("max", COUNT), ("backoff", Any)])),
]);

pub(super) fn add(workflow: &Place, cel: CelSyntax, warnings: &mut Issues) {
    DOCUMENT_TYPES.check(workflow, warnings);
    let steps = all_steps(workflow);
    let ids: BTreeSet<&str> = steps.iter().map(|(id, _)| *id).collect();
    for (_, step) in &steps {
        STEP_TYPES.check(step, warnings);
        for target in switch_targets(step) {
            if let Some(id) = target.value.as_str().filter(|id| !ids.contains(id) && !is_computed(id)) {
                warnings.add_unknown(target.path, format!("no step has the id {id}"), id, ids.iter().copied());
            }
        }
        let parallel = step.get("parallel").or_else(|| step.get("batch")?.get("parallel"));
        if let Some(parallel) = parallel.filter(|parallel| integer(parallel.value) > Some(FAN_OUT)) {
            warnings
                .add(parallel.path, format!("more than {FAN_OUT} needs a higher limits.workflow.fan_out in agentd"));
        }
        for (field, place) in step.members() {
            match field {
                "body" if step.text("kind") == Some("http") => check_templates(&place, &ids, warnings),
                "body" | "branches" | "description" | "when" => continue,
                _ => {}
            }
            let is_expression =
                matches!(field, "expr" | "while" | "until" | "filter" | "condition") && place.value.as_str().is_some();
            place.for_each_text(&mut |text, path| {
                if marked_expression(text).is_some() || (is_expression && !text.contains("{{")) {
                    check_expression(text, path, cel, warnings);
                } else if text.rsplit_once("{{").is_some_and(|(_, rest)| !rest.contains("}}")) {
                    warnings.add(path, "a template has no closing }}");
                }
            });
        }
    }
}
