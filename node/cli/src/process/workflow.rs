//! `quorate workflow`.

use std::io::Read;
use std::path::PathBuf;

use agentprocess::FILE_BYTES_MAX;
use agentprocess::json::Value;
use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use quorate_model::admin::{ErrorBody, ErrorDetails};
use quorate_model::shell::quote;
use serde_json::json;

use super::file::texts;
use crate::output::print_error_body;

/// Check agentd workflows
#[derive(Args)]
pub struct Workflow {
    #[command(subcommand)]
    command: WorkflowCommand,
}

#[derive(Subcommand)]
enum WorkflowCommand {
    /// Validate a workflow document and print all issues. Needs no server and no agentd
    ///
    /// For a workflow in a PROCESS.md, use quorate process check.
    ///
    ///   quorate workflow check screen.yaml
    #[command(verbatim_doc_comment)]
    Check {
        /// The document, in JSON or YAML
        file: PathBuf,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
}

impl Workflow {
    pub(crate) fn run(self) -> anyhow::Result<()> {
        let WorkflowCommand::Check { file, json } = self.command;
        let is_process = file.ends_with("PROCESS.md") || file.join("PROCESS.md").exists();
        ensure!(!is_process, "this is a process; run: quorate process check {}", quote(&file.to_string_lossy()));
        let mut bytes = Vec::new();
        std::fs::File::open(&file)
            .and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
            .with_context(|| format!("cannot read {}", file.display()))?;
        let workflow = quorate_workflow::read(&bytes).map_err(|issues| {
            let (code, message) = ("invalid".to_owned(), "The workflow is invalid. Fix all issues.".to_owned());
            print_error_body(&ErrorBody { error: ErrorDetails { code, message, issues: texts(&issues) } }, json)
        })?;
        let name = workflow.content.get("name").and_then(Value::as_str).unwrap_or_default();
        if json {
            println!("{}", json!({ "workflow": name, "warnings": texts(&workflow.warnings) }));
            return Ok(());
        }
        println!("The workflow {name} is valid.");
        for warning in &workflow.warnings {
            println!("warning: {warning}");
        }
        Ok(())
    }
}
