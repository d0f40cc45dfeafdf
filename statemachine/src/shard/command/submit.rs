//! `submit` (§3.3, §6.3).

use agentprocess::StepKind;
use quorate_proto::shard::{Submission, Token};

use super::{CommandResult, WriteCall, work};
use crate::shard::tools;
use crate::store::Fatal;

/// Completes the claimed step, or refuses the work with all issues. The claim stays valid after a refusal.
pub(super) fn execute(call: &WriteCall, token: &Token, submission: &Submission) -> CommandResult {
    let (change, step) = call.open_token(token)?;
    tools::check_outcomes_are_known(&change, step)?;
    let definition = std::sync::Arc::clone(&change.definition);
    let StepKind::Agent(required) = &definition.process.steps[step].kind else {
        return Err(Fatal(format!("run {}: a claim on a step that is not an agent's", token.run)).into());
    };
    work::submit(call, change, step, required, submission)
}
