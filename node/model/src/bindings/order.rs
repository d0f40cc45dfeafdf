//! The order of bindings: do these allow anything that those do not?
//!
//! Each section answers with one function, `restrict(own, limit, weaker)`. It takes from `own` what `limit` does not allow, and reports
//! each such part. So a change is weaker if the old bindings restrict the new ones, and a restore keeps the restricted result.
//!
//! For example, the readers `[a, b]` with the limit `[b, c]` become `[b]`, with one line. An absent section stands for what the server
//! allows without it. Some values have no common part, such as two URLs of a webhook. They are reported, and stay as they are.

use std::collections::BTreeSet;

use quorate_proto::bindings::Bindings;

use super::{BindingsFile, sections};

/// One line for each part of the bindings that gets weaker. In doubt, a change counts as weaker.
pub fn weaker_rules(old: &BindingsFile, new: &BindingsFile) -> Vec<String> {
    restrict(&mut new.clone(), old)
}

/// Restricts restored bindings by later ones, since either may be the accident. `latest` is the latest restored version. Also returns a
/// line for each change.
pub fn stricter(restored: &Bindings, later: &Bindings, latest: u32) -> (Bindings, Vec<String>) {
    let file = |bindings: &Bindings| BindingsFile { bindings: bindings.clone(), ..BindingsFile::default() };
    let mut both = file(restored);
    restrict(&mut both, &file(later));
    let mut changes = both.changes_since(&file(restored));
    let first = later.rules.controls.first_version.min(latest);
    if first > restored.rules.controls.first_version {
        both.bindings.rules.controls.first_version = first;
        changes.push(format!("the rules are for version {first} and later ones"));
    }
    (both.bindings, changes)
}

fn restrict(own: &mut BindingsFile, limit: &BindingsFile) -> Vec<String> {
    let mut weaker = Weakenings { lines: Vec::new(), is_strict: limit.bindings.rules.controls.is_strict() };
    sections::restrict(own, limit, &mut weaker);
    weaker.lines
}

/// Collects what bindings allow beyond their limit.
pub(super) struct Weakenings {
    lines: Vec<String>,
    is_strict: bool,
}

impl Weakenings {
    /// Replaces a value with the part of it that both allow, and reports if that is less.
    pub fn narrow<T: PartialEq>(&mut self, own: &mut T, common: T, line: &str) {
        self.report(*own != common, line);
        *own = common;
    }

    pub fn report(&mut self, is_weaker: bool, line: &str) {
        if is_weaker && self.lines.last().is_none_or(|last| last != line) {
            self.lines.push(line.to_owned());
        }
    }

    /// Reports a change only if the process has controls. Without them it is everyday work, such as a new schedule.
    pub fn report_if_strict(&mut self, is_changed: bool, line: &str) {
        self.report(is_changed && self.is_strict, line);
    }
}

/// Intersects two sets, where `None` stands for the set of everything.
pub(super) fn common<T: Ord + Clone>(one: Option<&BTreeSet<T>>, other: Option<&BTreeSet<T>>) -> Option<BTreeSet<T>> {
    one.zip(other).map(|(one, other)| one & other).or_else(|| one.or(other).cloned())
}
