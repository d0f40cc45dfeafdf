//! The agent that proposes the payments of a run.

use std::collections::BTreeMap;

use quorate_proto::FeatureLevels;
use serde_json::json;

use super::agent::{DESTINATIONS, SCHEMA};
use super::claim::Claim;
use super::features::Feature;
use super::order::Order;
use super::way::{Method, Route, TOOLS, Way};
use super::{Swarm, cards, requests};
use crate::clients::payments::claim::work;
use crate::dice::dice;
use crate::invariants::{backtests, consents, maximums, progress};
use crate::report;

impl Swarm {
    pub async fn propose(&mut self, case: usize, claim: &Claim, route: Route) {
        let keeps_tool = !self.may_choose_way(case);
        let tool = if keeps_tool { self.bank.cases[case].way.tool } else { dice().of(self.bank.policy.tools()) };
        let way = Way { tool, route };
        self.bank.cases[case].way = way;
        let mut orders = self.next_proposal(case);
        self.mark_proposal(&orders, way);
        while !orders.is_empty() {
            propose_each(claim, &orders, way).await;
            if dice().percent(30) {
                progress::check_repeated_claim(claim.view, requests::call(claim.request).await);
            }
            if self.submit_list(case, claim, &orders, way).await {
                return self.bank.cases[case].run.begin_round(orders, way);
            }
            maximums::check_refusal(&self.bank, case, way, &orders);
            claim.send("quorate_withdraw_action", json!({})).await.expect("an agent withdraws its proposals");
            orders.pop();
        }
        claim.escalate("The maximum leaves no room for a payment.").await;
    }

    fn mark_proposal(&mut self, orders: &[Order], way: Way) {
        let has_other_instalment = |order: &&Order| orders.iter().any(|other| other.is_other_instalment(order));
        self.bank.mark(Feature::DirectCalls, orders.iter().filter(|order| !order.is_action()));
        self.bank.mark(Feature::Instalments, orders.iter().filter(has_other_instalment));
        for (feature, has_acted) in [
            (Feature::SecondTool, way.tool != TOOLS[0]),
            (Feature::SecondRoute, way.route == Route::Second),
            (Feature::Maximum, self.bank.policy.maximum.is_some()),
            (Feature::Branches, orders.iter().any(|order| order.method == Method::Cheque)),
        ] {
            self.bank.mark(feature, orders.iter().filter(|_| has_acted));
        }
    }

    /// Takes the shortest route that the server accepts. Returns false if the list exceeds a maximum.
    async fn submit_list(&self, case: usize, claim: &Claim, orders: &[Order], way: Way) -> bool {
        for (route, approvals) in self.bank.policy.routes() {
            let mut submission = work(1, Some(&way.route.step(route)));
            if let Some(order) = orders.iter().find(|order| !order.is_action()) {
                cards::add_to_output(&mut submission["output"], order);
            }
            let Err(refusal) = requests::call(claim.write("submit", submission)).await else {
                let is_plain = way == Way::default() && orders.iter().all(|order| order.method == Method::Transfer);
                if self.bank.cases[case].run.proposals == 0 && is_plain && dice().percent(30) {
                    backtests::check(&self.bank.policy, claim.run, &claim.view["data"], orders, route);
                }
                return true;
            };
            report::note(format_args!("{} may not go to {route}: {}", claim.run, refusal["issues"]));
            if refusal["issues"].to_string().contains("Withdraw an action") {
                return false;
            }
            consents::check_refused_route(&self.bank, case, orders, approvals);
        }
        panic!("{} can take no route", claim.run);
    }

    /// An agent that tries again can use other words, another account or another method. It can drop an invoice that it takes for paid, or find a further one.
    fn next_proposal(&mut self, case: usize) -> Vec<Order> {
        let is_again = self.proposed_cases.replace(case).is_some();
        let mut wanted = self.bank.cases[case].wanted.clone();
        if is_again && dice().percent(30) {
            wanted.push(self.new_invoice());
        }
        // Few seeds lose the proposal of a paid invoice, so the agent may then reword in any seed.
        let has_lost_payment = self.bank.entries_of(case).any(|entry| entry.is_lost && entry.is_paid);
        let may_reword = self.bank.has(Feature::Rewording) || has_lost_payment;
        for order in &mut wanted {
            let last_call = self.bank.entries_of(case).filter(|it| it.is_call() && it.order == *order).last();
            if self.bank.has(Feature::Maximum) && last_call.is_some_and(|call| call.is_denied) && dice().percent(80) {
                order.account = order.other_account();
            }
            if is_again && may_reword && dice().percent(60) {
                *order = order.reworded();
                self.bank.mark(Feature::Rewording, [&*order]);
            }
        }
        self.choose_methods(case, &mut wanted, is_again);
        self.bank.cases[case].wanted.clone_from(&wanted);
        let may_come_first = |order: &Order| order.method == Method::Transfer || !self.bank.cases[case].has_old_start;
        if is_again && wanted.get(1).is_some_and(may_come_first) && dice().percent(25) {
            wanted.remove(0);
        }
        // The step of the transfers needs an action.
        wanted[0].method = Method::Transfer;
        self.drop_unclear_references(case, &mut wanted);
        wanted
    }

    /// At most one order is paid by card. The previous feature level compares only the calls of one step, so a run that has begun
    /// there chooses its methods once, and only after the upgrade.
    fn choose_methods(&self, case: usize, orders: &mut [Order], is_again: bool) {
        let is_upgraded = requests::feature_level() == FeatureLevels::SERVED.newest;
        if self.bank.cases[case].has_old_start && (is_again || !is_upgraded) {
            return;
        }
        let mut methods = self.bank.policy.methods();
        for order in orders.iter_mut().skip(1) {
            if !is_again || !methods.contains(&order.method) || dice().percent(35) {
                order.method = dice().of(&methods);
            }
            if order.is_instalment() && !order.is_action() {
                order.method = Method::Transfer;
            }
            methods.retain(|method| *method != Method::Card || order.is_action());
        }
    }

    /// A reference means the order before it in the same step.
    fn drop_unclear_references(&self, case: usize, orders: &mut [Order]) {
        for index in 0..orders.len() {
            let previous = orders[..index].iter().rfind(|other| other.method == orders[index].method);
            // If a list has an invoice and later its corrected form, the server cannot tell which one a reference between them means.
            let is_clear = |previous: &Order| {
                let mut later = orders[index..].iter().filter(|later| later.invoice != previous.invoice);
                !later.any(|later| self.bank.cases[case].can_become(previous.invoice, later.invoice))
            };
            if !previous.is_some_and(is_clear) {
                orders[index].drop_reference();
            }
        }
    }
}

async fn propose_each(claim: &Claim, orders: &[Order], way: Way) {
    let pin = json!({ "type": "string", "format": "password" });
    let mut definition = json!({ "inputSchema": { "type": "object", "properties": { "pin": pin } } });
    if claim.view["extensions"]["tools"]["actions"]["bindsDestinations"] == true {
        definition["destination"] = DESTINATIONS[0].into();
    }
    let mut last_actions = BTreeMap::new();
    for order in orders.iter().filter(|order| order.is_action()) {
        let tool = way.for_method(order.method).tool;
        let fields = json!({
            "tool": tool, "arguments": order.arguments(last_actions.get(tool).copied()), "try": 1, "program": false,
            "schema": SCHEMA, "definition": definition,
        });
        let answer = claim.send("quorate_begin_call", fields).await.expect("no rule refuses a proposal");
        let action =
            answer["proposed"]["action"].as_u64().and_then(|number| number.try_into().ok()).expect("an action");
        last_actions.insert(tool, action);
        report::note(format_args!("the agent of {} proposes {order:?} as action {action}, {way:?}", claim.run));
    }
}
