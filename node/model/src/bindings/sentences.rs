//! The rules of a process in sentences, for owners who do not read its bindings. Each function is one part of their page.

use quorate_proto::bindings::{Bindings, RunRules};
use quorate_proto::titles::Titles;

pub use super::actions::sentences::{lists as action_lists, sentences as actions};
pub use super::condition::relation_text;
pub use super::four_eyes::self_approval;
pub use super::gates::{approval_sentences as of_approval, sentence as gate};
pub use super::schedules::sentence as schedule;
use super::{access, blind, events, four_eyes, inbound, inputs, outbound, protection, receipts, step_lists, tools};
use crate::view::shown::AnyFormat;

/// One sentence for each rule that the forms of owners can change. The format has the titles.
pub fn all(bindings: &Bindings, format: AnyFormat<'_>) -> Vec<String> {
    let rules = &bindings.rules;
    let schedules = bindings.schedules.iter().map(|(name, times)| schedule(name, times, format));
    let people = [rights(rules, format.titles()), approvals(rules, format.titles())].concat();
    [people, actions(&rules.controls.tools, format), gates(rules, format), schedules.collect()].concat()
}

fn gates(rules: &RunRules, format: AnyFormat<'_>) -> Vec<String> {
    rules.controls.gates.iter().flat_map(|(step, needs)| needs.iter().map(|need| gate(step, need, format))).collect()
}

pub fn rights(rules: &RunRules, titles: &Titles) -> Vec<String> {
    let withdrawing = step_lists::withdraw_sentence(&rules.controls.withdraw_at, titles);
    access::sentences(&rules.access, titles).into_iter().chain(withdrawing).collect()
}

pub fn approvals(rules: &RunRules, titles: &Titles) -> Vec<String> {
    let exclusions = four_eyes::sentences(&rules.clone().with_tier_exclusions(), titles);
    [exclusions, step_lists::one_by_one_sentences(&rules.controls.one_by_one, titles)].concat()
}

/// The rules that have no form.
pub fn others(Bindings { rules, schedules: _, inbound }: &Bindings, format: AnyFormat<'_>) -> Vec<String> {
    let mut lines = protection::sentences(rules);
    lines.extend(tools::sentences(&rules.controls.tools.steps, format));
    lines.extend(receipts::sentences(rules, format));
    lines.extend(events::sentences(&rules.controls.senders));
    lines.extend(inbound.iter().map(|(name, webhook)| inbound::sentence(name, webhook, format)));
    lines.extend(rules.outbound.iter().map(outbound::sentence));
    lines.extend(inputs::sentences(rules, format.titles()));
    lines.extend(blind::sentences(&rules.controls.blind, format.titles()));
    lines
}
