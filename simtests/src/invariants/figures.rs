//! The figures equal a recomputation from the heads of the runs: no change is lost or counted twice, and no deleted run stays open.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use quorate_proto::figures::{Counter, FigureScope, StepCounter, Tally, TallyKey, add_counts};
use quorate_proto::{GroupId, codec};
use quorate_statemachine::shard::Definitions;
use quorate_statemachine::shard::figures::query::process_counts;
use quorate_statemachine::shard::head::Head;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::Read as _;

use super::States;
use crate::clients::processes::SHORT_LIVED;
use crate::world::world;

pub fn check(states: &States) {
    let has_erased = world().history.with(|history| !history.erased.is_empty());
    for (group, state) in states.iter().filter(|(group, _)| **group != GroupId::Catalog) {
        let (definitions, mut versions) = (Definitions::new(), BTreeMap::<_, Tally>::new());
        for (key, value) in state.scan(vec![0]..vec![u8::MAX], false, usize::MAX).expect("readable rows") {
            match Key::decode(&key) {
                Some(Key::Version { org, process, version }) => {
                    versions.entry((org, process, version)).or_default();
                }
                Some(Key::Head { .. }) => {
                    let head: Head = codec::decode(&value).expect("a head");
                    let definition = definitions.of(state, &head).expect("a definition");
                    let of_run = of_run(&head, |step| definition.process.steps[step].text().is_some());
                    add_counts(versions.entry((head.org, head.process, head.version)).or_default(), of_run);
                }
                Some(Key::Uncounted { run, .. } | Key::Exception { place: quorate_proto::RunsKey { run, .. }, .. }) => {
                    let has_head = matches!(state.get(&Key::Head { run }.encode()), Ok(Some(_)));
                    require!(has_head, "{group:?} still has a row for the figures of {run}");
                }
                Some(_) | None => {}
            }
        }
        for ((org, process, version), mut expected) in versions {
            let definition = definitions.get(state, &org, &process, version).expect("a definition");
            // The figures keep the history of deleted runs.
            let has_all = !has_erased && process != SHORT_LIVED;
            let is_compared = |counter: &Counter, _: &mut i64| match counter {
                Counter::Open => true,
                Counter::Started | Counter::Ended(_) => has_all,
                Counter::Duration(_) | Counter::RefusedCall => false,
                Counter::Step(step, kind) => {
                    definition.process.steps[*step as usize].text().is_some()
                        && (*kind == StepCounter::Open || (has_all && *kind == StepCounter::Completed))
                }
            };
            let scope = FigureScope { org, process, version, since: Timestamp(i64::MIN), before: TallyKey::NOW };
            let counts = process_counts(state, &definitions, &scope, version, Timestamp(0));
            let mut found = counts.expect("readable figures").versions.remove(&version).expect("the version");
            let counts_of_days = found.days.values().flat_map(Tally::values);
            require!(
                counts_of_days.min().is_none_or(|count| *count > 0),
                "{group:?} has counted a run on two days: {:?}",
                found.days
            );
            found.total.retain(is_compared);
            expected.retain(is_compared);
            require!(
                found.is_behind || found.total == expected,
                "{group:?} has counted {:?} instead of {expected:?} for {scope:?}",
                found.total
            );
        }
    }
}

/// Only of the steps of agents and people.
fn of_run(head: &Head, has_performer: impl Fn(usize) -> bool) -> Vec<(Counter, i64)> {
    if head.test {
        return Vec::new();
    }
    let state = head.ended.as_ref().map_or(Counter::Open, |ended| Counter::Ended(ended.outcome.clone()));
    let mut counts = vec![(Counter::Started, 1), (state, 1)];
    for (position, step) in (0u32..).zip(&head.steps).filter(|(position, _)| has_performer(*position as usize)) {
        let completed = i64::try_from(step.history.iter().chain(&step.current).count()).expect("a small number");
        counts.push((Counter::Step(position, StepCounter::Open), step.is_open().into()));
        counts.push((Counter::Step(position, StepCounter::Completed), completed));
    }
    counts
}
