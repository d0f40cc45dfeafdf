//! Opens signed files and keys, and prints the last lines of `verify` and `reconcile`.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use clap::Args;
use quorate_audit::log::{SignedFile, Trust};
use quorate_audit::record::read_public_keys;
use quorate_audit::unchecked::Unchecked;
use quorate_worker::read_text;

#[derive(Args, Default)]
pub(super) struct TrustArgs {
    /// File with the public keys of the cluster, as `quorate audit key` prints them
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Let the calls of these erased runs pass, although their arguments cannot be checked. Can be repeated
    #[arg(long, value_name = "RUNS", value_delimiter = ',')]
    accept_erased: Vec<String>,
}

impl TrustArgs {
    pub(super) fn read(&self) -> anyhow::Result<Trust> {
        let keys = self.key.as_deref().map(read_keys).transpose()?;
        Ok(Trust { keys, accepted_erasures: self.accept_erased.iter().cloned().collect() })
    }
}

fn read_keys(path: &Path) -> anyhow::Result<BTreeSet<String>> {
    let text = read_text(path).with_context(|| format!("cannot read --key {}", path.display()))?;
    read_public_keys(&text).map_err(|error| anyhow!("--key {}: {error}", path.display()))
}

pub(super) fn open(path: &Path) -> anyhow::Result<SignedFile<'static>> {
    let name = path.display().to_string();
    let file = File::open(path).with_context(|| format!("cannot read {name}"))?;
    Ok(SignedFile { name, reader: Box::new(BufReader::new(file)) })
}

pub(super) fn print_signer(key: &str, is_trusted: bool) {
    if is_trusted {
        return println!("Signed by a key that you trust.");
    }
    println!(
        "Signed by the key {key}\nAnybody can make such a file with a key of their own: compare this key with that of your \
         cluster (quorate audit key), or set --key."
    );
}

/// Prints the "Not checked" line, which must be the last output.
pub(super) fn print_unchecked(unchecked: &Unchecked) {
    println!("Not checked: {}.", unchecked.texts().join("; "));
}
