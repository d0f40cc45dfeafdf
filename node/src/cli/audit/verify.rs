//! `quorate audit verify`.

use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use clap::Args;
use quorate_model::sentence::quantity;
use quorate_service::audit::{Content, Coverage, Rule};
use serde_json::{Value, json};

use super::approvals::Approvals;
use super::calls::Calls;
use super::compare::{Comparison, Lines, compare};
use super::export::{Export, Trust};

const NEVER_IN_A_RECORD: [&str; 2] = [
    "Whether the recorded rules were the right ones. The audit log has their changes.",
    "Calls that an agent made without Quorate. `quorate audit reconcile` finds them in a statement.",
];
const NEVER_IN_A_LOG: [&str; 3] = [
    "The rules of each run, such as its gates. Verify its record: quorate audit export RUN",
    "Calls of runs that retention has deleted, and calls from before feature level 5. The log lacks them.",
    NEVER_IN_A_RECORD[1],
];

#[derive(Args)]
pub(super) struct Verify {
    /// The output of `quorate audit export` or `quorate audit log`
    file: PathBuf,
    /// A second export of the same run or period. Exits with status 1 if the two contradict each other
    other: Option<PathBuf>,
    #[command(flatten)]
    trust: Trust,
    /// In an audit log, report only the calls of this tool, such as bank/transfer. Can be repeated
    #[arg(long = "tool", value_name = "NAME")]
    tools: Vec<String>,
    /// Exit with status 1 unless each call in the audit log was approved, and its requester has neither approved it nor let it go on
    #[arg(long)]
    four_eyes: bool,
}

struct Checked {
    export: Export,
    /// Of a log.
    approvals: Option<Approvals>,
    /// Empty unless there is a second file.
    lines: Lines,
}

impl Verify {
    pub(super) fn run(&self, as_json: bool) -> anyhow::Result<()> {
        let files = [&self.file].into_iter().chain(&self.other).map(|file| self.check(file));
        let files = files.collect::<anyhow::Result<Vec<_>>>()?;
        let approvals: Vec<_> = files.iter().filter_map(|file| file.approvals.as_ref()).collect();
        ensure!(
            !approvals.is_empty() || (!self.four_eyes && self.tools.is_empty()),
            "--four-eyes and --tool need an audit log, from quorate audit log"
        );
        let comparison = match &files[..] {
            [one, other] => Some(compare([(&one.export, &one.lines), (&other.export, &other.lines)])?),
            _ => None,
        };
        if as_json {
            let files: Vec<_> = files.iter().map(Checked::to_json).collect();
            println!("{}", json!({ "files": files, "comparison": comparison }));
        } else {
            print(&files, comparison.as_ref());
        }
        if let Some(found) = comparison.filter(|found| !found.contradictions.is_empty()) {
            bail!("the files have {}", quantity(found.contradictions.len() as u64, "contradiction"));
        }
        for found in approvals.into_iter().filter(|_| self.four_eyes) {
            ensure!(!found.tools.is_empty(), "--four-eyes: the log has no call to judge; check its period");
            let calls = quantity(found.exceptions.len() as u64, "call");
            ensure!(found.exceptions.is_empty(), "--four-eyes: not approved, or approved by the requester: {calls}");
        }
        Ok(())
    }

    fn check(&self, file: &Path) -> anyhow::Result<Checked> {
        let (mut calls, mut lines) = (Calls::default(), Lines::default());
        let export = self.trust.read(file, &mut |line, fields| {
            calls.add(fields);
            if self.other.is_some() {
                lines.add(line, fields);
            }
        })?;
        let is_log = matches!(export.report.content, Content::Log { .. });
        // A typing error must not pass for a tool without exceptions.
        for tool in self.tools.iter().filter(|_| is_log) {
            ensure!(calls.all.iter().any(|call| call.tool == *tool), "--tool {tool}: {} has no such call", export.name);
        }
        Ok(Checked { export, approvals: is_log.then(|| Approvals::of(&calls, &self.tools)), lines })
    }
}

fn print(files: &[Checked], comparison: Option<&Comparison>) {
    for file in files {
        if comparison.is_some() {
            println!("{}:", file.export.name);
        }
        file.print();
        if comparison.is_some() {
            print!("\n");
        }
    }
    let Some(Comparison { agreed, erased, contradictions }) = comparison else { return };
    println!("Entries or changes on which both files agree: {agreed}");
    if *erased > 0 {
        println!("Entries that the later log lacks, since an operator erased their run: {erased}");
    }
    println!("Contradictions: {}", contradictions.len());
    for found in contradictions {
        println!("  {}, line {}: {}", found.file, found.line, found.text);
    }
}

impl Checked {
    fn print(&self) {
        let (report, signed_at) = (&self.export.report, &self.export.report.signed_at);
        match &report.content {
            Content::Run { run, process, version, hash, changes, files } => {
                println!("This is the record of run {run} as of {signed_at}. Nothing in it was changed since.");
                println!("Process: {process}, version {version}, content hash {hash}");
                println!("Changes: {changes}\nFiles: {files}, each with the content that was submitted\n");
                print_rules(&report.coverage);
            }
            Content::Log { entries } => {
                println!(
                    "This is an audit log as of {signed_at} with {entries} entries. Nothing in it was changed since, and no entry was removed."
                );
                println!("Period: {}\n", self.export.period());
                self.approvals.iter().for_each(Approvals::print);
            }
        }
        println!("\nNot checked:");
        for (gap, place, count) in report.coverage.gaps() {
            println!("  {}: {place} ({})", gap.text(), quantity(count, "time"));
        }
        for text in self.never_checked() {
            println!("  {text}");
        }
        println!("\n{}", self.export.signer());
    }

    fn never_checked(&self) -> &'static [&'static str] {
        if self.approvals.is_some() { &NEVER_IN_A_LOG } else { &NEVER_IN_A_RECORD }
    }

    fn to_json(&self) -> Value {
        let Export { name, report, is_trusted, start, end, .. } = &self.export;
        let mut fields = match &report.content {
            Content::Run { run, process, version, hash, changes, files } => {
                let rules = Rule::ALL.map(|rule| json!({ "rule": rule, "count": report.coverage.checked(rule) }));
                let gaps = report.coverage.gaps();
                let gaps: Vec<_> =
                    gaps.map(|(gap, at, count)| json!({ "gap": gap, "place": at, "count": count })).collect();
                json!({
                    "type": "record", "run": run, "process": process, "version": version, "hash": hash, "changes": changes,
                    "files": files, "checked": rules, "gaps": gaps,
                })
            }
            Content::Log { entries } => json!({
                "type": "log", "entries": entries, "since": start.map(|at| at.to_string()), "until": end.to_string(),
                "calls": self.approvals,
            }),
        };
        fields["file"] = json!(name);
        fields["signedAt"] = json!(report.signed_at);
        fields["key"] = json!(report.key);
        fields["trusted"] = json!(is_trusted);
        fields["notChecked"] = json!(self.never_checked());
        fields
    }
}

fn print_rules(coverage: &Coverage) {
    println!("Checked, with the number of cases. 0 means that the record has no such rule.");
    for rule in Rule::ALL {
        println!("{:6}  {}", coverage.checked(rule), rule.text());
    }
}
