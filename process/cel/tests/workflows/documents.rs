use agentprocess::Issue;
use agentprocess::json::{self, Value};
use quorate_workflow::read;

use crate::{paths, with_step, workflow};

fn issues(text: &str) -> Vec<Issue> {
    read(text.as_bytes()).err().unwrap_or_default()
}

/// A workflow with this many steps.
fn wide(steps: usize) -> String {
    workflow(&(2..steps).map(|n| format!("s{n}: {{ kind: noop, depends_on: [go] }}")).collect::<Vec<_>>().join(","))
}

#[test]
fn verdicts_agree_with_the_recorded_ones_of_agentd() {
    let Some(folder) = crate::reference_data::find_or_skip("agentd/cases") else { return };
    let files = std::fs::read_dir(folder).unwrap();
    let mut count = 0;
    for file in files {
        let case = json::parse(&std::fs::read(file.unwrap().path()).unwrap(), 100).unwrap();
        let case = case.as_object().unwrap();
        // One case only describes its document.
        let issues = issues(&case.get("document").map_or_else(|| wide(513), Value::to_string));
        assert_eq!(issues.is_empty(), case.get("verdict") == Some(&"valid".into()), "{case}: {issues:?}");
        count += 1;
    }
    assert!(count > 60);
}

#[test]
fn each_kind_accepts_its_fields_and_no_others() {
    let starts = "a2a correlate event loop manual once schedule signal stream subscribe webhook";
    let steps = json::parse(include_bytes!("../../proof/steps.json"), 100).unwrap();
    assert_eq!(steps.as_object().unwrap().len(), 74);
    for (kind, step) in steps.as_object().unwrap().iter() {
        let mut step = step.as_object().unwrap().clone();
        step.set("kind", kind);
        if !starts.split(' ').any(|start| start == kind) {
            step.set("depends_on", "go");
        }
        assert_eq!(read(workflow(&format!("x: {step}")).as_bytes()).unwrap().warnings, [], "{kind}");
        assert_eq!(paths(&issues(&workflow(&format!("x: {}", step.set("colour", "red"))))), ["steps.x.colour"]);
    }
}

#[test]
fn an_invalid_field_is_one_issue_at_its_place() {
    for (fields, place) in [
        ("kind: sleep", "duration"),
        ("kind: sleep, duration: 1h30m", "duration"),
        ("kind: once", "depends_on"),
        ("kind: noop, when: 'a &&'", "when"),
        ("kind: noop, when: { noul: a, confidence: 2 }", "when.confidence"),
        ("kind: noop, on_error: 'goto:ghost'", "on_error"),
        ("kind: wait, on: signal, on_timeout: ghost", "on_timeout"),
        ("kind: wait, on: signal, from: a", "from"),
        ("kind: assign, value: 'CEL: has(a)'", "value"),
        ("kind: assign, value: [{ a: '{{ steps.ghost | 1 }}' }]", "value[0].a"),
        ("kind: validate, value: 1, schema: { items: { pattern: a+ } }", "schema.items.pattern"),
        ("kind: http, url: u, breaker: { failures: 1 }", "breaker.cooldown"),
        ("kind: http, url: u, rate: 0/1s", "rate"),
        ("kind: subagent, template: t, tools: []", "tools"),
        ("kind: a2a.send, to: a, args: {}", "args"),
        ("kind: decide, state: s, questions: { q: { choice: [a, a] } }", "questions.q.choice"),
        ("kind: subgraph, body: { steps: { a: { kind: noop, depends_on: [go] } } }", "body.steps.a.depends_on[0]"),
        ("kind: race, branches: { l: { steps: { a: { kind: human, question: q } } } }", "branches.l.steps.a.kind"),
    ] {
        assert_eq!(paths(&issues(&with_step(fields))), [format!("steps.x.{place}")], "{fields}");
    }
}

#[test]
fn steps_must_be_reachable_and_ordered() {
    let check = |steps: &str| paths(&issues(&workflow(steps))).join(" ");
    assert_eq!(check("a: { kind: noop }, b: { kind: noop, depends_on: a }"), "steps.a");
    assert_eq!(check("a: { kind: noop }, b: { kind: wait, on: run, depends_on: go, on_timeout: a }"), "");
    assert_eq!(check("a: { kind: noop, depends_on: [go, b] }, b: { kind: noop, depends_on: a }"), "steps.a.depends_on");
    let write = |after| format!("{{ kind: assign, value: 1, writes: v, depends_on: {after} }}");
    assert_eq!(check(&format!("a: {}, b: {}", write("go"), write("go"))), "steps.b");
    assert_eq!(check(&format!("a: {}, b: {}", write("go"), write("a"))), "");
    let switch = "{ kind: switch, depends_on: go, on: x, cases: { true: a, 200: b } }";
    assert_eq!(check(&format!("s: {switch}, a: {}, b: {}", write("s"), write("s"))), "");
}

#[test]
fn all_issues_have_lines_in_yaml_and_json() {
    let lines = |text: &str| issues(text).iter().map(ToString::to_string).collect::<Vec<_>>();
    let yaml = "---\nname: w\nsteps:\n  start: { kind: manual }\n  a: { kind: slep }\n  end:\n    kind: finish\n    depends_on: [stat]\n";
    let expected = [
        "line 5: steps.a.kind: unknown kind slep; did you mean sleep?",
        "line 8: steps.end.depends_on[0]: no step at this level has the id stat; did you mean start?",
    ];
    assert_eq!(lines(yaml), expected);
    assert_eq!(lines(&format!("\u{feff}{}", yaml.replace('\n', "\r\n"))), expected);
    let json = "{\n\t\"name\": \"w\",\n\t\"steps\": {\"go\": {\"kind\": \"manual\"}}\n}";
    assert_eq!(lines(json), ["line 3: steps: a step of kind finish is needed"]);
}

#[test]
fn mistakes_that_agentd_loads_are_warnings() {
    for (fields, place) in [
        ("kind: map, over: [], expr: 'item +'", "expr"),
        ("kind: finish, output: { a: 'CEL: (' }", "output.a"),
        ("kind: template, text: '{{inputs.a}'", "text"),
        ("kind: http, url: u, body: '{{steps.ghost}}'", "body"),
        ("kind: switch, on: x, cases: { a: ghost }", "cases.a"),
        ("kind: noop, retry: 3", "retry"),
    ] {
        assert_eq!(paths(&read(with_step(fields).as_bytes()).unwrap().warnings), [format!("steps.x.{place}")]);
    }
}

#[test]
fn other_files_and_huge_documents_are_refused() {
    for file in [&b""[..], b"[]", b"a: [", b"\xff", b"a: 1\n---\nb: 2", &b"[".repeat(100_000), &b" ".repeat(2 << 20)] {
        assert_eq!(paths(&read(file).unwrap_err()), ["file"]);
    }
    assert_eq!(issues(&wide(512)), []);
    assert_eq!(paths(&issues(&wide(513))), ["steps"]);
}

/// A test's thread has the same stack as the server's.
#[test]
fn no_expression_overflows_the_stack() {
    let check = |expression: String| issues(&with_step(&format!("kind: noop, when: '{expression}'")));
    assert_eq!(check(format!("{}1{}", "f(".repeat(20), ")".repeat(20))), []);
    assert_eq!(check(format!("{}1{}", "f(".repeat(99), ")".repeat(99))).len(), 1);
    for part in
        ["(", "[", "{", "!", "-", "-!", "f(", "a.", "a+", "a||", "a?b:", "a?", "a[", "A{a:", "a.all(x,", "é", "\"é\\"]
    {
        for bytes in [4000, 100_000] {
            assert_eq!(check(format!("{}a)", part.repeat(bytes / part.len()))).len(), 1, "{part}");
        }
    }
}
