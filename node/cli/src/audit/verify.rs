//! `quorate audit verify`.

use std::path::PathBuf;

use clap::Args;
use quorate_audit::log::{ApprovalRequirements, Comparison, Export, Verification, VerifiedFile, VerifyOptions, verify};
use quorate_audit::record::{Content, Coverage, Rule};
use quorate_model::sentence::quantity;
use serde_json::{Value, json};

use super::approvals;
use super::signed_file::{TrustArgs, open, print_signer, print_unchecked};

#[derive(Args)]
pub(super) struct Verify {
    /// The output of `quorate audit export` or `quorate audit log`
    file: PathBuf,
    /// A second export of the same run or period. Exits with status 1 if the two contradict each other
    other: Option<PathBuf>,
    #[command(flatten)]
    trust: TrustArgs,
    /// In an audit log, report only the calls of this tool, such as bank/transfer. Can be repeated
    #[arg(long = "tool", value_name = "NAME")]
    tools: Vec<String>,
    /// Exit with status 1 unless each call in the audit log was approved, and its requester has neither approved it nor let it go on
    #[arg(long)]
    four_eyes: bool,
    /// Like --four-eyes, but each call needs only the approvals of its rule. So a payment below its threshold passes
    #[arg(long)]
    rules: bool,
}

impl Verify {
    pub(super) fn run(self, as_json: bool) -> anyhow::Result<()> {
        let demands = ApprovalRequirements { four_eyes: self.four_eyes, rules: self.rules };
        let options = VerifyOptions { trust: self.trust.read()?, tools: self.tools, demands };
        let verification = verify(open(&self.file)?, self.other.as_deref().map(open).transpose()?, &options)?;
        if as_json {
            let files: Vec<_> = verification.files.iter().map(to_json).collect();
            println!("{}", json!({ "files": files, "comparison": verification.comparison }));
        } else {
            print(&verification);
        }
        verification.check()
    }
}

fn print(verification: &Verification) {
    let Verification { files, comparison, .. } = verification;
    for file in files {
        if comparison.is_some() {
            println!("{}:", file.export.name);
        }
        print_file(file);
        if comparison.is_some() {
            print!("\n");
        }
    }
    if let Some(comparison) = comparison {
        print_comparison(comparison);
    }
    print_unchecked(&verification.unchecked());
}

fn print_comparison(Comparison { agreed, erased, contradictions }: &Comparison) {
    println!("Entries or changes on which both files agree: {agreed}");
    if *erased > 0 {
        println!("Entries that the later log lacks, since an operator erased their run: {erased}");
    }
    println!("Contradictions: {}", contradictions.len());
    for found in contradictions {
        println!("  {}, line {}: {}", found.file, found.line, found.text);
    }
}

fn print_file(file: &VerifiedFile) {
    let Export { report, is_trusted, .. } = &file.export;
    let signed_at = &report.signed_at;
    match &report.content {
        Content::Run { run, process, version, hash, changes, files } => {
            println!("This is the record of run {run} as of {signed_at}. Nothing in it was changed since.");
            println!("Process: {process}, version {version}, content hash {hash}");
            println!("Changes: {changes}\nFiles: {files}, each with the content that was submitted\n");
            print_rules(&report.coverage);
        }
        Content::Log { entries } => {
            println!("This is an audit log as of {signed_at} with {entries} entries. Nothing in it was changed since.");
            println!("Period: {}\n", file.export.period());
            file.approvals.iter().for_each(approvals::print);
        }
    }
    print!("\n");
    print_signer(&report.key, *is_trusted);
}

fn to_json(file: &VerifiedFile) -> Value {
    let Export { name, report, is_trusted, start, end, .. } = &file.export;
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
            "calls": file.approvals,
        }),
    };
    fields["file"] = json!(name);
    fields["signedAt"] = json!(report.signed_at);
    fields["key"] = json!(report.key);
    fields["trusted"] = json!(is_trusted);
    fields["notChecked"] = json!(file.unchecked.texts());
    fields["unchecked"] = json!(file.unchecked);
    fields
}

fn print_rules(coverage: &Coverage) {
    println!("Checked, with the number of cases. 0 means that the record has no such rule.");
    for rule in Rule::ALL {
        println!("{:6}  {}", coverage.checked(rule), rule.text());
    }
    if coverage.gaps().next().is_some() {
        println!("\nNot covered by a recorded rule:");
    }
    for (gap, place, count) in coverage.gaps() {
        println!("  {}: {place} ({})", gap.text(), quantity(count, "time"));
    }
}
