//! Decides whether a call may begin. Each call of an agent comes here, and nothing here reads a store.
//!
//! A call is judged first by its run ([`action`] or [`direct`]), and then by what it shares with other runs and clusters
//! ([`across_runs`]). The first reason against it is the verdict. The comments name the [invariants](super#invariants).

mod across_runs;
mod action;
pub(crate) mod direct;
#[cfg(test)]
mod tests;

use agentprocess::time::Span;
use quorate_proto::limits::Needs;
use quorate_proto::question::{EarlierEffect, EarlierEffects, Question};

use super::candidate::{Candidate, Origin};
use super::foreign_intent::ForeignCall;
use super::objection::Objection;

#[derive(Debug)]
pub(crate) enum Verdict {
    /// Has the identity ids of the people who allowed the call despite a limit or an intent record.
    Begin(Vec<String>),
    /// The agent gets the result of the call with this number.
    Repeat(u32),
    /// The action is done or skipped.
    Finished,
    /// The agent has asked at the wrong moment, which is no attempt to break a rule.
    OutOfTurn(String),
    Refuse(Objection),
    Ask(Question),
    /// Another cluster may have made the call.
    ForeignIntent(ForeignCall),
    /// The proposer has not seen these needs.
    Unprepared(Needs),
    /// Without a pause, the caller chooses one that grows.
    Wait(String, Option<Span>),
}

pub(crate) fn admit(candidate: &Candidate<'_>) -> Verdict {
    let of_run = match &candidate.origin {
        Origin::Action(proposed) => action::verdict(candidate, proposed),
        Origin::Direct(call) => direct::verdict(candidate, call),
    };
    of_run.unwrap_or_else(|| across_runs::verdict(candidate))
}

impl Candidate<'_> {
    /// Explained: the question about earlier effects, unless people have seen all of them. It also names `others`.
    fn question_about(&self, effects: &[EarlierEffect], others: &[EarlierEffect]) -> Option<Question> {
        let question = |effects| {
            let (tool, earlier) = (self.new.call.tool.clone(), EarlierEffects::new(self.round, effects)?);
            Some(match &self.origin {
                Origin::Action(own) => Question::PassedOverAction {
                    action: own.number,
                    tool,
                    can_skip: own.can_skip,
                    earlier: Some(earlier),
                },
                Origin::Direct(_) => Question::PassedOverCall { tool, earlier },
            })
        };
        question(effects.to_vec()).filter(|question| !self.waivers.answer(question, self.place))?;
        question([effects, others].concat())
    }
}
