//! A shard's copy of the rules in the bindings of each process (BINDINGS). It cannot read the catalog while it applies an entry.

use std::sync::Arc;

use quorate_proto::bindings::{InstallRules, RunRules};
use quorate_proto::controls::Gates;
use quorate_proto::tools::ToolRules;
use serde::{Deserialize, Serialize};

use super::storage::decoded_rows::DecodedRows;
use super::storage::keys::{Key, KeyRef, Tag};
use super::storage::read;
use crate::key_bytes::{Writer, range};
use crate::store::{Fatal, Read};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RulesRow {
    /// The number of the bindings in the catalog.
    pub number: u64,
    pub rules: RunRules,
}

/// A [`RulesRow`] that its readers share.
#[derive(Clone, Default)]
pub(super) struct SharedRules {
    pub number: u64,
    pub rules: Arc<RunRules>,
}

impl From<RulesRow> for SharedRules {
    fn from(RulesRow { number, rules }: RulesRow) -> Self {
        Self { number, rules: Arc::new(rules) }
    }
}

static RULES: DecodedRows<SharedRules> = DecodedRows::new();
static TOOL_RULES: DecodedRows<Arc<ToolRules>> = DecodedRows::new();

/// The default if the process has no bindings.
pub fn get(store: &dyn Read, org: &str, process: &str) -> Result<Arc<RunRules>, Fatal> {
    Ok(row(store, org, process)?.rules)
}

/// The rules of an organization's processes that have bindings, sorted by process.
pub fn of_org(store: &dyn Read, org: &str) -> Result<Vec<(String, Arc<RunRules>)>, Fatal> {
    scan(store, Tag::Rules.prefix().text(org), |_, process, row| (process, row.rules))
}

pub fn all(store: &dyn Read) -> Result<Vec<InstallRules>, Fatal> {
    scan(store, Tag::Rules.prefix(), |org, process, SharedRules { number, rules }| InstallRules {
        org,
        process,
        number,
        rules: Arc::unwrap_or_clone(rules),
    })
}

/// Whether [`super::install_rules`] would change the shard. A catalog that has lost entries in a recovery can give a number twice.
pub fn lacks(store: &dyn Read, wanted: &InstallRules) -> Result<bool, Fatal> {
    let row = row(store, &wanted.org, &wanted.process)?;
    Ok(row.number < wanted.number || (row.number == wanted.number && *row.rules != wanted.rules))
}

/// Returns a process's gates. They have their own row, so that a change of a run reads no other rules.
pub(crate) fn gates(store: &dyn Read, org: &str, process: &str) -> Result<Gates, Fatal> {
    Ok(read::row(store, &KeyRef::Gates { org, process })?.unwrap_or_default())
}

/// Returns a process's tool rules. They have their own row, so that a claim reads no other rules.
pub(crate) fn tools(store: &dyn Read, org: &str, process: &str) -> Result<Arc<ToolRules>, Fatal> {
    TOOL_RULES.read::<ToolRules>(store, &KeyRef::ToolRules { org, process })
}

pub(super) fn row(store: &dyn Read, org: &str, process: &str) -> Result<SharedRules, Fatal> {
    RULES.read::<RulesRow>(store, &KeyRef::Rules { org, process })
}

/// `entry` gets the organization, the process and its rules.
fn scan<T>(store: &dyn Read, prefix: Writer, entry: fn(String, String, SharedRules) -> T) -> Result<Vec<T>, Fatal> {
    let rows = store.scan(range(prefix, None), false, usize::MAX)?.into_iter().map(|(key, row)| {
        let Some(Key::Rules { org, process }) = Key::decode(&key) else {
            return Err(Fatal(format!("the shard has the invalid key {key:?}")));
        };
        Ok(entry(org, process, RULES.decode::<RulesRow>(row)?))
    });
    rows.collect()
}
