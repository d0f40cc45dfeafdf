//! Tells an approver what the limits know before she decides.
//!
//! The shard of the run says what each action would add to which counter ([`probes`]). A node reads those counters, and joins both
//! ([`findings`]). Nothing is reserved, so the limits judge each call again when it begins.

use std::collections::BTreeMap;

use agentprocess::StepIndex;
use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use quorate_proto::amount::Amount;
use quorate_proto::bindings::RunRules;
use quorate_proto::forecast::{AfterApproval, Demand, LimitFinding, LimitState, Probe, SEEN_MAX};
use quorate_proto::limits::{CounterId, Full};
use quorate_proto::question::LimitUnit;
use quorate_proto::tools::ToolRule;
use quorate_proto::{Caller, Grant, WorkItemId};

use super::recount;
use crate::replay;
use crate::shard::effects::demand::{BoundLimit, Demands};
use crate::shard::effects::effect::EffectState;
use crate::shard::effects::plan::{Action, Plan};
use crate::shard::effects::references;
use crate::shard::effects::seen::{Acceptance, Extent, Seen};
use crate::shard::effects::waivers::{self, Waiver};
use crate::shard::people::four_eyes;
use crate::shard::questions::respondent;
use crate::shard::questions::table::Ruling;
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::facts::Facts;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// Returns the probes of the limits that a work item's actions use. Empty unless it is an open approval.
pub(super) fn of_item(
    store: &dyn Read,
    definitions: &Definitions,
    at: Timestamp,
    reader: &Caller,
    item: WorkItemId,
) -> Result<Vec<Probe>, Fatal> {
    let Some(head) = read::head(store, &reader.org, item.run)? else { return Ok(Vec::new()) };
    let rules = rules::get(store, &head.org, &head.process)?;
    probes(&Change::open(store, definitions, head, at)?, &rules, item.number, reader)
}

fn probes(change: &Change, rules: &RunRules, item: u32, reader: &Caller) -> Result<Vec<Probe>, Fatal> {
    let facts = Facts::of(change);
    let Facts { process, head, .. } = facts;
    let approval = head.open_item(item).map(|(step, _)| step).filter(|step| four_eyes::is_approval(process, *step));
    let Some((approval, shown)) = approval.zip(Plan::of(facts)?.shown(facts.journal, item)?) else {
        return Ok(Vec::new());
    };
    let recounting = recount::blocking(change.store, &head.org, &head.process)?;
    let mut rulings = BTreeMap::new();
    let mut probes = Vec::new();
    for number in shown.actions.into_iter().filter(|_| !head.test) {
        let Action { row, call, .. } = Action::of(facts, number)?;
        let step = row.executed_in as StepIndex;
        let rule = rules.controls.tools.rule(&process.steps[step].id, &call.tool).and_then(ToolRule::action);
        let (Some(rule), EffectState::Open) = (rule, EffectState::of(facts, &row)?) else { continue };
        let is_tier = rule.tier(&process.steps[approval].id).is_some();
        let arguments = Value::from(call.arguments);
        for bound in BoundLimit::all(rule).filter(|bound| !(bound.limit.unless_approved && is_tier)) {
            let BoundLimit { name, limit, .. } = bound;
            let Demands { all: demands, doubt } = bound.demands(facts, &arguments, change.at)?;
            // The value can still come from a later step, or from the result of another action.
            let reads_outputs = limit.for_each.iter().any(|place| place.starts_with("steps."));
            if doubt.is_some() && (reads_outputs || references::has_any(&arguments)) {
                continue;
            }
            let then = match rulings.get(&(step, name)) {
                Some(known) => *known,
                None if limit.is_hard() => AfterApproval::Refused,
                None => match respondent::ruling_in_advance(change, rules, step, limit, reader)? {
                    Ruling::Allowed => AfterApproval::Allowed,
                    Ruling::NeedsSecondPerson => AfterApproval::SecondPerson,
                    Ruling::Refused(_) => AfterApproval::Asked,
                },
            };
            rulings.insert((step, name), then);
            probes.push(Probe {
                item: WorkItemId { run: head.run, number: item },
                action: number,
                limit: name.to_owned(),
                digest: bound.digest(),
                demands,
                doubt,
                period: limit.period(change.at),
                waits: limit.waits,
                then,
                is_restricted: rules.access.readers.is_some(),
                is_recounting: recounting.contains(name),
            });
        }
    }
    Ok(probes)
}

/// What the shards have answered about the counters of some probes.
pub struct CounterReadings {
    /// A missing counter is empty.
    pub counters: BTreeMap<CounterId, Full>,
    pub is_complete: bool,
}

/// One counter, just before an action.
#[derive(Clone, Copy)]
struct CounterLevel<'a> {
    demand: &'a Demand,
    /// The amount used, including the earlier actions of the work item.
    used: Amount,
    total: Amount,
    first_action: u32,
}

/// Returns the findings for the probes of one work item, in the order of its actions.
pub fn findings(probes: &[&Probe], counted: &CounterReadings) -> Vec<LimitFinding> {
    let mut levels = BTreeMap::<&CounterId, CounterLevel<'_>>::new();
    let mut warnings = Vec::new();
    let mut others = BTreeMap::new();
    for probe in probes {
        if probe.doubt.is_some() {
            let finding = LimitFinding { why: probe.doubt.clone(), ..finding_of(probe, LimitState::CannotJudge) };
            warnings.push(with_consequence(finding, probe, Extent::NotJudged, warnings.len()));
        }
        let is_known = counted.is_complete && !probe.is_recounting;
        if !is_known && !probe.demands.is_empty() {
            others.insert((&probe.limit, None), (Amount::default(), finding_of(probe, LimitState::Unknown)));
        }
        for (currency, level) in add_action(&mut levels, probe, counted) {
            let key = (&probe.limit, Some(currency));
            if level.total > level.demand.at_most {
                others.remove(&key);
                let mut finding = past_limit(probe, &level, counted);
                finding.used = finding.used.filter(|_| is_known);
                warnings.push(if probe.waits && level.demand.amount <= level.demand.at_most {
                    LimitFinding { then: Some(AfterApproval::Waits), ..finding }
                } else {
                    let total = (!probe.is_restricted || probe.period.is_none()).then_some(level.total);
                    with_consequence(finding, probe, Extent::UpTo { currency: currency.clone(), total }, warnings.len())
                });
            } else if is_known
                && probe.period.is_some()
                && !probe.is_restricted
                && others.get(&key).is_none_or(|(fullest, _)| *fullest <= level.total)
            {
                others.insert(key, (level.total, with_numbers(probe, LimitState::Fits, &level)));
            }
        }
    }
    warnings.extend(others.into_values().map(|(_, finding)| finding));
    warnings
}

/// Returns the fullest counter of the action in each of its currencies.
fn add_action<'a>(
    levels: &mut BTreeMap<&'a CounterId, CounterLevel<'a>>,
    probe: &'a Probe,
    counted: &CounterReadings,
) -> BTreeMap<&'a String, CounterLevel<'a>> {
    let mut fullest = BTreeMap::<_, CounterLevel<'a>>::new();
    for demand in &probe.demands {
        let stored = counted.counters.get(&demand.counter).map_or_default(|full| full.used);
        let new = CounterLevel { demand, used: stored, total: stored, first_action: probe.action };
        let level = levels.entry(&demand.counter).or_insert(new);
        let total = level.total.checked_add(demand.amount).unwrap_or(Amount::MAX);
        *level = CounterLevel { demand, used: level.total, total, ..*level };
        if fullest.get(&demand.counter.currency).is_none_or(|known| known.total < total) {
            fullest.insert(&demand.counter.currency, *level);
        }
    }
    fullest
}

fn finding_of(probe: &Probe, state: LimitState) -> LimitFinding {
    LimitFinding {
        action: probe.action,
        limit: probe.limit.clone(),
        state,
        period: probe.period.clone(),
        ..LimitFinding::default()
    }
}

fn past_limit(probe: &Probe, level: &CounterLevel<'_>, counted: &CounterReadings) -> LimitFinding {
    if probe.period.is_some() {
        return with_numbers(probe, LimitState::Full, level);
    }
    let (run, at) = counted.counters.get(&level.demand.counter).and_then(|full| full.other).unzip();
    LimitFinding {
        first_at: at.map(|at| at.to_string()),
        run: run.filter(|_| !probe.is_restricted).map(|run| run.to_string()),
        same_as: Some(level.first_action).filter(|first| *first != probe.action),
        ..finding_of(probe, LimitState::Repeated)
    }
}

fn with_numbers(
    probe: &Probe,
    state: LimitState,
    CounterLevel { demand, used, .. }: &CounterLevel<'_>,
) -> LimitFinding {
    let text = |amount| demand.unit.money(amount).map_or(amount, |money| money.amount).to_number().as_str().to_owned();
    LimitFinding {
        used: (!probe.is_restricted).then(|| text(*used)),
        added: Some(text(demand.amount)),
        at_most: Some(text(demand.at_most)),
        currency: demand.unit.money(demand.at_most).map(|money| money.currency),
        is_count: demand.unit == LimitUnit::Actions {},
        ..finding_of(probe, state)
    }
}

/// `earlier` is the number of warnings before this one.
fn with_consequence(finding: LimitFinding, probe: &Probe, extent: Extent, earlier: usize) -> LimitFinding {
    match probe.then {
        AfterApproval::Allowed | AfterApproval::SecondPerson if earlier < SEEN_MAX => {
            let seen = Seen { action: probe.action, digest: probe.digest.clone(), extent };
            LimitFinding { then: Some(probe.then), seen: Some(seen.to_string()), ..finding }
        }
        AfterApproval::Allowed | AfterApproval::SecondPerson => {
            LimitFinding { then: Some(AfterApproval::Asked), ..finding }
        }
        then @ (AfterApproval::Waits | AfterApproval::Refused | AfterApproval::Asked) => {
            LimitFinding { then: Some(then), ..finding }
        }
    }
}

/// Stores the findings that an approver has seen, as far as she could answer their questions. Call it before the approval.
pub(crate) fn accept_seen(change: &mut Change, rules: &RunRules, item: u32, approver: &Caller) -> Result<(), Fatal> {
    let parse = |grant| if let Grant::Saw(text) = grant { Seen::parse(text) } else { None };
    let mut seen: Vec<_> = approver.grants().filter_map(parse).take(SEEN_MAX).collect();
    if seen.is_empty() || !replay::SEEN_LIMITS.applies(change.store)? {
        return Ok(());
    }
    let mut probes = probes(change, rules, item, approver)?;
    probes.retain(|probe| matches!(probe.then, AfterApproval::Allowed | AfterApproval::SecondPerson));
    seen.retain(|seen| probes.iter().any(|probe| probe.action == seen.action && probe.digest == seen.digest));
    let names: Vec<_> = approver.own_names().map(str::to_owned).collect();
    let accepted = seen.into_iter().map(|seen| Waiver::Accepted(Acceptance { item, names: names.clone(), seen }));
    waivers::store(change, accepted.collect(), std::slice::from_ref(&approver.id))
}
