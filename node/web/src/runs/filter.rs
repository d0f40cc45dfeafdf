//! Reads the search form. People type what pages show, such as “Supplier onboarding”, and the index has `supplier-onboarding`.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::StepKind;
use quorate_model::admin::RunQuery;
use quorate_model::input::person;
use quorate_model::sentence::{subject_name, title};
use quorate_proto::titles::Titles;
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::catalog::read::{self, VersionRow};
use quorate_statemachine::shard::search_terms::fold;
use quorate_statemachine::store::{Fatal, Read};

use crate::Web;
use crate::lists::{PROCESSES_MAX, person_named, with_query};
use crate::time::Clock;
use crate::visitor::Visitor;

/// Maximum number of versions read for their outcomes and inputs: those of the chosen process, or the latest of each.
const VERSIONS_MAX: usize = 100;

/// The words that the processes of an organization use.
pub(crate) struct Vocabulary {
    pub(super) processes: BTreeSet<String>,
    pub(super) outcomes: BTreeSet<String>,
    /// What stands before the value in the name of a run, such as “Invoice ”.
    prefixes: BTreeSet<String>,
    /// The titles of each process, by its name.
    titles: BTreeMap<String, Titles>,
    /// The outcomes by their folded titles.
    titled_outcomes: BTreeMap<String, String>,
}

impl Vocabulary {
    pub(crate) fn read(catalog: &dyn Read, org: &str, typed: &RunQuery) -> Result<Self, Fatal> {
        let processes: BTreeSet<_> =
            read::heads(catalog, org, None, PROCESSES_MAX)?.into_iter().map(|(name, _)| name).collect();
        let mut titles = BTreeMap::new();
        for name in &processes {
            titles.extend(bindings::rules(catalog, org, name)?.map(|row| (name.clone(), row.rules.controls.titles)));
        }
        let known = Self {
            processes,
            outcomes: BTreeSet::new(),
            prefixes: BTreeSet::new(),
            titles,
            titled_outcomes: BTreeMap::new(),
        };
        let versions = match typed.process.as_deref().and_then(|typed| known.process(typed)) {
            Some(process) => read::versions(catalog, org, &process, None, VERSIONS_MAX)?,
            None => read::list(catalog, org, None, VERSIONS_MAX)?,
        };
        let mut outcomes = BTreeSet::from(["rejected".to_owned(), "failed".to_owned()]);
        let mut prefixes = BTreeSet::new();
        let mut titled_outcomes = BTreeMap::new();
        for VersionRow { process, .. } in &versions {
            prefixes.extend(process.inputs.declared.iter().map(|field| subject_name(&field.name, "")));
            for step in &process.steps {
                if let StepKind::Finish { outcome } = &step.kind {
                    outcomes.insert(outcome.clone());
                    let title = known.titles.get(&process.name).and_then(|titles| titles.steps.get(&step.id));
                    titled_outcomes.extend(title.map(|title| (fold(title), outcome.clone())));
                }
            }
        }
        prefixes.remove("");
        Ok(Self { outcomes, prefixes, titled_outcomes, ..known })
    }

    pub(super) fn title(&self, process: &str) -> String {
        self.titles.get(process).map_or_else(|| title(process), |titles| titles.process(process))
    }

    /// The process with this name or title.
    pub(crate) fn process(&self, typed: &str) -> Option<String> {
        let has_title =
            |titles: &Titles| titles.process.as_ref().is_some_and(|title| fold(title) == fold(typed.trim()));
        let titled = || self.titles.iter().find(|(_, titles)| has_title(titles)).map(|(name, _)| name.clone());
        meant(typed, &self.processes).or_else(titled)
    }

    /// The query that the form means. What is not understood stays, so the search refuses it or finds nothing.
    pub(super) fn query(&self, typed: &RunQuery, clock: &Clock) -> RunQuery {
        let midnight = |day: &str| clock.midnight(day, false).map(|start| start.to_string());
        RunQuery {
            // Pages group the digits of numbers with this space.
            q: typed.q.as_ref().map(|text| text.replace('\u{202f}', "")),
            process: read_as(typed.process.as_deref(), |text| self.process(text)),
            outcome: read_as(typed.outcome.as_deref(), |text| {
                meant(text, &self.outcomes).or_else(|| self.titled_outcomes.get(&fold(text)).cloned())
            }),
            person: read_as(typed.person.as_deref(), |text| Some(person(text))),
            after: read_as(typed.after.as_deref(), midnight),
            before: read_as(typed.before.as_deref(), midnight),
            ..typed.clone()
        }
    }

    /// Reinterprets a search text that no input has: as the name of a process, or as a run's name such as “Invoice 17”.
    pub(super) fn second_reading(&self, typed: &RunQuery) -> Option<RunQuery> {
        let text = typed.q.as_deref()?.trim();
        if typed.process.as_deref().is_none_or(str::is_empty)
            && let Some(process) = self.process(text)
        {
            return Some(RunQuery { q: None, process: Some(self.title(&process)), ..typed.clone() });
        }
        let value = self.prefixes.iter().rev().find_map(|prefix| {
            let (start, value) = text.split_at_checked(prefix.len())?;
            start.eq_ignore_ascii_case(prefix).then_some(value)
        })?;
        Some(RunQuery { q: Some(value.to_owned()), ..typed.clone() })
    }
}

/// Reinterprets a search that found nothing: its person, or else its text, as the name of a colleague.
pub(super) async fn as_person(web: &Web, visitor: &Visitor, typed: &RunQuery) -> Option<RunQuery> {
    let mut query = typed.clone();
    let name = query.person.take().filter(|name| !name.is_empty()).or_else(|| query.q.take())?;
    query.person = Some(person_named(web, visitor, &name).await?);
    (query.person != typed.person).then_some(query)
}

fn read_as(typed: Option<&str>, read: impl Fn(&str) -> Option<String>) -> Option<String> {
    typed.map(str::trim).map(|text| read(text).unwrap_or_else(|| text.to_owned()))
}

/// The known name that is written like this. Case, accents and the kind of separator count only if they tell names apart.
fn meant(typed: &str, known: &BTreeSet<String>) -> Option<String> {
    let wanted = fold(&title(typed));
    known.get(typed).or_else(|| known.iter().find(|name| fold(&title(name)) == wanted)).cloned()
}

/// The address of `path` with this form.
pub(super) fn address(path: &str, query: &RunQuery, cursor: Option<&str>) -> String {
    let limit = query.limit.map(|limit| limit.to_string());
    let refused_call = query.refused_call.then(|| "true".to_owned());
    let given = [
        ("q", &query.q),
        ("process", &query.process),
        ("version", &query.version),
        ("state", &query.state),
        ("outcome", &query.outcome),
        ("person", &query.person),
        ("after", &query.after),
        ("before", &query.before),
        ("refusedCall", &refused_call),
        ("limit", &limit),
    ];
    let given = given.into_iter().filter_map(|(name, text)| Some((name, text.as_deref()?)));
    with_query(path, given.chain(cursor.map(|cursor| ("cursor", cursor))))
}
