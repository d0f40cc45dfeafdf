//! Compares three validations of arguments: ours, a complete validator with our schemas, and one with the schemas of
//! the specification.

use agentprocess::IssueList;
use agentprocess::json::{self, Object, Value};
use quorate_testing::results::{ours, read, upstream, validator};

use crate::api::calls::schema::ROOT;
use crate::api::tools::{Tool, tools};

/// A valid call of each tool with all arguments.
const VALID_CALLS: [(&str, &str); 14] = [
    ("describe", "{}"),
    ("list_processes", r#"{"cursor":"c"}"#),
    ("start_run", r#"{"process":"p","version":1,"inputs":{"n":1},"mode":"test","requestId":"r"}"#),
    ("get_run", r#"{"runId":"r_1"}"#),
    ("get_work", r#"{"limit":20,"cursor":"c","process":"p"}"#),
    ("claim", r#"{"runId":"r_1","stepId":"a","requestId":"r"}"#),
    ("renew", r#"{"token":"t","progress":"p","requestId":"r"}"#),
    ("upload", r#"{"fileName":"f","contentType":"text/plain","contentBase64":"AA==","requestId":"r"}"#),
    (
        "submit",
        r#"{"token":"t","output":{"n":1},"evidence":[{"kind":"file","ref":"f_1"},{"kind":"link","ref":"x"}],
            "summary":"s","next":"a","reason":"r","requestId":"r"}"#,
    ),
    ("escalate", r#"{"token":"t","note":"n","requestId":"r"}"#),
    (
        "decide",
        r#"{"runId":"r_1","workItemId":"w_1","snapshot":"s","decision":"completed","output":{},"evidence":[],
            "summary":"s","next":"a","reason":"r","note":"n","requestId":"r"}"#,
    ),
    ("cancel", r#"{"runId":"r_1","reason":"x","requestId":"r"}"#),
    ("send_event", r#"{"runId":"r_1","name":"pay","data":{"n":1},"requestId":"r"}"#),
    ("list_runs", r#"{"process":"p","state":"ended","inputs":{"n":1},"limit":1,"cursor":"c"}"#),
];

/// Values of all JSON types, and the limits of all arguments.
fn values() -> Vec<Value> {
    let mut values: Vec<Value> = [
        "null",
        "true",
        "{}",
        "[]",
        "\"\"",
        "\"x\"",
        "0",
        "1",
        "2.5",
        "-1",
        "100",
        "101",
        "1.0",
        "1e2",
        "1e300",
        "9007199254740991",
        "9007199254740993",
        r#"{"a":{"b":[1]}}"#,
        "[1]",
        "[{}]",
        r#"[{"kind":"file"}]"#,
        r#"[{"kind":"photo","ref":"x"}]"#,
        r#"[{"kind":"file","ref":""}]"#,
        r#"[{"kind":"link","ref":"x","url":"y"}]"#,
        r#"[{"kind":"link","ref":"x"}]"#,
        r#"[{"kind":"link","ref":1}]"#,
        "\"live\"",
        "\"prod\"",
        "\"active\"",
        "\"done\"",
        "\"approved\"",
        "\"rejected\"",
        "\"returned\"",
        "\"failed\"",
        "\"Failed\"",
    ]
    .iter()
    .map(|text| json::parse(text.as_bytes(), 100).unwrap())
    .collect();
    for length in [128, 129, 160, 161, 255, 256, 2000, 2001, 4000, 4001] {
        // Code points, not bytes (SUMMARY-LEN).
        values.push("\u{1f600}".repeat(length).into());
    }
    values
}

/// The valid call of a tool, and variants that differ in one argument.
fn calls(tool: &Tool) -> Vec<Value> {
    let text = VALID_CALLS.iter().find(|(name, _)| *name == tool.name).unwrap().1;
    let Value::Object(valid) = json::parse(text.as_bytes(), 100).unwrap() else { panic!("{text}") };
    let mut calls = vec![Value::Object(valid.clone()), Value::Object(Object::new())];
    let names: Vec<String> = valid.iter().map(|(name, _)| name.to_owned()).collect();
    for name in names.iter().map(String::as_str).chain(["unknown", "__proto__"]) {
        let mut without = valid.clone();
        without.remove(name);
        calls.push(without.into());
        for value in values() {
            let mut changed = valid.clone();
            changed.set(name, value);
            calls.push(changed.into());
        }
    }
    calls
}

/// The keywords that [`crate::api::calls::schema`] supports, and those that do not affect validity.
const KEYWORDS: [&str; 14] = [
    "type",
    "properties",
    "required",
    "additionalProperties",
    "items",
    "minLength",
    "maxLength",
    "enum",
    "minimum",
    "maximum",
    "$schema",
    "$id",
    "title",
    "description",
];

fn check_keywords(schema: &serde_json::Value) {
    let schema = schema.as_object().unwrap();
    for keyword in schema.keys() {
        assert!(KEYWORDS.contains(&keyword.as_str()), "{keyword} is not supported");
    }
    schema.get("properties").iter().flat_map(|p| p.as_object().unwrap().values()).for_each(check_keywords);
    schema.get("items").into_iter().for_each(check_keywords);
}

fn issues(tool: &Tool, call: &Value) -> Vec<String> {
    let mut issues = IssueList::default();
    tool.schema().validate(ROOT, call, &mut issues);
    issues.into_vec()
}

#[test]
fn all_validators_agree() {
    let theirs = upstream();
    let mut count = 0;
    for tool in tools() {
        let file = format!("tools/{}.arguments.json", tool.name);
        let ours = validator(&read(&ours().join(&file)));
        let theirs = theirs.as_ref().map(|folder| validator(&read(&folder.join(&file))));
        for call in calls(tool) {
            let found = issues(tool, &call);
            let plain: serde_json::Value = serde_json::from_str(&call.to_string()).unwrap();
            assert_eq!(found.is_empty(), ours.is_valid(&plain), "{}: {found:?} {call}", tool.name);
            if let Some(theirs) = &theirs {
                assert_eq!(found.is_empty(), theirs.is_valid(&plain), "{}: {found:?} {call}", tool.name);
            }
            count += 1;
        }
    }
    assert!(count > 1000, "{count}");
}

#[test]
fn the_valid_call_of_each_tool_is_valid() {
    for tool in tools() {
        assert_eq!(issues(tool, &calls(tool)[0]), Vec::<String>::new(), "{}", tool.name);
    }
    assert_eq!(tools().len(), VALID_CALLS.len());
}

#[test]
fn schemas_are_valid_and_describe_each_argument() {
    let folders = ["tools", "shared"].map(|f| std::fs::read_dir(ours().join(f)).unwrap());
    for file in folders.into_iter().flatten().map(|f| f.unwrap().path()) {
        let schema = read(&file);
        let wanted = file.file_name().unwrap().to_str().unwrap().trim_end_matches(".json").replace('.', ":");
        let id = schema["$id"].as_str().unwrap();
        assert!(id.starts_with("urn:quorate:core-2:") && id.ends_with(&wanted), "{id}");
        assert!(jsonschema::meta::is_valid(&schema), "{id}");
        validator(&schema);
        if id.ends_with(":arguments") {
            let properties = schema["properties"].as_object().unwrap();
            assert!(properties.values().all(|p| p["description"].is_string()), "{id}");
            check_keywords(&schema);
        }
    }
}

#[test]
fn list_runs_says_that_inputs_must_match_exactly() {
    let schema = read(&ours().join("tools/list_runs.arguments.json"));
    let description = schema["properties"]["inputs"]["description"].as_str().unwrap();
    assert!(description.contains("a misspelt name, or a number sent as a string, finds nothing"), "{description}");
}

#[test]
fn there_is_a_schema_for_each_of_the_protocol() {
    let Some(theirs) = upstream() else { return };
    let index = read(&theirs.join("index.json"));
    let shared = index["shared"].as_object().unwrap().values();
    let tools = index["tools"].as_object().unwrap().values().flat_map(|tool| tool.as_object().unwrap().values());
    let files: Vec<&str> = shared.chain(tools).map(|file| file.as_str().unwrap()).collect();
    let exists = |file: &&str| ours().join(file).exists() || ours().join("shared").join(file).exists();
    let missing: Vec<_> = files.iter().filter(|file| !exists(file)).collect();
    assert!(missing.is_empty() && files.len() == 35, "{missing:?}");
}

/// These numbers would be rounded as doubles.
#[test]
fn numbers_are_compared_exactly() {
    let tool = tools().iter().find(|t| t.name == "get_work").unwrap();
    for (limit, valid) in
        [("100.0000000000000000000000001", false), ("1.000", true), ("0.9999999999999999999999", false)]
    {
        let call = json::parse(format!("{{\"limit\":{limit}}}").as_bytes(), 10).unwrap();
        assert_eq!(issues(tool, &call).is_empty(), valid, "{limit}");
    }
}
