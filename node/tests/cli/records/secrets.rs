//! No page, list or export has a secret argument.

use std::collections::BTreeSet;

use super::*;

/// Like the process of a gateway.
const HELD: &str = "---
name: case
description: d
inputs: { call: string, tool: string, arguments: object, digest: string }
steps:
  - { id: propose, agent: Propose. }
  - { id: approve, approve: Allow?, person: finance }
  - { id: make, agent: Make., output: { result: string } }
  - { id: done, finish: done }
---
";
const APPROVAL: &str = "    approval: approve\n    require: { /pin: { contains: '-' } }\n";
const SECRET_PIN: &str = "    show: { /pin: { kind: secret } }\n";
/// Each secret has it.
const WORD: &str = "swordfish";

impl Case {
    /// Also follows each link that names the run.
    async fn assert_no_secret(&self) {
        let run = &self.run;
        for person in ["fin@example.com", "ops@example.com"] {
            let browser = Browser::sign_in(&self.dev.json, person).await;
            let lists = "/ /runs?state= /runs.csv?process=case /calls /calls.csv /work /stuck /audit /audit/export";
            let mut open: Vec<_> = lists.split(' ').map(str::to_owned).collect();
            open.push(format!("/runs/{run}/calls"));
            let mut seen = BTreeSet::new();
            while let Some(path) = open.pop() {
                let response = browser.send(&path, None).await;
                assert!(!response.status().is_server_error(), "{path}");
                let page = response.text().await.unwrap();
                assert!(!page.contains(WORD), "{path}: {page}");
                let links = page.split("href=\"").filter_map(|rest| rest.split(['"', '#']).next());
                let links = links.filter(|link| link.starts_with('/') && link.contains(run));
                open.extend(links.map(str::to_owned).filter(|link| seen.insert(link.clone())));
            }
            assert!(seen.contains(&format!("/runs/{run}")), "{seen:?}");
        }
        for command in ["runs show RUN", "runs actions RUN", "runs list", "runs find", "calls list"] {
            for format in ["", " --json"] {
                let output = self.output(&(command.replace("RUN", run) + format));
                assert!(!output.contains(WORD), "{command}: {output}");
            }
        }
        let work = self.dev.says("fin", "work list --json", "{");
        for text in [work, self.record(), self.view("agent-2").await.to_string()] {
            assert!(!text.contains(WORD), "{text}");
        }
        for page in ["/", "/runs", "/calls"] {
            assert!(!self.is_found(page, WORD).await, "{page}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_reaches_its_tool_and_no_page_list_or_export() {
    let arguments = json!({
        "amount": 48, "payee": "Acme", "reference": "INV-1", "sql": "DELETE FROM a\nWHERE b", "password": "a\"b swordfish", "pin": "7-swordfish",
    });
    let inputs = json!({ "call": "pay", "tool": TOOL, "arguments": arguments, "digest": "d1" });
    let case = Case::start(HELD, &format!("{APPROVAL}{SECRET_PIN}"), inputs).await;
    case.assert_no_secret().await;
    let first_record = case.record();

    let claim = case.claim("propose").await;
    assert_eq!(claim["data"]["inputs"]["arguments"], arguments);
    assert!(!case.propose(&claim, json!({ "amount": 48, "password": "swordfish1", "pin": "swordfish2" })).await);
    assert!(case.propose(&claim, arguments.clone()).await);
    case.submit(&claim, json!({}), "I use 7-swordfish.").await;
    case.assert_no_secret().await;
    assert!(case.is_found("/", "acme").await);
    assert_eq!(case.view("fin@example.com").await["data"]["inputs"]["arguments"]["payee"], "Acme");

    case.approve().await;
    let claim = case.claim("make").await;
    let result = format!("T-4711 for {arguments}");
    assert_eq!(case.execute(&claim, 1, &result).await, arguments);
    case.submit(&claim, json!({ "result": result }), "Done.").await;
    assert_eq!(case.view("agent-1").await["data"]["steps"]["make"]["output"]["result"], result);
    // Other bindings uncover nothing.
    case.bind(APPROVAL);
    let log = case.audit_log("T-4711").await;
    case.assert_no_secret().await;
    let page = Browser::sign_in(&case.dev.json, "fin@example.com").await.page(&format!("/runs/{}", case.run)).await;
    assert!(!page.contains("FROM a; WHERE") && !page.contains("Digest"), "{page}");

    let report = case.audit(&["verify", "--rules"], &[&log, &case.record()]).unwrap();
    assert!(report.contains("/password of bank/pay"), "{report}");
    case.audit(&["verify"], &[&first_record, &case.record()]).unwrap();
    case.audit(&["reconcile"], &[&log, &statement(&log, "48.00,EUR,INV-1")]).unwrap();
}
