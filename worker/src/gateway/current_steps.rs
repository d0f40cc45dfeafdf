//! The pending calls whose steps this replica does right now.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio_util::sync::CancellationToken;

/// By the id of the run. A token is cancelled when its step ends.
#[derive(Default)]
pub struct CurrentSteps(Mutex<HashMap<String, CancellationToken>>);

/// Ends the step when it is dropped.
pub struct CurrentStep<'a> {
    all: &'a CurrentSteps,
    run: &'a str,
    end: CancellationToken,
}

impl CurrentSteps {
    /// The run's next step can begin before its last one has got its answer. It then takes that one's place.
    pub fn begin<'a>(&'a self, run: &'a str) -> CurrentStep<'a> {
        let end = CancellationToken::new();
        if let Some(last) = self.table().insert(run.to_owned(), end.clone()) {
            last.cancel();
        }
        CurrentStep { all: self, run, end }
    }

    /// `None` if this replica does no step of the run.
    pub fn end_of(&self, run: &str) -> Option<CancellationToken> {
        self.table().get(run).cloned()
    }

    fn table(&self) -> MutexGuard<'_, HashMap<String, CancellationToken>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for CurrentStep<'_> {
    fn drop(&mut self) {
        let mut table = self.all.table();
        if !self.end.is_cancelled() {
            table.remove(self.run);
            self.end.cancel();
        }
    }
}
