//! Actions in a rehearsal. The player proposes them, and none is made, as in a test run.

use agentprocess::truncate_for_issue;
use quorate_model::rehearsal::{ProposedCall, Turn};
use quorate_model::view::allowed::Allowed;
use quorate_model::view::instruction::in_utc;
use quorate_proto::Reply;
use quorate_proto::controls::Controls;
use quorate_proto::shard::{Token, WriteAction};
use quorate_proto::tools::{CallEntry, ToolCall, ToolRules, Try};
use quorate_views::texts::DO_NOT_CALL;

use super::shard::{Shard, State, agent};
use super::{MoveError, invalid, turns};

/// The gates and the rules for actions. The other rules are about real people, agents and tools.
pub(super) fn rehearsed_rules(all: &Controls) -> Controls {
    let mut tools = ToolRules { steps: all.tools.steps.clone(), ..ToolRules::default() };
    tools.steps.retain(|step, _| all.tools.executes_actions(step));
    Controls { gates: all.gates.clone(), tools, ..Controls::default() }
}

/// Adds what the step can propose, allows or would make.
pub(super) fn describe(turn: &mut Turn, rules: &ToolRules, state: &State) {
    let Some(step) = turn.step.clone() else { return };
    if turn.performer == "agent" {
        let proposed = rules.actions().filter(|bound| bound.action.proposed_in.contains(&step));
        turn.proposes = proposed.map(|bound| bound.tool.to_owned()).collect();
    }
    let of_item = turns::item_of(state, &step).and_then(|item| state.shown.get(&item.id));
    let allowed = if rules.executes_actions(&step) {
        let mut own = state.actions.clone();
        own.actions.retain(|action| action.executed_in == step);
        Some(Allowed::of_run(&own, &in_utc))
    } else {
        of_item.map(|actions| Allowed::of(actions, &in_utc))
    };
    turn.actions = allowed.map(|allowed| allowed.to_text()).filter(|text| !text.is_empty());
}

/// Replaces the proposals of the claim, which it still has after a failed check.
pub(super) fn propose(shard: &mut Shard, token: &Token, turn: &Turn, calls: &[ProposedCall]) -> Result<(), MoveError> {
    let mut record =
        |entry| shard.write(agent(), WriteAction::RecordCalls { token: token.clone(), entry: Box::new(entry) });
    record(CallEntry::Withdraw { action: None })?;
    for (index, ProposedCall { tool, arguments }) in calls.iter().enumerate() {
        let issue = |text: &str| invalid(format!("actions[{index}]: {text}"));
        if !turn.proposes.contains(tool) {
            let tool = truncate_for_issue(tool);
            return Err(issue(&format!("the step does not propose {tool}; use {}", turn.proposes.join(" or "))));
        }
        let call = ToolCall { tool: tool.clone(), arguments: arguments.0.clone(), hashed: [].into() };
        // Like a program, the player means two actions if she lists a call twice.
        match record(CallEntry::BeginInTry(call, Try { number: 1, is_program: true })) {
            Ok(Reply::Proposed { .. }) => {}
            Ok(_) => return Err(issue("this call only reads, so it is no action; remove it")),
            Err(MoveError::Refused(refusal)) => {
                return Err(issue(refusal.message.trim_start_matches(DO_NOT_CALL)));
            }
            Err(fatal @ MoveError::Fatal(_)) => return Err(fatal),
        }
    }
    Ok(())
}
