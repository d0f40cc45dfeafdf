//! Guarantee 2: a claimed step belongs to one agent until it is submitted, escalated or given back, or its lease ends.

use std::collections::BTreeMap;

use quorate_statemachine::shard::event::{Event, ToolEvent};

use crate::clients::OPERATOR;
use crate::clients::call::Call;
use crate::record::Run;

#[expect(clippy::wildcard_enum_match_arm, reason = "other events do not change a claim")]
pub fn check(run: &Run) {
    let (id, mut claims) = (run.id, BTreeMap::new());
    for (row, event) in run.events() {
        let (step, extended_until) = match event {
            Event::Claimed { step, holder, expires } => {
                require!(claims.insert(*step, (holder, *expires)).is_none(), "two agents hold step {step} of {id}");
                continue;
            }
            Event::Blocked { step, .. } => {
                require!(!claims.contains_key(step), "a gate has ended the claim of step {step} of {id}");
                continue;
            }
            Event::LeaseEnded { step } | Event::Asked { step, .. } => {
                claims.remove(step);
                continue;
            }
            Event::Escalated { step, .. } | Event::ClaimEnded { step, .. } if row.by == OPERATOR => {
                claims.remove(step);
                continue;
            }
            Event::Escalated { step, by, .. } if by == "server" => {
                claims.remove(step);
                continue;
            }
            Event::Tool { step, event }
                if matches!(
                    **event,
                    ToolEvent::Begun { .. }
                        | ToolEvent::Repeated { .. }
                        | ToolEvent::ReceiptIssued { .. }
                        | ToolEvent::Proposed { .. }
                        | ToolEvent::Withdrawn { .. }
                ) =>
            {
                (*step, Some(row.at))
            }
            // A claim lasts while a model checks its work.
            Event::Renewed { step, expires: until, .. } | Event::EvaluationStarted { step, until, .. } => {
                (*step, Some(*until))
            }
            Event::Reported { step, .. } => (*step, Some(row.at)),
            Event::Completed { step, record: quorate_statemachine::shard::event::Record::Work(_), .. }
            | Event::GivenBack { step, .. }
            | Event::ClaimEnded { step, .. }
            | Event::Escalated { step, .. } => (*step, None),
            Event::CheckEscalated(escalation) => (escalation.step, None),
            _ => continue,
        };
        let Some((holder, until)) = claims.remove(&step) else {
            require!(!row.by.starts_with("agent"), "{} worked on step {step} of {id} without a claim", row.by);
            continue;
        };
        require!(
            *holder == row.by && row.at < until,
            "{} worked on {id} at {}, but {holder} held it until {until}",
            row.by,
            row.at
        );
        claims.extend(extended_until.map(|extended| (step, (holder, extended.max(until)))));
    }
}

/// For a call with a replaced token, or with that of another agent.
pub async fn check_refused(call: &'static Call) {
    require!(call.send().await.is_none(), "a wrong token was accepted: {call:?}");
}

/// For two calls that each use up the same token.
pub fn check_one_wins(run: &serde_json::Value, are_accepted: [bool; 2]) {
    require!(are_accepted != [true, true], "two calls have used up one token of {run}");
}
