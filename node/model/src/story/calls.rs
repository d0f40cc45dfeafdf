//! What the story remembers of the tool calls of one step. The shard decides about "possibly done twice" by the same rules.

use std::collections::BTreeMap;

use quorate_proto::call_state::{CallNews, CallState};

use crate::view::ToolCall;

/// By their numbers.
#[derive(Default)]
pub(super) struct StepCalls(BTreeMap<u32, Call>);

struct Call {
    action: Option<u32>,
    tool: String,
    key: String,
    has_success_rule: bool,
    is_repeatable: bool,
    state: CallState,
}

impl StepCalls {
    pub(super) fn begin(
        &mut self,
        ToolCall { call: number, action, tool, key, rule, .. }: &ToolCall,
        state: CallState,
    ) {
        if rule.get("writes") == Some(&false.into()) {
            return;
        }
        let call = Call {
            action: *action,
            tool: tool.clone(),
            key: key.clone(),
            has_success_rule: rule.get("success").is_some(),
            is_repeatable: rule.get("repeatable").is_some(),
            state,
        };
        self.0.insert(*number, call);
    }

    /// Whether the step has no call that may write.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has_success_rule(&self, number: u32) -> bool {
        self.0.get(&number).is_some_and(|call| call.has_success_rule)
    }

    /// Returns whether a person had written off this call in error, and it was made again.
    pub(super) fn learn(&mut self, number: u32, news: CallNews) -> bool {
        let Some(call) = self.0.get_mut(&number) else { return false };
        let was_denied = call.state == CallState::Denied;
        call.state = call.state.after(news);
        let call = &self.0[&number];
        was_denied
            && call.state.is_done()
            && !call.is_repeatable
            && self.counted_after(number).any(|other| other.key == call.key)
    }

    pub(super) fn action(&self, number: u32) -> Option<u32> {
        self.0.get(&number)?.action
    }

    /// The actions with a call that may have had an effect.
    pub(super) fn called_actions(&self) -> impl Iterator<Item = u32> {
        self.0.values().filter(|call| call.state.counts()).filter_map(|call| call.action)
    }

    pub(super) fn is_done(&self, number: u32) -> bool {
        self.0.get(&number).is_some_and(|call| call.state.is_done())
    }

    /// Whether the calls show that lost claims had no second effect. The last claim has made the calls `seen`, or has got their results.
    pub(super) fn rule_out_a_second_effect(&self, seen: &[u32]) -> bool {
        let is_harmless = |(number, call): (&u32, &Call)| {
            let is_same_effect = |other: &Call| call.is_repeatable && other.key == call.key;
            // Another action is another effect, and was meant to be.
            let mut later =
                self.counted_after(*number).filter(|other| other.tool == call.tool && other.action == call.action);
            let is_unknown = call.state == CallState::Unknown && !call.is_repeatable;
            !call.state.counts() || seen.contains(number) || (!is_unknown && later.all(is_same_effect))
        };
        !self.0.is_empty() && self.0.iter().all(is_harmless)
    }

    fn counted_after(&self, number: u32) -> impl Iterator<Item = &Call> {
        self.0.range(number..).skip(1).map(|(_, call)| call).filter(|call| call.state.counts())
    }
}
