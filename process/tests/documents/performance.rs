//! Checks that validation and maps stay fast for large input.

use std::fmt::Write as _;
#[expect(clippy::disallowed_types, reason = "this test measures time")]
use std::time::Instant;

use agentprocess::json::parse;
use agentprocess::map::{self, MapOptions};
use agentprocess::{Document, Field, FieldType, Fields, IssueList, ValueSchema};

#[test]
#[expect(clippy::disallowed_types, reason = "this test measures time")]
fn validating_many_fields_is_not_quadratic() {
    let names: Vec<String> = (0..40_000).map(|n| format!("a_field_with_a_name_{n}")).collect();
    let shape = ValueSchema { kind: FieldType::Number, optional: false, one_of: None, items: None };
    let declared = names.iter().map(|name| Field { name: name.clone(), schema: shape.clone() });
    let fields = Fields { declared: declared.collect(), source: None };
    let mut given = String::from("{\"z\":0");
    for name in names.iter().rev() {
        write!(given, ",\"{name}\":0").unwrap();
    }
    let given = parse(format!("{given}}}").as_bytes(), 9).unwrap();
    let start = Instant::now();
    let mut issues = IssueList::default();
    fields.validate("output", given.as_object().unwrap(), &mut issues);
    // Looking up each field by linear search takes 800 million comparisons, which is several seconds.
    assert!(start.elapsed() < std::time::Duration::from_secs(1), "{:?}", start.elapsed());
    assert_eq!(issues.into_vec(), ["output.z: not declared"]);
}

#[test]
#[expect(clippy::disallowed_types, reason = "this test measures time")]
fn the_largest_map_is_drawn_quickly() {
    // Each step leads to the next three: almost as many lines as a map may have.
    let mut file = String::from("---\nname: p\ndescription: d\nsteps:\n");
    for n in 0..297 {
        writeln!(file, "  - {{ id: s{n}, agent: x, next: [s{}, s{}, s{}] }}", n + 1, n + 2, n + 3).unwrap();
    }
    file += "  - { id: s297, agent: x }\n  - { id: s298, agent: x }\n  - { id: s299, finish: ok }\n---\n";
    let process = Document::read(file.as_bytes()).unwrap().process;
    let start = Instant::now();
    let svg = map::svg(&process, &MapOptions::default());
    assert!(start.elapsed() < std::time::Duration::from_secs(1), "{:?}", start.elapsed());
    assert!(svg.matches("class=\"line\"").count() > 890, "not drawn");
}
