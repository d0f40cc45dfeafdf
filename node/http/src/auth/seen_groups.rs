//! Groups of the callers that signed in at this node. Publishing a process warns about any other group (ROLE-UNMAPPED).

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use quorate_proto::Caller;

const GROUPS_MAX: usize = 100_000;

/// Pairs of organization and group.
#[derive(Default)]
pub(super) struct SeenGroups(Mutex<BTreeSet<(String, String)>>);

impl SeenGroups {
    pub(super) fn record(&self, caller: &Caller) {
        for group in &caller.groups {
            self.insert(&caller.org, group);
        }
    }

    pub(super) fn insert(&self, org: &str, group: &str) {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if seen.len() < GROUPS_MAX {
            seen.insert((org.to_owned(), group.to_owned()));
        }
    }

    pub(super) fn contains(&self, org: &str, group: &str) -> bool {
        let seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        seen.contains(&(org.to_owned(), group.to_owned()))
    }
}
