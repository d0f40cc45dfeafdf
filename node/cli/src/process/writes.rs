//! `quorate writes`.

use clap::{Args, Subcommand};
use quorate_model::admin::{WritePauseList, WritesChange, WritesChanged};
use quorate_model::routes;
use quorate_service::operations::{Operations, who};

use crate::client::Connection;
use crate::output::terminal::{complete_table, line};

const WHO_CHANGES: &str = "For operators, and with --process for the owners of the process.";

/// The stop button: pause and resume the tool calls that may write
///
///   quorate writes pause --process payout --reason "Duplicate invoices"
///   quorate writes list
///   quorate writes resume --process payout --reason "Checked"
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Writes {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: WritesCommand,
}

#[derive(Subcommand)]
enum WritesCommand {
    /// Let no further call begin. Approved actions wait. It succeeds once all shards have the pause
    #[command(after_help = WHO_CHANGES)]
    Pause(Change),
    /// End a pause. A protected process needs two people
    #[command(after_help = WHO_CHANGES)]
    Resume(Change),
    /// List the pauses
    #[command(after_help = who(Operations::list_pauses))]
    List,
}

#[derive(Args)]
struct Change {
    #[command(flatten)]
    scope: Scope,
    /// Why, for the audit log. Agents do not see it
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

#[derive(Args)]
#[group(required = true, multiple = false)]
struct Scope {
    /// The writes of all runs of this process
    #[arg(long, value_name = "NAME", help_heading = "Scope")]
    process: Option<String>,
    /// The writes of this tool, or with 'SERVER/*' of all tools of a server
    #[arg(long, value_name = "SERVER/TOOL", help_heading = "Scope")]
    tool: Option<String>,
    /// The writes that this agent or gateway executes, has proposed, or has started a run for, such as key:invoice-worker
    #[arg(long, value_name = "ID", help_heading = "Scope")]
    agent: Option<String>,
    /// All writes of your organization
    #[arg(long, help_heading = "Scope")]
    organization: bool,
}

impl Change {
    fn body(self) -> WritesChange {
        let Scope { process, tool, agent, .. } = self.scope;
        let named = [("process", process), ("tool", tool), ("agent", agent)];
        let (scope, name) = named.into_iter().find(|(_, name)| name.is_some()).unwrap_or(("organization", None));
        WritesChange { scope: scope.to_owned(), name, reason: self.reason }
    }
}

impl Writes {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.connection.open()?;
        match self.command {
            WritesCommand::Pause(change) => client.run(routes::PauseWrites { body: change.body() }, print_change).await,
            WritesCommand::Resume(change) => {
                client.run(routes::ResumeWrites { body: change.body() }, print_change).await
            }
            WritesCommand::List => client.run(routes::ListPauses {}, print_list).await,
        }
    }
}

fn print_change(changed: &WritesChanged) {
    println!("{}", line(&changed.message));
    for warning in &changed.warnings {
        eprintln!("warning: {}", line(warning));
    }
}

fn print_list(list: &WritePauseList) {
    let rows = list.items.iter().cloned().map(|pause| {
        let request = pause.resume_requested_by.map(|first| format!(" ({first} has asked to resume)"));
        let name = pause.name.unwrap_or_else(|| "-".to_owned());
        [pause.scope, name, pause.since, pause.by, pause.reason + &request.unwrap_or_default()]
    });
    match rows.collect::<Vec<_>>().as_slice() {
        [] => println!("no writes are paused"),
        rows => println!("{}", complete_table(["SCOPE", "NAME", "SINCE", "BY", "REASON"], rows)),
    }
}
