//! Tests the YAML syntax of the frontmatter.

use crate::{
    MINIMAL_FILE, assert_issues, read_valid, with_agent_keys, with_frontmatter, with_input, with_steps, with_top_keys,
};
use agentprocess::StepKind;

fn outcome(file: &str) -> String {
    let process = read_valid(file).process;
    process
        .steps
        .iter()
        .find_map(|s| if let StepKind::Finish { outcome } = &s.kind { Some(outcome.clone()) } else { None })
        .unwrap()
}

#[test]
fn scalars() {
    // D/Y-01
    let file = with_steps("{ id: a, task: x, person: on }, { id: z, finish: no }");
    assert_eq!((outcome(&file).as_str(), read_valid(&file).process.roles()), ("no", vec!["on"]));
    // D/Y-02
    let done =
        |optional: &str| with_agent_keys(&format!("output: {{ done: {{ type: boolean, optional: {optional} }} }}"));
    assert_issues(done("yes"), &[("steps[0].output.done.optional", "true or false")]);
    read_valid(done("True"));
    read_valid(done("TRUE"));
    // D/Y-03
    for value in ["true", "12", "1e3"] {
        assert_issues(
            MINIMAL_FILE.replace("finish: ok", &format!("finish: {value}")),
            &[("steps[1].finish", "expected text")],
        );
    }
    assert_issues(MINIMAL_FILE.replace("finish: ok", "finish: .inf"), &[("steps[1].finish", "text")]);
    // D/Y-04
    for value in ["~", "Null", ""] {
        assert_issues(
            MINIMAL_FILE.replace("description: d", &format!("description: {value}")),
            &[("description", "expected text")],
        );
    }
    assert_eq!(read_valid(MINIMAL_FILE.replace("description: d", "description: nULL")).process.description, "nULL");
}

#[test]
fn numbers() {
    let n = |kind: &str, list: &str| with_agent_keys(&format!("output: {{ n: {{ type: {kind}, one_of: {list} }} }}"));
    let allowed = |file: &str| {
        read_valid(file).process.steps[0].work().unwrap().output.declared[0].schema.one_of.clone().unwrap()
    };
    // D/Y-05
    let numbers: Vec<_> =
        allowed(&n("number", "[012, 0o17, 0x1F, +3]")).iter().map(agentprocess::json::Value::as_u64).collect();
    assert_eq!(numbers, [Some(12), Some(15), Some(31), Some(3)]);
    // D/Y-06
    for text in ["1_000", "-0x1F", "0b11", "1:30", "0o8"] {
        assert_issues(n("number", &format!("[{text}]")), &[("steps[0].output.n.one_of[0]", "expected number")]);
        read_valid(n("string", &format!("[{text}]")));
    }
    // D/Y-07
    for text in [".inf", "-.INF", ".nan"] {
        assert_issues(n("number", &format!("[{text}]")), &[("steps[0].output.n.one_of[0]", "must be finite")]);
    }
    // YAML-NUM
    assert_issues(n("number", "[1, 12345678901234567890]"), &[("steps[0].output.n.one_of[1]", "exact")]);
    // D/Y-08
    assert_eq!(allowed(&n("date", "[2026-10-06, 2026-10-07]")), ["2026-10-06".into(), "2026-10-07".into()]);
}

/// `audit verify` reads the source of each version again.
#[test]
fn lenient_syntax_that_releases_have_accepted_stays_valid() {
    assert_eq!(outcome(&with_steps("{ id: a, agent: >5 items }, { id: z, finish: ok }")), "ok");
    let unindented = "inputs:\n  x:\n    type: string\n    one_of:\n      - \"two\n      lines\"";
    assert_eq!(
        read_valid(with_top_keys(unindented)).hash,
        read_valid(with_input("{ type: string, one_of: [two lines] }")).hash
    );
}

#[test]
fn tags_anchors_and_documents() {
    // D/Y-09
    assert_eq!(read_valid(MINIMAL_FILE.replace("name: p", "name: !!str 012")).process.name, "012");
    for tag in ["!!binary", "!!timestamp", "!!set", "!custom", "!!python/object:x"] {
        assert_issues(
            MINIMAL_FILE.replace("description: d", &format!("description: {tag} d")),
            &[("description", "unknown tag")],
        );
    }
    // D/Y-10
    let file = |first: &str, second: &str| {
        with_steps(&format!(
            "{{ id: a, agent: x, output: {first} }}, {{ id: b, agent: x, output: {second} }}, {{ id: z, finish: ok }}"
        ))
    };
    let (short, long) =
        (read_valid(file("&o { note: string }", "*o")), read_valid(file("{ note: string }", "{ note: string }")));
    assert_eq!((short.hash, short.process), (long.hash, long.process));
    // D/Y-11
    assert_issues(file("*nope", "{}"), &[("frontmatter", "gives * a meaning")]);
    assert_issues(file("&o { x: *o }", "{}"), &[("frontmatter", "inside")]);
    // D/Y-12
    let line = |n: usize| format!("a{n}: &a{n} [{}]\n", vec![format!("*a{}", n - 1); 10].join(", "));
    let billion_laughs = format!("a0: &a0 [x]\n{}", (1..10).map(line).collect::<String>());
    assert_issues(with_frontmatter(&billion_laughs), &[("frontmatter", "aliases expand too far")]);
    // D/Y-13
    assert_issues(
        with_input(&format!("{{ type: list, one_of: {}", "[".repeat(5000))),
        &[("frontmatter", "nested too deeply")],
    );
    let items = |n: usize| format!("{}{{ type: string }}{}", "{ type: list, items: ".repeat(n), " }".repeat(n));
    assert_issues(with_input(&items(5000)), &[("frontmatter", "nested too deeply")]);
    assert_issues(with_input(&"- ".repeat(20_000)), &[("frontmatter", "YAML")]);
    read_valid(with_input(&items(5)));
    // D/Y-14
    assert_issues(with_frontmatter("name: p\n...\ndescription: d"), &[("frontmatter", "more than one document")]);
    assert_issues(with_frontmatter("%YAML 1.1\nname: p"), &[("frontmatter", "YAML")]);
}

#[test]
fn keys() {
    // D/Y-15
    for key in ["1", "true", "~", "? [a, b] "] {
        assert_issues(with_top_keys(&format!("inputs: {{ {key}: string }}")), &[("inputs", "key must be text")]);
    }
    read_valid(with_top_keys("inputs: { yes: string, 2026-10-06: string, \"1\": string }"));
    // D/Y-17
    let declared = read_valid(with_top_keys("inputs: { __proto__: string, constructor: string, toString: string }"))
        .process
        .inputs
        .declared;
    assert_eq!(declared.iter().map(|f| f.name.as_str()).collect::<Vec<_>>(), ["__proto__", "constructor", "toString"]);
    // D/Y-19
    let assert_duplicate_key = |file: String, path: &str| assert_issues(file, &[(path, "duplicate key")]);
    assert_duplicate_key(with_top_keys("name: p"), "name");
    assert_duplicate_key(with_top_keys("steps: []"), "steps");
    assert_duplicate_key(with_agent_keys("next: y, 'next': z"), "steps[0].next");
    assert_duplicate_key(with_top_keys("inputs: { a: string, \"\\x61\": string }"), "inputs.a");
    assert_duplicate_key(with_input("{ type: string, type: string }"), "inputs.x.type");
    assert_duplicate_key(with_top_keys("requires: { systems: [a], systems: [a] }"), "requires.systems");
    assert_duplicate_key(with_agent_keys("output: { a: string, b: string, a: string }"), "steps[0].output.a");
    assert_duplicate_key(with_agent_keys("check: [{ ask: x, ask: x }]"), "steps[0].check[0].ask");
    // D/Y-20
    let assert_unknown_key = |file: String, path: &str| assert_issues(file, &[(path, "unknown key")]);
    for key in ["version: 1", "x-note: hi", "license: MIT", "data_sources: []", "emails: []", "files: []", "layout: {}"]
    {
        assert_unknown_key(with_top_keys(key), key.split(':').next().unwrap());
    }
    for key in ["description", "for_each", "retry"] {
        assert_unknown_key(with_agent_keys(&format!("{key}: x")), &format!("steps[0].{key}"));
    }
    // The issue lists the keys that are allowed there.
    let issues = agentprocess::Document::read(with_top_keys("version: 1").as_bytes()).unwrap_err();
    assert_eq!(issues[0].message, "unknown key; known here: name, description, inputs, requires, steps");
    let known = "unknown key; known here: id, agent, output, evidence, next, due, check, advisory, workflow";
    assert_issues(with_agent_keys("persn: x"), &[("steps[0].persn", known)]);
    assert_issues(with_agent_keys("evidence: file"), &[("steps[0].evidence", "a list, such as [file]")]);
    for key in ["default", "required", "min"] {
        assert_unknown_key(with_input(&format!("{{ type: string, {key}: x }}")), &format!("inputs.x.{key}"));
    }
    assert_unknown_key(with_top_keys("requires: { systems: [a], tools: [b] }"), "requires.tools");
    assert_unknown_key(with_agent_keys("next: [{ to: z, if: x }, y]"), "steps[0].next[0].if");
    assert_unknown_key(with_agent_keys("check: [{ ask: x, why: y }]"), "steps[0].check[0].why");
    assert_unknown_key(with_agent_keys("'<<': { due: 1d }"), "steps[0].<<");
}

#[test]
fn syntax_errors_have_a_line_number() {
    let assert_line = |frontmatter: &str, line: Option<usize>| {
        let issues = agentprocess::Document::read(with_frontmatter(frontmatter).as_bytes()).unwrap_err();
        assert_eq!((issues.len(), issues[0].path.as_str()), (1, "frontmatter"), "{issues:?}");
        assert!(issues[0].line.is_some() && (line.is_none() || issues[0].line == line), "{issues:?}");
    };
    // D/Y-16
    assert_line("name: p\nsteps:\n\t- a", Some(4));
    assert_line("name: p\ndescription: Note: this", Some(3));
    assert_line("name: p\ndescription: \"x", None);
    assert_line("name: p\nsteps: [a", None);
    // D/Y-18
    assert_line("name: p\ndescription: \"\\ud800\"", Some(3));
    assert_line("name: p\ndescription: \"\u{7}\"", Some(3));
    // The number and length of issues are limited, also for a hostile file.
    let hostile = with_frontmatter(&format!("? {}\n: [{}]", "a".repeat(500_000), "!x a, ".repeat(20_000)));
    let issues = agentprocess::Document::read(hostile.as_bytes()).unwrap_err();
    assert!(issues.len() == 1000 && issues.iter().all(|issue| issue.path.len() < 1100));
}

#[test]
fn issues_have_a_line_number_and_suggestions() {
    let file = "---\r\nname: p\r\ndescription: d\r\ninputs:\r\n  lead: persn\r\nsteps:\r\n  - id: check\r\n    agent: |\r\n      Look.\r\n      Again.\r\n    next:\r\n      - sign\r\n      - to: don\r\n  - id: sign\r\n    aprove: x\r\n  - { id: done, finish: ok, 'nxt': { a: 1 } }\r\n---\r\n";
    let issues: Vec<String> =
        agentprocess::Document::read(file.as_bytes()).unwrap_err().iter().map(ToString::to_string).collect();
    let expected = [
        ("line 5: inputs.lead: unknown type persn", "did you mean person?"),
        ("line 14: steps[1]: exactly one of", ""),
        ("line 15: steps[1].aprove: unknown key", "did you mean approve?"),
        ("line 16: steps[2].nxt: unknown key; known here: id, finish", ""),
        ("line 13: steps[0].next[1].to: no step named don", "did you mean done?"),
    ];
    for (start, end) in expected {
        assert!(issues.iter().any(|issue| issue.starts_with(start) && issue.ends_with(end)), "{start}: {issues:#?}");
    }
    assert_eq!(issues.len(), expected.len(), "{issues:#?}");
    // A missing key of a step, issues behind an alias, a missing key at the top, and a warning.
    let lines = |frontmatter: &str| match agentprocess::Document::read(with_frontmatter(frontmatter).as_bytes()) {
        Ok(document) => document.warnings.iter().map(|issue| issue.line).collect::<Vec<_>>(),
        Err(issues) => issues.iter().map(|issue| issue.line).collect(),
    };
    assert_eq!(lines("name: p\ndescription: d\nsteps:\n  - agent: x\n  - { id: z, finish: ok }"), [Some(5)]);
    assert_eq!(lines("name: p\ndescription: d\nsteps:\n  - &a { id: z, finish: ok }\n  - *a"), [Some(6), Some(6)]);
    assert_eq!(lines("name: p\nsteps:\n  - { id: z, finish: ok }"), [None]);
    assert_eq!(lines("name: p\ndescription: d\nsteps:\n  - id: z\n    finish: failed"), [Some(6)]);
}
