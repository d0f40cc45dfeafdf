//! Uses the library with the names of release 2b474ee.
#![allow(deprecated, reason = "these names are tested")]

use agentprocess::time::Span;
use agentprocess::{
    CHECK, DataPath, Document, EvidenceKind, FieldType, ISSUES_MAX, IssueList, Offer, PARALLEL, Shape, Step, Target,
    json, person_valid, shown,
};

const FILE: &[u8] = b"---
name: p
description: d
inputs: { owner: person }
steps:
  - { id: a, agent: x, due: 1m, evidence: [file], check: good, output: { who: person }, next: [f, z] }
  - { id: f, parallel: [b, d], next: e }
  - { id: b, agent: x, next: c }
  - { id: c, agent: x, next: join }
  - { id: d, agent: x, next: join }
  - { id: e, approve: x, person: lead, due: 2m }
  - { id: z, finish: ok }
---
";

#[test]
fn a_document_tells_what_it_needs() {
    assert_eq!(Document::read_in(Some("other"), FILE).unwrap_err()[0].path, "name");
    let document = Document::read_in(Some("p"), FILE).unwrap();
    assert_eq!(document.process.profiles(), [PARALLEL, CHECK]);
    assert_eq!(document.process.tools_needed(), ["upload"]);
    let issues = document.not_offered(&Offer { profiles: &[PARALLEL], tools: &["upload"] });
    assert_eq!(issues.iter().map(|issue| &issue.path).collect::<Vec<_>>(), ["steps[0].check"]);
}

#[test]
fn steps_and_routes_are_looked_up() {
    let process = Document::read(FILE).unwrap().process;
    let next = |index: usize| &process.steps[index].work().unwrap().next;
    assert_eq!((process.chosen(next(0), "z"), process.chosen(next(0), "b")), (Some(Target::Step(6)), None));
    assert_eq!((next(0).single(), next(3).single()), (None, Some(Target::Join)));
    assert_eq!(process.branch_steps(process.steps[2].branch.unwrap()).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(process.steps[1].kind_word(), "parallel");
    assert_eq!(process.steps.iter().filter_map(Step::due).collect::<Vec<_>>(), [Span(60_000), Span(120_000)]);
    assert_eq!(process.path_name(&DataPath::Input("owner".into())), "inputs.owner");
    assert_eq!(process.path_name(&DataPath::Output { step: 0, field: "who".into() }), "steps.a.output.who");
    assert_eq!(EvidenceKind::named("link").map(EvidenceKind::word), Some("link"));
}

#[test]
fn values_are_checked() {
    let kind = FieldType::named("date").unwrap();
    assert_eq!((kind.word(), kind.holds(&"2026-01-31".into()), kind.holds(&"soon".into())), ("date", true, false));
    assert!(!Shape { kind, optional: false, one_of: None, items: None }.accepts(&"soon".into()));
    assert!(person_valid("mira@example.com") && !person_valid("mira"));
    assert_eq!(json::size(br#"[ "ab", 1 ]"#), json::Size { compact: 8, structure: 4 });
    assert!(shown("x") == "x" && shown(&"x".repeat(10_000)).len() < 10_000);

    let (inputs, mut issues) = (Document::read(FILE).unwrap().process.inputs, IssueList::default());
    inputs.judge("inputs", &json::Object::new(), &mut issues);
    assert!(!issues.is_empty() && !issues.full());
    (0..ISSUES_MAX).for_each(|number| issues.add(number.to_string()));
    assert!(issues.full());
}
