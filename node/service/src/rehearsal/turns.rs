//! Who can act in a rehearsal, and how.

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use agentprocess::{Assignee, Process, Step, StepKind};
use quorate_model::rehearsal::{ExactObject, MoveKind, Turn, TurnRoute};
use quorate_model::sentence::{exactly, title};
use quorate_model::view::WorkItem;
use quorate_statemachine::shard::head::{StepHead, StepState};

use super::shard::State;
use super::verdicts;

pub(super) const REQUESTER: &str = "The requester";

pub(super) fn start(process: &Process) -> Turn {
    Turn {
        performer: "person".to_owned(),
        who: REQUESTER.to_owned(),
        text: process.description.clone(),
        moves: vec![MoveKind::Start],
        fields: ExactObject(process.inputs.source.clone().unwrap_or_default()),
        ..Turn::default()
    }
}

/// One turn for each open step, in the order of the file.
pub(super) fn open(process: &Process, state: &State, now: Timestamp) -> Vec<Turn> {
    let steps = process.steps.iter().zip(&state.head.steps).filter(|(_, head)| head.is_open());
    steps.filter_map(|(step, head)| turn(process, (step, head), item_of(state, &step.id), now)).collect()
}

pub(super) fn item_of<'a>(state: &'a State, step: &str) -> Option<&'a WorkItem> {
    state.work_items.iter().find(|item| item.step_id == step)
}

fn turn(process: &Process, (step, head): (&Step, &StepHead), item: Option<&WorkItem>, now: Timestamp) -> Option<Turn> {
    let mut turn = match &step.kind {
        _ if head.state == Some(StepState::Blocked) => {
            waiting("An approval that its gate needs does not count.".to_owned())
        }
        StepKind::Parallel { .. } | StepKind::Finish { .. } => return None,
        StepKind::Wait { span, .. } => waiting(format!("The run waits for {}.", exactly(*span))),
        StepKind::WaitUntil { at, .. } => waiting(format!("The run waits until `{}`.", process.path_name(at))),
        StepKind::WaitFor { event, .. } => Turn {
            moves: vec![MoveKind::Event],
            fields: event_fields(),
            event: Some(event.clone()),
            ..waiting(format!("The run waits for the event `{event}`."))
        },
        StepKind::Agent(_) | StepKind::Task { .. } | StepKind::Approve { .. } => working(process, step, item),
    };
    turn.step = Some(step.id.clone());
    turn.overdue = head.due.is_some_and(|due| due <= now);
    turn.until = head.fires.or(head.due).filter(|until| *until > now).map(|until| until.to_string());
    turn.moves.extend(turn.until.is_some().then_some(MoveKind::Skip));
    Some(turn)
}

fn waiting(text: String) -> Turn {
    Turn { performer: "server".to_owned(), who: "The server".to_owned(), text, ..Turn::default() }
}

fn event_fields() -> ExactObject {
    let (mut data, mut fields) = (Object::new(), Object::new());
    data.set("type", "object").set("optional", true);
    fields.set("data", data);
    ExactObject(fields)
}

/// A step of an agent has a work item only while it is escalated.
fn working(process: &Process, step: &Step, item: Option<&WorkItem>) -> Turn {
    let mut turn = Turn {
        performer: if item.is_some() { "person" } else { "agent" }.to_owned(),
        who: item.map_or_else(|| "An agent".to_owned(), |item| who(step, item)),
        text: step.text().unwrap_or_default().to_owned(),
        moves: item.map_or_else(|| vec![MoveKind::Submit, MoveKind::Escalate], decisions),
        ..Turn::default()
    };
    let Some(work) = step.work() else { return turn };
    turn.fields = ExactObject(work.output.source.clone().unwrap_or_default());
    turn.evidence = work.evidence.iter().flatten().map(|kind| kind.as_str().to_owned()).collect();
    let routes = work.next.routes().iter();
    turn.routes =
        routes.map(|r| TurnRoute { to: process.target_name(r.to).to_owned(), when: r.when.clone() }).collect();
    // The work of a person on an escalated step is not checked (ESC-COMPLETE).
    let check = work.check.as_ref().filter(|_| !item.is_some_and(WorkItem::is_escalated));
    turn.verdicts = check.map_or_default(verdicts::possible);
    turn
}

fn who(step: &Step, item: &WorkItem) -> String {
    match step.person().filter(|_| !item.is_escalated()) {
        None => "The escalation group".to_owned(),
        Some(Assignee::Role(role)) => title(role),
        Some(Assignee::Initiator) => REQUESTER.to_owned(),
        Some(Assignee::Path(_)) => item.assignee().unwrap_or_default().to_owned(),
    }
}

fn decisions(item: &WorkItem) -> Vec<MoveKind> {
    let all = [
        ("completed", MoveKind::Submit),
        ("approved", MoveKind::Approve),
        ("rejected", MoveKind::Reject),
        ("returned", MoveKind::Return),
        ("failed", MoveKind::Fail),
    ];
    let offered = all.into_iter().filter(|(name, _)| item.decide.decisions.iter().any(|decision| decision == name));
    item.candidate().map(|_| MoveKind::Accept).into_iter().chain(offered.map(|(_, kind)| kind)).collect()
}
