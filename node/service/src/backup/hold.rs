//! The end of a restore and of a recovery: compares the groups with the end of the backup and with the relatives, and holds the cluster.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use quorate_model::bindings::stricter;
use quorate_proto::GroupId;
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::divergence::Divergence;
use quorate_statemachine::catalog::held::{self, RestoreRow, SourceRow};
use quorate_statemachine::catalog::restore::{adopt_rules, missing_rules};
use quorate_statemachine::catalog::{self, protections, restore_log};
use quorate_statemachine::shard::restored::compare::Comparison;
use quorate_statemachine::shard::restored::intent_records;
use quorate_statemachine::store::{Fatal, MemoryStore, Overlay, Read, Store as _};
use quorate_statemachine::undone::{UndoneItem, UndoneKind, UndoneList};
use quorate_statemachine::{replay, shard};

use super::related::RelatedClusters;

pub(super) type States = BTreeMap<GroupId, GroupState>;
/// Changed rows by key. `None` deletes a row.
pub(super) type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// A state that knows more than the restored one: the end of its backup, or that of a relative.
struct LaterState<'a> {
    catalog: &'a dyn Read,
    /// The other backup's states, without the groups of which it has nothing more.
    states: &'a States,
    acts: Divergence,
    /// When the other cluster diverged from this one, if it is a relative.
    diverged_at: Option<Timestamp>,
}

/// `own` has all groups of the new cluster, and `later` those of which the backup has more. `row` describes this restore, and gets
/// what the catalog and the comparison know. Returns the changes of each group, and what was undone.
pub(super) fn hold(
    own: &States,
    later: &States,
    related: &RelatedClusters,
    mut row: RestoreRow,
    source: Option<SourceRow>,
) -> Result<(BTreeMap<GroupId, Changes>, UndoneList), Fatal> {
    let mut changed: BTreeMap<_, _> = own.iter().map(|(group, state)| (*group, Overlay::new(state))).collect();
    let mut catalog = changed.remove(&GroupId::Catalog).ok_or_else(|| Fatal("there is no catalog".to_owned()))?;
    let mut later_catalog = Overlay::new(later.get(&GroupId::Catalog).unwrap_or(&own[&GroupId::Catalog]));
    for (_, shard) in own.range(GroupId::Shard(0)..) {
        adopt_rules(&mut catalog, shard)?;
        adopt_rules(&mut later_catalog, shard)?;
    }
    for (_, shard) in later.range(GroupId::Shard(0)..) {
        adopt_rules(&mut later_catalog, shard)?;
    }
    let mut others =
        vec![LaterState { catalog: &later_catalog, states: later, acts: Divergence::Later, diverged_at: None }];
    for relative in &related.relatives {
        let catalog = &relative.states[&GroupId::Catalog];
        let acts = Divergence::of_relative(&own[&GroupId::Catalog], catalog)?;
        others.push(LaterState { catalog, states: &relative.states, acts, diverged_at: Some(relative.diverged_at) });
    }
    let other_catalogs: Vec<_> = others.iter().map(|other| other.catalog).collect();
    let other_shards: Vec<_> = others.iter().flat_map(|other| shards(other.states)).collect();

    let mut comparison =
        Comparison { keeps_protections: row.keeps_protections, summary: row.summary(), ..Comparison::default() };
    let restored_level = catalog::read::feature_level(&catalog)?;
    changed.values_mut().try_for_each(|shard| replay::raise_shard(shard, restored_level))?;
    // First, so that a run that is cancelled again still has the calls that it made before.
    for (group, shard) in &mut changed {
        if let Some(runs) = related.foreign_intent.get(group) {
            intent_records::record(shard, runs, row.at)?;
        }
    }
    for shard in shards(own).chain(other_shards.iter().copied()) {
        comparison.find_writers(shard)?;
    }
    let mut list = UndoneList::default();
    for other in &others {
        list.merge(other.compare(&mut comparison, &mut catalog, &mut changed, own)?);
    }
    list.waiting_runs = comparison.waiting.len() as u64;

    // Only the release that has made the later rules can apply them.
    let has_later_rules = [UndoneKind::Protection, UndoneKind::Step].iter().any(|kind| list.counts.contains_key(kind));
    let mut level = 0;
    for other in other_catalogs.iter().filter(|_| has_later_rules) {
        level = level.max(catalog::read::feature_level(*other)?);
    }
    replay::raise_catalog(&mut catalog, level)?;
    for shard in changed.values_mut() {
        replay::raise_shard(shard, level)?;
        for missing in catalog::pauses::missing(&catalog, shard)? {
            shard::pauses::install::store_copy(shard, &missing)?;
        }
        for missing in missing_rules(&catalog, shard)? {
            shard::install_rules(shard, &missing)?.map_err(|refusal| Fatal(refusal.message))?;
        }
        comparison.lost_runs.add_to(shard)?;
    }

    shard::limits::restore::join(&mut changed.values_mut().collect::<Vec<_>>(), &other_shards)?;
    // Each shard has the rules of all processes by now.
    for rules in changed.values().take(1).map(|shard| shard::rules::all(shard)) {
        for limited in
            rules?.iter().filter(|of| row.copy.is_none() && of.rules.controls.tools.limits().next().is_some())
        {
            catalog::limits::mark_restored(&mut catalog, &limited.org, &limited.process, row.at);
        }
    }

    let secret = crate::api::random_bytes().map_err(|error| Fatal(error.0))?;
    if row.copy.is_none() {
        protections::add_own_key(&mut catalog, &other_catalogs, secret)?;
        catalog::stores::put(&mut catalog, &related.history);
    } else {
        protections::separate_copy(&mut catalog, secret)?;
    }
    if let Some((key, source)) = source.map(|source| related.complete(source).encode()) {
        catalog.put(key, source);
    }
    row.backup_end = row.backup_end.max(related.later_end);
    row.problems.extend(related.gaps.iter().chain(&related.problems).chain(&related.unchecked).cloned());
    hold_catalog(&mut catalog, &other_catalogs, row, &mut list)?;
    changed.insert(GroupId::Catalog, catalog);
    Ok((changed.into_iter().map(|(group, rows)| (group, rows.into_writes().0)).collect(), list))
}

fn shards(states: &States) -> impl Iterator<Item = &dyn Read> {
    states.range(GroupId::Shard(0)..).map(|(_, state)| state as &dyn Read)
}

impl LaterState<'_> {
    /// Applies its protections, and notes the doubts that it causes. Returns what the restore undoes of it.
    fn compare(
        &self,
        comparison: &mut Comparison,
        catalog: &mut Overlay,
        changed: &mut BTreeMap<GroupId, Overlay>,
        own: &States,
    ) -> Result<UndoneList, Fatal> {
        let has_more = !self.states.is_empty();
        comparison.diverged_at = self.diverged_at;
        comparison.erasures = if has_more { protections::erasures(self.catalog)? } else { BTreeSet::new() };
        if comparison.keeps_protections && has_more {
            protections::apply_again(catalog, self.catalog, &self.acts, stricter, &mut comparison.list)?;
        }
        protections::list_schedules(catalog, self.catalog, &mut comparison.list)?;
        protections::list_lost_keys(catalog, self.catalog, &self.acts, &mut comparison.list)?;
        for (group, shard) in changed {
            comparison.add_shard(shard, &own[group], self.states.get(group).map(|state| state as &dyn Read))?;
        }
        for (_, added) in self.states.iter().filter(|(group, _)| !own.contains_key(group)) {
            comparison.add_shard(&mut MemoryStore::default(), &MemoryStore::default(), Some(added))?;
        }
        let erased = std::mem::take(&mut comparison.erased);
        if !erased.is_empty() {
            protections::record_erasures(catalog, self.catalog, &erased)?;
        }
        Ok(std::mem::take(&mut comparison.list))
    }
}

/// Completes the row and the list, and stores both.
fn hold_catalog(
    catalog: &mut Overlay,
    others: &[&dyn Read],
    mut row: RestoreRow,
    list: &mut UndoneList,
) -> Result<(), Fatal> {
    let earlier = held::restore_row(catalog)?.unwrap_or_default();
    row.ancestors.splice(0..0, earlier.ancestors);
    row.copy = row.copy.or(earlier.copy);
    let own_pause = held::operators_pause(catalog)?;
    let other_pause = others.iter().find_map(|other| held::operators_pause(*other).transpose()).transpose()?;
    row.pause = if row.keeps_protections { other_pause } else { own_pause.clone() };
    if row.pause != own_pause && row.pause.is_some() {
        list.add(UndoneItem::new(UndoneKind::Protection, "", "", "paused deletion, also after the release".to_owned()));
    }
    list.items.sort_by_key(|item| (item.kind, item.at));
    restore_log::add_restore(catalog, &row, &list.items)?;
    // The release of that cluster would have repeated these items, and so does this one.
    if held::is_held(catalog)? {
        held::items(catalog)?.into_iter().for_each(|(_, item)| list.add(item));
    }
    row.counts.clone_from(&list.counts);
    list.items.sort_by_key(|item| (item.kind, item.at));
    held::hold(catalog, &row, &list.items)
}
