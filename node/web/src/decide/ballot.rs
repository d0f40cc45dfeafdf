//! The choices of a work item, and what each leads to.

use agentprocess::{StepKind, Target};
use quorate_model::sentence::{AWAITS_SECOND_PERSON, after, leads_to};
use quorate_proto::question::{Answer, Offer, QuestionKind};

use crate::form::FormData;
use crate::item::run::{Item, Run};
use crate::lists::group_name;

/// A choice. Its button shows once it is chosen.
#[derive(Clone, Debug)]
pub(super) struct DecisionOption {
    /// The form value, which [`super::send::decision`] reads.
    pub(super) value: String,
    /// Which of the style's classes `pick-…` and `on-…` it uses: `yes`, `omit`, `hand`, `third`, `no` or `end`.
    pub(super) class: &'static str,
    pub(super) title: String,
    pub(super) key: String,
    /// The icon: `on`, `return` or `stop`.
    pub(super) icon: &'static str,
    /// What happens then. The name stands out.
    pub(super) text: String,
    pub(super) name: String,
    pub(super) is_chosen: bool,
}

pub(super) struct DecisionOptions {
    pub(super) heading: String,
    pub(super) ways: Vec<DecisionOption>,
    /// The option that ends the run. It is kept apart, so that nobody chooses it by mistake.
    pub(super) end: Option<DecisionOption>,
    /// The classes and texts of the buttons.
    pub(super) buttons: Vec<(&'static str, String)>,
    /// The classes of the ways that need a note.
    pub(super) note: &'static str,
    /// Whether a note is possible without being needed.
    pub(super) is_note_free: bool,
    /// Whether the person chooses the next step here, and says why.
    pub(super) has_routes: bool,
    /// The titles of the choices that others have, each with the reason why this person lacks it.
    pub(super) refused: Vec<(String, String)>,
}

impl DecisionOptions {
    pub(super) fn new(run: &Run, item: &Item, offer: &Offer, posted: &FormData) -> Self {
        let chosen = posted.one("decision");
        let step = run.step(item);
        let subject = run.name();
        let way = |value: &str, class, way_title: &str, key: &str, icon| {
            let decision = match value {
                "accepted" | "corrected" => "completed",
                "returned" if offer.needs_second_person(Answer::Return) => AWAITS_SECOND_PERSON,
                other => other,
            };
            let then = after(&run.version.process, &run.titles, item.step, decision);
            let (text, name) = then.map_or_else(
                || ("Next:".to_owned(), "the route of the result".to_owned()),
                |then| (then.text, then.name),
            );
            DecisionOption {
                value: value.to_owned(),
                class,
                title: way_title.to_owned(),
                key: key.to_owned(),
                icon,
                text,
                name,
                is_chosen: chosen == Some(value),
            }
        };
        let end = Some(way("failed", "end", "End as failed", "x", "stop"));
        let end_button = ("end", "End the run as failed".to_owned());
        let give_back = |class| way("returned", class, "Return it", "b", "return");
        let mut refused = Vec::new();
        let (heading, ways, end, buttons, note) = if let StepKind::Approve { on_reject, .. } = &step.kind {
            let icon = if on_reject.is_some() { "return" } else { "stop" };
            let ways = vec![way("approved", "yes", "Approve", "a", "on"), way("rejected", "no", "Reject", "r", icon)];
            let buttons = vec![("yes", format!("Approve {subject}")), ("no", "Reject".to_owned()), end_button];
            ("Your decision", ways, end, buttons, "")
        } else if item.view.candidate().is_some() {
            let accept = way("accepted", "yes", "Accept the result", "a", "on");
            let ways = vec![accept, way("corrected", "third", "Correct it", "c", "on"), give_back("no")];
            let complete = ("third", "Complete with your result".to_owned());
            let buttons =
                vec![("yes", "Accept the result".to_owned()), complete, ("no", "Return it".to_owned()), end_button];
            ("Is the result right?", ways, end, buttons, "on-no on-end")
        } else if item.view.is_escalated() {
            let fail = DecisionOption { class: "no", ..way("failed", "no", "End the run as failed", "x", "stop") };
            let returned =
                returning(offer).map_or_else(|| give_back("yes"), |title| way("returned", "yes", title, "b", "on"));
            let with_later_calls = |way: DecisionOption| DecisionOption {
                text: format!("Any later calls are executed. {}", way.text),
                ..way
            };
            let all = [
                (Answer::Return, returned.title.clone(), returned),
                (
                    Answer::Skip,
                    "Go on without this action".to_owned(),
                    with_later_calls(way(SKIPPED, "omit", "Skip it", "s", "on")),
                ),
                (
                    Answer::ExecutedByHand,
                    "Record it as executed".to_owned(),
                    with_later_calls(way(EXECUTED_BY_HAND, "hand", "It was executed by hand", "h", "on")),
                ),
                (
                    Answer::Complete,
                    "Complete with your result".to_owned(),
                    way("completed", "third", "Do it yourself", "c", "on"),
                ),
                (Answer::Fail, end_button.1, fail),
            ];
            refused.extend(
                all.iter().filter_map(|(answer, _, way)| Some((way.title.clone(), offer.refusal(*answer)?.to_owned()))),
            );
            let offered = all.into_iter().filter(|(answer, ..)| offer.has(*answer));
            let (buttons, ways) = offered.map(|(_, button, way)| ((way.class, button), way)).unzip();
            ("What should happen?", ways, None, buttons, "on-yes on-omit on-hand on-no")
        } else {
            let routes = routes(run, item, posted);
            let has_routes = !routes.is_empty();
            let complete = DecisionOption {
                is_chosen: chosen.is_none_or(|chosen| !matches!(chosen, "failed" | "")),
                ..way("completed", "yes", "Complete", "c", "on")
            };
            let heading = if has_routes { "Where does it go next?" } else { "When you are done" };
            let ways = if has_routes { routes } else { vec![complete] };
            (heading, ways, end, vec![("yes", "Complete this task".to_owned()), end_button], "on-end")
        };
        let has_routes = ways.iter().any(|way| way.value.starts_with(ROUTE));
        Self {
            heading: heading.to_owned(),
            ways,
            end,
            buttons,
            note,
            is_note_free: note.is_empty(),
            has_routes,
            refused,
        }
    }
}

impl DecisionOptions {
    /// Removes the options that allow calls, on a page that cannot show those calls.
    pub(super) fn remove_approval(&mut self) {
        self.ways.retain(|way| way.class != "yes");
        self.buttons.retain(|(class, _)| *class != "yes");
    }

    /// For templates: whether a button goes back, or ends the run.
    #[expect(clippy::unused_self, reason = "templates call methods only")]
    pub(super) fn is_bad(&self, class: &str) -> bool {
        matches!(class, "no" | "end")
    }
}

/// What a return does, if it can cause a call.
fn returning(offer: &Offer) -> Option<&'static str> {
    let asks = |kinds: &[QuestionKind]| kinds.iter().any(|kind| offer.asks(*kind));
    if offer.needs_second_person(Answer::Return) {
        Some("Allow the call")
    } else if offer.checks_again {
        Some("Check again, and execute the call if it fits")
    } else if offer.has_stopped_call() {
        // The stored note of a stopped call quotes this label.
        Some("Make the call anyway")
    } else if offer.asks(QuestionKind::ExpiredApproval) {
        Some("Approve it again, and execute the call")
    } else if asks(&[QuestionKind::PassedOverAction, QuestionKind::ChangedTool, QuestionKind::EscalatedActions]) {
        Some("Execute the open calls")
    } else if asks(&[QuestionKind::MissingResult, QuestionKind::ImpossibleAction]) {
        Some("Retry the open calls")
    } else {
        offer.return_executes_calls().then_some("Let the agents execute its calls")
    }
}

/// The choices that the tool `decide` lacks.
pub(super) const SKIPPED: &str = "skipped";
pub(super) const EXECUTED_BY_HAND: &str = "made_by_hand";
/// The prefix before the id of the next step, in the value of a choice.
pub(super) const ROUTE: &str = "to.";

/// The steps to choose from when the work is done.
pub(super) fn routes(run: &Run, item: &Item, posted: &FormData) -> Vec<DecisionOption> {
    let Some(work) = run.step(item).work() else { return Vec::new() };
    let route = |(index, route): (usize, &agentprocess::Route)| {
        let to = run.version.process.target_name(route.to);
        let then = leads_to(&run.version.process, &run.titles, route.to);
        let value = format!("{ROUTE}{to}");
        DecisionOption {
            is_chosen: posted.one("decision") == Some(&value) || posted.one("next") == Some(to),
            value,
            class: "yes",
            title: if route.to == Target::Join { "Finish this branch".to_owned() } else { run.titles.step(to) },
            key: (index + 1).to_string(),
            icon: "on",
            text: match &route.when {
                Some(when) => format!("{}. {}", when.trim_end_matches('.'), then.text),
                None => then.text,
            },
            name: then.name,
        }
    };
    work.next.routes().iter().enumerate().map(route).collect()
}

/// Who may decide, in words.
pub(super) fn deciders(run: &Run, item: &Item) -> String {
    let assigned = &item.view.assigned_to;
    let Some(group) = assigned.group.as_deref() else {
        return format!("Only {} may decide.", assigned.person.as_deref().unwrap_or("one person"));
    };
    let group = group_name(&run.version, &run.titles, &item.view.step_id, group).unwrap_or_else(|| group.to_owned());
    format!("Anybody in {group} may decide. The first decision counts.")
}

#[cfg(test)]
mod tests {
    use quorate_statemachine::shard::questions::table::{Check, rows};

    use super::*;

    #[test]
    fn the_button_of_each_return_that_can_cause_a_call_says_so() {
        for kind in QuestionKind::ALL.iter().copied() {
            let Some((_, checks)) = rows(kind).iter().find(|(answer, _)| *answer == Answer::Return) else { continue };
            let shows_calls = checks.contains(&Check::Shown);
            let offer = Offer { question: vec![kind.as_str().to_owned()], shows_calls, ..Offer::default() };
            let is_about_calls = !matches!(kind, QuestionKind::Escalation | QuestionKind::UnsureCheck);
            assert_eq!(returning(&offer).is_some_and(|button| button.contains("call")), is_about_calls, "{kind:?}");
        }
    }
}
