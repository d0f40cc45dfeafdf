//! Prepared: what the limits across runs and the intent records of other clusters say about a call.

use agentprocess::time::{Span, Timestamp};
use quorate_proto::forecast::Demand;
use quorate_proto::limits::{Full, Hold, IntentRecord, Needs, Obstacle, Reserve, UseId};
use quorate_proto::question::{Breach, Question, StopCause, StoppedCall};

use super::Verdict;
use crate::replay;
use crate::shard::effects::candidate::{Candidate, CountedLimit, Origin};
use crate::shard::effects::demand::{BoundLimit, Demands, short_hash};
use crate::shard::effects::foreign_intent::{ForeignCall, ForeignObject};
use crate::shard::effects::intents;
use crate::shard::effects::new_call::NewCall;
use crate::shard::effects::waivers::Waiver;

/// An action that waits for room tries so often in each period, and at least once an hour.
const TRIES_PER_PERIOD: u64 = 48;
const PAUSE_MAX: Span = Span(3_600_000);

/// What the limits and the intent records have found so far.
struct Findings<'a> {
    candidate: &'a Candidate<'a>,
    /// The people whose answer the call needs. That about a limit comes first.
    allowed_by: Vec<String>,
    needs: Needs,
    causes: Vec<StopCause>,
    /// The names of the approver who accepted each cause as the first of two people.
    first_people: Vec<Vec<String>>,
    wait: Option<(String, Span)>,
}

pub(super) fn verdict(candidate: &Candidate<'_>) -> Verdict {
    let Candidate { new, request, limits, intents, .. } = candidate;
    if intents.is_none() && limits.is_empty() {
        return Verdict::Begin(Vec::new());
    }
    if let Some(name) = limits.iter().map(|limit| limit.bound.name).find(|name| request.recounting.contains(*name)) {
        let why = format!("The limit {name} is new or changed, and still takes in the earlier calls of all shards.");
        return Verdict::Wait(why, None);
    }
    let found = Findings::of(candidate);
    if found.needs != request.clearance.needs {
        return Verdict::Unprepared(found.needs);
    }
    let has_stores = candidate.place.level.has(replay::STORES);
    for obstacle in &request.clearance.obstacles {
        if let Obstacle::Unreachable(text) = obstacle {
            return Verdict::Wait(if has_stores { text.clone() } else { format!("{text} does not answer.") }, None);
        }
    }
    if let Some(foreign) = foreign_call(&found.causes).filter(|_| has_stores) {
        return Verdict::ForeignIntent(foreign);
    }
    if let Some(question) = intents.as_ref().and_then(|intents| candidate.question_about(&intents.unexplained, &[])) {
        return Verdict::Ask(question);
    }
    if !found.causes.is_empty() {
        let proposed = if let Origin::Action(proposed) = &candidate.origin { Some(proposed) } else { None };
        return Verdict::Ask(Question::StoppedCall(StoppedCall {
            tool: new.call.tool.clone(),
            action: new.row.details.action,
            key: new.row.key(),
            first_person: found.first_person(),
            first_limits: None,
            causes: found.causes,
            has_later_actions: proposed.is_some_and(|proposed| proposed.has_later_actions),
            can_skip: proposed.is_some_and(|proposed| proposed.can_skip),
        }));
    }
    if let Some((why, pause)) = found.wait {
        return Verdict::Wait(why, Some(pause));
    }
    let is_listed =
        |obstacle: &Obstacle| matches!(obstacle, Obstacle::ForeignIntent(it, _) if it.step_and_call().is_some());
    debug_assert!(request.clearance.obstacles.iter().all(is_listed), "a call begins despite {:?}", request.clearance);
    Verdict::Begin(found.allowed_by)
}

/// Finds another cluster's intent record of this very call. A value of `once_for` alone stands for another call.
fn foreign_call(causes: &[StopCause]) -> Option<ForeignCall> {
    let objects = |of_values: bool| {
        causes.iter().filter_map(move |cause| {
            let StopCause::IntentRecord { name, number, at, once_for } = cause else { return None };
            let intent_record = IntentRecord { name: name.clone(), number: *number };
            (once_for.is_some() == of_values).then_some(ForeignObject { intent_record, at: *at })
        })
    };
    Some(ForeignCall::new(objects(false).next()?, objects(true)))
}

impl<'a> Findings<'a> {
    fn of(candidate: &'a Candidate<'a>) -> Self {
        let mut found = Self {
            candidate,
            allowed_by: Vec::new(),
            needs: Needs::default(),
            causes: Vec::new(),
            first_people: Vec::new(),
            wait: None,
        };
        for limit in &candidate.limits {
            found.add_limit(limit);
        }
        if let Some(intents) = &candidate.intents {
            found.add_intent_record(intents.own.clone(), None);
            found.needs.intent_records.extend_from_slice(&intents.listings);
        }
        found
    }

    fn add_limit(&mut self, counted: &CountedLimit<'_>) {
        let CountedLimit { bound, demands: Demands { all: demands, doubt }, accepted, .. } = counted;
        let BoundLimit { name, limit, .. } = *bound;
        let Candidate { new: NewCall { calls, row, is_approved, .. }, request, waivers, place, .. } = self.candidate;
        // A limit can become hard after an answer.
        let granted =
            waivers.get(&Waiver::Limit { name: name.to_owned(), key: row.key() }).filter(|_| !limit.is_hard());
        let is_allowed = granted.is_some();
        if let Some(granted) = granted {
            // Different people can have waived the other limits.
            self.allowed_by.retain(|person| place.level.has(replay::WAIVERS_BY_LIMIT) && !granted.by.contains(person));
            self.allowed_by.extend_from_slice(&granted.by);
        }
        if limit.unless_approved && (*is_approved || is_allowed) {
            return;
        }
        if accepted.is_enough() && self.allowed_by.is_empty() {
            self.allowed_by.extend(accepted.people().cloned());
        }
        let may_be_doubtful = is_allowed || (accepted.is_enough() && accepted.has_not_judged());
        if let Some(why) = doubt.clone().filter(|_| !may_be_doubtful) {
            self.first_people.extend(accepted.has_not_judged().then(|| accepted.first_person()));
            self.stop(*bound, Breach::CannotJudge { why });
        }
        let Some(first) = demands.first() else { return };
        if self.candidate.intents.is_some() && limit.per.is_none() {
            for demand in demands {
                self.add_intent_record(intents::name_of_value(&demand.counter), Some(name));
            }
        }
        let has_room = self.judge_room(counted);
        let is_in_period = |at: &Timestamp| limit.per.is_some() && limit.still_counts(*at, row.details.at);
        if let Some(at) = request.clearance.restored_at.filter(is_in_period).filter(|_| has_room && !is_allowed) {
            self.stop(*bound, Breach::Restored { at, process: first.counter.process.clone() });
        }
        for demand in demands {
            let at_most = if accepted.is_enough() { accepted.at_most(demand) } else { demand.at_most };
            self.needs.reservations.push(Reserve {
                id: UseId { counter: demand.counter.clone(), call: short_hash(&row.key()) },
                hold: Hold { run: calls.run, action: row.details.action.unwrap_or_default(), claim: request.claim },
                amount: demand.amount,
                at_most: (!is_allowed).then_some(at_most),
                per: limit.per,
            });
        }
    }

    /// Stops the call, or lets it wait, if the proposer has found a counter full. Returns whether all have room.
    fn judge_room(&mut self, counted: &CountedLimit<'_>) -> bool {
        let CountedLimit { bound, demands: Demands { all: demands, .. }, accepted, .. } = counted;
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
            self.stop(*bound, self.breach(counted, demand, *full));
        }
        full.is_empty()
    }

    fn found_full(&self, demand: &Demand) -> Option<Full> {
        self.candidate.request.clearance.obstacles.iter().find_map(|obstacle| match obstacle {
            Obstacle::Full(name, full) => (*name == demand.counter.limit).then_some(*full),
            Obstacle::FullCounter(counter, full) => (*counter == demand.counter).then_some(*full),
            Obstacle::ForeignIntent(..) | Obstacle::Unreachable(_) => None,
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

    fn breach(&self, counted: &CountedLimit<'_>, demand: &Demand, full: Full) -> Breach {
        let limit = counted.bound.limit;
        let Some(period) = limit.period(self.candidate.new.row.details.at) else {
            let (run, first_at) = full.other.unzip();
            return Breach::Repeated {
                values: limit.for_each.clone(),
                first_at,
                run: run.filter(|_| !counted.is_restricted),
            };
        };
        Breach::Full {
            at_most: demand.at_most,
            used: (!counted.is_restricted).then_some(full.used),
            added: demand.amount,
            unit: demand.unit.clone(),
            period,
            for_each: limit.for_each.clone(),
        }
    }

    /// `once_for` names the limit whose value the object stands for.
    fn add_intent_record(&mut self, name: String, once_for: Option<&str>) {
        let Candidate { waivers, request, .. } = self.candidate;
        if let Some((_, granted)) = waivers.last_intent_record(&name).filter(|_| self.allowed_by.is_empty()) {
            self.allowed_by.clone_from(&granted.by);
        }
        for obstacle in &request.clearance.obstacles {
            if let Obstacle::ForeignIntent(found, at) = obstacle
                && found.name == name
            {
                let (name, once_for) = (name.clone(), once_for.map(str::to_owned));
                self.causes.push(StopCause::IntentRecord { name, number: found.number, at: *at, once_for });
            }
        }
        self.needs.intent_records.push(intents::next_object(name, waivers));
    }
}
