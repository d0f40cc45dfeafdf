//! Adds up the counters of several versions. Counters name a step by its position, which can differ between versions.

use std::collections::BTreeMap;

use agentprocess::{Process, Step, StepKind};
use quorate_proto::figures::{Counter, FigureCounts, StepCounter};

/// The figures of all versions cover this many at most.
pub const VERSIONS_MAX: usize = 50;

/// The versions of a process, by number.
pub type Versions = BTreeMap<u32, Process>;

pub(super) struct CombinedVersions<'a> {
    /// Each step id once, as its newest version defines it.
    pub steps: Vec<&'a Step>,
    /// The combined counts. Their step positions refer to `steps`.
    pub counts: FigureCounts,
}

pub(super) fn combine(versions: &Versions, mut counts: BTreeMap<u32, FigureCounts>) -> CombinedVersions<'_> {
    let mut combined = CombinedVersions { steps: Vec::new(), counts: FigureCounts::default() };
    let mut positions: BTreeMap<&str, u32> = BTreeMap::new();
    for (number, process) in versions.iter().rev() {
        for step in process.steps.iter().filter(|step| has_figures(step)) {
            let next = u32::try_from(positions.len()).unwrap_or(u32::MAX);
            if *positions.entry(&step.id).or_insert(next) == next {
                combined.steps.push(step);
            }
        }
        let of_version = counts.remove(number).unwrap_or_default();
        let moved = of_version.total.into_iter().filter_map(|(counter, count)| {
            let Counter::Step(position, mut of_step) = counter else { return Some((counter, count)) };
            let step = process.steps.get(position as usize).filter(|step| has_figures(step))?;
            if let StepCounter::Compared { approval, .. } = &mut of_step {
                *approval = *positions.get(process.steps.get(*approval as usize)?.id.as_str())?;
            }
            Some((Counter::Step(*positions.get(step.id.as_str())?, of_step), count))
        });
        combined.counts.merge(FigureCounts { total: moved.collect(), ..of_version });
    }
    combined
}

pub(super) fn has_figures(step: &Step) -> bool {
    !matches!(step.kind, StepKind::Finish { .. } | StepKind::Parallel { .. })
}
