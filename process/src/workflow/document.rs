//! Validates a whole workflow: its top level, each step, and the graphs.

use super::graph::Graph;
use super::kinds::{KINDS, Kind};
use super::place::Place;
use super::rule::Rule::{Any, Closed, Custom, IfText, Map, OneOf, Open, Required};
use super::rule::{BOOLEAN, DURATION, DURATION_TEXT, ID, NOT_BLANK, Rule, SCHEMA, TEXT, WRITE_MODE};
use super::{CelSyntax, combinations, expressions, fields};
use crate::issues::{Issues, child_path};
use crate::validate::expect::{expect_mapping, refuse_unknown_keys, required_text};

/// Maximum number of steps at the top level of a workflow.
const STEPS_MAX: usize = 512;
const NESTING_MAX: usize = 4;

const ELSEWHERE: Rule =
    Custom(|place, issues| issues.add(&place.path, "refers to another document; check that one, or remove the key"));
const TOP_LEVEL: Rule = Closed(&[
    ("name", Required(&ID)),
    ("steps", Any),
    ("description", Any),
    ("inputs", Open(&[("schema", Required(&SCHEMA))])),
    ("outputs", Open(&[("schema", SCHEMA)])),
    ("state", Map(&Closed(&[("schema", SCHEMA), ("reducer", WRITE_MODE)]))),
    ("limits", Open(&[("deadline", DURATION)])),
    (
        "concurrency",
        Open(&[
            ("on_overflow", IfText(&OneOf(&["queue", "drop", "replace"]))),
            ("scope", IfText(&OneOf(&["workflow", "key"]))),
        ]),
    ),
    ("key", Any),
    ("priority", OneOf(&["low", "normal", "high"])),
    ("armed", Any),
    ("durable", BOOLEAN),
    ("unload", Custom(unload)),
    ("tool", Open(&[("name", Required(&NOT_BLANK)), ("mode", IfText(&OneOf(&["sync", "async"])))])),
    (
        "act_for",
        Closed(&[("principal", Required(&Custom(principal))), ("via", Required(&OneOf(&["ciba", "standing"])))]),
    ),
    ("file", ELSEWHERE),
    ("uri", ELSEWHERE),
]);

/// Where a graph is in the workflow.
#[derive(Clone, Copy, Default)]
struct Nesting {
    depth: usize,
    /// Whether several of its steps or copies run at once.
    is_fan_out: bool,
}

pub(super) fn check(workflow: &Place, cel: CelSyntax, issues: &mut Issues) {
    if workflow.value.as_object().is_none() {
        return issues.add(&workflow.path, "expected a workflow: a mapping with name and steps");
    }
    if let Some(list) = workflow.get("workflows").filter(|_| !workflow.has("steps")) {
        return issues.add(list.path, "this is a configuration of agentd; give one entry of this list as the document");
    }
    TOP_LEVEL.check(workflow, issues);
    let has_key = workflow.text("key").is_some_and(|key| !key.trim().is_empty());
    if let Some(scope) = workflow.get("concurrency").and_then(|concurrency| concurrency.get("scope"))
        && scope.value.as_str() == Some("key")
        && !has_key
    {
        issues.add(scope.path, "allowed only when the workflow has a key");
    }
    check_graph(workflow, Nesting::default(), issues);
    expressions::check(workflow, cel, issues);
}

fn unload(place: &Place, issues: &mut Issues) {
    if place.value.as_object().is_some() {
        Closed(&[("policy", IfText(&OneOf(&["drain", "cancel", "detach"]))), ("timeout", DURATION_TEXT)])
            .check(place, issues);
    }
}

fn principal(place: &Place, issues: &mut Issues) {
    const SOURCE: Rule = Required(&OneOf(&["oidc", "x509", "operator"]));
    Closed(&[("source", SOURCE), ("id", TEXT), ("issuer", TEXT), ("sub", TEXT)]).check(place, issues);
    let needed: &[&str] = if place.text("source") == Some("oidc") { &["issuer", "sub"] } else { &["id"] };
    for key in needed {
        Required(&IfText(&NOT_BLANK)).check_key(place, key, issues);
    }
}

/// `owner`: the workflow, a body or a branch.
fn check_graph(owner: &Place, nesting: Nesting, issues: &mut Issues) {
    let (steps, path) = (owner.members_of("steps"), child_path(&owner.path, "steps"));
    if steps.is_empty() {
        return issues.add(path, "expected a mapping from ids to steps, with at least one step");
    }
    if nesting.depth > NESTING_MAX {
        return issues.add(path, format!("nested too deeply; at most {NESTING_MAX} levels of bodies and branches"));
    }
    for (id, step) in &steps {
        check_id(id, step, issues);
        check_step(step, nesting, issues);
    }
    let graph = Graph::checked(&steps, issues);
    if nesting.depth == 0 && steps.len() > STEPS_MAX {
        issues.add(path, format!("more than {STEPS_MAX} steps; move some into a subgraph"));
    } else if nesting.depth == 0 {
        graph.check_start_to_finish(&path, issues);
        graph.check_variables(owner.get("state").as_ref(), issues);
    }
}

fn check_id(id: &str, place: &Place, issues: &mut Issues) {
    ID.check(&Place { value: &id.into(), path: place.path.clone() }, issues);
}

fn check_step(step: &Place, nesting: Nesting, issues: &mut Issues) {
    let Some(mapping) = expect_mapping(step.value, &step.path, issues) else { return };
    let Some(name) = required_text(mapping, &step.path, "kind", issues) else { return };
    let path = child_path(&step.path, "kind");
    let Some(kind) = Kind::of(step) else {
        return issues.add_unknown(path, format!("unknown kind {name}"), name, KINDS.iter().map(|kind| kind.name));
    };
    if nesting.depth > 0 && (kind.is_start || name == "finish") {
        issues.add(path, format!("{name} is allowed only at the top level"));
    } else if nesting.is_fan_out && name == "human" {
        issues.add(path, "human is not allowed inside foreach, batch, parallel or race; move it out");
    }
    let known = kind.all_fields();
    refuse_unknown_keys(mapping, &step.path, &known, issues);
    for field in kind.required() {
        Required(&Any).check_key(step, field, issues);
    }
    for (field, place) in step.members().into_iter().filter(|(field, _)| known.contains(field)) {
        fields::rule(name, field, place.value).check(&place, issues);
    }
    combinations::check(kind, step, issues);
    for (id, branch) in step.members_of("branches") {
        check_id(id, &branch, issues);
    }
    let is_fan_out = nesting.is_fan_out || matches!(name, "foreach" | "batch" | "parallel" | "race");
    for body in kind.bodies(step) {
        check_graph(&body, Nesting { depth: nesting.depth + 1, is_fan_out }, issues);
    }
}
