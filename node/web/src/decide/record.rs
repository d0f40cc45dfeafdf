//! The data of a run as people read it.

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{FieldType, Fields, Step, StepKind};
use quorate_http::http::files::preview_type;
use quorate_model::input::Declared;
use quorate_model::sentence::title;
use quorate_model::view::{self, Question, Verdict, shown};
use quorate_proto::FileInfo;
use quorate_service::api::{FileInfos, Names};

use super::run::Run;
use crate::prose;
use crate::table::table;
use crate::time::{Clock, Moment};

/// A name and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Datum {
    pub(super) label: String,
    pub(super) text: String,
    pub(super) help: String,
    /// A list of objects as safe HTML.
    pub(super) table: Option<String>,
}

/// What somebody did in a step.
#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) step: String,
    pub(super) by: String,
    pub(super) is_agent: bool,
    pub(super) at: Option<Moment>,
    /// In their own words: the summary of work, or the note of a decision.
    pub(super) summary: String,
    /// `approved`, `rejected` or `failed`.
    pub(super) decision: String,
    /// The chosen next step, and why.
    pub(super) next: String,
    pub(super) reason: String,
    pub(super) data: Vec<Datum>,
    pub(super) evidence: Vec<Evidence>,
    pub(super) check: Option<Check>,
    /// The model, tools and tokens that the agent has reported, in words.
    pub(super) used: Option<String>,
}

impl Record {
    /// Whether this is a decision with a note. A note can limit an approval, so pages never collapse it.
    pub(super) fn has_note(&self) -> bool {
        !self.decision.is_empty() && !self.summary.is_empty()
    }

    /// For templates: the summary of an agent as safe HTML.
    pub(super) fn report(&self) -> String {
        prose::report(&self.summary)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Evidence {
    pub(super) reference: String,
    pub(super) name: String,
    /// Such as “182 KB”, of a file.
    pub(super) size: String,
    pub(super) address: Option<String>,
    pub(super) is_file: bool,
    pub(super) is_image: bool,
    /// The content of a short text.
    pub(super) text: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Check {
    pub(super) model: String,
    pub(super) answers: Vec<Answer>,
}

/// A model's answer to a question.
#[derive(Clone, Debug)]
pub(super) struct Answer {
    pub(super) ask: String,
    /// `pass`, `fail` or `unsure`.
    pub(super) result: String,
    /// For a choice or a level.
    pub(super) text: String,
    /// A number from 0 to 1.
    pub(super) sure: String,
}

/// Shows the data of one run.
pub(super) struct Reader<'a> {
    pub(super) run: &'a Run,
    pub(super) clock: &'a Clock,
    pub(super) files: &'a FileInfos,
    pub(super) names: &'a Names,
}

impl Reader<'_> {
    pub(super) fn moment(&self, time: &str) -> Option<Moment> {
        Timestamp::parse(time).map(|at| self.clock.exact(at))
    }

    /// `record` is the present record of a step, an earlier one, or submitted work.
    pub(super) fn record(&self, step: &Step, record: &view::Record) -> Record {
        let nothing = Fields::default();
        let declared = step.work().map_or(&nothing, |work| &work.output);
        let person = self.names.find(&record.by);
        Record {
            step: title(&step.id),
            // A person can do an escalated step.
            is_agent: matches!(step.kind, StepKind::Agent(_)) && person.is_none() && !record.by.contains('@'),
            by: person.unwrap_or_else(|| record.by.clone()),
            at: self.moment(&record.at),
            summary: record.note.as_ref().or(record.summary.as_ref()).cloned().unwrap_or_default(),
            decision: record.decision.clone().unwrap_or_default(),
            next: record.next.as_deref().map(title).unwrap_or_default(),
            reason: record.reason.clone().unwrap_or_default(),
            data: self.data(declared, &record.output),
            evidence: record.evidence.iter().map(|item| self.evidence(&item.kind, &item.reference)).collect(),
            check: record.check.as_ref().map(read_check),
            used: None,
        }
    }

    /// The values of declared fields, then all others.
    pub(super) fn data(&self, declared: &Fields, values: &Object) -> Vec<Datum> {
        let source = declared.source.clone().unwrap_or_default();
        let datum = |(name, value): (&str, &Value)| {
            let help = source.get(name).map(|source| Declared::parse(source).help).unwrap_or_default();
            let is_person =
                declared.declared.iter().any(|field| field.name == name && field.schema.kind == FieldType::Person);
            let person = value.as_str().filter(|_| is_person).map(|person| self.names.of(person));
            let (label, text) = (title(name), person.unwrap_or_else(|| shown::text(name, value, &self.clock.writer())));
            Datum { table: table(&label, value, self.clock), label, text, help }
        };
        values.iter().map(datum).collect()
    }

    pub(super) fn evidence(&self, kind: &str, reference: &str) -> Evidence {
        if kind != "file" {
            let is_url = reference.starts_with("https://") || reference.starts_with("http://");
            let address = is_url.then(|| reference.to_owned());
            let (reference, name, size) = (reference.to_owned(), reference.to_owned(), String::new());
            return Evidence { reference, name, size, address, is_file: false, is_image: false, text: None };
        }
        let info = self.files.get(reference);
        Evidence {
            reference: reference.to_owned(),
            text: None,
            name: info.map_or(reference, |info| &info.name).to_owned(),
            size: info.map(size).unwrap_or_default(),
            address: Some(format!("/runs/{}/files/{reference}", self.run.view.run.id)),
            is_file: true,
            is_image: info
                .and_then(|info| preview_type(&info.content_type))
                .is_some_and(|kind| kind.starts_with("image/")),
        }
    }
}

pub(super) fn read_check(check: &Verdict) -> Check {
    // As it is, since a `<meter>` reads it.
    let raw = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let answer = |question: &Question| {
        let (answer, confidence) = (raw(&question.answer), question.confidence.as_ref().map(raw).unwrap_or_default());
        let (text, sure) = match &*question.kind {
            "yes_no" => (String::new(), answer),
            "rubric" => (format!("Level {answer}"), confidence),
            _ => (title(&answer), confidence),
        };
        Answer { ask: question.ask.clone(), result: question.result.clone(), text, sure }
    };
    Check { model: check.model.clone(), answers: check.questions.iter().map(answer).collect() }
}

pub(super) fn size(info: &FileInfo) -> String {
    match info.bytes {
        bytes @ 0..1000 => format!("{bytes} bytes"),
        bytes @ 1000..1_000_000 => format!("{} KB", bytes / 1000),
        bytes => format!("{}.{} MB", bytes / 1_000_000, bytes / 100_000 % 10),
    }
}
