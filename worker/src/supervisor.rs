//! The process between the worker and a program. It ends all descendants of the program when the program exits, when the
//! worker sends SIGTERM, and when the worker dies.
//!
//! A process group is not enough: `timeout`, `setsid` and coding agents start groups of their own, and a killed worker
//! sends no signal. As a subreaper, the supervisor becomes the parent of every orphan below it.

use std::collections::HashSet;
use std::ffi::OsString;
use std::io::Write;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use rustix::process::{self, Pid, Signal, WaitOptions};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, timeout};

use crate::sandbox;

/// Time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(3);
/// The time to wait after SIGKILL, which a process survives if it hangs in the kernel or belongs to another user.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// How long filters may go on after the program has exited.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The time that a filter program gets to make its pipe its standard input.
const FILTER_START: Duration = Duration::from_secs(1);
// Exit statuses, as shells report them.
const CANNOT_START: i32 = 127;
const SIGNALED: i32 = 128;

/// Returns the exit status of the program.
pub async fn run(worker: i32, command: &[OsString], readable: Option<&[PathBuf]>) -> i32 {
    let status = supervise(worker, command, readable).await;
    drop(timeout(KILL_TIMEOUT, kill_descendants()).await);
    status.unwrap_or_else(|error| {
        drop(writeln!(std::io::stderr(), "{error:#}"));
        CANNOT_START
    })
}

async fn supervise(worker: i32, command: &[OsString], readable: Option<&[PathBuf]>) -> anyhow::Result<i32> {
    let mut stop = signal(SignalKind::terminate())?;
    let mut worker_died = signal(SignalKind::hangup())?;
    let mut child_ended = signal(SignalKind::child())?;
    process::set_child_subreaper(Some(process::getpid()))?;
    process::set_parent_process_death_signal(Some(Signal::HUP))?;
    ensure!(Pid::as_raw(process::getppid()) == worker, "the worker has ended");
    let program = readable.map_or_else(|| spawn(command), |readable| spawn_confined(command, readable))?;
    let exit = async {
        loop {
            while let Some((pid, status)) = process::wait(WaitOptions::NOHANG)? {
                if pid == program {
                    drain_filters().await;
                    return Ok(status.exit_status().unwrap_or(SIGNALED + status.terminating_signal().unwrap_or(0)));
                }
            }
            child_ended.recv().await;
        }
    };
    let grace_ended = async {
        stop.recv().await;
        let _ = process::kill_process_group(program, Signal::TERM);
        sleep(GRACE).await;
    };
    tokio::select! {
        status = exit => return status,
        () = grace_ended => (),
        _ = worker_died.recv() => (),
    }
    let _ = process::kill_process_group(program, Signal::KILL);
    Ok(SIGNALED + Signal::KILL.as_raw())
}

/// The sandbox confines only the thread that enters it. The main thread still needs /proc.
fn spawn_confined(command: &[OsString], readable: &[PathBuf]) -> anyhow::Result<Pid> {
    let confined = || sandbox::enter(readable).and_then(|()| spawn(command));
    std::thread::scope(|scope| scope.spawn(confined).join()).map_err(|_| anyhow!("cannot enter the sandbox"))?
}

fn spawn(command: &[OsString]) -> anyhow::Result<Pid> {
    let (program, arguments) = command.split_first().context("there is no program to start")?;
    let child = std::process::Command::new(program).args(arguments).process_group(0).spawn();
    let child =
        child.with_context(|| format!("cannot start {} (a script needs a valid #! line)", program.display()))?;
    Ok(Pid::from_child(&child))
}

/// Lets the filters of the program's output finish, such as `jq` in `exec > >(jq -c .)`. A filter is a process that reads a pipe
/// which the program has made. Other processes are killed at once, since they can keep that pipe open.
async fn drain_filters() {
    let start = Instant::now();
    let mut inherited = None;
    // Remembered, since a filter can replace its input when it has read all of it.
    let mut filters = HashSet::new();
    // `wait` fails when no child is left.
    while let Ok(reaped) = process::wait(WaitOptions::NOHANG)
        && start.elapsed() < DRAIN_TIMEOUT
    {
        if reaped.is_some() {
            continue;
        }
        let inherited = inherited.get_or_insert_with(|| read_pipes(process::getpid()));
        let is_starting = start.elapsed() < FILTER_START;
        for child in children() {
            let is_own = |pipe: &&Pipe| inherited.iter().all(|other| other.inode != pipe.inode);
            let pipes = read_pipes(child);
            let mut pipes = pipes.iter().filter(is_own).peekable();
            let may_be_filter = is_starting && (pipes.peek().is_some() || has_no_input(child));
            if pipes.any(|pipe| pipe.is_stdin) {
                filters.insert(child);
            }
            if !may_be_filter && !filters.contains(&child) {
                let _ = process::kill_process(child, Signal::KILL);
            }
        }
        sleep(Duration::from_millis(5)).await;
    }
}

struct Pipe {
    inode: u64,
    is_stdin: bool,
}

/// The pipes that a process has open for reading.
fn read_pipes(pid: Pid) -> Vec<Pipe> {
    let descriptors = std::fs::read_dir(format!("/proc/{}/fd", pid.as_raw_nonzero())).into_iter().flatten().flatten();
    let pipes = descriptors.filter_map(|entry| {
        // The rights of the link show how the file was opened.
        let is_readable = entry.metadata().ok()?.mode() & 0o400 != 0;
        let file = entry.path().metadata().ok().filter(|file| is_readable && file.file_type().is_fifo())?;
        Some(Pipe { inode: file.ino(), is_stdin: entry.file_name() == "0" })
    });
    pipes.collect()
}

/// Whether a process has closed its standard input. Some filters do that before they write their last output.
fn has_no_input(pid: Pid) -> bool {
    let input = std::fs::symlink_metadata(format!("/proc/{}/fd/0", pid.as_raw_nonzero()));
    input.is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
}

/// Kills only direct children: their ids cannot be reused before they are reaped here. Their children come next.
async fn kill_descendants() {
    // `wait` fails when no child is left.
    while let Ok(reaped) = process::wait(WaitOptions::NOHANG) {
        if reaped.is_none() {
            for child in children() {
                let _ = process::kill_process(child, Signal::KILL);
            }
            sleep(Duration::from_millis(2)).await;
        }
    }
}

fn children() -> impl Iterator<Item = Pid> {
    std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(|entry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let stat = std::fs::read(entry.path().join("stat")).ok()?;
        // The state and the parent follow the name, which may contain anything.
        let parent: u32 = String::from_utf8_lossy(&stat).rsplit_once(')')?.1.split_whitespace().nth(1)?.parse().ok()?;
        (parent == std::process::id()).then_some(pid)
    })
}
