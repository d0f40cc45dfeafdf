//! Who is to act on a run, in words.

use agentprocess::time::Timestamp;
use quorate_model::admin::{FoundRun, OpenStep};
use quorate_proto::Caller;
use quorate_service::api::Names;

use super::super::time::Clock;

/// A person, group, agent or the server. Each has its own mark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ActorBadge {
    /// `group`, `agent`, `server`, or nothing for a person.
    pub(super) class: &'static str,
    pub(super) name: String,
}

impl ActorBadge {
    pub(super) fn new(class: &'static str, name: &str) -> Self {
        Self { class, name: name.to_owned() }
    }

    /// Shows a person by name and address.
    pub(super) fn use_name(&mut self, names: &Names) {
        if self.class.is_empty() {
            self.name = names.of(&self.name);
        }
    }

    pub(super) fn named(mut self, names: &Names) -> Self {
        self.use_name(names);
        self
    }

    /// Who is to act on an open step.
    pub(super) fn of(step: &OpenStep) -> Self {
        let group = step.assigned_to.as_ref().and_then(|assigned| assigned.group.as_deref());
        let person = step.assigned_to.as_ref().and_then(|assigned| assigned.person.as_deref());
        match (group, person, &step.claimed_by, &*step.kind) {
            (Some(group), ..) => Self::new("group", group),
            (_, Some(person), ..) => Self::new("", person),
            (.., Some(agent), _) => Self::new("agent", agent),
            (.., "agent" | "task" | "approve" | "finish") if step.state == "waiting" => {
                Self::new("server", "A closed gate")
            }
            (.., "agent") => Self::new("agent", "An agent"),
            (.., "wait_for") => Self::new("server", "An event"),
            _ => Self::new("server", "Time"),
        }
    }
}

/// A state as a word with an icon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StateBadge {
    pub(super) class: &'static str,
    pub(super) icon: &'static str,
    pub(super) text: &'static str,
}

const OVERDUE: StateBadge = StateBadge { class: "late", icon: "i-overdue", text: "Overdue" };
const WAITING: StateBadge = StateBadge { class: "wait", icon: "i-waiting", text: "Waiting" };
const ACTIVE: StateBadge = StateBadge { class: "now", icon: "i-now", text: "Active" };
const ENDED: StateBadge = StateBadge { class: "off", icon: "i-end", text: "Ended" };
const CANCELLED: StateBadge = StateBadge { class: "off", icon: "i-failed", text: "Cancelled" };

impl StateBadge {
    fn of_step(step: &OpenStep) -> Self {
        match &*step.state {
            _ if step.overdue => OVERDUE,
            "claimed" | "ready" => ACTIVE,
            _ => WAITING,
        }
    }

    pub(super) fn of_run(run: &FoundRun) -> Self {
        match &*run.state {
            "ended" => ENDED,
            "cancelled" => CANCELLED,
            _ if run.open.iter().any(|step| step.overdue) => OVERDUE,
            "active" => ACTIVE,
            _ => WAITING,
        }
    }
}

/// A step that somebody is to do.
pub(super) struct PendingStep {
    pub(super) tag: StateBadge,
    pub(super) id: String,
    pub(super) step: String,
    pub(super) who: ActorBadge,
    pub(super) hint: Option<String>,
    /// The page on which the visitor can decide.
    pub(super) link: Option<String>,
    /// Id of the work item, if the visitor may reassign it.
    pub(super) reassignable: Option<String>,
    /// The id of the step and its holder, if the visitor may end the claim.
    pub(super) endable: Option<(String, String)>,
}

/// Lists who has to act next in a run. Those who are late come first, and the server last.
pub(super) fn moves(run: &FoundRun, caller: &Caller, is_owner: bool, clock: &Clock) -> Vec<PendingStep> {
    let mut open: Vec<_> = run.open.iter().collect();
    open.sort_by_key(|step| (!step.overdue, step.assigned_to.is_none(), step.kind.starts_with("wait")));
    let moves = open.into_iter().map(|step| {
        let time = |text: &Option<String>| Some(clock.exact(Timestamp::parse(text.as_deref()?)?).text);
        let waits = if step.state == "ready" { "Paused until" } else { "Until" };
        let until = time(&step.fires).map(|time| format!("{waits} {time}"));
        let obstacle = run.obstacle(step, caller).filter(|_| is_asked(step, caller));
        let hint = obstacle.clone().or(until).or_else(|| time(&step.due).map(|time| format!("Due {time}")));
        let item = step.work_item.as_ref().filter(|_| is_asked(step, caller));
        let link = item.map(|item| format!("/runs/{}/items/{item}", run.id));
        let is_taken = item.and_then(|item| run.item_rules.get(item)).is_some_and(|rules| rules.taken_from.is_some());
        let is_own = link.is_some()
            && obstacle.is_none()
            && !is_taken
            && step.assigned_to.as_ref().is_some_and(|assigned| assigned.group.is_none());
        let reassignable = step.work_item.clone().filter(|_| is_owner || is_own);
        let endable = step.claimed_by.clone().filter(|_| is_owner).map(|holder| (step.id.clone(), holder));
        PendingStep {
            tag: StateBadge::of_step(step),
            id: step.id.clone(),
            step: clock.titles.step(&step.id),
            who: ActorBadge::of(step),
            hint,
            link,
            reassignable,
            endable,
        }
    });
    moves.collect()
}

/// Whether the step waits for this person. The server decides it again when they act.
fn is_asked(step: &OpenStep, caller: &Caller) -> bool {
    let Some(assigned) = &step.assigned_to else { return false };
    let is_me = |person: &str| person.eq_ignore_ascii_case(caller.person.as_deref().unwrap_or(&caller.id));
    assigned.group.as_ref().is_some_and(|group| caller.groups.contains(group))
        || assigned.person.as_deref().is_some_and(is_me)
}
