//! `quorate process bind`, which also says what the former groups keep.

use std::collections::BTreeMap;

use quorate_model::admin::{AssignedTo, MapRequest, PageQuery, ReassignRequest, Version, WorkQuery};
use quorate_model::routes;
use quorate_model::shell::quote;

use crate::client::Client;
use crate::output::print_version;
use crate::output::suggestion::suggest;
use crate::output::terminal::line;
use crate::work::reassign::{reassign, waiting};

/// Binds the roles of a version. With a `reason`, also reassigns the open work items of the changed roles.
pub(super) async fn bind(
    client: &Client,
    name: &str,
    number: u32,
    roles: BTreeMap<String, String>,
    reason: Option<String>,
) -> anyhow::Result<()> {
    anyhow::ensure!(reason.as_ref().is_none_or(|reason| !reason.trim().is_empty()), "--reassign: needs a reason");
    let before = client.send(routes::ShowVersion { process: name.to_owned(), version: number }).await?;
    let body = MapRequest { roles };
    let after = client.send(routes::MapRoles { process: name.to_owned(), version: number, body }).await?;
    client.print(&after, print_version)?;
    let changes = before.roles.iter().filter_map(|(role, from)| {
        let to = after.roles.get(role).filter(|to| *to != from)?;
        Some(Change { name, number, role, from, to })
    });
    let changes: Vec<_> = changes.collect();
    if changes.is_empty() && reason.is_some() {
        let instead = suggest("work reassign --group GROUP --to-group GROUP --reason TEXT");
        anyhow::bail!("no role has changed, so nothing was reassigned; use: {instead}");
    }
    for change in changes {
        if let Some(reason) = &reason {
            change.reassign(client, reason).await?;
        }
        // The roles are bound, even if this fails.
        if !client.json
            && let Err(error) = change.offer(client, reason.is_none()).await
        {
            eprintln!("warning: cannot say what {} keeps: {error:#}", line(change.from));
        }
    }
    Ok(())
}

/// Prints what binding these roles would change, as a dry run.
pub(super) async fn preview(
    client: &Client,
    name: &str,
    number: u32,
    roles: BTreeMap<String, String>,
) -> anyhow::Result<()> {
    let before = client.send(routes::ShowVersion { process: name.to_owned(), version: number }).await?;
    let mut changes = Vec::new();
    for (role, to) in roles {
        let Some(from) = before.roles.get(&role).cloned() else {
            anyhow::bail!("--role: version {number} of {name} has no role {role}");
        };
        if from != to {
            let open_items = Change { name, number, role: &role, from: &from, to: &to }.open_items(client).await?.len();
            changes.push(PlannedChange { role, from, to, open_items });
        }
    }
    client.print(&changes, |changes| {
        for PlannedChange { role, from, to, open_items } in changes {
            println!("{role} would go from {} to {}. Open work items: {open_items}.", line(from), line(to));
        }
        println!("Nothing was changed.");
    })
}

#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct PlannedChange {
    role: String,
    from: String,
    to: String,
    open_items: usize,
}

/// A role of a version that has got another group.
struct Change<'a> {
    name: &'a str,
    number: u32,
    role: &'a str,
    from: &'a str,
    to: &'a str,
}

impl Change<'_> {
    async fn open_items(&self, client: &Client) -> anyhow::Result<Vec<String>> {
        let [group, process, role] = [self.from, self.name, self.role].map(|text| Some(text.to_owned()));
        let query = WorkQuery { group, process, version: Some(self.number), role, ..WorkQuery::default() };
        Ok(waiting(client, query).await?.items.into_iter().map(|item| item.id).collect())
    }

    async fn reassign(&self, client: &Client, reason: &str) -> anyhow::Result<()> {
        let (items, to) =
            (self.open_items(client).await?, AssignedTo { group: Some(self.to.to_owned()), person: None });
        reassign(client, &ReassignRequest { items, to, reason: reason.to_owned(), dry_run: false }).await
    }

    /// Prints the commands that move the rest.
    async fn offer(&self, client: &Client, with_items: bool) -> anyhow::Result<()> {
        let (name, number, role, from, to) = (self.name, self.number, self.role, quote(self.from), quote(self.to));
        let count = if with_items { self.open_items(client).await?.len() } else { 0 };
        if count > 0 {
            println!("Open work items that {from} can still decide: {count}. To move them:");
            let selection = format!("--group {from} --process {name} --version {number} --role {}", quote(role));
            println!("  {}", suggest(format!("work reassign {selection} --to-group {to} --reason TEXT")));
        }
        let page = client.send(routes::ShowProcess { process: name.to_owned(), query: PageQuery::first(100) }).await?;
        let others = page.items.iter().filter(|other| other.roles.get(role).is_some_and(|group| group == self.from));
        for Version { version, .. } in others {
            println!("In version {version}, {role} is still {from}. To change that for its runs:");
            let binding = quote(&format!("{role}={}", self.to));
            println!(
                "  {}",
                suggest(format!("process bind {name} --version {version} --role {binding} --reassign REASON"))
            );
        }
        Ok(())
    }
}
