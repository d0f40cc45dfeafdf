//! Decides whether a call that its run allows may begin: by the limits across runs, and by what other clusters have announced.

use std::collections::BTreeMap;

use agentprocess::json::{Value, canonical};
use agentprocess::time::{Span, Timestamp};
use agentprocess::{StepIndex, hex};
use quorate_proto::RunId;
use quorate_proto::actions::Show;
use quorate_proto::bindings::RunRules;
use quorate_proto::limits::{Announcement, Clearance, Full, Hold, Limit, Needs, Obstacle, Reserve, UseId};
use quorate_proto::question::{Breach, LimitUnit, StopCause, StoppedCall};
use quorate_proto::tools::{ToolRule, ToolRules};

use super::counters::anchor;
use super::demand::{self, Demand, short_hash};
use crate::shard::actions::plan::Plan;
use crate::shard::actions::skip;
use crate::shard::questions::waivers::{Waiver, Waivers};
use crate::shard::run::change::Change;
use crate::shard::run::gates::Facts;
use crate::shard::storage::read;
use crate::shard::tools::{self, NewCall};
use crate::store::{Fatal, Read};

/// An action that waits for room tries so often in each period, and at least once an hour.
const TRIES_PER_PERIOD: u64 = 48;
const PAUSE_MAX: Span = Span(3_600_000);

pub(crate) enum CallAdmission {
    /// With the identity ids of the people who have allowed it despite a limit or an announcement.
    Begin(Vec<String>),
    /// The proposer has not seen these needs.
    Unprepared(Needs),
    Ask(StoppedCall),
    /// Without a pause, the caller chooses one that grows.
    Wait(String, Option<Span>),
}

struct Judge<'a> {
    facts: Facts<'a>,
    new: &'a NewCall,
    /// The number of the claim.
    claim: u64,
    clearance: &'a Clearance,
    /// As the rule of the action has it.
    show: Option<&'a BTreeMap<String, Show>>,
    at: Timestamp,
    is_restricted: bool,
    waivers: Waivers,
    /// The people whose answer the call needs. That about a limit comes first.
    allowed_by: Vec<String>,
    needs: Needs,
    causes: Vec<StopCause>,
    wait: Option<(String, Span)>,
}

pub(crate) fn of(
    change: &Change,
    rules: &RunRules,
    new: &NewCall,
    claim: u64,
    clearance: &Clearance,
) -> Result<CallAdmission, Fatal> {
    let (step, action) = (new.calls.position as StepIndex, new.row.details.action);
    let rule = rules.controls.tools.rule(&change.process().steps[step].id, &new.call.tool);
    let limits = rule.and_then(ToolRule::action).filter(|_| action.is_some()).map(|rule| &rule.limits);
    let announces = clearance.announces && rule.is_some_and(|rule| rule.effect.announce);
    if !announces && limits.is_none_or(BTreeMap::is_empty) {
        return Ok(CallAdmission::Begin(Vec::new()));
    }
    let facts = Facts::of(change);
    let plan = Plan::of(facts)?;
    let mut judge = Judge {
        facts,
        new,
        claim,
        clearance,
        show: rule.and_then(ToolRule::action).map(|rule| &rule.show),
        at: change.at,
        is_restricted: rules.access.readers.is_some(),
        waivers: Waivers::of(facts, &plan, step)?,
        allowed_by: Vec::new(),
        needs: Needs::default(),
        causes: Vec::new(),
        wait: None,
    };
    for (name, limit) in limits.into_iter().flatten() {
        judge.add_limit(name, limit, announces)?;
    }
    if announces {
        judge.add_announcement(&identity(change, new)?, None);
    }
    if judge.needs != clearance.needs {
        return Ok(CallAdmission::Unprepared(judge.needs));
    }
    for obstacle in &clearance.obstacles {
        if let Obstacle::Unreachable(what) = obstacle {
            return Ok(CallAdmission::Wait(format!("{what} does not answer."), None));
        }
    }
    if !judge.causes.is_empty() {
        return Ok(CallAdmission::Ask(StoppedCall {
            tool: new.call.tool.clone(),
            action,
            key: new.row.key(),
            causes: judge.causes,
            has_later_actions: action.is_some() && plan.queue(facts, step).last().copied() != action,
            can_skip: action.map_or(Ok(false), |action| skip::is_possible(change, step, action))?,
            first_person: Vec::new(),
        }));
    }
    if let Some((why, pause)) = judge.wait {
        return Ok(CallAdmission::Wait(why, Some(pause)));
    }
    debug_assert!(clearance.obstacles.is_empty(), "a call begins despite {:?}", clearance.obstacles);
    Ok(CallAdmission::Begin(judge.allowed_by))
}

/// What a call has in common with itself in another cluster. A lost run that starts again has a new id, and so new idempotency keys.
/// So an action is known by the request id of its run's start. Other calls can have arguments that are hashed with the run's id.
fn identity(change: &Change, NewCall { calls, row, call, .. }: &NewCall) -> Result<String, Fatal> {
    let start = change.journal.with_row(1, |row| row.write.as_ref().map(|write| write.request.clone()))?;
    let Some(start) = start.filter(|_| row.details.action.is_some()) else { return Ok(row.key()) };
    let (step, copy) = (&change.process().steps[calls.position as StepIndex].id, row.effect.to_string());
    let names = [&*change.head.process, &*start, &**step, &*call.tool, &*copy];
    let parts: Vec<_> = names.into_iter().map(Value::from).chain([call.arguments.clone().into()]).collect();
    Ok(canonical(&parts.into()))
}

impl Judge<'_> {
    fn add_limit(&mut self, name: &str, limit: &Limit, announces: bool) -> Result<(), Fatal> {
        let NewCall { row, call, is_approved, .. } = self.new;
        let granted = self.waivers.get(&Waiver::Limit { name: name.to_owned(), key: row.key() });
        let is_allowed = granted.is_some();
        if let Some(granted) = granted {
            self.allowed_by.clone_from(&granted.by);
        }
        if limit.unless_approved && (*is_approved || is_allowed) {
            return Ok(());
        }
        let cause = |breach| StopCause::Limit { name: name.to_owned(), breach, allowed_by: limit.allowed_by.clone() };
        let demand = match demand::of(self.facts, name, limit, &Value::from(call.arguments.clone()))? {
            Ok(demand) => demand,
            Err(why) => {
                self.causes.extend((!is_allowed).then(|| cause(Breach::CannotJudge { why })));
                return Ok(());
            }
        };
        if announces && limit.per.is_none() {
            self.add_announcement(&anchor(&demand.counter), Some(name));
        }
        let is_in_period = |at: &Timestamp| limit.per.is_some_and(|per| self.at < at.plus(per));
        let restored_at = self.clearance.restored_at.filter(is_in_period).filter(|_| !is_allowed);
        let full = self.clearance.obstacles.iter().find_map(|obstacle| match obstacle {
            Obstacle::Full(of, full) if of == name => Some(*full),
            Obstacle::Full(..) | Obstacle::Announced(..) | Obstacle::Unreachable(_) => None,
        });
        let waits_for = limit.per.filter(|_| limit.waits && demand.amount <= demand.at_most);
        match (full, waits_for, restored_at) {
            (Some(_), Some(per), _) => {
                let pause = Span((per.0 / TRIES_PER_PERIOD).min(PAUSE_MAX.0));
                self.wait = Some((format!("The limit {name} has no room for it."), pause));
            }
            (Some(full), None, _) => self.causes.push(cause(self.breach(limit, &demand, full))),
            (None, _, Some(at)) => {
                self.causes.push(cause(Breach::Restored { at, process: self.facts.head.process.clone() }));
            }
            (None, _, None) => {}
        }
        self.needs.reservations.push(Reserve {
            id: UseId { counter: demand.counter, call: short_hash(&row.key()) },
            hold: Hold { run: self.facts.head.run, action: row.details.action.unwrap_or_default(), claim: self.claim },
            amount: demand.amount,
            at_most: (!is_allowed).then_some(demand.at_most),
            per: limit.per,
        });
        Ok(())
    }

    fn breach(&self, limit: &Limit, demand: &Demand, full: Full) -> Breach {
        let Some(per) = limit.per else {
            let (run, first_at) = full.other.unzip();
            return Breach::Repeated {
                values: limit.for_each.clone(),
                first_at,
                run: run.filter(|_| !self.is_restricted),
            };
        };
        let unit = limit.sum.as_ref().map_or(LimitUnit::Actions {}, |pointer| LimitUnit::Amount {
            currency: demand.counter.currency.clone(),
            show: self.show.and_then(|show| show.get(pointer)).cloned(),
        });
        let used = (!self.is_restricted).then_some(full.used);
        Breach::Full {
            at_most: demand.at_most,
            used,
            added: demand.amount,
            unit,
            per,
            for_each: limit.for_each.clone(),
        }
    }

    /// `once_for` names the limit whose value the object stands for.
    fn add_announcement(&mut self, identity: &str, once_for: Option<&str>) {
        let name = hex(&short_hash(&format!("{} {identity}", self.facts.head.org)));
        let (accepted, granted) = self.waivers.last_announcement(&name).unzip();
        if let Some(granted) = granted.filter(|_| self.allowed_by.is_empty()) {
            self.allowed_by.clone_from(&granted.by);
        }
        for obstacle in &self.clearance.obstacles {
            if let Obstacle::Announced(found, at) = obstacle
                && found.name == name
            {
                let once_for = once_for.map(str::to_owned);
                self.causes.push(StopCause::Announcement {
                    name: name.clone(),
                    number: found.number,
                    at: *at,
                    once_for,
                });
            }
        }
        self.needs.announcements.push(Announcement { name, number: accepted.map_or(0, |number| number + 1) });
    }
}

/// The process of a run, and its rules for calls. They tell a proposer whether a call can have needs.
pub fn rules_of_run(store: &dyn Read, org: &str, run: RunId) -> Result<Option<(String, ToolRules)>, Fatal> {
    let Some(head) = read::head(store, org, run)? else { return Ok(None) };
    let rules = tools::rules(store, org, &head.process)?;
    Ok(Some((head.process, rules)))
}
