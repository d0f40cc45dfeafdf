//! `quorate runs` and `quorate work`, as people and their scripts use them.

use std::process::Stdio;

use super::*;

const PROCESS: &str = "---
name: stock-count
description: Counts stock.
inputs:
  item: string
  expected: number
steps:
  - id: count
    task: Count the items.
    person: lead
    output: { counted: number }
    evidence: [file]
    next:
      - { to: confirm, when: All are there }
      - { to: missing, when: Some are missing }
  - { id: confirm, approve: Is the count plausible?, person: lead, on_reject: count, next: done }
  - { id: missing, finish: missing }
  - { id: done, finish: counted }
---
Never count damaged items.
";

struct Dev {
    folder: Folder,
    data: String,
    _server: Server,
}

impl Dev {
    fn start() -> Self {
        let folder = Folder::new();
        let data = folder.0.join("data");
        let dev = Self { _server: start(&data, &[]), data: data.to_str().unwrap().to_owned(), folder };
        let file = dev.folder.file("stock-count/PROCESS.md", PROCESS);
        dev.ok(OPS, &["process", "import", file.parent().unwrap().to_str().unwrap()]);
        dev.ok(OPS, &["process", "publish", "stock-count", "--role", "lead=g_finance"]);
        dev
    }

    fn command(&self, who: &str, arguments: &[&str]) -> std::process::Command {
        quorate(&[arguments, &["--data", &self.data, "--as", who]].concat())
    }

    fn run(&self, who: &str, arguments: &[&str]) -> (i32, String, String) {
        binary::status_and_text(&self.command(who, arguments).output().unwrap())
    }

    fn ok(&self, who: &str, arguments: &[&str]) -> String {
        let (status, out, err) = self.run(who, arguments);
        assert_eq!(status, 0, "{arguments:?}: {out}{err}");
        out
    }

    /// Returns the error text.
    fn fails(&self, who: &str, arguments: &[&str], expected: &str) {
        let (status, out, err) = self.run(who, arguments);
        assert!(status == 1 && out.is_empty() && err.contains(expected), "{arguments:?}: {out}{err}");
    }

    fn start_run(&self) -> String {
        let start = ["runs", "start", "stock-count", "item=Chairs \u{1b}[2J=4", "expected=12.50", "--json"];
        let started: Value = serde_json::from_str(&self.ok(MIRA, &start)).unwrap();
        started["run"]["id"].as_str().unwrap().to_owned()
    }

    /// The only work item of `who`.
    fn item(&self, who: &str) -> Value {
        let list: Value = serde_json::from_str(&self.ok(who, &["work", "list", "--json"])).unwrap();
        assert_eq!(list["items"].as_array().unwrap().len(), 1, "{list}");
        list["items"][0]["workItem"].clone()
    }
}

const MIRA: &str = "mira@example.com";
const FIN: &str = "fin@example.com";
const OPS: &str = "ops@example.com";

#[test]
fn a_person_works_from_the_command_line() {
    let dev = Dev::start();
    let run = dev.start_run();
    let watch = dev.command(MIRA, &["runs", "watch", &run]).stdout(Stdio::piped()).spawn().unwrap();

    // Numbers keep their digits, and texts of others cannot control the terminal.
    let shown = dev.ok(MIRA, &["runs", "show", &run]);
    assert!(shown.contains("expected  12.50") && shown.contains("item      Chairs [2J=4"), "{shown}");
    assert!(!shown.contains('\u{1b}'), "{shown}");
    assert_eq!(dev.ok(MIRA, &["work", "list"]), "nothing waits for you\n");
    let item = dev.item(FIN);
    let id = item["id"].as_str().unwrap();
    assert!(dev.ok(FIN, &["work", "list"]).contains(&format!("{id}  stock-count")));
    assert!(dev.ok(FIN, &["work", "show", id]).contains("Count the items."));

    // Nothing is decided without a choice, and without somebody who has confirmed it.
    let decide = |more: &[&'static str]| [&["work", "decide", id], more].concat();
    dev.fails(FIN, &decide(&["--yes"]), "set your decision: one of completed, failed");
    dev.fails(FIN, &decide(&["completed"]), "add --yes");
    dev.fails(FIN, &decide(&["approve", "--yes"]), "approved is not possible here; choose one of completed, failed");
    dev.fails(FIN, &decide(&["completed", "--output", "count=12", "--yes"]), "did you mean counted?");
    assert_eq!(dev.item(FIN)["id"], id);
    // All issues in one answer.
    let (status, _, err) = dev.run(FIN, &decide(&["completed", "--output", "counted=many", "--yes"]));
    let issues: Vec<_> = err.lines().filter_map(|line| line.split_once(": ")).map(|(place, _)| place).collect();
    assert_eq!(
        (status, issues.as_slice()),
        (1, &["output.counted", "evidence", "next", "reason", "quorate"][..]),
        "{err}"
    );

    let file = dev.folder.file("list.txt", "12 chairs");
    let complete = [
        &["work", "decide", id, "completed", "--output", "counted=12.50", "--file", file.to_str().unwrap()][..],
        &["--next", "confirm", "--reason", "All there", "--yes"],
    ];
    assert_eq!(dev.ok(FIN, &complete.concat()), format!("Sent. Run {run} is waiting.\n"));
    dev.fails(FIN, &decide(&["completed", "--yes"]), "is not open any more");

    let item = dev.item(FIN);
    let (id, snapshot) = (item["id"].as_str().unwrap(), item["snapshot"].as_str().unwrap());
    let shown = dev.ok(FIN, &["work", "show", id]);
    assert!(shown.contains("counted  12.50") && shown.contains("File: list.txt\n    http://"), "{shown}");
    dev.fails(FIN, &["work", "decide", id, "rejected", "--yes"], "note");
    let whose = "You are mira@example.com. This item is for g_finance.";
    dev.fails(MIRA, &["work", "decide", id, "rejected", "--note", "No", "--yes"], whose);
    let other = "0".repeat(64);
    dev.fails(FIN, &["work", "decide", id, "approved", "--snapshot", &other, "--yes"], "stale");
    let approved = dev.ok(FIN, &["work", "decide", id, "approved", "--snapshot", snapshot, "--yes"]);
    assert_eq!(approved, format!("Sent. Run {run} has ended as counted by server.\n"));

    let output = watch.wait_with_output().unwrap();
    let (status, changes, _) = binary::status_and_text(&output);
    let changes: Vec<_> = changes.lines().filter_map(|line| Some(line.split_once("  ")?.1.to_owned())).collect();
    assert_eq!((status, changes[0].as_str()), (0, "count: waiting"), "{changes:?}");
    assert!(changes.ends_with(&[format!("run {run}: ended as counted by server")]), "{changes:?}");
}

#[test]
fn work_show_has_the_body_of_the_process_and_the_requester() {
    let dev = Dev::start();
    dev.start_run();
    let shown = dev.ok(MIRA, &["work", "show", dev.item(FIN)["id"].as_str().unwrap()]);
    for text in ["Never count damaged items.", "by mira@example.com", "You started this run."] {
        assert!(shown.contains(text), "{text}: {shown}");
    }
}

#[test]
fn runs_are_found_and_cancelled() {
    let dev = Dev::start();
    let run = dev.start_run();
    let listed = |more: &[&str]| dev.ok(MIRA, &[&["runs", "list", "--process", "stock-count"], more].concat());
    assert!(listed(&["--input", "expected=12.5", "--state", "waiting"]).contains(&run));
    assert_eq!(listed(&["--input", "expected=13"]), "no runs\n");
    assert_eq!(listed(&["--state", "ended"]), "no runs\n");
    // The tool would find nothing (RUNS-MATCH).
    let (status, _, err) = dev.run(MIRA, &["runs", "list", "--process", "stock-count", "--input", "expectd=12.5"]);
    assert!(status != 0 && err.contains("did you mean expected?"), "{err}");
    let second = dev.start_run();
    let (status, out, err) = dev.run(MIRA, &["runs", "list", "--limit", "1"]);
    assert!(status == 0 && out.contains(&second) && !out.contains(&run) && err.contains("--limit"), "{out}{err}");

    dev.fails(
        MIRA,
        &["runs", "start", "stok-count", "item=a"],
        "there is no process stok-count; did you mean stock-count?",
    );
    dev.fails(MIRA, &["runs", "start", "stock-count", "item=a"], "inputs.expected: ");
    dev.fails(MIRA, &["runs", "cancel", &run, "--reason", "Ordered twice"], "add --yes");
    let watch = dev.command(MIRA, &["runs", "watch", &run]).stdout(Stdio::piped()).spawn().unwrap();
    let cancelled = dev.ok(OPS, &["runs", "cancel", &run, "--reason", "Ordered twice", "--yes"]);
    assert_eq!(cancelled, format!("Run {run} is cancelled by {OPS}: Ordered twice.\n"));
    assert_eq!(binary::status_and_text(&watch.wait_with_output().unwrap()).0, 1);
    dev.fails(MIRA, &["runs", "show", "r_0"], "not_found");
    dev.fails("nobody", &["work", "list"], "dev.json has no such name");
}

#[test]
fn typed_values_and_options_are_read_as_meant() {
    let dev = Dev::start();
    let start = |expected: &'static str| ["runs", "start", "stock-count", "item=a", expected, "--json"];
    assert!(dev.ok(MIRA, &start("expected=1.250,5")).contains(r#""expected":1250.5"#));
    dev.fails(MIRA, &start("expected=48,000"), "has more than one meaning; write 48, or 48000");
    let (_, _, err) = dev.run(MIRA, &["runs", "list", "--process", "stock-cont"]);
    assert!(err.contains("did you mean stock-count?"), "{err}");

    let item = dev.item(FIN);
    let fail = ["work", "decide", item["id"].as_str().unwrap(), "failed", "--note", "No", "--link", "x", "--yes"];
    dev.fails(FIN, &fail, "--link is possible only with completed");

    let tokens = dev_json(std::path::Path::new(&dev.data));
    let file = dev.folder.file("token", &format!("\u{feff}{}\r\n", token(&tokens, FIN)));
    let list = ["work", "list", "--token-file", file.to_str().unwrap()];
    assert!(dev.ok(OPS, &list).contains("stock-count"));
    dev.fails(MIRA, &list, "remove --as");
}

#[test]
fn shells_complete_commands() {
    for (shell, part) in
        [("bash", "complete -F _quorate"), ("zsh", "#compdef quorate"), ("fish", "complete -c quorate")]
    {
        let (status, out, _) = run(&["completions", shell]);
        assert!(status == 0 && out.contains(part) && out.contains("add-shards"), "{shell}: {out}");
    }
    let (status, _, err) = run(&["work", "lst"]);
    assert!(status == 2 && err.contains("'list'"), "{err}");
}

#[test]
fn operators_repair_runs_in_flight() {
    let dev = Dev::start();
    let run = dev.start_run();
    let ok = |who: &str, command: &str| dev.ok(who, &command.split(' ').collect::<Vec<_>>());
    let planned = ok(OPS, "process bind stock-count --version 1 --role lead=g_ops --dry-run");
    assert_eq!(planned, "lead would go from g_finance to g_ops. Open work items: 1.\nNothing was changed.\n");
    let offer = ok(OPS, "process bind stock-count --version 1 --role lead=g_ops");
    assert!(offer.contains("quorate work reassign --group g_finance --process stock-count --version 1"), "{offer}");
    let reassign = "work reassign --group g_finance --to mira@example.com";
    assert!(ok(OPS, &format!("{reassign} --dry-run")).contains("mira@example.com: 1. Nothing was changed."));
    assert!(ok(OPS, &format!("{reassign} --reason Moved --yes")).contains("reassigned to mira@example.com: 1"));
    assert_eq!(ok(OPS, "work waiting --group g_finance"), "nothing waits\n");
    assert!(ok(MIRA, "work waiting --person mira@example.com").contains("stock-count 1"));
    assert!(ok(MIRA, "work deputy set --to fin@example.com --since 2999-01-01").contains("no end"));
    assert_eq!(ok(MIRA, "work deputy remove"), "no delegates\n");

    assert!(!ok(OPS, &format!("runs show {run}")).contains("to stop this run"));
    ok(MIRA, &format!("runs request-stop {run} --reason Twice"));
    let shown = ok(OPS, &format!("runs show {run}"));
    assert!(shown.contains("asked the operators to stop this run") && shown.contains("“Twice”"), "{shown}");
    assert!(ok(OPS, "runs stuck").contains("Twice"));
    ok(OPS, &format!("runs decline-stop {run} --reason Needed"));
    assert!(!ok(OPS, "runs stuck").contains("Twice"));
    dev.fails(OPS, &["process", "retire", "stock-count", "--version", "1"], "is the latest");
    for (process, version) in [("stock-cuont", "1"), ("stock-count", "9")] {
        dev.fails(OPS, &["runs", "cancel-version", process, "--version", version, "--dry-run"], "not_found");
    }
    let cancel = "runs cancel-version stock-count --version 1";
    assert!(ok(OPS, &format!("{cancel} --dry-run")).contains(&run));
    assert_eq!(ok(OPS, &format!("{cancel} --reason Wrong --yes")), "Runs cancelled: 1\n");
    assert_eq!(ok(OPS, "runs find --process stock-count --version 1 --state open"), "no runs\n");
}

#[test]
fn work_list_has_the_case_and_versions_keep_their_types() {
    let dev = Dev::start();
    let newer = dev.folder.file("stock-count/PROCESS.md", &PROCESS.replace("item: string", "item: number"));
    dev.ok(OPS, &["process", "import", newer.to_str().unwrap()]);
    dev.ok(OPS, &["process", "publish", "stock-count"]);
    let start = ["runs", "start", "stock-count", "item=4711", "expected=1", "--version", "1", "--json"];
    let started = dev.ok(MIRA, &start);
    assert!(started.contains(r#""item":"4711""#), "{started}");
    dev.ok(OPS, &["process", "retire", "stock-count", "--version", "1"]);
    assert_ne!(dev.run(MIRA, &start).0, 0, "a retired version has started");
    dev.ok(OPS, &["process", "restore", "stock-count", "--version", "1"]);
    dev.ok(MIRA, &start);
    let list = dev.ok(FIN, &["work", "list"]);
    assert!(list.contains("4711  mira@example.com  Count the items."), "{list}");
}

#[test]
fn import_names_line_ends_and_work_list_has_values() {
    let dev = Dev::start();
    let text = PROCESS.replace("Count the items.", "Find **inputs.expected**.").replace('\n', "\r\n");
    let file = dev.folder.file("stock-count/PROCESS.md", &text);
    let draft = dev.ok(OPS, &["process", "import", file.to_str().unwrap()]);
    assert!(
        draft.contains("from LF to CRLF") && draft.contains("+    task: Find") && !draft.contains("+name"),
        "{draft}"
    );
    dev.ok(OPS, &["process", "publish", "stock-count"]);
    dev.ok(MIRA, &["runs", "start", "stock-count", "item=Chairs", "expected=12"]);
    let list = dev.ok(FIN, &["work", "list"]);
    assert!(list.contains("Find “12”."), "{list}");
}

#[test]
fn options_without_an_effect_are_named() {
    let folder = Folder::new();
    let (file, data) = (folder.file("stock-count/PROCESS.md", PROCESS), folder.0.join("data"));
    let (file, data) = (file.to_str().unwrap(), data.to_str().unwrap());
    for (command, option) in [
        (["process", "check", file, "--as", FIN], "--as"),
        (["process", "try", file, "--data", data], "--data"),
        (["process", "map", file, "--narrow", "--json"], "--json"),
        (["token", "--auth", "--operator", "--data", data], "--operator"),
    ] {
        let (status, _, err) = run(&command);
        assert!(status == 0 && err.contains(&format!("warning: {option} is ignored")), "{command:?}: {err}");
    }
}

#[tokio::test]
async fn completed_accepts_the_work_that_a_check_was_unsure_about() {
    const CHECKED: &str = "---\nname: checked\ndescription: d\nsteps:
  - id: audit
    agent: Audit it.
    output: { sum: number, remark: { type: string, optional: true } }
    check: [{ ask: It is right., pass: 0.9, fail: 0.5 }]
    next: [{ to: paid, when: Right }, { to: refused, when: Wrong }]
  - { id: paid, finish: paid }
  - { id: refused, finish: refused }\n---\n";
    let dev = Dev::start();
    let file = dev.folder.file("checked/PROCESS.md", CHECKED);
    dev.ok(OPS, &["process", "import", file.parent().unwrap().to_str().unwrap()]);
    dev.ok(OPS, &["process", "publish", "checked"]);
    let site = dev_json(dev.data.as_ref());
    let call = async |name: &str, mut arguments: Value| {
        arguments["requestId"] = uuid::Uuid::new_v4().to_string().into();
        tool(&site, token(&site, "agent-1"), name, arguments).await["data"].clone()
    };
    let link = |name| json!({ "kind": "link", "ref": name });
    let work = json!({ "output": { "sum": 605.72, "remark": "Hotel" }, "evidence": [link("A-1")], "summary": "[unsure]", "next": "paid", "reason": "Fits" });
    for (options, changed) in [
        ("", json!({})),
        ("--link A-2", json!({ "evidence": [link("A-1"), link("A-2")] })),
        (
            "--output sum=600 --link A-2 --summary Mine --next paid --reason Fits",
            json!({ "output": { "sum": 600 }, "evidence": [link("A-2")], "summary": "Mine" }),
        ),
        (
            "--next refused --reason Late --summary Seen",
            json!({ "next": "refused", "reason": "Late", "summary": "Seen" }),
        ),
    ] {
        let run = call("start_run", json!({ "process": "checked", "inputs": {} })).await["run"]["id"].clone();
        let mut submit = work.clone();
        submit["token"] = call("claim", json!({ "runId": run, "stepId": "audit" })).await["token"].clone();
        call("submit", submit).await;
        let item = format!("{}_1", run.as_str().unwrap().replacen('r', "w", 1));
        let command = format!("work decide {item} completed --yes --json {options}");
        let (status, out, err) = dev.run(OPS, &command.split_whitespace().collect::<Vec<_>>());
        assert!(status == 0 && err.contains("605.72"), "{out}{err}");
        let view: Value = serde_json::from_str(&out).unwrap();
        for (name, submitted) in work.as_object().unwrap() {
            assert_eq!(&view["data"]["steps"]["audit"][name], changed.get(name).unwrap_or(submitted), "{options}");
        }
    }
}
