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
fn hash_at_the_start_of_a_wrapped_line_or_in_a_choice_warns() {
    let lost = |text| [("steps[0].approve", text)];
    assert_warnings(asking("Ask in\n      #finance, and never pay."), &lost("this is lost: #finance, and never pay.;"));
    assert_warnings(asking("Agree.\n      #finance knows."), &lost("this is lost: #finance knows.;"));
    assert_warnings(asking("Follow rule\n      # 4"), &lost("this is lost: # 4;"));
    for intended in ["Agree.\n      # Ask legal", "Agree\n    #due: 2d", "Agree\n# Ask legal"] {
        assert_warnings(asking(intended), &[]);
    }
    let choosing =
        |choice: &str| LOAN.replace("tool: string", &format!("tool:\n    type: string\n    one_of:\n      - {choice}"));
    assert_warnings(choosing("Plan #1"), &[("inputs.tool.one_of[0]", "this is lost: #1;")]);
    assert_warnings(choosing("Channel #tools"), &[("inputs.tool.one_of[0]", "this is lost: #tools;")]);
    assert_warnings(choosing("Saw # the big one"), &[]);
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

fn only_issue(file: &str) -> String {
    let issues = Document::read(file.as_bytes()).expect_err(file);
    assert_eq!(issues.len(), 1, "{issues:?}");
    issues[0].to_string()
}

#[test]
fn issues_say_what_to_write_and_that_is_valid() {
    let file = LOAN.replace("person: workshop", "person: workshop\n    due: 5h");
    for (place, written, repair) in [
        ("loan", "Parental Leave", "parental-leave"),
        ("loan", "parentalLeave", "parental-leave"),
        ("loan", "HR_leave (2027)", "hr-leave-2027"),
        ("loan", "Congé für Große", "conge-fur-grosse"),
        ("agree", "Manager OK?", "manager_ok"),
        ("string", "text", "string"),
        ("string", "integer", "number"),
        ("string", "email", "person"),
        ("string", "Bool", "boolean"),
        ("string", "DATE", "date"),
        ("string", "timestamp", "datetime"),
        ("string", "date[]", "{ type: list, items: date }"),
        ("string", "number?", "{ type: number, optional: true }"),
        ("string", "dropdown", "{ type: string, one_of: [first, second] }"),
        ("5h", "2 days", "2d"),
        ("5h", "2 Weeks", "14d"),
        ("5h", "30min", "30m"),
        ("due", "deadline", "due"),
    ] {
        let issue = only_issue(&file.replace(place, written));
        assert!(issue.ends_with(&format!("; write {repair}")) && !issue.contains('^'), "{issue}");
        read_valid(file.replace(place, repair));
    }
    for (place, unclear) in [
        ("loan", "育児 leave"),
        ("loan", "_"),
        ("agree", "1st"),
        ("5h", "3 working days"),
        ("5h", "1M"),
        ("string", "any"),
    ] {
        let issue = only_issue(&file.replace(place, unclear));
        assert!(!issue.contains("write"), "{issue}");
    }
}

#[test]
fn lookalikes_and_addresses_are_named() {
    for (place, written, repair) in [
        ("- id:", "– id:", "with - instead of –"),
        ("- id: done", "• id: done", "with - instead of •"),
        ("person: workshop", "person：workshop", "after person, write :"),
        ("workshop", "kim@example.com", "write a role"),
    ] {
        let issue = only_issue(&LOAN.replace(place, written));
        assert!(issue.contains(repair), "{issue}");
    }
}

#[test]
fn a_text_that_starts_like_yaml_needs_quotes() {
    for text in [
        "**Approve** when needed",
        "*Only* when needed",
        "* Is it free?",
        "`inputs.days` is small",
        "@workshop decides",
        "% of the price",
        "[The rules](https://example.com) apply",
        "[Urgent]",
        "{name} may have it",
        "\"Free\" means not booked",
        "'Free' means not booked",
        "> 5 days need a reason",
        "- Is it free?",
        "& return it",
        "!Important rule",
    ] {
        let issue = only_issue(&asking(text));
        assert!(issue.starts_with("line 10: ") && issue.contains("in quotes"), "{text}: {issue}");
        assert_warnings(asking(&format!("|\n      {text}")), &[]);
    }
    let with_comma = LOAN.replace("string", "{ type: string, description: A saw, or a drill }");
    assert!(only_issue(&with_comma).contains("a comma ends a text"));
    assert!(only_issue(&asking(r#""See C:\docs""#)).contains("backslash"));
    let issue = only_issue(&asking("\"Agree.\"").replace("    approve", "   approve"));
    assert!(issue.contains("indent") && !issue.contains("a meaning"), "{issue}");
}

#[test]
fn a_key_that_is_indented_into_a_text_is_a_warning() {
    let block = |style: &str, line: &str| asking(&format!("{style}\n      Agrée.\n\n      {line}"));
    for line in [
        "due: 2d",
        "  due: 2 days",
        "next: done # at once",
        "next:",
        "on_reject: agree",
        "evidence: [file]",
        "output: { free: boolean }",
        "check: The tool is named.",
        "advisory: true",
        "- id: second",
    ] {
        for file in [block("|", line), block(">-", line), block("|", line).replace('\n', "\r\n")] {
            let warnings = read_valid(&file).warnings;
            assert_eq!(warnings.iter().map(|warning| warning.line).collect::<Vec<_>>(), [Some(13)], "{file}");
            assert!(warnings[0].message.contains(line.trim()), "{warnings:?}");
        }
    }
    for prose in ["Due: 2d", "next: call the owner", "output: a short note", "check: is it free?", "- person: Kim"] {
        assert_warnings(block("|", prose), &[]);
    }
    let last = "name: p\nsteps: [{ id: z, finish: ok }]\ndescription: |\n  Lend.\n  inputs: { tool: string }";
    assert_warnings(crate::with_frontmatter(last), &[("inputs", "indent it less")]);
    let issue = only_issue(&asking("|\n      Agree.").replace("    person:", "      person:"));
    assert!(issue.starts_with("line 12: steps[0].person: missing; “person: workshop” is a part"), "{issue}");
}

#[test]
fn other_spellings_of_an_input_are_a_warning() {
    for text in ["Lend input.tool.", "Lend Inputs.tool now", "Lend {{tool}}", "Lend {{ tool }} now"] {
        assert_warnings(asking(text), &[("steps[0].approve", "did you mean inputs.tool?")]);
    }
    assert_warnings(asking("Read input.csv and {{other}}."), &[]);
    let file = LOAN.replace("owner:", "toolOwner:").replace("workshop", "tool-owner");
    assert_warnings(file, &[("steps[0].person", "did you mean inputs.toolOwner?")]);
}

#[test]
fn a_copy_from_a_chat_or_a_web_page_gets_its_repair() {
    assert_issues(format!("Here it is:\n\n```md\n{LOAN}```\n"), &[("frontmatter", "inside the code fence")]);
    assert_issues("<!DOCTYPE html><html>", &[("frontmatter", "download the raw file")]);
    assert_issues(LOAN.replace("  tool", "\u{3000}tool"), &[("frontmatter", "ordinary spaces")]);
}
