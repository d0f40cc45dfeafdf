//! `quorate work`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

use std::collections::BTreeMap;

use agentprocess::json::Object;
use anyhow::Context;
use clap::{Args, Subcommand};
use futures_util::future::try_join_all;
use quorate_model::view::{RunContext, RunView, WorkItem, instruction};
use quorate_proto::WorkItemId;
use quorate_statemachine::shard::subject::shorten;
use serde::Deserialize;

use super::client::Connection;
use super::decide::Decide;
use super::deputy::Deputy;
use super::fields::warn_of_unknown_process;
use super::mcp::{Mcp, read};
use super::reassign::{Reassign, Waiting};
use super::run_view::{context, item_text, read_context};
use super::runs::get_run;
use super::suggestion::suggest;
use super::terminal::{line, relative, table};

/// The case and the requester need a request for each row. Later rows do not have them.
const NAMED_ROWS_MAX: usize = 100;
const REQUESTS_AT_ONCE: usize = 10;
/// In characters, so that the text has room.
const CASE_LENGTH_MAX: usize = 30;

/// Show the work that waits for you, and decide it
///
///   quorate work list
///   quorate work show w_0a1b…_1
///   quorate work decide w_0a1b…_1
///   quorate work decide w_0a1b…_1 rejected --note "The invoice is missing" --yes
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Work {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: WorkCommand,
}

#[derive(Subcommand)]
enum WorkCommand {
    /// List your work, oldest first
    List {
        /// Only work of this process
        #[arg(long, value_name = "NAME")]
        process: Option<String>,
        /// How many at most
        #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=10_000))]
        limit: u64,
    },
    /// Show what is asked, and the data of the run
    Show {
        /// Id of the work item
        item: String,
    },
    Decide(Decide),
    Waiting(Waiting),
    Reassign(Reassign),
    Deputy(Deputy),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListItem {
    process: String,
    /// Agents have none.
    work_item: Option<WorkItem>,
}

impl Work {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let tools = || self.connection.tools();
        match self.command {
            WorkCommand::List { process, limit } => list(&tools().await?, process, limit).await,
            WorkCommand::Show { item } => {
                self.connection.ignore_json("for JSON, use quorate runs show");
                let mcp = tools().await?;
                let (view, position) = find(&mcp, &item).await?;
                let context = context(&mcp, &view.run.id).await;
                println!("{}", item_text(&view, &view.work_items[position], &context));
                Ok(())
            }
            WorkCommand::Decide(decide) => decide.run(&tools().await?).await,
            WorkCommand::Waiting(waiting) => waiting.run(&self.connection.open()?).await,
            WorkCommand::Reassign(reassign) => reassign.run(&self.connection.open()?).await,
            WorkCommand::Deputy(deputy) => deputy.run(&self.connection.open()?).await,
        }
    }
}

async fn list(mcp: &Mcp, process: Option<String>, limit: u64) -> anyhow::Result<()> {
    let mut filter = Object::new();
    if let Some(process) = &process {
        filter.set("process", process.as_str());
    }
    let page = mcp.list("get_work", &filter, limit).await?;
    warn_of_unknown_process(mcp, &page, process.as_deref()).await;
    let items: Vec<ListItem> = if mcp.json { Vec::new() } else { page.read_items()? };
    let contexts = contexts(mcp, &items).await;
    page.print(mcp.json, |items: Vec<ListItem>| {
        let rows = items.iter().filter_map(|ListItem { process, work_item }| {
            let item = work_item.as_ref()?;
            let due = item.due.as_deref().map_or_else(String::new, relative);
            let context = contexts.get(&item.id);
            let case = shorten(context.and_then(|it| it.case.as_deref()).unwrap_or_default(), CASE_LENGTH_MAX);
            let requester = context.and_then(|it| it.requester.clone()).unwrap_or_default();
            Some([item.id.clone(), process.clone(), due, case, requester, instruction::plain(&item.text)])
        });
        let rows: Vec<_> = rows.collect();
        match (rows.as_slice(), items.as_slice()) {
            ([], []) => "nothing waits for you".to_owned(),
            ([], _) => "You are an agent. Agents claim their work over MCP, with the tool claim.".to_owned(),
            (rows, _) => table(["WORK ITEM", "PROCESS", "DUE", "CASE", "FROM", "TEXT"], rows),
        }
    })
}

/// By the id of the work item. The list works without them.
async fn contexts(mcp: &Mcp, items: &[ListItem]) -> BTreeMap<String, RunContext> {
    let mut runs = Vec::new();
    for item in items.iter().take(NAMED_ROWS_MAX) {
        if let Some(item) = &item.work_item
            && let Ok(id) = item.id.parse::<WorkItemId>()
        {
            runs.push((item.id.clone(), id.run.to_string()));
        }
    }
    let mut all = BTreeMap::new();
    for part in runs.chunks(REQUESTS_AT_ONCE) {
        let reads: Vec<_> = part.iter().map(|(_, run)| read_context(mcp, run)).collect();
        match try_join_all(reads).await {
            Ok(found) => all.extend(part.iter().map(|(item, _)| item.clone()).zip(found)),
            Err(error) => {
                eprintln!("warning: cases and requesters are missing: {}", line(&error.to_string()));
                break;
            }
        }
    }
    all
}

/// The run of an open work item, and the item's position in it.
pub(super) async fn find(mcp: &Mcp, item: &str) -> anyhow::Result<(RunView, usize)> {
    let id: WorkItemId = item
        .parse()
        .ok()
        .with_context(|| format!("{item} is no id of a work item; to see them: {}", suggest("work list")))?;
    let view: RunView = read(&get_run(mcp, &id.run.to_string()).await?)?;
    let is_item = |candidate: &WorkItem| candidate.id == item;
    let position = view.work_items.iter().position(is_item);
    let position = position.with_context(|| {
        format!(
            "{item} is not open any more. To see what has happened: {}",
            suggest(format!("runs show {}", view.run.id))
        )
    })?;
    Ok((view, position))
}
