//! Finds the approvals that nobody is left to give (FOUR-EYES), with what the catalog and the settings know about people.
//! An auditor may give none.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_env::clock::Clock;
use quorate_env::live::Live;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{ApprovalReview, Assigned, Command, GroupId};
use quorate_raft::groups::{GroupState, Groups};
use quorate_statemachine::catalog::auditors::{self, Auditors};
use quorate_statemachine::catalog::deputies::deputy_at;
use quorate_statemachine::catalog::names::alias;
use quorate_statemachine::catalog::read::people;
use quorate_statemachine::shard::Definitions;
use quorate_statemachine::shard::people::four_eyes::ExcludedPeople;
use quorate_statemachine::shard::people::review::{OpenApproval, Sweep};
use quorate_statemachine::store::Fatal;

use crate::api::people::notices::MEMBER_FOR;
use crate::organization::Organization;
use crate::runner::{Job, JobScope, NextRound};

const RUNS_PER_ROUND: usize = 250;
/// The number of rounds for which the members of groups are cached.
const CACHED_ROUNDS: u64 = 15;
/// The number of members from which a group always has somebody left to approve.
const MEMBERS_MAX: usize = 64;

type Organizations = BTreeMap<String, Organization>;
/// The names of each known member, by group.
type Members = BTreeMap<String, Vec<Vec<String>>>;

/// Reads local replicas: a later round corrects an outdated result.
pub struct Approvals<'a> {
    pub groups: &'a dyn Groups,
    pub clock: &'a Clock,
    pub organizations: &'a Live<Organizations>,
    pub shard: GroupId,
    pub reviewer: Reviewer,
}

impl Job for Approvals<'_> {
    const NAME: &'static str = "approvals";
    const SCOPE: JobScope = JobScope::LedShards;
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn round(&mut self) -> Result<NextRound, String> {
        let reviews = {
            let catalog = self.groups.local_state(GroupId::Catalog).map_err(|e| e.0)?;
            let state = self.groups.local_state(self.shard).map_err(|e| e.0)?;
            self.reviewer.round(&catalog, &state, &self.organizations.get(), self.clock.now()).map_err(|e| e.0)?
        };
        if !reviews.is_empty() {
            self.groups.change(self.shard, Command::Shard(ShardCommand::ReviewApprovals(reviews))).await?;
        }
        Ok(NextRound::Later)
    }
}

/// The job that reviews the four-eyes approvals of one shard.
#[derive(Default)]
pub struct Reviewer {
    sweep: Sweep,
    definitions: Definitions,
    /// The cached group members, by organization.
    members: BTreeMap<String, Members>,
    rounds: u64,
}

impl Reviewer {
    /// Reads the next open approvals, and returns the reviews that change something.
    pub fn round(
        &mut self,
        catalog: &GroupState,
        shard: &GroupState,
        organizations: &Organizations,
        now: Timestamp,
    ) -> Result<Vec<ApprovalReview>, Fatal> {
        let auditors = &auditors::all(catalog)?;
        let mut known = MemberLookup { catalog, organizations, auditors, now, members: &mut self.members };
        let approvals = self.sweep.advance(shard, &self.definitions, &known.only_auditors()?, RUNS_PER_ROUND)?;
        self.rounds += 1;
        if !self.rounds.is_multiple_of(CACHED_ROUNDS) && known.changes(&approvals)?.is_empty() {
            return Ok(Vec::new());
        }
        // An outdated list of members must alarm nobody.
        known.members.clear();
        known.changes(&approvals)
    }
}

struct MemberLookup<'a> {
    catalog: &'a GroupState,
    organizations: &'a Organizations,
    auditors: &'a Auditors,
    now: Timestamp,
    members: &'a mut BTreeMap<String, Members>,
}

impl MemberLookup<'_> {
    fn changes(&mut self, approvals: &[OpenApproval]) -> Result<Vec<ApprovalReview>, Fatal> {
        let mut reviews = Vec::new();
        for OpenApproval { org, item, assigned, marks, excluded, excluded_deputies } in approvals {
            let has_no_approver = self.is_excluded(org, assigned, excluded)?;
            let is_kept = match &marks.kept_from {
                Some(deputy) => {
                    deputy_at(self.catalog, org, assigned, self.now)?.as_ref() == Some(deputy)
                        && (has_no_approver
                            || matches!(deputy, Assigned::Group(_))
                            || self.is_excluded(org, deputy, excluded_deputies)?)
                }
                None => false,
            };
            if has_no_approver != marks.has_no_approver || is_kept != marks.kept_from.is_some() {
                reviews.push(ApprovalReview { item: *item, assigned: assigned.clone(), has_no_approver, is_kept });
            }
        }
        Ok(reviews)
    }

    /// A group is excluded if it has known members, and each of them is.
    fn is_excluded(&mut self, org: &str, who: &Assigned, excluded: &ExcludedPeople) -> Result<bool, Fatal> {
        let auditors = self.auditors.get(org);
        if excluded.is_empty() && auditors.is_none() {
            return Ok(false);
        }
        let is_excluded = |names: &Vec<String>| {
            excluded.reason(names.iter().map(String::as_str)).is_some()
                || auditors.is_some_and(|ids| is_among(names, ids))
        };
        let Assigned::Group(group) = who else { return Ok(is_excluded(&names(self.catalog, org, who)?)) };
        Ok(self
            .groups(org)?
            .get(group)
            .is_some_and(|members| members.len() < MEMBERS_MAX && members.iter().all(is_excluded)))
    }

    /// Each name of an auditor, and each group whose known members are all auditors, with its organization.
    fn only_auditors(&mut self) -> Result<Vec<(String, Assigned)>, Fatal> {
        let mut found = Vec::new();
        for (org, ids) in self.auditors {
            for id in ids {
                let identity = Assigned::Identity(id.clone());
                let address = alias(self.catalog, org, &identity)?.unwrap_or_else(|| id.clone());
                found.extend([identity, Assigned::Person(address)].map(|who| (org.clone(), who)));
            }
            for (group, members) in self.groups(org)? {
                if members.iter().all(|names| is_among(names, ids)) {
                    found.push((org.clone(), Assigned::Group(group.clone())));
                }
            }
        }
        Ok(found)
    }

    fn groups(&mut self, org: &str) -> Result<&Members, Fatal> {
        Ok(match self.members.entry(org.to_owned()) {
            Entry::Occupied(cached) => cached.into_mut(),
            Entry::Vacant(unread) => unread.insert(members(self.catalog, org, self.organizations.get(org), self.now)?),
        })
    }
}

/// An id can be an address, which a run may have in another case.
fn is_among(names: &[String], ids: &BTreeSet<String>) -> bool {
    names.iter().any(|name| ids.contains(name) || (name.contains('@') && ids.contains(&name.to_ascii_lowercase())))
}

fn names(catalog: &GroupState, org: &str, person: &Assigned) -> Result<Vec<String>, Fatal> {
    Ok(alias(catalog, org, person)?.into_iter().chain([person.name().to_owned()]).collect())
}

/// Returns the members of groups: the people whom the settings list, and those who have signed in to the pages.
fn members(catalog: &GroupState, org: &str, settings: Option<&Organization>, now: Timestamp) -> Result<Members, Fatal> {
    let mut all = Members::new();
    for (group, listed) in settings.into_iter().flat_map(|settings| &settings.members) {
        for address in listed.iter().filter(|address| !address.contains("://")).take(MEMBERS_MAX) {
            all.entry(group.clone()).or_default().push(names(catalog, org, &Assigned::Person(address.clone()))?);
        }
    }
    for (id, person) in people(catalog, org)?.into_iter().filter(|(_, person)| now < person.seen_at.plus(MEMBER_FOR)) {
        for group in person.groups {
            let members = all.entry(group).or_default();
            if members.len() < MEMBERS_MAX {
                members.push(person.address.iter().chain([&id]).cloned().collect());
            }
        }
    }
    Ok(all)
}
