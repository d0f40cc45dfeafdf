//! Files as people save and paste them.

use agentprocess::Document;

use crate::{assert_issues, assert_warnings, read_valid};

const LOAN: &str = "---
name: loan
description: Lend a tool.
inputs:
  tool: string
  days: number
  owner: person
steps:
  - id: agree
    approve: Agree if it is free.
    person: workshop
  - id: done
    finish: lent
---
";

fn asking(text: &str) -> String {
    LOAN.replace("Agree if it is free.", text)
}

#[test]
fn hash_in_text_warns_with_the_lost_text() {
    let lost = |text| [("steps[0].approve", text)];
    assert_warnings(asking("Prüfe für Regel #4 und mehr."), &lost("this is lost: #4 und mehr.;"));
    assert_warnings(asking("Follow rule # 4").replace('\n', "\r\n"), &lost("this is lost: # 4;"));
    assert_eq!(read_valid(asking("See\n      rule #4")).warnings.len(), 1);
    for intended in ["Agree. # Ask legal", "Agree   # Ask legal", "\"Rule #4\"", "|\n      Rule #4", "Use C#"] {
        assert_warnings(asking(intended), &[]);
    }
    assert_warnings(LOAN.replace("days: number", "days: number #whole days"), &[]);
}

#[test]
fn smart_quotes_are_a_warning() {
    let file = LOAN.replace("tool: string", "tool: { type: string, one_of: [“Saw”, “Drill, small”] }");
    let expected =
        [("inputs.tool.one_of[0]", "“Saw”"), ("inputs.tool.one_of[1]", "“Drill"), ("inputs.tool.one_of[2]", "small”")];
    assert_warnings(file, &expected);
    assert_warnings(LOAN.replace("lent", "‘lent’"), &[("steps[1].finish", "curly quotes")]);
    assert_warnings(asking("“Free” means “not booked”"), &[]);
}

#[test]
fn grouped_digits_are_a_warning() {
    let choices = |list: &str| LOAN.replace("days: number", &format!("days: {{ type: number, one_of: {list} }}"));
    assert_warnings(choices("[1,000]"), &[("inputs.days.one_of[1]", "leading zeros")]);
    assert_warnings(choices("[2.500]"), &[("inputs.days.one_of[0]", "write 2500")]);
    assert_warnings(choices("[0, 0.500, 1.125, 10]"), &[]);
}

#[test]
fn path_typo_is_a_warning() {
    assert_warnings(asking("Agree if inputs.dyas is small."), &[("steps[0].approve", "did you mean inputs.days?")]);
    assert_warnings(asking("See steps.agre.note."), &[("steps[0].approve", "did you mean steps.agree?")]);
    assert_warnings(asking("Check the inputs. Lend inputs.tool for (inputs.days), as steps.agree.note says."), &[]);
}

#[test]
fn role_is_input_is_a_warning() {
    assert_warnings(LOAN.replace("workshop", "owner"), &[("steps[0].person", "did you mean inputs.owner?")]);
    assert_warnings(LOAN.replace("workshop", "initator"), &[("steps[0].person", "did you mean initiator?")]);
}

#[test]
fn colon_in_text_is_named() {
    assert_issues(asking("Ask this: is it free?"), &[("frontmatter", "if a text has a colon, put it in quotes")]);
}

#[test]
fn tabs_are_named() {
    assert_issues(LOAN.replace("  - id: agree", "\t- id: agree"), &[("frontmatter", "tabs")]);
}

#[test]
fn no_break_spaces_are_one_issue() {
    let file = LOAN.replace("  ", "\u{a0}\u{a0}");
    assert_issues(&file, &[("frontmatter", "no-break spaces")]);
    assert_eq!(Document::read(file.as_bytes()).unwrap_err()[0].line, Some(5));
    // In a text they are valid, and hide no other issue.
    let file = asking("At most 5\u{a0}kg.");
    assert_warnings(&file, &[]);
    assert_issues(file.replace("number", "nmber"), &[("inputs.days", "unknown type")]);
}

#[test]
fn code_fence_and_other_starts_are_named() {
    assert_issues(format!("```markdown\n{LOAN}```\n"), &[("frontmatter", "remove the code fence")]);
    assert_issues(format!("\n{LOAN}"), &[("frontmatter", "remove the blank")]);
    assert_issues(LOAN.replace("---", "—"), &[("frontmatter", "three hyphens")]);
}

#[test]
fn archives_and_other_encodings_are_named() {
    assert_issues(b"PK\x03\x04\x14\x00\xff", &[("file", "an archive")]);
    assert_issues(b"%PDF-1.7\n\xe2\xe3", &[("file", "a PDF")]);
    let utf16: Vec<u8> = format!("\u{feff}{LOAN}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_issues(utf16, &[("file", "UTF-16; save it as UTF-8")]);
    assert_issues(b"---\nname: p\ndescription: caf\xe9\n---\n", &[("file", "not valid UTF-8 in line 3")]);
}
