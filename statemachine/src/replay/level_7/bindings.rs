//! Gives the bindings of feature level 7 the defaults that a file gets from level 8 on. No change makes a rule weaker.
//!
//! Only the catalog is changed. The shards get the new rules like those of any other change.

use quorate_proto::bindings::Bindings;
use quorate_proto::catalog::{CatalogCommand, SetBindings};

use crate::catalog::read::{self, VersionRow};
use crate::catalog::{self, bindings};
use crate::gates::avoids_any;
use crate::store::{Fatal, Store};

/// The author of these changes in the audit log.
const BY: &str = "upgrade";
const VERSIONS_MAX: usize = 100;

pub(crate) fn close_bindings(store: &mut dyn Store) -> Result<(), Fatal> {
    let at = read::clock(store)?;
    for (org, process, mut row) in bindings::all(store)? {
        let mut changes = close(&mut row.bindings, &process);
        if !row.bindings.rules.four_eyes.is_empty() {
            let versions = read::versions(store, &org, &process, None, VERSIONS_MAX)?;
            changes.extend(close_older_versions(&mut row.bindings, &versions));
        }
        if changes.is_empty() {
            continue;
        }
        let is_draft = read::head(store, &org, &process)?.is_none_or(|head| head.latest == 0);
        let mut set =
            SetBindings { org, process, by: BY.to_owned(), bindings: row.bindings, changes, ..SetBindings::default() };
        if is_draft {
            set.roles = row.draft_roles;
            set.escalations = row.draft_escalations;
        }
        catalog::apply(store, at, &CatalogCommand::SetBindings(Box::new(set)))?.map_err(|why| Fatal(why.message))?;
    }
    Ok(())
}

/// Returns a line for each change.
fn close(bindings: &mut Bindings, process: &str) -> Vec<String> {
    let mut changes = Vec::new();
    let rules = &mut bindings.rules;
    if rules.has_calls() && rules.access.readers.is_none() {
        rules.access.readers = Some([].into());
        changes.push("access.readers: set to []".to_owned());
    }
    if (rules.has_calls() || rules.controls.protected) && !rules.second_person {
        rules.second_person = true;
        changes.push("second_person: set to true".to_owned());
    }
    let named = rules.controls.senders.clone();
    bindings.reserve_events_for_webhooks(process);
    let reserved = bindings.rules.controls.senders.keys().filter(|event| !named.contains_key(*event));
    changes.extend(reserved.map(|event| format!("events.{event}: set to its webhooks")));
    changes
}

/// `versions` has the newest first.
fn close_older_versions(Bindings { rules, .. }: &mut Bindings, versions: &[VersionRow]) -> Option<String> {
    let (latest, older) = versions.split_first()?;
    let avoiding =
        older.iter().find(|older| avoids_any(rules.steps_with_four_eyes(), &latest.process, &older.process))?;
    let first = avoiding.number + 1;
    (first > rules.controls.first_version).then(|| {
        rules.controls.first_version = first;
        format!("the rules are for version {first} and later ones")
    })
}
