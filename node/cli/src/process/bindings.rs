//! `quorate process apply` and `quorate process bindings`.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::Args;
use quorate_model::admin::{
    Applied, ApplyRequest, BindingsFormat, BindingsQuery, ErrorBody, ErrorDetails, ScheduleStatus,
};
use quorate_model::bindings::{BindingsFile, Context, FILE_BYTES_MAX, read, text_of};
use quorate_model::routes;
use quorate_model::shell::quote;
use quorate_proto::controls::Controls;
use quorate_proto::released_texts::read_changed_role;
use serde_json::json;

use super::all_processes;
use super::file::{ProcessFile, texts};
use crate::client::Client;
use crate::output::suggestion::suggest;
use crate::output::terminal::{confirm, is_interactive};
use crate::output::{print_error_body, print_file, print_unapproved_writes};

pub(crate) const FILE_NAME: &str = "bindings.yaml";
/// How many processes without a folder a note names.
const NAMED_MAX: usize = 10;

/// Import, publish and bind processes, as far as they have changed
///
/// Checks all folders first, and changes nothing if one has an issue.
#[derive(Args)]
#[expect(clippy::struct_excessive_bools, reason = "flags")]
pub struct Apply {
    /// Folders with a PROCESS.md and, optionally, a bindings.yaml. Each must have the name of its process
    #[arg(value_name = "FOLDER", required = true)]
    folders: Vec<PathBuf>,
    /// Only show the changes
    #[arg(long)]
    dry_run: bool,
    /// Do not ask about consequences or weaker rules. Without a terminal, weaker rules need it
    #[arg(long)]
    yes: bool,
    /// Fail and change nothing if there are consequences or weaker rules, also in a dry run
    #[arg(long, conflicts_with = "yes")]
    strict: bool,
    /// Retire the processes that have no folder among or beside these
    #[arg(long)]
    retire_missing: bool,
}

/// Print the bindings.yaml of a process or draft, or replace it
#[derive(Args)]
pub struct Bindings {
    /// Name of the process
    name: String,
    /// Replace the bindings by those in this file
    #[arg(long, value_name = "FILE", group = "change")]
    set: Option<PathBuf>,
    /// Make the change of a protected process that another person has proposed
    #[arg(long, value_name = "ID", group = "change")]
    confirm: Option<String>,
    /// Only show the changes
    #[arg(long, requires = "change")]
    dry_run: bool,
    /// Do not ask about consequences or weaker rules. Without a terminal, weaker rules need it
    #[arg(long, requires = "change")]
    yes: bool,
}

impl Apply {
    pub async fn run(&self, client: &Client) -> anyhow::Result<()> {
        let mut items = Vec::new();
        let mut plans = self.plan(client).await?;
        let missing = self.without_folder(client, &plans).await?;
        for (_, new) in plans.iter_mut().filter(|(_, plan)| plan.created && plan.version == Some(1)) {
            for former in &missing {
                let lines = left_behind(client, new, former, self.retire_missing).await;
                new.consequences.extend(lines);
            }
        }
        if self.strict {
            refuse_consequences(&plans, client.json)?;
        }
        for (_, planned) in plans.iter().filter(|_| !self.dry_run) {
            ask_first(planned, self.yes)?;
        }
        if self.retire_missing && !missing.is_empty() && !self.dry_run && is_interactive() {
            confirm(&format!("Retire {}?", missing.join(", ")), self.yes)?;
        }
        let count = plans.len();
        for (number, (request, planned)) in (1..).zip(plans) {
            // The last request is always sent, since its answer also says that every node knows the other processes as they are.
            let is_sent = !self.dry_run && (!planned.installed || number == count);
            let applied = if is_sent { apply_plan(client, request, planned).await? } else { planned };
            if !client.json {
                print_applied(&applied, self.dry_run);
            }
            items.push(applied);
        }
        for name in missing.iter().filter(|_| self.retire_missing && !self.dry_run) {
            client.send(routes::RetireProcess { process: name.clone() }).await?;
        }
        let result = json!({ "dryRun": self.dry_run, "items": items, "withoutFolder": missing });
        client.print(&result, |_| self.print_missing(&missing))
    }

    /// Applies a folder without questions, and without a note about other processes. Returns the name of its process.
    pub async fn one_folder(client: &Client, folder: &Path) -> anyhow::Result<String> {
        let folders = vec![folder.to_owned()];
        let apply = Self { folders, dry_run: false, yes: true, strict: false, retire_missing: false };
        let (request, planned) = apply.plan(client).await?.pop().context("the folder has no process")?;
        let applied = apply_plan(client, request, planned).await?;
        print_applied(&applied, false);
        Ok(applied.process)
    }

    /// The active processes that have no folder, also not beside the given ones.
    async fn without_folder(&self, client: &Client, plans: &[(ApplyRequest, Applied)]) -> anyhow::Result<Vec<String>> {
        let published = match all_processes(client).await {
            Ok(all) => all.items,
            Err(error) if self.retire_missing => return Err(error),
            // The caller may publish some processes only.
            Err(_) => Vec::new(),
        };
        let has_folder = |name: &String| {
            plans.iter().any(|(_, plan)| plan.process == *name)
                || self.folders.iter().any(|folder| folder.join("..").join(name).join("PROCESS.md").is_file())
        };
        Ok(published
            .into_iter()
            .filter(|item| !item.retired && !has_folder(&item.process))
            .map(|item| item.process)
            .collect())
    }

    fn print_missing(&self, missing: &[String]) {
        if self.retire_missing {
            for name in missing {
                println!("{name}: {}", if self.dry_run { "would be retired" } else { "retired" });
            }
        } else if !missing.is_empty() && self.folders.len() > 1 {
            // One folder does not stand for all processes of an organization.
            let more = missing
                .get(NAMED_MAX..)
                .filter(|more| !more.is_empty())
                .map(|more| format!(" and {} more", more.len()));
            let names = missing[..missing.len().min(NAMED_MAX)].join(", ");
            eprintln!(
                "note: no folder has {names}{}; --retire-missing retires such processes",
                more.unwrap_or_default()
            );
        }
    }

    /// A dry run of each folder. Prints the issues of all folders.
    async fn plan(&self, client: &Client) -> anyhow::Result<Vec<(ApplyRequest, Applied)>> {
        let mut plans: Vec<(ApplyRequest, Applied)> = Vec::new();
        let mut error = ErrorDetails {
            code: "invalid".to_owned(),
            message: "No process was changed.".to_owned(),
            issues: Vec::new(),
        };
        for folder in &self.folders {
            let issues = match read_folder(folder) {
                Err(why) => format!("{why:#}").lines().map(str::to_owned).collect(),
                Ok((name, _)) if plans.iter().any(|(_, plan)| plan.process == name) => {
                    vec![format!("another folder has the process {name}, too; name only one")]
                }
                Ok((process, request)) => {
                    match client.try_send(routes::ApplyProcess { process, body: request.clone() }).await? {
                        Ok(plan) => {
                            plans.push((request, plan));
                            Vec::new()
                        }
                        Err(ErrorBody { error: refusal }) => {
                            error.code = refusal.code;
                            [vec![refusal.message], refusal.issues].concat()
                        }
                    }
                }
            };
            error.issues.extend(issues.iter().map(|issue| format!("{}: {issue}", folder.display())));
        }
        if error.issues.is_empty() { Ok(plans) } else { Err(print_error_body(&ErrorBody { error }, client.json)) }
    }
}

impl Bindings {
    pub async fn run(&self, client: &Client) -> anyhow::Result<()> {
        let text = match (&self.set, &self.confirm) {
            (Some(file), _) => read_bindings(file)?,
            (None, Some(_)) => "{}".to_owned(),
            (None, None) => {
                let query = BindingsFormat { yaml: !client.json };
                let text = client.send(routes::ShowBindings { process: self.name.clone(), query }).await?.0;
                print_file(&format!("{}\n", text.trim_end()));
                return Ok(());
            }
        };
        let request = |dry_run| routes::SetBindings {
            process: self.name.clone(),
            query: BindingsQuery { dry_run, confirm: self.confirm.clone(), ..BindingsQuery::default() },
            body: routes::BindingsUpload(text.clone().into_bytes()),
        };
        // The answer to a repeated request has no details, so they come from a dry run.
        let mut applied = client.send(request(true)).await?;
        if !self.dry_run {
            ask_first(&applied, self.yes)?;
            let done = client.send(request(false)).await?;
            applied = if done.changes.is_empty() { applied } else { done };
        }
        client.print(&applied, |applied| print_applied(applied, self.dry_run))
    }
}

/// `planned` is the result of the dry run of `request`.
async fn apply_plan(client: &Client, request: ApplyRequest, planned: Applied) -> anyhow::Result<Applied> {
    let body = ApplyRequest { dry_run: false, ..request };
    let applied = client.send(routes::ApplyProcess { process: planned.process.clone(), body }).await?;
    if applied.changes.is_empty() {
        // The answer to a repeated request has no details.
        return Ok(Applied { version: applied.version, created: applied.created, ..planned });
    }
    Ok(Applied { consequences: planned.consequences, ..applied })
}

/// A new process may be a renamed one. This finds the schedules and webhooks that `former` has under the same names.
async fn left_behind(client: &Client, new: &Applied, former: &str, is_retired: bool) -> Vec<String> {
    let has = |start: String| new.changes.iter().any(|line| line.starts_with(&start));
    let mut lines = Vec::new();
    let schedules =
        read_if(has("schedules.".to_owned()), client, routes::ListSchedules { process: former.to_owned() }).await;
    for ScheduleStatus { name, state, .. } in schedules.into_iter().flat_map(|list| list.items) {
        let effect = match state.as_str() {
            _ if !has(format!("schedules.{name}:")) => continue,
            "paused" => "is paused, but the new one is not",
            _ if is_retired => continue,
            _ => "also keeps starting runs; see --retire-missing",
        };
        lines.push(format!("{former} has no folder, and its schedule {name} {effect}"));
    }
    let webhooks =
        read_if(has("inbound.".to_owned()), client, routes::ShowWebhooks { process: former.to_owned() }).await;
    for webhook in webhooks.into_iter().flat_map(|status| status.inbound) {
        if has(format!("inbound.{}:", webhook.name)) {
            lines.push(format!("{former} has no folder, and senders still call its webhook {}", webhook.url));
        }
    }
    lines
}

/// Returns `None` for any failure, since the answer is only for a warning.
async fn read_if<R: routes::Route>(is_needed: bool, client: &Client, route: R) -> Option<R::Answer> {
    if is_needed { client.try_send(route).await.ok()?.ok() } else { None }
}

fn refuse_consequences(plans: &[(ApplyRequest, Applied)], json: bool) -> anyhow::Result<()> {
    let mut issues = Vec::new();
    for (_, Applied { process, weaker, consequences, .. }) in plans {
        issues.extend(weaker.iter().chain(consequences).map(|line| format!("{process}: {line}")));
    }
    let message = "No process was changed. To accept these consequences, leave out --strict.".to_owned();
    if issues.is_empty() {
        return Ok(());
    }
    Err(print_error_body(&ErrorBody { error: ErrorDetails { code: "conflict".to_owned(), message, issues } }, json))
}

/// Without a terminal, weaker rules fail, and other consequences are only printed afterwards.
fn ask_first(planned: &Applied, is_sure: bool) -> anyhow::Result<()> {
    let needs_answer = !planned.weaker.is_empty() || (!planned.consequences.is_empty() && is_interactive());
    if is_sure || !needs_answer {
        return Ok(());
    }
    for line in planned.changes.iter().chain(&planned.weaker).chain(&planned.consequences) {
        eprintln!("  {line}");
    }
    let process = &planned.process;
    let question = if planned.weaker.is_empty() {
        format!("Change {process}?")
    } else {
        format!("Make the rules of {process} weaker?")
    };
    confirm(&question, false)
}

/// The rules in the folder of a process, and the warnings about its bindings. `None` if `path` is a file, or has no bindings.
pub(crate) fn read_rules(
    path: &Path,
    process: &agentprocess::Process,
) -> anyhow::Result<Option<(Controls, Vec<String>)>> {
    let file = path.join(FILE_NAME);
    file.is_file().then(|| rules_in(read_bindings(&file)?.as_bytes(), process)).transpose()
}

fn rules_in(file: &[u8], process: &agentprocess::Process) -> anyhow::Result<(Controls, Vec<String>)> {
    read_offline(file, process).map(|(file, warnings)| (file.bindings.rules.controls, warnings))
}

/// Checks a file without a server. Also returns its warnings.
pub fn read_offline(file: &[u8], process: &agentprocess::Process) -> anyhow::Result<(BindingsFile, Vec<String>)> {
    match read(file, &Context::offline(process, &BindingsFile::default())) {
        Ok((file, warnings)) => Ok((file, texts(&warnings))),
        Err(issues) => bail!("The {FILE_NAME} is invalid. Fix all issues.\n{}", texts(&issues).join("\n")),
    }
}

/// Whether another file of a folder without a `bindings.yaml` was probably meant to be that.
pub(crate) fn is_misnamed(name: &str) -> bool {
    name.to_lowercase().starts_with("binding")
}

/// The name of the process, and the request for a dry run.
fn read_folder(folder: &Path) -> anyhow::Result<(String, ApplyRequest)> {
    ensure!(
        folder.join("PROCESS.md").is_file(),
        "is no folder with a PROCESS.md; name the folder of each process, such as processes/*/"
    );
    let bindings = bindings_in(folder)?;
    let name = folder.canonicalize()?.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let source = ProcessFile::read(&folder.join("PROCESS.md"))?.bytes;
    if let Err(issues) = quorate_workflow::read_process(Some(&name), &source) {
        bail!("The PROCESS.md is invalid. Fix all issues.\n{}", texts(&issues).join("\n"));
    }
    Ok((name, ApplyRequest { source: String::from_utf8(source)?, bindings, dry_run: true }))
}

/// The text of the `bindings.yaml` in a folder.
pub(crate) fn bindings_in(folder: &Path) -> anyhow::Result<Option<String>> {
    let names = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let names = names.collect::<std::io::Result<Vec<_>>>()?;
    let has_bindings = names.iter().any(|name| name == FILE_NAME);
    // Ignoring such a file could publish a process without its restriction.
    if let Some(other) = names.iter().find(|name| !has_bindings && is_misnamed(name)) {
        bail!("{other} would be ignored; rename it to {FILE_NAME}");
    }
    has_bindings.then(|| read_bindings(&folder.join(FILE_NAME))).transpose()
}

/// Whether a command was given a `PROCESS.md` instead of its folder, which has bindings.
pub(crate) fn has_unread_bindings(path: &Path) -> bool {
    path.is_file() && path.with_file_name(FILE_NAME).is_file()
}

pub(crate) fn warn_of_unread_bindings(path: &Path) {
    if has_unread_bindings(path) {
        eprintln!("warning: the {FILE_NAME} beside this file is ignored; to include its rules, name the folder");
    }
}

pub(crate) fn read_bindings(path: &Path) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read {}", path.display()))?;
    text_of(&bytes).map_err(|issue| anyhow!("{} is {}", path.display(), issue.message))
}

/// Returns advice about open work items, for a line of [`Applied::changes`] that gives a role another group.
fn advice_on_open_items(process: &str, change: &str) -> Option<String> {
    let (role, old, new) = read_changed_role(change)?;
    let [old, new] = [&old, &new].map(|group| quote(group));
    let selection = format!("--group {old} --to-group {new} --process {process} --role {}", quote(role));
    Some(format!(
        "open work items stay with {old}; to move them: {}",
        suggest(format!("work reassign {selection} --reason TEXT"))
    ))
}

fn print_applied(applied: &Applied, dry_run: bool) {
    let version = applied.version.unwrap_or_default();
    let what = match (applied.created, dry_run) {
        (true, true) => format!("would publish version {version}"),
        (true, false) => format!("published version {version}"),
        (false, _) if applied.changes.is_empty() => "unchanged".to_owned(),
        (false, true) => "would change the bindings".to_owned(),
        (false, false) => "changed the bindings".to_owned(),
    };
    println!("{}: {what}", applied.process);
    if applied.created && !applied.systems.is_empty() {
        println!("  requires: {}", crate::output::terminal::line(&applied.systems.join(", ")));
    }
    for change in applied.changes.iter().chain(&applied.times) {
        println!("  {change}");
    }
    for advice in applied.changes.iter().filter_map(|change| advice_on_open_items(&applied.process, change)) {
        println!("  {advice}");
    }
    for line in applied.difference.iter().flat_map(|difference| difference.lines()) {
        println!("    {line}");
    }
    for line in &applied.weaker {
        println!("  weaker: {line}");
    }
    for line in &applied.consequences {
        println!("  consequence: {line}");
    }
    if dry_run && applied.proposal.is_some() {
        println!("  The process is protected, so this needs two people, and one must be an owner.");
    }
    for warning in &applied.warnings {
        println!("  warning: {warning}");
    }
    if applied.created || !applied.changes.is_empty() {
        print_unapproved_writes(&applied.unapproved_writes);
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::sync::{Arc, Mutex};

    use axum::Json;
    use axum::extract::Path as UrlPath;
    use axum::routing::post;
    use quorate_adapters::http_client::client;

    use super::*;
    use crate::client::TIMEOUT;
    use crate::client::connection::Token;

    #[tokio::test]
    async fn an_installed_process_needs_only_its_dry_run() {
        let names = ["leave-request", "new-hire", "order-check", "review-reply"];
        let sent = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&sent);
        let answer = move |UrlPath(process): UrlPath<String>, body: String| {
            if !serde_json::from_str::<ApplyRequest>(&body).unwrap().dry_run {
                received.lock().unwrap().push(process.clone());
            }
            std::future::ready(Json(Applied { installed: process != "new-hire", process, ..Applied::default() }))
        };
        let router = axum::Router::new().route("/processes/{process}/apply", post(answer));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let base_url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        let client =
            Client { base_url, token: Token::Fixed("t".to_owned()), json: true, http: client(TIMEOUT).unwrap() };
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples");
        let folders = names.map(|name| examples.join(name)).into();
        let apply = Apply { folders, dry_run: false, yes: true, strict: false, retire_missing: false };
        apply.run(&client).await.unwrap();
        assert_eq!(*sent.lock().unwrap(), ["new-hire", "review-reply"]);
    }
}
