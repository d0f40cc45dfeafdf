//! What the steps of a worker know together: whether it is broken, and how long steps have waited. Logs each change.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;

use crate::breaker::{Breaker, Fault, ProbePreference, StepKey};
use crate::log::{log, shorten};
use crate::task::ReadyStep;

const REASON_CHARS: usize = 500;
const WAITS_MAX: usize = 100_000;

pub struct Health {
    state: Mutex<State>,
    broken: Gauge,
}

struct State {
    breaker: Breaker,
    /// No step is claimed until then, because the model is busy.
    rests_until: Instant,
    /// When each step first had to wait, if its server does not keep that. By `Task::round`.
    waits: HashMap<String, Instant>,
}

fn key(ready: &ReadyStep) -> StepKey {
    StepKey { kind: format!("{} {}", ready.process, ready.step_id), run: ready.run_id.clone() }
}

fn describe((kind, reason): (Option<&str>, &str)) -> String {
    format!("the worker is broken, and has stopped claiming {}: {reason}", kind.unwrap_or("steps"))
}

impl Health {
    pub fn new(slots: usize, broken: Gauge) -> Self {
        let state = State { breaker: Breaker::new(slots), rests_until: Instant::now(), waits: HashMap::new() };
        Self { state: Mutex::new(state), broken }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<T>(&self, change: impl FnOnce(&mut Breaker, Instant) -> T) -> T {
        let breaker = &mut self.state().breaker;
        let before = breaker.problem().map(|(kind, _)| kind.map(str::to_owned));
        let result = change(breaker, Instant::now());
        match (before, breaker.problem()) {
            (Some(_), None) => log!("the worker claims steps again"),
            (before, Some(problem)) if before.as_ref().map(Option::as_deref) != Some(problem.0) => {
                log!("{}; it probes with one step at a time", describe(problem));
            }
            _ => (),
        }
        self.broken.set(breaker.problem().is_some().into());
        result
    }

    pub fn problem(&self) -> Option<String> {
        self.state().breaker.problem().map(describe)
    }

    pub fn is_paused(&self, ready: &ReadyStep) -> bool {
        self.state().breaker.is_paused(&key(ready))
    }

    pub fn choices(&self) -> Option<&'static [ProbePreference]> {
        let (state, now) = (self.state(), Instant::now());
        state.breaker.choices(now).filter(|_| state.rests_until <= now)
    }

    pub fn admits(&self, ready: &ReadyStep, novelty: ProbePreference) -> bool {
        self.state().breaker.admits(&key(ready), novelty, Instant::now())
    }

    /// When more steps may be claimed than now.
    pub fn next_change(&self) -> Option<Instant> {
        self.change(Breaker::forget_old_failures);
        let (state, now) = (self.state(), Instant::now());
        Some(state.rests_until).filter(|until| *until > now).or(state.breaker.next_probe(now))
    }

    pub fn started(&self, ready: &ReadyStep) {
        self.state().breaker.started(&key(ready));
    }

    pub fn ended(&self, ready: &ReadyStep) {
        self.state().breaker.ended(&key(ready), Instant::now());
    }

    pub fn succeeded(&self, ready: &ReadyStep, began: Instant) {
        self.change(|breaker, _| breaker.succeeded(&key(ready), began));
    }

    /// Records a failure, and returns whether the step is to blame.
    pub fn failed(&self, ready: &ReadyStep, fault: Fault, reason: &str) -> bool {
        let reason = shorten(reason.lines().next().unwrap_or_default(), REASON_CHARS);
        self.change(|breaker, now| breaker.failed(&key(ready), fault, &reason, now))
    }

    pub fn still_broken(&self, reason: &str) {
        log!("the worker is still broken: {reason}");
        self.state().breaker.still_broken(&shorten(reason, REASON_CHARS), Instant::now());
    }

    pub fn rest(&self, pause: Duration) {
        let mut state = self.state();
        state.rests_until = state.rests_until.max(Instant::now() + pause);
    }

    /// The time since the first call for this round of a step.
    pub fn waited(&self, round: String) -> Duration {
        let waits = &mut self.state().waits;
        if waits.len() > WAITS_MAX {
            waits.clear();
        }
        waits.entry(round).or_insert_with(Instant::now).elapsed()
    }

    pub fn end_wait(&self, round: &str) {
        self.state().waits.remove(round);
    }
}
