//! `quorate work waiting` and `quorate work reassign`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use clap::{ArgGroup, Args};
use quorate_model::admin::{AssignedTo, ReassignRequest, Reassignment, WORK_ITEMS_MAX, WorkPage, WorkQuery};
use quorate_model::routes;

use crate::client::{Client, PAGES_MAX};
use crate::output::terminal::{confirm, line, relative, table};
use crate::output::{named, subject_text};

#[derive(Args)]
struct Selection {
    /// Work of this person alone: an e-mail address or an identity id
    #[arg(long, value_name = "ADDRESS")]
    person: Option<String>,
    /// Work of this group
    #[arg(long, value_name = "GROUP")]
    group: Option<String>,
    /// Only work of this process
    #[arg(long, value_name = "NAME")]
    process: Option<String>,
    /// Only work of this version
    #[arg(long, value_name = "N", requires = "process")]
    version: Option<u32>,
    /// Only steps of this role
    #[arg(long, value_name = "ROLE")]
    role: Option<String>,
}

/// List the work that waits for a person or a group, oldest first
#[derive(Args)]
#[command(group(ArgGroup::new("whose").required(true).args(["person", "group"])))]
pub(crate) struct Waiting {
    #[command(flatten)]
    selection: Selection,
}

/// Give work items to another person or group
///
///   quorate work reassign w_0a1b…_1 --to sam@example.com --reason "Knows the supplier"
///   quorate work reassign --person kim@example.com --to sam@example.com --dry-run
///   quorate work reassign --group g_old --process expenses --to-group g_new --reason "New team"
///
/// Operators can reassign all work, owners that of their processes, and others their own.
#[derive(Args)]
#[command(verbatim_doc_comment)]
#[command(group(ArgGroup::new("whose").required(true).args(["items", "person", "group"])))]
#[command(group(ArgGroup::new("target").required(true).args(["to", "to_group"])))]
pub(crate) struct Reassign {
    /// Ids of work items
    #[arg(value_name = "ITEM", conflicts_with_all = ["process", "version", "role"])]
    items: Vec<String>,
    #[command(flatten)]
    selection: Selection,
    /// The person who gets the work
    #[arg(long, value_name = "ADDRESS")]
    to: Option<String>,
    /// The group that gets the work
    #[arg(long, value_name = "GROUP")]
    to_group: Option<String>,
    /// Why. The runs and the audit log show it
    #[arg(long, value_name = "TEXT", required_unless_present = "dry_run")]
    reason: Option<String>,
    /// Only show what would change
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

impl From<Selection> for WorkQuery {
    fn from(Selection { person, group, process, version, role }: Selection) -> Self {
        Self { person, group, process, version, role, cursor: None, limit: None }
    }
}

pub(crate) async fn waiting(client: &Client, query: WorkQuery) -> anyhow::Result<WorkPage> {
    let (mut query, mut all) = (WorkQuery { limit: Some(WORK_ITEMS_MAX), ..query }, WorkPage::default());
    for _ in 0..PAGES_MAX {
        let page = client.send(routes::ListWork { query: query.clone() }).await?;
        all.items.extend(page.items);
        (query.cursor, all.groups) = (page.next, page.groups);
        if query.cursor.is_none() {
            return Ok(all);
        }
    }
    anyhow::bail!("there are too many work items; choose some with --process")
}

/// Fetches the waiting work items, and warns if none matches the names that the user typed.
async fn selected(client: &Client, query: WorkQuery) -> anyhow::Result<WorkPage> {
    let has_names = query.process.is_some() || query.role.is_some();
    let all = waiting(client, query).await?;
    if all.items.is_empty() && has_names {
        eprintln!("warning: no work item matches; check the spelling of the process and the role");
    }
    Ok(all)
}

impl Waiting {
    pub(crate) async fn run(self, client: &Client) -> anyhow::Result<()> {
        client.print(&selected(client, self.selection.into()).await?, |found| {
            let rows = found.items.iter().map(|item| {
                let due = item.due.as_deref().map_or_else(String::new, relative);
                let (process, name) =
                    (format!("{} {}", item.process, item.version), subject_text(item.subject.as_ref()));
                [item.id.clone(), process, item.step.clone(), relative(&item.since), due, name]
            });
            match rows.collect::<Vec<_>>().as_slice() {
                [] => println!("nothing waits"),
                rows => println!("{}", table(["WORK ITEM", "PROCESS", "STEP", "SINCE", "DUE", "RUN"], rows)),
            }
            if !found.groups.is_empty() {
                println!("The person may also decide the work of: {}", line(&found.groups.join(", ")));
            }
        })
    }
}

impl Reassign {
    pub(crate) async fn run(self, client: &Client) -> anyhow::Result<()> {
        let Self { mut items, selection, to, to_group, reason, dry_run, yes } = self;
        if items.is_empty() {
            items = selected(client, selection.into()).await?.items.into_iter().map(|item| item.id).collect();
        }
        let to = AssignedTo { group: to_group, person: to };
        let mut request = ReassignRequest { items, to, reason: reason.unwrap_or_default(), dry_run: true };
        if dry_run || !(yes || request.items.is_empty()) {
            let tried = send(client, &request).await?;
            if dry_run {
                return client.print(&tried, print_result);
            }
            if !client.json {
                print_result(&tried);
            }
            confirm(&format!("Reassign them to {}?", named(&tried.people, tried.to.name())), false)?;
        }
        request.dry_run = false;
        reassign(client, &request).await
    }
}

/// Prints the result. Fails unless all items have the new assignee.
pub(crate) async fn reassign(client: &Client, request: &ReassignRequest) -> anyhow::Result<()> {
    let done = send(client, request).await?;
    client.print(&done, print_result)?;
    let failed = done.items.iter().filter(|item| item.error.is_some()).count();
    ensure!(failed == 0, "work items that may not have the new assignee: {failed}");
    Ok(())
}

/// Sends any number of items, in several requests if needed.
async fn send(client: &Client, request: &ReassignRequest) -> anyhow::Result<Reassignment> {
    let ReassignRequest { items, to, reason, dry_run } = request;
    let (mut results, mut warnings, mut resolved) = (Vec::new(), BTreeSet::new(), to.clone());
    let mut people = BTreeMap::new();
    for part in items.chunks(WORK_ITEMS_MAX) {
        let part = ReassignRequest { items: part.to_vec(), to: to.clone(), reason: reason.clone(), dry_run: *dry_run };
        let result = client.send(routes::ReassignWork { body: part }).await;
        let result = if results.is_empty() {
            result?
        } else {
            result.with_context(|| format!("after {} work items", results.len()))?
        };
        results.extend(result.items);
        warnings.extend(result.warnings);
        people.extend(result.people);
        resolved = result.to;
        if items.len() > WORK_ITEMS_MAX {
            eprintln!("{} of {} work items", results.len(), items.len());
        }
    }
    Ok(Reassignment {
        items: results,
        to: resolved,
        dry_run: *dry_run,
        warnings: warnings.into_iter().collect(),
        people,
    })
}

fn print_result(result: &Reassignment) {
    let shown = result.items.iter().filter(|item| result.dry_run || item.error.is_some()).map(|item| {
        let before = named(&result.people, item.assigned_before.as_ref().map_or_default(AssignedTo::name));
        let text = item
            .error
            .as_ref()
            .map_or_else(|| subject_text(item.subject.as_ref()), |error| format!("not possible: {}", error.message));
        [item.item.clone(), item.step.clone().unwrap_or_default(), before, text]
    });
    let shown: Vec<_> = shown.collect();
    if !shown.is_empty() {
        println!("{}", table(["WORK ITEM", "STEP", "FROM", "RUN"], &shown));
    }
    for warning in &result.warnings {
        println!("warning: {}", line(warning));
    }
    let count = result.items.iter().filter(|item| item.error.is_none()).count();
    let to = named(&result.people, result.to.name());
    if result.dry_run {
        println!("Work items that can be reassigned to {to}: {count}. Nothing was changed.");
    } else {
        println!("Work items reassigned to {to}: {count}");
    }
}
