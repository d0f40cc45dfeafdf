//! Finds approvals that a route can skip, and that no gate needs.

use std::collections::BTreeSet;

use agentprocess::{Process, StepIndex, StepKind};
use quorate_proto::controls::Gates;

use super::{approval, reachable, successors};

/// The routes that lead around an approval that no gate needs: the step that chooses, the route, and the approval.
pub fn unchecked_routes(process: &Process, gates: &Gates) -> Vec<(StepIndex, StepIndex, StepIndex)> {
    let count = process.steps.len();
    let next: Vec<_> = (0..count).map(|step| successors(process, step)).collect();
    let mut previous = vec![Vec::new(); count];
    for (step, targets) in next.iter().enumerate() {
        for &target in targets {
            previous[target].push(step);
        }
    }
    let outcome = |step: StepIndex| {
        if let StepKind::Finish { outcome } = &process.steps[step].kind { Some(outcome) } else { None }
    };
    // For each step: whether it leads to a result of the approval without it. Two finishes with the same outcome are the same result.
    let leads_around = |approval: StepIndex| {
        let approved = reachable(count, [approval], None, |step| &next[step]);
        let outcomes: BTreeSet<_> = (0..count).filter(|step| approved[*step]).filter_map(outcome).collect();
        let results =
            (0..count).filter(|step| approved[*step] || outcome(*step).is_some_and(|it| outcomes.contains(it)));
        reachable(count, results, Some(approval), |step| &previous[step])
    };
    let needed: BTreeSet<_> = gates.values().flatten().filter_map(|need| approval(process, need)).collect();
    let mut around = vec![None; count];
    let mut found = Vec::new();
    for (chooser, step) in process.steps.iter().enumerate() {
        let mut seen = BTreeSet::new();
        let targets = step.work().into_iter().flat_map(|work| work.next.routes()).filter_map(|route| route.to.step());
        let routes: Vec<_> = targets.filter(|target| seen.insert(*target)).collect();
        for &target in &routes {
            if matches!(process.steps[target].kind, StepKind::Approve { .. }) && !needed.contains(&target) {
                let is_around = around[target].get_or_insert_with(|| leads_around(target));
                found.extend(routes.iter().find(|route| is_around[**route]).map(|route| (chooser, *route, target)));
            }
        }
    }
    found
}
