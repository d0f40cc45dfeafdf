//! All checks of `quorate audit verify`.

use anyhow::{bail, ensure};
use quorate_model::sentence::quantity;

use super::approvals::{ApprovalRequirements, Approvals};
use super::by_hand::ExecutedByHand;
use super::calls::Calls;
use super::compare::{Comparison, Lines, compare};
use super::consent::ConsentReader;
use super::export::{Export, SignedFile, Trust};
use crate::record::Content;
use crate::unchecked::{Subject, Unchecked};

#[derive(Default)]
pub struct VerifyOptions {
    pub trust: Trust,
    /// The tools whose calls are judged. Empty means all.
    pub tools: Vec<String>,
    pub demands: ApprovalRequirements,
}

/// The report on one or two files whose chains and signatures hold. [`Verification::check`] says whether they pass.
pub struct Verification {
    pub files: Vec<VerifiedFile>,
    /// The comparison, if there are two files.
    pub comparison: Option<Comparison>,
    demands: ApprovalRequirements,
}

pub struct VerifiedFile {
    pub export: Export,
    /// The approvals, if the file is an audit log.
    pub approvals: Option<Approvals>,
    pub unchecked: Unchecked,
}

/// Checks a file, and compares it with a second export of the same run or period. A changed file is an error.
pub fn verify(
    file: SignedFile<'_>,
    other: Option<SignedFile<'_>>,
    options: &VerifyOptions,
) -> anyhow::Result<Verification> {
    let VerifyOptions { tools, demands, .. } = options;
    let mut lines = Lines::default();
    let mut other_lines = Lines::default();
    // Only a comparison needs the lines in memory.
    let mut files = vec![verify_file(file, options, other.is_some().then_some(&mut lines))?];
    if let Some(other) = other {
        files.push(verify_file(other, options, Some(&mut other_lines))?);
    }
    ensure!(
        files.iter().any(|file| file.approvals.is_some()) || (!demands.four_eyes && !demands.rules && tools.is_empty()),
        "--four-eyes, --rules and --tool need an audit log, from quorate audit log"
    );
    let comparison = match &files[..] {
        [one, other] => Some(compare([(&one.export, &lines), (&other.export, &other_lines)])?),
        _ => None,
    };
    Ok(Verification { files, comparison, demands: *demands })
}

fn verify_file(
    file: SignedFile<'_>,
    options: &VerifyOptions,
    mut lines: Option<&mut Lines>,
) -> anyhow::Result<VerifiedFile> {
    let mut calls = Calls::new();
    let mut consents = ConsentReader::default();
    let mut executed_by_hand = Vec::new();
    let export = options.trust.read(file, &mut |line| {
        consents.note_answer(&line.entry);
        executed_by_hand.extend(ExecutedByHand::of(&line.entry));
        calls.add(&line.entry, || consents.read(&line.entry));
        if let Some(lines) = &mut lines {
            lines.add(line);
        }
    })?;
    let is_log = matches!(export.report.content, Content::Log { .. });
    // A typing error must not pass for a tool without exceptions.
    for tool in options.tools.iter().filter(|_| is_log) {
        ensure!(calls.all.iter().any(|call| *call.tool == **tool), "--tool {tool}: {} has no such call", export.name);
    }
    let mut unchecked = Unchecked::default();
    unchecked.add_all(&export.unchecked);
    for (.., count) in export.report.coverage.gaps() {
        unchecked.add(Subject::CasesWithoutRule, usize::try_from(count)?);
    }
    unchecked.add(if is_log { Subject::RulesOfRuns } else { Subject::ChoiceOfRules }, 1);
    unchecked.add(Subject::OutsideCalls, 1);
    executed_by_hand
        .retain(|found| options.tools.is_empty() || found.tool.as_ref().is_none_or(|it| options.tools.contains(it)));
    let of_calls = || Approvals::of(&calls, &export, &options.tools, options.demands, &mut unchecked);
    let approvals = is_log.then(of_calls).map(|approvals| Approvals { executed_by_hand, ..approvals });
    Ok(VerifiedFile { export, approvals, unchecked })
}

impl Verification {
    /// Fails if the files contradict each other, or if a call lacks an approval that the options demand.
    pub fn check(&self) -> anyhow::Result<()> {
        if let Some(found) = self.comparison.as_ref().filter(|found| !found.contradictions.is_empty()) {
            bail!("the files have {}", quantity(found.contradictions.len() as u64, "contradiction"));
        }
        self.files.iter().filter_map(|file| file.approvals.as_ref()).try_for_each(|found| found.check(self.demands))
    }

    /// What was not checked, for all files together.
    pub fn unchecked(&self) -> Unchecked {
        let mut unchecked = Unchecked::default();
        for file in &self.files {
            unchecked.add_all(&file.unchecked);
        }
        unchecked
    }
}
