//! Tells people about their work by e-mail and in channels (`docs/contributors/adr/people.md`).
//!
//! The state machine writes a notice when a work item is opened, again while nobody decides it, and when a step is overdue. The leader
//! of the shard finds out who gets it ([`directory`]), and what is one message ([`plan`]). It stores that before it sends the
//! message, so that a new leader sends the same message with the same id. The text comes from the present state of the run, so
//! nobody is asked for a decision that was taken.

mod allowed;
mod answers;
mod directory;
mod letter;
mod metrics;
mod plan;
mod restricted;
mod sending;
#[cfg(test)]
pub(crate) mod tests;
mod updates;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agentprocess::time::Timestamp;
use futures_util::stream::FuturesUnordered;
use quorate_env::backoff::Backoff;
use quorate_env::delivery::{ChannelFormat, NoticeSender, is_channel};
use quorate_env::live::Live;
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::shard::{LastMessage, NoticeReceiver, Notification, ShardCommand};
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::{GroupState, Groups};
use quorate_statemachine::catalog::read::people;
use quorate_statemachine::shard::{Definitions, read};
use tokio::time::Instant;

use crate::organization::Organization;
use crate::runner::{Job, JobScope, NextRound};
use crate::standing::{CHAT, MAIL, ServiceState};

pub use metrics::{NoticeMetrics, unsent_since};
pub use plan::QUIET_TIME;
pub(crate) use updates::{DRAFT_SUGGESTED, NO_AGENT, WEAKER_RULES, tell_owners};

use directory::{Directory, KnownPeople};
use plan::{Audience, Changes, plan};
use sending::Outcome;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The back-off for a receiver that does not accept a message, and for the mail server.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), RETRY_MAX);
const RETRY_MAX: Duration = Duration::from_mins(5);
/// Maximum number of notices that wait for their receivers in a shard. Beyond it, the oldest are only written to the log: they are in
/// the inboxes anyway.
const NOTICES_MAX: usize = 10_000;
const READ_ROWS_MAX: usize = 1000;
/// How long the list of known people is cached.
const PEOPLE_TTL: Duration = Duration::from_secs(5);

/// What the notices of all shards need.
pub struct Context {
    /// URL of the pages, without a slash at the end.
    pub public_url: String,
    /// The operator group. Its members get the notices of groups without known members.
    pub operators: String,
    pub organizations: Live<BTreeMap<String, Organization>>,
    pub delivery: Live<dyn NoticeSender>,
    pub metrics: NoticeMetrics,
}

/// The notices of one shard. A new leader reads everything from the shard's rows.
pub struct Notices<'a> {
    groups: &'a dyn Groups,
    shard: u16,
    context: &'a Context,
    definitions: &'a Definitions,
    /// Notices that not all of their receivers know.
    waiting: BTreeMap<u64, Notification>,
    next_unread: u64,
    /// The last message to each receiver, or `None` until that was read.
    last_messages: Option<BTreeMap<NoticeReceiver, LastMessage>>,
    /// Receivers whose messages were sent, which is not stored yet.
    sent: BTreeSet<NoticeReceiver>,
    /// The next retry and the back-off of each receiver.
    retries: BTreeMap<NoticeReceiver, (Instant, Backoff)>,
    /// The next retry and the back-off for the mail server as a whole.
    mail_retry: (Instant, Backoff),
    /// The attempts that are running. Dropping them closes their connections.
    attempts: FuturesUnordered<AbortOnDropHandle<(NoticeReceiver, LastMessage, Outcome)>>,
    /// The receivers of these attempts.
    in_flight: BTreeSet<NoticeReceiver>,
    people: KnownPeople,
}

impl Job for Notices<'_> {
    const NAME: &'static str = "notices";
    const SCOPE: JobScope = JobScope::LedShards;
    const WAITS_FOR_RELEASE: bool = true;
    const INTERVAL: Duration = POLL_INTERVAL;

    async fn round(&mut self) -> Result<NextRound, String> {
        let result = self.poll().await;
        if result.is_err() {
            // The outcome of the last command is unknown, so read all rows again.
            *self = Self::new(self.groups, self.shard, self.context, self.definitions);
        }
        result.map(|()| NextRound::Later)
    }
}

impl<'a> Notices<'a> {
    pub fn new(groups: &'a dyn Groups, shard: u16, context: &'a Context, definitions: &'a Definitions) -> Self {
        Self {
            groups,
            shard,
            context,
            definitions,
            waiting: BTreeMap::new(),
            next_unread: 0,
            last_messages: None,
            sent: BTreeSet::new(),
            retries: BTreeMap::new(),
            mail_retry: (Instant::now(), BACKOFF),
            attempts: FuturesUnordered::new(),
            in_flight: BTreeSet::new(),
            people: BTreeMap::new(),
        }
    }

    /// Reads new notices, decides who is told now, and sends some of the messages.
    async fn poll(&mut self) -> Result<(), String> {
        let state = self.read_new().await?;
        self.record_finished(state.at)?;
        let audiences = self.audiences(state.at).await?;
        self.store_changes(&audiences, state.at).await?;
        self.send_due(&audiences).await
    }

    async fn read_new(&mut self) -> Result<GroupState, String> {
        let group = GroupId::Shard(self.shard);
        // A new leader may not have applied the last changes of the previous one. Waiting notices need the present time:
        // that of the last entry stands still in a quiet shard.
        let state = match self.last_messages {
            Some(_) if self.waiting.is_empty() => self.groups.state_with_own_writes(group).await,
            Some(_) | None => self.groups.state(group).await,
        };
        let state = state.map_err(|e| e.0)?;
        if self.last_messages.is_none() {
            self.last_messages = Some(read::last_messages(&state).map_err(|e| e.0)?);
        }
        loop {
            let rows = read::notices(&state, self.next_unread, READ_ROWS_MAX).map_err(|e| e.0)?;
            let is_last = rows.len() < READ_ROWS_MAX;
            for (sequence, notice) in rows {
                if !self.context.delivery.get().has_mail() {
                    let Notification { kind, org, run, process, step, groups, .. } = &notice;
                    tracing::info!(kind, org, %run, process, step, ?groups, "notice");
                }
                self.next_unread = sequence + 1;
                self.waiting.insert(sequence, notice);
            }
            if is_last {
                return Ok(state);
            }
        }
    }

    /// The waiting notices, by who gets them.
    async fn audiences(&mut self, now: Timestamp) -> Result<Vec<Audience>, String> {
        self.read_people().await?;
        let (organizations, delivery) = (self.context.organizations.get(), self.context.delivery.get());
        let directory = Directory {
            organizations: &organizations,
            people: &self.people,
            operators: &self.context.operators,
            delivery: &*delivery,
            now,
        };
        let mut by_address: BTreeMap<_, Vec<u64>> = BTreeMap::new();
        for (sequence, notice) in &self.waiting {
            let Notification { org, groups, people, kind, .. } = notice;
            by_address.entry((org, groups, people, kind)).or_default().push(*sequence);
        }
        let mut audiences = Vec::new();
        let standing = ServiceState::read(self.groups)?;
        for ((org, groups, people, kind), notices) in by_address {
            let is_new = matches!(kind.as_str(), "work_opened" | "work_reassigned" | "run_ended");
            // The operators get work that reaches nobody, but not what only concerns a requester.
            let is_lost =
                updates::is_personal(kind) && people.iter().all(|person| directory.person(org, person).is_none());
            let mut receivers =
                if is_lost { BTreeSet::new() } else { directory.receivers(org, groups, people, is_new) };
            receivers.retain(|receiver| standing.may_send(if is_channel(&receiver.address) { CHAT } else { MAIL }));
            audiences.push(Audience { receivers, notices });
        }
        Ok(audiences)
    }

    async fn read_people(&mut self) -> Result<(), String> {
        if self.waiting.is_empty() {
            return Ok(());
        }
        let organizations: BTreeSet<String> = self.waiting.values().map(|notice| notice.org.clone()).collect();
        self.people.retain(|org, (read_at, _)| organizations.contains(org) && read_at.elapsed() < PEOPLE_TTL);
        if organizations.len() > self.people.len() {
            let catalog = self.groups.state_with_own_writes(GroupId::Catalog).await.map_err(|e| e.0)?;
            for org in organizations {
                if let Entry::Vacant(unread) = self.people.entry(org) {
                    let known = people(&catalog, unread.key()).map_err(|e| e.0)?;
                    unread.insert((Instant::now(), known));
                }
            }
        }
        Ok(())
    }

    /// Stores who is told now, and removes notices that all know.
    async fn store_changes(&mut self, audiences: &[Audience], now: Timestamp) -> Result<(), String> {
        let last_messages = self.last_messages.get_or_insert_default();
        let mut changes = plan(audiences, last_messages, now);
        for receiver in std::mem::take(&mut self.sent) {
            if let Some(message) = last_messages.get(&receiver) {
                changes.messages.entry(receiver).or_insert(Some(*message));
            }
        }
        if self.context.delivery.get().has_mail() {
            let unreachable = audiences.iter().filter(|audience| audience.receivers.is_empty());
            let unreachable = unreachable.flat_map(|audience| &audience.notices).filter_map(|n| self.waiting.get(n));
            let work = unreachable.filter(|notice| !updates::is_personal(&notice.kind));
            self.context.metrics.no_receiver.inc_by(work.count() as u64);
        }
        let excess = self.waiting.len().saturating_sub(changes.delivered.len() + NOTICES_MAX);
        let dropped: Vec<_> =
            self.waiting.keys().filter(|n| !changes.delivered.contains(n)).take(excess).copied().collect();
        for sequence in dropped {
            let Notification { kind, org, run, step, .. } = &self.waiting[&sequence];
            tracing::error!(kind, org, %run, step, "too many notifications wait; nobody else is told of this one");
            self.context.metrics.dropped.inc();
            changes.delivered.insert(sequence);
        }
        if changes == Changes::default() {
            return Ok(());
        }
        let Changes { messages, delivered } = changes;
        let command = ShardCommand::RecordMessages {
            messages: messages.iter().map(|(receiver, message)| (receiver.clone(), *message)).collect(),
            delivered: delivered.iter().copied().collect(),
        };
        self.groups.change(GroupId::Shard(self.shard), Command::Shard(command)).await?;
        self.waiting.retain(|sequence, _| !delivered.contains(sequence));
        for (receiver, new) in messages {
            match new {
                Some(new) => last_messages.insert(receiver, new),
                None => last_messages.remove(&receiver),
            };
        }
        Ok(())
    }
}

/// The URL of a channel, and whether it takes Slack's messages. `None` if this is no URL.
pub fn parse_channel(address: &str) -> Option<(&str, bool)> {
    quorate_env::delivery::parse_channel(address).map(|(url, format)| (url, format == ChannelFormat::Slack))
}
