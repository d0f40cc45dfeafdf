//! The section `blind`.

use std::collections::BTreeMap;

use agentprocess::json::Value;
use quorate_proto::controls::Controls;
use quorate_proto::titles::Titles;

use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::versions::checked_steps;
use super::write::section;

const ENTRIES_MAX: usize = 300;

impl Reader<'_> {
    pub(super) fn blind_samples(&mut self, node: &Node<'_>) -> BTreeMap<String, u8> {
        let percent = |value: &Value| u8::try_from(value.as_u64()?).ok().filter(|percent| (1..=100).contains(percent));
        let mut shares = BTreeMap::new();
        for (step, entry) in self.entries(node, ENTRIES_MAX) {
            self.successors(&entry, "advisory check in a step", step, checked_steps);
            shares.extend(
                self.typed(&entry, "a percentage from 1 to 100, such as 20", percent)
                    .map(|percent| (step.to_owned(), percent)),
            );
        }
        shares
    }
}

pub(super) fn write(shares: &BTreeMap<String, u8>) -> Value {
    section(shares, |percent| u64::from(*percent).into())
}

pub(super) fn sentences(shares: &BTreeMap<String, u8>, titles: &Titles) -> Vec<String> {
    let sentence = |step, percent| format!("In {percent}% of runs, approvers do not see the check of {step}.");
    shares.iter().map(|(step, percent)| sentence(titles.step(step), percent)).collect()
}

/// A hidden verdict cannot warn an approver.
pub(super) fn compare(own: &BTreeMap<String, u8>, limit: &Controls, weaker: &mut Weakenings) {
    let hides_more = own.iter().any(|(step, percent)| Some(percent) > limit.blind.get(step));
    weaker.report(limit.protected && hides_more, "blind: approvers see fewer verdicts of checks");
}
