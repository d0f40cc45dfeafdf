//! What the story remembers of the tool calls of one step. The shard decides about "possibly done twice" by the same rules.

use std::collections::BTreeMap;

use quorate_proto::call_state::{CallNews, CallState};
use quorate_proto::views::CallEvent;

/// The tool calls of one step, by number.
#[derive(Default)]
pub(super) struct StepCalls(BTreeMap<u64, StoryCall>);

struct StoryCall {
    action: Option<u64>,
    tool: String,
    key: String,
    has_success_rule: bool,
    is_repeatable: bool,
    state: CallState,
}

impl StepCalls {
    pub(super) fn begin(&mut self, begun: &CallEvent, state: CallState) {
        let rule = begun.rule().bound;
        if rule.writes == Some(false) {
            return;
        }
        let call = StoryCall {
            action: begun.action,
            tool: begun.tool.clone(),
            key: begun.key.clone(),
            has_success_rule: rule.success.is_present(),
            is_repeatable: rule.repeatable.is_present(),
            state,
        };
        self.0.insert(begun.number(), call);
    }

    /// Whether the step has no call that may write.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has_success_rule(&self, number: u64) -> bool {
        self.0.get(&number).is_some_and(|call| call.has_success_rule)
    }

    /// Returns whether a person had written off this call in error, and it was made again.
    pub(super) fn learn(&mut self, number: u64, news: CallNews) -> bool {
        let Some(call) = self.0.get_mut(&number) else { return false };
        let was_denied = call.state == CallState::Denied;
        call.state = call.state.after(news);
        let call = &self.0[&number];
        was_denied
            && call.state.is_done()
            && !call.is_repeatable
            && self.counted_after(number).any(|other| other.key == call.key)
    }

    pub(super) fn action(&self, number: u64) -> Option<u64> {
        self.0.get(&number)?.action
    }

    /// The actions with a call that may have had an effect.
    pub(super) fn called_actions(&self) -> impl Iterator<Item = u64> {
        self.0.values().filter(|call| call.state.counts()).filter_map(|call| call.action)
    }

    pub(super) fn is_done(&self, number: u64) -> bool {
        self.0.get(&number).is_some_and(|call| call.state.is_done())
    }

    /// Whether the calls show that lost claims had no second effect. The last claim has made the calls `seen`, or has got their results.
    pub(super) fn rule_out_a_second_effect(&self, seen: &[u64]) -> bool {
        let is_harmless = |(number, call): (&u64, &StoryCall)| {
            let is_same_effect = |other: &StoryCall| call.is_repeatable && other.key == call.key;
            // Another action is another effect, and was meant to be.
            let mut later =
                self.counted_after(*number).filter(|other| other.tool == call.tool && other.action == call.action);
            let is_unknown = call.state == CallState::Unknown && !call.is_repeatable;
            !call.state.counts() || seen.contains(number) || (!is_unknown && later.all(is_same_effect))
        };
        !self.0.is_empty() && self.0.iter().all(is_harmless)
    }

    fn counted_after(&self, number: u64) -> impl Iterator<Item = &StoryCall> {
        self.0.range(number..).skip(1).map(|(_, call)| call).filter(|call| call.state.counts())
    }
}
