//! Checks a file without the server: the chain of hashes, the signatures, the hashes of the process and of all files, and the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{BufRead, Read as _};

use agentprocess::json::{self, Object, Value};
use agentprocess::{Document, hex};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_proto::views::{AuditEntry, Change, Comment, Completed, EventKind, Started};
use quorate_views::Lenient;
use quorate_views::record::Evidence;
use sha2::{Digest, Sha256};

use super::Chain;
use super::amended_runs::AmendedRuns;
use super::chain::{KIND, SIGNATURE};
use super::coverage::Coverage;
use super::key::is_signed;
use super::lines::{DataLine, FileLine, Line, LineKind, RunLine, SignatureLine, VersionLine};
use super::rules::RuleChecker;

/// Maximum length of a line. Real ones are shorter: a change has at most the data of a run.
const LINE_BYTES_MAX: u64 = 256 << 20;
const DEPTH_MAX: usize = 256;

/// Where a file is wrong, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The line number, from 1.
    pub line: u64,
    pub why: String,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.why)
    }
}

/// What an unchanged file contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub content: Content,
    /// The time and the public key of the last signature.
    pub signed_at: String,
    pub key: String,
    pub organization: Option<String>,
    /// The period of a log, as it was signed. A log of 0.3.0 has neither, and one from the start has no `since`.
    pub since: Option<String>,
    pub until: Option<String>,
    /// The rules that were checked, if the file is a run's record.
    pub coverage: Coverage,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    Run { run: String, process: String, version: u64, hash: String, changes: u64, files: usize },
    Log { entries: u64 },
}

/// Checks all lines. `trusted`: the public keys of the cluster. `None` accepts any key.
pub fn verify(file: impl BufRead, trusted: Option<&BTreeSet<String>>) -> Result<Report, Fault> {
    verify_each(file, trusted, &mut |_| {})
}

/// Verifies a signed file, and passes each line to `visit`.
pub(crate) fn verify_each(
    mut file: impl BufRead,
    trusted: Option<&BTreeSet<String>>,
    visit: &mut dyn FnMut(&Line<'_>),
) -> Result<Report, Fault> {
    let (mut chain, mut number, mut facts) = (Chain::default(), 0, FileSummary::default());
    let mut signed: Option<SignatureLine> = None;
    // A followed log has several signatures. The first says where it starts.
    let mut first_signed: Option<SignatureLine> = None;
    // Reported only once a signature covers it. Otherwise an edited file would look like a rule that the server has broken.
    let mut wrong_content = None;
    loop {
        let mut line = Vec::new();
        let read = file.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
        let fault = |why: String| Fault { line: number + 1, why };
        read.map_err(|error| fault(format!("cannot read it: {error}")))?;
        if line.is_empty() {
            break;
        }
        number += 1;
        let fault = |why: String| Fault { line: number, why };
        let text = read_line(&line, number).map_err(|why| fault(why.to_owned()))?;
        if !text.starts_with(&chain.start()) {
            return Err(fault(broken_link(number)));
        }
        chain.add(&line);
        let parsed =
            json::parse(text.as_bytes(), DEPTH_MAX).map_err(|error| fault(format!("not valid JSON: {error}")))?;
        let Value::Object(fields) = parsed else { return Err(fault("not a JSON object".to_owned())) };
        signed = None;
        let kind = LineKind::parse(kind_name(&fields));
        let line = Line { number, kind, fields: &fields, entry: AuditEntry::read_lenient(&fields) };
        visit(&line);
        if kind == Some(LineKind::Signature) {
            let signature = SignatureLine::read_lenient(&fields);
            check_signature(text, &signature.key, trusted).map_err(fault)?;
            wrong_content.take().map_or(Ok(()), Err)?;
            first_signed.get_or_insert_with(|| signature.clone());
            signed = Some(signature);
        } else if wrong_content.is_none() {
            wrong_content = facts.add(&line).map_err(fault).err();
        }
    }
    let fault = |why: String| Fault { line: number, why };
    let missing = || fault("the file ends without a signature: its end is missing".to_owned());
    let signed = signed.ok_or_else(missing)?;
    Ok(Report {
        signed_at: signed.at,
        key: signed.key,
        organization: facts.organization.take().or(signed.organization),
        since: first_signed.and_then(|first| first.since),
        until: signed.until,
        coverage: std::mem::take(&mut facts.rules.coverage),
        content: facts.finish().map_err(fault)?,
    })
}

/// The text without its line feed. The errors name the usual mistakes, which would otherwise look like forgeries.
fn read_line(line: &[u8], number: u64) -> Result<&str, &'static str> {
    if matches!(line, b"\n" | b"\r\n") {
        return Err("it is empty, and an export has no empty lines; remove it, or use the original file");
    }
    if number == 1 && matches!(line, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [b'{', 0, ..] | [0, b'{', ..]) {
        return Err(
            "the file is UTF-16, but a signed export is UTF-8; use the original file, or convert this one with dos2unix",
        );
    }
    let without_mark = line.strip_prefix("\u{feff}".as_bytes());
    if number == 1 && !without_mark.unwrap_or(line).starts_with(br#"{"prev":"#) {
        return Err("this is not a signed export; use the output of quorate audit export or quorate audit log");
    }
    let text = std::str::from_utf8(line).ok().and_then(|line| line.strip_suffix('\n'));
    let text = text.ok_or("it is not complete, or not text")?;
    if text.ends_with('\r') || without_mark.is_some() {
        return Err(
            "it was saved with CRLF line ends or a byte order mark, which the signature does not cover; use the original \
                    file, or convert this one with dos2unix",
        );
    }
    Ok(text)
}

fn broken_link(line: u64) -> String {
    if line == 1 {
        return "this is not the start of a record or audit log, or the line was changed".to_owned();
    }
    format!("it does not follow line {}: one of the two was changed, or lines were removed, added or moved", line - 1)
}

fn check_signature(text: &str, key: &str, trusted: Option<&BTreeSet<String>>) -> Result<(), String> {
    let parts = text.rsplit_once(SIGNATURE).and_then(|(message, end)| Some((message, end.strip_suffix("\"}")?)));
    let signature = parts.and_then(|(message, signature)| Some((message, read_hex(signature)?)));
    if !signature.is_some_and(|(message, signature)| is_signed(message.as_bytes(), key, &signature)) {
        return Err("the signature is wrong: this line was changed".to_owned());
    }
    if trusted.is_some_and(|trusted| !trusted.contains(key)) {
        return Err(format!("it is signed by another key than those you trust: {key}"));
    }
    Ok(())
}

/// Decodes 64 bytes from hexadecimal, in only one spelling.
fn read_hex(text: &str) -> Option<[u8; 64]> {
    let mut bytes = [0; 64];
    for (byte, digits) in bytes.iter_mut().zip(text.as_bytes().chunks(2)) {
        *byte = u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
    }
    (hex(&bytes) == text).then_some(bytes)
}

/// What the lines so far say.
#[derive(Default)]
struct FileSummary {
    run: Option<String>,
    organization: Option<String>,
    version: Option<VersionLine>,
    changes: u64,
    log_entries: u64,
    rules: RuleChecker,
    amended_runs: AmendedRuns,
    /// The hashes of cited files by id. Each is removed once its content was checked.
    cited: BTreeMap<String, String>,
    files: usize,
    /// The file whose content is being read.
    open_file: Option<OpenFile>,
}

struct OpenFile {
    id: String,
    hash: Sha256,
}

impl FileSummary {
    fn add(&mut self, Line { kind, fields, entry, .. }: &Line<'_>) -> Result<(), String> {
        match kind {
            Some(LineKind::Run) => {
                let RunLine { run, organization } = RunLine::read_lenient(fields);
                self.rules.run_id.clone_from(&run);
                self.run = Some(run);
                self.organization = Some(organization);
            }
            Some(LineKind::Version) => self.version = Some(VersionLine::read_lenient(fields)),
            Some(LineKind::Change) => self.add_change(fields)?,
            Some(LineKind::File) => {
                self.close_file()?;
                self.open_file = Some(OpenFile { id: FileLine::read_lenient(fields).id, hash: Sha256::new() });
            }
            Some(LineKind::Data) => {
                let file = self.open_file.as_mut().ok_or("it belongs to no file")?;
                file.hash
                    .update(STANDARD.decode(DataLine::read_lenient(fields).base64).map_err(|error| error.to_string())?);
            }
            Some(LineKind::Entry) => {
                self.log_entries += 1;
                self.amended_runs.add(entry)?;
            }
            Some(LineKind::Signature) | None => {
                return Err(format!("unknown type {:?}; use a newer release of quorate", kind_name(fields)));
            }
        }
        Ok(())
    }

    fn add_change(&mut self, fields: &Object) -> Result<(), String> {
        self.changes += 1;
        let change = Change::read_lenient(fields);
        for (kind, event) in change.kinds().zip(Change::event_objects(fields)) {
            self.rules.add(&change.by, event)?;
            if let EventKind::Started(started) = kind
                && self.version.as_ref().is_none_or(|version| version.hash != started.hash)
            {
                return Err("the run was started with another process than the one in this file".to_owned());
            }
            // An event of a newer release can cite files in the same fields as these three.
            let inputs = Started::read_lenient(event).input_files.0.into_iter().map(|(_, file)| file);
            self.cited.extend(inputs.chain(Comment::read_lenient(event).file).map(|file| (file.id, file.sha256)));
            let evidence = Completed::read_lenient(event).record.evidence.into_iter().flatten();
            self.cited.extend(
                evidence.filter(Evidence::is_file).map(|file| (file.reference, file.sha256.unwrap_or_default())),
            );
        }
        Ok(())
    }

    /// Compares the content of the open file with the hash in the journal.
    fn close_file(&mut self) -> Result<(), String> {
        let Some(OpenFile { id, hash }) = self.open_file.take() else { return Ok(()) };
        let cited = self.cited.remove(&id).ok_or_else(|| format!("no step cites the file {id}"))?;
        if hex(&hash.finalize()) != cited {
            return Err(format!("the content of the file {id} is not the one that was submitted"));
        }
        self.files += 1;
        Ok(())
    }

    fn finish(mut self) -> Result<Content, String> {
        self.close_file()?;
        if let Some(id) = self.cited.keys().next() {
            return Err(format!("the file {id} is missing"));
        }
        match (self.run, self.version) {
            (Some(run), Some(VersionLine { version, hash, source, .. })) => {
                let process = check_process(&source, &hash)?;
                Ok(Content::Run { run, process, version, hash, changes: self.changes, files: self.files })
            }
            (None, None) => Ok(Content::Log { entries: self.log_entries }),
            (Some(_), None) | (None, Some(_)) => Err("the run or its process is missing".to_owned()),
        }
    }
}

/// Compares the text of a process with its content hash, and returns its name.
fn check_process(source: &str, hash: &str) -> Result<String, String> {
    // The hash does not depend on whether the CEL expressions are valid.
    let document = Document::read_with_workflows(None, source.as_bytes(), |_| Ok(()));
    let (document, _) = document.map_err(|_| "this release cannot read the process in it; use a newer one")?;
    if document.hash != hash {
        return Err(format!("the process in it has content hash {}, not {hash}", document.hash));
    }
    Ok(document.process.name)
}

fn kind_name(line: &Object) -> &str {
    line.get(KIND).and_then(Value::as_str).unwrap_or_default()
}
