//! Shows the events about tools in the timeline of a run.

use quorate_proto::actions::object_of;
use quorate_proto::tools::{CallResult, ToolCall};
use quorate_proto::views::{CallEvent, EventKind, RecordedRule};
use quorate_views::Raw;

use crate::shard::run::event::{Shown, ToolEvent};

pub(crate) fn kind(event: ToolEvent) -> EventKind {
    let call = |event| Box::new(call_event(event));
    match event {
        ToolEvent::Begun { .. } => EventKind::CallBegun(call(event)),
        ToolEvent::ExecutedByHand { .. } => EventKind::CallExecutedByHand(call(event)),
        ToolEvent::Ended { .. } => EventKind::CallEnded(call(event)),
        ToolEvent::Refused { .. } => EventKind::CallRefused(call(event)),
        ToolEvent::Freed { .. } => EventKind::CallFreed(call(event)),
        ToolEvent::Read { .. } => EventKind::ToolRead(call(event)),
        ToolEvent::Repeated { .. } => EventKind::CallRepeated(call(event)),
        ToolEvent::Reconciled { .. } => EventKind::CallReconciled(call(event)),
        ToolEvent::TokensUsed { input, output, cost } => {
            EventKind::TokensUsed { input_tokens: input, output_tokens: output, cost_millionths: cost }
        }
        ToolEvent::Omitted { tool } => EventKind::CallOmitted { tool },
        ToolEvent::ReceiptIssued { expires } => EventKind::ReceiptIssued { expires_at: expires.to_string() },
        ToolEvent::Proposed { action, call, copy, executed_in, schema } => {
            EventKind::ActionProposed { action: action.into(), call: Box::new(asked(call)), copy, executed_in, schema }
        }
        ToolEvent::Withdrawn { actions } => EventKind::ActionsWithdrawn { actions: numbers(&actions) },
        ToolEvent::Fixed { actions } => EventKind::ActionsFixed { actions: numbers(&actions) },
        ToolEvent::Skipped { action, tool, note } => EventKind::ActionSkipped { action: action.into(), tool, note },
        ToolEvent::Amended(amendment) => EventKind::ActionsAmended(Box::new(amendment.view())),
        ToolEvent::Described { tool, definition } => EventKind::ToolDescribed { tool, definition },
        ToolEvent::Explained { objection } => EventKind::RefusalExplained(objection),
        ToolEvent::Shown(Shown { item, actions, rules, .. }) => {
            let steps = rules.steps.into_iter();
            let tools =
                steps.map(|(step, tools)| (step, tools.into_iter().map(|(tool, rule)| (tool, rule.view())).collect()));
            let receipts = rules.receipts.into_iter().map(|(step, rule)| (step, rule.to_json().into())).collect();
            EventKind::CallsShown { item, actions: numbers(&actions), tools: Raw::new(tools.collect()), receipts }
        }
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "other events are not about one call, and have none of these fields"
)]
pub(crate) fn call_event(event: ToolEvent) -> CallEvent {
    let later = |number: u32, tool| CallEvent { call: Some(number.into()), tool, ..CallEvent::default() };
    match event {
        ToolEvent::Begun { number, call, key, rule } => {
            let rule = Raw::<RecordedRule>::stored(rule.as_ref());
            let RecordedRule { action, foreign_intent_at, .. } = rule.get().unwrap_or_default();
            CallEvent { call: Some(number.into()), key, rule, action: action.get(), foreign_intent_at, ..asked(call) }
        }
        ToolEvent::ExecutedByHand { number, call, key, rule, reference } => {
            CallEvent { result: Some(reference), ..call_event(ToolEvent::Begun { number, call, key, rule }) }
        }
        ToolEvent::Ended { number, tool, result } => with_result(later(number, tool), result),
        ToolEvent::Refused { call, reason } => CallEvent { reason: Some(reason), ..asked(call) },
        ToolEvent::Freed { number, tool, reason } => CallEvent { reason: Some(reason), ..later(number, tool) },
        ToolEvent::Read { call, result } => with_result(asked(call), result),
        ToolEvent::Repeated { number, tool } => later(number, tool),
        ToolEvent::Reconciled { number, tool, reconciliation, needs_second_person } => CallEvent {
            answer: Raw::new(reconciliation.answer),
            note: Some(reconciliation.note),
            needs_second_person: Some(needs_second_person),
            ..later(number, tool)
        },
        _ => CallEvent::default(),
    }
}

fn asked(ToolCall { tool, arguments, hashed }: ToolCall) -> CallEvent {
    CallEvent { tool, arguments: Some(arguments), hashed: object_of(hashed), ..CallEvent::default() }
}

pub(super) fn with_result(call: CallEvent, CallResult { outcome, text, is_cut }: CallResult) -> CallEvent {
    CallEvent { outcome: Raw::new(outcome), result: Some(text), result_cut: Some(is_cut), ..call }
}

pub(crate) fn numbers(actions: &[u32]) -> Vec<u64> {
    actions.iter().copied().map(u64::from).collect()
}
