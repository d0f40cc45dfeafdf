//! The rehearsal in the editor: reads a move from the form, and shows who can act next.

use agentprocess::Document;
use agentprocess::json::{Object, Value};
use agentprocess::map::RunMarks;
use agentprocess::time::Timestamp;
use quorate_model::rehearsal::{Move, MoveKind, ProposedCall, RefusedMove, Turn};
use quorate_model::view::RunData;
use quorate_model::view::instruction::Values;
use quorate_proto::controls::Controls;
use quorate_service::rehearsal::{IsLate, RehearsalResult, rehearse};
use quorate_statemachine::store::Fatal;

use super::words::title;
use crate::form::{self, Field, FormData};
use crate::prose::with_values;
use crate::runs::marks::marks;
use crate::time::{Clock, Moment};
use crate::visitor::Visitor;

pub(super) struct PlayedRehearsal {
    /// The moves as JSON. Those that do not fit the text stay until the next move, since the author may still be typing.
    pub(super) moves: String,
    pub(super) marks: Option<RunMarks>,
    pub(super) panel: Panel,
}

/// The data of the template `rehearsal.html`.
pub(super) struct Panel {
    pub(super) history: Vec<(Moment, String)>,
    pub(super) outcome: Option<String>,
    /// Why a move was not played.
    pub(super) refusal: Option<(String, Vec<String>)>,
    pub(super) turn: Option<TurnForm>,
    /// Ids and titles of the other open steps.
    pub(super) others: Vec<(String, String)>,
    pub(super) data: Vec<(String, String)>,
}

pub(super) struct TurnForm {
    /// The step's id. Empty for the start of the run.
    pub(super) step: String,
    pub(super) title: String,
    pub(super) who: String,
    pub(super) who_class: String,
    /// The step's instructions, as safe HTML.
    pub(super) instructions: String,
    /// What an approval allows, or a step would make.
    pub(super) actions: Option<String>,
    pub(super) until: Option<Moment>,
    pub(super) overdue: bool,
    pub(super) fields: Vec<Field>,
    pub(super) choices: Vec<ChoiceField>,
    pub(super) texts: Vec<TextField>,
    /// The value and label of each button.
    pub(super) buttons: Vec<(&'static str, &'static str)>,
}

pub(super) struct TextField {
    pub(super) name: String,
    pub(super) label: String,
    pub(super) value: String,
}

pub(super) struct ChoiceField {
    pub(super) name: &'static str,
    pub(super) label: &'static str,
    /// The value and label of each option.
    pub(super) options: Vec<(String, String)>,
    pub(super) chosen: usize,
}

/// Does what the form asks. `moves` and `played` are its hidden fields.
pub(super) fn play(
    document: &Document,
    rules: &Controls,
    (moves, played): (&str, usize),
    (visitor, posted): (&Visitor, &FormData),
    (now, is_late): (Timestamp, IsLate<'_>),
) -> Result<PlayedRehearsal, Fatal> {
    let mut moves: Vec<Move> = serde_json::from_str(moves).unwrap_or_default();
    let (button, step) = (posted.one("do").unwrap_or_default(), posted.one("turn").unwrap_or_default());
    let mut keeps_values = !matches!(button, "undo" | "restart") && posted.one("choose").is_none();
    match button {
        "undo" => moves.truncate(played.saturating_sub(1)),
        "restart" => moves.clear(),
        _ => {}
    }
    let mut state = rehearse(document, rules, &moves, now, is_late)?;
    let outdated = |refused: RefusedMove| {
        (format!("Move {} does not fit this text. The rehearsal continues before it.", refused.number), refused.issues)
    };
    let mut refusal = state.report.refused.clone().map(outdated);
    let mut issues = Vec::new();
    // After a change of the text, the form may be that of another visit of the step.
    let shown = find(&state, step).filter(|_| state.report.history.len() == played).cloned();
    let kind = shown.as_ref().and_then(|turn| turn.moves.iter().copied().find(|kind| kind.as_str() == button));
    if let Some((turn, kind)) = shown.as_ref().zip(kind) {
        match read_move(turn, kind, (visitor, posted), now) {
            Ok(next) => {
                let longer: Vec<Move> = moves.iter().take(played).cloned().chain([next]).collect();
                let after = rehearse(document, rules, &longer, now, is_late)?;
                match after.report.refused.clone() {
                    Some(refused) if refused.issues.is_empty() => issues.push(refused.message),
                    Some(refused) => issues = refused.issues,
                    None => (moves, state, keeps_values) = (longer, after, false),
                }
            }
            Err(issue) => issues.push(issue),
        }
        refusal = (!issues.is_empty()).then(|| ("The move was not played".to_owned(), issues.clone()));
    }
    let turn = find(&state, posted.one("choose").unwrap_or(step)).or(state.report.turns.first());
    let nothing = FormData::default();
    let typed = if keeps_values && shown.is_some() { posted } else { &nothing };
    let others = state.report.turns.iter().filter_map(|other| other.step.as_deref());
    let others = others.filter(|id| turn.and_then(|turn| turn.step.as_deref()) != Some(*id));
    let clock = &visitor.clock;
    let moment = |at: &str| clock.moment(Timestamp::parse(at).unwrap_or(now));
    let run_data = Value::Object(state.report.data.0.clone());
    let values = Values { data: &run_data, time: clock };
    let panel = Panel {
        history: state.report.history.iter().map(|entry| (moment(&entry.at), entry.text.clone())).collect(),
        outcome: state.report.outcome.clone(),
        refusal,
        turn: turn.map(|turn| TurnForm::new(turn, (visitor, typed), &issues, values)),
        others: others.map(|id| (id.to_owned(), title(id))).collect(),
        data: state.run.as_ref().map_or_default(|(view, _)| data(&view.data, clock)),
    };
    Ok(PlayedRehearsal {
        moves: serde_json::to_string(&moves).map_err(|error| Fatal(error.to_string()))?,
        marks: state.run.as_ref().map(|(view, changes)| marks(&document.process, view, changes)),
        panel,
    })
}

fn find<'a>(state: &'a RehearsalResult, step: &str) -> Option<&'a Turn> {
    state.report.turns.iter().find(|turn| turn.step.as_deref().unwrap_or_default() == step)
}

fn read_move(
    turn: &Turn,
    kind: MoveKind,
    (visitor, posted): (&Visitor, &FormData),
    now: Timestamp,
) -> Result<Move, String> {
    let text = |name: &str| posted.filled(name).map(|text| text.replace("\r\n", "\n"));
    let mut next = turn.new_move(kind, form::read(&turn.fields.0, posted, &visitor.clock), now)?;
    next.note = text("note").filter(|_| kind.takes_note());
    if kind == MoveKind::Submit {
        (next.files, next.links) = (text("file").into_iter().collect(), text("link").into_iter().collect());
        (next.summary, next.next, next.reason) = (text("summary"), text("next"), text("reason"));
        for (index, tool) in turn.proposes.iter().enumerate() {
            next.actions.extend(ProposedCall::read_typed(tool, &text(&calls_field(index)).unwrap_or_default())?);
        }
        next.check = turn.verdicts.iter().copied().find(|verdict| posted.one("check") == Some(verdict.as_str()));
    }
    Ok(next)
}

/// The name of the field for the tool at this position in [`Turn::proposes`].
fn calls_field(index: usize) -> String {
    format!("calls-{index}")
}

impl TurnForm {
    fn new(turn: &Turn, (visitor, typed): (&Visitor, &FormData), issues: &[String], values: Values<'_>) -> Self {
        let prefix = match (&turn.step, &turn.event) {
            (None, _) => "inputs",
            (Some(_), Some(_)) => "event",
            (Some(_), None) => "output",
        };
        Self {
            step: turn.step.clone().unwrap_or_default(),
            title: turn.step.as_deref().map_or_else(|| "Start".to_owned(), title),
            who: turn.who.clone(),
            who_class: turn.performer.clone(),
            instructions: with_values(&turn.text, values),
            actions: turn.actions.clone(),
            until: turn.until.as_deref().and_then(Timestamp::parse).map(|until| visitor.clock.moment(until)),
            overdue: turn.overdue,
            fields: form::fields(&turn.fields.0, typed, (prefix, issues), &visitor.clock),
            choices: choices(turn, typed, values),
            texts: texts(turn, typed),
            buttons: turn.moves.iter().map(|kind| (kind.as_str(), turn.label(*kind))).collect(),
        }
    }
}

fn choices(turn: &Turn, typed: &FormData, values: Values<'_>) -> Vec<ChoiceField> {
    let routes = turn.routes.iter().map(|route| {
        let when = route.when.as_ref().map_or_default(|when| format!(": {}", values.plain(when)));
        (route.to.clone(), format!("{}{when}", title(&route.to)))
    });
    let verdicts = turn.verdicts.iter().map(|verdict| (verdict.as_str().to_owned(), title(verdict.as_str())));
    let field = |name: &'static str, label: &'static str, options: Vec<(String, String)>| {
        let chosen = options.iter().position(|(value, _)| typed.one(name) == Some(value.as_str())).unwrap_or(0);
        (!options.is_empty()).then_some(ChoiceField { name, label, options, chosen })
    };
    let all =
        [field("next", "Next step", routes.collect()), field("check", "Verdict of the check", verdicts.collect())];
    all.into_iter().flatten().collect()
}

/// Texts that decide nothing are filled in, so that an author types only the values of the process.
fn texts(turn: &Turn, typed: &FormData) -> Vec<TextField> {
    let all = [
        (!turn.routes.is_empty(), "reason", "Why this next step", "It fits this case."),
        (turn.needs("file"), "file", "Name of a file as evidence (nothing is uploaded)", "report.pdf"),
        (turn.needs("link"), "link", "Link as evidence", "https://example.com/record"),
        (turn.moves.contains(&MoveKind::Submit), "summary", "What was done", "Done."),
        (
            turn.moves.iter().any(|kind| kind.takes_note()),
            "note",
            "Note (needed to escalate, reject, return or end)",
            "",
        ),
    ];
    let shown = all.into_iter().filter(|(is_shown, ..)| *is_shown);
    let field = |name: String, label: String, usual: &str| {
        let value = typed.one(&name).unwrap_or(usual).to_owned();
        TextField { name, label, value }
    };
    let calls = turn.proposes.iter().enumerate();
    let calls =
        calls.map(|(index, tool)| field(calls_field(index), format!("Calls of {tool} ({})", ProposedCall::HELP), ""));
    calls.chain(shown.map(|(_, name, label, usual)| field(name.to_owned(), label.to_owned(), usual))).collect()
}

/// The values under the paths that instructions use.
fn data(data: &RunData, clock: &Clock) -> Vec<(String, String)> {
    let show = |value: &Value| match value.as_str() {
        Some(text) => Timestamp::parse(text).map_or_else(|| text.to_owned(), |at| clock.moment(at).text),
        None => value.to_string(),
    };
    let rows = |prefix: &str, values: &Object| -> Vec<(String, String)> {
        values.iter().map(|(name, value)| (format!("{prefix}.{name}"), show(value))).collect()
    };
    let mut all = rows("inputs", &data.inputs);
    for (step, record) in data.records() {
        all.extend(rows(&format!("steps.{step}.output"), &record.output()));
        let texts = [
            ("summary", record.summary.as_deref()),
            ("decision", record.decision.as_str()),
            ("note", record.note.as_deref()),
        ];
        all.extend(
            texts.into_iter().filter_map(|(name, text)| Some((format!("steps.{step}.{name}"), text?.to_owned()))),
        );
    }
    all
}
