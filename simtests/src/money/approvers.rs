//! The approvers of the story. Each reads her page, and then approves it, leaves out an action, or corrects an amount.
//!
//! Often two decide at the same time, about one work item or about those of two parallel tiers.

use futures_util::future::join_all;
use serde_json::Value;

use super::case::{Case, insist};
use super::page::Page;
use super::payment::{Payment, reference_of};
use super::write_ms;
use crate::clients::owner::change_id;
use crate::clients::payments::TREASURER;
use crate::clients::payments::amendment::Amendment;
use crate::dice::dice;
use crate::invariants::{findings, liveness, pages, tiers};
use crate::questions::people::{BUDGET_HOLDER, DIRECTOR, SECOND_DIRECTOR};
use crate::world::{sleep_ms, world};

const APPROVERS: [&str; 4] = [TREASURER, BUDGET_HOLDER, DIRECTOR, SECOND_DIRECTOR];

/// `index` is the place of an action on the page, from 0.
enum Choice {
    /// With the findings that she accepts.
    Approve(Vec<Value>),
    LeaveOut {
        index: usize,
    },
    Correct {
        index: usize,
        payment: Payment,
    },
}

struct Ballot {
    page: Page,
    choice: Choice,
}

impl Case {
    /// `items` are the open approvals. `None` if nobody has decided one.
    pub async fn decide_approval(&mut self, items: &'static [Value]) -> Option<()> {
        let mut ballots = Vec::new();
        for person in self.any_approvers() {
            let page = Page::read(person, dice().of(&Vec::from_iter(items))).await?;
            pages::check_page(self, &page);
            self.numbers = page.numbers();
            findings::check_page(self, person, page.findings(), page.asked);
            ballots.push(Ballot { choice: self.any_choice(&page), page });
        }
        let are_accepted = join_all(ballots.iter().map(|ballot| self.send(ballot))).await;
        pages::check_race(self, &are_accepted);
        let Some(winner) = are_accepted.iter().position(|is_accepted| *is_accepted) else {
            for ballot in ballots.iter().filter(|ballot| !self.needs_other_route(&ballot.choice)) {
                tiers::check_refused_approver(self, ballot.page.reader);
            }
            return None;
        };
        self.book(ballots.swap_remove(winner));
        Some(())
    }

    /// The approver of one tier often tries to give the other, too.
    fn any_approvers(&self) -> Vec<&'static str> {
        let earlier = self.approvers.values().next().copied().filter(|_| dice().percent(30));
        let first = earlier.unwrap_or_else(|| dice().of(&APPROVERS));
        let rival = dice().of(&APPROVERS);
        if rival != first && dice().percent(50) { vec![first, rival] } else { vec![first] }
    }

    fn any_choice(&self, page: &Page) -> Choice {
        let index = dice().of(&(0..self.payments.len()).collect::<Vec<_>>());
        if dice().percent(25) && !kept_without(&page.orders(), index).is_empty() {
            return Choice::LeaveOut { index };
        }
        if let Some(payment) = self.payments[index].with_other_amount().filter(|_| dice().percent(30)) {
            return Choice::Correct { index, payment };
        }
        // Some clients do not show findings.
        let has_seen = dice().percent(80);
        Choice::Approve(page.findings().iter().filter(|it| has_seen && it["seen"].is_string()).cloned().collect())
    }

    /// Returns whether the cluster accepts it.
    async fn send(&self, Ballot { page, choice }: &Ballot) -> bool {
        sleep_ms(dice().between(0, write_ms())).await;
        let amendment = match choice {
            Choice::Approve(accepted) => {
                let seen: Vec<_> = accepted.iter().filter_map(|finding| finding["seen"].as_str()).collect();
                let call = self.decision(page.reader, page.item, "approved").having_seen(seen.join(","));
                return insist(call).await.is_some();
            }
            Choice::LeaveOut { index } => Amendment::LeaveOut { action: self.numbers[*index] },
            Choice::Correct { index, payment } => {
                Amendment::Correct { action: self.numbers[*index], typed: payment.in_unit_of_tool().to_string() }
            }
        };
        let id = change_id();
        liveness::watch(async || amendment.attempt(&world().nodes(), page.reader, page.item, id).await).await
    }

    fn needs_other_route(&self, choice: &Choice) -> bool {
        let Choice::Correct { index, payment } = choice else { return false };
        let mut payments = self.payments.clone();
        payments[*index] = payment.clone();
        !tiers::are_on_route(&payments, self.route)
    }

    /// Tells the bank about an accepted decision.
    fn book(&mut self, Ballot { page, choice }: Ballot) {
        match choice {
            Choice::Approve(accepted) => {
                self.add_approval(&page, page.orders());
                for finding in &accepted {
                    findings::accept(self, page.reader, finding, page.asked);
                }
            }
            Choice::LeaveOut { index } => {
                let kept = kept_without(&page.orders(), index);
                self.payments = select(&self.payments, &kept);
                self.arguments = select(&self.arguments, &kept);
                self.numbers = select(&self.numbers, &kept);
                self.book_as_unapproved();
                if !page.goes_back() {
                    self.add_approval(&page, select(&page.orders(), &kept));
                }
            }
            Choice::Correct { index, payment } => {
                let amount = &mut self.arguments[index]["amount"];
                let new = payment.in_unit_of_tool();
                *amount = if amount.is_string() { new.to_string().into() } else { new };
                self.payments[index] = payment;
                self.book_as_unapproved();
            }
        }
    }

    fn add_approval(&mut self, page: &Page, orders: Vec<Value>) {
        self.approvers.insert(page.approval(), page.reader);
        self.approved_pages.insert(page.approval(), orders);
    }
}

/// The indexes of the orders that remain without one of them, and without those that follow it.
fn kept_without(orders: &[Value], left_out: usize) -> Vec<usize> {
    let mut gone = Vec::new();
    let mut kept = Vec::new();
    for (index, order) in orders.iter().enumerate() {
        if index == left_out || gone.contains(&order["follows"]) {
            gone.push(reference_of(order));
        } else {
            kept.push(index);
        }
    }
    kept
}

fn select<T: Clone>(items: &[T], indexes: &[usize]) -> Vec<T> {
    indexes.iter().map(|index| items[*index].clone()).collect()
}
