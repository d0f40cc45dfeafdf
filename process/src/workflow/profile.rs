//! What the profile `workflow-1` refuses in a workflow that agentd accepts (`docs/reference/profiles/workflow.md` §3).

use super::kinds::{Kind, all_steps};
use super::place::Place;
use super::{CelSyntax, Workflows, claim, document, warnings};
use crate::issues::{Issues, child_path};
use crate::json::{Object, Value};
use crate::model::Issue;

/// Maximum size of all workflows of one process as compact JSON, in bytes.
pub const BYTES_MAX: usize = 256 * 1024;

const REFUSED_KEYS: [(&str, &str); 4] = [
    ("file", "the content hash must cover the workflow; write its steps here"),
    ("uri", "the content hash must cover the workflow; write its steps here"),
    ("tool", "a process grants no tools; remove the key"),
    ("act_for", "a process cannot act for a person; remove the key"),
];
const PEOPLE_DECIDE: &str = "the answer would be missing from the run's record; use an approve or task step, or finish \
                             with status: refused and a reason";

/// The issues that only the profile has with a workflow. A worker can use it to refuse what a server should have refused.
pub fn profile_issues(workflow: &Object) -> Vec<Issue> {
    let mut issues = Issues::default();
    check_limits(&Place::root(&workflow.clone().into()), &mut issues);
    issues.into_vec()
}

/// The key `workflow` of each agent step that has one, after its step.
fn places(frontmatter: &Value) -> Vec<(Place<'_>, Place<'_>)> {
    let steps = Place::root(frontmatter).get("steps").map_or_default(|steps| steps.items());
    let agents = steps.iter().filter(|step| step.has("agent"));
    agents.filter_map(|step| Some((step.clone(), step.get("workflow")?))).collect()
}

pub(crate) fn workflows_in(frontmatter: &Value) -> Workflows {
    let all = places(frontmatter).into_iter();
    let id = |step: Place| step.text("id").unwrap_or_default().to_owned();
    all.filter_map(|(step, workflow)| Some((id(step), workflow.value.as_object()?.clone()))).collect()
}

/// Validates all workflows of a process. `None`: the reader does not support the profile.
pub(crate) fn check_process(frontmatter: &Value, cel: Option<CelSyntax>, warnings: &mut Issues) -> Issues {
    let (mut issues, mut bytes) = (Issues::default(), 0);
    let data = claim::RunData::of(&Place::root(frontmatter));
    for (step, workflow) in places(frontmatter) {
        let Some(cel) = cel else {
            issues.add(workflow.path, "needs profile workflow-1, which this program does not support");
            continue;
        };
        bytes += workflow.value.to_string().len();
        if bytes > BYTES_MAX {
            issues.add(workflow.path, format!("the workflows of a process may have {BYTES_MAX} bytes of JSON in all"));
            break;
        }
        check_limits(&workflow, &mut issues);
        let mut invalid = Issues::default();
        document::check(&workflow, cel, &mut invalid);
        issues.add_consequences(invalid);
        warnings::add(&workflow, cel, warnings);
        claim::add_warnings(&step, &workflow, &data, warnings);
        if issues.is_full() {
            break;
        }
    }
    issues
}

fn refuse(path: &str, what: &str, why: &str, issues: &mut Issues) {
    issues.add(path, format!("workflow-1 does not allow {what}: {why}"));
}

fn check_limits(workflow: &Place, issues: &mut Issues) {
    for (key, why) in REFUSED_KEYS.into_iter().filter(|(key, _)| workflow.has(key)) {
        refuse(&child_path(&workflow.path, key), key, why, issues);
    }
    if let Some(armed) = workflow.get("armed").filter(|armed| armed.value.as_bool() == Some(false)) {
        refuse(&armed.path, "armed: false", "each claim starts the workflow; remove the key", issues);
    }
    let starts = workflow.members_of("steps").into_iter().filter(|(_, step)| step.text("kind") == Some("manual"));
    for (_, step) in starts.skip(1) {
        refuse(&step.path, "a second start", "keep one step of kind manual", issues);
    }
    check_steps(workflow, issues);
    check_texts(workflow, issues);
}

fn check_steps(graph: &Place, issues: &mut Issues) {
    for (_, step) in all_steps(graph) {
        let Some(kind) = Kind::of(&step) else { continue };
        let path = |key| child_path(&step.path, key);
        match kind.name {
            "manual" => {}
            "human" => refuse(&path("kind"), "human", PEOPLE_DECIDE, issues),
            "tool" if step.text("name") == Some("ask_human") => {
                refuse(&path("name"), "ask_human", PEOPLE_DECIDE, issues);
            }
            "workflow" => {
                refuse(&path("kind"), "other workflows", "the content hash does not cover them; use subgraph", issues);
            }
            "http" if step.get("allow_private").is_some_and(|allow| allow.value.as_bool() != Some(false)) => {
                refuse(&path("allow_private"), "allow_private", "only the worker's operator opens addresses", issues);
            }
            name if kind.is_start => refuse(&path("kind"), name, "the claim starts the workflow; use manual", issues),
            _ => {}
        }
    }
}

/// agentd replaces these forms anywhere in a document, before it looks at the steps.
fn check_texts(place: &Place, issues: &mut Issues) {
    if let Some(text) = place.value.as_str() {
        check_text(text, &place.path, issues);
    }
    for item in place.items() {
        check_texts(&item, issues);
    }
    for (key, member) in place.members() {
        check_text(key, &member.path, issues);
        check_texts(&member, issues);
    }
}

fn check_text(text: &str, path: &str, issues: &mut Issues) {
    if text.contains("${") {
        refuse(path, "${…}", "it reads the worker's environment; for a dollar sign, put a space after it", issues);
    }
    for form in ["secret:", "secret-file:", "config."] {
        if text.split("{{").skip(1).any(|rest| rest.trim_start_matches('{').trim_start().starts_with(form)) {
            let why = "it reads the worker's secrets or settings; use a server that the worker's operator declares";
            refuse(path, &format!("{{{{{form}…}}}}"), why, issues);
        }
    }
}
