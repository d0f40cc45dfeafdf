//! Tells an agent what became of its pending call.

use quorate_views::pending_call::{CorrectedValue, PendingCall, Repeat, RunProgress};
use rmcp::model::{CallToolResult, ContentBlock};
use serde_json::{Value, json};

use super::stored_answer;
use crate::tools::CallResult;
use crate::{exact, replies, views};

/// The field of structured content that gets the notice about decisions, since some clients show only that content.
const NOTICE_FIELD: &str = "quorate_notice";

/// Whether the agent may have meant a second call.
pub fn is_unclear(repeat: Option<Repeat>) -> bool {
    matches!(repeat, Some(Repeat::Ambiguous | Repeat::Reordered))
}

pub fn of_call(call: &PendingCall, repeat: Option<Repeat>) -> CallToolResult {
    let PendingCall { id, url, .. } = call;
    let state = views::to_value(call.state);
    // First, so that no model takes an old result for a new effect.
    let message = repeat.and_then(|repeat| repeat_notice(call, repeat)).unwrap_or_default() + &message(call);
    let is_error = is_unclear(repeat) || (!call.state.is_open() && call.state != RunProgress::Done);
    let mut answer = if is_error { replies::error(&message) } else { replies::text(&message) };
    if call.state != RunProgress::Done {
        answer.structured_content = Some(json!({ "state": state, "id": id, "url": url, "message": message }));
    }
    // A repeat stays a text, since some clients show only structured content, and would drop the notice.
    if let Some(own) = of_tool(call).filter(|_| repeat.is_none()) {
        answer.content = own.content;
        answer.meta = own.meta;
        answer.structured_content = own.structured_content.or(answer.structured_content);
    }
    add_decisions(call, &mut answer);
    let is_corrected = !call.corrections.is_empty();
    let about = json!({ "state": state, "id": id, "isRepeat": repeat.is_some(), "isCorrected": is_corrected });
    answer.meta.get_or_insert_default().insert("quorate/call".to_owned(), about);
    answer
}

/// Explains why the call is not done yet. `None` unless it is open.
pub fn waiting_reason(call: &PendingCall) -> Option<&'static str> {
    let reason = if call.state == RunProgress::Running {
        "the gateway is working on this call, or waits for your earlier calls"
    } else if call.has_problem {
        "this call has a problem, and a person has to look at it"
    } else {
        "a person has to approve this call"
    };
    call.state.is_open().then_some(reason)
}

fn repeat_notice(call: &PendingCall, repeat: Repeat) -> Option<String> {
    let id = &call.id;
    match repeat {
        Repeat::Ambiguous => Some(format!(
            "[No new call is pending. You have asked for the same call before your later ones, and it keeps that place. To execute \
             it once more after them, call it with the argument quorate_again: \"{id}\".]\n"
        )),
        Repeat::Reordered => Some(format!(
            "[No new call is pending. You have asked for the same values before, with another order of keys, and the tool gets that \
             one. If you mean a second call, send it with the argument quorate_again: \"{id}\".]\n"
        )),
        Repeat::Retry if call.state.is_open() => None,
        // A proxy reports a lost answer as an error of the tool.
        Repeat::Retry if call.state == RunProgress::Failed => Some(format!(
            "[Nothing was sent now. The same call has failed before, but may have taken effect. Check that first. If you still \
             mean a second call, send it with the argument quorate_again: \"{id}\".]\n"
        )),
        Repeat::Retry => Some(format!(
            "[Nothing was sent now. This is what became of the same call before. If you mean a second call, send it with the \
             argument quorate_again: \"{id}\".]\n"
        )),
    }
}

/// Returns the tool's stored answer, or `None` unless it has more than a text.
fn of_tool(call: &PendingCall) -> Option<CallToolResult> {
    if call.state == RunProgress::Failed {
        return stored_answer::read_error(call.result.as_deref()?);
    }
    stored_answer::from_json(call.content.as_deref()?)
}

/// The text of the tool's answer to a call with a problem.
fn problem_text(call: &PendingCall) -> Option<String> {
    let recorded = call.result.as_deref()?;
    Some(match stored_answer::read_error(recorded) {
        Some(answer) => CallResult::of_answer(answer).text,
        None => stored_answer::shortened(recorded, call.result_cut, stored_answer::BYTES_MAX),
    })
}

fn message(call: &PendingCall) -> String {
    let PendingCall { id, url, reason, .. } = call;
    let not_yet = || {
        let why = waiting_reason(call).unwrap_or_default();
        format!(
            "Not done yet: {why}. Its id is {id}, and it is at {url}\nDo not say that it is done. To get its result, call \
             wait_for_call with this id. Do that before you ask for any call that depends on this one: it can still go wrong, and \
             your later calls go on without you."
        )
    };
    match call.state {
        RunProgress::Waiting if call.has_problem => {
            let answer = problem_text(call).map(|answer| format!("The tool has answered: {answer}"));
            format!("{}\n{}", not_yet(), answer.as_ref().unwrap_or(reason))
        }
        RunProgress::Failed => problem_text(call).unwrap_or_else(|| "The call has failed.".to_owned()),
        RunProgress::Waiting | RunProgress::Running => not_yet(),
        RunProgress::Withdrawn => {
            "The call is withdrawn, and was not executed. If you have later calls that wait, a person confirms \
             that they do not need it."
                .to_owned()
        }
        RunProgress::Done => call.result.clone().unwrap_or_default(),
        RunProgress::Rejected => format!("The call was not executed: a person has rejected it. Reason: {reason}"),
        RunProgress::Refused | RunProgress::NotExecuted => format!("The call was not executed. {}", reason.trim_end()),
        RunProgress::Unknown => {
            let text =
                format!("The run of this call has ended early. Whether the call was executed is at {url} {reason}");
            text.trim_end().to_owned()
        }
    }
}

/// Adds what the approvers have corrected, and what they have written.
fn add_decisions(call: &PendingCall, answer: &mut CallToolResult) {
    let mut sentences = Vec::new();
    for CorrectedValue { pointer, from, to } in &call.corrections {
        let [from, to] = [from, to].map(|value| exact::unmark(&value.to_string()));
        sentences.push(format!("A person has corrected this call: {pointer} is {to}, and not {from} as you asked."));
    }
    let is_corrected = !sentences.is_empty();
    if is_corrected {
        sentences
            .push("This answer is about the corrected call. Say so, and send no call for the difference.".to_owned());
    }
    sentences.extend(call.notes.iter().map(|note| format!("An approver's note: {}", exact::to_string(note))));
    if sentences.is_empty() {
        return;
    }
    // A mere note leaves the tool's answer first, where programs look for it.
    add_notice(answer, sentences.join(" "), if is_corrected { Place::First } else { Place::Last });
}

/// Where a notice stands among the blocks of an answer.
#[derive(Clone, Copy)]
pub enum Place {
    First,
    Last,
}

pub fn add_notice(answer: &mut CallToolResult, notice: String, place: Place) {
    let index = match place {
        Place::First => 0,
        Place::Last => answer.content.len(),
    };
    answer.content.insert(index, ContentBlock::text(format!("[{notice}]")));
    match answer.structured_content.as_mut().and_then(Value::as_object_mut) {
        Some(fields) => drop(fields.insert(NOTICE_FIELD.to_owned(), notice.into())),
        None => answer.structured_content = None,
    }
}
