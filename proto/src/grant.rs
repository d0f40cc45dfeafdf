//! Rights and limits that an identity rule or an agent key gives to a caller (ACCESS).

use std::collections::BTreeSet;

use crate::forecast::{SEEN_BYTES_MAX, SEEN_MAX};
use crate::{Caller, CallerKind};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grant<'a> {
    /// Reads all records of the organization, and changes nothing.
    Auditor,
    /// Imports and publishes this process.
    Publishes(&'a str),
    ClusterStatus,
    /// Starts a backup, and reads how far it is.
    Backup,
    /// Works only this step of the process, and those of other such grants.
    Step {
        process: &'a str,
        step: &'a str,
    },
    /// An assistant of this person: an e-mail address in lower case, or an identity id. It gets none of the person's rights.
    ActsFor(&'a str),
    /// A schedule or an inbound webhook.
    Trigger,
    /// An agent key. Unlike those of an identity rule, its `processes` also limit what it reads.
    Key,
    /// The identity id of the operator who created the agent key, and so has seen its secret.
    CreatedBy(&'a str),
    /// The request says that its agent records tool calls, and keeps to the tools of its step (TOOL-JOURNAL).
    Journal,
    /// The request says that its agent proposes and makes actions, or that its client shows them to a person (ACTIONS).
    Actions,
    /// The cluster may not act, as after a restore. So the caller gets no step whose tools may write, and records no such call.
    Held,
    /// The request comes from a page or a command, which can do without the verdicts of blind samples.
    Blind,
    /// The request comes through the gateway with this identity id, which has shown its own token (GATEWAY).
    Through(&'a str),
    /// The request says that its person has seen [this finding](crate::forecast::LimitFinding::seen) of a limit.
    Saw(&'a str),
}

impl Caller {
    /// The agent as which a schedule or an inbound webhook calls tools (BINDINGS). Authentication refuses tokens with such an id.
    pub fn trigger(org: &str, process: &str, name: &str) -> Self {
        let mut caller = Self::new(org, CallerKind::Agent, format!("trigger:{process}/{name}"));
        caller.processes = Some(BTreeSet::from([process.to_owned()]));
        caller.grant(Grant::Trigger);
        caller
    }

    pub fn grant(&mut self, grant: Grant<'_>) {
        self.grants.insert(grant);
    }

    /// Returns this caller as pages and commands use it: a person gets no verdicts of blind samples.
    #[must_use]
    pub fn without_verdicts(&self) -> Self {
        let mut caller = self.clone();
        if caller.kind == CallerKind::Human {
            caller.grant(Grant::Blind);
        }
        caller
    }

    /// Adds the findings of limits that a client has shown. `seen` has commas between them.
    pub fn saw(&mut self, seen: &str) {
        let findings = seen.split(',').map(str::trim).filter(|finding| (1..=SEEN_BYTES_MAX).contains(&finding.len()));
        for finding in findings.take(SEEN_MAX) {
            self.grant(Grant::Saw(finding));
        }
    }

    pub fn has(&self, grant: Grant<'_>) -> bool {
        self.grants().any(|own| own == grant)
    }

    pub fn grants(&self) -> impl Iterator<Item = Grant<'_>> {
        self.grants.iter()
    }

    /// Whether the caller is a program that administers, such as a CI job. It calls no tool and reads no run.
    pub fn is_machine(&self) -> bool {
        self.grants().any(|grant| matches!(grant, Grant::Publishes(_) | Grant::ClusterStatus | Grant::Backup))
    }

    /// The only steps of the process that the caller works. There are none if it has no such limit.
    pub fn only_steps<'a>(&'a self, of: &'a str) -> impl Iterator<Item = &'a str> {
        self.grants().filter_map(move |grant| {
            let Grant::Step { process, step } = grant else { return None };
            (process == of).then_some(step)
        })
    }

    /// The processes that a machine publishes.
    pub fn publishes(&self) -> impl Iterator<Item = &str> {
        self.grants().filter_map(|grant| if let Grant::Publishes(process) = grant { Some(process) } else { None })
    }

    /// Marks an agent as calling through this gateway. The record names the gateway as its client.
    #[must_use]
    pub fn through(mut self, gateway: &str) -> Self {
        self.grant(Grant::Through(gateway));
        let own = self.client.id.map_or_default(|id| id + " ");
        self.client.id = Some(format!("{own}through:{gateway}"));
        self
    }

    /// The identity id of the gateway that the request comes through.
    pub fn gateway(&self) -> Option<&str> {
        self.grants().find_map(|grant| if let Grant::Through(gateway) = grant { Some(gateway) } else { None })
    }

    /// The names of the person whose assistant the caller is.
    pub fn acts_for(&self) -> impl Iterator<Item = &str> {
        self.grants().filter_map(|grant| if let Grant::ActsFor(person) = grant { Some(person) } else { None })
    }
}
