//! Finds the addresses of people and groups: in the settings, and among those who have signed in to the pages.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use agentprocess::{is_valid_person, same_person};
use quorate_env::delivery::{NoticeSender, channel_name, is_channel};
use quorate_proto::catalog::MailChoice;
use quorate_proto::shard::NoticeReceiver;
use quorate_statemachine::catalog::read::PersonRow;
use tokio::time::Instant;

use crate::api::people::notices::MEMBER_FOR;
use crate::organization::Organization;

/// How many people of a group are told, if the settings do not list its addresses. The latest to sign in come first.
const GROUP_PEOPLE_MAX: usize = 50;

/// The people of each organization with their identity ids, and when they were read.
pub(super) type KnownPeople = BTreeMap<String, (Instant, Vec<(String, PersonRow)>)>;

pub(super) struct Directory<'a> {
    pub(super) organizations: &'a BTreeMap<String, Organization>,
    pub(super) people: &'a KnownPeople,
    pub(super) operators: &'a str,
    pub(super) delivery: &'a dyn NoticeSender,
    pub(super) now: Timestamp,
}

pub(super) fn is_address_of(person: &PersonRow, address: &str) -> bool {
    person.address.as_ref().is_some_and(|own| same_person(own, address))
}

impl Directory<'_> {
    /// Who gets a notice. `is_new`: it is about new work, not a reminder.
    pub(super) fn receivers(
        &self,
        org: &str,
        groups: &[String],
        people: &[String],
        is_new: bool,
    ) -> BTreeSet<NoticeReceiver> {
        let members = groups.iter().flat_map(|group| self.members(org, group));
        let mut addresses: BTreeSet<String> =
            members.chain(people.iter().filter_map(|p| self.person(org, p))).collect();
        if addresses.is_empty() {
            // Somebody has to know.
            addresses.extend(self.members(org, self.operators));
        }
        addresses.retain(|address| self.wants(org, address, is_new));
        addresses.into_iter().map(|address| NoticeReceiver { org: org.to_owned(), address }).collect()
    }

    fn known(&self, org: &str) -> &[(String, PersonRow)] {
        self.people.get(org).map_or(&[], |(_, people)| people)
    }

    fn listed(&self, org: &str) -> Option<&BTreeMap<String, Vec<String>>> {
        self.organizations.get(org).map(|organization| &organization.members)
    }

    fn members(&self, org: &str, group: &str) -> Vec<String> {
        if let Some(listed) = self.listed(org).and_then(|members| members.get(group)) {
            return listed.iter().map(|address| normal_form(address)).collect();
        }
        let is_member =
            |person: &PersonRow| person.groups.contains(group) && self.now < person.seen_at.plus(MEMBER_FOR);
        let members = self.known(org).iter().filter(|(_, person)| is_member(person));
        let mut members: Vec<_> = members.filter_map(|(_, p)| Some((p.seen_at, p.address.as_ref()?))).collect();
        members.sort_unstable_by(|a, b| b.cmp(a));
        members.into_iter().take(GROUP_PEOPLE_MAX).map(|(_, address)| normal_form(address)).collect()
    }

    /// The address of a person, who is named by it or by an identity id. Run data can name any address. So a stranger gets mail only in
    /// the domains of the settings.
    pub(super) fn person(&self, org: &str, person: &str) -> Option<String> {
        if !is_valid_person(person) {
            let (_, known) = self.known(org).iter().find(|(id, _)| id == person)?;
            return known.address.as_deref().map(normal_form);
        }
        let is_listed =
            self.listed(org).into_iter().flat_map(BTreeMap::values).flatten().any(|a| same_person(a, person));
        let is_known = is_listed || self.known(org).iter().any(|(_, known)| is_address_of(known, person));
        let (_, domain) = person.split_once('@')?;
        let may_get_mail = is_known || self.delivery.is_mail_domain(domain);
        may_get_mail.then(|| normal_form(person))
    }

    fn wants(&self, org: &str, address: &str, is_new: bool) -> bool {
        if is_channel(address) {
            return true;
        }
        let person = self.known(org).iter().find(|(_, person)| is_address_of(person, address));
        let choice = person.map_or_default(|(_, person)| person.choices.mail);
        self.delivery.has_mail()
            && match choice {
                MailChoice::All => true,
                MailChoice::RemindersOnly => !is_new,
                MailChoice::Nothing => false,
            }
    }
}

/// Two spellings of an address are one receiver.
fn normal_form(address: &str) -> String {
    if address.contains("://") { channel_name(address) } else { address.to_ascii_lowercase() }
}
