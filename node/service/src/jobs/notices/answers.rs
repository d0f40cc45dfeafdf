//! Tells the receiver of a message what she can answer to an escalation.

use quorate_proto::question::{Answer, Offer};

/// A channel, or a person whom the server does not know as an assignee, learns what the assignees can answer.
pub(super) fn sentences(offer: &Offer) -> Vec<String> {
    let is_assignee = offer.has(Answer::Fail);
    let returning = if offer.checks_again {
        "have the call checked again"
    } else if offer.has_stopped_call() {
        "allow the call"
    } else if offer.return_executes_calls() {
        "let the agents execute its open calls"
    } else {
        "return the step with a note"
    };
    let choices = [
        (Answer::Return, returning),
        (Answer::Skip, "skip the action"),
        (Answer::ExecutedByHand, "record the action as executed by hand"),
        (Answer::Complete, "complete it yourself"),
    ];
    let is_listed = |answer| offer.has(answer) || (!is_assignee && offer.refusal(answer).is_some());
    let listed: Vec<_> = choices.into_iter().filter(|(answer, _)| is_listed(*answer)).map(|(_, text)| text).collect();
    let mut lines = vec![match listed.as_slice() {
        [] => "You can let the run fail.".to_owned(),
        others => format!("You can {}, or let the run fail.", others.join(", ")),
    }];
    if offer.needs_second_person(Answer::Return) {
        lines.push("A second person must allow it, too.".to_owned());
    }
    let refusal = offer.refusal(Answer::Return).filter(|_| is_assignee);
    lines.extend(refusal.map(|reason| format!("You cannot {returning}. {reason}")));
    lines
}
