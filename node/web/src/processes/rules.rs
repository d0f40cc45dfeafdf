//! The rights, four-eyes rules, actions, gates and schedules of a process as sentences, with forms that change its bindings.
//!
//! A form first shows what it would change. The second step sends the same answers again, with `save`.

use std::sync::Arc;

use agentprocess::{FieldType, Step};
use askama::Template;
use axum::Form;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use quorate_model::admin::{Applied, BindingsQuery};
use quorate_model::bindings::{WritingTools, sentences, thresholds};
use quorate_proto::bindings::Bindings;
use quorate_proto::condition::Relation;
use quorate_proto::released_texts::next_times;
use quorate_service::operations::PresentBindings;
use quorate_statemachine::catalog::read::VersionRow;
use serde_json::json;

use super::rule_forms::{self, ComparableField};
use super::{Head, writing_tools};
use crate::Web;
use crate::error::PageError;
use crate::form::{self, Field, FormData};
use crate::frame::{Frame, Section, html};
use crate::lists::person_named;
use crate::time::Moment;
use crate::visitor::{Visitor, new_request};

/// The options of a form control, as values and labels.
type Choices = Vec<(String, String)>;

/// The lines of a list in which names are looked up.
const NAMES_MAX: usize = 100;

#[derive(Template)]
#[template(path = "rules.html")]
struct Page {
    frame: Frame,
    process: Head,
    may_edit: bool,
    is_saved: bool,
    /// Who has to confirm the change, and how.
    proposed: Option<String>,
    request: String,
    revision: String,
    changed: Option<Moment>,
    rights: Vec<String>,
    four_eyes: Vec<String>,
    /// A warning if requesters can approve their own runs.
    self_approval: Vec<String>,
    writes: WritingTools,
    /// All sentences of each rule for actions, also of those that only older versions use.
    actions: Vec<Vec<String>>,
    /// The numbers in the conditions and limits of actions.
    thresholds: Choices,
    others: Vec<String>,
    /// What removes each, and its sentence.
    gates: Choices,
    schedules: Choices,
    /// The steps at which a run can wait, the approvals, and all steps.
    waiting: Choices,
    approvals: Choices,
    steps: Choices,
    comparable: Vec<ComparableField>,
    relations: Choices,
    days: Choices,
    inputs: Vec<Field>,
    /// The inputs that can take the scheduled time.
    timed: Choices,
    zone: String,
    /// The list of people to pick from, as safe HTML.
    people: String,
    form: FormData,
    issues: Vec<String>,
    preview: Option<Preview>,
}

struct Preview {
    added: Vec<String>,
    removed: Vec<String>,
    /// The next times of new schedules, consequences and warnings.
    notes: Vec<String>,
    /// What happens because rules get weaker.
    weaker: Option<&'static str>,
    answers: Vec<(String, String)>,
}

impl Page {
    /// Returns what the form has in this field, or an empty string.
    fn typed(&self, name: &str) -> &str {
        self.form.one(name).unwrap_or_default()
    }

    /// Whether this value is selected in the form's field.
    fn has(&self, name: &str, value: &str) -> bool {
        self.form.all(name).iter().any(|chosen| chosen == value)
    }

    /// Whether the form excludes the approvers of `other` from deciding `step`.
    fn excludes(&self, step: &str, other: &str) -> bool {
        self.has(&format!("approvers_of.{step}"), other)
    }

    async fn new(web: &Web, visitor: &Visitor, present: &PresentBindings, row: &VersionRow, sent: &FormData) -> Self {
        let (clock, bindings) = (&visitor.clock, &present.file.bindings);
        let (titles, process) = (&clock.titles, &row.process);
        let steps = |has: fn(&Step) -> bool| {
            process.steps.iter().filter(|step| has(step)).map(|step| (step.id.clone(), titles.step(&step.id))).collect()
        };
        let gates = bindings.rules.controls.gates.iter().flat_map(|(step, needs)| {
            needs
                .iter()
                .enumerate()
                .map(move |(position, need)| (format!("{step} {position}"), sentences::gate(step, need, clock)))
        });
        let declared = process.inputs.source.clone().unwrap_or_default();
        let timed = process
            .inputs
            .declared
            .iter()
            .filter(|field| [FieldType::Date, FieldType::Datetime].contains(&field.schema.kind));
        Self {
            frame: visitor.frame(&format!("Rules of {}", titles.process(&process.name)), Section::Processes),
            process: Head::new(row, &bindings.rules.access, visitor, "rules"),
            may_edit: visitor.owns(&process.name),
            is_saved: false,
            proposed: None,
            request: new_request(),
            revision: present.revision(),
            changed: present.changed_at.map(|at| clock.exact(at)),
            rights: sentences::rights(&bindings.rules, titles),
            four_eyes: sentences::approvals(&bindings.rules, titles),
            self_approval: sentences::self_approval(process, &bindings.rules, titles),
            writes: writing_tools(process, &bindings.rules.controls, visitor),
            actions: sentences::action_lists(&bindings.rules.controls.tools, clock),
            thresholds: thresholds(&bindings.rules.controls.tools, clock)
                .into_iter()
                .map(|it| (it.key, it.text))
                .collect(),
            others: sentences::others(bindings, clock),
            gates: gates.collect(),
            schedules: bindings
                .schedules
                .iter()
                .map(|(name, times)| (name.clone(), sentences::schedule(name, times, clock)))
                .collect(),
            waiting: steps(|step| !step.is_parallel() && step.kind_name() != "finish"),
            approvals: steps(|step| step.kind_name() == "approve"),
            steps: steps(|_| true),
            comparable: rule_forms::comparable(process, clock),
            relations: Relation::ALL
                .into_iter()
                .map(|it| (it.name().to_owned(), sentences::relation_text(it).to_owned()))
                .collect(),
            days: days(),
            inputs: form::fields(&declared, sent, ("inputs", &[]), clock),
            timed: timed.map(|field| (field.name.clone(), titles.field(&field.name))).collect(),
            zone: sent.one("zone").unwrap_or(clock.zone_name()).to_owned(),
            people: form::address_list(web, visitor, &declared).await,
            form: rule_forms::filled(&bindings.rules, process, sent),
            issues: Vec::new(),
            preview: None,
        }
    }
}

/// Returns the days on which a schedule can run. Those of a month end at the 28th, since not each month has more.
fn days() -> Choices {
    let names = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
    let weekly = names.map(|day| (format!("week {}", day[..3].to_uppercase()), format!("Every {day}")));
    let monthly = (1..=28).map(|day| (format!("month {day}"), format!("Every month, on day {day}")));
    let others =
        [("month L", "Every month, on its last day"), ("week *", "Every day"), ("week MON-FRI", "Monday to Friday")];
    monthly.chain(others.map(|(value, text)| (value.to_owned(), text.to_owned()))).chain(weekly).collect()
}

async fn present(web: &Web, visitor: &Visitor, name: &str) -> Result<(PresentBindings, VersionRow), PageError> {
    let present = web.operations.show_bindings(&visitor.viewer().await?, name).await?;
    let latest = present.latest.clone().ok_or_else(|| PageError::not_found("Publish the process first."))?;
    Ok((present, latest))
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
    visitor: Visitor,
) -> Result<Response, PageError> {
    let (present, row) = present(&web, &visitor, &name).await?;
    let is_saved = query.iter().any(|(name, _)| name == "saved");
    Ok(html(&Page { is_saved, ..Page::new(&web, &visitor, &present, &row, &FormData::default()).await }))
}

pub(super) async fn send(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    Form(mut answers): Form<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let owner = visitor.owner().await?;
    let (present, row) = present(&web, &visitor, &name).await?;
    for (_, list) in answers.iter_mut().filter(|(name, _)| ["owners", "starters", "readers"].contains(&&**name)) {
        *list = with_addresses(&web, &visitor, list).await;
    }
    let sent: FormData = answers.iter().cloned().collect();
    let mut page = Page::new(&web, &visitor, &present, &row, &sent).await;
    if sent.changes_rows() {
        return Ok(html(&page));
    }
    let (mut wanted, saves) = (present.file.clone(), sent.one("save").is_some());
    if let Err(issue) = rule_forms::apply(&mut wanted.bindings, &row.process, &sent, &visitor.clock) {
        page.issues.push(issue);
        return Ok((StatusCode::UNPROCESSABLE_ENTITY, html(&page)).into_response());
    }
    let revision = Some(sent.one("revision").unwrap_or_default().to_owned());
    let (query, text, process) =
        (BindingsQuery { dry_run: !saves, revision, ..BindingsQuery::default() }, wanted.to_yaml(), name.clone());
    let change = visitor.form_change(sent.one("request").unwrap_or_default(), json!(["rules", name, answers]));
    let result = web.change(change, async move |operations, id| {
        operations.set_bindings(&owner, id, &process, &query, text.as_bytes()).await
    });
    match result.await {
        // Owners can remove themselves.
        Ok(_)
            if saves
                && quorate_statemachine::rights::manage(&visitor.caller, &wanted.bindings.rules.access).is_err() =>
        {
            Ok(Redirect::to(&format!("/processes/{name}")).into_response())
        }
        Ok(_) if saves => Ok(Redirect::to(&format!("/processes/{name}/rules?saved=yes")).into_response()),
        Ok(applied) => {
            let [before, after] = [&present.file, &wanted].map(|file| compared(&file.bindings, &sent, &visitor));
            page.preview = Some(Preview::new(&before, &after, &applied, answers));
            Ok(html(&page))
        }
        Err(PageError::Refused(error)) if error.issues == ["second_owner_needed"] => {
            page.proposed = Some(error.message);
            Ok(html(&page))
        }
        Err(PageError::Refused(error)) if matches!(&*error.code, "invalid" | "conflict" | "retry") => {
            let has_places = error.code == "invalid" && !error.issues.is_empty();
            page.issues = if has_places {
                error.issues.iter().map(|issue| without_place(issue)).collect()
            } else {
                vec![error.message]
            };
            Ok((StatusCode::UNPROCESSABLE_ENTITY, html(&page)).into_response())
        }
        Err(error) => Err(error),
    }
}

/// The sentences that a preview compares. One changed number is hard to find in the paragraph of a whole rule.
fn compared(bindings: &Bindings, sent: &FormData, visitor: &Visitor) -> Vec<String> {
    if sent.one("edit") != Some("threshold") {
        return sentences::all(bindings, &visitor.clock);
    }
    thresholds(&bindings.rules.controls.tools, &visitor.clock).iter().map(|it| format!("{}.", it.text)).collect()
}

/// A line with the full name of one colleague becomes her address. Otherwise it would name a group.
async fn with_addresses(web: &Web, visitor: &Visitor, list: &str) -> String {
    let mut lines = Vec::new();
    for (position, line) in list.lines().map(str::trim).enumerate() {
        let is_name = position < NAMES_MAX && line.contains(' ') && !line.contains([':', '@']);
        let found = if is_name { person_named(web, visitor, line).await } else { None };
        lines.push(found.filter(|person| person.contains('@')).unwrap_or_else(|| line.to_owned()));
    }
    lines.join("\n")
}

impl Preview {
    fn new(before: &[String], after: &[String], applied: &Applied, answers: Vec<(String, String)>) -> Self {
        let only =
            |these: &[String], others: &[String]| these.iter().filter(|line| !others.contains(line)).cloned().collect();
        let times = applied.times.iter().filter_map(|line| next_times(line).map(str::to_owned));
        let reasons =
            applied.weaker.iter().filter(|line| !applied.consequences.iter().any(|told| told.contains(*line)));
        let notes = reasons.chain(&applied.consequences).chain(&applied.warnings).map(|line| without_place(line));
        let weaker = if applied.proposal.is_some() {
            "A second owner or operator has to confirm this."
        } else {
            "All owners are told."
        };
        Self {
            added: only(after, before),
            removed: only(before, after),
            notes: times.chain(notes).collect(),
            weaker: (!applied.weaker.is_empty()).then_some(weaker),
            answers,
        }
    }
}

/// The owner has seen no file. So of `line 3: gates.pay: text`, only the last name and the text stay.
fn without_place(issue: &str) -> String {
    let issue = agentprocess::Issue::split_line(issue).map_or(issue, |(_, rest)| rest);
    match issue.split_once(": ").filter(|(path, _)| !path.contains(' ')) {
        Some((path, text)) => {
            let name = path.rsplit('.').next().unwrap_or(path).split('[').next().unwrap_or_default();
            match name {
                "path" | "*" => text.to_owned(),
                tool if tool.contains('/') => format!("{tool}: {text}"),
                name => format!("{}: {text}", super::words::title(name)),
            }
        }
        None => issue.to_owned(),
    }
}
