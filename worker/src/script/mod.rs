//! Does a step with the user's program.

mod actions;
mod command;
mod listener;
mod messages;

use std::ffi::OsString;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use quorate_views::encoding::decode;
use rustix::fs::{Mode, OFlags};
use serde::Serialize;

pub use self::actions::{ActionsArgs, actions};
pub use self::command::{CallArgs, call};
use self::listener::{FailedCall, Listener};
use crate::answer::{Crash, Failure, StepResult, parse_object};
use crate::child::{self, Children, Output};
use crate::folder;
use crate::task::{EarlierFile, Task};
use crate::tools::Caller;

/// The exit status for a temporary failure: `EX_TEMPFAIL` of sysexits.h.
const TEMPORARY_FAILURE: i32 = 75;

pub struct Script {
    program: PathBuf,
    arguments: Vec<OsString>,
    max_result: u64,
    /// The file from which this worker was started.
    quorate: OwnedFd,
}

#[derive(Serialize)]
struct Input<'a> {
    #[serde(flatten)]
    task: &'a Task,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    files: Vec<EarlierFile>,
}

impl Script {
    pub fn new(command: &[OsString], max_result: u64) -> anyhow::Result<Option<Self>> {
        let Some((program, arguments)) = command.split_first() else { return Ok(None) };
        let quorate = rustix::fs::open("/proc/self/exe", OFlags::PATH | OFlags::CLOEXEC, Mode::empty())
            .context("cannot open /proc/self/exe; the worker needs a mounted /proc")?;
        Ok(Some(Self { program: child::find_program(program)?, arguments: arguments.to_vec(), max_result, quorate }))
    }

    /// This path also works after an upgrade has replaced the file. `/proc/PID/exe` would be the emulator under QEMU.
    fn quorate_path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.quorate.as_raw_fd())
    }

    pub async fn execute(
        &self,
        task: &Task,
        children: &Children,
        caller: &Caller<'_>,
        result: &mut String,
    ) -> Result<StepResult, Failure> {
        let result_file = task.folder.with_extension("result.json");
        let mut calls = Listener::new(caller, children)
            .map_err(|error| Failure::Broken(format!("The worker cannot open a socket: {error}")))?;
        let socket = calls.name.clone();
        caller.start_program().await?;
        let output = tokio::select! {
            output = self.run(task, &result_file, &socket, children) => output,
            failure = Box::pin(calls.serve()) => return Err(failure),
        };
        let output = output.map_err(|error| {
            if error.is::<io::Error>() {
                Failure::Broken(format!("The worker cannot run the program: {error:#}"))
            } else {
                Failure::OverLimit(format!("The program failed: {error:#}."))
            }
        })?;
        if let Some(FailedCall { tool, status }) = &calls.failed
            && output.status.code() == Some(i32::from(*status))
        {
            return Err(Failure::call_failed(tool, &format!("The program {}", output.failure())));
        }
        if !output.status.success() && output.status.code() != Some(TEMPORARY_FAILURE) {
            let issue = Some(format!("the program {}", output.failure()));
            return Err(Failure::Crashed(Crash { cause: format!("The program {}", output.cause()), issue }));
        }
        let answer = self.answer(calls.own_output(&output.stdout), &result_file, children, result).await;
        if output.status.success() || matches!(answer, Err(Failure::Temporary { .. })) {
            return answer;
        }
        Err(Failure::temporary(format!("the program {}", output.cause())))
    }

    /// Runs in the worker's current folder, so that a command such as `python3 step.py` finds its files.
    async fn run(&self, task: &Task, result_file: &Path, socket: &str, children: &Children) -> anyhow::Result<Output> {
        let input_folder = task.folder.with_extension("input");
        let files = copy_files(&task.files, &input_folder).await?;
        if result_file.symlink_metadata().is_ok() {
            tokio::fs::remove_file(result_file).await?;
        }
        let mut command = child::command(&self.program, None);
        command.args(&self.arguments).env("QUORATE_FILES", &task.folder);
        command.env("QUORATE_INPUT_FILES", input_folder).env("QUORATE_RESULT", result_file);
        command.env("QUORATE", self.quorate_path()).env(messages::VARIABLE, socket);
        let mut input = serde_json::to_vec(&Input { task, files })?;
        // Raw parts can have line breaks, but only between their tokens.
        input.iter_mut().filter(|byte| matches!(byte, b'\n' | b'\r')).for_each(|byte| *byte = b' ');
        input.push(b'\n');
        children.run(command, &input, Some).await
    }

    async fn answer(
        &self,
        stdout: &[u8],
        file: &Path,
        children: &Children,
        result: &mut String,
    ) -> Result<StepResult, Failure> {
        let written = read_result(file, self.max_result).await;
        let written = written.map_err(|error| Failure::Undeliverable(format!("$QUORATE_RESULT: {error}")))?;
        let is_printed = written.is_empty();
        if !is_printed {
            String::from_utf8_lossy(stdout).lines().for_each(|line| children.progress.log(line));
        }
        let bytes = if is_printed { stdout } else { &written };
        let text = decode(bytes, None).map_err(|error| Failure::Undeliverable(format!("the result: {error}")))?;
        text.trim().clone_into(result);
        let fields = parse_object(&text).map_err(|failure| {
            let Failure::Retry(issues) = failure else { return failure };
            let advice = "\nIf the program prints other text, let it write its result to $QUORATE_RESULT.";
            Failure::Undeliverable(issues.concat() + if is_printed { advice } else { "" })
        })?;
        StepResult::from_json(fields)
    }
}

/// Reads the program's result file. Empty if the program has not written it.
async fn read_result(file: &Path, limit: u64) -> anyhow::Result<Vec<u8>> {
    let Ok(metadata) = file.metadata() else { return Ok(Vec::new()) };
    ensure!(metadata.is_file(), "not a regular file");
    ensure!(metadata.len() <= limit, "has more than {limit} bytes (--max-output)");
    Ok(tokio::fs::read(file).await?)
}

/// Each try gets its own copies, so that it may change or unpack them.
async fn copy_files(files: &[EarlierFile], folder: &Path) -> io::Result<Vec<EarlierFile>> {
    folder::create_empty(folder).await?;
    let mut copies = Vec::new();
    for file in files {
        let step = folder.join(safe_name(file.step.as_deref().unwrap_or("inputs")));
        tokio::fs::create_dir_all(&step).await?;
        let name = safe_name(&file.name);
        let (mut path, mut number) = (step.join(&name), 1);
        while path.exists() {
            number += 1;
            path = step.join(format!("{number}-{name}"));
        }
        tokio::fs::copy(&file.path, &path).await?;
        copies.push(EarlierFile { path, ..file.clone() });
    }
    Ok(copies)
}

/// A file's name is a label that anybody can choose, and never a path.
fn safe_name(label: &str) -> String {
    const NAME_BYTES: usize = 240;
    let name = label.rsplit(['/', '\\']).next().unwrap_or_default().replace(char::is_control, "_");
    // The end has the extension.
    let start = name.char_indices().map(|(index, _)| index).find(|index| name.len() - index <= NAME_BYTES);
    match &name[start.unwrap_or_default()..] {
        "" | "." | ".." => "file".to_owned(),
        // A program would take it for an option.
        name if name.starts_with('-') => format!("_{name}"),
        name => name.to_owned(),
    }
}
