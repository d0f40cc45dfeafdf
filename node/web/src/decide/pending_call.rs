//! A pending call of a gateway. The gateway has written the inputs and the summaries of its run, and the agent only its reason.

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use quorate_model::bindings::is_for_pending_calls;
use quorate_model::story::{Act, Fact, Story};
use quorate_model::view::allowed::Allowed;
use quorate_proto::InboxQuery;
use quorate_statemachine::shard::change::SERVER;

use super::quotes::Quote;
use crate::Web;
use crate::actions::CallList;
use crate::item::run::{Item, Run};
use crate::visitor::Visitor;

/// The agent's next call is looked for among so many of the visitor's items.
const ITEMS_MAX: usize = 50;
/// Maximum size of the next call as a preview. A larger one is shown only on its own page.
const NEXT_BYTES_MAX: u64 = 16 << 10;

fn input<'a>(run: &'a Run, name: &str) -> Option<&'a str> {
    run.view.data.inputs.get(name).and_then(Value::as_str).filter(|text| !text.trim().is_empty())
}

pub(super) fn claim(run: &Run) -> Quote {
    let agent = input(run, "agent").unwrap_or(&run.view.run.started_by);
    let by = input(run, "requester").map_or_else(|| agent.to_owned(), |person| format!("{agent}, for {person}"));
    match input(run, "agent_reason") {
        Some(reason) => Quote::claim(reason.to_owned(), by),
        None => {
            Quote { heading: "Asked by", caption: "It gave no reason".to_owned(), ..Quote::claim(String::new(), by) }
        }
    }
}

pub(super) fn omit_fixed_sentences(story: &mut Story, run: &Run) {
    if is_for_pending_calls(&run.version.process) {
        for entry in story.entries.iter_mut().filter(|entry| entry.act == Act::Done && entry.is_by_agent()) {
            entry.facts.retain(|fact| !matches!(fact, Fact::Said { .. }));
        }
    }
}

/// What became of the agent's other calls. The inputs have that as of the start, and the gateway's escalation as of now.
pub(super) fn warnings(run: &Run, item: &Item) -> Vec<String> {
    let escalation = item.view.escalation.as_ref().filter(|escalation| escalation.by != SERVER);
    let text = escalation.map(|escalation| escalation.note.as_str()).or_else(|| input(run, "earlier"));
    text.into_iter().flat_map(str::lines).map(str::to_owned).collect()
}

/// The next call of the same agent that waits for the visitor. `None` also if the server cannot tell now.
pub(super) async fn next_call(web: &Web, visitor: &Visitor, (run, item): (&Run, &Item)) -> Option<CallList> {
    let caller = &visitor.caller;
    let query =
        InboxQuery { caller: caller.as_ref().clone(), search: String::new(), seen: Timestamp(0), limit: ITEMS_MAX };
    let mut items = web.api.inbox(query).await.ok()?.items;
    let since = items.iter().find(|other| other.id.to_string() == item.view.id)?.since;
    let id = run.id().ok()?;
    items.retain(|other| {
        other.process == run.view.run.process && other.id.run != id && other.since > since && other.escalation.is_none()
    });
    let cases = web.api.cases(caller, items.iter().map(|other| other.id.run).collect()).await;
    items.retain(|other| cases.get(&other.id.run).is_some_and(|case| case.started_by == run.view.run.started_by));
    let next = items.iter().min_by_key(|other| other.since)?.id;
    let actions = web.allowed_by(caller, [next], NEXT_BYTES_MAX).await.ok()?.remove(&next)?;
    CallList::new(Allowed::of(&actions, &visitor.clock)).map(|calls| CallList { has_headline: true, ..calls })
}
