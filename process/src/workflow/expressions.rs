//! CEL expressions and `{{…}}` templates.

use std::collections::BTreeSet;

use super::CelSyntax;
use super::formats::{is_id_char, marked_expression};
use super::kinds::{Kind, all_steps};
use super::place::Place;
use crate::issues::Issues;

pub(super) fn check(workflow: &Place, cel: CelSyntax, issues: &mut Issues) {
    let steps = all_steps(workflow);
    let ids: BTreeSet<&str> = steps.iter().map(|(id, _)| *id).collect();
    for (_, step) in &steps {
        let Some(kind) = Kind::of(step) else { continue };
        for (field, place) in step.members() {
            let is_guard = field == "when" && place.value.as_object().is_some();
            let is_expression = (field == "when" && !is_guard) || (kind.name, field) == ("assert", "condition");
            let is_own = kind.owns(field);
            if let Some(value) = if is_guard { place.get("state") } else { Some(place.clone()) }
                && let Some(text) = value.value.as_str()
                && (is_expression || ((is_own || is_guard) && marked_expression(text).is_some()))
            {
                check_expression(text, &value.path, cel, issues);
            }
            if is_guard || (is_own && !matches!(field, "body" | "branches")) {
                check_templates(&place, &ids, issues);
            }
        }
    }
}

/// `text` may begin with `CEL:`.
pub(super) fn check_expression(text: &str, path: &str, cel: CelSyntax, issues: &mut Issues) {
    let expression = marked_expression(text).unwrap_or(text).trim();
    if expression.is_empty() {
        issues.add(path, "the CEL expression is empty");
    } else if let Err(error) = cel(expression) {
        issues.add(path, format!("CEL: {error}"));
    }
}

/// Reports templates that name a step other than `ids`.
pub(super) fn check_templates(place: &Place, ids: &BTreeSet<&str>, issues: &mut Issues) {
    place.for_each_text(&mut |mut text, path| {
        while let Some((template, rest)) = text.split_once("{{").and_then(|(_, rest)| rest.split_once("}}")) {
            if let Some(id) = named_step(template).filter(|id| !ids.contains(id)) {
                issues.add_unknown(
                    path,
                    format!("the template reads {id}, but no step has this id"),
                    id,
                    ids.iter().copied(),
                );
            }
            text = rest;
        }
    });
}

/// A template is a path with dots or a JSON pointer, and then maybe `| default`.
fn named_step(template: &str) -> Option<&str> {
    let path = template.split('|').next()?.trim();
    let id = match path.strip_prefix("/steps/") {
        Some(rest) => rest.split('/').next(),
        None => path.strip_prefix("steps.")?.split('.').next(),
    };
    id.filter(|id| !id.is_empty() && id.chars().all(is_id_char))
}
