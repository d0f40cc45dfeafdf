//! The note of a question. It is never stored and never read. But signed audit entries have it, so a released note keeps its words.

use quorate_proto::limits::{AllowedBy, period_text};
use quorate_proto::question::{
    DefinitionDoubt, EarlierEffect, EarlierEffects, MovedDestination, Question, StopCause, StoppedCall,
};

use crate::replay::questions::notes::{self, CHOICES, SKIP_CHOICE};

/// Lists show only its first line.
pub fn of(question: &Question) -> String {
    let mut lines = match question {
        Question::StoppedCall(stopped) => of_stopped_call(stopped),
        Question::ExpiredApproval { action, tool, approval, given_at, valid_for, can_skip: _ } => vec![
            format!("Action {action}, of {tool}, has waited too long."),
            format!(
                "It was allowed at {given_at}, and the approval {approval} is valid for {}. If the actions are still right, give this \
                 step back to the agents.",
                period_text(*valid_for)
            ),
        ],
        Question::ChangedTool { action, tool, definition, moved: Some(moved), .. } => {
            let doubt = definition.iter().flat_map(|doubt| of_definition(*action, tool, *doubt));
            of_move(*action, tool, moved).into_iter().chain(doubt).collect()
        }
        Question::ChangedTool { action, tool, definition: Some(doubt), .. } => of_definition(*action, tool, *doubt),
        Question::PassedOverAction { action, tool, earlier: Some(earlier), .. } => {
            of_effects(&format!("Action {action}, of {tool},"), earlier, "all its open actions are")
        }
        Question::PassedOverCall { tool, earlier } => {
            of_effects(&format!("A call of {tool}"), earlier, "its calls are")
        }
        Question::UnknownCall { .. }
        | Question::FailedAction { .. }
        | Question::CallsBeforeBlock {}
        | Question::ChangedTool { definition: None, .. }
        | Question::PassedOverAction { earlier: None, .. }
        | Question::MissingResult { .. }
        | Question::ImpossibleAction { .. }
        | Question::Restored { .. } => return notes::write(question),
    };
    lines.extend(question.can_skip().then(|| SKIP_CHOICE.to_owned()));
    if let Question::StoppedCall(stopped) = question {
        lines.push(choices(stopped));
    }
    lines.join("\n")
}

fn of_effects(stopped: &str, earlier: &EarlierEffects, open: &str) -> Vec<String> {
    let sentence = |effect: &EarlierEffect| match effect {
        EarlierEffect::Called { action } => format!("Action {action} was begun, and is no longer proposed."),
        EarlierEffect::Skipped { action } => format!("Action {action} was skipped, and is no longer proposed."),
        EarlierEffect::Corrected { action } => {
            format!("Action {action} was corrected and begun. The agent has proposed it without that correction.")
        }
        EarlierEffect::Completed { action, by, at } => {
            format!("{by} has completed this step without action {action} at {at}, and may have made it by hand.")
        }
        EarlierEffect::OtherCluster { at, is_corrected } => format!(
            "Another cluster, such as this one before a restore, was about to make a call with other arguments{}.{}",
            at.map_or_default(|at| format!(" at {at}")),
            if *is_corrected {
                " An approver had corrected it, so look for other values than the proposed ones."
            } else {
                ""
            }
        ),
        EarlierEffect::CompletedStep { step, by, at } => {
            format!("{by} has completed the step {step} at {at}, and may have done its work by hand.")
        }
        EarlierEffect::DirectCall { step, call, tool } => {
            format!(
                "The step {step} has begun call {call}, of {tool}, before a rework changed its values or its route."
            )
        }
    };
    let mut lines = vec![format!("{stopped} could repeat an earlier call.")];
    lines.extend(earlier.effects.iter().map(sentence));
    lines.extend((earlier.omitted > 0).then(|| format!("There are {} more.", earlier.omitted)));
    lines.push(format!(
        "Check in the other system what has happened. Give this step back to the agents only if {open} still needed."
    ));
    lines
}

fn of_move(action: u32, tool: &str, MovedDestination { from, to }: &MovedDestination) -> [String; 4] {
    [
        format!("Action {action}, of {tool}, would now go to another destination."),
        format!("It was proposed for: {from}"),
        format!("It would go to: {to}"),
        "Giving this step back to the agents makes its calls there.".to_owned(),
    ]
}

fn of_definition(action: u32, tool: &str, doubt: DefinitionDoubt) -> Vec<String> {
    let cause = match doubt {
        DefinitionDoubt::Differs {} => {
            format!(
                "The tool {tool} has changed since action {action} was proposed, or its proposer has described it wrongly."
            )
        }
        DefinitionDoubt::NotCompared {} => {
            format!(
                "The agent that makes action {action} has not confirmed how its proposer has described the tool {tool}."
            )
        }
    };
    let advice = "Its title and labels may be wrong, its arguments may mean something else, and a masked argument may be no secret. \
                  Give this step back to the agents only if its actions are right, and you see each value that you need, such as the payee.";
    vec![cause, advice.to_owned()]
}

fn of_stopped_call(stopped: &StoppedCall) -> Vec<String> {
    let mut lines = notes::stopped_call(stopped);
    // Each form of a value has its own intent record.
    lines.dedup();
    if let Some(person) = stopped.first_person.last() {
        lines
            .push(format!("{person} has allowed it. The process is protected, so a second person must allow it, too."));
    }
    lines
}

fn choices(stopped: &StoppedCall) -> String {
    let closed = stopped.causes.iter().find_map(|cause| match cause {
        StopCause::Limit { name, allowed_by: Some(AllowedBy::Nobody), .. } => Some(name),
        StopCause::Limit { .. } | StopCause::IntentRecord { .. } => None,
    });
    closed.map_or_else(|| CHOICES.to_owned(), |name| format!("Nobody may let a call go past the limit {name}."))
}
