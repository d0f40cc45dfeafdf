//! Writes the notes of 0.4.0, and turns them into questions again.

use std::collections::BTreeSet;

use quorate_proto::RunId;
use quorate_proto::actions::Show;
use quorate_proto::amount::{Amount, minor_digits};
use quorate_proto::question::{Breach, LimitUnit, Question, StopCause, StoppedCall};
use quorate_proto::released_texts::{NEEDS_CHECK, WAITS};

/// The last line of a note about a stopped call.
pub const CHOICES: &str = "To allow it, choose “Make the call anyway” (returned). If it has happened, choose “Do it yourself” \
                           (completed). Otherwise, choose “End the run as failed” (failed).";
pub const SKIP_CHOICE: &str = "To go on without this action, choose “Skip it” (skipped).";
const LATER_ACTIONS: &str = "More actions wait behind it. They are not made if you complete the step or end the run.";

const ACTION: &str = "Action ";
const UNKNOWN: &str = "The outcome of a call of ";
const FAILED: &str = "A call has failed: ";
const BLOCKED: &str = "This step had called tools before a gate blocked it.";
const CHANGED: &str = "The tool ";
const PASSED_OVER: &str = "This step was completed before without action ";
const WAITS_ADVICE: &str = "A cancellation or a payment can have been lost. Check that. Then an owner cancels the run, or confirms \
                            it among the restored runs (quorate runs restored).";
const CHECK_ADVICE: &str = "Check that in the other system. If the step took effect, complete it. If it is still to be done, an \
                            owner gives it back to the agents.";
const DASH: &str = "- ";
const FACTS_MAX: usize = 12;

pub(crate) fn write(question: &Question) -> String {
    let note = match question {
        Question::UnknownCall { call, tool } => format!(
            "{UNKNOWN}{tool} is unknown.\nCheck in that system whether call {call} took effect. An owner of the process or an \
             operator then answers “It happened” or “It did not happen”, and the step goes on."
        ),
        Question::FailedAction { call, tool } => format!(
            "{FAILED}{tool}.\nThe actions after call {call} wait. An owner of the process or an operator answers “It happened”, \
             “It did not happen” or “Skip it”. The step then goes on, unless it has one route and all its actions are skipped."
        ),
        Question::CallsBeforeBlock {} => format!(
            "{BLOCKED}\nCheck in those systems whether its calls took effect. If they did, complete this step. If not, give it back \
             to the agents."
        ),
        Question::StoppedCall(stopped) => stopped_call(stopped).join("\n"),
        Question::ChangedTool { action, tool, .. } => format!(
            "{CHANGED}{tool} has changed since action {action} was proposed.\nIts arguments may mean something else now. If the \
             action is still right, give this step back to the agents."
        ),
        Question::PassedOverAction { action, tool, .. } => format!(
            "{PASSED_OVER}{action}, of {tool}.\nCheck that nobody has made it by hand. Then give this step back to the agents."
        ),
        Question::MissingResult { action, why, .. } | Question::ImpossibleAction { action, why } => format!(
            "{ACTION}{action} cannot be made.\n{why} The actions after it wait. Repair the cause and give this step back to the \
             agents, or do the rest by hand and complete it."
        ),
        Question::Restored { needs_check, facts } => doubt(*needs_check, facts.iter().map(String::as_str)),
        // No rule has `valid_for` below feature level 6.
        Question::ExpiredApproval { action, .. } => format!("{ACTION}{action} cannot be made."),
        // Nor does any level below 8 ask this.
        Question::PassedOverCall { tool, .. } => format!("A call of {tool} cannot be made."),
    };
    let skip = question.can_skip().then_some(SKIP_CHOICE);
    let choices = matches!(question, Question::StoppedCall(_)).then_some(CHOICES);
    [Some(note.as_str()), skip, choices].into_iter().flatten().collect::<Vec<_>>().join("\n")
}

/// The note of 0.3.0. `step` is the id of the step.
pub(super) fn unknown_call_at_level_4(run: RunId, step: &str, call: u32, tool: &str) -> String {
    format!(
        "{UNKNOWN}{tool} is unknown.\nCheck in that system whether call {call} took effect. If it did, complete this step. If not, \
         give it back to the agents. Where the bindings limit the calls, an owner must free this one first: \
         `quorate runs free-call {run} {step} {call} --reason TEXT`"
    )
}

/// The lines before the choices.
pub(crate) fn stopped_call(
    StoppedCall { tool, action, key, causes, has_later_actions, .. }: &StoppedCall,
) -> Vec<String> {
    let name = |cause: &StopCause| match cause {
        StopCause::Limit { name, .. } => format!("the limit {name}"),
        StopCause::IntentRecord { .. } => "a possible call of another cluster".to_owned(),
    };
    let names = Vec::from_iter(causes.iter().map(name).collect::<BTreeSet<_>>()).join(" and ");
    let mut lines = vec![match action {
        Some(action) => format!("{ACTION}{action}, of {tool}, needs a decision because of {names}."),
        None => format!("A call of {tool} needs a decision because of {names}."),
    }];
    lines.extend(causes.iter().map(|cause| match cause {
        StopCause::Limit { name, breach, .. } => breach_text(name, breach),
        StopCause::IntentRecord { at, once_for, .. } => {
            let what = once_for.as_ref().map(|name| format!("a call with the same value of the limit {name}"));
            format!(
                "Another cluster, such as this one before a restore, was about to make {}{}. Check in the other system whether it \
                 happened. The idempotency key of this call is {key}.",
                what.as_deref().unwrap_or("this call"),
                at.map_or_default(|at| format!(" at {at}"))
            )
        }
    }));
    lines.extend(has_later_actions.then(|| LATER_ACTIONS.to_owned()));
    lines
}

fn breach_text(name: &str, breach: &Breach) -> String {
    match breach {
        Breach::CannotJudge { why } => format!("The limit {name} cannot judge it: {why}."),
        Breach::Repeated { values, first_at, run } => {
            let place = run.map_or_default(|run| format!(", in run {run}"));
            let first = first_at.map_or_default(|at| format!(" Another such action began at {at}{place}."));
            format!("The limit {name} allows one action for the same {}.{first}", values.join(" and "))
        }
        Breach::Full { at_most, used, added, unit, period, for_each } => {
            let (text, noun): (&dyn Fn(Amount) -> String, _) = match unit {
                LimitUnit::Actions {} => (&|count| amount_text(count, "", None), " actions"),
                LimitUnit::Amount { currency, show } => (&|amount| amount_text(amount, currency, show.as_deref()), ""),
                // No counter has this unit below feature level 6.
                LimitUnit::Money { .. } => (
                    &|amount| unit.money(amount).map_or_else(|| amount_text(amount, "", None), |it| it.to_string()),
                    "",
                ),
            };
            let scope =
                if for_each.is_empty() { String::new() } else { format!(" for each {}", for_each.join(" and ")) };
            let state = used.map_or_else(|| "It has no room".to_owned(), |used| format!("{} are used", text(used)));
            format!(
                "The limit {name} allows {}{noun} in {period}{scope}. {state}, and this action adds {}.",
                text(*at_most),
                text(*added)
            )
        }
        Breach::Restored { at, process } => format!(
            "The limit {name} may lack calls, since the cluster was restored at {at}. An owner ends these questions with \
             `quorate process limits {process} --confirm`."
        ),
        Breach::NotStored {} => format!("The note of the earlier work item says why the limit {name} stops it."),
    }
}

/// Formats an amount, such as `45.00 EUR` for 4500 cents. `counted` is the counter's currency, or empty if it adds all currencies.
fn amount_text(amount: Amount, counted: &str, show: Option<&Show>) -> String {
    let plain = amount.to_number().canonical();
    let Some(show) = show else { return format!("{plain} {counted}").trim_end().to_owned() };
    let fixed = show.currency.as_deref().filter(|currency| !currency.starts_with('/'));
    let currency = Some(counted).filter(|code| !code.is_empty()).or(fixed);
    let in_major_units = currency.and_then(|code| {
        let digits = minor_digits(code);
        let number = amount.shifted(if show.minor_units { digits } else { 0 })?.to_number();
        let (whole, fraction) = number.as_str().split_once('.').unwrap_or((number.as_str(), ""));
        let padded = format!("{whole}.{fraction:0<width$}", width = digits as usize);
        Some(format!("{} {}", padded.trim_end_matches('.'), code.to_ascii_uppercase()))
    });
    in_major_units.unwrap_or_else(|| if show.minor_units { format!("{plain} minor units") } else { plain })
}

/// The stored form of a doubt after a restore: its kind, and a line with a dash for each fact.
pub(crate) fn doubt<'a>(needs_check: bool, facts: impl IntoIterator<Item = &'a str>) -> String {
    let mut seen = BTreeSet::new();
    let facts: Vec<_> = facts.into_iter().filter(|fact| seen.insert(*fact)).collect();
    let (heading, advice) = if needs_check { (NEEDS_CHECK, CHECK_ADVICE) } else { (WAITS, WAITS_ADVICE) };
    let mut lines = vec![heading.to_owned()];
    lines.extend(facts.iter().take(FACTS_MAX).map(|fact| format!("{DASH}{}", fact.replace(char::is_control, " "))));
    if facts.len() > FACTS_MAX {
        lines.push(format!("{DASH}and more, which the list of undone items has"));
    }
    lines.push(advice.to_owned());
    lines.join("\n")
}

pub(crate) fn doubt_needs_check(note: &str) -> bool {
    !note.starts_with(WAITS)
}

pub(crate) fn doubt_facts(note: &str) -> impl Iterator<Item = &str> {
    note.lines().filter_map(|line| line.strip_prefix(DASH))
}

/// The question of a note that the server has written. It lacks what only the [subjects](super::subjects) have: the key and the causes
/// of a stopped call, and the schema of a changed tool.
pub fn read(note: &str) -> Question {
    let between = |start: &str, end: &str| {
        let rest = note.split_once(start).map_or("", |(_, rest)| rest);
        rest.split_once(end).map_or(rest, |(part, _)| part).to_owned()
    };
    let number = |start: &str, end: &str| between(start, end).parse().unwrap_or_default();
    let can_skip = note.contains(SKIP_CHOICE);
    if note.starts_with(UNKNOWN) {
        Question::UnknownCall { call: number("whether call ", " "), tool: between(UNKNOWN, " ") }
    } else if note.starts_with(FAILED) {
        Question::FailedAction { call: number("after call ", " "), tool: between(FAILED, ".\n") }
    } else if note.starts_with(BLOCKED) {
        Question::CallsBeforeBlock {}
    } else if note.ends_with(CHOICES) {
        Question::StoppedCall(StoppedCall {
            tool: between(" of ", " ").trim_end_matches(',').to_owned(),
            action: note.starts_with(ACTION).then(|| number(ACTION, ",")),
            key: String::new(),
            causes: Vec::new(),
            has_later_actions: note.contains(LATER_ACTIONS),
            can_skip,
            first_person: Vec::new(),
            first_limits: None,
        })
    } else if note.starts_with(CHANGED) {
        let action = number("since action ", " ");
        Question::ChangedTool {
            action,
            tool: between(CHANGED, " "),
            schema: String::new(),
            can_skip,
            definition: None,
            moved: None,
        }
    } else if note.starts_with(PASSED_OVER) {
        Question::PassedOverAction {
            action: number(PASSED_OVER, ","),
            tool: between(", of ", ".\n"),
            can_skip,
            earlier: None,
        }
    } else if note.starts_with(ACTION) {
        // Without a skip, the two have the same note.
        let (action, why) = (number(ACTION, " "), between("\n", " The actions after it wait."));
        if can_skip {
            Question::MissingResult { action, why, can_skip }
        } else {
            Question::ImpossibleAction { action, why }
        }
    } else if note.starts_with(WAITS) || note.starts_with(NEEDS_CHECK) {
        Question::Restored {
            needs_check: doubt_needs_check(note),
            facts: doubt_facts(note).map(str::to_owned).collect(),
        }
    } else {
        // A doubt of 0.3.0 has its facts in one paragraph.
        Question::Restored { needs_check: true, facts: note.lines().skip(1).map(str::to_owned).collect() }
    }
}

/// Whether this note ends a claim before an action begins. Such a claim leaves no doubt about what it did.
pub fn stops_action(note: &str) -> bool {
    note.starts_with(ACTION) && note.ends_with(CHOICES)
}
