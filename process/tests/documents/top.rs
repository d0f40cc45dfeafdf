//! Tests the top-level keys of the frontmatter, field declarations and lists.

use agentprocess::Document;

use crate::{
    MINIMAL_FILE, assert_issues, read_valid, with_agent_keys, with_frontmatter, with_input, with_steps, with_top_keys,
};

#[test]
fn all_issues_are_reported_together() {
    // D/V-01
    let file = with_frontmatter(
        "name: Bad Name\nextra: 1\nsteps:\n  - { agent: x }\n  - { id: b, agent: x, due: 3w }\n  - { id: c, agent: x, next: nowhere }\n  - { id: z, finish: ok }",
    );
    let issues = [
        ("name", "lower-case letters"),
        ("description", "missing"),
        ("extra", "unknown key"),
        ("steps[0].id", "missing"),
        ("steps[1].due", "m, h or d"),
        ("steps[2].next", "no step named"),
    ];
    assert_issues(file, &issues);
}

#[test]
fn names_and_descriptions() {
    let named = |name: &str| MINIMAL_FILE.replace("name: p", &format!("name: {name}"));
    // D/V-02
    for name in ["Supplier", "a_b", "-a", "a-", "a--b", "a b", "é", "a.b"] {
        assert_issues(named(name), &[("name", "lower-case letters")]);
    }
    assert_issues(named("\"\""), &[("name", "blank")]);
    assert_issues(named(&"a".repeat(65)), &[("name", "lower-case letters")]);
    read_valid(named(&"a".repeat(64)));
    assert_issues(MINIMAL_FILE.replace("name: p\n", ""), &[("name", "missing")]);
    // D/V-03
    for description in ["\"\"", "\" \\t\""] {
        assert_issues(
            MINIMAL_FILE.replace("description: d", &format!("description: {description}")),
            &[("description", "blank")],
        );
    }
    assert_issues(MINIMAL_FILE.replace("description: d", "description: 5"), &[("description", "expected text")]);
    // D/V-04
    let with = |value: &str| with_frontmatter(&format!("name: p\ndescription: d\nsteps: {value}"));
    assert_issues(with("[]"), &[("steps", "at least one")]);
    assert_issues(with("{}"), &[("steps", "expected a list")]);
    assert_issues(with(""), &[("steps", "expected a list")]);
    assert_issues(with("[a]"), &[("steps[0]", "expected a mapping")]);
    assert_issues(with("[~]"), &[("steps[0]", "expected a mapping")]);
}

#[test]
fn field_declarations() {
    // D/V-27
    for kind in ["integer", "String", "any", "number?"] {
        assert_issues(with_input(kind), &[("inputs.x", "unknown type")]);
        assert_issues(with_input(&format!("{{ type: {kind} }}")), &[("inputs.x.type", "unknown type")]);
    }
    for kind in ["~", "[string]", "5"] {
        assert_issues(with_input(kind), &[("inputs.x", "unknown type")]);
    }
    assert_issues(with_input("{ optional: true }"), &[("inputs.x.type", "missing")]);
    assert_issues(with_input("{ type: string, description: 5 }"), &[("inputs.x.description", "expected text")]);
    read_valid(with_input("{ type: string, description: '' }"));
    assert_issues(with_top_keys("inputs: []"), &[("inputs", "expected a mapping")]);
    assert_issues(with_top_keys("inputs: ~"), &[("inputs", "expected a mapping")]);
    assert_issues(with_top_keys("inputs: { '': string }"), &[("inputs", "must not be empty")]);
    read_valid(with_top_keys("inputs: {}"));
    // D/V-28
    assert_issues(with_input("{ type: string, items: string }"), &[("inputs.x.items", "only on a list")]);
    assert_issues(with_input("{ type: list, items: integer }"), &[("inputs.x.items", "unknown type")]);
    assert_issues(with_input("{ type: list, items: [string] }"), &[("inputs.x.items", "type")]);
    assert_issues(with_input("{ type: list, items: { optional: true } }"), &[("inputs.x.items.type", "missing")]);
    read_valid(with_input("{ type: list }"));
    // D/V-29
    assert_issues(with_input("{ type: string, one_of: low }"), &[("inputs.x.one_of", "expected a list")]);
    assert_issues(with_input("{ type: string, one_of: [] }"), &[("inputs.x.one_of", "at least one")]);
    let cases = [
        ("string", "low, 3"),
        ("number", "1, \"1\""),
        ("boolean", "true, yes"),
        ("date", "2026-10-06, 06/10/2026"),
        ("datetime", "\"2026-10-06T09:00:00Z\", \"2026-10-06T09:00:00\""),
        ("person", "a@b, sam"),
        ("string", "low, ~"),
        ("number", "1, ~"),
    ];
    for (kind, list) in cases {
        let shape = format!("{{ type: {kind}, one_of: [{list}] }}");
        let word = format!("expected {kind}");
        assert_issues(with_input(&shape), &[("inputs.x.one_of[1]", &word)]);
        assert_issues(with_input(&format!("{{ type: list, items: {shape} }}")), &[("inputs.x.items.one_of[1]", &word)]);
        assert_issues(with_agent_keys(&format!("output: {{ x: {shape} }}")), &[("steps[0].output.x.one_of[1]", &word)]);
    }
    for kind in ["list", "object"] {
        assert_issues(with_input(&format!("{{ type: {kind}, one_of: [[]] }}")), &[("inputs.x.one_of", "not allowed")]);
    }
}

#[test]
fn evidence_and_systems() {
    // D/V-30
    for (value, path) in
        [("file", ""), ("~", ""), ("[photo]", "[0]"), ("[File]", "[0]"), ("[~]", "[0]"), ("[link, x]", "[1]")]
    {
        assert_issues(
            with_agent_keys(&format!("evidence: {value}")),
            &[(&format!("steps[0].evidence{path}"), "expected")],
        );
    }
    for value in ["[file, link]", "[]", "[link, link]"] {
        let work = read_valid(with_agent_keys(&format!("evidence: {value}"))).process.steps[0].work().unwrap().clone();
        let words: Vec<&str> = work.evidence.unwrap().iter().map(|kind| kind.as_str()).collect();
        assert_eq!(format!("[{}]", words.join(", ")), value);
    }
    // D/V-31
    let assert_requires_issue = |value: &str, path: &str, message: &str| {
        assert_issues(with_top_keys(&format!("requires: {value}")), &[(path, message)]);
    };
    assert_requires_issue("[salesforce]", "requires", "expected a mapping");
    assert_requires_issue("~", "requires", "expected a mapping");
    assert_requires_issue("{}", "requires.systems", "missing");
    assert_requires_issue("{ systems: salesforce }", "requires.systems", "expected a list");
    assert_requires_issue("{ systems: [] }", "requires.systems", "at least one");
    assert_requires_issue("{ systems: [Sales Force] }", "requires.systems[0]", "lower-case letters");
    assert_requires_issue("{ systems: [crm, crm] }", "requires.systems[1]", "twice");
    assert_requires_issue("{ systems: [1] }", "requires.systems[0]", "expected text");
    assert_eq!(read_valid(with_top_keys("requires: { systems: [crm, erp] }")).process.systems, ["crm", "erp"]);
}

#[test]
fn folder_names_and_null_values() {
    // D/V-32
    let file = MINIMAL_FILE.replace("name: p", "name: supplier-onboarding");
    let read = |folder, file: &str| Document::read_in_folder(Some(folder), file.as_bytes());
    let issues = read("supplier", &file).unwrap_err();
    assert!(issues.len() == 1 && issues[0].path == "name", "{issues:?}");
    assert!(issues[0].message.contains("folder is named supplier"), "{issues:?}");
    assert!(read("supplier-onboarding", &file).is_ok());
    // The folder issue is reported together with other issues.
    let issues = read("supplier", &file.replace("description:", "describe:")).unwrap_err();
    let paths: Vec<_> = issues.iter().map(|issue| issue.path.as_str()).collect();
    assert!(paths.contains(&"name") && paths.contains(&"description"), "{issues:?}");
    // D/V-33
    for key in ["next", "due", "output", "evidence", "check"] {
        let path = format!("steps[0].{key}");
        let word = if key == "check" { "list of questions" } else { "expected" };
        assert_issues(with_agent_keys(&format!("{key}: ~")), &[(&path, word)]);
    }
    let approve =
        |key: &str| with_steps(&format!("{{ id: a, approve: x, person: r, {key}: ~ }}, {{ id: z, finish: ok }}"));
    assert_issues(approve("on_reject"), &[("steps[0].on_reject", "expected text, not null: remove the key")]);
    assert_issues(with_top_keys("requires: ~"), &[("requires", "not null")]);
}
