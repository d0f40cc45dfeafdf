//! The people. Each one reads her page, and presses any button that it offers. None of them asks the bank.

use futures_util::future::join;
use quorate_model::admin::{
    ApproveSomeRequest, CallAnswer, ConfirmRuns, CorrectRequest, ExecutedByHandRequest, ReconcileCallRequest,
    SkipActionRequest,
};
use quorate_proto::shard::WriteAction;
use quorate_proto::{Assigned, Reassign};
use quorate_service::operations::{Human, Owner};
use serde_json::{Value, json};

use super::faults::silence_other_shard;
use super::features::Feature;
use super::order::{ACCOUNTS, Order, any_amount};
use super::page::{Page, order_in};
use super::policy::{ASSESS, FUNDING, PAY, RECHECK, REVIEW};
use super::requests::{self, operate};
use super::way::CallNumber;
use super::{Mood, Swarm};
use crate::clients::call::Call;
use crate::clients::payments::claim::work;
use crate::clients::payments::{OWNERS, TREASURY};
use crate::dice::dice;
use crate::invariants::{books, budgets, consents, lost_calls, progress};
use crate::report;
use crate::world::sleep_ms;

/// Requests all runs.
pub const REQUESTER: &str = "clerk";
/// With [`Feature::Deputies`], the runs name him as the approver of the lower tier.
pub const MANAGER: &str = "manager";
/// Reassigns work items, and answers none.
const DISPATCHER: &str = "dispatcher";
pub const DIRECTORS: &str = "directors";
pub const CONTROLLERS: &str = "controllers";
/// The last five can finish any run together, whoever has corrected or approved it.
pub const PEOPLE: [&str; 9] = [
    REQUESTER,
    MANAGER,
    "controller-1",
    "controller-2",
    "director-1",
    "director-2",
    "director-3",
    "director-4",
    "director-5",
];
const NOTE: &str = "checked";
/// A deputy gets a work item within this time.
const DEPUTY_DELAY_MS: u64 = 1500;
/// In one run.
const CORRECTIONS_MAX: usize = 2;

/// Empty for the people of other stories.
pub fn groups(id: &str) -> &'static [&'static str] {
    match id {
        MANAGER => &[TREASURY],
        REQUESTER | DISPATCHER => &[TREASURY, OWNERS],
        "controller-1" | "controller-2" => &[TREASURY, OWNERS, CONTROLLERS],
        _ if id.starts_with("director-") => &[TREASURY, OWNERS, DIRECTORS],
        _ => &[],
    }
}

#[derive(Clone, Debug)]
pub enum Button {
    /// With the findings of the limits that her client has shown.
    Approve(Vec<Value>),
    LeaveOut(u32),
    Correct {
        action: u32,
        pointer: &'static str,
        corrected: Order,
    },
    Reject,
    Return,
    Skip,
    ExecutedByHand,
    Complete,
    Fail,
    Confirm,
    Reconcile {
        call: CallNumber,
        order: Order,
        answer: CallAnswer,
    },
}

impl Button {
    /// Its name in an offer. Empty for the answers about a call or a whole run.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Approve(_) => "approved",
            Self::LeaveOut(_) => "left_out",
            Self::Correct { .. } => "corrected",
            Self::Reject => "rejected",
            Self::Return => "returned",
            Self::Skip => "skipped",
            Self::ExecutedByHand => "made_by_hand",
            Self::Complete => "completed",
            Self::Fail => "failed",
            Self::Confirm | Self::Reconcile { .. } => "",
        }
    }
}

impl Swarm {
    /// One person answers the work item. If nobody can, it goes to other people.
    pub async fn answer(&mut self, case: usize, item: &'static Value) {
        if self.is_manager_away && item["assignedTo"]["person"].is_string() {
            sleep_ms(DEPUTY_DELAY_MS).await;
        }
        let mut people = PEOPLE.to_vec();
        // The requester is the most eager, since the rules exclude her most often.
        people.sort_by_cached_key(|person| if *person == REQUESTER && dice().percent(40) { 0 } else { dice().roll() });
        for person in people {
            let Some(page) = Page::read(person, item).await else { continue };
            consents::check_page(&mut self.bank, case, &page);
            lost_calls::check_page(&mut self.bank, case, &page).await;
            if page.is_about_restore() {
                books::check_names_restore(person, page.id().run).await;
            }
            budgets::check_findings(&self.bank, case, &page);
            self.try_refused_button(case, &page).await;
            let Some(button) = dice().any(&self.buttons(case, &page).await) else { continue };
            let has_proposal = page.method().is_some() && !self.bank.cases[case].run.orders.is_empty();
            let unfinished = if matches!(button, Button::Complete) && has_proposal {
                page.unfinished_actions().await
            } else {
                Vec::new()
            };
            let has_outage = matches!(button, Button::ExecutedByHand | Button::Complete) && self.happens(60);
            let run = page.id().run.to_string();
            let (is_accepted, ()) = join(self.press(case, &page, &button), silence_other_shard(&run, has_outage)).await;
            report::note(format_args!(
                "{person} presses {button:?} at {} {} of {}: {is_accepted}",
                page.step_id(),
                page.offer["question"],
                page.id()
            ));
            if is_accepted {
                self.book(case, &page, &button, &unfinished);
                if has_outage {
                    budgets::check_usage(&self.bank).await;
                }
                return;
            }
        }
        reassign(item).await;
    }

    /// The server refuses what the page says that it refuses.
    async fn try_refused_button(&mut self, case: usize, page: &Page) {
        let all = [Button::Approve(Vec::new()), Button::Return, Button::Skip, Button::ExecutedByHand, Button::Complete];
        let refused: Vec<_> = all.into_iter().filter(|button| page.refuses(button.name())).collect();
        // A deputy can get the item at any moment.
        let is_stable = page.item["assignedTo"]["person"].is_null();
        if let Some(button) = dice().any(&refused).filter(|_| is_stable) {
            consents::check_refusal(page, &button, self.press(case, page, &button).await);
        }
    }

    /// The offered buttons that the seed's features and the mood allow. A likelier one is in the list more often.
    async fn buttons(&self, case: usize, page: &Page) -> Vec<Button> {
        let is_careless = self.mood == Mood::Careless;
        let may = |feature| is_careless && self.bank.has(feature);
        let mut buttons = Vec::new();
        let mut add = |count: usize, is_enabled: bool, button: Button| {
            if is_enabled && (button.name().is_empty() || page.offers(button.name())) {
                buttons.extend(std::iter::repeat_n(button, count));
            }
        };
        let run = &self.bank.cases[case].run;
        let findings = page.findings().iter().filter(|finding| finding["seen"].is_string());
        // Some clients do not show findings.
        add(10, true, Button::Approve(findings.cloned().collect()));
        add(2, true, Button::Approve(Vec::new()));
        let is_review = [REVIEW, RECHECK].contains(&page.step());
        let may_reject =
            (may(Feature::Rework) && page.step() != FUNDING) || (self.mood == Mood::Demanding && is_review);
        add(if is_review { 40 } else { 1 }, may_reject, Button::Reject);
        if let Some(action) = dice().any(&Vec::from_iter(&page.actions())) {
            // Few pages follow an approval that an amendment can void.
            let weight = if page.goes_back() { 3 } else { 1 };
            add(3 * weight, may(Feature::Skips), Button::LeaveOut(action.number));
            let (pointer, corrected) = self.any_correction(case, &action.order);
            // Few corrections would be made and paid in the time that a restore loses.
            let is_eager = self.bank.has(Feature::Corrections) && self.restore_point.is_some() && run.corrections == 0;
            let may_correct = is_eager || (may(Feature::Corrections) && run.corrections < CORRECTIONS_MAX);
            add(
                if is_eager { 40 } else { 6 * weight },
                may_correct,
                Button::Correct { action: action.number, pointer, corrected },
            );
        }
        // A return cannot bring a missing result, or reconcile a call.
        let is_about_call = page.is_about_call();
        let lacks_proposal = page.step() == PAY && run.orders.is_empty();
        add(
            if is_about_call || lacks_proposal || page.step() == ASSESS { 1 } else { 8 },
            is_careless || !(is_about_call || lacks_proposal || page.asks("missing_result")),
            Button::Return,
        );
        add(3, may(Feature::Skips) || page.asks("missing_result"), Button::Skip);
        add(3, may(Feature::ByHand), Button::ExecutedByHand);
        // The previous feature level forgets a payment by hand without a proposal.
        let may_complete = may(Feature::ByHand) && !(page.step() == ASSESS && self.bank.cases[case].has_old_start);
        // Only a completion leaves a call that did not happen without a retry.
        let has_denied_call = self.bank.entries_of(case).last().is_some_and(|entry| entry.is_denied);
        add(
            if may(Feature::Maximum) && has_denied_call { 16 } else { 3 },
            may_complete || lacks_proposal,
            Button::Complete,
        );
        add(1, may(Feature::Cancellation) && dice().percent(30), Button::Fail);
        add(1, may(Feature::Maximum) && page.step() == ASSESS, Button::Fail);
        add(8, page.asks("restored_run"), Button::Confirm);
        let is_direct = page.is_at_direct_call();
        for call in page.calls().await {
            let number = CallNumber::new(&call.step, call.call);
            // The arguments of a call do not say which instalment it is.
            let order = self.bank.order_of(case, number).cloned().unwrap_or_else(|| order_in(&call));
            // A failed call of an earlier round is not listed as unreconciled, but the question names it.
            let is_named = call.step == page.step_id()
                && (is_direct || page.note().contains(&format!("after call {} ", call.call)));
            let is_open = call.unreconciled || (is_named && call.outcome == "failed" && !call.freed);
            for answer in call.answers.iter().filter(|it| is_open && !call.refused.contains_key(it)) {
                let is_enabled = *answer != CallAnswer::Skip || may(Feature::Skips);
                let count = if *answer == CallAnswer::NotHappened { 9 } else { 3 };
                add(count, is_enabled, Button::Reconcile { call: number, order: order.clone(), answer: *answer });
            }
        }
        if buttons.is_empty() && progress::has_nothing_left(&self.bank, case, page) && page.offers("failed") {
            buttons.push(Button::Fail);
        }
        buttons
    }

    /// Returns whether the server accepts it.
    async fn press(&self, case: usize, page: &Page, button: &Button) -> bool {
        let mut arguments = match button {
            Button::Complete if page.step() == ASSESS => {
                work(1, Some(&page.route().step(self.bank.policy.first_payment())))
            }
            Button::Complete => work(1, self.route_after(case, page.step_id()).as_deref()),
            Button::Approve(_) | Button::Reject | Button::Return | Button::Fail => json!({ "note": NOTE }),
            Button::LeaveOut(_)
            | Button::Correct { .. }
            | Button::Skip
            | Button::ExecutedByHand
            | Button::Confirm
            | Button::Reconcile { .. } => return self.press_on_page(page, button.clone()).await,
        };
        arguments["decision"] = json!(button.name());
        for field in ["runId", "workItemId", "snapshot"] {
            arguments[field] = page.item["decide"]["arguments"][field].clone();
        }
        let findings = if let Button::Approve(findings) = button { &findings[..] } else { &[] };
        let seen: Vec<_> = findings.iter().filter_map(|finding| finding["seen"].as_str()).collect();
        requests::call(Call::write(page.reader, "decide", arguments).having_seen(seen.join(","))).await.is_ok()
    }

    /// For the buttons that the tool `decide` lacks.
    async fn press_on_page(&self, page: &Page, button: Button) -> bool {
        let (item, run) = (page.id().to_string(), page.id().run.to_string());
        let snapshot = page.item["snapshot"].as_str().expect("a snapshot").to_owned();
        let reference = format!("id: {}", self.reference_for(&button));
        let pressed = operate(page.reader, move |node, caller, id| async move {
            let (operations, human, note) = (&node.operations, Human::new(&caller)?, NOTE.to_owned());
            match button {
                Button::LeaveOut(action) => {
                    let request = ApproveSomeRequest { snapshot, leave_out: vec![action], note: None };
                    operations.approve_some(&human, id, &item, request).await?;
                }
                Button::Correct { action, pointer, corrected } => {
                    let value = corrected.arguments(None).pointer(pointer).expect("an argument").to_string();
                    let (pointer, value) = (pointer.to_owned(), value.trim_matches('"').to_owned());
                    operations
                        .correct(&human, id, &item, CorrectRequest { snapshot, action, pointer, value, note: None })
                        .await?;
                }
                Button::Skip => {
                    operations.skip_action(&human, id, &item, SkipActionRequest { snapshot, note }).await?;
                }
                Button::ExecutedByHand => {
                    operations
                        .record_executed_by_hand(&human, id, &item, ExecutedByHandRequest { snapshot, reference })
                        .await?;
                }
                Button::Confirm => {
                    let owner: Owner = operations.allow(&caller).await?;
                    let request = ConfirmRuns { runs: vec![run], note, dry_run: false };
                    return Ok(operations
                        .confirm_runs(&owner, id, request)
                        .await?
                        .runs
                        .iter()
                        .all(|run| run.error.is_none()));
                }
                Button::Reconcile { call, answer, .. } => {
                    let owner: Owner = operations.allow(&caller).await?;
                    let step = call.step();
                    let request =
                        ReconcileCallRequest { step, call: call.number, answer, note: reference, dry_run: false };
                    operations.reconcile_call(&owner, id, &run, request).await?;
                }
                Button::Approve(_) | Button::Reject | Button::Return | Button::Complete | Button::Fail => {
                    unreachable!("the tool `decide` has it")
                }
            }
            Ok(true)
        });
        pressed.await == Some(true)
    }

    /// The id of the transfer that she enters.
    fn reference_for(&self, button: &Button) -> String {
        let Button::Reconcile { order, .. } = button else { return super::transfer_id(self.bank.entries.len()) };
        let paid =
            self.bank.entries.iter().rposition(|entry| entry.order == *order && entry.is_paid && entry.is_call());
        paid.map_or_else(|| "none".to_owned(), super::transfer_id)
    }

    fn any_correction(&self, case: usize, order: &Order) -> (&'static str, Order) {
        let keeps_invoice = self.bank.cases[case].has_old_start || order.is_instalment();
        match dice().between(1, if keeps_invoice { 2 } else { 3 }) {
            1 => ("/amount", Order { amount: any_amount(), ..order.clone() }),
            2 => ("/iban", Order { account: dice().of(&ACCOUNTS), ..order.clone() }),
            _ => ("/invoice", order.with_invoice(self.last_invoice + 1)),
        }
    }
}

/// Gives the item to a group that has enough people, and lacks the requester.
async fn reassign(item: &'static Value) {
    let Some(item) = item["id"].as_str().and_then(|id| id.parse::<quorate_proto::WorkItemId>().ok()) else { return };
    let to = Assigned::Group(dice().of(&[DIRECTORS, DIRECTORS, CONTROLLERS]).to_owned());
    report::note(format_args!("nobody answers {item}, so it goes to {to:?}"));
    let action = WriteAction::Reassign(Box::new(Reassign { item, to, reason: NOTE.to_owned(), announced: 1 }));
    operate(DISPATCHER, move |node, caller, id| async move {
        Ok(node.api.repair_run(&caller, id, item.run, action).await?)
    })
    .await;
}
