//! `quorate work`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

mod amend;
mod decide;
mod deputy;
mod proposal;
pub(crate) mod reassign;

use std::collections::BTreeMap;

use agentprocess::json::Object;
use anyhow::Context;
use clap::{Args, Subcommand};
use futures_util::future::{join_all, try_join_all};
use quorate_model::admin::FoundRun;
use quorate_model::routes;
use quorate_model::view::allowed::Allowed;
use quorate_model::view::{AsView, RunContext, RunView, WorkItem, instruction, offer_of, with_text_of_author};
use quorate_proto::WorkItemId;
use quorate_statemachine::shard::subject::shorten;
use quorate_views::run::RunAnswer;
use quorate_views::work_item::AssignedItem;
use quorate_views::{Fields as _, Mismatch};
use serde::Deserialize;
use serde_json::value::RawValue;

use self::decide::{Decide, choices_text};
use self::deputy::Deputy;
use self::proposal::{proposal, stored_of_item};
use self::reassign::{Reassign, Waiting};
use crate::client::fields::warn_of_unknown_process;
use crate::client::mcp::{Mcp, read};
use crate::client::{Client, Connection};
use crate::output::suggestion::suggest;
use crate::output::terminal::{line, relative, table};
use crate::runs::get_run;
use crate::runs::story::journal;
use crate::runs::view::{context, item_text, read_context};

/// The case, the requester and the values in the text need requests for each row. Later rows do not have them.
const NAMED_ROWS_MAX: usize = 100;
const REQUESTS_AT_ONCE: usize = 10;
/// Maximum width of the case column in characters, so that the text has room.
const CASE_LENGTH_MAX: usize = 30;

/// Show the work that waits for you, and decide it
///
///   quorate work list
///   quorate work show w_0a1b…_1
///   quorate work decide w_0a1b…_1
///   quorate work decide w_0a1b…_1 rejected --note "The invoice is missing" --yes
///   quorate work decide w_0a1b…_1 approved --leave-out 4,5
///   quorate work decide w_0a1b…_1 corrected --set /amount=40.00
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Work {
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
    /// Show what is asked, the data of the run, and what approving does
    Show {
        /// Id of the work item
        item: String,
    },
    Decide(Decide),
    /// Take a work item of your group, so that no other member does it, too
    Take {
        /// Id of the work item
        item: String,
    },
    /// Give a taken work item back to its group
    Release {
        /// Id of the work item
        item: String,
    },
    Waiting(Waiting),
    Reassign(Reassign),
    Deputy(Deputy),
}

#[derive(Deserialize)]
#[serde(try_from = "AsView<Object>")]
struct ListItem {
    process: String,
    /// The work item. Steps for agents have none.
    work_item: Option<WorkItem>,
}

impl TryFrom<AsView<Object>> for ListItem {
    type Error = Mismatch;

    fn try_from(AsView(fields): AsView<Object>) -> Result<Self, Mismatch> {
        if fields.get(AssignedItem::WORK_ITEM).is_none() {
            return Ok(Self { process: String::new(), work_item: None });
        }
        let AssignedItem { process, work_item, .. } = AssignedItem::read_fields(&fields)?;
        Ok(Self { process, work_item: Some(with_text_of_author(work_item)) })
    }
}

impl Work {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let tools = || self.connection.tools();
        match self.command {
            WorkCommand::List { process, limit } => list(&tools().await?, process, limit).await,
            WorkCommand::Show { item } => show(&tools().await?, &item).await,
            WorkCommand::Decide(decide) => decide.run(&mut tools().await?, &self.connection).await,
            WorkCommand::Take { item } => {
                move_item(&self.connection.open()?, &item, |item| routes::TakeItem { item }).await
            }
            WorkCommand::Release { item } => {
                move_item(&self.connection.open()?, &item, |item| routes::ReleaseItem { item }).await
            }
            WorkCommand::Waiting(waiting) => waiting.run(&self.connection.open()?).await,
            WorkCommand::Reassign(reassign) => reassign.run(&self.connection.open()?).await,
            WorkCommand::Deputy(deputy) => deputy.run(&self.connection.open()?).await,
        }
    }
}

async fn move_item<R: routes::Route<Answer = FoundRun>>(
    client: &Client,
    item: &str,
    route: fn(String) -> R,
) -> anyhow::Result<()> {
    let print = |run: &FoundRun| {
        let step = run.open.iter().find(|step| step.work_item.as_deref() == Some(item));
        match step.and_then(|step| step.assigned_to.as_ref()) {
            Some(assignee) => println!("{item} is now assigned to {}", line(assignee.name())),
            None => println!("{item} is not open any more"),
        }
    };
    client.run(route(item_id(item)?.to_string()), print).await
}

async fn show(mcp: &Mcp, item: &str) -> anyhow::Result<()> {
    let answer = run_of(mcp, item).await?;
    let view: RunView = read(&answer)?;
    let position = position(&view, item)?;
    if mcp.json {
        // Raw values keep the digits of numbers.
        let mut fields: BTreeMap<String, Box<RawValue>> = read(&answer)?;
        let mut items: Vec<Box<RawValue>> =
            read(&fields.remove(RunAnswer::WORK_ITEMS).context("the run has no work items")?)?;
        fields.insert("workItem".to_owned(), items.swap_remove(position));
        let actions = stored_of_item(mcp, &view.work_items[position]).await?;
        fields.extend(actions.map(|actions| ("actions".to_owned(), actions)));
        if let Some(offer) = context(mcp, &view.run.id).await.offers.get(item) {
            fields.insert("offer".to_owned(), serde_json::value::to_raw_value(offer)?);
        }
        println!("{}", serde_json::to_string(&fields)?);
    } else {
        let (context, journal) = tokio::join!(context(mcp, &view.run.id), journal(mcp, &view.run.id));
        let item = &view.work_items[position];
        let proposal = proposal(mcp, item, &context).await?;
        println!("{}", item_text(&view, item, &context, &journal, proposal.as_ref().map(|it| &it.allowed)));
        // It comes last, so that it is next to the prompt.
        if let Some(proposal) = proposal {
            println!("\n{}", proposal.text(&item.id, &offer_of(item, &context.offers)));
        }
        if item.is_escalated() {
            println!("\n{}", choices_text(&offer_of(item, &context.offers)));
        }
    }
    Ok(())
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
    let texts = texts_with_values(mcp, &items).await;
    let summaries = summaries(mcp, &items, &contexts).await;
    page.print(mcp.json, |items: Vec<ListItem>| {
        let rows = items.iter().filter_map(|ListItem { process, work_item }| {
            let item = work_item.as_ref()?;
            let due = item.due.as_deref().map_or_else(String::new, relative);
            let context = contexts.get(&item.id);
            let case = shorten(context.and_then(|it| it.case.as_deref()).unwrap_or_default(), CASE_LENGTH_MAX);
            let requester = context.and_then(|it| it.requester.clone()).unwrap_or_default();
            let text = texts.get(&item.id).cloned().unwrap_or_else(|| instruction::plain(&item.text));
            let why = item.escalation.as_ref().map(|escalation| escalation.note.lines().next().unwrap_or(&text));
            let text = why.map_or_else(|| text.clone(), |why| format!("Escalation: {why}"));
            let summary = summaries.get(&item.id).cloned().unwrap_or_default();
            Some([item.id.clone(), process.clone(), due, case, requester, summary, text])
        });
        let rows: Vec<_> = rows.collect();
        match (rows.as_slice(), items.as_slice()) {
            ([], []) => "nothing waits for you".to_owned(),
            ([], _) => "You are an agent. Agents claim their work over MCP, with the tool claim.".to_owned(),
            (rows, _) if summaries.is_empty() => {
                let without =
                    |[id, process, due, case, from, _, text]: [String; 7]| [id, process, due, case, from, text];
                let rows: Vec<_> = rows.iter().cloned().map(without).collect();
                table(["WORK ITEM", "PROCESS", "DUE", "CASE", "FROM", "TEXT"], &rows)
            }
            // Only the last column is cut, so an amount stays whole.
            (rows, _) => table(["WORK ITEM", "PROCESS", "DUE", "CASE", "FROM", "APPROVING DOES", "TEXT"], rows),
        }
    })
}

/// What each approval allows, by the id of its work item.
async fn summaries(mcp: &Mcp, items: &[ListItem], contexts: &BTreeMap<String, RunContext>) -> BTreeMap<String, String> {
    let approvals = items.iter().filter_map(|item| item.work_item.as_ref()).filter(|item| item.kind == "approve");
    let approvals: Vec<_> = approvals.collect();
    let (mut all, mut asked) = (BTreeMap::new(), 0);
    let no_context = RunContext::default();
    for part in approvals[..approvals.len().min(NAMED_ROWS_MAX)].chunks(REQUESTS_AT_ONCE) {
        let reads: Vec<_> =
            part.iter().map(|item| proposal(mcp, item, contexts.get(&item.id).unwrap_or(&no_context))).collect();
        let Ok(found) = try_join_all(reads).await else {
            eprintln!("warning: the list lacks what some approvals allow; to see it: {}", suggest("work show ITEM"));
            break;
        };
        all.extend(
            part.iter().zip(found).filter_map(|(item, found)| Some((item.id.clone(), summary(&found?.allowed)))),
        );
        asked += part.len();
    }
    if !all.is_empty() {
        all.extend(approvals[asked..].iter().map(|item| (item.id.clone(), "see work show".to_owned())));
    }
    all
}

fn summary(allowed: &Allowed) -> String {
    allowed.limits.mark().map_or_else(|| allowed.summary(), |mark| format!("{mark}: {}", allowed.summary()))
}

/// Fetches the run context of each work item, by the item's id. The list works without them.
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

/// The texts that have paths, by the id of the work item. If a run cannot be read, its text keeps the paths.
async fn texts_with_values(mcp: &Mcp, items: &[ListItem]) -> BTreeMap<String, String> {
    let items = items.iter().take(NAMED_ROWS_MAX).filter_map(|item| item.work_item.as_ref());
    let items: Vec<_> = items.filter(|item| item.text.contains("inputs.") || item.text.contains("steps.")).collect();
    let mut texts = BTreeMap::new();
    for part in items.chunks(REQUESTS_AT_ONCE) {
        let reads: Vec<_> = part.iter().map(|item| find(mcp, &item.id)).collect();
        let found = join_all(reads).await;
        // Do not wait for the time-out of each further part.
        if found.iter().all(Result::is_err) {
            break;
        }
        for (view, position) in found.into_iter().flatten() {
            let item = &view.work_items[position];
            let values = instruction::Values { data: &view.data.json, time: &instruction::in_utc };
            texts.insert(item.id.clone(), values.plain(&item.text));
        }
    }
    texts
}

/// The run of an open work item, and the item's position in it.
pub(crate) async fn find(mcp: &Mcp, item: &str) -> anyhow::Result<(RunView, usize)> {
    let view: RunView = read(&run_of(mcp, item).await?)?;
    let position = position(&view, item)?;
    Ok((view, position))
}

async fn run_of(mcp: &Mcp, item: &str) -> anyhow::Result<Box<RawValue>> {
    get_run(mcp, &item_id(item)?.run.to_string()).await
}

fn item_id(item: &str) -> anyhow::Result<WorkItemId> {
    item.parse().ok().with_context(|| format!("{item} is no id of a work item; to see them: {}", suggest("work list")))
}

fn position(view: &RunView, item: &str) -> anyhow::Result<usize> {
    view.work_items.iter().position(|open| open.id == item).with_context(|| {
        format!(
            "{item} is not open any more. To see what has happened: {}",
            suggest(format!("runs show {}", view.run.id))
        )
    })
}
