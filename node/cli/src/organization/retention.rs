//! `quorate retention`.

use clap::{Args, Subcommand};
use quorate_model::admin::{DeletionStatus, PauseDeletionRequest, RetentionPreview};
use quorate_model::routes;
use quorate_service::operations::{Operations, who};

use crate::client::{Client, Connection};
use crate::output::terminal::{complete_table, confirm, plain};

/// Show what retention deletes, and pause or resume deletion
///
///   quorate retention preview
///   quorate retention pause --reason "New rules"
///   quorate retention resume
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Retention {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: RetentionCommand,
}

#[derive(Subcommand)]
enum RetentionCommand {
    /// Show the rules that all nodes have agreed on, and how many runs they delete now
    #[command(after_help = who(Operations::preview_retention))]
    Preview,
    /// Delete no old runs, files and backups until deletion is resumed
    #[command(after_help = who(Operations::pause_deletion))]
    Pause {
        /// Why. The status of the cluster and the audit log show it
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
    /// Show the preview, and then end the pause of deletion. This confirms that the time of the server is right. After a restore,
    /// it also ends maintenance mode
    #[command(after_help = who(Operations::resume_deletion))]
    Resume {
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
}

impl Retention {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.connection.open()?;
        match self.command {
            RetentionCommand::Preview => {
                client.run(routes::PreviewRetention {}, |preview| println!("{}", preview_with_pause(preview))).await
            }
            RetentionCommand::Pause { reason } => {
                client.run(routes::PauseDeletion { body: PauseDeletionRequest { reason } }, print_status).await
            }
            RetentionCommand::Resume { yes } => resume(&client, yes).await,
        }
    }
}

async fn resume(client: &Client, yes: bool) -> anyhow::Result<()> {
    let preview = preview_with_pause(&client.send(routes::PreviewRetention {}).await?);
    if client.json {
        eprintln!("{preview}");
    } else {
        println!("{preview}\n");
    }
    confirm("Is this time right, and may these runs be deleted?", yes)?;
    client.run(routes::ResumeDeletion {}, print_status).await
}

fn print_status(status: &DeletionStatus) {
    println!("{}", status_text(status.paused.as_deref()));
}

fn status_text(paused: Option<&str>) -> String {
    paused.map_or_else(|| "Deletion is not paused.".to_owned(), plain)
}

fn preview_with_pause(preview: &RetentionPreview) -> String {
    preview_text(preview, &status_text(preview.paused.as_deref()))
}

pub(crate) fn preview_text(preview: &RetentionPreview, pause: &str) -> String {
    let RetentionPreview { time, rules, expired, .. } = preview;
    let kept = |days: Option<u64>| days.map_or("forever".to_owned(), |days| format!("{days}d"));
    let row = |process: &String| {
        let found = expired.iter().find(|expired| expired.process == *process);
        let runs =
            found.map_or("0".to_owned(), |found| format!("{}{}", found.runs, if found.has_more { "+" } else { "" }));
        [process.clone(), kept(rules.processes.get(process).copied().unwrap_or(rules.ended_runs_days)), runs]
    };
    let without_rule =
        expired.iter().map(|expired| &expired.process).filter(|name| !rules.processes.contains_key(*name));
    let mut rows: Vec<_> = rules.processes.keys().chain(without_rule).map(row).collect();
    rows.push(["(all others)".to_owned(), kept(rules.ended_runs_days), "0".to_owned()]);
    let mut lines = vec![
        format!("The time of the server is {time}."),
        pause.to_owned(),
        format!("\n{}\n", complete_table(["PROCESS", "KEPT", "RUNS TO DELETE"], &rows)),
    ];
    lines.extend(preview.expired_elsewhere.map(|runs| format!("Runs to delete in other organizations: {runs}.")));
    lines.push(format!("Uploads that no run cites are kept: {}.", kept(preview.unused_uploads_days)));
    if !preview.problems.is_empty() {
        lines.push(format!("\nPROBLEMS\n{}", preview.problems.join("\n")));
    }
    lines.join("\n")
}
