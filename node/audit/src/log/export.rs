//! Reads a signed file.

use std::collections::BTreeSet;
use std::io::BufRead;

use agentprocess::time::Timestamp;
use anyhow::{Context, anyhow};
use quorate_proto::views::{AuditAct, AuditEntry, Change, Event, EventKind};
use quorate_views::Lenient;

use crate::record::{Content, Line, LineKind, Report, verify_each};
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
    /// `visit` gets each line. Use them only if the result is `Ok`.
    pub(crate) fn read(&self, file: SignedFile<'_>, visit: &mut dyn FnMut(&Line<'_>)) -> anyhow::Result<Export> {
        let SignedFile { name, reader } = file;
        let (mut first, mut last) = (None, String::new());
        let mut erased_runs = BTreeSet::new();
        let mut restores = 0;
        let report = verify_each(reader, self.keys.as_ref(), &mut |line| {
            let entry = &line.entry;
            if line.kind == Some(LineKind::Entry) {
                last.clone_from(&entry.at);
                first = first.or_else(|| Timestamp::parse(&last));
            }
            if entry.is(AuditAct::ErasureRequested) || entry.erased {
                erased_runs.insert(entry.run.clone());
            }
            let mut events = Change::event_objects(line.fields).map(Event::read_lenient);
            let is_restored = events.any(|event| matches!(event.kind, EventKind::Restored { .. }));
            restores +=
                usize::from(is_restored || entry.is(AuditAct::ClusterRestored) || entry.is(AuditAct::ClusterRecovered));
            visit(line);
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

pub(crate) fn time(entry: &AuditEntry) -> Timestamp {
    Timestamp::parse(&entry.at).unwrap_or(Timestamp(0))
}
