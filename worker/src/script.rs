//! Does a step with the user's program.

use std::ffi::OsString;
use std::path::PathBuf;

use crate::answer::{Answer, Failure, parse_object};
use crate::child::{self, Children, Output};
use crate::task::Task;

pub struct Script {
    program: PathBuf,
    arguments: Vec<OsString>,
}

impl Script {
    pub fn new(command: &[OsString]) -> anyhow::Result<Option<Self>> {
        let Some((program, arguments)) = command.split_first() else { return Ok(None) };
        Ok(Some(Self { program: child::find_program(program)?, arguments: arguments.to_vec() }))
    }

    pub async fn execute(&self, task: &Task, children: &Children) -> Result<Answer, Failure> {
        let output = self.run(task, children).await;
        let output = output.map_err(|error| Failure::Escalate(format!("The program failed: {error:#}.")))?;
        if !output.status.success() {
            return Err(Failure::retry(format!("the program {}", output.failure())));
        }
        let text = str::from_utf8(&output.stdout)
            .map_err(|error| Failure::retry(format!("the result is not UTF-8: {error}")))?;
        Answer::from_json(parse_object(text)?)
    }

    /// Runs in the worker's current folder, so that a command such as `python3 step.py` finds its files.
    async fn run(&self, task: &Task, children: &Children) -> anyhow::Result<Output> {
        let mut command = child::command(&self.program, None);
        command.args(&self.arguments).env("QUORATE_FILES", &task.folder);
        let mut input = serde_json::to_vec(task)?;
        input.push(b'\n');
        children.run(command, &input, Some).await
    }
}
