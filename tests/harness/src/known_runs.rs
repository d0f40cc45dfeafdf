//! The latest state that any client has seen of each run. A read that starts later must not show an older one, at any
//! node (READ-FRESH).
//!
//! Steps only go forward under this load: claims do not expire during a test, and no step is reworked.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use rand::RngExt;
use serde_json::Value;

/// The agent steps of the test processes.
const STEPS: [&str; 2] = ["first", "second"];
/// Readers check one of the runs that changed last.
const RECENT_RUNS: usize = 256;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    #[default]
    NotReady,
    Ready,
    Claimed,
    Done,
}

impl Progress {
    fn read(state: &Value) -> Self {
        match state.as_str() {
            Some("ready") => Self::Ready,
            Some("claimed") => Self::Claimed,
            Some("done") => Self::Done,
            Some(_) | None => Self::NotReady,
        }
    }
}

#[derive(Clone, Default)]
pub struct KnownRun {
    /// One for each of `STEPS`.
    progress: [Progress; 2],
    /// When a client first learned that the step was claimed.
    claimed_at: [Option<Instant>; 2],
    updated_at: String,
}

impl KnownRun {
    fn from_view(view: &Value) -> Self {
        let steps = view["steps"].as_array().map_or_default(Vec::as_slice);
        let step = |id| steps.iter().find(|step| step["id"] == id);
        let progress = STEPS.map(|id| step(id).map_or(Progress::NotReady, |step| Progress::read(&step["state"])));
        let updated_at = view["run"]["updatedAt"].as_str().unwrap_or_default().to_owned();
        Self { progress, updated_at, ..Self::default() }
    }

    fn merge(&mut self, other: &Self) {
        for i in 0..STEPS.len() {
            self.progress[i] = self.progress[i].max(other.progress[i]);
            if self.progress[i] >= Progress::Claimed {
                self.claimed_at[i].get_or_insert_with(Instant::now);
            }
        }
        if other.updated_at > self.updated_at {
            self.updated_at.clone_from(&other.updated_at);
        }
    }

    /// Whether a view of the run shows at least this state.
    pub fn is_covered_by(&self, view: &Value) -> bool {
        let view = Self::from_view(view);
        view.updated_at >= self.updated_at && self.progress.iter().zip(view.progress).all(|(own, seen)| seen >= *own)
    }
}

impl fmt::Display for KnownRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} at {}", self.progress, self.updated_at)
    }
}

#[derive(Default)]
pub struct KnownRuns(Mutex<Runs>);

#[derive(Default)]
struct Runs {
    by_id: BTreeMap<String, KnownRun>,
    /// Run ids in the order of their changes.
    recent: Vec<String>,
}

impl KnownRuns {
    /// Records a run as a server showed it.
    pub fn record_view(&self, view: &Value) {
        if let Some(run) = view["run"]["id"].as_str() {
            self.merge(run, &KnownRun::from_view(view));
        }
    }

    /// Records an acknowledged claim, whose answer has no view of the run.
    pub fn record_claim(&self, run: &str, step: &str) {
        let progress = STEPS.map(|id| if id == step { Progress::Claimed } else { Progress::NotReady });
        self.merge(run, &KnownRun { progress, ..KnownRun::default() });
    }

    fn merge(&self, id: &str, run: &KnownRun) {
        let mut runs = self.lock();
        runs.by_id.entry(id.to_owned()).or_default().merge(run);
        runs.recent.push(id.to_owned());
        if runs.recent.len() > 2 * RECENT_RUNS {
            runs.recent.drain(..RECENT_RUNS);
        }
    }

    /// The id and state of a run that changed lately.
    pub fn random_recent(&self) -> Option<(String, KnownRun)> {
        let runs = self.lock();
        let recent = &runs.recent[runs.recent.len().saturating_sub(RECENT_RUNS)..];
        let id = (!recent.is_empty()).then(|| &recent[rand::rng().random_range(0..recent.len())])?;
        Some((id.clone(), runs.by_id.get(id)?.clone()))
    }

    /// Whether a client knew before `moment` that the step was claimed.
    pub fn was_claimed_before(&self, run: &str, step: &str, moment: Instant) -> bool {
        self.step(run, step).is_some_and(|(_, claimed_at)| claimed_at.is_some_and(|at| at < moment))
    }

    pub fn is_done(&self, run: &str, step: &str) -> bool {
        self.step(run, step).is_some_and(|(progress, _)| progress == Progress::Done)
    }

    fn step(&self, run: &str, step: &str) -> Option<(Progress, Option<Instant>)> {
        let (runs, i) = (self.lock(), STEPS.iter().position(|id| *id == step)?);
        runs.by_id.get(run).map(|run| (run.progress[i], run.claimed_at[i]))
    }

    fn lock(&self) -> MutexGuard<'_, Runs> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;

    fn view(first: &str, second: &Value, updated_at: &str) -> Value {
        let steps = json!([{"id": "first", "state": first}, {"id": "second", "state": second}]);
        json!({"run": {"id": "r", "updatedAt": updated_at}, "steps": steps})
    }

    #[test]
    fn an_older_view_does_not_cover_the_known_state() {
        let runs = KnownRuns::default();
        let ready = view("ready", &Value::Null, "1");
        runs.record_view(&ready);
        runs.record_claim("r", "first");
        let Some((_, known)) = runs.random_recent() else { panic!("a run was recorded") };
        assert!(!known.is_covered_by(&ready), "the claim was known");
        assert!(known.is_covered_by(&view("claimed", &Value::Null, "2")));
        assert!(known.is_covered_by(&view("done", &json!("ready"), "3")));
        assert!(!known.is_covered_by(&view("claimed", &Value::Null, "0")), "updatedAt went back");
        let later = Instant::now() + Duration::from_secs(1);
        assert!(runs.was_claimed_before("r", "first", later));
        assert!(!runs.was_claimed_before("r", "second", later));
    }
}
