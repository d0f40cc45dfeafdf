//! Starts, freezes and kills the processes of the nodes. Node numbers start at 1.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpSocket, UnixStream};

use super::child::DrillChild;

pub(super) const COUNT: usize = 3;
/// Maximum number of lines of the log that are shown after a crash.
const LOG_LINES_MAX: usize = 5;

#[derive(Clone, Copy)]
pub(super) struct Addresses {
    pub(super) public: SocketAddr,
    pub(super) admin: SocketAddr,
    peer: SocketAddr,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Running,
    Frozen,
    Killed,
}

struct Node {
    addresses: Addresses,
    process: Option<Child>,
    is_frozen: bool,
}

pub(in crate::commands::drill) struct Nodes {
    pub(super) folder: PathBuf,
    program: PathBuf,
    /// The process that deletes the folder.
    cleaner: Child,
    all: Vec<Node>,
    /// These sockets are bound but do not listen. So a killed node refuses connections, and no other program is given its ports.
    _reserved: Vec<TcpSocket>,
}

impl Nodes {
    /// Reserves the ports of the nodes, without starting any.
    pub(super) fn new() -> anyhow::Result<Self> {
        let mut reserved = Vec::new();
        let mut port = || reserve_port(&mut reserved).context("cannot get a free port on 127.0.0.1");
        let mut all = Vec::new();
        for _ in 0..COUNT {
            let addresses = Addresses { public: port()?, admin: port()?, peer: port()? };
            all.push(Node { addresses, process: None, is_frozen: false });
        }
        // A new cluster numbers its nodes in the order of their addresses.
        all.sort_by_key(|node| node.addresses.peer.to_string());

        let program = std::env::current_exe().context("cannot find this program")?;
        let cleaner = child_command(&program, "folder").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut cleaner = cleaner.with_context(|| format!("cannot start {}", program.display()))?;
        let mut name = String::new();
        BufReader::new(cleaner.stdout.take().context("no pipe from the child process")?).read_line(&mut name)?;
        ensure!(!name.is_empty(), "the drill needs a temporary folder; set TMPDIR to a folder that you can write to");
        Ok(Self { folder: std::env::temp_dir().join(name.trim()), program, cleaner, all, _reserved: reserved })
    }

    pub(super) fn addresses(&self) -> Vec<Addresses> {
        self.all.iter().map(|node| node.addresses).collect()
    }

    pub(super) fn state(&self, node: usize) -> State {
        match &self.all[node - 1] {
            Node { process: None, .. } => State::Killed,
            Node { is_frozen: true, .. } => State::Frozen,
            Node { .. } => State::Running,
        }
    }

    /// Returns the new process id. Call it on the main thread: the kernel kills a node when the thread that started it ends.
    pub(super) async fn restart(&mut self, node: usize) -> anyhow::Result<u32> {
        self.kill(node)?;
        let addresses = self.all[node - 1].addresses;
        let pipe = self.cleaner.stdin.as_ref().context("no pipe to the child process")?;
        let (mut started, child_end) = UnixStream::pair()?;
        let process = child_command(&self.program, "node")
            .arg(format!("--index={}", node - 1))
            .arg(format!("--public={}", addresses.public))
            .arg(format!("--admin={}", addresses.admin))
            .args(self.all.iter().map(|node| format!("--peer={}", node.addresses.peer)))
            .arg("--data")
            .arg(&self.folder)
            .stdin(OwnedFd::from(child_end.into_std()?))
            .stdout(pipe.as_fd().try_clone_to_owned()?)
            .stderr(File::create(self.log_file(node))?)
            .spawn()
            .with_context(|| format!("cannot start {}", self.program.display()))?;
        let id = process.id();
        self.all[node - 1] = Node { addresses, process: Some(process), is_frozen: false };
        // A node that is frozen before this byte would outlive the drill.
        started.read_u8().await.with_context(|| format!("node {node} did not start: {}", self.end_of_log(node)))?;
        Ok(id)
    }

    pub(super) fn kill(&mut self, node: usize) -> anyhow::Result<()> {
        if let Some(mut process) = self.all[node - 1].process.take() {
            process.kill()?;
            process.wait()?;
        }
        Ok(())
    }

    pub(super) fn set_frozen(&mut self, node: usize, is_frozen: bool) -> anyhow::Result<()> {
        let node = &mut self.all[node - 1];
        if let Some(process) = &node.process {
            kill_process(Pid::from_child(process), if is_frozen { Signal::STOP } else { Signal::CONT })?;
            node.is_frozen = is_frozen;
        }
        Ok(())
    }

    /// Notes which processes have ended. It is no crash if the user has run `kill`.
    pub(super) fn check_for_crashes(&mut self) -> anyhow::Result<()> {
        for node in 1..=COUNT {
            let process = &mut self.all[node - 1].process;
            let Some(status) = process.as_mut().map(Child::try_wait).transpose()?.flatten() else { continue };
            *process = None;
            if ![Signal::KILL, Signal::TERM, Signal::INT].iter().any(|signal| status.signal() == Some(signal.as_raw()))
            {
                bail!("node {node} has ended ({status}): {}", self.end_of_log(node));
            }
        }
        Ok(())
    }

    fn log_file(&self, node: usize) -> PathBuf {
        self.folder.join(format!("node-{node}.log"))
    }

    fn end_of_log(&self, node: usize) -> String {
        let log = std::fs::read_to_string(self.log_file(node)).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_LINES_MAX)..].join("\n")
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // After an error, the clean-up happens when this process ends. `wait` closes the pipe.
        if (1..=COUNT).try_for_each(|node| self.kill(node)).is_ok() {
            drop(self.cleaner.wait());
        }
    }
}

fn reserve_port(reserved: &mut Vec<TcpSocket>) -> std::io::Result<SocketAddr> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let address = socket.local_addr()?;
    reserved.push(socket);
    Ok(address)
}

/// The child has its own process group, because the drill still needs it after Ctrl-C.
fn child_command(program: &Path, role: &str) -> Command {
    let mut command = Command::new(program);
    command.args([DrillChild::NAME, role]).process_group(0);
    command
}
