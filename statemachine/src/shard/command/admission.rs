//! Acts on the [verdict](Verdict) about a call. No call of an agent begins anywhere else.

use agentprocess::StepIndex;
use agentprocess::time::Span;
use quorate_proto::Reply;
use quorate_proto::limits::Clearance;
use quorate_proto::question::{EarlierEffects, Question};
use quorate_proto::shard::Token;
use quorate_proto::tools::ToolRule;
use quorate_views::texts::DO_NOT_CALL;

use super::{CommandResult, WriteCall, give_back, paused, tool_calls};
use crate::replay;
use crate::shard::catch_up::catch_up;
use crate::shard::effects::admit::{Verdict, admit};
use crate::shard::effects::calls::CallKind;
use crate::shard::effects::candidate::{Candidate, Request};
use crate::shard::effects::new_call::NewCall;
use crate::shard::limits::recount;
use crate::shard::questions::ask::ask;
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::gates;
use crate::shard::steps::give_backs;
use crate::shard::tools::receipts;
use crate::store::Fatal;

/// The first pause of a step while a shard or a store does not answer. Each further one is twice as long.
const FIRST_PAUSE: Span = Span(2000);
const DOUBLINGS_MAX: u32 = 3;
/// The same before [`replay::STORES`].
const EARLIER_DOUBLINGS_MAX: u32 = 5;
/// The number of short pauses. After that hour the pause grows once more, so that a step's give-backs last for an outage of six days.
const SHORT_PAUSES_MAX: u32 = 225;
const LONG_PAUSE: Span = Span(55_000);

pub(super) fn request<'a>(change: &Change, token: &Token, clearance: &'a Clearance) -> Result<Request<'a>, Fatal> {
    let step = token.step as StepIndex;
    Ok(Request {
        step,
        claim: token.number,
        clearance,
        lacking_approval: gates::lacking_at(change, step)?.into_iter().next(),
        recounting: recount::blocking(change.store, &change.head.org, &change.head.process)?,
    })
}

/// `description` follows the event of the call, if the run lacks the tool's definition.
pub(super) fn execute(
    call: &WriteCall,
    mut change: Change,
    token: &Token,
    candidate: Candidate<'_>,
    description: Option<Event>,
) -> CommandResult {
    let verdict = admit(&candidate);
    // An action meets its pause before it is judged.
    let details = &candidate.new.row.details;
    if details.action.is_none()
        && details.kind != CallKind::Read
        && !matches!(verdict, Verdict::Repeat(_) | Verdict::Refuse(_))
        && let Some(stop) = paused::of_call(call, &change, &candidate.new.call.tool)?
    {
        return paused::end_claim(call, change, token.step as StepIndex, &stop);
    }
    if details.action.is_some() && keeps_judgement(&verdict) {
        candidate.plan.store(&mut change);
    }
    let new = candidate.new;
    match verdict {
        Verdict::Begin(allowed_by) => begin(call, change, new, allowed_by, description),
        Verdict::Repeat(number) => tool_calls::repeat(call, change, new, number),
        Verdict::Finished => {
            let action = new.row.details.action.unwrap_or_default();
            let message = format!("{DO_NOT_CALL}Action {action} is done or skipped. Go on with the next.");
            Err(refuse::conflict("action_finished", &message).into())
        }
        Verdict::OutOfTurn(reason) => Err(tool_calls::call_refused(&reason).into()),
        Verdict::Refuse(objection) => {
            tool_calls::check_none_runs(call, &change, &new.calls, Some(&new.call))?;
            tool_calls::refuse_call(&change, token, new.call, description, &objection)
        }
        Verdict::Ask(question) => escalate(call, change, token, question),
        Verdict::ForeignIntent(foreign) => {
            let question = foreign.record(&mut change, new)?;
            escalate(call, change, token, question)
        }
        Verdict::Unprepared(needs) => Err(CommandError::Unprepared(Box::new(needs))),
        Verdict::Wait(why, pause) => {
            wait(call, &change, token, format!("The call of {} waits. {why}", new.call.tool), pause)
        }
    }
}

fn begin(
    call: &WriteCall,
    mut change: Change,
    mut new: NewCall,
    mut allowed_by: Vec<String>,
    description: Option<Event>,
) -> CommandResult {
    let (step, tool, key) = (new.calls.position as StepIndex, new.call.tool.clone(), new.row.key());
    let is_action = new.row.details.action.is_some();
    debug_assert!(is_action || !new.row.is_secret || new.call.arguments.is_empty(), "a secret gets into the journal");
    if let Some(rule) = &mut new.rule {
        rule.allowed_by = allowed_by.pop();
        rule.also_allowed_by = allowed_by;
    }
    new.row.details.gateway = call.caller().gateway().map(str::to_owned);
    let number = new.record(&mut change, None)?;
    let rules = call.rules(&change.head.process)?;
    match rules.controls.tools.rule(&change.process().steps[step].id, &tool).and_then(ToolRule::action) {
        Some(rule) if rule.receipt => receipts::record(&mut change, step)?,
        Some(_) => {}
        None => receipts::record_if_due(&mut change, rules, step, Some(&tool))?,
    }
    if let Some(description) = description {
        change.emit(description)?;
    }
    call.finish(change, Reply::CallBegun { number, key })
}

fn escalate(call: &WriteCall, mut change: Change, token: &Token, question: Question) -> CommandResult {
    ask(&mut change, token.step as usize, question)?;
    catch_up(&mut change)?;
    call.finish(change, Reply::CallEnded { is_escalated: true })
}

/// Ends the claim and pauses the step, as if its holder had given it back. So operators see a step that waits for long.
fn wait(call: &WriteCall, change: &Change, token: &Token, reason: String, pause: Option<Span>) -> CommandResult {
    let earlier = give_backs::of_step(call.store, &change.head, token.step)?.1.count;
    let has_stores = replay::STORES.applies(call.store)?;
    let doublings = earlier.min(if has_stores { DOUBLINGS_MAX } else { EARLIER_DOUBLINGS_MAX });
    let is_long = has_stores && earlier >= SHORT_PAUSES_MAX;
    let pause = pause.unwrap_or(if is_long { LONG_PAUSE } else { Span(FIRST_PAUSE.0 << doublings) });
    let (writes, _) = give_back::execute(call, token, Some(&reason), pause)?;
    Ok((writes, Reply::Waiting { until: call.at.plus(pause), reason }))
}

/// Whether the judgement of the step's queue is stored. That is only a cache, but replicas of all releases must store it after the same verdicts.
fn keeps_judgement(verdict: &Verdict) -> bool {
    if let Verdict::Ask(Question::PassedOverAction { earlier, .. }) = verdict {
        return !earlier.as_ref().is_some_and(EarlierEffects::are_of_other_cluster);
    }
    matches!(
        verdict,
        Verdict::Begin(_)
            | Verdict::Ask(Question::ChangedTool { .. } | Question::ExpiredApproval { .. } | Question::Restored { .. })
    )
}
