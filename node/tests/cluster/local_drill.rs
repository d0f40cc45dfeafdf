//! `quorate cluster drill --local`.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Stdio};

use rustix::process::{Pid, kill_process_group};
use serde_json::Value;

use super::*;
use crate::support::binary::{quorate, status_and_text};

/// Only a test that hangs reaches this limit.
const PATIENCE: Duration = Duration::from_mins(3);

struct LocalDrill {
    process: Child,
    output: Folder,
    temporary: Folder,
}

impl LocalDrill {
    fn start(more: &[&str]) -> Self {
        let output = Folder::new();
        let temporary = Folder::new();
        let process = quorate(&["cluster", "drill", "--local", "--json", "--rate", "10", "--max-gap", "600000"])
            .args(more)
            .env("TMPDIR", &temporary.0)
            .stdin(Stdio::piped())
            .stdout(File::create(output.0.join("report")).unwrap())
            .stderr(File::create(output.0.join("log")).unwrap())
            .process_group(0)
            .spawn()
            .unwrap();
        Self { process, output, temporary }
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.output.0.join("log")).unwrap()
    }

    async fn wait_until(&mut self, goal: &str, is_reached: impl AsyncFn(&mut Self) -> bool) {
        let start = Instant::now();
        while !is_reached(self).await {
            assert!(start.elapsed() < PATIENCE, "waited for {goal:?}:\n{}", self.log());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    async fn enter(&mut self, command: &str, answer: &str) {
        let before = self.log().len();
        writeln!(self.process.stdin.as_ref().unwrap(), "{command}").unwrap();
        self.wait_until(answer, async |drill| drill.log()[before..].contains(answer)).await;
    }

    /// Signals the whole process group, as a terminal does.
    fn signal(&self, signal: Signal) {
        kill_process_group(Pid::from_child(&self.process), signal).unwrap();
    }

    fn page(&self) -> reqwest::RequestBuilder {
        let log = self.log();
        let link = log.split_whitespace().find(|word| word.ends_with("/cluster")).unwrap();
        quorate::http::client::client(PATIENCE).unwrap().get(link)
    }

    async fn wait_for_page(&mut self, text: &str) {
        let has_text = async |drill: &mut Self| {
            let page = drill.page().send().await.unwrap();
            assert_eq!(page.headers()["refresh"], "1");
            page.text().await.unwrap().contains(text)
        };
        self.wait_until(text, has_text).await;
    }

    /// Counts the nodes that still exist, by the process ids in the output.
    fn nodes(&self) -> usize {
        let log = self.log();
        let ids = log.split(" process ").skip(1).filter_map(|rest| rest.split(['.', '\n']).next());
        let commands = ids.filter_map(|id| std::fs::read_to_string(format!("/proc/{id}/cmdline")).ok());
        commands.filter(|command| command.contains(self.temporary.0.to_str().unwrap())).count()
    }

    fn has_data(&self) -> bool {
        std::fs::read_dir(&self.temporary.0).unwrap().next().is_some()
    }

    /// Returns the report of a drill that passes and leaves nothing behind.
    async fn report(mut self) -> Value {
        self.wait_until("the end", async |drill| drill.process.try_wait().unwrap().is_some()).await;
        let report = std::fs::read_to_string(self.output.0.join("report")).unwrap();
        assert!(self.process.wait().unwrap().success(), "{}{report}", self.log());
        assert_eq!(self.nodes(), 0);
        assert!(!self.has_data());
        serde_json::from_str(&report).unwrap()
    }
}

impl Drop for LocalDrill {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

/// The verbs of sentences such as "The drill kills node 1".
fn actions(report: &Value) -> Vec<&str> {
    let events = report["timeline"].as_array().unwrap().iter().filter(|event| event["kind"] == "action");
    events.map(|event| event["text"].as_str().unwrap().split(' ').nth(2).unwrap()).collect()
}

#[tokio::test]
async fn one_command_kills_and_freezes_a_leader_and_reports() {
    let report = LocalDrill::start(&["--seconds", "5"]).report().await;
    assert_eq!(report["verdict"], "passed");
    assert_eq!(report["mode"], "local");
    assert_eq!(report["shards"], json!([0, 1, 2]));
    assert_eq!(actions(&report), ["kills", "restarts", "freezes", "thaws", "cuts", "repairs"]);
    assert!(report["timeline"].to_string().contains("its link to node 2 is broken"), "{report}");
}

#[tokio::test]
async fn the_page_survives_typed_faults_and_ctrl_c_reports_while_two_nodes_are_down() {
    let mut drill = LocalDrill::start(&["--watch", "--seconds", "1800"]);
    for wrong in ["kill", "kill 0", "kill 4", "kill 1 2", "stop 1", "cut 1", "cut 2 2"] {
        drill.enter(wrong, "That is not a command.").await;
    }
    assert_eq!(drill.page().header("host", "other.example").send().await.unwrap().status(), 403);
    drill.enter("freeze 1", "Node 1 is unreachable from node ").await;
    drill.wait_for_page("All 3 shards are available. If another node fails").await;
    drill.enter("restart 1", "Node 1 is ready.").await;
    drill.wait_for_page("Any one node can fail").await;
    drill.enter("kill 2", "Node 2 is unreachable from node ").await;
    drill.wait_for_page("All 3 shards are available. If another node fails").await;
    drill.enter("thaw 2", "type: restart 2").await;
    drill.enter("freeze 3", "Two of three nodes are down.").await;
    drill.wait_for_page("The usage is unknown").await;
    drill.wait_for_page("0 of 3 shards are available.").await;
    drill.signal(Signal::INT);
    assert_eq!(actions(&drill.report().await), ["freezes", "restarts", "kills", "freezes", "restarts", "thaws"]);
}

#[tokio::test]
async fn the_page_names_a_broken_link() {
    let mut drill = LocalDrill::start(&["--watch", "--seconds", "1800"]);
    drill.enter("cut 3 1", "cuts the link between nodes 3 and 1").await;
    drill.wait_for_page("its link to node 3 is broken").await;
    drill.wait_for_page("their messages go through node 2").await;
    drill.signal(Signal::INT);
    let report = drill.report().await;
    assert_eq!((actions(&report), &report["verdict"]), (vec!["cuts", "repairs"], &json!("passed")));
}

#[tokio::test]
async fn nothing_survives_sigkill_while_a_node_is_frozen() {
    let mut drill = LocalDrill::start(&["--watch", "--seconds", "1800"]);
    drill.enter("restart 2\nfreeze 2", "freezes node 2").await;
    assert_eq!(drill.nodes(), 3);
    assert!(drill.has_data());
    drill.signal(Signal::KILL);
    drill.wait_until("the clean-up", async |drill| drill.nodes() == 0 && !drill.has_data()).await;
}

#[test]
fn a_missing_temporary_folder_is_explained() {
    let folder = Folder::new();
    let output = quorate(&["cluster", "drill", "--local"]).env("TMPDIR", folder.0.join("missing")).output().unwrap();
    let (status, _, err) = status_and_text(&output);
    assert!(status == 1 && err.contains("/missing/") && err.contains("set TMPDIR"), "{err}");
}
