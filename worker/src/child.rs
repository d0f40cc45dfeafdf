//! Starts programs below a supervisor, and reads their output within limits.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::sync::oneshot;
use tokio_util::task::TaskTracker;

use crate::credentials;
use crate::log::shorten;
use crate::task::Progress;

const TAIL_LINES: usize = 10;
const TAIL_LINE_CHARS: usize = 300;
/// Maximum length of a line of output. Longer ones are split.
const LINE_BYTES: usize = 64 << 10;
/// A longer line counts only once it has ended.
const BAR_BYTES: usize = 4 << 10;

/// The absolute path of a program, found as a shell finds it.
pub fn find_program(name: &OsStr) -> anyhow::Result<PathBuf> {
    find_program_from(Path::new(""), &std::env::var_os("PATH").unwrap_or_default(), name)
}

/// The same for a shell that runs in `folder`, and has this `PATH`.
pub fn find_program_from(folder: &Path, search_path: &OsStr, name: &OsStr) -> anyhow::Result<PathBuf> {
    let is_executable =
        |path: &Path| path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0);
    let path = if name.as_encoded_bytes().contains(&b'/') {
        let path = folder.join(name);
        ensure!(path.is_file(), "{}: no such file", path.display());
        ensure!(is_executable(&path), "{0} is not executable; run: chmod +x {0}", path.display());
        path
    } else {
        let mut candidates = std::env::split_paths(search_path).map(|entry| folder.join(entry).join(name));
        candidates.find(|path| is_executable(path)).with_context(|| {
            format!("{0} is not on PATH; install it, or give its path, such as ./{0}", name.display())
        })?
    };
    Ok(std::path::absolute(path)?)
}

/// Builds the command for a supervised program. With `sandbox`, it can use only its current folder and read those paths.
pub fn command(program: &Path, sandbox: Option<&[PathBuf]>) -> Command {
    // This path also works after an upgrade has replaced the file.
    let mut command = Command::new("/proc/self/exe");
    command.arg0("quorate").args(["worker", "--supervise", &std::process::id().to_string()]);
    for path in sandbox.into_iter().flatten() {
        command.arg("--sandbox").arg(path);
    }
    for name in credentials::VARIABLES {
        command.env_remove(name);
    }
    // In its own process group, Ctrl-C reaches only the worker, which then drains.
    command.arg("--").arg(program).process_group(0);
    command
}

/// The processes of one step.
pub struct Children {
    pub progress: Arc<Progress>,
    max_output: u64,
    tasks: TaskTracker,
}

pub struct Child {
    pub stdin: ChildStdin,
    pub stdout: ChildStdout,
    pub stderr: ChildStderr,
    pub exit: Exit,
}

/// Dropping it stops the program and its descendants.
pub type Exit = oneshot::Receiver<std::io::Result<ExitStatus>>;

pub struct Output {
    pub status: ExitStatus,
    pub stdout: Vec<u8>,
    /// The last lines of progress.
    tail: VecDeque<String>,
}

impl Output {
    /// Completes a sentence that starts with the program.
    pub fn failure(&self) -> String {
        let (ending, tail) = (self.ending(), Vec::from(self.tail.clone()).join("\n"));
        if tail.is_empty() { ending } else { format!("{ending}. Its last messages:\n{tail}") }
    }

    /// Returns the likely cause of a failure from the output, in one line.
    pub fn cause(&self) -> String {
        // Node.js ends a stack trace with its version, and package managers with the path of their log.
        let error = self.tail.iter().rfind(|line| line.contains("Error") || line.contains("error:"));
        error.or(self.tail.back()).map_or_else(|| self.ending(), |line| format!("{}: {line}", self.ending()))
    }

    fn ending(&self) -> String {
        match self.status.code() {
            Some(code @ 129..=192) => format!("was killed by signal {}", code - 128),
            Some(code) => format!("exited with status {code}"),
            None => format!("ended with {}", self.status),
        }
    }
}

impl Children {
    pub fn new(progress: Arc<Progress>, max_output: u64) -> Self {
        let tasks = TaskTracker::new();
        // A closed tracker still takes tasks, and `wait` returns whenever it has none.
        tasks.close();
        Self { progress, max_output, tasks }
    }

    /// Returns the child processes for checking an option at start.
    pub fn for_check(option: &str) -> Self {
        Self::new(Progress::new(option.to_owned(), ""), 1 << 20)
    }

    pub fn spawn(&self, mut command: Command) -> anyhow::Result<Child> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().context("it could not be started")?;
        let pipes = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
        let (mut sender, exit) = oneshot::channel();
        self.tasks.spawn(async move {
            tokio::select! {
                status = child.wait() => drop(sender.send(status)),
                () = sender.closed() => {
                    if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
                        let _ = kill_process(pid, Signal::TERM);
                    }
                    drop(child.wait().await);
                }
            }
        });
        let ((stdin, stdout), stderr) = pipes.context("it has no pipes")?;
        Ok(Child { stdin, stdout, stderr, exit })
    }

    /// Runs a program to its end. `progress_of` turns a line of its standard error into progress.
    pub async fn run(
        &self,
        command: Command,
        input: &[u8],
        progress_of: fn(String) -> Option<String>,
    ) -> anyhow::Result<Output> {
        let Child { mut stdin, stdout, stderr, exit } = self.spawn(command)?;
        let limit = self.max_output;
        let too_much = |stream| format!("it printed more than {limit} bytes on {stream} (--max-output)");
        let write = async move {
            // A program need not read its input.
            drop(stdin.write_all(input).await);
            anyhow::Ok(())
        };
        let read_result = async {
            let mut bytes = Vec::new();
            stdout.take(limit + 1).read_to_end(&mut bytes).await?;
            ensure!(bytes.len() as u64 <= limit, too_much("standard output"));
            Ok(bytes)
        };
        let read_progress = async {
            let (mut lines, mut tail) = (Lines::new(stderr), VecDeque::new());
            while let Some(line) = lines.next().await {
                ensure!(lines.bytes <= limit, too_much("standard error"));
                let line = match line {
                    Line::Final(line) => line,
                    Line::Redrawn(line) => {
                        if let Some(line) = progress_of(line).filter(|line| !line.is_empty()) {
                            self.progress.set(&line);
                        }
                        continue;
                    }
                };
                let Some(line) = progress_of(line).filter(|line| !line.is_empty()) else { continue };
                self.progress.report(&line);
                if tail.len() == TAIL_LINES {
                    tail.pop_front();
                }
                tail.push_back(shorten(&line, TAIL_LINE_CHARS));
            }
            Ok(tail)
        };
        let ((), stdout, tail) = tokio::try_join!(write, read_result, read_progress)?;
        Ok(Output { status: exit.await??, stdout, tail })
    }

    /// Logs the standard error of a program in the background, each line as `filter` returns it.
    pub fn log(&self, name: &str, stderr: ChildStderr, filter: impl Fn(&str) -> String + Send + 'static) {
        let (name, progress, mut lines) = (name.to_owned(), self.progress.clone(), Lines::new(stderr));
        tokio::spawn(async move {
            while let Some(line) = lines.next().await {
                if let Line::Final(line) = line {
                    progress.log(&format!("{name}: {}", filter(&line)));
                }
            }
        });
    }

    pub async fn wait(&self) {
        self.tasks.wait().await;
    }
}

enum Line {
    Final(String),
    /// A state of a progress bar: it ends with a carriage return, or follows one and has no end yet.
    Redrawn(String),
}

struct Lines {
    reader: BufReader<ChildStderr>,
    bytes: u64,
    count: u64,
    /// The text before a carriage return, which is final if no other text replaces it.
    redrawn: String,
    follows_carriage_return: bool,
    /// The start of a line whose end has not come yet.
    unfinished: Vec<u8>,
}

impl Lines {
    fn new(stderr: ChildStderr) -> Self {
        Self {
            reader: BufReader::new(stderr),
            bytes: 0,
            count: 0,
            redrawn: String::new(),
            follows_carriage_return: false,
            unfinished: Vec::new(),
        }
    }

    async fn next(&mut self) -> Option<Line> {
        self.count += 1;
        // A flood of short lines must not delay the renewal of the lease.
        if self.count.is_multiple_of(256) {
            tokio::task::yield_now().await;
        }
        let mut line = std::mem::take(&mut self.unfinished);
        let is_end = |byte: &u8| matches!(byte, b'\n' | b'\r');
        while line.len() < LINE_BYTES && !line.last().is_some_and(is_end) {
            let buffer = self.reader.fill_buf().await.ok()?;
            let length = buffer.iter().position(is_end).map_or(buffer.len(), |end| end + 1);
            if length == 0 {
                break;
            }
            line.extend_from_slice(&buffer[..length]);
            self.reader.consume(length);
            // Most bars print the carriage return first, so their present state has no end until the next one comes.
            if self.follows_carriage_return && line.len() <= BAR_BYTES && !line.last().is_some_and(is_end) {
                self.unfinished = line;
                return Some(Line::Redrawn(visible_text(&self.unfinished)));
            }
        }
        self.follows_carriage_return = line.ends_with(b"\r");
        self.bytes += line.len() as u64;
        let mut text = visible_text(&line);
        let earlier = std::mem::take(&mut self.redrawn);
        if text.is_empty() {
            text = earlier;
        }
        if self.follows_carriage_return {
            self.redrawn.clone_from(&text);
            return Some(Line::Redrawn(text));
        }
        (!line.is_empty() || !text.is_empty()).then_some(Line::Final(text))
    }
}

fn visible_text(line: &[u8]) -> String {
    without_escapes(&String::from_utf8_lossy(line)).trim_end().to_owned()
}

/// Removes the sequences that set colours and move the cursor.
fn without_escapes(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let first = parts.next();
    let texts = parts.map(|part| part.split_once(|c| matches!(c, '@'..='~')).map_or("", |(_, rest)| rest));
    first.into_iter().chain(texts).collect()
}
