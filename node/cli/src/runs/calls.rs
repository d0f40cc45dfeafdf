//! `quorate calls`.

use anyhow::ensure;
use clap::{Args, Subcommand};
use quorate_model::admin::{CallPage, CallQuery, ListedCall};
use quorate_model::routes;

use crate::client::{Client, Connection};
use crate::output::print_file;
use crate::output::terminal::line;

/// The most calls that the server puts on a page.
const PAGE_CALLS_MAX: usize = 100;
/// A search that finds little ends after this many pages.
const PAGES_MAX: usize = 1000;

/// List the tool calls of all runs that may write, and those that were refused
///
///   quorate calls list --tool bank/transfer --outcome unknown
///   quorate calls list --since 2027-03-01 --until 2027-04-01 --csv > march.csv
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Calls {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: CallsCommand,
}

#[derive(Subcommand)]
enum CallsCommand {
    /// List the calls of the runs that you may read, newest first
    List(List),
}

#[derive(Args, Clone)]
struct List {
    /// Only the calls with these words in their arguments, such as a recipient
    #[arg(long, value_name = "WORDS")]
    search: Option<String>,
    /// Only the calls of this process
    #[arg(long, value_name = "NAME")]
    process: Option<String>,
    /// Only the calls of this tool
    #[arg(long, value_name = "SERVER/TOOL")]
    tool: Option<String>,
    /// Only the calls of the agent with this identity id
    #[arg(long, value_name = "ID")]
    agent: Option<String>,
    /// Only the calls that this person has approved: an e-mail address or an identity id
    #[arg(long, value_name = "PERSON")]
    approver: Option<String>,
    /// `running`, `done`, `failed`, `unknown`, `not-made` or `refused`
    #[arg(long)]
    outcome: Option<String>,
    /// Only calls that began at this time or later, such as 2027-03-01 (UTC) or 2027-03-01T09:00:00+01:00
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Only calls that began before this time
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// The most calls to list
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    limit: u16,
    /// Continue an earlier list with the same filters
    #[arg(long, value_name = "CURSOR", allow_hyphen_values = true)]
    cursor: Option<String>,
    /// Print all calls that match as CSV
    #[arg(long, conflicts_with_all = ["limit", "cursor"])]
    csv: bool,
}

impl Calls {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.connection.open()?;
        let CallsCommand::List(list) = self.command;
        if !list.csv {
            return client.print(&list.read(&client).await?, print_calls);
        }
        ensure!(!client.json, "use either --csv or --json");
        print_file(&client.send(routes::ExportCalls { query: list.query(None, None) }).await?.0);
        Ok(())
    }
}

impl List {
    fn query(&self, cursor: Option<String>, limit: Option<usize>) -> CallQuery {
        let Self { search: q, process, tool, agent, approver, outcome, since, until, .. } = self.clone();
        CallQuery { q, process, tool, agent, approver, outcome, since, until, cursor, limit }
    }

    async fn read(&self, client: &Client) -> anyhow::Result<CallPage> {
        let mut all = CallPage { next: self.cursor.clone(), ..CallPage::default() };
        for _ in 0..PAGES_MAX {
            let limit = (usize::from(self.limit) - all.items.len()).min(PAGE_CALLS_MAX);
            let page = client.send(routes::ListCalls { query: self.query(all.next, Some(limit)) }).await?;
            all.items.extend(page.items);
            all.people.extend(page.people);
            all.next = page.next;
            if all.next.is_none() || all.items.len() >= usize::from(self.limit) {
                break;
            }
        }
        Ok(all)
    }
}

fn print_calls(page: &CallPage) {
    if page.items.is_empty() && page.next.is_none() {
        println!("no call matches");
    }
    for call in &page.items {
        println!("{}\n", describe(page, call));
    }
    if let Some(next) = &page.next {
        println!("For older calls, add: --cursor {next}");
    }
}

fn describe(page: &CallPage, call: &ListedCall) -> String {
    let ListedCall { at, run, process, step, tool, agent, outcome, .. } = call;
    let number = call.call.map_or_default(|number| format!(" {number}"));
    let mode = if call.mode.is_some() { " (test run)" } else { "" };
    let mut lines =
        vec![format!("{at} {tool}: {outcome}"), format!("{run} {step}{number} in {process}{mode}, by {agent}")];
    lines.extend(call.argument_texts().iter().map(|(name, value)| format!("{name} = {value}")));
    lines.push(format!("Requester: {}", page.name(&call.requester)));
    if call.reason.is_none() {
        let approvers = if call.approved_by.is_empty() { "nobody".to_owned() } else { page.approvers(call) };
        let warning = if call.same_person { " (the requester has approved it)" } else { "" };
        lines.push(format!("Approved by: {approvers}{warning}"));
    }
    lines.extend(call.reconciled_by.as_deref().map(|id| format!("Reconciled by: {}", page.name(id))));
    lines.extend(call.reason.as_deref().map(|reason| format!("Reason: {reason}")));
    lines.iter().map(|text| line(text)).collect::<Vec<_>>().join("\n  ")
}
