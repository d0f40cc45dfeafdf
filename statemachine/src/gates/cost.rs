//! Counts the work of gates before any of it is done. `make bench NAME=gates` measures processes at these limits.
//!
//! The proof follows each route at most once for each combination of needs, so the limits of steps and routes bound it. An entry also
//! judges the needs of its run. That work is counted in **units**, each about as long as following one route.

use agentprocess::Process;
use agentprocess::json::Value;
use quorate_proto::condition::{Comparison, Relation};
use quorate_proto::controls::{Gates, Need};

pub const STEPS_MAX: usize = 300;
pub const ROUTES_MAX: usize = 2000;
/// Maximum cost of judging gates in one log entry.
pub const UNITS_MAX: usize = 700_000;
/// A write judges a need this often: twice for its route, at the gate, and once afterwards.
const JUDGEMENTS: usize = 4;
/// The units of comparing with one value.
const NUMBER_UNITS: usize = 100;
const TEXT_UNITS: usize = 4;
/// The cost of parsing a number of the run, which can have 1,000 digits.
const PARSE_UNITS: usize = 700;
/// How far `contains` searches a list or a text.
const SEARCHED_ITEMS_MAX: usize = 250;
const SEARCHED_DIGITS_MAX: usize = 40;
const SEARCHED_BYTES_MAX: usize = 16 * 1024;

/// Why a process is too large for these gates, with the repair.
pub fn excess(process: &Process, gates: &Gates) -> Option<String> {
    let routes = routes(process);
    if routes > ROUTES_MAX {
        return Some(format!(
            "a process with gates has at most {ROUTES_MAX} routes, and this one has {routes}; split it"
        ));
    }
    let units = units(process, gates);
    (units > UNITS_MAX).then(|| {
        format!(
            "judging these gates takes {units} units of work, and the limit is {UNITS_MAX}; compare with fewer values, or move gates \
             from the branches of a parallel step to that step"
        )
    })
}

/// The most work that gates add to one change of a run. Apply uses it, so other numbers need a feature level.
pub fn units(process: &Process, gates: &Gates) -> usize {
    let steps = process.steps.len();
    let walk = steps + routes(process);
    let of_need = |need: &Need| walk + need.condition.0.iter().map(|it| steps + of_comparison(it)).sum::<usize>();
    let of_gate = |(id, needs): (&String, &Vec<Need>)| {
        // The gate of an open step is judged again whenever a timer or an event moves another branch.
        let beside = super::steps_beside(process, process.step_index(id)?).count();
        Some((JUDGEMENTS + beside) * needs.iter().map(of_need).sum::<usize>())
    };
    gates.iter().filter_map(of_gate).sum()
}

/// A value that is too large to search counts as unknown, so its need applies.
pub fn can_judge(comparison: &Comparison, value: &Value) -> bool {
    if comparison.relation != Relation::Contains {
        return true;
    }
    let is_short = |item: &Value| item.as_number().is_none_or(|number| number.as_str().len() <= SEARCHED_DIGITS_MAX);
    value.as_array().is_none_or(|items| items.len() <= SEARCHED_ITEMS_MAX && items.iter().all(is_short))
        && value.as_str().is_none_or(|text| text.len() <= SEARCHED_BYTES_MAX)
}

fn of_comparison(Comparison { relation, value, .. }: &Comparison) -> usize {
    let values = value.as_array().unwrap_or(std::slice::from_ref(value));
    let units: usize = values.iter().map(|it| if it.as_number().is_some() { NUMBER_UNITS } else { TEXT_UNITS }).sum();
    if *relation == Relation::Contains { 2 * SEARCHED_ITEMS_MAX * units } else { PARSE_UNITS + units }
}

fn routes(process: &Process) -> usize {
    process.steps.iter().filter_map(|step| Some(step.work()?.next.routes().len())).sum()
}
