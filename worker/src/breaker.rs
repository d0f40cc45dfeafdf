//! A circuit breaker, which tells a broken worker from a hopeless step.
//!
//! A script that exits with 1 does not say whose fault it is. So the first two steps that fail in a row are escalated. If a third
//! fails too, the worker is broken: that step waits, and only one step at a time is claimed, as a probe, until one succeeds.
//!
//! Failures are counted for the whole worker, and for each kind of step (its process and id). If only `orders/book` fails, only that
//! kind is paused, and the success of another kind does not resume it. A step that fails before and after the success of another
//! step of its kind is poisonous: it is escalated, and does not count. This holds for two steps after each success, because a service
//! that fails again would otherwise send all probes of its previous outage to people.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

/// The number of crashes in a row that are blamed on their steps.
const BLAMED: usize = 2;
const SHORTEST_PROBE_INTERVAL: Duration = Duration::from_secs(1);
const LONGEST_PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// The longest interval of probes with bad results, since each of them is escalated.
const LONGEST_COSTLY_INTERVAL: Duration = Duration::from_mins(15);
/// Failures that are further apart are not in a row.
const FORGOTTEN_AFTER: Duration = Duration::from_hours(1);
/// Maximum size of each set of steps.
const STEPS_MAX: usize = 1000;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct StepKey {
    pub kind: String,
    pub run: String,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Fault {
    /// The work failed, so it can run again.
    Crash,
    /// The work has finished with a useless result. Its step is always escalated.
    BadResult,
    /// The worker knows that it is broken.
    Broken,
}

/// Which steps are worth a claim. A probe says most if it is unlike the steps that have failed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ProbePreference {
    NewKind,
    NewStep,
    Any,
}

/// A kind of step, or `None` for the whole worker.
type Scope = Option<String>;

pub struct Breaker {
    slots: usize,
    streaks: BTreeMap<Scope, FailureStreak>,
    /// Steps that failed before another of their kind succeeded.
    suspects: BTreeSet<StepKey>,
    /// The number of suspects of each kind that have failed since its last success.
    failed_suspects: BTreeMap<String, usize>,
}

/// The failures since the last success.
struct FailureStreak {
    first: Instant,
    last: Instant,
    steps: BTreeSet<StepKey>,
    crashes: usize,
    pause: Option<Pause>,
}

struct Pause {
    reason: String,
    longest_interval: Duration,
    probe_at: Instant,
    probe: Option<StepKey>,
}

impl Pause {
    fn is_due(&self, now: Instant) -> bool {
        self.probe.is_none() && self.probe_at <= now
    }
}

impl FailureStreak {
    fn schedule_probe(&mut self, now: Instant) {
        if let Some(pause) = &mut self.pause {
            pause.probe_at = now + ((now - self.first) / 8).clamp(SHORTEST_PROBE_INTERVAL, pause.longest_interval);
        }
    }
}

fn scopes(step: &StepKey) -> [Scope; 2] {
    [None, Some(step.kind.clone())]
}

impl Breaker {
    pub fn new(slots: usize) -> Self {
        Self { slots, streaks: BTreeMap::new(), suspects: BTreeSet::new(), failed_suspects: BTreeMap::new() }
    }

    fn pause(&self, scope: &Scope) -> Option<&Pause> {
        self.streaks.get(scope)?.pause.as_ref()
    }

    fn pauses(&self) -> impl Iterator<Item = &Pause> {
        self.streaks.values().filter_map(|streak| streak.pause.as_ref())
    }

    pub fn is_paused(&self, step: &StepKey) -> bool {
        scopes(step).iter().any(|scope| self.pause(scope).is_some())
    }

    /// The paused kind, or `None` for all steps, and the reason.
    pub fn problem(&self) -> Option<(Option<&str>, &str)> {
        self.streaks.iter().find_map(|(scope, streak)| Some((scope.as_deref(), streak.pause.as_ref()?.reason.as_str())))
    }

    /// What to look for, best first. `None` if nothing may be claimed.
    pub fn choices(&self, now: Instant) -> Option<&'static [ProbePreference]> {
        match self.pause(&None) {
            Some(pause) => {
                pause.is_due(now).then_some(&[ProbePreference::NewKind, ProbePreference::NewStep, ProbePreference::Any])
            }
            None if self.pauses().any(|pause| pause.is_due(now)) => {
                Some(&[ProbePreference::NewStep, ProbePreference::Any])
            }
            None => Some(&[ProbePreference::Any]),
        }
    }

    pub fn admits(&self, step: &StepKey, novelty: ProbePreference, now: Instant) -> bool {
        let of_kind = self.streaks.get(&Some(step.kind.clone()));
        let is_novel = match novelty {
            ProbePreference::NewKind => of_kind.is_none(),
            ProbePreference::NewStep => of_kind.is_none_or(|streak| !streak.steps.contains(step)),
            ProbePreference::Any => true,
        };
        is_novel && scopes(step).iter().all(|scope| self.pause(scope).is_none_or(|pause| pause.is_due(now)))
    }

    pub fn next_probe(&self, now: Instant) -> Option<Instant> {
        self.pauses().map(|pause| pause.probe_at).filter(|at| *at > now).min()
    }

    pub fn started(&mut self, step: &StepKey) {
        for scope in scopes(step) {
            if let Some(pause) = self.streaks.get_mut(&scope).and_then(|streak| streak.pause.as_mut()) {
                pause.probe = Some(step.clone());
            }
        }
    }

    /// Follows each `started`, whatever became of the step.
    pub fn ended(&mut self, step: &StepKey, now: Instant) {
        for streak in self.streaks.values_mut() {
            if streak.pause.as_mut().is_some_and(|pause| pause.probe.take_if(|probe| probe == step).is_some()) {
                streak.schedule_probe(now);
            }
        }
    }

    /// A try that `began` before the failures says nothing about them.
    pub fn succeeded(&mut self, step: &StepKey, began: Instant) {
        for scope in scopes(step) {
            if self.streaks.get(&scope).is_some_and(|streak| streak.first <= began)
                && let Some(streak) = self.streaks.remove(&scope)
                && scope.is_some()
            {
                if self.suspects.len() > STEPS_MAX {
                    self.suspects.clear();
                }
                self.suspects.extend(streak.steps);
            }
        }
        self.suspects.remove(step);
        self.failed_suspects.remove(&step.kind);
    }

    /// Records a failure, and returns whether the step is to blame.
    pub fn failed(&mut self, step: &StepKey, fault: Fault, reason: &str, now: Instant) -> bool {
        if self.suspects.remove(step) && !self.is_paused(step) {
            let failed = self.failed_suspects.entry(step.kind.clone()).or_default();
            *failed += 1;
            if *failed <= BLAMED {
                return true;
            }
        }
        let [worker, kind] = scopes(step);
        // The probes of a paused kind must not pause the other kinds.
        let counts_for_worker = fault == Fault::Broken || self.pause(&kind).is_none() || self.pause(&worker).is_some();
        for scope in counts_for_worker.then_some(worker).into_iter().chain([kind]) {
            let is_worker = scope.is_none();
            let new = FailureStreak { first: now, last: now, steps: BTreeSet::new(), crashes: 0, pause: None };
            let streak = self.streaks.entry(scope).or_insert(new);
            streak.last = now;
            let is_new = streak.steps.len() < STEPS_MAX && streak.steps.insert(step.clone());
            streak.crashes += usize::from(is_new && fault == Fault::Crash);
            let fits_scope = !is_worker || streak.steps.iter().any(|other| other.kind != step.kind);
            let trips = match fault {
                Fault::Crash => fits_scope && streak.crashes > BLAMED.min(self.slots),
                Fault::BadResult => fits_scope && streak.steps.len() > BLAMED.max(self.slots),
                Fault::Broken => is_worker,
            };
            if trips || streak.pause.is_some() {
                let is_costly = fault == Fault::BadResult;
                let longest_interval = if is_costly { LONGEST_COSTLY_INTERVAL } else { LONGEST_PROBE_INTERVAL };
                let probe = streak.pause.take().and_then(|pause| pause.probe);
                streak.pause = Some(Pause { reason: reason.to_owned(), longest_interval, probe_at: now, probe });
                streak.schedule_probe(now);
            }
        }
        fault == Fault::BadResult || !self.is_paused(step)
    }

    /// A check without a step has failed.
    pub fn still_broken(&mut self, reason: &str, now: Instant) {
        for streak in self.streaks.values_mut() {
            if let Some(pause) = &mut streak.pause {
                reason.clone_into(&mut pause.reason);
                streak.last = now;
            }
        }
    }

    /// Forgets old failures, and ends a pause for which no step is left to probe with.
    pub fn forget_old_failures(&mut self, now: Instant) {
        let is_probing = |streak: &FailureStreak| streak.pause.as_ref().is_some_and(|pause| pause.probe.is_some());
        self.streaks.retain(|_, streak| now - streak.last < FORGOTTEN_AFTER || is_probing(streak));
    }
}
