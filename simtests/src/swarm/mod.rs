//! Mixes all features of payments at random, and lets a [bank](bank) judge the result (swarm testing, Groce and others, 2012).
//!
//! A seed turns each [feature](features) on or off. Then careless people and agents make one random move after another. For example,
//! the bank is down, a person pays by hand, a review sends the run back, and the agent proposes the payment in other words. No script
//! has that sequence. A week later, an auditor checks the books. Then the owner makes room, and willing people must bring each run to
//! its end.

mod agent;
pub mod bank;
mod booking;
pub mod calendar;
mod cards;
mod claim;
mod faults;
pub mod features;
pub mod limit;
pub mod maximum;
mod operators;
pub mod order;
pub mod page;
pub mod people;
pub mod policy;
mod proposals;
pub mod requests;
pub mod way;

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use quorate_proto::FeatureLevels;
use serde_json::{Value, json};
use tokio::task::spawn_local;

use crate::clients::OPERATOR;
use crate::clients::call::Call;
use crate::dice::dice;
use crate::invariants::{self, audit, books, budgets, digests, indexes, liveness, progress};
use crate::ports::store::URL;
use crate::report;
use crate::succession::cluster::Cluster;
use crate::world::world;

use bank::{Bank, Case};
use calendar::{HOUR_MS, MINUTE_MS, WEEKENDS};
use features::Feature;
use maximum::Maximum;
use operators::{RestorePoint, jump_to};
use order::{CURRENCIES, EUR, Link, Order};
use page::list;
use people::{MANAGER, REQUESTER};
use policy::{PROCESS, Policy, SIDE_WORK};
use way::Method;

const CARELESS_MOVES: u64 = 280;
/// Few runs are open at once, so that each gets far.
const OPEN_CASES_MAX: usize = 4;
/// They start just before or after the backup.
const CASES_AT_BACKUP: usize = 3;
/// For the last runs, in all.
const WILLING_ROUNDS_MAX: usize = 80;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mood {
    /// People press any button, and all kinds of trouble happen.
    Careless,
    /// People press only the buttons that let an agent pay, and nothing fails.
    Willing,
    /// The same, but a review follows each payment, and mostly sends the run back.
    Demanding,
}

struct Swarm {
    bank: Bank,
    mood: Mood,
    cluster: &'static Cluster,
    last_invoice: usize,
    /// The cases for which an agent has ever proposed. It outlasts a restore, like the agent's memory.
    proposed_cases: BTreeSet<usize>,
    late_answers: Vec<agent::LateAnswer>,
    is_manager_away: bool,
    restore_point: Option<RestorePoint>,
}

pub async fn scenario() {
    let weekend = dice().of(&WEEKENDS.each_ref());
    jump_to(weekend.midnights[0].plus_ms(-8 * HOUR_MS)).await;
    let policy = Policy::generate(world().setup.features, weekend);
    report::note(format_args!("{:?} {policy:?}", world().setup));
    spawn_local(world().links.ping());
    let mut swarm = Swarm {
        bank: Bank::new(policy),
        mood: Mood::Careless,
        cluster: Cluster::boot(URL),
        last_invoice: 0,
        proposed_cases: BTreeSet::new(),
        late_answers: Vec::new(),
        is_manager_away: false,
        restore_point: None,
    };
    liveness::wait_until_healthy().await;
    swarm.publish().await;
    world().has_had_fault.set(true);

    swarm.play_carelessly().await;
    swarm.upgrade().await;
    // The bank has booked each payment by then, and some calls are still unreconciled.
    jump_to(Timestamp(world().now().0 + 8 * 24 * HOUR_MS)).await;
    books::check_reconciliations(&swarm.bank).await;

    swarm.mood = Mood::Willing;
    swarm.make_room().await;
    swarm.finish_runs().await;
    jump_to(Timestamp(world().now().0 + 8 * 24 * HOUR_MS)).await;
    books::check(&swarm.bank).await;
    indexes::check(&digests::check().await);
    if !swarm.bank.has_been_restored {
        invariants::check_history();
    }
    audit::check_with_late_news(&swarm.bank.runs_with_late_news()).await;
    swarm.bank.features.values().for_each(features::count_meetings);
    report::finish(None);
}

impl Swarm {
    /// Whether a trouble with this chance happens now.
    fn happens(&self, percent: u64) -> bool {
        self.mood == Mood::Careless && dice().percent(percent)
    }

    async fn play_carelessly(&mut self) {
        let upgrade_at = dice().between(CARELESS_MOVES / 8, CARELESS_MOVES * 2 / 3);
        let backup_at = dice().between(CARELESS_MOVES / 3, CARELESS_MOVES * 5 / 6);
        let restore_at = backup_at + dice().between(8, 25);
        for number in 0..CARELESS_MOVES {
            if number == upgrade_at {
                self.upgrade().await;
            }
            if self.bank.has(Feature::Restore) && number == backup_at {
                self.hurry_past_backup().await;
            }
            if self.bank.has(Feature::Restore) && number == restore_at {
                self.restore().await;
                // A limit says that it may lack calls only while it has room.
                self.raise_limits().await;
                self.add_case();
                self.hurry(self.bank.cases.len() - 1, Mood::Willing, 10).await;
            }
            self.make_any_move().await;
        }
    }

    async fn make_any_move(&mut self) {
        let open = self.open_cases();
        let any_case = dice().any(&(0..self.bank.cases.len()).collect::<Vec<_>>());
        match (dice().between(1, 100), dice().any(&open).zip(any_case)) {
            (_, None) => self.add_case(),
            (1..=15, _) if open.len() < OPEN_CASES_MAX => self.add_case(),
            (16..=20, _) => self.let_time_pass().await,
            (21..=22, _) if self.may_change_validity() => self.change_validity().await,
            (23..=25, _) if self.bank.has(Feature::Deputies) => self.change_deputy().await,
            (26..=27, Some((case, _))) if self.bank.has(Feature::Cancellation) => self.cancel(case).await,
            (28..=33, Some((_, case))) if self.bank.has(Feature::Erasure) => self.erase(case).await,
            (34..=35, _) => self.report_late_answer().await,
            (36..=37, _) => self.correct_denial().await,
            (38, _) if self.bank.has_been_restored => self.confirm_limits().await,
            (38..=42, _) if self.may_change_limits() => {
                self.let_time_pass().await;
                self.change_limits().await;
                budgets::check_usage(&self.bank).await;
            }
            (43..=45, _) => budgets::check_usage(&self.bank).await,
            (46..=48, Some((case, _))) if self.bank.has(Feature::Rework) => self.hurry(case, Mood::Demanding, 16).await,
            (_, Some((case, _))) => {
                let earlier_denial = self.last_wrong_denial();
                self.advance(case).await;
                let has_denied_payment = self.last_wrong_denial() > earlier_denial;
                if has_denied_payment && self.bank.has(Feature::Cancellation) && dice().percent(85) {
                    self.cancel_and_correct_denial(case).await;
                }
            }
        }
    }

    /// The backup can have the proposal of each new run, or lack the whole run.
    async fn hurry_past_backup(&mut self) {
        self.raise_limits().await;
        let first = self.bank.cases.len();
        let cases = first..first + CASES_AT_BACKUP;
        for case in cases.clone() {
            self.add_case();
            self.hurry(case, Mood::Willing, dice().of(&[0, 0, 2, 3])).await;
        }
        self.take_backup().await;
        for case in cases {
            let mood = dice().of(&[Mood::Careless, Mood::Willing, Mood::Willing]);
            self.hurry(case, mood, dice().of(&[0, 2, 4, 8, 14, 14, 14])).await;
        }
    }

    /// Few runs would get to a payment in the time that a restore loses, in the hour after it, or after a rework.
    async fn hurry(&mut self, case: usize, mood: Mood, moves: usize) {
        self.mood = mood;
        for _ in 0..moves {
            if self.bank.cases[case].run.has_ended || !self.advance(case).await {
                break;
            }
        }
        self.mood = Mood::Careless;
    }

    fn open_cases(&self) -> Vec<usize> {
        self.bank.cases.iter().filter(|case| !case.run.has_ended).map(|case| case.number).collect()
    }

    /// Sometimes an invoice arrives a second time, in another spelling.
    fn add_case(&mut self) {
        let mut wanted: Vec<_> = (0..dice().of(&[1, 2, 2, 3])).map(|_| self.new_invoice()).collect();
        let earlier: Vec<_> = self.bank.cases.iter().flat_map(|case| &case.wanted).collect();
        if let Some(order) = dice().any(&earlier).filter(|_| dice().percent(30)) {
            wanted[0] = Order { method: Method::Transfer, ..order.reworded() };
        }
        // The previous feature level gives both instalments one idempotency key.
        let is_upgraded = requests::feature_level() == FeatureLevels::SERVED.newest;
        if self.bank.has(Feature::Instalments) && is_upgraded && dice().percent(35) {
            let mut instalments = wanted.pop().expect("an invoice").instalments();
            if !wanted.is_empty() && dice().percent(50) {
                instalments.reverse();
            }
            wanted.extend(instalments);
        }
        self.bank.cases.push(Case { number: self.bank.cases.len(), wanted, ..Case::default() });
    }

    fn new_invoice(&mut self) -> Order {
        self.last_invoice += 1;
        let known = dice().of(self.bank.policy.currencies);
        // A maximum on the sum refuses each amount that it cannot judge.
        let needs_known = matches!(self.bank.policy.maximum, Some(Maximum::Lots(_)));
        let currency = if !needs_known && self.happens(22) { dice().of(&CURRENCIES) } else { dice().of(&[EUR, known]) };
        Order { link: dice().of(&[Link::None, Link::IdReference]), ..Order::new(self.last_invoice, currency) }
    }

    /// Lets a person or an agent make the next move of a run. Returns false if nobody can.
    async fn advance(&mut self, case: usize) -> bool {
        let run = match self.bank.cases[case].run.id {
            Some(run) => run,
            None => self.start(case).await,
        };
        let view = read_run(run).await.filter(|view| view["run"]["ended"].is_null());
        let Some(view) = view else {
            budgets::wait_for_release(&self.bank, case).await;
            self.bank.cases[case].run.has_ended = true;
            return true;
        };
        self.bank.cases[case].run.moves += 1;
        let ready = list(&view["steps"]).iter().filter(|step| step["state"] == "ready");
        let ready = dice().any(&ready.filter_map(|step| step["id"].as_str()).collect::<Vec<_>>());
        let item = dice().any(&Vec::from_iter(list(&view["workItems"])));
        if let Some(step) = ready.filter(|step| way::name_of(step) == SIDE_WORK)
            && (item.is_none() || dice().percent(80))
        {
            return self.work_beside(case, run, step, item).await;
        }
        // One branch can pay while a question waits in another one.
        let can_pay = ready.and_then(Method::of_step).is_some();
        if let Some(item) = item.filter(|_| !can_pay || dice().percent(50)) {
            self.answer(case, item).await;
            return true;
        }
        match ready {
            Some(step) => self.work(case, run, step).await,
            None => false,
        }
    }

    /// The requester repeats a start that a restore has lost. Her program sends the same request id, and her browser a new one.
    async fn start(&mut self, case: usize) -> &'static str {
        let inputs = json!({ "manager": format!("{MANAGER}@example.com"), "case": case });
        if self.bank.cases[case].run.waits_for_owner {
            start_by_mistake(&inputs).await;
        }
        // If the backup lacks the run, only its request id leads to its intent records.
        let is_from_browser = self.bank.cases[case].run.waits_for_owner && dice().percent(70);
        let request = format!("case-{case}{}", if is_from_browser { "-again" } else { "" });
        let arguments = json!({ "process": PROCESS, "inputs": inputs, "requestId": request });
        let view = requests::call(Call::write(REQUESTER, "start_run", arguments)).await.expect("a start");
        let run = view["run"]["id"].as_str().expect("the id of a run");
        report::note(format_args!("case {case} has the run {run}"));
        self.bank.cases[case].run.id = Some(run);
        if requests::feature_level() < FeatureLevels::SERVED.newest {
            self.bank.mark_case(Feature::OldLevel, case);
            self.bank.cases[case].has_old_start = true;
        }
        run
    }

    async fn finish_runs(&mut self) {
        for _ in 0..WILLING_ROUNDS_MAX {
            let open = self.open_cases();
            if open.is_empty() {
                return;
            }
            let mut has_moved = false;
            for case in open {
                has_moved |= self.advance(case).await;
            }
            if !has_moved {
                // Leases and pauses end.
                jump_to(Timestamp(world().now().0 + 20 * MINUTE_MS)).await;
            }
        }
        if let Some(case) = self.open_cases().first().map(|case| &self.bank.cases[*case]) {
            progress::report_dead_end(case, open_note(case.run.id.expect("a run"), None).await);
        }
    }
}

/// Another person enters the inputs of a lost run, reads the warning, and cancels.
async fn start_by_mistake(inputs: &Value) {
    let started = requests::call(Call::write(OPERATOR, "start_run", json!({ "process": PROCESS, "inputs": inputs })));
    let run = started.await.expect("a start")["run"]["id"].as_str().expect("the id of a run");
    books::check_names_restore(OPERATOR, run.parse().expect("the id of a run")).await;
    let cancel = Call::write(OPERATOR, "cancel", json!({ "runId": run, "reason": "a mistake" }));
    requests::call(cancel).await.expect("an operator cancels her run");
}

/// The bank's id of the entry with this index.
pub fn transfer_id(entry: usize) -> String {
    format!("T-{}", 470_000 + entry)
}

/// `None` if the run is erased.
async fn read_run(run: &str) -> Option<&'static Value> {
    requests::call(Call::read(OPERATOR, "get_run", json!({ "runId": run }))).await.ok()
}

/// The note of the escalation of this step, or of any one. Empty if there is none.
async fn open_note(run: &str, step: Option<&str>) -> &'static str {
    let items = read_run(run).await.map_or_default(|view| list(&view["workItems"]));
    let item = items.iter().find(|item| step.is_none_or(|step| item["stepId"] == step));
    item.and_then(|item| item["escalation"]["note"].as_str()).unwrap_or_default()
}
