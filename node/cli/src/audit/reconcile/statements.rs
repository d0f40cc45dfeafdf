//! Opens the files of the statements.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use quorate_audit::reconcile::Ledger;

use super::options::{SkippedLine, StatementArgs};

pub(super) fn read(paths: &[PathBuf], args: &StatementArgs) -> anyhow::Result<Ledger> {
    check_files(paths)?;
    check_skipped_lines(paths, &args.skip_lines)?;
    let options = args.to_options();
    let mut ledger = Ledger::default();
    for path in paths {
        let name = path.display().to_string();
        let mut file = File::open(path).with_context(|| format!("{name}: cannot read it"))?;
        let skipped = args.skip_lines.iter().filter(|line| line.file.as_ref().is_none_or(|file| file == path));
        ledger.add(name, &mut file, &options, skipped.map(|line| line.number).collect())?;
    }
    Ok(ledger)
}

/// Checks the list of statement files before any is read.
fn check_files(paths: &[PathBuf]) -> anyhow::Result<()> {
    let mut seen = BTreeSet::new();
    let mut bytes = 0;
    for path in paths {
        let name = path.display();
        ensure!(seen.insert(path), "{name} is given twice; name each statement once");
        bytes += path.metadata().with_context(|| format!("{name}: cannot read it"))?.len();
        ensure!(bytes <= Ledger::BYTES_MAX, "{name}: with {bytes} bytes, {}", Ledger::TOO_LARGE);
    }
    Ok(())
}

fn check_skipped_lines(paths: &[PathBuf], skipped: &[SkippedLine]) -> anyhow::Result<()> {
    for SkippedLine { file, number } in skipped {
        match (file, paths) {
            (Some(file), _) => {
                ensure!(paths.contains(file), "--skip-lines: {} is none of the statements", file.display());
            }
            (None, [first, _, ..]) => bail!("--skip-lines {number}: name its file, as in {}:{number}", first.display()),
            (None, _) => {}
        }
    }
    Ok(())
}
