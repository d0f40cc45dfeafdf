//! The process of a seed, and its rules. Only the limits, the maximum and `valid_for` change.
//!
//! A run goes from `assess` through the approvals that its sum needs to `pay`. A review can follow, and send it back to either step.
//! With [two routes](super::way), the run begins at `choose`, and a review sends it back there.
//! The steps of further [methods](Method) come before `pay`, or are parallel to it.

use serde_json::{Value, json};

use super::calendar::{HOUR_MS, Weekend};
use super::cards;
use super::features::{Feature, Features};
use super::limit::{self, Limit, by_currency};
use super::maximum::Maximum;
use super::order::{Currency, EUR, ISK, JPY, KWD, LOT, Order};
use super::people::REQUESTER;
use super::way::{CARD_TOOL, CHEQUE_TOOL, Method, Route, TOOLS};
use crate::clients::payments::owner::with_people;
use crate::clients::processes::ROLE;
use crate::dice::dice;

pub const PROCESS: &str = "payment-swarm";
/// The approval of a gate. It comes first, and shows no action.
pub const FUNDING: &str = "funding";
/// The step in which an agent chooses one of two routes.
pub const CHOOSE: &str = "choose";
pub const ASSESS: &str = "assess";
/// The approval for large sums. [`LOWER_TIER`] follows it, or is parallel to it.
pub const UPPER_TIER: &str = "budget";
pub const LOWER_TIER: &str = "release";
const BOTH_TIERS: &str = "both";
/// An agent's step that is parallel to [`LOWER_TIER`].
pub const SIDE_WORK: &str = "notify";
const WITH_SIDE_WORK: &str = "beside";
pub const PAY: &str = "pay";
/// Has a branch for each method.
const ALL_PAYMENTS: &str = "payments";
/// The step in which an agent chooses the route after those branches.
pub const AFTER_PAYMENTS: &str = "report";
/// Its rejection leads to [`CHOOSE`], or with one route to [`ASSESS`].
pub const REVIEW: &str = "review";
/// Its rejection leads to the first step that pays.
pub const RECHECK: &str = "recheck";
const JOIN: &str = "join";
pub const END: &str = "end";
const SHORT_VALIDITY_MS: i64 = 2 * HOUR_MS;
pub const VALIDITIES_MS: [Option<i64>; 3] = [None, Some(SHORT_VALIDITY_MS), Some(12 * HOUR_MS)];

#[derive(Clone, Debug)]
pub struct Policy {
    pub features: Features,
    pub weekend: &'static Weekend,
    /// In the order of their steps.
    pub tiers: Vec<Tier>,
    layout: Layout,
    has_gate: bool,
    /// The approval whose four-eyes rule excludes the requester.
    excluding: Option<&'static str>,
    /// Whether the bindings let the requester give all other approvals.
    trusts_requester: bool,
    /// The currencies whose minor units the rule knows. If that is only the euro, the rule names its code.
    pub currencies: &'static [Currency],
    pub limits: Vec<Limit>,
    pub maximum: Option<Maximum>,
    /// The present `valid_for`.
    pub valid_ms: Option<i64>,
}

/// The order of the tiers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layout {
    InSequence,
    Parallel,
    /// In sequence, with [`SIDE_WORK`].
    WithSideWork,
}

#[derive(Clone, Copy, Debug)]
pub struct Tier {
    pub approval: &'static str,
    above_lots: u64,
}

impl Policy {
    pub fn generate(features: Features, weekend: &'static Weekend) -> Self {
        let upper = Tier { approval: UPPER_TIER, above_lots: dice().between(3, 5) };
        let lower = Tier { approval: LOWER_TIER, above_lots: dice().between(1, 2) };
        let has_gate = dice().percent(30);
        let mut names = Vec::new();
        if features.has(Feature::SeveralLimits) {
            names.extend(limit::NAMES);
        } else if features.has(Feature::Limits) {
            names.push(dice().of(&limit::NAMES));
        }
        let layout = dice().of(&[Layout::InSequence, Layout::Parallel, Layout::WithSideWork]);
        Self {
            features,
            weekend,
            tiers: if features.has(Feature::SeveralTiers) { vec![upper, lower] } else { vec![lower] },
            layout: if features.has(Feature::SeveralTiers) { layout } else { Layout::InSequence },
            has_gate,
            excluding: dice().percent(if has_gate { 70 } else { 40 }).then_some(if has_gate {
                FUNDING
            } else {
                LOWER_TIER
            }),
            trusts_requester: dice().percent(30),
            currencies: dice().of(&[&[EUR][..], &[EUR], &[EUR, JPY, KWD], &[EUR, JPY, ISK]]),
            limits: names.into_iter().map(|name| Limit::generate(name, weekend)).collect(),
            maximum: features.has(Feature::Maximum).then(Maximum::generate),
            valid_ms: features.has(Feature::Expiry).then_some(SHORT_VALIDITY_MS),
        }
    }

    /// Whether the rule can read the amount of the order.
    pub fn can_judge(&self, order: &Order) -> bool {
        self.currencies.contains(&order.currency)
    }

    /// The approvals that these orders of one run need together. Each method has its own sum.
    pub fn needed_tiers(&self, orders: &[&Order]) -> Vec<&'static str> {
        let is_above = |tier: &Tier, order: &Order| {
            let alike = orders.iter().filter(|other| other.currency == order.currency && other.method == order.method);
            !self.can_judge(order) || alike.map(|other| other.amount).sum::<u64>() > tier.above_lots * LOT
        };
        let needed = self.tiers.iter().filter(|tier| orders.iter().any(|order| is_above(tier, order)));
        needed.map(|tier| tier.approval).collect()
    }

    /// Whether four eyes keep her from this approval.
    pub fn excludes(&self, person: &str, approval: &str) -> bool {
        person == REQUESTER && (self.excluding == Some(approval) || self.excludes_by_default())
    }

    /// The previous feature level has no such default.
    fn excludes_by_default(&self) -> bool {
        !self.trusts_requester && !self.features.has(Feature::OldLevel)
    }

    /// Whether she may give an answer that causes a call, or ends a step without the approved ones.
    pub fn lets_change_calls(&self, person: &str) -> bool {
        person != REQUESTER
            || (self.excluding.is_none() && !self.excludes_by_default() && !self.features.has(Feature::Protected))
    }

    /// How many people must let a call go past a limit.
    pub fn people_for_limit(&self) -> usize {
        if self.features.has(Feature::Protected) { 2 } else { 1 }
    }

    pub fn tools(&self) -> &'static [&'static str] {
        if self.features.has(Feature::SecondTool) { &TOOLS } else { &TOOLS[..1] }
    }

    pub fn paying_routes(&self) -> &'static [Route] {
        if self.features.has(Feature::SecondRoute) { &[Route::First, Route::Second] } else { &[Route::First] }
    }

    pub fn methods(&self) -> Vec<Method> {
        let mut methods = vec![Method::Transfer];
        methods.extend(self.features.has(Feature::Branches).then_some(Method::Cheque));
        methods.extend(self.features.has(Feature::DirectCalls).then_some(Method::Card));
        methods
    }

    /// The step that follows the approvals.
    pub fn first_payment(&self) -> &'static str {
        if self.features.has(Feature::Branches) {
            ALL_PAYMENTS
        } else if self.features.has(Feature::DirectCalls) {
            Method::Card.step()
        } else {
            PAY
        }
    }

    /// The step that has the [routes after the payment](Self::routes_after_payment).
    pub fn last_payment(&self) -> &'static str {
        if self.features.has(Feature::Branches) { AFTER_PAYMENTS } else { PAY }
    }

    /// The steps that can follow a proposal, from the shortest route to the longest. Each comes with its approvals.
    pub fn routes(&self) -> Vec<(&'static str, &'static [&'static str])> {
        let both: &[_] = &[UPPER_TIER, LOWER_TIER];
        let pay = self.first_payment();
        match self.layout {
            Layout::InSequence if self.tiers.len() == 1 => vec![(pay, &[]), (LOWER_TIER, &[LOWER_TIER])],
            Layout::InSequence => vec![(pay, &[]), (LOWER_TIER, &[LOWER_TIER]), (UPPER_TIER, both)],
            Layout::Parallel => vec![(pay, &[]), (BOTH_TIERS, both)],
            Layout::WithSideWork => vec![(pay, &[]), (WITH_SIDE_WORK, &[LOWER_TIER]), (UPPER_TIER, both)],
        }
    }

    /// Empty if the step has only one route.
    pub fn routes_after_payment(&self) -> &'static [&'static str] {
        if self.features.has(Feature::Rework) { &[END, REVIEW, RECHECK] } else { &[] }
    }

    /// The text of the `PROCESS.md`.
    pub fn source(&self) -> String {
        let mut steps =
            Vec::from_iter(self.has_gate.then(|| json!({ "id": FUNDING, "approve": "Go?", "person": ROLE })));
        if self.features.has(Feature::SecondRoute) {
            steps.push(work(CHOOSE, &self.paying_routes().iter().map(|route| route.step(ASSESS)).collect()));
        }
        steps.extend(self.paying_routes().iter().flat_map(|route| self.steps_of(*route)));
        steps.push(json!({ "id": END, "finish": "done" }));
        let inputs = json!({ "manager": { "type": "person" }, "case": { "type": "number" } });
        let front = json!({ "name": PROCESS, "description": "Pays.", "inputs": inputs, "steps": steps });
        format!("---\n{front}\n---\nBody.\n")
    }

    fn steps_of(&self, route: Route) -> Vec<Value> {
        let id = |name: &str| if [JOIN, END, CHOOSE].contains(&name) { name.to_owned() } else { route.step(name) };
        let approval = |name, on_reject, next| json!({ "id": id(name), "approve": "Is it right?", "person": ROLE, "on_reject": id(on_reject), "next": id(next) });
        let pay = self.first_payment();
        let parallel =
            |name, branches: [&str; 2]| json!({ "id": id(name), "parallel": branches.map(id), "next": id(pay) });
        let mut steps = vec![work(&id(ASSESS), &self.routes().into_iter().map(|(step, _)| id(step)).collect())];
        if self.features.has(Feature::DirectCalls) {
            cards::declare_output(&mut steps[0]["output"]);
        }
        match self.layout {
            Layout::InSequence => {}
            Layout::Parallel => steps.push(parallel(BOTH_TIERS, [UPPER_TIER, LOWER_TIER])),
            Layout::WithSideWork => {
                steps.push(parallel(WITH_SIDE_WORK, [SIDE_WORK, LOWER_TIER]));
                steps.push(work(&id(SIDE_WORK), &json!(JOIN)));
            }
        }
        for Tier { approval: name, .. } in &self.tiers {
            let next = match (self.layout, *name) {
                (Layout::InSequence, UPPER_TIER) => LOWER_TIER,
                (Layout::InSequence, _) => pay,
                (Layout::WithSideWork, UPPER_TIER) => WITH_SIDE_WORK,
                (Layout::WithSideWork | Layout::Parallel, _) => JOIN,
            };
            let mut step = approval(*name, ASSESS, next);
            // A rejection cannot leave its branch, so it ends the run.
            if next == JOIN {
                step.as_object_mut().expect("an object").remove("on_reject");
            }
            if *name == LOWER_TIER && self.features.has(Feature::Deputies) {
                step["person"] = json!("inputs.manager");
            }
            steps.push(step);
        }
        if self.features.has(Feature::Branches) {
            let branches: Vec<_> = self.methods().into_iter().map(|method| id(method.step())).collect();
            steps.push(json!({ "id": id(ALL_PAYMENTS), "parallel": branches, "next": id(AFTER_PAYMENTS) }));
            steps.extend(branches.iter().map(|branch| work(branch, &json!(JOIN))));
        } else if self.features.has(Feature::DirectCalls) {
            steps.push(work(&id(Method::Card.step()), &json!(id(PAY))));
        }
        let last = id(self.last_payment());
        if self.features.has(Feature::Rework) {
            let start = if self.features.has(Feature::SecondRoute) { CHOOSE } else { ASSESS };
            steps.push(work(&last, &self.routes_after_payment().iter().map(|name| id(name)).collect()));
            steps.extend([approval(REVIEW, start, END), approval(RECHECK, pay, END)]);
        } else {
            steps.push(work(&last, &json!(END)));
        }
        steps
    }

    pub fn bindings(&self) -> Value {
        let rules = |method| self.paying_routes().iter().map(|route| self.rule(*route, method)).collect::<Value>();
        let mut actions: Value = self.tools().iter().map(|tool| (*tool, rules(Method::Transfer))).collect();
        if self.features.has(Feature::Branches) {
            actions[CHEQUE_TOOL] = rules(Method::Cheque);
        }
        let mut file = with_people(json!({ "actions": actions }));
        if self.features.has(Feature::Protected) {
            file["protected"] = json!(true);
        }
        if !self.source().contains(ROLE) {
            file.as_object_mut().expect("an object").remove("roles");
        }
        for route in self.paying_routes() {
            if self.features.has(Feature::DirectCalls) {
                file["tools"][route.step(Method::Card.step())][CARD_TOOL] = cards::rule(*route);
            }
            // A process can have only twelve needs, so the card has no gate.
            for method in self.methods().into_iter().filter(|method| self.has_gate && *method != Method::Card) {
                file["gates"][route.step(method.step())] = json!([{ "needs": FUNDING }]);
            }
            let id = |name| if name == FUNDING { FUNDING.to_owned() } else { route.step(name) };
            let approvals = self.tiers.iter().map(|tier| tier.approval).chain(self.has_gate.then_some(FUNDING));
            for approval in approvals.filter(|_| self.trusts_requester) {
                file["four_eyes"][id(approval)] = json!({ "requester": false });
            }
            if let Some(approval) = self.excluding {
                file["four_eyes"][id(approval)] = json!({ "requester": true });
            }
        }
        file
    }

    fn rule(&self, route: Route, method: Method) -> Value {
        let currency = if self.currencies == [EUR] { EUR.code } else { "/currency" };
        let mut amount = json!({ "at": "/amount", "currency": currency, "minor_units": true });
        if self.currencies.contains(&ISK) {
            amount["decimals"] = json!({ ISK.code: ISK.decimals });
        }
        let mut rule =
            json!({ "proposed_in": route.step(ASSESS), "made_in": route.step(method.step()), "amount": amount });
        rule["success"] = json!({ "/id": { "exists": true } });
        if method == Method::Cheque {
            rule["required"] = json!(false);
        }
        for tier in &self.tiers {
            rule["approvals"][route.step(tier.approval)]["above"] = by_currency(self.currencies, tier.above_lots);
        }
        for limit in &self.limits {
            rule["limits"][limit.name] = limit.to_json(self.currencies);
        }
        if let Some(maximum) = self.maximum {
            maximum.add_to(&mut rule, self.currencies);
        }
        if self.features.has(Feature::Corrections) {
            rule["correctable"] = json!(["/amount", "/iban", "/invoice"]);
        }
        if let Some(valid_ms) = self.valid_ms {
            rule["valid_for"] = json!(format!("{}h", valid_ms / HOUR_MS));
        }
        rule
    }
}

fn work(id: &str, next: &Value) -> Value {
    json!({ "id": id, "agent": "Work.", "output": { "n": "number" }, "next": next })
}
