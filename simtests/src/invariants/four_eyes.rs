//! Nobody decides both approvals of a run. The requester decides none while the bindings exclude that, and none as a deputy
//! (FOUR-EYES).

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_proto::released_texts::{RELEASED_REASON, TAKEN_REASON};
use quorate_statemachine::shard::change::SERVER;
use quorate_statemachine::shard::event::{Event, JournalRow};

use crate::clients::call::Attempt;
use crate::clients::four_eyes::{NAME, STRICT};
use crate::record::Run;

pub fn check(run: &Run, attempts: &[Attempt]) {
    let id = run.id;
    let mut deciders = BTreeSet::new();
    let mut with_deputy = BTreeSet::new();
    for (row, event) in run.events().filter(|_| run.started.process == NAME) {
        if let Event::Completed { step, by, .. } = event {
            require!(deciders.insert(by), "{by} decided both approvals of {id}");
            let is_excluded =
                *by == run.started.by && (with_deputy.contains(step) || was_within(&STRICT.get(), row, attempts));
            require!(!is_excluded, "{by} requested {id} and decided its step {step}");
        } else if let Event::Reassigned { step, to, reason, .. } = event
            && ![TAKEN_REASON, RELEASED_REASON].contains(&reason.as_str())
        {
            if row.by == SERVER {
                require!(
                    run.started.initiator.as_ref() != Some(to),
                    "the requester of {id} got step {step} as a deputy"
                );
                with_deputy.insert(step);
            } else {
                with_deputy.remove(step);
            }
        }
    }
}

/// Whether one of these times lasted from the first attempt of a write until its first answer.
fn was_within(times: &[Range<Duration>], row: &JournalRow, attempts: &[Attempt]) -> bool {
    let request = row.write.as_ref().map(|write| write.request.as_str());
    let own = || attempts.iter().filter(|attempt| request.is_some() && attempt.call.request() == request);
    let sent = own().map(|attempt| attempt.sent).min();
    let received = own().filter(|attempt| attempt.data().is_some()).filter_map(|it| Some(it.answer?.received)).min();
    sent.zip(received).is_some_and(|(sent, received)| times.iter().any(|time| time.start < sent && received < time.end))
}
