//! `quorate cluster undone`, `skip` and `release`: the way back into service after a restore or a recovery.

use anyhow::ensure;
use clap::Args;
use quorate_model::admin::{DeletionStatus, ReleaseRequest, RestoreStatus, SkipRequest, UndoneEntry};
use quorate_model::routes;
use quorate_proto::stores::WAIVER_RISK;
use quorate_statemachine::undone::{UndoneKind, UndoneList};

use crate::client::{Client, point_to_checklist};
use crate::organization::retention::preview_text;
use crate::output::suggestion::suggest;
use crate::output::terminal::{complete_table, confirm, line};

/// The most items of one request.
const SKIPS_MAX: usize = 500;
/// The heading of each kind of undone change, in the order of the list.
const HEADINGS: [(UndoneKind, &str); 7] = [
    (UndoneKind::Protection, "Protections that were applied again"),
    (UndoneKind::LostRun, "Lost runs"),
    (UndoneKind::Decision, "Lost decisions"),
    (UndoneKind::ToolCall, "Tool calls that were executed"),
    (UndoneKind::Step, "Steps that go to a person"),
    (UndoneKind::Message, "Messages that were sent"),
    (UndoneKind::Schedule, "Schedules that would fire again"),
];

/// What an operator states for the release.
#[derive(Args)]
pub struct Consent {
    /// End maintenance mode although the old cluster has run after the restore, or a store of its history is gone. Those writes are lost, and
    /// calls can be executed twice
    #[arg(long)]
    accept_data_loss: bool,
    /// State that the cluster with this id is lost or stopped. Needed if its address gives no clear answer
    #[arg(long, value_name = "ID")]
    replaces: Option<String>,
}

pub async fn show(client: &Client) -> anyhow::Result<()> {
    let print = |status: &RestoreStatus| println!("{}\n{}", undone_text(status), hold_text(status));
    client.run(routes::ShowRestore {}, print).await?;
    point_to_checklist(client);
    Ok(())
}

/// Skips the items with these numbers, or else all that the release would repeat.
pub async fn skip(client: &Client, mut numbers: Vec<u32>) -> anyhow::Result<()> {
    let mut status = client.send(routes::ShowRestore {}).await?;
    if numbers.is_empty() {
        numbers = repeats(&status).map(|item| item.number).collect();
    }
    for items in numbers.chunks(SKIPS_MAX) {
        status = client.send(routes::SkipRepeats { body: SkipRequest { items: items.to_vec() } }).await?;
    }
    client.print(&status, |status| {
        println!("Items skipped: {}. Items that will still be duplicated: {}.", numbers.len(), repeats(status).count());
    })
}

pub async fn release(client: &Client, yes: bool, consent: &Consent) -> anyhow::Result<()> {
    let status = client.send(routes::ShowRestore {}).await?;
    ensure!(status.held, "the cluster is released already");
    eprintln!("{}\n", consequences(&status));
    let preview = client.send(routes::PreviewRetention {}).await?;
    eprintln!("{}\n", preview_text(&preview, "If that is wrong, retention deletes too early."));
    if consent.accept_data_loss {
        eprintln!(
            "With --accept-data-loss, a silent cluster counts as stopped. Ending maintenance mode also overrides each store that was emptied, and \
             each earlier one that is gone. {WAIVER_RISK}\n"
        );
    }
    confirm("End maintenance mode?", yes)?;
    eprintln!("Releasing the cluster. Taking over its stores can take up to a minute.");
    let print = |deletion: &DeletionStatus| {
        println!("The cluster is released. {}", deletion.paused.as_deref().map_or_default(line));
    };
    match consent.replaces.clone() {
        _ if consent.accept_data_loss => client.run(routes::TakeOver {}, print).await,
        Some(replaces) => client.run(routes::ReleaseReplacing { body: ReleaseRequest { replaces } }, print).await,
        None => client.run(routes::ResumeDeletion {}, print).await,
    }
}

fn repeats(status: &RestoreStatus) -> impl Iterator<Item = &UndoneEntry> {
    status.items.iter().filter(|item| item.repeats)
}

fn consequences(status: &RestoreStatus) -> String {
    let mut lines =
        vec![format!("Messages and times of schedules that will be duplicated: {}.", repeats(status).count())];
    for (setting, url) in &status.stores {
        lines.push(format!(
            "Ending maintenance mode takes over {url} ({setting}), unless another cluster still writes there."
        ));
    }
    lines.join("\n")
}

pub(crate) fn undone_text(status: &RestoreStatus) -> String {
    let RestoreStatus { at, source, .. } = status;
    let mut lines = vec![match &status.restored_to {
        Some(to) => format!("Restored at {at} from cluster {source}, as of {to}."),
        None => format!("Recovered at {at} from the nodes of cluster {source}."),
    }];
    lines.push(gap_text(status.backup_end.as_deref()));
    if let Some(destinations) = &status.copy_sends_to {
        let only =
            if destinations.is_empty() { "nothing".to_owned() } else { format!("only to {}", destinations.join(", ")) };
        lines.push(format!("This cluster is a copy. It writes to no store, and sends {only}."));
    }
    if !status.protections {
        lines.push("Later protections were left out: revoked keys work, and erased runs are back.".to_owned());
    }
    lines.extend(status.problems.iter().map(|problem| format!("PROBLEM: {}", line(problem))));
    for (kind, heading) in HEADINGS {
        let Some(count) = status.counts.get(kind.name()) else { continue };
        let rows: Vec<_> = status.items.iter().filter(|item| item.kind == kind.name()).map(row).collect();
        let shown =
            if (rows.len() as u64) < *count { format!(", of which {} are listed", rows.len()) } else { String::new() };
        let table = complete_table(["ITEM", "PROCESS", "RUN", "TIME", "WHAT"], &rows);
        lines.push(format!("\n{heading}: {count}{shown}\n{table}"));
    }
    if status.counts.is_empty() {
        lines.push("The backup has no runs, decisions or calls that this cluster lacks. What came after its end cannot be listed.".to_owned());
    }
    lines.join("\n")
}

fn hold_text(status: &RestoreStatus) -> String {
    let mut lines = Vec::new();
    if status.held {
        lines.push(format!("\nThe cluster is in maintenance mode. {}", consequences(status)));
        lines.extend(
            repeats(status)
                .next()
                .map(|item| format!("To skip an item: {}", suggest(format!("cluster skip {}", item.number)))),
        );
    } else {
        lines.push("\nThe cluster is released.".to_owned());
    }
    lines.join("\n")
}

fn row(item: &UndoneEntry) -> [String; 5] {
    let place = item.organization.iter().chain(&item.process).map(String::as_str).collect::<Vec<_>>().join("/");
    let or_dash = |text: Option<&str>| text.filter(|text| !text.is_empty()).unwrap_or("-").to_owned();
    let text = format!("{}{}", if item.skipped { "SKIPPED: " } else { "" }, line(&item.text));
    [item.number.to_string(), or_dash(Some(&place)), or_dash(item.run.as_deref()), or_dash(item.at.as_deref()), text]
}

fn gap_text(backup_end: Option<&str>) -> String {
    let unknown = match backup_end {
        Some(end) => format!("The backup ends at {end}. Nothing is known about what the old cluster did after that"),
        None => "Nothing is known about what only the lost nodes had".to_owned(),
    };
    format!("{unknown}, so check other systems for its payments and messages.")
}

/// Prints the counts of undone changes at the end of a restore or a recovery.
pub fn print_summary(list: &UndoneList) {
    for (kind, heading) in HEADINGS {
        if let Some(count) = list.counts.get(&kind) {
            println!("{heading}: {count}");
        }
    }
    if list.waiting_runs > 0 {
        println!(
            "Runs that write nothing until an owner confirms them: {}. See quorate runs restored.",
            list.waiting_runs
        );
    }
    println!(
        "The cluster starts in maintenance mode: schedules, messages, deletion and steps with writing tools wait. Start the node, and then run: quorate cluster finish-restore"
    );
}
