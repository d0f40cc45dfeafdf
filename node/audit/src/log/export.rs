//! Reads a signed file.

use std::collections::BTreeSet;
use std::io::BufRead;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use anyhow::{Context, anyhow};

use crate::record::{Content, Report, verify_each};
use crate::unchecked::{Subject, Unchecked};

/// The output of `quorate audit export` or `quorate audit log`, before it is checked.
pub struct SignedFile<'a> {
    /// The name of the file in reports and errors.
    pub name: String,
    pub reader: Box<dyn BufRead + 'a>,
}

/// What the auditor accepts without proof.
#[derive(Default)]
pub struct Trust {
    /// The public keys of the cluster. `None` accepts any key, and the report says so.
    pub keys: Option<BTreeSet<String>>,
    /// The erased runs whose calls pass, although their arguments cannot be checked.
    pub accepted_erasures: BTreeSet<String>,
}

/// A file whose chain, signatures and rules hold.
pub struct Export {
    pub name: String,
    pub report: Report,
    pub is_trusted: bool,
    pub(crate) signed_at: Timestamp,
    /// The file has all entries from `start` to `end`. Without `start`, it has all up to `end`.
    pub start: Option<Timestamp>,
    pub end: Timestamp,
    /// The runs of `--accept-erased`.
    pub(crate) accepted_erasures: BTreeSet<String>,
    /// What the file cannot show.
    pub(crate) unchecked: Unchecked,
}

impl Trust {
    /// `visit` gets the number and the fields of each line. Use them only if the result is `Ok`.
    pub(crate) fn read(&self, file: SignedFile<'_>, visit: &mut dyn FnMut(u64, &Object)) -> anyhow::Result<Export> {
        let SignedFile { name, reader } = file;
        let (mut first, mut last) = (None, String::new());
        let mut erased_runs = BTreeSet::new();
        let mut restores = 0;
        let report = verify_each(reader, self.keys.as_ref(), &mut |line, fields| {
            if text(fields, "type") == "entry" {
                text(fields, "at").clone_into(&mut last);
                first = first.or_else(|| Timestamp::parse(&last));
            }
            let what = text(fields, "what");
            if what == "erasure_requested" || is_set(fields, "erased") {
                erased_runs.insert(text(fields, "run").to_owned());
            }
            let events = fields.get("events").and_then(Value::as_array).unwrap_or_default();
            let is_restored = events.iter().filter_map(Value::as_object).any(|event| text(event, "what") == "restored");
            restores += usize::from(is_restored || matches!(what, "cluster_restored" | "cluster_recovered"));
            visit(line, fields);
        });
        let report = report.map_err(|fault| anyhow!("{name} is not valid: {fault}"))?;
        let signed_at = Timestamp::parse(&report.signed_at).with_context(|| format!("{name} has no time"))?;
        let (start, end) = match report.until.as_deref().and_then(Timestamp::parse) {
            Some(until) => (report.since.as_deref().and_then(Timestamp::parse), until.min(signed_at)),
            None if matches!(report.content, Content::Run { .. }) => (None, signed_at),
            // A log of 0.3.0 does not state its period.
            None => (first, Timestamp::parse(&last).unwrap_or(signed_at)),
        };
        let mut unchecked = Unchecked::default();
        unchecked.add(Subject::ErasedRuns, erased_runs.len());
        unchecked.add(Subject::Restores, restores);
        unchecked.add_if(Subject::LostCalls, matches!(report.content, Content::Log { .. }));
        unchecked.add_if(Subject::Signer, self.keys.is_none());
        let accepted_erasures = self.accepted_erasures.clone();
        Ok(Export {
            name,
            report,
            is_trusted: self.keys.is_some(),
            signed_at,
            start,
            end,
            accepted_erasures,
            unchecked,
        })
    }
}

impl Export {
    pub fn period(&self) -> String {
        format!("from {} to {}", self.start.map_or_else(|| "the start".to_owned(), |at| at.to_string()), self.end)
    }
}

pub(crate) fn text<'a>(fields: &'a Object, name: &str) -> &'a str {
    fields.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// The texts of a list, or a single text.
pub(crate) fn texts<'a>(fields: &'a Object, name: &str) -> impl Iterator<Item = &'a str> {
    let values = fields.get(name).map(|value| value.as_array().unwrap_or(std::slice::from_ref(value)));
    values.unwrap_or_default().iter().filter_map(Value::as_str)
}

pub(crate) fn is_set(fields: &Object, name: &str) -> bool {
    fields.get(name).and_then(Value::as_bool) == Some(true)
}

pub(crate) fn time(fields: &Object) -> Timestamp {
    Timestamp::parse(text(fields, "at")).unwrap_or(Timestamp(0))
}
