//! A shard's copy of the rules in the bindings of each process (BINDINGS). It cannot read the catalog while it applies an entry.

use quorate_proto::bindings::{InstallRules, RunRules};
use quorate_proto::codec;
use quorate_proto::controls::Gates;
use quorate_proto::tools::ToolRules;
use serde::{Deserialize, Serialize};

use super::storage::keys::{Key, Tag};
use super::storage::read;
use crate::key_bytes::{Writer, range};
use crate::store::{Fatal, Read};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RulesRow {
    /// The number of the bindings in the catalog.
    pub number: u64,
    pub rules: RunRules,
}

/// The default if the process has no bindings.
pub fn get(store: &dyn Read, org: &str, process: &str) -> Result<RunRules, Fatal> {
    Ok(row(store, org, process)?.rules)
}

/// The rules of an organization's processes that have bindings, sorted by process.
pub fn of_org(store: &dyn Read, org: &str) -> Result<Vec<(String, RunRules)>, Fatal> {
    let rows = scan(store, Tag::Rules.prefix().text(org))?;
    Ok(rows.into_iter().map(|row| (row.process, row.rules)).collect())
}

pub fn all(store: &dyn Read) -> Result<Vec<InstallRules>, Fatal> {
    scan(store, Tag::Rules.prefix())
}

/// Whether [`super::install_rules`] would change the shard. A catalog that has lost entries in a recovery can give a number twice.
pub fn lacks(store: &dyn Read, wanted: &InstallRules) -> Result<bool, Fatal> {
    let row = row(store, &wanted.org, &wanted.process)?;
    Ok(row.number < wanted.number || (row.number == wanted.number && row.rules != wanted.rules))
}

/// Returns a process's gates. They have their own row, so that a change of a run reads no other rules.
pub(crate) fn gates(store: &dyn Read, org: &str, process: &str) -> Result<Gates, Fatal> {
    Ok(read::row(store, &Key::Gates { org: org.to_owned(), process: process.to_owned() })?.unwrap_or_default())
}

/// Returns a process's tool rules. They have their own row, so that a claim reads no other rules.
pub(crate) fn tools(store: &dyn Read, org: &str, process: &str) -> Result<ToolRules, Fatal> {
    Ok(read::row(store, &Key::ToolRules { org: org.to_owned(), process: process.to_owned() })?.unwrap_or_default())
}

pub(super) fn row(store: &dyn Read, org: &str, process: &str) -> Result<RulesRow, Fatal> {
    Ok(read::row(store, &Key::Rules { org: org.to_owned(), process: process.to_owned() })?.unwrap_or_default())
}

fn scan(store: &dyn Read, prefix: Writer) -> Result<Vec<InstallRules>, Fatal> {
    let rows = store.scan(range(prefix, None), false, usize::MAX)?.into_iter().map(|(key, row)| {
        let Some(Key::Rules { org, process }) = Key::decode(&key) else {
            return Err(Fatal(format!("the shard has the invalid key {key:?}")));
        };
        let RulesRow { number, rules } = codec::decode(&row)?;
        Ok(InstallRules { org, process, number, rules })
    });
    rows.collect()
}
