//! The steps of a process as text: all that its map shows, and more.

use agentprocess::time::Span;
use agentprocess::workflow::Workflows;
use agentprocess::{Fields, Next, Process, Step, StepKind, Target};
use quorate_model::input::FieldSpec;
use quorate_proto::titles::Titles;

use super::words;
use super::workflow::WorkflowText;
use crate::prose::prose;

/// A step for `process.html`.
pub(super) struct StepText {
    pub(super) id: String,
    pub(super) title: String,
    pub(super) who_class: &'static str,
    pub(super) who: String,
    pub(super) is_approval: bool,
    pub(super) due: Option<String>,
    /// What the server does. Empty if a person or an agent does the step.
    pub(super) server_does: String,
    /// The instructions as safe HTML.
    pub(super) instructions: String,
    pub(super) fields: Vec<FieldText>,
    pub(super) evidence: Option<String>,
    /// What a model is asked about the work.
    pub(super) questions: Vec<String>,
    pub(super) workflow: Option<WorkflowText>,
    pub(super) ways: Vec<StepRoute>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FieldText {
    pub(super) name: String,
    pub(super) title: String,
    pub(super) kind: String,
    pub(super) description: String,
}

/// One of the ways on which a run can leave a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StepRoute {
    /// When the run takes this way, such as “Approved”.
    pub(super) case: String,
    /// Where it leads, such as “back to Check vendor”.
    pub(super) goal: String,
    /// Id of the next step.
    pub(super) step: Option<String>,
    pub(super) icon: &'static str,
}

pub(super) fn steps(process: &Process, workflows: &Workflows, titles: &Titles) -> Vec<StepText> {
    (0..process.steps.len()).map(|index| step_text(process, titles, workflows, index)).collect()
}

fn step_text(process: &Process, titles: &Titles, workflows: &Workflows, index: usize) -> StepText {
    let step = &process.steps[index];
    let (who_class, who) = words::who(process, titles, step);
    let work = step.work();
    StepText {
        id: step.id.clone(),
        title: titles.step(&step.id),
        who_class,
        who,
        is_approval: step.kind_name() == "approve",
        due: due(step).map(words::span),
        server_does: server_does(process, titles, step),
        instructions: step.text().map_or_default(|text| prose(text, 4)),
        fields: work.map_or_default(|work| fields(&work.output, titles)),
        evidence: work.and_then(|work| words::evidence(work.evidence.as_deref()?)),
        questions: questions(step),
        workflow: workflows.get(&step.id).map(WorkflowText::new),
        ways: ways(process, titles, index),
    }
}

pub(super) fn due(step: &Step) -> Option<Span> {
    if let StepKind::Approve { due, .. } = &step.kind { *due } else { step.work()?.due }
}

pub(super) fn questions(step: &Step) -> Vec<String> {
    let check = step.work().and_then(|work| work.check.as_ref());
    check.map_or_default(|check| check.questions.iter().map(|question| question.ask.clone()).collect())
}

/// A sentence for the steps that the server does itself.
pub(super) fn server_does(process: &Process, titles: &Titles, step: &Step) -> String {
    match &step.kind {
        StepKind::Agent(_) | StepKind::Task { .. } | StepKind::Approve { .. } => String::new(),
        StepKind::Wait { span, .. } => format!("The run waits for {}.", words::span(*span)),
        StepKind::WaitUntil { at, .. } => format!("The run waits until {}.", words::path(process, titles, at)),
        StepKind::WaitFor { event, .. } => format!("The run waits for the event {event}."),
        StepKind::Finish { outcome } => format!("The run ends as {}.", titles.finish(&step.id, outcome)),
        StepKind::Parallel { .. } => "Several branches start at the same time.".to_owned(),
    }
}

pub(super) fn fields(fields: &Fields, titles: &Titles) -> Vec<FieldText> {
    let description = |name: &str| {
        let declaration = fields.source.as_ref().and_then(|source| source.get(name));
        declaration.map_or_default(|field| FieldSpec::parse(field).help)
    };
    let text = |field: &agentprocess::Field| FieldText {
        name: field.name.clone(),
        title: titles.field(&field.name),
        kind: words::field_type(&field.schema),
        description: description(&field.name),
    };
    fields.declared.iter().map(text).collect()
}

pub(super) fn ways(process: &Process, titles: &Titles, index: usize) -> Vec<StepRoute> {
    let way = |case: &str, target: Target| {
        let is_back = target.step().is_some_and(|step| step <= index);
        StepRoute {
            case: case.to_owned(),
            goal: words::goal(process, titles, index, target),
            step: target.step().map(|step| process.steps[step].id.clone()),
            icon: if is_back { "i-return" } else { "i-on" },
        }
    };
    match &process.steps[index].kind {
        StepKind::Agent(work) | StepKind::Task { work, .. } => match &work.next {
            Next::One(target) => vec![way("Then", *target)],
            Next::Choice(routes) => {
                routes.iter().map(|route| way(route.when.as_deref().unwrap_or("Chosen"), route.to)).collect()
            }
        },
        StepKind::Approve { next, on_reject, .. } => {
            let rejected = match on_reject {
                Some(step) => {
                    let way = way("Rejected", Target::Step(*step));
                    StepRoute { goal: format!("{}, with the note", way.goal), icon: "i-return", ..way }
                }
                None => StepRoute {
                    case: "Rejected".to_owned(),
                    goal: "the run ends as rejected".to_owned(),
                    step: None,
                    icon: "i-stop",
                },
            };
            vec![way("Approved", *next), rejected]
        }
        StepKind::Wait { next, .. } | StepKind::WaitUntil { next, .. } => vec![way("Then", *next)],
        StepKind::WaitFor { timeout, next, on_timeout, .. } => {
            let late = timeout.map(|timeout| way(&format!("No event in {}", words::span(timeout)), *on_timeout));
            std::iter::once(way("The event comes", *next)).chain(late).collect()
        }
        StepKind::Parallel { branches, next } => {
            let branches = branches.iter().map(|entry| way("At the same time", Target::Step(*entry)));
            branches.chain([way("When all are done", Target::Step(*next))]).collect()
        }
        StepKind::Finish { .. } => Vec::new(),
    }
}
