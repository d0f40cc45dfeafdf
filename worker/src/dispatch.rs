//! Finds ready steps, starts one for each free slot, and drains at a signal.
//!
//! A free slot gets its step from `get_work`. Its submission then takes the next one. If the server cannot do that, the slot follows its
//! run to the next step in the answer.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use quorate_views::server::ListAnswer;
use quorate_views::work_item::AssignedItem;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;
use tokio::task::{Id, JoinError, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::breaker::ProbePreference;
use crate::delivery::NextStep;
use crate::log::log;
use crate::rate::StartPermit;
use crate::server::{CALL_TIMEOUT, CallError};
use crate::step::{self, Report};
use crate::task::{Claim, ReadyStep};
use crate::views;
use crate::worker::Worker;

const WORK: &str = "work://ready";
/// The worker starts with the first step of a list, which the server offers to one agent at a time. For its other slots, it chooses at
/// random among this many of the oldest steps, so that workers rarely claim the same one.
const CANDIDATES: usize = 32;
const CANDIDATES_MAX_AGE: Duration = Duration::from_secs(2);
/// How many steps in a row a slot claims from answers of `submit`. Then it takes a listed step, so that older work does not starve.
const FOLLOWED_MAX: usize = 7;
const LARGEST_PAGE: usize = 100;
/// Pause before the worker reads further pages of steps that its filters exclude.
const PAGE_PAUSE: Duration = Duration::from_millis(20);
const GIVE_BACK_TIMEOUT: Duration = Duration::from_secs(4);

pub struct StopSignals([Signal; 2]);

impl StopSignals {
    pub fn new() -> std::io::Result<Self> {
        Ok(Self([signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?]))
    }

    pub async fn next(&mut self) {
        let [terminate, interrupt] = &mut self.0;
        tokio::select! {
            _ = terminate.recv() => (),
            _ = interrupt.recv() => (),
        }
    }
}

pub async fn run(worker: Arc<Worker>, mut signals: StopSignals) -> anyhow::Result<()> {
    log!("looking for work at {}", worker.server.urls.join(", "));
    let (changed, lists) = (Notify::new(), work_lists(&worker.args.process));
    let mut dispatcher = Dispatcher {
        worker: worker.clone(),
        tasks: JoinSet::new(),
        give_backs: JoinSet::new(),
        running: HashMap::new(),
        candidates: Vec::new(),
        listed_at: Instant::now(),
        unsupported: HashSet::new(),
        forbidden: HashSet::new(),
        postponed: HashSet::new(),
        turn: None,
        stop: CancellationToken::new(),
    };
    let result = tokio::select! {
        biased;
        () = signals.next() => Ok(()),
        result = dispatcher.dispatch(&changed) => result,
        never = worker.server.watch(&lists, worker.args.connection.poll, &changed) => match never {},
    };
    dispatcher.drain(&mut signals).await;
    result
}

/// The resources to wait for: the work of the given processes, or all work if there are none or the server has no such resources.
fn work_lists(processes: &[String]) -> Vec<Vec<String>> {
    let own: Vec<_> = processes.iter().map(|process| format!("{WORK}/{process}")).collect();
    [own, vec![WORK.to_owned()]].into_iter().filter(|uris| !uris.is_empty()).collect()
}

struct RunningStep {
    ready: ReadyStep,
    /// How many steps in a row its slot has claimed from answers of `submit`. 0 for a listed step.
    followed: usize,
}

struct Dispatcher {
    worker: Arc<Worker>,
    tasks: JoinSet<Result<Report, CallError>>,
    /// The running give-backs of steps that were taken, and that the worker no longer wants.
    give_backs: JoinSet<()>,
    running: HashMap<Id, RunningStep>,
    candidates: Vec<ReadyStep>,
    listed_at: Instant,
    /// Process, version and id of the steps that this worker cannot do.
    unsupported: HashSet<(String, u64, String)>,
    /// Likewise, the steps whose claim was forbidden. The worker claims them only if `get_work` lists them.
    forbidden: HashSet<(String, u64, String)>,
    /// With `--once`, the run and id of the steps that have to wait.
    postponed: HashSet<(String, String)>,
    /// The start permit that the dispatcher has waited for.
    turn: Option<StartPermit>,
    stop: CancellationToken,
}

impl Dispatcher {
    async fn dispatch(&mut self, changed: &Notify) -> anyhow::Result<()> {
        loop {
            match self.advance(changed).await {
                Ok(true) => (),
                Ok(false) => return Ok(()),
                Err(error) if error.is::<CallError>() && !self.worker.args.once => {
                    log!("{error:#}");
                    sleep(self.worker.args.connection.poll).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Fills the free slots, and waits for a change. Returns whether to continue.
    async fn advance(&mut self, changed: &Notify) -> anyhow::Result<bool> {
        while let Some(joined) = self.tasks.try_join_next_with_id() {
            self.finish(joined)?;
        }
        let worker = self.worker.clone();
        let next_probe = worker.health.next_change();
        let was_broken = worker.health.problem().is_some();
        let (mut turn, mut waits_for_rate) = (self.turn.take(), false);
        while self.tasks.len() < worker.args.limits.concurrency.into() {
            let Some(ready) = self.next_candidate().await? else { break };
            let Some(turn) = turn.take().or_else(|| worker.rate.try_turn()) else {
                self.candidates.push(ready);
                waits_for_rate = true;
                break;
            };
            self.start((ready, None), turn, 0);
        }
        drop(turn);
        if worker.args.once && self.tasks.is_empty() && !waits_for_rate {
            if let Some(problem) = worker.health.problem() {
                bail!(problem);
            }
            match self.postponed.len() {
                0 => log!("no step is ready for this agent"),
                count => log!("no step is ready; steps that wait for a later attempt: {count}"),
            }
            return Ok(false);
        }
        let busy_slots = self.tasks.len();
        loop {
            tokio::select! {
                Some(joined) = self.tasks.join_next_with_id() => {
                    self.finish(joined)?;
                    // If the slot follows its run, the other slots need no new list, unless this success has ended a pause.
                    if self.tasks.len() == busy_slots && !was_broken {
                        continue;
                    }
                }
                () = changed.notified(), if !waits_for_rate => (),
                turn = worker.rate.turn(), if waits_for_rate => self.turn = Some(turn),
                () = sleep_until(next_probe.unwrap_or_else(Instant::now)), if next_probe.is_some() => (),
            }
            return Ok(true);
        }
    }

    fn start(&mut self, (ready, taken): (ReadyStep, Option<Box<Claim>>), turn: StartPermit, followed: usize) {
        self.worker.health.started(&ready);
        let task = self.tasks.spawn(step::run(self.worker.clone(), (ready.clone(), taken), turn, self.stop.clone()));
        self.running.insert(task.id(), RunningStep { ready, followed });
    }

    /// Starts the step in the slot that has just become free, or leaves it to `get_work`.
    fn follow(&mut self, NextStep { ready, taken, submitted_at }: NextStep, followed: usize) {
        if let Some((claim, turn)) = taken {
            self.candidates.retain(|candidate| *candidate != ready);
            if self.worker.health.choices().is_some() && self.wants(&ready, ProbePreference::Any) {
                self.start((ready, Some(claim)), turn, 0);
            } else {
                self.give_back(ready, &claim);
            }
        } else if followed <= FOLLOWED_MAX
            && submitted_at.elapsed() <= CANDIDATES_MAX_AGE
            // The worker does not rest, and no probe is due.
            && matches!(self.worker.health.choices(), Some([ProbePreference::Any]))
            && self.wants(&ready, ProbePreference::Any)
            && !self.forbidden.contains(&ready.definition())
            && let Some(turn) = self.worker.rate.try_turn()
        {
            self.candidates.retain(|candidate| *candidate != ready);
            self.start((ready, None), turn, followed);
        }
    }

    fn give_back(&mut self, ready: ReadyStep, claim: &Claim) {
        while self.give_backs.try_join_next().is_some() {}
        let (worker, arguments) = (self.worker.clone(), json!({ "token": claim.token }));
        self.give_backs.spawn(async move {
            let given = worker.server.write::<Value>(&ready.run_id, "quorate_give_back", arguments, GIVE_BACK_TIMEOUT);
            if let Err(error) = given.await {
                log!("{ready}: cannot release its claim, so it waits for the end of its lease: {error}");
            }
        });
    }

    async fn next_candidate(&mut self) -> anyhow::Result<Option<ReadyStep>> {
        let Some(choices) = self.worker.health.choices() else { return Ok(None) };
        let mut candidates = std::mem::take(&mut self.candidates);
        candidates.retain(|ready| self.wants(ready, ProbePreference::Any));
        if choices.len() > 1 || self.listed_at.elapsed() > CANDIDATES_MAX_AGE {
            candidates.clear();
        }
        for novelty in choices {
            if candidates.is_empty() {
                candidates = self.list(*novelty).await?;
                self.listed_at = Instant::now();
            }
        }
        self.candidates = candidates;
        Ok(self.candidates.pop())
    }

    fn finish(&mut self, joined: Result<(Id, Result<Report, CallError>), JoinError>) -> anyhow::Result<()> {
        let (id, report) = joined?;
        let RunningStep { ready, followed } = self.running.remove(&id).context("an unknown task has ended")?;
        self.worker.health.ended(&ready);
        // The server has not offered this step, so a refusal is no error, and says nothing about the candidates.
        if followed > 0 && matches!(report, Ok(Report::Taken) | Err(CallError::Refused(_))) {
            if report.is_err_and(|error| error.is("forbidden")) {
                self.forbidden.insert(ready.definition());
            }
            return Ok(());
        }
        match report.with_context(|| format!("{ready}: cannot claim"))? {
            Report::Next(next) => self.follow(next, followed + 1),
            Report::Postponed if self.worker.args.once => {
                self.postponed.insert((ready.run_id, ready.step_id));
                self.worker.wants_all.store(false, Ordering::Relaxed);
            }
            Report::Ended | Report::Postponed => (),
            // Other workers are taking the same candidates.
            Report::Taken => self.candidates.truncate(self.candidates.len() / 2),
            Report::Unsupported => {
                self.unsupported.insert(ready.definition());
                self.candidates.clear();
            }
        }
        Ok(())
    }

    async fn list(&self, novelty: ProbePreference) -> anyhow::Result<Vec<ReadyStep>> {
        let mut pages = Vec::new();
        if self.worker.args.process.is_empty() {
            pages.push(self.list_pages(json!({}), novelty).await?);
        }
        for process in &self.worker.args.process {
            pages.push(self.list_pages(json!({ "process": process }), novelty).await?);
        }
        let mut found: Vec<_> = pages.into_iter().flat_map(|page| page.into_iter().enumerate()).collect();
        // Candidates are taken from the end.
        found.sort_by_cached_key(|(position, _)| (*position == 0, Uuid::new_v4()));
        Ok(found.into_iter().map(|(_, ready)| ready).collect())
    }

    /// Reads pages until one has a step for this worker.
    async fn list_pages(&self, mut arguments: Value, novelty: ProbePreference) -> anyhow::Result<Vec<ReadyStep>> {
        arguments["limit"] = CANDIDATES.into();
        loop {
            let page: Value = self.worker.server.call("get_work", &arguments, CALL_TIMEOUT).await?;
            let page: ListAnswer<agentprocess::json::Value> =
                views::strict(&page).context("invalid result of get_work")?;
            let items = views::to_value(page.items);
            ensure!(
                items[0][AssignedItem::WORK_ITEM].is_null(),
                "the token is a person's; give the worker an agent's token"
            );
            let mut found = Vec::<ReadyStep>::deserialize(items).context("invalid result of get_work")?;
            found.retain(|ready| self.wants(ready, novelty));
            match page.next_cursor {
                Some(cursor) if found.is_empty() => arguments["cursor"] = cursor.into(),
                Some(_) | None => return Ok(found),
            }
            arguments["limit"] = LARGEST_PAGE.into();
            sleep(PAGE_PAUSE).await;
        }
    }

    fn wants(&self, ready: &ReadyStep, novelty: ProbePreference) -> bool {
        let steps = &self.worker.args.step;
        (steps.is_empty() || steps.contains(&ready.step_id))
            && self.worker.args.mode.includes(&ready.mode)
            && self.worker.health.admits(ready, novelty)
            && !self.postponed.contains(&(ready.run_id.clone(), ready.step_id.clone()))
            && !self.unsupported.contains(&ready.definition())
            && !self.running.values().any(|running| running.ready == *ready)
    }

    async fn drain(mut self, signals: &mut StopSignals) {
        self.worker.wants_all.store(false, Ordering::Relaxed);
        self.worker.is_draining.store(true, Ordering::Relaxed);
        let limit = self.worker.args.limits.drain;
        if !self.tasks.is_empty() {
            log!("stopping: running steps have {limit:?} to finish; another signal releases their claims now");
        }
        tokio::select! {
            () = self.join_all() => (),
            () = sleep(limit) => (),
            () = signals.next() => (),
        }
        self.stop.cancel();
        self.join_all().await;
    }

    async fn join_all(&mut self) {
        while let Some(joined) = self.tasks.join_next().await {
            if let Ok(Ok(Report::Next(NextStep { ready, taken: Some((claim, _)), .. }))) = joined {
                self.give_back(ready, &claim);
            }
        }
        while self.give_backs.join_next().await.is_some() {}
    }
}
