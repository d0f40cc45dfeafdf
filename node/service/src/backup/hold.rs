//! The end of a restore and of a recovery: compares the groups with the end of the backup, and holds the cluster.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::GroupId;
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::held::{self, RestoreRow};
use quorate_statemachine::catalog::restore::{adopt_rules, missing_rules};
use quorate_statemachine::catalog::{self, protections};
use quorate_statemachine::shard;
use quorate_statemachine::shard::restored::compare::Comparison;
use quorate_statemachine::store::{Fatal, MemoryStore, Overlay, Read, Store as _};
use quorate_statemachine::undone::{UndoneItem, UndoneKind, UndoneList};

pub(super) type States = BTreeMap<GroupId, GroupState>;
/// `None` deletes a row.
pub(super) type Changes = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// `own` has all groups of the new cluster, and `later` those of which the backup has more. `row` describes this restore, and gets
/// what the catalog and the comparison know. Returns the changes of each group, and what was undone.
pub(super) fn hold(
    own: &States,
    later: &States,
    mut row: RestoreRow,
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

    let erasures = if later.is_empty() { BTreeSet::new() } else { protections::erasures(&later_catalog)? };
    let mut comparison = Comparison { keeps_protections: row.keeps_protections, erasures, ..Comparison::default() };
    if row.keeps_protections && !later.is_empty() {
        protections::apply_again(
            &mut catalog,
            &later_catalog,
            quorate_model::bindings::stricter,
            &mut comparison.list,
        )?;
    }
    protections::list_schedules(&catalog, &later_catalog, &mut comparison.list)?;
    for (group, shard) in &mut changed {
        comparison.add_shard(shard, &own[group], later.get(group).map(|state| state as &dyn Read))?;
    }
    for (_, added) in later.iter().filter(|(group, _)| !own.contains_key(group)) {
        comparison.add_shard(&mut MemoryStore::default(), &MemoryStore::default(), Some(added))?;
    }
    let Comparison { erased, mut list, lost_runs, .. } = comparison;
    if !erased.is_empty() {
        protections::record_erasures(&mut catalog, &later_catalog, &erased)?;
    }

    // Only the release that has made the later rules can apply them.
    let has_later_rules = [UndoneKind::Protection, UndoneKind::Step].iter().any(|kind| list.counts.contains_key(kind));
    let level = if has_later_rules { catalog::read::feature_level(&later_catalog)? } else { 0 };
    catalog::raise_feature_level(&mut catalog, level)?;
    for shard in changed.values_mut() {
        shard::raise_feature_level(shard, level)?;
        for missing in missing_rules(&catalog, shard)? {
            shard::install_rules(shard, &missing)?.map_err(|refusal| Fatal(refusal.message))?;
        }
        for (key, doubts) in &lost_runs {
            shard.put(key.clone(), doubts.clone());
        }
    }

    if row.copy.is_some() {
        protections::separate_copy(&mut catalog, crate::api::random_bytes().map_err(|error| Fatal(error.0))?)?;
    }
    let earlier = held::restore_row(&catalog)?.unwrap_or_default();
    row.ancestors.splice(0..0, earlier.ancestors);
    row.copy = row.copy.or(earlier.copy);
    row.pause = held::operators_pause(if row.keeps_protections { &later_catalog } else { &catalog })?;
    if row.pause != held::operators_pause(&catalog)? && row.pause.is_some() {
        list.add(UndoneItem::new(UndoneKind::Protection, "", "", "paused deletion, also after the release".to_owned()));
    }
    // The release of that cluster would have repeated these items, and so does this one.
    if held::is_held(&catalog)? {
        held::items(&catalog)?.into_iter().for_each(|(_, item)| list.add(item));
    }
    row.counts.clone_from(&list.counts);
    list.items.sort_by_key(|item| (item.kind, item.at));
    held::hold(&mut catalog, &row, &list.items)?;
    changed.insert(GroupId::Catalog, catalog);
    Ok((changed.into_iter().map(|(group, rows)| (group, rows.into_writes().0)).collect(), list))
}
