//! `quorate process`.

pub(crate) mod action_limits;
mod backtest;
mod bind;
pub mod bindings;
mod check_upgrade;
mod figures;
mod file;
mod rehearse;
pub(crate) mod schedules;
pub(crate) mod webhooks;
mod webhooks_try;
pub(crate) mod workflow;
pub(crate) mod writes;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use agentprocess::map::{self, MapOptions};
use anyhow::ensure;
use clap::{Args, Subcommand};
use quorate_model::admin::{ImportQuery, ImportRequest, PageQuery, ProcessPage, PublishRequest, Version, VersionPage};
use quorate_model::bindings::{WritingTools, map_notes};
use quorate_model::routes;
use quorate_model::view::instruction::in_utc;
use quorate_service::operations::{Operations, who};

use self::bind::bind;
use self::bindings::{bindings_in, has_unread_bindings};
use self::file::ProcessFile;
use self::rehearse::Try;
use crate::client::{Client, Connection};
use crate::output::suggestion::suggest;
use crate::output::terminal::{confirm, is_interactive};
use crate::output::{print_draft, print_draft_bindings, print_drafts, print_file, print_published, print_versions};

/// Check, import, publish and manage processes
///
///   quorate process check ./supplier-onboarding
///   quorate process import ./supplier-onboarding
///   quorate process publish supplier-onboarding --role finance-approver=g_finance
///   quorate process show supplier-onboarding
///   quorate process map ./supplier-onboarding > map.svg
///
/// On an error, prints each issue on its own line and exits with status 1.
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Process {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: ProcessCommand,
}

#[derive(Subcommand)]
enum ProcessCommand {
    /// Check a process and its bindings without a server: prints all issues, or the content hash and warnings
    Check {
        /// A PROCESS.md, or its folder. The folder must have the name of the process
        #[arg(value_name = "FOLDER|FILE")]
        path: PathBuf,
    },
    /// List the processes that act differently after the upgrade to this release, with the lines to add
    ///
    /// Run it with the new binary against the running cluster, once for each organization. It changes nothing. Exits with status 1
    /// if runs would wait for a person without one of the lines.
    #[command(after_help = who(Operations::list_processes))]
    CheckUpgrade,
    Try(Try),
    /// Draw a process without a server: prints an SVG
    Map {
        /// A PROCESS.md, or its folder. The folder must have the name of the process
        #[arg(value_name = "FOLDER|FILE")]
        path: PathBuf,
        /// One column for all performers, for phones and documents
        #[arg(long)]
        narrow: bool,
    },
    #[command(after_help = who(Operations::apply_process))]
    Apply(self::bindings::Apply),
    #[command(after_help = format!("{} With --set: {}", who(Operations::show_bindings), who(Operations::set_bindings)))]
    Bindings(self::bindings::Bindings),
    /// Import a process as a draft, with the bindings.yaml of its folder
    #[command(after_help = who(Operations::import_draft))]
    Import {
        /// A PROCESS.md, or its folder. The folder must have the name of the process
        #[arg(value_name = "FOLDER|FILE")]
        path: PathBuf,
    },
    /// Publish the draft of a process, with the bindings that were imported with it
    #[command(after_help = who(Operations::publish))]
    Publish {
        /// Name of the process
        name: String,
        /// Bind a role to a group. Other roles keep their group from the latest version
        #[arg(long = "role", value_name = "ROLE=GROUP", value_parser = parse_role)]
        roles: Vec<(String, String)>,
        /// Group that decides escalations
        #[arg(long, value_name = "GROUP")]
        escalations: Option<String>,
        /// Hash of the draft, as printed by import. Fails if another draft was imported since
        ///
        /// Default: the hash of the current draft, which is printed.
        #[arg(long, value_name = "HASH", value_parser = parse_hash)]
        hash: Option<String>,
    },
    /// List the published processes, or the drafts
    #[command(after_help = who(Operations::list_processes))]
    List {
        /// List the drafts
        #[arg(long)]
        drafts: bool,
    },
    /// Show the versions of a process, or its draft
    #[command(after_help = who(Operations::show_process))]
    Show {
        /// Name of the process
        name: String,
        /// Print the PROCESS.md of this version
        #[arg(long, value_name = "VERSION")]
        source: Option<u32>,
        /// Show the draft
        #[arg(long, conflicts_with = "source")]
        draft: bool,
    },
    /// Show the outcomes, times and rates of runs, and how advisory checks agree with people
    ///
    /// Prints incomplete analytics, too, but then exits with status 1.
    #[command(after_help = who(Operations::figures))]
    Figures(self::figures::Figures),
    #[command(after_help = format!("{} With --confirm: {}", who(Operations::action_limits), who(Operations::confirm_limits)))]
    Limits(self::action_limits::Limits),
    #[command(after_help = format!("{} With --cases, it needs no server.", who(Operations::export_cases)))]
    Backtest(Box<self::backtest::Backtest>),
    /// Bind roles of a published version to other groups
    #[command(after_help = who(Operations::map_roles))]
    Bind {
        /// Name of the process
        name: String,
        /// Number of the version
        #[arg(long, value_name = "N")]
        version: u32,
        /// Bind a role to a group
        #[arg(long = "role", value_name = "ROLE=GROUP", value_parser = parse_role, required = true)]
        roles: Vec<(String, String)>,
        /// Also give the open work items of these roles to the new groups, with this reason
        #[arg(long, value_name = "REASON")]
        reassign: Option<String>,
        /// Only show which roles would change, and how many open work items they have
        #[arg(long)]
        dry_run: bool,
    },
    /// Retire a process or one version: it cannot be started any more, but its runs continue
    #[command(after_help = who(Operations::retire_process))]
    Retire {
        /// Name of the process
        name: String,
        /// Only this version. It must not be the latest
        #[arg(long, value_name = "N")]
        version: Option<u32>,
    },
    /// Restore a retired process or version, so that it can be started again
    #[command(after_help = who(Operations::restore_process))]
    Restore {
        /// Name of the process
        name: String,
        /// Only this version
        #[arg(long, value_name = "N")]
        version: Option<u32>,
    },
}

impl Process {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        // Not opened for `check`, `try` and `map`, which need no server.
        let client = || self.connection.open();
        if matches!(self.command, ProcessCommand::Check { .. } | ProcessCommand::Try(_) | ProcessCommand::Map { .. }) {
            self.connection.ignore_server();
        }
        match self.command {
            ProcessCommand::Check { path } => ProcessFile::read(&path)?.check(&path, self.connection.json),
            ProcessCommand::CheckUpgrade => self::check_upgrade::run(&client()?).await,
            ProcessCommand::Try(rehearsal) => rehearsal.run(self.connection.json),
            ProcessCommand::Map { path, narrow } => {
                let process = ProcessFile::read(&path)?.document(self.connection.json)?.process;
                self.connection.ignore_json("the map is SVG");
                let (rules, _) = self::bindings::read_rules(&path, &process)?.unwrap_or_default();
                let options = MapOptions { narrow, standalone: true, run: None };
                let mut notes = map_notes(&rules, &rules.titles);
                WritingTools::of(&process, &rules, &in_utc).add_to_map(&mut notes);
                print_file(&map::svg_with_all_titles(&process, &options, &notes, &rules.titles.for_map()));
                Ok(())
            }
            ProcessCommand::Apply(apply) => apply.run(&client()?).await,
            ProcessCommand::Bindings(bindings) => bindings.run(&client()?).await,
            ProcessCommand::Import { path } => import(&client()?, &path).await,
            ProcessCommand::Publish { name, roles, escalations, hash } => {
                let client = client()?;
                let hash = match hash {
                    Some(hash) => hash,
                    None => current_hash(&client, &name).await?,
                };
                let has_roles = !roles.is_empty();
                let body = PublishRequest { roles: role_map(roles)?, escalations, hash: Some(hash) };
                let publish = routes::PublishDraft { process: name, body };
                client.run(publish, |published| print_published(published, has_roles)).await
            }
            ProcessCommand::Backtest(backtest) => Box::pin(backtest.run(&self.connection)).await,
            ProcessCommand::Limits(limits) => limits.run(&client()?).await,
            ProcessCommand::Figures(figures) => figures.run(&client()?).await,
            ProcessCommand::List { drafts: true } => {
                client()?.run(routes::ListDrafts { query: PageQuery::first(100) }, print_drafts).await
            }
            ProcessCommand::List { drafts: false } => list(&client()?).await,
            ProcessCommand::Show { name, source: Some(version), .. } => {
                let source = client()?.send(routes::ShowVersionSource { process: name, version }).await?.0;
                self.connection.ignore_json("--source prints the file as it is");
                print_file(&source);
                Ok(())
            }
            ProcessCommand::Show { name, draft: true, .. } => {
                client()?.run(routes::ShowDraft { process: name }, print_draft).await
            }
            ProcessCommand::Show { name, .. } => {
                client()?.run(routes::ShowProcess { process: name, query: PageQuery::first(100) }, print_versions).await
            }
            ProcessCommand::Bind { name, version, roles, dry_run: true, .. } => {
                self::bind::preview(&client()?, &name, version, role_map(roles)?).await
            }
            ProcessCommand::Bind { name, version, roles, reassign, .. } => {
                bind(&client()?, &name, version, role_map(roles)?, reassign).await
            }
            ProcessCommand::Retire { name, version } => set_retired(&client()?, &name, version, true).await,
            ProcessCommand::Restore { name, version } => set_retired(&client()?, &name, version, false).await,
        }
    }
}

async fn import(client: &Client, path: &Path) -> anyhow::Result<()> {
    let file = ProcessFile::read(path)?;
    ensure!(
        !has_unread_bindings(path),
        "the process would lack the rules in the bindings.yaml beside this file; name the folder instead"
    );
    if path.is_dir()
        && let Some(bindings) = bindings_in(path)?
    {
        let process = file.document(client.json)?.process.name;
        let body = ImportRequest { source: String::from_utf8(file.bytes)?, bindings };
        return client.run(routes::ImportWithBindings { process, body }, print_draft).await;
    }
    // The server checks the file.
    let ProcessFile { bytes, folder } = file;
    let body = routes::ProcessUpload(bytes);
    client.run(routes::ImportDraft { query: ImportQuery { folder }, body }, print_draft).await
}

/// Prints the draft too, so that the operator sees what is published.
async fn current_hash(client: &Client, name: &str) -> anyhow::Result<String> {
    let draft = client.send(routes::ShowDraft { process: name.to_owned() }).await?;
    if !client.json {
        println!("Draft of {name} with content hash {}, imported by {}", draft.hash, draft.importer());
        draft.bindings.iter().for_each(print_draft_bindings);
    }
    if draft.bindings.is_some() && !client.json && is_interactive() {
        confirm(&format!("Publish {name} with these bindings?"), false)?;
        return Ok(draft.hash_to_publish().to_owned());
    }
    // With this hash, the server accepts only bindings that the caller has imported.
    Ok(draft.hash)
}

/// Prints the processes of all pages.
pub(crate) async fn all_processes(client: &Client) -> anyhow::Result<ProcessPage> {
    let mut all = ProcessPage { items: Vec::new(), next: None };
    loop {
        let query = PageQuery { after: all.next, limit: Some(100) };
        let page = client.send(routes::ListProcesses { query }).await?;
        all.items.extend(page.items);
        all.next = page.next;
        if all.next.is_none() {
            return Ok(all);
        }
    }
}

async fn list(client: &Client) -> anyhow::Result<()> {
    client.print(&all_processes(client).await?, |all| {
        if all.items.is_empty() {
            println!("no published processes");
        }
        for item in &all.items {
            println!("{} {}{}", item.process, item.latest_version, if item.retired { " retired" } else { "" });
            // Scripts read the lines on standard output.
            if !item.systems.is_empty() {
                eprintln!("  requires: {}", crate::output::terminal::line(&item.systems.join(", ")));
            }
        }
    })
}

/// Retires or restores a process or a version. `action` is `retire` or `restore`.
async fn set_retired(client: &Client, name: &str, version: Option<u32>, retired: bool) -> anyhow::Result<()> {
    let process = name.to_owned();
    if let Some(number) = version {
        let print_state = |version: &Version| {
            println!("version {number} of {name} is {}", if version.retired { "retired" } else { "active" });
            if retired {
                let find = suggest(format!("runs find --process {name} --version {number} --state open"));
                println!("Its runs continue. To see them: {find}");
            }
        };
        return if retired {
            client.run(routes::RetireVersion { process, version: number }, print_state).await
        } else {
            client.run(routes::RestoreVersion { process, version: number }, print_state).await
        };
    }
    let print_state =
        |page: &VersionPage| println!("{} is {}", page.process, if page.retired { "retired" } else { "active" });
    if retired {
        client.run(routes::RetireProcess { process }, print_state).await
    } else {
        client.run(routes::RestoreProcess { process }, print_state).await
    }
}

fn parse_role(text: &str) -> Result<(String, String), String> {
    let (role, group) = text.split_once('=').ok_or("must be ROLE=GROUP")?;
    Ok((role.to_owned(), group.to_owned()))
}

fn role_map(roles: Vec<(String, String)>) -> anyhow::Result<BTreeMap<String, String>> {
    let mut map = BTreeMap::new();
    for (role, group) in roles {
        if let Some(other) = map.insert(role.clone(), group.clone()) {
            anyhow::bail!("--role {role} is set twice, to {other} and {group}; remove one");
        }
    }
    Ok(map)
}

fn parse_hash(text: &str) -> Result<String, String> {
    let is_hash = text.len() == 64 && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    if is_hash { Ok(text.to_owned()) } else { Err("must be the 64 hex digits that import prints".to_owned()) }
}
