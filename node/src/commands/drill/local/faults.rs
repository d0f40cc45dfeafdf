//! Breaks the nodes and links of a local drill, by a script or by typed commands.

use std::io::{BufRead as _, Read as _};
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use clap::ValueEnum;
use quorate_cli::output::terminal::line;
use quorate_model::admin::ClusterStatus;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::links::cut_file;
use super::nodes::{COUNT, Nodes, State};
use crate::commands::drill::ledger::{EventKind, Recorder};
use crate::commands::drill::observer::{is_healthy, status_when};
use crate::commands::drill::target::Target;

pub(in crate::commands::drill) const COMMANDS: &str = "Type kill, freeze, thaw or restart and a node from 1 to 3, such as: kill 2\n\
     Type cut or repair and two nodes for the link between them, such as: cut 1 3\nEnter alone counts the writes.";
const INPUT_BYTES_MAX: u64 = 1 << 16;
/// The script pauses before each of its six actions, and after the last.
const PAUSES: u32 = 7;

#[derive(Clone, Copy, ValueEnum)]
enum DrillAction {
    Kill,
    Freeze,
    Thaw,
    Restart,
}

#[derive(Clone, Copy, ValueEnum)]
enum LinkAction {
    Cut,
    Repair,
}

enum Command {
    Node(DrillAction, usize),
    Link(LinkAction, [usize; 2]),
}

/// Kills and restarts the node that leads the most, freezes and thaws one, and cuts a link. Cancels `stop` after `duration`, or up to `wait` later on
/// a slow machine. Returns what went wrong.
pub(in crate::commands::drill) async fn run_script(
    nodes: &mut Nodes,
    target: &Target,
    recorder: &Recorder,
    duration: Duration,
    wait: Duration,
    stop: &CancellationToken,
) -> Vec<String> {
    let pause = duration / PAUSES;
    let script = async {
        for (fault, repair) in [(DrillAction::Kill, DrillAction::Restart), (DrillAction::Freeze, DrillAction::Thaw)] {
            sleep(pause).await;
            let status = status_when(target, is_healthy).await;
            let leader = status.nodes.iter().max_by_key(|node| node.leads).context("the cluster has no nodes")?.node;
            apply(nodes, recorder, fault, usize::try_from(leader)?).await?;
            let is_replaced = |status: &ClusterStatus| {
                status.groups.iter().all(|group| group.leader.is_some_and(|new| new != leader))
            };
            tokio::join!(sleep(pause), status_when(target, is_replaced));
            apply(nodes, recorder, repair, usize::try_from(leader)?).await?;
        }
        tokio::join!(sleep(pause), status_when(target, is_healthy));
        change_link(nodes, recorder, LinkAction::Cut, [1, 2])?;
        let ((), status) = tokio::join!(sleep(pause), status_when(target, is_relaying));
        for problem in status.problems {
            recorder.add_event(EventKind::Node, line(&problem));
        }
        change_link(nodes, recorder, LinkAction::Repair, [1, 2])?;
        tokio::join!(sleep(pause), status_when(target, is_healthy));
        Ok(())
    };
    let limited = async {
        timeout(duration + wait, script)
            .await
            .map_err(|_| anyhow!("the cluster did not recover in time; raise --wait"))?
    };
    let outcome = stop.run_until_cancelled(limited).await;
    finish(nodes, recorder, outcome, stop).await
}

/// Whether the cluster relays around a broken link. Both ends report the link, and stay ready.
fn is_relaying(status: &ClusterStatus) -> bool {
    is_healthy(status) && status.nodes.iter().filter(|node| node.reason.is_some()).count() >= 2
}

/// Executes the commands from standard input until `stop`. Returns what went wrong.
pub(in crate::commands::drill) async fn follow_input(
    nodes: &mut Nodes,
    recorder: &Recorder,
    stop: &CancellationToken,
) -> Vec<String> {
    let mut lines = input_lines();
    let commands = async {
        while let Some(line) = lines.recv().await {
            match parse(&line) {
                Some(Command::Node(action, node)) => apply(nodes, recorder, action, node).await?,
                Some(Command::Link(action, ends)) => change_link(nodes, recorder, action, ends)?,
                None if line.trim().is_empty() => recorder.print_progress(),
                None => eprintln!("That is not a command. {COMMANDS}"),
            }
        }
        std::future::pending().await
    };
    let outcome = stop.run_until_cancelled(commands).await;
    finish(nodes, recorder, outcome, stop).await
}

/// Uses its own thread, because a read in tokio would keep the program from ending.
fn input_lines() -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut lines = std::io::stdin().lock().take(INPUT_BYTES_MAX).split(b'\n').map_while(Result::ok);
        lines.try_for_each(|line| sender.blocking_send(String::from_utf8_lossy(&line).into_owned()))
    });
    receiver
}

fn parse(line: &str) -> Option<Command> {
    let words: Vec<_> = line.split_whitespace().filter(|word| *word != "node").collect();
    let node = |word: &str| word.parse().ok().filter(|node| (1..=COUNT).contains(node));
    match words[..] {
        [action, target] => Some(Command::Node(DrillAction::from_str(action, true).ok()?, node(target)?)),
        [action, one, other] if node(one) != node(other) => {
            Some(Command::Link(LinkAction::from_str(action, true).ok()?, [node(one)?, node(other)?]))
        }
        _ => None,
    }
}

fn change_link(nodes: &Nodes, recorder: &Recorder, action: LinkAction, [one, other]: [usize; 2]) -> anyhow::Result<()> {
    let file = cut_file(&nodes.folder, one, other);
    let verb = match action {
        LinkAction::Cut => std::fs::write(file, "").map(|()| "cuts")?,
        LinkAction::Repair if file.exists() => std::fs::remove_file(file).map(|()| "repairs")?,
        LinkAction::Repair => return Ok(()),
    };
    recorder.add_event(EventKind::Action, format!("The drill {verb} the link between nodes {one} and {other}."));
    Ok(())
}

async fn apply(nodes: &mut Nodes, recorder: &Recorder, action: DrillAction, node: usize) -> anyhow::Result<()> {
    nodes.check_for_crashes()?;
    let had_majority = has_majority(nodes);
    let record = |text| recorder.add_event(EventKind::Action, text);
    match action {
        DrillAction::Restart => {
            let process = nodes.restart(node).await?;
            record(format!("The drill restarts node {node} as process {process}."));
        }
        DrillAction::Kill | DrillAction::Freeze | DrillAction::Thaw if nodes.state(node) == State::Killed => {
            eprintln!("Node {node} is not running. To start it, type: restart {node}");
        }
        DrillAction::Kill => {
            record(format!("The drill kills node {node} (SIGKILL)."));
            nodes.kill(node)?;
        }
        DrillAction::Freeze => {
            nodes.set_frozen(node, true)?;
            record(format!("The drill freezes node {node} (SIGSTOP)."));
        }
        DrillAction::Thaw => {
            nodes.set_frozen(node, false)?;
            record(format!("The drill thaws node {node} (SIGCONT)."));
        }
    }
    if had_majority && !has_majority(nodes) {
        recorder.add_event(EventKind::Node, "Two of three nodes are down. Writes stop until one returns.".to_owned());
    }
    Ok(())
}

fn has_majority(nodes: &Nodes) -> bool {
    (1..=COUNT).filter(|node| nodes.state(*node) == State::Running).count() > COUNT / 2
}

/// Ends the writes and brings all nodes back, so that the writes can be checked. `outcome` is `None` if `stop` came first.
async fn finish(
    nodes: &mut Nodes,
    recorder: &Recorder,
    outcome: Option<anyhow::Result<()>>,
    stop: &CancellationToken,
) -> Vec<String> {
    stop.cancel();
    let mut outcomes = Vec::from_iter(outcome);
    for node in 1..=COUNT {
        outcomes.extend((1..node).map(|other| change_link(nodes, recorder, LinkAction::Repair, [other, node])));
        outcomes.push(nodes.check_for_crashes());
        outcomes.push(match nodes.state(node) {
            State::Killed => apply(nodes, recorder, DrillAction::Restart, node).await,
            State::Frozen => apply(nodes, recorder, DrillAction::Thaw, node).await,
            // The user may have run `kill -STOP`.
            State::Running => nodes.set_frozen(node, false),
        });
    }
    outcomes.into_iter().filter_map(Result::err).map(|error| format!("A step failed: {error:#}.")).collect()
}
