//! Who does what in the sample month, and when. Times are milliseconds since 1970, and amounts are cents.

use quorate_cli::client::dev_file::OPERATOR;
use quorate_http::auth::dev::OPERATOR_GROUP;
use serde_json::{Value, json};

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
pub(super) const DAY: i64 = 24 * HOUR;
pub(super) const DAYS: i64 = 30;

/// Claims that arrive evenly over the month.
const STEADY_CLAIMS: u32 = 90;
/// Claims of the fourth week, which finance has not decided.
const WAITING_CLAIMS: u32 = 55;
/// This claim has a rework, a failed check, a lost lease and a failed transfer.
const EVENTFUL_CLAIM: u32 = 45;
const HOTEL_MAX: u32 = 45_000;
/// The sum above which finance approves, as in `bindings.yaml`.
const THRESHOLD: u32 = 40_000;
/// A review with this sentence fails its check.
pub(super) const NO_RECEIPT: &str = "The taxi has no receipt.";

/// The address, name and group of each sample person.
pub(super) const PEOPLE: [(&str, &str, &str); 9] = [
    ("amara@example.com", "Amara Okafor", "g_requesters"),
    ("jonas@example.com", "Jonas Müller", "g_requesters"),
    ("lucia@example.com", "Lucía Ortega", "g_requesters"),
    ("ravi@example.com", "Ravi Nair", "g_requesters"),
    ("mira@example.com", "Mira Lee", "g_requesters"),
    ("kim@example.com", "Kim Larsen", "g_requesters"),
    ("fin@example.com", "Fin Weber", "g_finance"),
    ("pia@example.com", "Pia Rossi", "g_finance"),
    (OPERATOR, "Olga Petrova", OPERATOR_GROUP),
];
const EMPLOYEES: [&str; 4] = [PEOPLE[0].0, PEOPLE[1].0, PEOPLE[2].0, PEOPLE[3].0];
const MANAGERS: [&str; 2] = [PEOPLE[4].0, PEOPLE[5].0];
const FINANCE: [&str; 2] = [PEOPLE[6].0, PEOPLE[7].0];
const AGENTS: [&str; 2] = ["agent-1", "agent-2"];

// The lengths have no common divisor, so each claim gets its own name.
const OCCASIONS: [&str; 9] = [
    "Trade fair",
    "Customer visit",
    "Workshop",
    "Site audit",
    "Training",
    "Sales pitch",
    "Conference",
    "Kick-off",
    "Job fair",
];
const CITIES: [&str; 17] = [
    "Oslo", "Milan", "Porto", "Vienna", "Kraków", "Dublin", "Zürich", "Madrid", "Ghent", "Prague", "Malmö", "Lyon",
    "Leeds", "Riga", "Hamburg", "Utrecht", "Athens",
];
const SUPPLIERS: [&str; 10] = [
    "Northwind Traders",
    "Lumen Optics",
    "Alder Freight",
    "Embargo Metals",
    "Brightside Catering",
    "Kestrel Software",
    "Tidewater Packaging",
    "Juniper Print",
    "Halden Tools",
    "Marlow Textiles",
];

pub(super) struct Event {
    pub(super) at: i64,
    /// Events with the same number belong to one run.
    pub(super) case: u32,
    pub(super) who: &'static str,
    pub(super) what: Move,
}

pub(super) enum Move {
    Start { process: &'static str, inputs: Value },
    Claim(&'static str),
    Propose(Value),
    Begin { action: usize },
    End { outcome: &'static str, result: Value },
    NotHappened(&'static str),
    Submit { work: Value, file: Option<String> },
    Escalate(&'static str),
    Decide { decision: &'static str, note: Option<&'static str> },
    Cancel(&'static str),
}

/// The events of the 30 days after `start`, in order.
pub(super) fn month(start: i64) -> Vec<Event> {
    let mut events = Vec::new();
    for number in 0..STEADY_CLAIMS + WAITING_CLAIMS {
        let offset = match number.checked_sub(STEADY_CLAIMS) {
            None => i64::from(number) * (DAYS - 1) * DAY / i64::from(STEADY_CLAIMS),
            Some(waiting) => 21 * DAY + i64::from(waiting) * 5 * DAY / i64::from(WAITING_CLAIMS),
        };
        Case::new(number, start + offset, &mut events).expense_claim();
    }
    for (index, name) in (0..).zip(SUPPLIERS) {
        let number = STEADY_CLAIMS + WAITING_CLAIMS + index;
        Case::new(number, start + i64::from(1 + index * 3) * DAY, &mut events).supplier(name);
    }
    events.retain(|event| event.at < start + DAYS * DAY);
    events.sort_by_key(|event| event.at);
    events
}

/// Plans one run.
struct Case<'a> {
    number: u32,
    now: i64,
    seed: u32,
    events: &'a mut Vec<Event>,
}

impl<'a> Case<'a> {
    fn new(number: u32, now: i64, events: &'a mut Vec<Event>) -> Self {
        let mut case = Self { number, now, seed: number.wrapping_mul(0x9e37_79b9), events };
        case.wait(1, 600);
        case
    }

    fn expense_claim(&mut self) {
        let (employee, manager, finance) = (self.pick(&EMPLOYEES), self.pick(&MANAGERS), self.pick(&FINANCE));
        let is_steady = self.number < STEADY_CLAIMS;
        let hotel_min = if is_steady && self.number != EVENTFUL_CLAIM { 9_000 } else { THRESHOLD - 3_000 };
        let train = self.random(4_000, 38_000);
        let hotel = self.random(hotel_min, 56_000);
        let taxi = self.random(1_200, 7_000);
        let (is_late, lacks_receipt) = (is_steady && self.number % 22 == 7, self.number.is_multiple_of(5));
        let receipts =
            [("Train", train), ("Hotel", hotel), (if lacks_receipt { "Taxi, no receipt" } else { "Taxi" }, taxi)];
        let mut receipts = receipts.map(|(item, price)| json!({ "item": item, "price": euros(price) }));
        let index = self.number as usize;
        let city = CITIES[index % CITIES.len()];
        let unpaid_hotel = (self.number % 4 == 1).then(|| format!("Hotel Central {city}"));
        if let Some(name) = &unpaid_hotel {
            receipts[1]["payTo"] = name.as_str().into();
        }
        let purpose =
            format!("{} in {city}{}", OCCASIONS[index % OCCASIONS.len()], if is_late { ", 120 days ago" } else { "" });
        let amount = euros(train + hotel + taxi);
        let inputs = json!({ "purpose": purpose, "amount": amount, "manager": manager, "receipts": receipts });
        self.add(employee, Move::Start { process: "travel-expenses", inputs });

        if is_late {
            let reason = "The trip was more than 90 days ago.";
            let output = json!({ "payable": 0, "withinPolicy": false });
            let work =
                json!({ "output": output, "summary": "Nothing is payable.", "next": "refused", "reason": reason });
            return self.work("review", work, Some(reason.to_owned()));
        }
        self.review(train, hotel, taxi, if lacks_receipt { NO_RECEIPT } else { "All receipts are there." });
        match self.number {
            31 => {
                self.wait_for_person(8);
                return self.add(OPERATOR, Move::Cancel("The employee sent this claim twice."));
            }
            // The manager has not decided yet.
            76 | 82 | 86 | 88 | 89 => return,
            _ => {}
        }
        let is_reworked = self.number % 10 == 5;
        if is_reworked {
            self.decide(manager, 8, "rejected", Some("Without a receipt, we cannot pay the taxi."));
            self.review(train, hotel, 0, "I removed the taxi, as the manager asked.");
        }
        let note = (lacks_receipt && !is_reworked).then_some("I shared that taxi, and can confirm the price.");
        self.decide(manager, if is_steady && self.number % 8 == 2 { 90 } else { 8 }, "approved", note);
        let name = PEOPLE.iter().find(|(address, ..)| *address == employee).map_or(employee, |(_, name, _)| name);
        let (hotel, rest) = (hotel.min(HOTEL_MAX), train + if is_reworked { 0 } else { taxi });
        match unpaid_hotel.as_deref() {
            Some(hotel_name) => self.payment(finance, &[(name, rest), (hotel_name, hotel)]),
            None => self.payment(finance, &[(name, rest + hotel)]),
        }
    }

    /// Each transfer has its payee and its amount.
    fn payment(&mut self, finance: &'static str, transfers: &[(&str, u32)]) {
        let needs_finance = transfers.iter().map(|(_, cents)| cents).sum::<u32>() > THRESHOLD;
        self.claim("prepare_payment");
        for (action, (payee, cents)) in (1..).zip(transfers) {
            let reference = format!("TE-{}-{action}", 1000 + self.number);
            let transfer =
                json!({ "amount": euros(*cents), "currency": "EUR", "payee": payee, "reference": reference });
            self.add(self.agent(), Move::Propose(transfer));
        }
        let work = json!({
            "output": {},
            "summary": if transfers.len() > 1 { "The hotel's bill is unpaid." } else { "The employee has paid all bills." },
            "next": if needs_finance { "finance_approval" } else { "pay" },
            "reason": if needs_finance { "The sum is above 400 EUR." } else { "The sum is at most 400 EUR." },
        });
        self.add(self.agent(), Move::Submit { work, file: None });
        if self.number >= STEADY_CLAIMS {
            return;
        }
        if needs_finance {
            if self.number % 25 == 13 {
                return self.decide(finance, 30, "rejected", Some("The customer has paid for this trip already."));
            }
            self.decide(finance, if self.number % 12 == 4 { 200 } else { 30 }, "approved", None);
        }
        self.pay(transfers.len());
    }

    fn review(&mut self, train: u32, hotel: u32, taxi: u32, finding: &str) {
        let paid_hotel = hotel.min(HOTEL_MAX);
        let payable = train + paid_hotel + taxi;
        let limit = if hotel > HOTEL_MAX { "I cut the hotel to 450 EUR." } else { "The hotel is within the limit." };
        let lines = [("Train", train), ("Hotel", paid_hotel), ("Taxi", taxi), ("Payable", payable)];
        let file = lines.map(|(item, cents)| format!("{item:8}{:8.2} EUR\n", euros(cents))).concat();
        let work = json!({
            "output": { "payable": euros(payable), "withinPolicy": hotel <= HOTEL_MAX && finding != NO_RECEIPT },
            "summary": format!("{finding} {limit}"),
            "next": "manager_approval",
            "reason": "The trip was for business.",
        });
        self.work("review", work, Some(file));
    }

    fn pay(&mut self, transfers: usize) {
        self.claim("pay");
        for action in 1..=transfers {
            if self.number == EVENTFUL_CLAIM && action == 2 {
                // The agent crashes after the first transfer. This is longer than its lease.
                self.wait(20, 40);
                self.claim("pay");
                self.transfer(
                    action,
                    "failed",
                    json!({ "status": "refused", "reason": "The daily limit is reached." }),
                );
                self.wait_for_person(4);
                self.add(OPERATOR, Move::NotHappened("The bank has booked nothing, and has raised our limit."));
                self.claim("pay");
            }
            let id = format!("T-{}", 4620 + 2 * self.number as usize + action);
            self.transfer(action, "done", json!({ "status": "booked", "transfer": id }));
        }
        let work = json!({ "output": {}, "summary": "All transfers are booked." });
        self.add(self.agent(), Move::Submit { work, file: None });
    }

    fn transfer(&mut self, action: usize, outcome: &'static str, result: Value) {
        self.add(self.agent(), Move::Begin { action });
        self.add(self.agent(), Move::End { outcome, result });
    }

    fn supplier(&mut self, name: &str) {
        let inputs = json!({ "vendorName": name, "amount": self.random(8, 240) * 500 });
        self.add(MANAGERS[0], Move::Start { process: "supplier-onboarding", inputs });
        let cleared = match name {
            // No agent has taken it.
            "Marlow Textiles" => return,
            "Halden Tools" => {
                self.add(AGENTS[0], Move::Claim("check_vendor"));
                self.wait(2, 6);
                return self.add(AGENTS[0], Move::Escalate("The EU list does not answer, so I searched only OFAC."));
            }
            _ => !name.starts_with("Embargo"),
        };
        let found = format!("{} for {name} on the OFAC and EU lists.", if cleared { "No match" } else { "One match" });
        let work = json!({
            "output": { "cleared": cleared, "summary": found },
            "summary": "Searched both lists by legal name and known aliases.",
            "next": if cleared { "approve" } else { "decline" },
            "reason": found,
        });
        self.work("check_vendor", work, Some(found));
        if cleared {
            self.decide(FINANCE[0], 40, "approved", None);
        }
    }

    fn work(&mut self, step: &'static str, work: Value, file: Option<String>) {
        self.claim(step);
        self.add(self.agent(), Move::Submit { work, file });
    }

    fn claim(&mut self, step: &'static str) {
        self.wait(0, 3);
        self.add(self.agent(), Move::Claim(step));
        self.wait(1, 6);
    }

    fn agent(&self) -> &'static str {
        AGENTS[self.number as usize % AGENTS.len()]
    }

    fn decide(&mut self, who: &'static str, hours: u32, decision: &'static str, note: Option<&'static str>) {
        self.wait_for_person(hours);
        self.add(who, Move::Decide { decision, note });
    }

    /// Waits up to `hours`, and then for office hours: Monday to Friday, from 7 to 17 UTC.
    fn wait_for_person(&mut self, hours: u32) {
        self.wait(hours * 15, hours * 60);
        // Day 0 was a Thursday.
        while matches!(self.now / DAY % 7, 2 | 3) || !(7..17).contains(&(self.now % DAY / HOUR)) {
            self.wait(30, 240);
        }
    }

    fn wait(&mut self, minutes_min: u32, minutes_max: u32) {
        self.now += i64::from(self.random(minutes_min * 60, minutes_max * 60)) * 1000;
    }

    fn add(&mut self, who: &'static str, what: Move) {
        self.events.push(Event { at: self.now, case: self.number, who, what });
    }

    fn pick(&mut self, choices: &[&'static str]) -> &'static str {
        choices[self.random(0, 1000) as usize % choices.len()]
    }

    /// A linear congruential generator, so that each sample has the same cases.
    fn random(&mut self, min: u32, max: u32) -> u32 {
        self.seed = self.seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        min + (self.seed >> 10) % (max - min)
    }
}

fn euros(cents: u32) -> f64 {
    f64::from(cents) / 100.0
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    #[test]
    fn about_sixty_claims_wait_for_finance_at_any_time_of_the_week() {
        for hour in (0..7 * 24).step_by(7) {
            let events = month(20_000 * DAY + hour * HOUR);
            let last: BTreeMap<_, _> = events.iter().map(|event| (event.case, event)).collect();
            let is_waiting =
                |what: &Move| matches!(what, Move::Submit { work, .. } if work["next"] == "finance_approval");
            let waiting = last.values().filter(|event| is_waiting(&event.what)).count();
            assert!((53..=67).contains(&waiting), "hour {hour}: {waiting}");
            let eventful = &last[&EVENTFUL_CLAIM].what;
            assert!(
                matches!(eventful, Move::Submit { work, .. } if work.get("next").is_none()),
                "hour {hour}: not paid"
            );
        }
    }

    #[test]
    fn each_transfer_has_its_own_reference_and_some_need_no_approval_of_finance() {
        let events = month(20_000 * DAY);
        let mut references = BTreeSet::new();
        for event in &events {
            let Move::Propose(transfer) = &event.what else { continue };
            assert!(transfer["amount"].as_f64() > Some(0.0) && transfer["payee"].is_string(), "{transfer}");
            assert!(references.insert(transfer["reference"].to_string()), "{transfer}");
        }
        let skips_finance = |what: &Move| matches!(what, Move::Submit { work, .. } if work["next"] == "pay");
        assert!(events.iter().filter(|event| skips_finance(&event.what)).count() >= 10);
    }
}
