//! `quorate backup`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use agentprocess::time::{Span, Timestamp};
use anyhow::{anyhow, ensure};
use clap::{Args, Subcommand};
use futures_util::{StreamExt as _, stream};
use quorate_adapters::data_folder::{DataFolder, STORE};
use quorate_adapters::engine::rocks::Rocks;
use quorate_adapters::object_storage::{self, Uploads};
use quorate_cli::client::{Client, Connection};
use quorate_cli::cluster::stores;
use quorate_cli::output::terminal::line;
use quorate_env::clock::system_time;
use quorate_env::engine::Engine;
use quorate_env::object_storage::UploadStore as _;
use quorate_model::admin::BackupStatus;
use quorate_model::routes;
use quorate_proto::{FileId, GroupId};
use quorate_raft::raft::stored_state;
use quorate_service::backup::restore::Report;
use quorate_service::backup::{RestoreOptions, RestoredNode, Storage};
use quorate_service::operations::{Operations, who};
use quorate_statemachine::shard::verify::{Contents, stored_files, verify};
use sha2::{Digest as _, Sha256};

use super::backup_source::{Source, print_clusters};
use super::restore::{print_report, restore_to};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// By default, a drill fails if the backup is older than both of these.
const MAX_AGE: Span = Span(3_600_000);
const MAX_AGE_INTERVALS: u64 = 5;
const CONCURRENT_FILES: usize = 16;

/// Show, start and test the backup of the cluster
///
///   quorate backup status
///   quorate backup now
///   quorate backup list --config quorate.yaml
///   quorate backup drill --config quorate.yaml
///
/// To restore a backup, see `quorate restore`.
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Backup {
    #[command(subcommand)]
    command: BackupCommand,
}

#[derive(Subcommand)]
enum BackupCommand {
    /// Show how far the cluster is backed up
    #[command(after_help = who(Operations::backup_status))]
    Status(Connection),
    /// Back up all groups now, and wait until everything that was answered before is stored
    #[command(after_help = who(Operations::request_backup))]
    Now {
        #[command(flatten)]
        connection: Connection,
        /// How long to wait
        #[arg(long, value_name = "SECONDS", default_value_t = 600)]
        wait: u64,
    },
    /// After a change of backup.url on all nodes: copy the intent records from the earlier store, which is then no longer needed
    #[command(after_help = who(Operations::move_store))]
    Move {
        #[command(flatten)]
        connection: Connection,
        /// URL of the earlier store
        #[arg(long, value_name = "URL")]
        from: String,
    },
    /// Go on without a store that fails or was emptied. Says first what can then happen twice
    #[command(after_help = who(Operations::waive_store))]
    Waive {
        #[command(flatten)]
        connection: Connection,
        /// URL of the store, as `quorate cluster status` names it
        url: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// List the clusters in the store, from when to when they can be restored, and their open runs. Needs no running server
    List(Source),
    /// Restore the latest backup to a temporary folder, check all data and the files in the store of uploads, and delete it again
    ///
    /// Exits with status 1 if anything is damaged or missing, or if the backup is too old. The temporary folder is in TMPDIR, and
    /// needs space for all data.
    Drill {
        #[command(flatten)]
        source: Source,
        /// Fail if the backup ends longer ago: a number and m, h or d. Default: 1h, or five intervals of the backup if that is longer
        #[arg(long, value_name = "SPAN", value_parser = parse_age)]
        max_age: Option<Span>,
    },
}

impl Backup {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        match self.command {
            BackupCommand::Status(connection) => connection.open()?.run(routes::ShowBackup {}, print_status).await,
            BackupCommand::Now { connection, wait } => now(&connection.open()?, Duration::from_secs(wait)).await,
            BackupCommand::Move { connection, from } => stores::move_intent_records(&connection.open()?, &from).await,
            BackupCommand::Waive { connection, url, yes } => stores::waive(&connection.open()?, &url, yes).await,
            BackupCommand::List(source) => {
                print_clusters(&source.clusters(&source.file.read()?).await?);
                Ok(())
            }
            BackupCommand::Drill { source, max_age } => {
                let config = source.file.read()?;
                let intervals = config.backup.as_ref().map_or(0, |backup| backup.interval_s * 1000 * MAX_AGE_INTERVALS);
                source.wait_for_first_backup(&config).await?;
                drill(
                    &source.open(&config, true).await?,
                    config.upload_store.as_deref(),
                    max_age.unwrap_or(MAX_AGE.max(Span(intervals))),
                )
                .await
            }
        }
    }
}

fn parse_age(text: &str) -> Result<Span, String> {
    Span::parse(text).ok_or_else(|| "must be a number and m, h or d, such as 36h".to_owned())
}

fn print_status(status: &BackupStatus) {
    let time = |time: &Option<String>| time.clone().unwrap_or_else(|| "-".to_owned());
    println!(
        "Backup of cluster {} in {}\n\nGROUP    COMPLETE UP TO            RESTORABLE SINCE",
        status.cluster, status.url
    );
    for group in &status.groups {
        println!("{:<8} {:<25} {}", group.group, time(&group.through), time(&group.since));
    }
    match &status.through {
        Some(through) => println!("\nEvery write that was answered before {through} is stored."),
        None => println!("\nThe first backup is not complete yet."),
    }
    for url in &status.earlier_stores {
        println!("Calls still need the earlier store {}. To end that, see quorate backup move --help.", line(url));
    }
    for problem in &status.problems {
        println!("PROBLEM: {}", line(problem));
    }
}

async fn now(client: &Client, wait: Duration) -> anyhow::Result<()> {
    let (start, mut requested_at) = (Instant::now(), None);
    loop {
        // Repeated, since the leader of a group may have changed, or have been busy with its previous backup.
        let request = client.send(routes::RequestBackup {}).await?;
        let requested_at = requested_at.get_or_insert_with(|| Timestamp::parse(&request.at));
        tokio::time::sleep(POLL_INTERVAL).await;
        let status = client.send(routes::ShowBackup {}).await?;
        if status.through.as_deref().and_then(Timestamp::parse) >= *requested_at {
            return client.print(&status, print_status);
        }
        ensure!(
            start.elapsed() < wait,
            "the backup is not complete after {} s; see quorate backup status",
            wait.as_secs()
        );
    }
}

/// A folder that is deleted at the end.
struct TemporaryFolder(PathBuf);

impl Drop for TemporaryFolder {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.0) {
            eprintln!("cannot delete {}: {error}", self.0.display());
        }
    }
}

async fn drill(storage: &Storage, upload_store: Option<&str>, max_age: Span) -> anyhow::Result<()> {
    let (start, now) = (Instant::now(), system_time());
    let folder = TemporaryFolder(std::env::temp_dir().join(format!("quorate-drill-{}", uuid::Uuid::new_v4())));
    let restorable_since = storage.restorable_since().await?;
    // The data before a gap is checked, too.
    let (options, node) = (
        RestoreOptions { accept_data_loss: true, ..RestoreOptions::latest(now) },
        RestoredNode::Single { shards: None },
    );
    let report = restore_to(&DataFolder::prepare(folder.0.clone())?, storage, options, node).await?;
    let restored_after = start.elapsed();
    let (contents, files) = check_contents(&folder, &report)?;
    let lost_files = check_stored_files(upload_store, files).await?;
    print_report(&report);
    println!(
        "Restored in {:.1} s and checked in {:.1} s: {} runs, {} files, {} request ids.",
        restored_after.as_secs_f64(),
        start.elapsed().saturating_sub(restored_after).as_secs_f64(),
        contents.runs,
        contents.files,
        contents.request_ids
    );
    ensure!(lost_files == 0, "{lost_files} files of runs are missing or damaged in upload_store");
    ensure!(report.problems.is_empty() && report.gaps.is_empty(), "the backup is damaged or incomplete");
    // Read last, since a node deletes expired bases before it reports that.
    let reported = storage.progress().await?.iter().map(|group| group.since).max();
    if let Some((since, reported)) = restorable_since.zip(reported) {
        ensure!(
            since <= reported,
            "older bases of the backup are gone: the nodes have stored all times since {reported}, but it can be restored only \
             since {since}. Find out what deletes files in the store, such as a lifecycle rule"
        );
    }
    ensure!(
        report.through().plus(max_age) >= now,
        "the backup is too old: it ends at {}, more than {} min ago. See quorate backup status, or accept it with --max-age",
        report.through(),
        max_age.0 / 60_000
    );
    Ok(())
}

fn check_contents(folder: &TemporaryFolder, report: &Report) -> anyhow::Result<(Contents, Vec<StoredFile>)> {
    let engine: Arc<dyn Engine> = Arc::new(Rocks::open(&folder.0.join(STORE))?);
    let (mut contents, mut files) = (Contents::default(), Vec::new());
    for group in report.groups.iter().map(|report| report.group).filter(|group| *group != GroupId::Catalog) {
        let checked = stored_state(engine.as_ref(), group).and_then(|state| {
            files.extend(stored_files(&state)?);
            verify(&state)
        });
        contents += checked.map_err(|error| anyhow!("{}: {error}", quorate_service::backup::folder(group)))?;
    }
    engine.close()?;
    Ok((contents, files))
}

/// A file in the store of uploads, with its SHA-256 hash.
type StoredFile = (FileId, [u8; 32]);

/// Reads each file, and prints those that are missing or damaged. Returns their number.
async fn check_stored_files(url: Option<&str>, files: Vec<StoredFile>) -> anyhow::Result<usize> {
    if files.is_empty() {
        return Ok(0);
    }
    let url = url.ok_or_else(|| anyhow!("{} files are in an upload_store, but the settings have none", files.len()))?;
    let store = &Uploads(object_storage::open(url)?);
    eprintln!("Reading {} files in {url}.", files.len());
    let checks = stream::iter(files).map(|(file, sha256)| async move {
        let (mut hash, mut start) = (Sha256::new(), Some(0));
        while let Some(at) = start {
            let part = store.read(file, at).await.map_err(|error| anyhow!("cannot read {file} in {url}: {error}"))?;
            let Some((bytes, more)) = part else { return Ok(Some((file, "missing"))) };
            hash.update(&bytes);
            start = more.then_some(at + bytes.len() as u64);
        }
        anyhow::Ok((hash.finalize()[..] != sha256).then_some((file, "damaged")))
    });
    let (mut checks, mut lost) = (checks.buffered(CONCURRENT_FILES), 0);
    while let Some(checked) = checks.next().await {
        if let Some((file, fault)) = checked? {
            println!("PROBLEM: the file {file} is {fault} in {url}");
            lost += 1;
        }
    }
    Ok(lost)
}
