//! Each payment has valid consents from the right people, for the values that the bank gets.
//!
//! For example, a director approves three payments, and then the manager leaves out one. If the bank gets the other two before a
//! director has approved a page with exactly those, the seed fails.

use quorate_model::admin::CallAnswer;

use crate::clients::payments::OWNERS;
use crate::rare::{self, RareState};
use crate::report;
use crate::swarm::bank::{Bank, Consent, Entry};
use crate::swarm::features::Feature;
use crate::swarm::order::{Order, PIN};
use crate::swarm::page::{Action, Page, list};
use crate::swarm::people::{self, Button, REQUESTER};
use crate::swarm::policy::{FUNDING, LOWER_TIER};
use crate::swarm::way::{Method, TOOLS};

/// The bank takes its times after the answers, which an outage can delay.
pub const CLOCK_SLACK_MS: i64 = 30_000;

/// Before the bank books a call. Returns the people whose approval or renewal it needs.
pub fn check_call(bank: &Bank, call: &Entry) -> Vec<&'static str> {
    let run = &bank.cases[call.case].run;
    require!(run.orders.contains(&call.order), "{} pays {:?}, but its list is {:?}", call.run, call.order, run.orders);
    let mut summed = vec![&call.order];
    // Each rule has its own sum.
    for earlier in bank.entries_of(call.case).filter(|it| it.is_call() && it.counts() && it.way == call.way) {
        summed.extend((!summed.contains(&&earlier.order)).then_some(&earlier.order));
    }
    let needed = bank.policy.needed_tiers(&summed);
    if needed.len() > 1 {
        rare::reach(RareState::TwoTiers);
    }
    let mut people = Vec::new();
    for approval in needed {
        let given = || run.consents.iter().filter(|it| it.approval == approval && it.orders.contains(&call.order));
        let Some(first) = given().find(|consent| !consent.is_renewal) else {
            violated!("{} pays {:?} without the approval {approval}: {:?}", call.run, call.order, run.consents);
        };
        let last = given().next_back().unwrap_or(first);
        let mut validities = [last.valid_ms, bank.policy.valid_ms].into_iter().flatten();
        let has_expired = validities.any(|valid_ms| last.at.0 + valid_ms + CLOCK_SLACK_MS < call.at.0);
        require!(!has_expired, "{} pays {:?} at {}, after {last:?} has expired", call.run, call.order, call.at);
        people.extend([first.by, last.by]);
    }
    people
}

/// The bank gets the values that the run's page shows for the action.
pub fn check_arguments(run: &str, shown: &Order, sent: &Order) {
    require!(shown.resolved() == *sent, "{run} shows {shown:?}, and sends {sent:?}");
}

/// For an approval or a renewal that the server has accepted.
pub fn check_person(bank: &Bank, case: usize, consent: &Consent) {
    let Consent { approval, by, is_renewal, .. } = *consent;
    let run = &bank.cases[case].run;
    let what = format!("{by} {} {approval} of {:?}", if is_renewal { "renews" } else { "gives" }, run.id);
    require!(!bank.policy.excludes(by, approval), "{what}, although four eyes exclude her");
    // Nobody reassigns an item to her, so she can have the manager's item only as his deputy.
    let is_deputy = by == REQUESTER && approval == LOWER_TIER && bank.has(Feature::Deputies);
    require!(!is_deputy, "{what} as a deputy, although she has requested it");
    let has_typed = bank.has(Feature::Protected) && run.correctors.values().any(|corrector| *corrector == by);
    require!(!has_typed, "{what}, although she has typed one of its values");
    let mut other_tier = run.consents.iter().filter(|other| other.approval != approval);
    let mut holders = Vec::from_iter(other_tier.clone().find(|other| !other.is_renewal));
    holders.extend(other_tier.rfind(|other| other.is_renewal));
    let needs_both = holders.iter().any(|other| !other.is_renewal);
    require!(!needs_both || holders.iter().all(|other| other.by != by), "{what}, and has consented to the other tier");
}

/// For each accepted answer. One that changes the calls needs what their approvals need.
pub fn check_answer(bank: &Bank, page: &Page, button: &Button) {
    let changes_calls = match button {
        // A payment by card has no approval.
        Button::Reconcile { answer, call, .. } => *answer != CallAnswer::Happened && call.method != Method::Card,
        _ if page.method() == Some(Method::Card) => false,
        Button::Skip | Button::ExecutedByHand | Button::Complete | Button::Confirm => true,
        Button::Return => page.offer["showsCalls"] == true,
        Button::Approve(_) | Button::LeaveOut(_) | Button::Correct { .. } | Button::Reject | Button::Fail => false,
    };
    require!(
        !changes_calls || page.asks("escalation") || bank.policy.lets_change_calls(page.reader),
        "{} is excluded, but answers {} of {} with {button:?}",
        page.reader,
        page.offer["question"],
        page.id()
    );
}

/// Whoever completes a step with open actions answers a question about those.
pub fn check_completion(page: &Page, unfinished: &[Action]) {
    let is_plain = page.asks("escalation");
    require!(!is_plain || unfinished.is_empty(), "{} is completed as if it had no open action", page.id());
}

pub fn check_refusal(page: &Page, button: &Button, is_accepted: bool) {
    require!(
        !is_accepted,
        "the page of {} refuses {button:?} to {}, but the server accepts it",
        page.id(),
        page.reader
    );
    report::count("event", "ExcludedAnswer");
}

/// The page of a tier shows the proposal with all amendments. No page shows a secret, unless the tool's definition is in doubt.
pub fn check_page(bank: &mut Bank, case: usize, page: &Page) {
    check_words(page);
    let is_of_group = page.item["assignedTo"]["group"].is_string();
    let may_reassign = !is_of_group || people::groups(page.reader).contains(&OWNERS);
    require!(may_reassign || !page.offers("reassigned"), "{} can widen who decides {}", page.reader, page.id());
    if !page.asks("changed_tool") {
        for shown in [&page.content, page.item] {
            require!(!shown.to_string().contains(PIN), "{} reads a secret in {shown}", page.reader);
        }
        report::count("event", "MaskedSecret");
    }
    let is_warned = list(&page.content["unseenTools"]).iter().any(|tool| tool == TOOLS[0]);
    require!(is_warned || page.step() != FUNDING, "{} hides that small payments can follow it unseen", page.id());
    if bank.policy.tiers.iter().all(|tier| tier.approval != page.step()) {
        return;
    }
    let (shown, proposed) = (page.orders(), &bank.cases[case].run.orders);
    // The agent's proposal stands for its corrected form, once that has a call.
    let fits = |(shown, proposed): (&Order, &Order)| {
        let case = &bank.cases[case];
        shown == proposed || (case.can_become(proposed.invoice, shown.invoice) && case.run.corrections > 0)
    };
    let is_proposal = shown.len() == proposed.len() && shown.iter().zip(proposed).all(fits);
    require!(is_proposal, "{} shows {shown:?}, but the list is {proposed:?}", page.id());
    for action in page.actions() {
        let is_shown = |needed: &serde_json::Value| page.actions().iter().any(|other| *needed == other.number);
        let is_finished = action.fields["state"] != "open";
        require!(
            is_finished || list(&action.fields["needs"]).iter().all(is_shown),
            "action {} of {} refers to an action that the page lacks",
            action.number,
            page.id()
        );
    }
    bank.cases[case].run.orders = shown;
}

/// A client that shows only the work item's text hides no call, no choice and no character.
fn check_words(page: &Page) {
    require!(!page.item.to_string().contains('\u{202e}'), "{} has a character that reorders text", page.item);
    // The page alone shows what may be a secret.
    let must_show_calls = page.offer["showsCalls"] == true && !page.asks("changed_tool");
    for action in page.actions().iter().filter(|_| must_show_calls) {
        let text = page.item["text"].as_str().unwrap_or_default();
        require!(text.contains(&format!("Action {}: ", action.number)), "the text of {} lacks a call", page.item);
    }
    let is_about_call = page.asks("unknown_call") || page.asks("failed_call");
    let must_name_skip = page.offers("skipped") && !is_about_call;
    require!(!must_name_skip || page.note().contains("(skipped)"), "the note of {} lacks a choice", page.item);
}

/// The first proposal of a run needs no more approvals than its sum does. `approvals` are those of the refused route.
pub fn check_refused_route(bank: &Bank, case: usize, orders: &[Order], approvals: &[&str]) {
    let run = &bank.cases[case].run;
    let needed = bank.policy.needed_tiers(&orders.iter().filter(|order| order.is_action()).collect::<Vec<_>>());
    let is_enough = needed.iter().all(|approval| approvals.contains(approval));
    require!(!is_enough || run.proposals > 0, "{:?} needs more than {approvals:?} for {orders:?}", run.id);
}

/// For an action that the cluster has just let an agent send to another destination than that of its proposal.
pub fn check_destination(bank: &Bank, case: usize, destination: &str) {
    let (run, line) = (&bank.cases[case].run, format!("It would go to: {destination}\n"));
    let is_accepted = run.accepted_changes.iter().any(|note| note.contains(&line));
    require!(is_accepted, "{:?} sends a call to {destination}, and nobody has accepted that", run.id);
}
