//! The sections `withdraw_at` and `one_by_one`.

use std::collections::BTreeSet;

use agentprocess::Process;
use quorate_proto::controls::Controls;
use quorate_proto::titles::Titles;

use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::versions::{all_steps, approvals};

const ENTRIES_MAX: usize = 300;

type Steps = BTreeSet<String>;

impl Reader<'_> {
    pub(super) fn withdraw_at(&mut self, node: &Node<'_>) -> Steps {
        self.step_list(node, "step", all_steps)
    }

    pub(super) fn one_by_one(&mut self, node: &Node<'_>) -> Steps {
        self.step_list(node, "approval", approvals)
    }

    /// `names` lists the steps of a version that the list may name.
    fn step_list(&mut self, node: &Node<'_>, kind: &str, names: fn(&Process) -> Vec<&str>) -> Steps {
        let steps = self.set(node, ENTRIES_MAX, Self::text);
        for step in &steps {
            self.successors(node, kind, step, names);
        }
        steps
    }
}

pub(super) fn withdraw_sentence(steps: &Steps, titles: &Titles) -> Option<String> {
    let steps: Vec<_> = steps.iter().map(|id| titles.step(id)).collect();
    (!steps.is_empty()).then(|| format!("A requester can withdraw a run that is at {}.", steps.join(" or ")))
}

pub(super) fn one_by_one_sentences(steps: &Steps, titles: &Titles) -> Vec<String> {
    steps.iter().map(|step| format!("{} is approved one by one.", titles.step(step))).collect()
}

pub(super) fn restrict(withdraw_at: &mut Steps, one_by_one: &mut Steps, limit: &Controls, weaker: &mut Weakenings) {
    let both = &*withdraw_at & &limit.withdraw_at;
    weaker.narrow(withdraw_at, both, "withdraw_at: requesters can cancel their runs at other steps");
    for step in &limit.one_by_one {
        let was_missing = one_by_one.insert(step.clone());
        weaker.report(was_missing, &format!("one_by_one: {step} can be approved as one of several"));
    }
}
