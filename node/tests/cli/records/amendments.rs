//! Corrections and left-out actions in the story, in searches and in signed exports.

use agentprocess::json::Object;
use quorate_audit::record::{AuditKey, Chain};

use super::*;

const TWO_APPROVALS: &str = "---
name: case
description: d
steps:
  - { id: propose, agent: Propose. }
  - { id: first, approve: Allow?, person: finance }
  - { id: second, approve: Allow?, person: finance }
  - { id: make, agent: Make. }
  - { id: done, finish: done }
---
";
const CORRECTABLE: &str = "    approvals: { first: { above: { EUR: 1 } }, second: { above: { EUR: 2 } } }
    same_approver: true
    require: { /amount: { at_most: { EUR: 500 } } }
    correctable: [/amount, /to]
";

impl Case {
    async fn amend(&self, route: &str, mut request: Value) {
        let item = self.item().await;
        request["snapshot"] = item["snapshot"].clone();
        let admin = self.dev.json["admin"][0].as_str().unwrap();
        let url = format!("{admin}/admin/v1/work/{}/{route}", item["id"].as_str().unwrap());
        let (status, answer) = http("POST", &url, token(&self.dev.json, "fin@example.com"), &request.to_string()).await;
        assert_eq!(status, 200, "{answer}");
    }
}

/// Action 2 is left out. Action 1 gets another recipient as action 3, and another amount as action 4.
async fn amended_case() -> Case {
    let case = Case::start(TWO_APPROVALS, CORRECTABLE, json!({})).await;
    let claim = case.claim("propose").await;
    assert!(!case.propose(&claim, json!({ "amount": 4800 })).await);
    assert!(case.propose(&claim, json!({ "amount": 48, "to": "ada@acme.example", "reference": "INV-1" })).await);
    assert!(case.propose(&claim, json!({ "amount": 7, "to": "bo@acme.example", "reference": "INV-2" })).await);
    case.submit(&claim, json!({}), "Two payments.").await;
    assert!(case.is_found("/", "ada%40acme.exam").await && !case.is_found("/", "zoe").await);
    case.amend("correct", json!({ "action": 1, "pointer": "/to", "value": "zoë@acme.example" })).await;
    assert!(case.is_found("/", "zoe").await);
    case.amend("approve-some", json!({ "leaveOut": [2] })).await;
    case.amend("correct", json!({ "action": 3, "pointer": "/amount", "value": "40", "note": "No postage" })).await;
    case.approve().await;
    case.approve().await;
    let claim = case.claim("make").await;
    case.execute(&claim, 4, "T-4711").await;
    case.submit(&claim, json!({}), "Paid.").await;
    case
}

/// Changes the lines of an export, and signs it anew.
fn forged(export: &str, change: impl FnOnce(&mut Vec<String>)) -> String {
    let mut lines: Vec<_> = export.lines().map(str::to_owned).collect();
    lines.pop();
    change(&mut lines);
    let mut chain = Chain::default();
    let mut file = Vec::new();
    for line in lines {
        let mut fields = agentprocess::json::parse(line.as_bytes(), 100).unwrap().as_object().unwrap().clone();
        fields.remove("prev");
        let kind = fields.remove("type").unwrap();
        file.extend(chain.line(kind.as_str().unwrap(), fields));
    }
    file.extend(chain.sign(&AuditKey::new(&[7; 32]), Object::new()));
    String::from_utf8(file).unwrap()
}

/// In each line that has `part`.
fn replaced(export: &str, part: &str, old: &str, new: &str) -> String {
    forged(export, |lines| {
        for line in lines.iter_mut().filter(|line| line.contains(part)) {
            *line = line.replace(old, new);
        }
    })
}

/// The second decision of the first approval is missing, and so is each sign that it was needed.
fn with_void_approval(export: &str) -> String {
    forged(export, |lines| {
        let correction = lines.iter().position(|line| line.contains("No postage")).unwrap();
        lines[correction] = lines[correction].replace(r#""first""#, r#""other""#);
        lines.remove(correction + 1);
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn the_story_has_both_values_and_searches_find_a_recipient_until_the_erasure() {
    let case = amended_case().await;
    let story = case.dev.says("fin", &format!("runs show {}", case.run), "Second: action corrected by");
    let browser = Browser::sign_in(&case.dev.json, "fin@example.com").await;
    let page = browser.page(&format!("/runs/{}", case.run)).await;
    for text in [&story, &page] {
        for fact in ["amount from €48.00 to €40.00", "No postage", "Left out: action 2", "Needed again: First"] {
            assert!(text.contains(fact), "{fact}: {text}");
        }
        assert!(!text.contains("Not executed:") && !text.contains("not completed"), "{text}");
    }
    for text in [story, page, browser.page("/calls").await] {
        assert!(text.contains("The limit is €500.00.") && !text.contains("escalate."), "{text}");
    }

    // The form of the first page does not limit its search to the open runs.
    assert!(browser.page("/runs").await.contains(r#"<option value="" selected>Any"#));
    for page in ["/runs", "/calls"] {
        assert!(case.is_found(page, "Zoe%40acme.example").await && !case.is_found(page, "zoe+globex").await, "{page}");
    }
    assert!(case.output("calls list --search zoe").contains(&case.run));
    case.dev.says("fin", "calls list --search @", "must have 1 to 32 words");
    case.output(&format!("runs erase {} --reason Asked --yes", case.run));
    assert!(!case.is_found("/runs", "zoe").await && !case.is_found("/calls", "zoe").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_with_amendments_pass_and_forged_ones_do_not() {
    let case = amended_case().await;
    let log = case.audit_log("T-4711").await;
    let record = case.record();
    let paid = statement(&log, "40.00,EUR,INV-1");
    case.audit(&["verify", "--rules"], &[&log, &record]).unwrap();
    case.audit(&["reconcile"], &[&log, &paid]).unwrap();
    let report = case.audit(&["reconcile"], &[&log, &statement(&log, "48.00,EUR,INV-1")]).unwrap_err();
    assert!(report.contains("found 1 difference"), "{report}");

    let forgeries = |export: &str| {
        [
            replaced(export, "correctable", r#"["/amount","/to"]"#, r#"["/to"]"#),
            replaced(export, "correction", r#""from":48"#, r#""from":41"#),
            replaced(export, r#""amount":40"#, "INV-1", "INV-9"),
            replaced(export, "call_begun", r#""action":4"#, r#""action":2"#),
            replaced(export, "call_begun", r#""action":4"#, r#""action":3"#),
            with_void_approval(export),
        ]
    };
    let faults = [
        ("its rule does not allow that", "its rule does not allow that"),
        ("another value was proposed", "another value was proposed"),
        ("two different proposals of action 4", "other arguments than its correction gives"),
        ("no fixed proposal", "left out or replaced"),
        ("no fixed proposal", "left out or replaced"),
        ("the approval first has not shown", "the approval first, which is void"),
    ];
    for ((record, log), (of_record, of_log)) in forgeries(&record).iter().zip(&forgeries(&log)).zip(faults) {
        for (result, fault) in [
            (case.audit(&["verify"], &[record]), of_record),
            (case.audit(&["verify", "--rules"], &[log]), of_log),
            (case.audit(&["reconcile"], &[log, &paid]), of_log),
        ] {
            assert!(result.as_ref().is_err_and(|error| error.contains(fault)), "{fault}: {result:?}");
        }
    }
}
