//! What an approver reads about the limits is true and complete. A limit stops an action only for a reason that nobody has accepted.
//!
//! For example, Kim reads that a payment brings the month to €123.50, above its limit, and approves it. If the limit then asks about that
//! payment although nothing else was paid or reserved, the seed fails.

use serde_json::Value;

use crate::money::books::{Acceptance, ActionId, BOOKS, Books, Bounds, Moment, Paid};
use crate::money::case::Case;
use crate::money::limit::{Limit, WhenFull};
use crate::money::payment::{Payment, parse_amount};
use crate::rare::{self, RareState};
use crate::report;

/// What the bank knows about one action under one limit.
#[derive(Debug)]
struct Expected<'a> {
    limit: &'a Limit,
    payment: &'a Payment,
    /// With the earlier actions of the run.
    used: Bounds,
    is_calm: bool,
}

/// `shown` are the findings on a page that the person has asked for at `read`. No page is judged during a change of the policy.
pub fn check_page(case: &Case, person: &str, shown: &[Value], read: Moment) {
    BOOKS.with(|books| {
        let Some(policy) = books.only_policy_since(read) else { return };
        for limit in policy.limits_of(case.payments[0].tool) {
            let of_limit = || shown.iter().filter(|finding| finding["limit"] == limit.name);
            let is_unknown = of_limit().any(|finding| finding["state"] == "unknown");
            require!(!(is_unknown && books.is_calm), "a healthy cluster does not know the limit {}", limit.name);
            for (index, payment) in case.payments.iter().enumerate() {
                let action = case.numbers[index];
                let used = used_before(books, case, index, limit, read);
                let expected = Expected { limit, payment, used, is_calm: books.is_calm };
                // The result of the earlier action could still make its amount readable.
                let is_judged_later =
                    limit.share(payment).is_none() && case.needed_by(&case.arguments[index]).is_some();
                match of_limit().find(|finding| finding["action"] == action && finding["state"] != "unknown") {
                    Some(finding) => {
                        require!(
                            expected.agrees_with(finding, person),
                            "{person} reads {finding} about {}: {expected:?}",
                            case.run
                        );
                        report::count("event", "TrueFinding");
                    }
                    None => require!(
                        is_unknown || is_judged_later || expected.may_fit(),
                        "action {action} of {} has no warning: {expected:?}",
                        case.run
                    ),
                }
            }
        }
    });
}

fn used_before(books: &Books, case: &Case, index: usize, limit: &Limit, read: Moment) -> Bounds {
    let payment = &case.payments[index];
    let earlier = &case.payments[..index];
    books.used(limit, (case.run, index), read).plus(earlier.iter().map(|other| limit.taken_by(other, payment)).sum())
}

impl Expected<'_> {
    fn may_fit(&self) -> bool {
        self.limit.share(self.payment).is_some_and(|share| self.used.least + share <= self.limit.at_most(self.payment))
    }

    fn agrees_with(&self, finding: &Value, person: &str) -> bool {
        let is_true = match self.limit.share(self.payment) {
            None => finding["state"] == "cannot_judge",
            Some(_) if self.limit.is_sum() => self.has_numbers_of(finding),
            Some(_) => finding["state"] == "repeated" && self.used.most > 0,
        };
        let then = (finding["state"] != "fits").then(|| self.consequence(person));
        is_true && finding["then"].as_str() == then && finding["seen"].is_string() == (then == Some("allowed"))
    }

    fn has_numbers_of(&self, finding: &Value) -> bool {
        let at_most = self.limit.at_most(self.payment);
        // A limit can be full before its counter has all earlier calls. It shows no sum then.
        let Some(used) = parse_amount(&finding["used"]) else { return !self.is_calm && finding["state"] == "full" };
        let fits = used + self.payment.amount <= at_most;
        (self.used.least..=self.used.most).contains(&used)
            && finding["state"] == if fits { "fits" } else { "full" }
            && finding["currency"] == self.payment.currency.code
            && parse_amount(&finding["added"]) == Some(self.payment.amount)
            && parse_amount(&finding["atMost"]) == Some(at_most)
    }

    /// What her approval does if the action does not fit.
    fn consequence(&self, person: &str) -> &'static str {
        let fits_alone = self.limit.share(self.payment).is_some_and(|share| share <= self.limit.at_most(self.payment));
        match self.limit.when_full {
            WhenFull::Refuse => "refused",
            WhenFull::Wait if fits_alone => "waits",
            WhenFull::AskDirector if !self.limit.may_be_passed_by(person) => "asked",
            WhenFull::Ask | WhenFull::AskDirector | WhenFull::Wait => "allowed",
        }
    }
}

/// After an approval that has said that its person has seen this finding.
pub fn accept(case: &Case, person: &'static str, finding: &Value, read: Moment) {
    let index = case.numbers.iter().position(|number| finding["action"] == *number).expect("an action");
    let name = finding["limit"].as_str().expect("a limit").to_owned();
    BOOKS.with(|books| {
        let policy = books.only_policy_since(read);
        let limit = policy.and_then(|policy| policy.limits.iter().find(|limit| limit.name == name)).copied();
        let numbers = parse_amount(&finding["used"]).zip(parse_amount(&finding["added"]));
        let total = match (numbers, limit) {
            (Some((used, added)), _) => Bounds::default().plus(used + added),
            (None, Some(limit)) if books.is_calm && !limit.is_sum() => {
                used_before(books, case, index, &limit, read).plus(1)
            }
            (None, _) => Bounds { least: 0, most: u64::MAX },
        };
        books.entry((case.run, index)).acceptances.push(Acceptance { name, person, total, limit });
    });
}

/// The limit with this name has asked people about the action, or lets it wait for room.
pub fn check_stop(id: ActionId, name: &str, asked: Moment) {
    BOOKS.with(|books| {
        let entry = &books.entries[&id];
        let possible = books.policies_since(asked).into_iter().flat_map(|policy| policy.limits_of(entry.payment.tool));
        let versions: Vec<_> = possible.filter(|limit| limit.name == name).collect();
        let Some(limit) = versions.iter().rfind(|limit| has_reason(books, id, limit, asked)) else {
            violated!("{id:?} is stopped without a new reason: {entry:?} under {versions:?}")
        };
        count_rare_states(books, id, limit, asked);
    });
}

fn has_reason(books: &Books, id: ActionId, limit: &Limit, asked: Moment) -> bool {
    let entry = &books.entries[&id];
    if limit.when_full != WhenFull::Refuse && entry.waivers.contains(&limit.name) {
        return false;
    }
    let last = entry.acceptances.iter().rfind(|accepted| accepted.name == limit.name);
    let accepted = last.filter(|last| last.limit == Some(*limit));
    let Some(share) = limit.share(&entry.payment) else { return accepted.is_none() };
    let allowed = limit.at_most(&entry.payment).max(accepted.map_or(0, |accepted| accepted.total.least));
    books.used(limit, id, asked).most + share > allowed
}

fn count_rare_states(books: &Books, id: ActionId, limit: &Limit, asked: Moment) {
    let payment = &books.entries[&id].payment;
    if limit.share(payment).is_none() {
        return;
    }
    if !limit.is_sum() {
        rare::reach(RareState::RepeatedInvoice);
    } else if limit.when_full == WhenFull::Refuse {
        rare::reach(RareState::FullHardLimit);
    }
    let is_taken_in = |paid: &Paid| {
        let own = books.policies.iter().filter(|term| term.policy.number == paid.policy);
        paid.surely_counts(limit, asked.time)
            && !own.flat_map(|term| &term.policy.limits).any(|old| old.has_counters_of(limit))
    };
    if books.sum(limit, payment, is_taken_in) > 0 {
        rare::reach(RareState::StoppedByEarlierCalls);
    }
}
