//! The test runs of a drill: starts them, reads their records, and removes them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agentprocess::json::Object;
use anyhow::{Context as _, ensure};
use futures_util::future::join_all;
use quorate_audit::record::SignatureLine;
use quorate_cli::output::suggestion::suggest;
use quorate_model::admin::{
    CancelRuns, ClusterStatus, EraseRunRequest, ImportQuery, PageQuery, PublishRequest, RunQuery, VersionPage,
};
use quorate_model::routes;
use quorate_proto::views::{Change, EventKind};
use quorate_proto::{RunId, ShardedId};
use quorate_views::run::{self, RunAnswer};
use quorate_views::{Lenient, View};
use serde_json::{Value, json};

use super::target::{CallError, Target, until_known};

const NAME: &str = "quorate-drill";
/// The description that tells the drill's process from one of the organization with the same name.
const DESCRIPTION: &str = "Holds the test writes of quorate cluster drill. It does nothing.";
const REASON: &str = "Test run of quorate cluster drill";
/// Maximum number of shards with a test run. With more runs, each would get too few writes to show a gap.
const SHARDS_MAX: usize = 16;
const RECORD_TIMEOUT: Duration = Duration::from_mins(2);

pub(super) struct Run {
    pub(super) id: String,
    pub(super) shard: u16,
}

/// The names of the events in the record of a run, or why it was not read. `None`: the run is gone.
pub(super) type Record = Result<Option<Vec<String>>, String>;

pub(super) struct TestRuns<'a> {
    target: &'a Target,
    /// How long each call is repeated.
    wait: Duration,
    /// An input of all runs of this drill.
    drill: String,
    /// Whether the process is the drill's own, and may have been changed.
    has_process: bool,
    pub(super) runs: Vec<Run>,
}

impl<'a> TestRuns<'a> {
    pub(super) fn new(target: &'a Target, wait: Duration) -> Self {
        Self { target, wait, drill: uuid::Uuid::new_v4().to_string(), has_process: false, runs: Vec::new() }
    }

    /// Starts the test runs. Call [`Self::remove`] afterwards, also after an error.
    pub(super) async fn start(&mut self, status: &ClusterStatus) -> anyhow::Result<()> {
        self.publish().await?;
        for shard in choose_shards(status) {
            // A request id that begins with the id of a run belongs to that run's shard, and so does the run that it starts.
            let request = format!("{}:{}", RunId(ShardedId { shard, random: [0; 10] }), self.drill);
            let inputs = json!({ "drill": self.drill });
            let arguments = json!({ "process": NAME, "inputs": inputs, "mode": "test", "requestId": request });
            let started = self.call("start_run", &arguments).await?;
            let id: RunId = started[RunAnswer::RUN][run::Run::ID]
                .as_str()
                .and_then(|id| id.parse().ok())
                .context("no id of a run")?;
            self.runs.push(Run { id: id.to_string(), shard: id.0.shard });
        }
        // The runs continue, and agents and people no longer see the process.
        Ok(self.change(routes::RetireProcess { process: NAME.to_owned() }).await?)
    }

    async fn publish(&mut self) -> anyhow::Result<()> {
        let process = optional(self.process().await)?;
        let draft = optional(self.target.get(routes::ShowDraft { process: NAME.to_owned() }).await)?;
        let versions = process.iter().flat_map(|process| &process.items).map(|version| &version.description);
        ensure!(
            versions.chain(draft.iter().map(|draft| &draft.description)).all(|text| text == DESCRIPTION),
            "the drill needs the name {NAME} for its process, but your organization has another process with this name"
        );
        if process.is_none() {
            // Its runs end by themselves if the drill is killed. No agent and no person gets work.
            let steps = "[{ id: hold, wait: 1h }, { id: end, finish: abandoned }]";
            let file = format!(
                "---\nname: {NAME}\ndescription: {DESCRIPTION}\ninputs: {{ drill: string }}\nsteps: {steps}\n---\n"
            );
            let body = routes::ProcessUpload(file.into_bytes());
            self.change(routes::ImportDraft { query: ImportQuery::default(), body }).await?;
        }
        self.has_process = true;
        if process.is_some() {
            self.change(routes::RestoreProcess { process: NAME.to_owned() }).await?;
        } else {
            self.change(routes::PublishDraft { process: NAME.to_owned(), body: PublishRequest::default() }).await?;
        }
        Ok(())
    }

    async fn process(&self) -> Result<VersionPage, CallError> {
        self.target.get(routes::ShowProcess { process: NAME.to_owned(), query: PageQuery::first(1) }).await
    }

    pub(super) async fn records(&self) -> Vec<Record> {
        let read = async |run: &Run| {
            let record = || self.target.get_within(routes::ExportRunRecord { run: run.id.clone() }, RECORD_TIMEOUT);
            let events = until_known(self.wait, async || events(&record().await?.0));
            optional(events.await).map_err(|error| error.to_string())
        };
        join_all(self.runs.iter().map(read)).await
    }

    /// Erases the runs of this drill, and the ended runs of earlier ones. Returns what is left to do.
    pub(super) async fn remove(&self) -> Vec<String> {
        if !self.has_process {
            return Vec::new();
        }
        let mut runs: BTreeSet<_> = self.runs.iter().map(|run| run.id.clone()).collect();
        let mut problems = Vec::new();
        // Also finds a run whose start was not answered.
        let query = RunQuery { process: Some(NAME.to_owned()), limit: Some(100), ..RunQuery::default() };
        if let Ok(page) = self.target.get(routes::SearchRuns { query }).await {
            let is_own = |inputs: &str| inputs.contains(&self.drill);
            let unused = page.items.into_iter().filter(|run| {
                run.mode == "test"
                    && (matches!(&*run.state, "ended" | "cancelled")
                        || run.inputs.as_ref().is_some_and(|raw| is_own(raw.get())))
            });
            runs.extend(unused.map(|run| run.id));
        }
        let process = self.process().await;
        // After a complete start, it is retired already.
        if process.is_ok_and(|process| !process.retired)
            && let Err(error) = self.change(routes::RetireProcess { process: NAME.to_owned() }).await
        {
            let retire = suggest(format!("process retire {NAME}"));
            problems.push(format!("The drill's process is not retired ({error}). Run: {retire}"));
        }
        let erased = join_all(runs.iter().map(|run| self.erase(run))).await;
        problems.extend(runs.iter().zip(erased).filter_map(|(run, erased)| {
            let error = erased.err()?;
            Some(format!(
                "Test run {run} is not erased ({error}). It ends within an hour, and a later drill erases it."
            ))
        }));
        problems
    }

    async fn erase(&self, run: &str) -> Result<(), CallError> {
        // If the run has not ended after this, the erasure says so.
        let body = CancelRuns { runs: vec![run.to_owned()], reason: REASON.to_owned(), dry_run: false };
        self.change(routes::CancelManyRuns { body }).await?;
        let body = EraseRunRequest { reason: REASON.to_owned(), dry_run: false };
        optional(self.change(routes::EraseRun { run: run.to_owned(), body }).await).map(drop)
    }

    async fn call(&self, tool: &str, arguments: &Value) -> Result<Value, CallError> {
        until_known(self.wait, async || self.target.call(&self.target.nodes[0], tool, arguments).await).await
    }

    async fn change(&self, route: impl routes::Route + Clone) -> Result<(), CallError> {
        self.target.change(route, self.wait).await
    }
}

fn optional<T>(answer: Result<T, CallError>) -> Result<Option<T>, CallError> {
    match answer {
        Err(error) if error.has_code("not_found") => Ok(None),
        answer => answer.map(Some),
    }
}

/// All shards, or of many a sample with as many different leaders as possible.
fn choose_shards(status: &ClusterStatus) -> BTreeSet<u16> {
    let mut leads: BTreeMap<Option<u64>, usize> = BTreeMap::new();
    let mut ranked = BTreeSet::new();
    for group in &status.groups {
        let Ok(shard) = group.group.parse::<u16>() else { continue };
        let rank = leads.entry(group.leader).or_default();
        ranked.insert((*rank, shard));
        *rank += 1;
    }
    ranked.into_iter().take(SHARDS_MAX).map(|(_, shard)| shard).collect()
}

/// The names of the held events in a record. A record that was cut off must not look like a loss.
pub(super) fn events(record: &str) -> Result<Vec<String>, CallError> {
    let incomplete = || CallError::Unknown("the record is incomplete".to_owned());
    let (mut names, mut is_signed) = (Vec::new(), false);
    for line in record.lines() {
        let line = Object::from_json_text(line.as_bytes()).map_err(|_| incomplete())?;
        for event in Change::read_lenient(&line).events {
            if let EventKind::EventHeld(held) = event.kind {
                names.push(held.name);
            }
        }
        is_signed = SignatureLine::read_lenient(&line).signature.is_some();
    }
    if is_signed { Ok(names) } else { Err(incomplete()) }
}
