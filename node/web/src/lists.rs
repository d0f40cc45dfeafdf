//! What the lists of work items, runs and audit entries share.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::{Assignee, Step};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::sentence::is_label;
use quorate_model::view::Locale;
use quorate_proto::Case;
use quorate_proto::titles::Titles;
use quorate_statemachine::catalog::read::{self, VersionRow};
use quorate_statemachine::shard::search_terms::fold;
use quorate_statemachine::store::{Fatal, Read};

use crate::Web;
use crate::visitor::Visitor;

/// The characters to encode in URLs. Ids and names stay readable.
pub(crate) const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
/// Maximum number of numeric fields shown in a row.
const NUMBERS_MAX: usize = 2;
/// Maximum number of processes that filters and the palette offer.
pub(crate) const PROCESSES_MAX: usize = 1000;

/// An address without the empty values.
pub(crate) fn with_query<'a>(path: &str, fields: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let fields = fields.into_iter().filter(|(_, value)| !value.is_empty());
    let fields: Vec<_> =
        fields.map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, ENCODED))).collect();
    if fields.is_empty() { path.to_owned() } else { format!("{path}?{}", fields.join("&")) }
}

/// The address, or else the id, of the only colleague who has it or whose name has these words. Shards do not know names.
pub(crate) async fn person_named(web: &Web, visitor: &Visitor, text: &str) -> Option<String> {
    let wanted = Some(fold(text.trim())).filter(|text| !text.is_empty())?;
    let human = visitor.human().ok()?;
    let mut found = BTreeSet::new();
    for colleague in web.operations.colleagues(&human).await.ok()? {
        let person = colleague.address.unwrap_or(colleague.id);
        if person == text {
            return Some(person);
        }
        let name = fold(&colleague.name.unwrap_or_default());
        if wanted.split_whitespace().all(|word| name.split_whitespace().any(|part| part == word)) {
            found.insert(person);
        }
    }
    found.pop_first().filter(|_| found.is_empty())
}

/// A number of a case, such as its amount.
pub(crate) struct Number {
    pub(crate) label: String,
    pub(crate) text: String,
    pub(crate) is_integer: bool,
    /// The numeric value, used only for sorting.
    pub(crate) value: f64,
}

/// Returns the numbers to show for a run. Those with a currency or a unit come first.
pub(crate) fn first_numbers(case: &Case, titles: &Titles, locale: Locale) -> Vec<Number> {
    let mut fields: Vec<_> =
        case.numbers.iter().filter(|(field, _)| titles.units.contains_key(*field) || !is_label(field)).collect();
    fields.sort_by_key(|(field, _)| !titles.units.contains_key(*field));
    let numbers = fields.into_iter().filter_map(|(field, value)| {
        let (digits, unit) = (value.as_number()?.as_str(), titles.units.get(field));
        let mut text = locale.number(digits, unit.map(String::as_str));
        let decimals = text.split_once(['.', ',']).map(|(_, decimals)| decimals.len());
        // So that 39.2 aligns with 335.41.
        text.extend((unit.is_none() && decimals == Some(1)).then_some('0'));
        Some(Number {
            label: titles.field(field),
            text,
            is_integer: unit.is_none() && decimals.is_none(),
            value: digits.parse().ok()?,
        })
    });
    numbers.take(NUMBERS_MAX).collect()
}

/// Groups have only ids, so a group is named after its role. After a reassignment, that is not the role of the step.
pub(crate) fn group_name(version: &VersionRow, titles: &Titles, step: &str, group: &str) -> Option<String> {
    let person = version.process.steps.iter().find(|known| known.id == step).and_then(Step::person);
    let is_of_step = |role: &str| matches!(person, Some(Assignee::Role(own)) if own == role);
    let role = version.roles.iter().filter(|(_, bound)| *bound == group).min_by_key(|(role, _)| !is_of_step(role));
    role.map(|(role, _)| titles.role(role))
        .or_else(|| (version.escalations.as_deref() == Some(group)).then(|| "Escalation group".to_owned()))
}

/// The name of a process, and the number of a version.
pub(crate) type VersionId<'a> = (&'a str, u32);

/// The versions that the rows of a list belong to.
pub(crate) struct Versions(BTreeMap<(String, u32), VersionRow>);

impl Versions {
    pub(crate) fn read(catalog: &dyn Read, org: &str, wanted: BTreeSet<VersionId<'_>>) -> Result<Self, Fatal> {
        let mut versions = BTreeMap::new();
        for (process, number) in wanted {
            if let Some(row) = read::version(catalog, org, process, number)? {
                versions.insert((process.to_owned(), number), row);
            }
        }
        Ok(Self(versions))
    }

    pub(crate) fn get(&self, (process, number): VersionId<'_>) -> Option<&VersionRow> {
        self.0.get(&(process.to_owned(), number))
    }

    pub(crate) fn step(&self, version: VersionId<'_>, id: &str) -> Option<&Step> {
        self.get(version)?.process.steps.iter().find(|step| step.id == id)
    }

    pub(crate) fn group_name(&self, version: VersionId<'_>, titles: &Titles, step: &str, group: &str) -> String {
        self.get(version).and_then(|row| group_name(row, titles, step, group)).unwrap_or_else(|| group.to_owned())
    }
}
