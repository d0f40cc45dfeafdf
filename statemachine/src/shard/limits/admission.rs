//! Decides whether a call that its run allows may begin: by the limits across runs, and by what other clusters have announced.

use agentprocess::json::{Value, canonical};
use agentprocess::time::{Span, Timestamp};
use agentprocess::{StepIndex, hex};
use quorate_proto::RunId;
use quorate_proto::actions::ActionRule;
use quorate_proto::bindings::RunRules;
use quorate_proto::forecast::Demand;
use quorate_proto::limits::{Announcement, Clearance, Full, Hold, Limit, Needs, Obstacle, Reserve, UseId};
use quorate_proto::question::{Breach, Question, StopCause, StoppedCall};
use quorate_proto::tools::{ToolRule, ToolRules};

use super::counters::anchor;
use super::demand::{BoundLimit, Demands, short_hash};
use super::{other_clusters, recount};
use crate::replay;
use crate::shard::actions::lineage;
use crate::shard::actions::plan::{Action, Plan};
use crate::shard::actions::skip;
use crate::shard::questions::seen::LimitAcceptances;
use crate::shard::questions::waivers::{Waiver, Waivers};
use crate::shard::run::change::Change;
use crate::shard::run::gates::Facts;
use crate::shard::storage::read;
use crate::shard::tools::announced::{ForeignCall, ForeignObject};
use crate::shard::tools::{self, NewCall};
use crate::store::{Fatal, Read};

/// An action that waits for room tries so often in each period, and at least once an hour.
const TRIES_PER_PERIOD: u64 = 48;
const PAUSE_MAX: Span = Span(3_600_000);

pub(crate) enum CallAdmission {
    /// The call may begin. Has the identity ids of the people who allowed it despite a limit or an announcement.
    Begin(Vec<String>),
    /// The proposer has not seen these needs.
    Unprepared(Needs),
    Ask(Question),
    /// Another cluster may have made the call.
    Announced(ForeignCall),
    /// The call must wait. Without a pause, the caller chooses one that grows.
    Wait(String, Option<Span>),
}

struct AdmissionCheck<'a> {
    facts: Facts<'a>,
    new: &'a NewCall,
    /// The number of the claim.
    claim: u64,
    clearance: &'a Clearance,
    rules: &'a RunRules,
    plan: &'a Plan,
    at: Timestamp,
    is_restricted: bool,
    has_waivers_by_limit: bool,
    waivers: Waivers,
    /// The people whose answer the call needs. That about a limit comes first.
    allowed_by: Vec<String>,
    needs: Needs,
    causes: Vec<StopCause>,
    /// The names of the approver who accepted each cause as the first of two people.
    first_people: Vec<Vec<String>>,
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
    let limited = rule.and_then(ToolRule::action).filter(|rule| action.is_some() && !rule.limits.is_empty());
    let announces = clearance.announces && rule.is_some_and(|rule| rule.effect.announce);
    if !announces && limited.is_none() {
        return Ok(CallAdmission::Begin(Vec::new()));
    }
    let recounting = recount::blocking(change.store, &change.head.org, &change.head.process)?;
    if let Some(name) = limited.and_then(|rule| rule.limits.keys().find(|name| recounting.contains(*name))) {
        let why = format!("The limit {name} is new or changed, and still takes in the earlier calls of all shards.");
        return Ok(CallAdmission::Wait(why, None));
    }
    let facts = Facts::of(change);
    let plan = Plan::of(facts)?;
    let mut judge = AdmissionCheck {
        facts,
        new,
        claim,
        clearance,
        rules,
        plan: &plan,
        at: change.at,
        is_restricted: rules.access.readers.is_some(),
        has_waivers_by_limit: replay::WAIVERS_BY_LIMIT.applies(change.store)?,
        waivers: Waivers::of(facts, &plan, step)?,
        allowed_by: Vec::new(),
        needs: Needs::default(),
        causes: Vec::new(),
        first_people: Vec::new(),
        wait: None,
    };
    for bound in limited.into_iter().flat_map(BoundLimit::all) {
        judge.add_limit(bound, announces)?;
    }
    if announces {
        judge.add_announcement(&identity(change, new)?, None);
        judge.needs.announcements.extend(other_clusters::announcement_in_step(change, new)?);
    }
    if judge.needs != clearance.needs {
        return Ok(CallAdmission::Unprepared(judge.needs));
    }
    let has_stores = replay::STORES.applies(change.store)?;
    for obstacle in &clearance.obstacles {
        if let Obstacle::Unreachable(text) = obstacle {
            let why = if has_stores { text.clone() } else { format!("{text} does not answer.") };
            return Ok(CallAdmission::Wait(why, None));
        }
    }
    if let Some(foreign) = foreign_call(&judge.causes).filter(|_| has_stores) {
        return Ok(CallAdmission::Announced(foreign));
    }
    if let Some(question) = other_clusters::unexplained_calls(change, &plan, &judge.waivers, new, clearance)? {
        return Ok(CallAdmission::Ask(question));
    }
    if !judge.causes.is_empty() {
        return Ok(CallAdmission::Ask(Question::StoppedCall(StoppedCall {
            tool: new.call.tool.clone(),
            action,
            key: new.row.key(),
            first_person: judge.first_person(),
            first_limits: None,
            causes: judge.causes,
            has_later_actions: action.is_some() && plan.queue(facts, step).last().copied() != action,
            can_skip: action.map_or(Ok(false), |action| skip::is_possible(change, step, action))?,
        })));
    }
    if let Some((why, pause)) = judge.wait {
        return Ok(CallAdmission::Wait(why, Some(pause)));
    }
    let is_explained = |obstacle| other_clusters::call_in_step(obstacle).is_some();
    debug_assert!(clearance.obstacles.iter().all(is_explained), "a call begins despite {:?}", clearance.obstacles);
    Ok(CallAdmission::Begin(judge.allowed_by))
}

/// Finds another cluster's announcement of this very call. A value of `once_for` alone stands for another call.
fn foreign_call(causes: &[StopCause]) -> Option<ForeignCall> {
    let objects = |of_values: bool| {
        causes.iter().filter_map(move |cause| {
            let StopCause::Announcement { name, number, at, once_for } = cause else { return None };
            let announcement = Announcement { name: name.clone(), number: *number };
            (once_for.is_some() == of_values).then_some(ForeignObject { announcement, at: *at })
        })
    };
    Some(ForeignCall::new(objects(false).next()?, objects(true)))
}

/// The objects that the next try of a call would create.
#[derive(Clone, Debug)]
pub struct CallObjects {
    pub own: Announcement,
    /// The announcements for the call's values of `once_for`.
    pub values: Vec<Announcement>,
}

/// Ignores `announce` and `unless_approved`, since another cluster can have had other rules and approvals.
pub(crate) fn objects(
    change: &Change,
    rule: &ActionRule,
    waivers: &Waivers,
    new: &NewCall,
) -> Result<CallObjects, Fatal> {
    let arguments = Value::from(new.call.arguments.clone());
    let mut values = Vec::new();
    for bound in BoundLimit::all(rule).filter(|bound| bound.limit.per.is_none()) {
        for demand in bound.demands(Facts::of(change), &arguments, change.at)?.all {
            values.push(next_object(&change.head.org, &anchor(&demand.counter), waivers));
        }
    }
    Ok(CallObjects { own: next_object(&change.head.org, &identity(change, new)?, waivers), values })
}

fn next_object(org: &str, identity: &str, waivers: &Waivers) -> Announcement {
    let name = object_name(org, identity);
    Announcement { number: waivers.last_announcement(&name).map_or(0, |(accepted, _)| accepted + 1), name }
}

pub(super) fn object_name(org: &str, identity: &str) -> String {
    hex(&short_hash(&format!("{org} {identity}")))
}

/// What a call has in common with itself in another cluster. A lost run that starts again has a new id, and so new idempotency keys.
/// So an action is known by the request id of its run's start. Other calls can have arguments that are hashed with the run's id.
pub(super) fn identity(change: &Change, NewCall { row, call, .. }: &NewCall) -> Result<String, Fatal> {
    let Some((start, number)) = start_request(change)?.zip(row.details.action) else { return Ok(row.key()) };
    identity_of_action(change, &start, &Action::of(Facts::of(change), number)?, call.arguments.clone().into())
}

pub(super) fn start_request(change: &Change) -> Result<Option<String>, Fatal> {
    change.journal.with_row(1, |row| row.write.as_ref().map(|write| write.request.clone()))
}

/// `arguments` are those of the action, with its references resolved.
pub(super) fn identity_of_action(
    change: &Change,
    start: &str,
    action: &Action,
    mut arguments: Value,
) -> Result<String, Fatal> {
    let copy =
        lineage::undo_corrections(Facts::of(change), action.number, &mut arguments)?.unwrap_or(action.copy).to_string();
    let step = &change.process().steps[action.row.made_in as StepIndex].id;
    let names = [&*change.head.process, start, &**step, &*action.call.tool, &*copy];
    let parts: Vec<_> = names.into_iter().map(Value::from).chain([arguments]).collect();
    Ok(canonical(&parts.into()))
}

impl AdmissionCheck<'_> {
    fn add_limit(&mut self, bound: BoundLimit<'_>, announces: bool) -> Result<(), Fatal> {
        let BoundLimit { name, limit, .. } = bound;
        let NewCall { row, call, is_approved, .. } = self.new;
        let action = row.details.action.unwrap_or_default();
        // A limit can become hard after an answer.
        let granted =
            self.waivers.get(&Waiver::Limit { name: name.to_owned(), key: row.key() }).filter(|_| !limit.is_hard());
        let is_allowed = granted.is_some();
        if let Some(granted) = granted {
            // Different people can have waived the other limits.
            self.allowed_by.retain(|person| self.has_waivers_by_limit && !granted.by.contains(person));
            self.allowed_by.extend_from_slice(&granted.by);
        }
        if limit.unless_approved && (*is_approved || is_allowed) {
            return Ok(());
        }
        let candidates = self.waivers.acceptances(action).filter(|it| it.seen.digest == bound.digest());
        let accepted = LimitAcceptances::of(self.facts, self.rules, self.plan, candidates)?;
        if accepted.is_enough() && self.allowed_by.is_empty() {
            self.allowed_by.extend(accepted.people().cloned());
        }
        let Demands { all: demands, doubt } =
            bound.demands(self.facts, &Value::from(call.arguments.clone()), self.at)?;
        let may_be_doubtful = is_allowed || (accepted.is_enough() && accepted.has_not_judged());
        if let Some(why) = doubt.filter(|_| !may_be_doubtful) {
            self.first_people.extend(accepted.has_not_judged().then(|| accepted.first_person()));
            self.stop(bound, Breach::CannotJudge { why });
        }
        if demands.is_empty() {
            return Ok(());
        }
        for demand in demands.iter().filter(|_| announces && limit.per.is_none()) {
            self.add_announcement(&anchor(&demand.counter), Some(name));
        }
        let has_room = self.judge_room(bound, &demands, &accepted);
        let is_in_period = |at: &Timestamp| limit.per.is_some() && limit.still_counts(*at, self.at);
        if let Some(at) = self.clearance.restored_at.filter(is_in_period).filter(|_| has_room && !is_allowed) {
            self.stop(bound, Breach::Restored { at, process: self.facts.head.process.clone() });
        }
        for demand in demands {
            let at_most = if accepted.is_enough() { accepted.at_most(&demand) } else { demand.at_most };
            self.needs.reservations.push(Reserve {
                id: UseId { counter: demand.counter, call: short_hash(&row.key()) },
                hold: Hold { run: self.facts.head.run, action, claim: self.claim },
                amount: demand.amount,
                at_most: (!is_allowed).then_some(at_most),
                per: limit.per,
            });
        }
        Ok(())
    }

    /// Stops the call, or lets it wait, if the proposer has found a counter full. Returns whether all have room.
    fn judge_room(&mut self, bound: BoundLimit<'_>, demands: &[Demand], accepted: &LimitAcceptances) -> bool {
        let mut full: Vec<_> = demands.iter().filter_map(|demand| Some((demand, self.found_full(demand)?))).collect();
        // The forms of a value are one cause.
        full.sort_by_key(|(demand, full)| (&demand.counter.currency, std::cmp::Reverse(full.used)));
        full.dedup_by_key(|(demand, _)| demand.counter.currency.clone());
        for (demand, full) in &full {
            if let Some(per) = bound.limit.per.filter(|_| bound.limit.waits && demand.amount <= demand.at_most) {
                let pause = Span((per.0 / TRIES_PER_PERIOD).min(PAUSE_MAX.0));
                self.wait = Some((format!("The limit {} has no room for it.", bound.name), pause));
                continue;
            }
            let was_seen = full.used.checked_add(demand.amount).is_some_and(|total| total <= accepted.at_most(demand));
            self.first_people.extend(was_seen.then(|| accepted.first_person()));
            self.stop(bound, self.breach(bound.limit, demand, *full));
        }
        full.is_empty()
    }

    fn found_full(&self, demand: &Demand) -> Option<Full> {
        self.clearance.obstacles.iter().find_map(|obstacle| match obstacle {
            Obstacle::Full(name, full) => (*name == demand.counter.limit).then_some(*full),
            Obstacle::FullCounter(counter, full) => (*counter == demand.counter).then_some(*full),
            Obstacle::Announced(..) | Obstacle::Unreachable(_) => None,
        })
    }

    fn stop(&mut self, BoundLimit { name, limit, .. }: BoundLimit<'_>, breach: Breach) {
        self.causes.push(StopCause::Limit { name: name.to_owned(), breach, allowed_by: limit.allowed_by.clone() });
    }

    /// An approver is the first of two people only if she has seen each cause.
    fn first_person(&self) -> Vec<String> {
        let has_seen_all =
            |first: &&Vec<String>| self.first_people.iter().filter(|own| own == first).count() == self.causes.len();
        self.first_people.first().filter(has_seen_all).cloned().unwrap_or_default()
    }

    fn breach(&self, limit: &Limit, demand: &Demand, full: Full) -> Breach {
        let Some(period) = limit.period(self.at) else {
            let (run, first_at) = full.other.unzip();
            return Breach::Repeated {
                values: limit.for_each.clone(),
                first_at,
                run: run.filter(|_| !self.is_restricted),
            };
        };
        Breach::Full {
            at_most: demand.at_most,
            used: (!self.is_restricted).then_some(full.used),
            added: demand.amount,
            unit: demand.unit.clone(),
            period,
            for_each: limit.for_each.clone(),
        }
    }

    /// `once_for` names the limit whose value the object stands for.
    fn add_announcement(&mut self, identity: &str, once_for: Option<&str>) {
        let Announcement { name, number } = next_object(&self.facts.head.org, identity, &self.waivers);
        if let Some((_, granted)) = self.waivers.last_announcement(&name).filter(|_| self.allowed_by.is_empty()) {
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
        self.needs.announcements.push(Announcement { name, number });
    }
}

/// The process of a run, and its rules for calls. They tell a proposer whether a call can have needs.
pub fn rules_of_run(store: &dyn Read, org: &str, run: RunId) -> Result<Option<(String, ToolRules)>, Fatal> {
    let Some(head) = read::head(store, org, run)? else { return Ok(None) };
    let rules = tools::rules(store, org, &head.process)?;
    Ok(Some((head.process, rules)))
}
