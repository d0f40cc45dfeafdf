//! What approving does, or what a question is about, in a message (ACTIONS). A message has all arguments or none, since a part could mislead.

use quorate_env::delivery::{ApprovalEffects, Item};
use quorate_model::view;
use quorate_model::view::allowed::Allowed;
use quorate_model::view::shown::AnyFormat;
use quorate_proto::WorkItemId;
use quorate_proto::actions::ActionsOf;
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::Definitions;
use quorate_statemachine::shard::actions::view::of_runs;
use quorate_statemachine::store::Fatal;

/// Maximum size of the actions that are read. Larger ones are only counted, since one message can have 50 approvals.
const READ_BYTES_MAX: u64 = 256 << 10;
const TEXT_BYTES_MAX: usize = 4000;
const SUMMARY_CHARS_MAX: usize = 200;
/// The counters are in other shards, and can change before somebody reads the message.
const HAS_LIMITS: &str = "\n\nThis process has limits. The page says whether one would stop a call.";

/// Adds what the work item allows. If that is not all in the message, the run's data leave it too: they could pose as the payment.
/// The item's title must not have its verb yet.
pub(super) fn add_to(
    mut item: Item,
    state: &GroupState,
    definitions: &Definitions,
    (org, id): (&str, WorkItemId),
    format: AnyFormat<'_>,
) -> Result<Item, Fatal> {
    let of = ActionsOf { run: id.run, item: Some(id.number) };
    let Some((_, stored)) = of_runs(state, definitions, state.at, org, &[of], READ_BYTES_MAX)?.pop() else {
        return Ok(item);
    };
    let unreadable = |error| Fatal(format!("run {}: cannot read the actions for a notification: {error}", id.run));
    let actions = view::actions::of(&stored).map_err(unreadable)?;
    let allowed = Allowed::of(&actions, format);
    if allowed.is_empty() {
        return Ok(item);
    }
    let is_secret = actions.calls.iter().any(|call| call.secret);
    let subject = if actions.is_question { "This is about" } else { "Approving allows" };
    let start = match allowed.summary() {
        _ if is_secret => format!("{subject} a call with secret arguments."),
        summary if summary.chars().count() > SUMMARY_CHARS_MAX => {
            format!("{subject} calls that do not fit into one line.")
        }
        summary => {
            if !actions.actions.is_empty() {
                item.title = format!("{summary} – {}", item.title);
            }
            format!("{}: {summary}.", allowed.heading())
        }
    };
    let summary = format!("{start} The page has each argument.");
    let text = allowed.to_text() + actions.limits.as_ref().map_or("", |_| HAS_LIMITS);
    if !is_secret && allowed.too_large.is_none() && text.len() <= TEXT_BYTES_MAX {
        return Ok(Item { allows: Some(ApprovalEffects { summary, text }), ..item });
    }
    let why =
        if is_secret { "This message does not show them." } else { "The arguments do not fit into this message." };
    let allows = Some(ApprovalEffects { summary, text: format!("{start}\n{why}") });
    let ask = "Read them on the page before you decide.".to_owned();
    Ok(Item { allows, ask, facts: Vec::new(), notes: Vec::new(), ..item })
}
