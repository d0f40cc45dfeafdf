//! Reads a signed file.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use anyhow::{Context, anyhow};
use clap::Args;
use quorate_service::audit::{Content, Report, read_public_keys, verify_each};

use super::unchecked::{Subject, Unchecked};

#[derive(Args, Default)]
pub(super) struct Trust {
    /// File with the public keys of the cluster, as `quorate audit key` prints them
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Let the calls of these erased runs pass, although their arguments cannot be checked. Can be repeated
    #[arg(long, value_name = "RUNS", value_delimiter = ',')]
    accept_erased: Vec<String>,
}

/// A file whose chain, signatures and rules hold.
pub(super) struct Export {
    pub(super) name: String,
    pub(super) report: Report,
    pub(super) is_trusted: bool,
    pub(super) signed_at: Timestamp,
    /// The file has all entries from `start` to `end`. Without `start`, it has all up to `end`.
    pub(super) start: Option<Timestamp>,
    pub(super) end: Timestamp,
    /// The runs of `--accept-erased`.
    pub(super) accepted_erasures: BTreeSet<String>,
    /// What the file cannot show.
    pub(super) unchecked: Unchecked,
}

impl Trust {
    /// `visit` gets the number and the fields of each line. Use them only if the result is `Ok`.
    pub(super) fn read(&self, file: &Path, visit: &mut dyn FnMut(u64, &Object)) -> anyhow::Result<Export> {
        let (name, trusted) = (file.display().to_string(), self.keys()?);
        let opened = File::open(file).with_context(|| format!("cannot read {name}"))?;
        let (mut first, mut last) = (None, String::new());
        let mut erased_runs = BTreeSet::new();
        let mut restores = 0;
        let report = verify_each(BufReader::new(opened), trusted.as_ref(), &mut |line, fields| {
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
        unchecked.add_if(Subject::Signer, trusted.is_none());
        let accepted_erasures = self.accept_erased.iter().cloned().collect();
        Ok(Export { name, report, is_trusted: trusted.is_some(), signed_at, start, end, accepted_erasures, unchecked })
    }

    fn keys(&self) -> anyhow::Result<Option<BTreeSet<String>>> {
        let Some(path) = &self.key else { return Ok(None) };
        let text = std::fs::read_to_string(path).with_context(|| format!("cannot read --key {}", path.display()))?;
        read_public_keys(&text).map(Some).map_err(|error| anyhow!("--key {}: {error}", path.display()))
    }
}

impl Export {
    pub(super) fn period(&self) -> String {
        format!("from {} to {}", self.start.map_or_else(|| "the start".to_owned(), |at| at.to_string()), self.end)
    }

    pub(super) fn signer(&self) -> String {
        if self.is_trusted {
            return "Signed by a key that you trust.".to_owned();
        }
        format!(
            "Signed by the key {}\nAnybody can make such a file with a key of their own: compare this key with that of your \
             cluster (quorate audit key), or set --key.",
            self.report.key
        )
    }
}

pub(super) fn text<'a>(fields: &'a Object, name: &str) -> &'a str {
    fields.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// The texts of a list, or a single text.
pub(super) fn texts<'a>(fields: &'a Object, name: &str) -> impl Iterator<Item = &'a str> {
    let values = fields.get(name).map(|value| value.as_array().unwrap_or(std::slice::from_ref(value)));
    values.unwrap_or_default().iter().filter_map(Value::as_str)
}

pub(super) fn is_set(fields: &Object, name: &str) -> bool {
    fields.get(name).and_then(Value::as_bool) == Some(true)
}

pub(super) fn time(fields: &Object) -> Timestamp {
    Timestamp::parse(text(fields, "at")).unwrap_or(Timestamp(0))
}
