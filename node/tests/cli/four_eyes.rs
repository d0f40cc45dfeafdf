//! Four eyes, taken work, the reason of a hold and `auth explain`, in commands and on pages.

use super::pages::Browser;
use super::*;

const PAY: &str = "---
name: pay
description: d
steps:
  - { id: ok, approve: Pay it., person: finance }
  - { id: done, finish: paid }
---
";

pub(super) struct Dev {
    _server: Server,
    pub(super) folder: Folder,
    pub(super) json: Value,
}

impl Dev {
    pub(super) fn new(bindings: &str) -> Self {
        Self::with_options(&[], bindings)
    }

    pub(super) fn with_options(options: &[&str], bindings: &str) -> Self {
        let folder = Folder::new();
        let data = folder.0.join("data");
        let dev = Self { _server: start(&data, options), json: dev_json(&data), folder };
        dev.folder.file("pay/PROCESS.md", PAY);
        let file = dev.folder.file("pay/bindings.yaml", &format!("roles: {{ finance: g_finance }}\n{bindings}"));
        dev.says("ops", &format!("process apply {}", file.parent().unwrap().display()), "pay");
        dev
    }

    /// Returns all output, with single spaces.
    #[track_caller]
    pub(super) fn says(&self, who: &str, command: &str, expected: &str) -> String {
        let line = format!("{command} --data {} --as {who}@example.com", self.folder.0.join("data").display());
        let (_, out, err) = run(&line.split(' ').collect::<Vec<_>>());
        let text = (out + &err).split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains(expected), "{line}: {text}");
        text
    }

    /// Returns the run and its work item.
    async fn start(&self, who: &str) -> [String; 2] {
        let start = json!({ "process": "pay", "inputs": {}, "requestId": who });
        let view = tool(&self.json, token(&self.json, who), "start_run", start).await;
        [&view["data"]["run"], &view["data"]["workItems"][0]].map(|it| it["id"].as_str().unwrap().to_owned())
    }

    /// Runs a command at a terminal, and answers its question. Returns what it has printed until then.
    pub(super) fn answers(&self, command: &str, question: &str, answer: &str) -> String {
        let script = "import os, pty, sys
pid, terminal = pty.fork()
if pid == 0:
    os.execv(sys.argv[3], sys.argv[3:])
shown = b''
while sys.argv[2].encode() not in shown:
    shown += os.read(terminal, 4096)
sys.stdout.buffer.write(shown)
os.write(terminal, sys.argv[1].encode() + b'\\n')
try:
    while os.read(terminal, 4096):
        pass
except OSError:
    pass
os.waitpid(pid, 0)";
        let mut python = std::process::Command::new("python3");
        python.args(["-c", script, answer, question, env!("CARGO_BIN_EXE_quorate")]).args(command.split(' '));
        let output = python.arg("--data").arg(self.folder.0.join("data")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_excluded_person_learns_why_and_an_outsider_learns_nothing() {
    const WHY: &str = "This approval excludes the person who requested the run.";
    let dev = Dev::new("four_eyes: { ok: { requester: true } }\naccess: { readers: [] }");
    let fin = Browser::sign_in(&dev.json, "fin@example.com").await;
    let [run, item] = dev.start("fin@example.com").await;
    let page = fin.page(&format!("/runs/{run}/items/{item}")).await;
    assert!(page.contains(WHY) && !page.contains("name=\"decision\"") && !page.contains("Take it"), "{page}");
    assert!(fin.page(&format!("/runs/{run}")).await.contains(WHY) && !fin.page("/").await.contains(&item));
    dev.says("fin", &format!("work show {item}"), WHY);
    dev.says("fin", &format!("work decide {item} approved --yes"), "Somebody else has to decide it.");
    dev.says("ops", &format!("work reassign {item} --to fin@example.com --dry-run --json"), WHY);

    let explain = format!("auth explain --run {run}");
    dev.says("fin", &explain, &format!("no decide ok {WHY}"));
    dev.says("ops", &format!("{explain} --person FIN@example.com"), &format!("no decide ok {WHY}"));
    dev.says("ops", &format!("{explain} --person lee@example.com --groups g_finance"), "yes decide ok");
    dev.says("ops", &format!("{explain} --person mira@example.com"), "no read The runs of this process are restricted");
    assert_eq!(dev.says("mira", &explain, "run"), dev.says("mira", "auth explain --run unknown", "run"));
    dev.says("mira", &format!("{explain} --person fin@example.com"), "Only operators and auditors");
    dev.says("mira", "auth explain --process pay", "yes start");
    Browser::sign_in(&dev.json, "ops@example.com").await.wait_for("/stuck", "Nobody may approve").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_takes_and_releases_work_and_an_operator_is_warned() {
    let dev = Dev::new("");
    let fin = Browser::sign_in(&dev.json, "fin@example.com").await;
    Browser::sign_in(&dev.json, "mira@example.com").await;
    let [run, item] = dev.start("mira@example.com").await;
    let page = format!("/runs/{run}/items/{item}");
    assert!(fin.page(&page).await.contains("Take it"));
    // A double click.
    for _ in 0..2 {
        assert_eq!(fin.send(&format!("{page}/take"), Some("taken=true&change=1")).await.status(), 303);
    }
    assert!(fin.page(&page).await.contains("Release it"));
    dev.says("fin", &format!("work release {item}"), "is now assigned to g_finance");
    dev.says("fin", &format!("work take {item}"), "is now assigned to fin@example.com");
    assert!(dev.says("mira", &format!("runs show {run}"), "taken by fin").contains("released by fin"));
    let reassign = format!("work reassign {item} --dry-run");
    dev.says("ops", &format!("{reassign} --to mira@example.com"), "mira@example.com can then approve their own");
    dev.says("ops", &format!("{reassign} --to-group g_requesters"), "A member of g_requesters can then approve");
    assert!(!dev.says("ops", &format!("{reassign} --to ops@example.com"), "Nothing was changed").contains("their own"));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_operators_and_auditors_see_a_hold() {
    let dev = Dev::new("access: { owners: [fin@example.com] }");
    let [id, item] = dev.start("mira@example.com").await;
    dev.says("ops", &format!("runs hold {id} --reason Fraud"), &id);
    dev.says("ops", &format!("runs release {id} --reason Fraud"), &id);
    for who in ["mira", "fin", "ops"] {
        let browser = Browser::sign_in(&dev.json, &format!("{who}@example.com")).await;
        let mut texts = vec![dev.says(who, &format!("runs show {id}"), "Started")];
        for path in ["", "?print=1", "/record", &format!("/items/{item}")] {
            texts.push(browser.page(&format!("/runs/{id}{path}")).await);
        }
        for text in texts {
            assert_eq!(text.contains("Fraud") || text.contains("egal hold"), who == "ops", "{who}: {text}");
        }
    }
    let data = dev.folder.0.join("data");
    let (_, auditor, _) =
        run(&["token", "--data", data.to_str().unwrap(), "--human", "al@example.com", "--groups", "g_auditors"]);
    dev.says("ops", &format!("runs show {id} --token-file {}", dev.folder.file("token", &auditor).display()), "Fraud");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_owner_neither_approves_her_manual_run_nor_reads_other_drafts() {
    let dev = Dev::new(
        "four_eyes: { ok: { requester: true } }\naccess: { owners: [fin@example.com], readers: [] }\n\
         schedules: { leap: { cron: '0 0 29 2 *', zone: UTC } }",
    );
    let started: Value = serde_json::from_str(&dev.says("fin", "schedules run pay leap --json", "r_")).unwrap();
    let run = started["run"].as_str().unwrap();
    dev.says("fin", &format!("auth explain --run {run}"), "no decide ok This approval excludes");

    let other = dev.folder.file("other/PROCESS.md", &PAY.replace("name: pay", "name: other"));
    dev.says("ops", &format!("process import {}", other.display()), "other");
    let fin = Browser::sign_in(&dev.json, "fin@example.com").await;
    assert_eq!(fin.send("/editor?draft=other", None).await.status(), 403);
    assert!(fin.page("/processes/pay/start").await.contains("Only those who take part"));

    dev.says("ops", "agent-keys create bot", "quorate_key_");
    let typos = dev.folder.file("typos.yaml", "access: { owners: [finn@example.com], starters: [agent:bot] }");
    let set = format!("process bindings pay --yes --set {}", typos.display());
    assert!(dev.says("fin", &set, "write agent:key:bot").contains("you are not among them"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_cites_no_file_of_another_process() {
    let dev = Dev::new("");
    for name in ["own", "other"] {
        let source = PAY.replace("name: pay", &format!("name: {name}\ninputs: {{ pdf: string }}"));
        dev.folder.file(&format!("{name}/PROCESS.md"), &source);
        let file = dev.folder.file(&format!("{name}/bindings.yaml"), "roles: { finance: g_finance }\nfiles: [pdf]");
        dev.says("ops", &format!("process apply {}", file.parent().unwrap().display()), name);
    }
    let created = dev.says("ops", "agent-keys create bot --process own", "quorate_key_");
    let key = created.split(' ').next().unwrap();
    let agent = token(&dev.json, "agent-1");
    let upload =
        json!({ "fileName": "a.txt", "contentType": "text/plain", "contentBase64": "YQ==", "requestId": "upload" });
    let file = tool(&dev.json, agent, "upload", upload).await;
    let start = |name| json!({ "process": name, "inputs": { "pdf": file["data"]["id"] }, "requestId": name });
    assert_eq!(tool(&dev.json, agent, "start_run", start("other")).await["ok"], true, "{file}");
    let refused = tool(&dev.json, key, "start_run", start("own")).await.to_string();
    assert!(refused.contains("no such file"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_refuses_a_large_difference_without_the_budget_owner() {
    let dev = Dev::new("");
    let call = async |name: &str, mut arguments: Value| {
        arguments["requestId"] = json!(name);
        tool(&dev.json, token(&dev.json, "agent-1"), name, arguments).await
    };
    let inputs = json!({ "invoiceNumber": "1", "supplier": "S", "amount": 90000, "payBy": "2030-01-01", "budgetOwner": "fin@example.com" });
    let started = call("start_run", json!({ "process": "invoice-payment", "inputs": inputs })).await;
    let run = started["data"]["run"]["id"].as_str().unwrap();
    let claim = call("claim", json!({ "runId": run, "stepId": "three_way_match" })).await;
    let work = json!({
        "token": claim["data"]["token"], "output": { "orderNumber": "7", "difference": 80000 }, "summary": "s",
        "evidence": [{ "kind": "link", "ref": "https://erp.example.com/7" }], "next": "payment_release", "reason": "r",
    });
    let error = call("submit", work).await["error"].to_string();
    assert!(error.contains("Difference is 80,000, above 100. Choose one of budget_approval, duplicate"), "{error}");
    dev.says(
        "ops",
        &format!("auth review --run {run} --csv"),
        "who,process,action,reason everybody,invoice-payment,read,",
    );

    let example = std::fs::read_to_string("../examples/invoice-payment/PROCESS.md").unwrap();
    let folder = dev.folder.file("invoice-payment/PROCESS.md", &example).parent().unwrap().display().to_string();
    dev.says("ops", &format!("process check {folder}"), "leave out the approval budget_approval; no rule checks that");
    dev.folder.file("invoice-payment/bindings.yaml", "gates: { budget_approval: [{ needs: payment_release }] }");
    dev.says("ops", &format!("process check {folder}"), "the route three_way_match → budget_approval leads around");
    assert_eq!(super::binary::run(&["process", "check", &folder]).0, 1, "as process apply does");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_terminal_asks_before_an_older_file_opens_all_runs() {
    let dev = Dev::new("access: { readers: [] }");
    let file = dev.folder.file("pay/bindings.yaml", "roles: { finance: g_finance }");
    for (answer, is_restricted) in [("n", true), ("y", false)] {
        dev.answers(&format!("process apply {}", file.parent().unwrap().display()), "weaker?", answer);
        assert_eq!(dev.says("ops", "process bindings pay", "roles").contains("readers"), is_restricted);
    }
}

#[test]
fn a_job_needs_yes_to_apply_an_older_file_that_opens_all_runs() {
    let dev = Dev::new("access: { readers: [] }");
    let file = dev.folder.file("pay/bindings.yaml", "roles: { finance: g_finance }");
    let apply = format!("process apply {}", file.parent().unwrap().display());
    for command in [apply.clone(), format!("process bindings pay --set {}", file.display())] {
        dev.says("ops", &command, "to confirm, add --yes");
        dev.says("ops", "process bindings pay", "readers");
    }
    dev.says("ops", &format!("{apply} --yes"), "weaker:");
    assert!(!dev.says("ops", "process bindings pay", "roles").contains("readers"));
}

#[test]
fn a_development_server_warns_only_of_groups_without_one_of_its_people() {
    let dev = Dev::new("");
    dev.folder.file("other/PROCESS.md", &PAY.replace("name: pay", "name: other"));
    let file = dev.folder.file("other/bindings.yaml", "roles: { finance: g_finance }\nescalations: g_finanse");
    let apply = format!("process apply {}", file.parent().unwrap().display());
    let output = dev.says("ops", &apply, "g_finanse has signed in");
    assert!(!output.contains("g_finance has signed in"), "{output}");
}
