//! The last check before a call is recorded: the limits across runs, and its announcement.

use agentprocess::time::Span;
use quorate_proto::Reply;
use quorate_proto::limits::Clearance;
use quorate_proto::question::Question;
use quorate_proto::shard::Token;

use super::{Call, CommandResult, give_back};
use crate::replay;
use crate::shard::catch_up::catch_up;
use crate::shard::limits::admission::{self, CallAdmission};
use crate::shard::questions::ask::ask;
use crate::shard::refuse::CommandError;
use crate::shard::run::change::Change;
use crate::shard::steps::give_backs;
use crate::shard::tools::NewCall;
use crate::store::Fatal;

/// The first pause of a step while a shard or a store does not answer. Each further one is twice as long.
const FIRST_PAUSE: Span = Span(2000);
const DOUBLINGS_MAX: u32 = 3;
/// The same before [`replay::STORES`].
const EARLIER_DOUBLINGS_MAX: u32 = 5;
/// The number of short pauses. After that hour the pause grows once more, so that a step's give-backs last for an outage of six days.
const SHORT_PAUSES_MAX: u32 = 225;
const LONG_PAUSE: Span = Span(55_000);

/// Records the call if it may begin. `follow` then gets its number, and adds what belongs to it.
pub(super) fn begin(
    call: &Call,
    mut change: Change,
    token: &Token,
    mut new: NewCall,
    clearance: &Clearance,
    follow: impl FnOnce(&mut Change, u32) -> Result<(), Fatal>,
) -> CommandResult {
    match admission::of(&change, call.rules(&change.head.process)?, &new, token.number, clearance)? {
        CallAdmission::Begin(mut allowed_by) => {
            if let Some(rule) = &mut new.rule {
                rule.allowed_by = allowed_by.pop();
                rule.also_allowed_by = allowed_by;
            }
            new.row.details.gateway = call.caller().gateway().map(str::to_owned);
            let key = new.row.key();
            let number = new.record(&mut change, None)?;
            follow(&mut change, number)?;
            call.finish(change, Reply::CallBegun { number, key })
        }
        CallAdmission::Unprepared(needs) => Err(CommandError::Unprepared(Box::new(needs))),
        CallAdmission::Ask(question) => escalate(call, change, token, question),
        CallAdmission::Announced(foreign) => {
            let question = foreign.record(&mut change, new)?;
            escalate(call, change, token, question)
        }
        CallAdmission::Wait(why, pause) => {
            wait(call, &change, token, format!("The call of {} waits. {why}", new.call.tool), pause)
        }
    }
}

fn escalate(call: &Call, mut change: Change, token: &Token, question: Question) -> CommandResult {
    ask(&mut change, token.step as usize, question)?;
    catch_up(&mut change)?;
    call.finish(change, Reply::CallEnded { is_escalated: true })
}

/// Ends the claim and pauses the step, as if its holder had given it back. So operators see a step that waits for long.
fn wait(call: &Call, change: &Change, token: &Token, reason: String, pause: Option<Span>) -> CommandResult {
    let earlier = give_backs::of_step(call.store, &change.head, token.step)?.1.count;
    let has_stores = replay::STORES.applies(call.store)?;
    let doublings = earlier.min(if has_stores { DOUBLINGS_MAX } else { EARLIER_DOUBLINGS_MAX });
    let is_long = has_stores && earlier >= SHORT_PAUSES_MAX;
    let pause = pause.unwrap_or(if is_long { LONG_PAUSE } else { Span(FIRST_PAUSE.0 << doublings) });
    let (writes, _) = give_back::execute(call, token, Some(&reason), pause)?;
    Ok((writes, Reply::Waiting { until: call.at.plus(pause), reason }))
}
