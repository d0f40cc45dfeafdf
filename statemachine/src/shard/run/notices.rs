//! Builds the notifications and notices about a step.

use agentprocess::time::Timestamp;
use agentprocess::{Process, StepIndex, is_valid_person};
use quorate_proto::WorkItemId;
use quorate_proto::bindings::{Access, Principal};
use quorate_proto::shard::Notification;
use quorate_proto::views::NoticeDetails;
use quorate_views::View;

use super::head::{Assigned, Head};

/// Groups and people who are notified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receivers {
    pub groups: Vec<String>,
    /// The people to notify, as in [`Notification::people`].
    pub people: Vec<String>,
}

impl Receivers {
    /// Returns the people or the group who may decide a work item.
    pub fn of(assigned: &Assigned) -> Self {
        let mut receivers = Self::default();
        match assigned {
            Assigned::Group(group) => receivers.groups.push(group.clone()),
            Assigned::Person(person) => receivers.people.push(person.clone()),
            // An id that looks like an e-mail address may be somebody else's address.
            Assigned::Identity(id) if !is_valid_person(id) => receivers.people.push(id.clone()),
            Assigned::Identity(_) => {}
        }
        receivers
    }

    pub fn owners(access: &Access) -> Self {
        Self::default().and_owners(access)
    }

    #[must_use]
    pub fn and_owners(self, access: &Access) -> Self {
        access.owners.iter().cloned().fold(self, |all, owner| match owner {
            Principal::Group(group) => all.and_group(group),
            Principal::Person(address) => all.and_person(&Assigned::Person(address)),
            Principal::Identity(id) => all.and_person(&Assigned::Identity(id)),
            Principal::Agent(_) | Principal::Through(..) => all,
        })
    }

    #[must_use]
    pub fn and_person(mut self, person: &Assigned) -> Self {
        self.people.extend(Self::of(person).people);
        self
    }

    #[must_use]
    pub fn and_group(mut self, group: String) -> Self {
        if !self.groups.contains(&group) {
            self.groups.push(group);
        }
        self
    }
}

pub(crate) fn notification(
    head: &Head,
    process: &Process,
    (kind, at): (&str, Timestamp),
    step: StepIndex,
    Receivers { groups, people }: Receivers,
    details: impl View,
) -> Notification {
    Notification {
        kind: kind.to_owned(),
        at,
        org: head.org.clone(),
        run: head.run,
        process: head.process.clone(),
        step: process.steps[step].id.clone(),
        groups,
        people,
        details: details.into_json(),
    }
}

/// Names the open work item of a step, if there is one.
pub(crate) fn item_details(head: &Head, step: StepIndex) -> NoticeDetails {
    let item = head.steps[step].item.as_ref().map(|item| WorkItemId { run: head.run, number: item.number }.to_string());
    NoticeDetails { item, ..NoticeDetails::default() }
}
