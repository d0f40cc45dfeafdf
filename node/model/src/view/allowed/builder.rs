//! Makes the calls of one view.

use agentprocess::json::Value;
use quorate_statemachine::shard::actions::secrets::overlaps;
use quorate_statemachine::shard::actions::view::RESULT_BYTES_MAX;

use super::arguments::{self, Budget, ROOM, Source};
use super::history::with_values;
use super::place::TITLE_CHARS_MAX;
use super::{AllowedCall, Argument, Corrected, state_text};
use crate::sentence::title;
use crate::view::Actions;
use crate::view::actions::{Action, BoundCall};
use crate::view::shown::{AnyFormat, one_line};
use crate::view::visible::{exact_json, visible, visible_lines};

/// Maximum length of a tool's description as shown, since tools write pages of advice for models.
const DESCRIPTION_CHARS_MAX: usize = 200;

pub(super) struct Builder<'a> {
    actions: &'a Actions,
    format: AnyFormat<'a>,
    pub(super) budget: Budget,
    /// An action with the latest rule, and what all calls with that rule have in common.
    latest: Option<(Action, AllowedCall)>,
}

/// The start of a tool's text, on one line.
fn excerpt(text: &str, max: usize) -> Option<String> {
    let start = &text[..text.floor_char_boundary(max * 2 * size_of::<char>())];
    Some(visible(&one_line(start, max))).filter(|line| !line.is_empty())
}

fn start_of_result(text: &str) -> String {
    let start = &text[..text.floor_char_boundary(RESULT_BYTES_MAX)];
    visible_lines(start) + if start.len() < text.len() { " …" } else { "" }
}

fn has_same_rule(one: &Action, other: &Action) -> bool {
    let [shown, other_shown] = [one, other].map(|it| it.show.iter().map(|(at, show)| (at, &show.title, &show.kind)));
    one.tool == other.tool && one.amount == other.amount && shown.eq(other_shown)
}

impl<'a> Builder<'a> {
    pub(super) fn new(actions: &'a Actions, format: AnyFormat<'a>) -> Self {
        Self { actions, format, budget: Budget { room: ROOM, ..Budget::default() }, latest: None }
    }

    fn blank_call(&mut self, action: &Action) -> AllowedCall {
        if let Some((_, call)) = self.latest.as_ref().filter(|(latest, _)| has_same_rule(latest, action)) {
            return call.clone();
        }
        self.budget.blank_rows.clear();
        let definition = self.actions.definitions.get(&action.tool);
        let own_title = definition.and_then(|it| excerpt(it.title.as_deref()?, TITLE_CHARS_MAX));
        let name = action.tool.split_once('/').map_or(action.tool.as_str(), |(_, name)| name);
        let call = AllowedCall {
            tool: visible(&action.tool),
            title: own_title.unwrap_or_else(|| visible(&title(name))),
            description: definition.and_then(|it| excerpt(it.description.as_deref()?, DESCRIPTION_CHARS_MAX)),
            destination: definition.and_then(|it| it.destination.as_deref()).map(visible),
            is_destructive: definition.is_some_and(|it| it.destructive == Some(true)),
            ..AllowedCall::default()
        };
        self.latest = Some((action.clone(), call.clone()));
        call
    }

    pub(super) fn action(&mut self, action: &Action) -> AllowedCall {
        let mut call = AllowedCall {
            action: Some(action.action),
            template: action.headline.clone(),
            needs: action.needs.clone(),
            exact: exact_json(&action.arguments),
            step: action.executed_in.clone(),
            state: action.state.clone(),
            tag: (action.state != "open").then(|| state_text(&action.state)),
            result: action.result.as_str().filter(|result| !result.is_empty()).map(start_of_result),
            ..self.blank_call(action)
        };
        let source = Source::Action(action, self.actions.definitions.get(&action.tool).map(|it| &it.input_schema));
        arguments::fill(&mut call, &action.arguments.clone().into(), source, self.format, &mut self.budget);
        if action.arguments.is_empty() {
            call.notes.insert(0, "It has no arguments.".to_owned());
        }
        if let Some(takeover) = &action.passed_over {
            call.tag = Some("Perhaps executed by hand");
            let by = visible(&self.format.person(&takeover.by));
            call.notes.push(format!("{by} has completed its step without it, and may have executed it by hand."));
        }
        if !action.corrected.is_empty() {
            self.add_corrections(&mut call, action);
        }
        call
    }

    /// Takes the old values from the view of the agent's own call, which has their currency.
    fn add_corrections(&mut self, call: &mut AllowedCall, action: &Action) {
        let values = action.corrected.iter().filter_map(|it| Some((it.pointer.as_str(), it.from.as_ref()?)));
        let arguments = with_values(&action.arguments, values);
        let original = self.action(&Action { arguments, corrected: Vec::new(), ..action.clone() });
        for change in &action.corrected {
            let is_changed = |row: &Argument| overlaps(&change.pointer, &row.pointer);
            let Some(old) = original.arguments.iter().find(|old| is_changed(old)) else { continue };
            let Some(row) = call.arguments.iter_mut().find(|row| is_changed(row)) else { continue };
            row.corrected = (old.raw != row.raw).then(|| Corrected {
                from: old.value.clone(),
                by: visible(&self.format.person(&change.by)),
                typed: old.input.as_ref().map_or_default(|input| input.typed.clone()),
            });
        }
    }

    pub(super) fn bound(&mut self, bound: &BoundCall) -> AllowedCall {
        let tool = bound.tool.as_deref().map_or_else(|| "Receipt".to_owned(), visible);
        let mut call = AllowedCall {
            title: tool.clone(),
            tool,
            exact: exact_json(&bound.arguments),
            step: bound.step.clone(),
            ..AllowedCall::default()
        };
        let values = Value::from(bound.arguments.clone());
        arguments::fill(&mut call, &values, Source::Data(&bound.paths), self.format, &mut self.budget);
        for (name, path) in bound.paths.iter().filter(|(name, _)| bound.arguments.get(name).is_none()) {
            call.notes.push(visible(&format!("{name} is bound to {path}, which the run lacks.")));
            call.caveats.push(visible(&format!("without {name}")));
        }
        let step = self.format.titles().step(&bound.step);
        if bound.tool.is_none() {
            call.notes.push(format!("The step “{step}” gets a signed receipt of this approval."));
            return call;
        }
        let count = match bound.count {
            Some(1) => "once".to_owned(),
            Some(count) => format!("up to {count} times"),
            None => "any number of times".to_owned(),
        };
        call.notes.push(format!("The step “{step}” may call it {count}."));
        call.caveats.extend((bound.count != Some(1)).then_some(count));
        let free = bound.free.as_ref().map_or_else(|| "all arguments".to_owned(), |names| visible(&names.join(", ")));
        if !free.is_empty() {
            call.notes.push(format!("The agent chooses {free}."));
            call.caveats.push(format!("the agent chooses {free}"));
        }
        call
    }
}
