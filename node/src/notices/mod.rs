//! Tells people about their work by e-mail and in channels (`docs/adr/people.md`).
//!
//! The state machine writes a notice when a work item is opened, again while nobody decides it, and when a step is overdue. The leader
//! of the shard finds out who gets it ([`directory`]), and what is one message ([`plan`]). It stores that before it sends the
//! message, so that a new leader sends the same message with the same id. The text comes from the present state of the run, so
//! nobody is asked for a decision that was taken.

mod delivery;
mod directory;
mod letter;
mod metrics;
mod plan;
#[cfg(test)]
mod tests;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use futures_util::StreamExt as _;
use futures_util::stream;
use quorate_proto::shard::{LastMessage, NoticeReceiver, Notification, ShardCommand};
use quorate_proto::{Command, GroupId};
use quorate_statemachine::catalog::read::people;
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::{Definitions, read};
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use delivery::{Delivery, Mail, parse_channel};
pub use metrics::NoticeMetrics;

use crate::config::Organization;
use crate::groups::{GroupState, Groups, for_each_shard};
use crate::live::Live;
use crate::outbox::Backoff;
use delivery::{DeliveryError, is_channel};
use directory::{Directory, KnownPeople};
use letter::Letter;
use plan::{Audience, Changes, plan};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// For a receiver that does not accept a message, and for the mail server.
const BACKOFF: Backoff = Backoff { initial: Duration::from_secs(1), max: Duration::from_mins(5) };
/// Maximum number of notices that wait for their receivers in a shard. Beyond it, the oldest are only written to the log: they are in
/// the inboxes anyway.
const NOTICES_MAX: usize = 10_000;
const READ_ROWS_MAX: usize = 1000;
/// How many messages are sent before their outcomes are stored, and how many of them at the same time.
const MESSAGES_MAX: usize = 50;
const CONCURRENT_MAX: usize = 8;
/// An address that the mail server refuses is given up after this time. It may be a mistake in the settings.
const GIVE_UP_AFTER: Span = Span(3_600_000);
/// How long the list of known people is cached.
const PEOPLE_TTL: Duration = Duration::from_secs(5);

/// What the notices of all shards need.
pub struct Context {
    /// URL of the pages, without a slash at the end.
    pub public_url: String,
    /// The operator group. Its members get the notices of groups without known members.
    pub operators: String,
    pub organizations: Live<BTreeMap<String, Organization>>,
    pub delivery: Live<Delivery>,
    pub metrics: NoticeMetrics,
}

/// Sends the notices of all shards that this node leads, until `stop`.
pub async fn run<G: Groups>(
    groups: Arc<G>,
    context: Context,
    leads: impl Fn(GroupId) -> bool + Send + Sync,
    stop: CancellationToken,
) {
    let definitions = Definitions::new();
    let all = for_each_shard(&*groups, async |group| {
        let GroupId::Shard(shard) = group else { return };
        Notices::new(&*groups, shard, &context, &definitions).run(&leads).await;
    });
    stop.run_until_cancelled(all).await;
}

/// The notices of one shard. A new leader reads everything from the shard's rows.
struct Notices<'a, G> {
    groups: &'a G,
    shard: u16,
    context: &'a Context,
    definitions: &'a Definitions,
    /// Notices that not all of their receivers know.
    waiting: BTreeMap<u64, Notification>,
    next_unread: u64,
    /// `None` until it was read.
    last_messages: Option<BTreeMap<NoticeReceiver, LastMessage>>,
    /// Receivers whose messages were sent, which is not stored yet.
    sent: BTreeSet<NoticeReceiver>,
    /// When to try again, and the last delay.
    retries: BTreeMap<NoticeReceiver, (Instant, Duration)>,
    /// The same for the mail server as a whole.
    mail_retry: (Instant, Duration),
    people: KnownPeople,
}

/// The outcome of one message.
type Outcome = Result<Sent, DeliveryError>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sent {
    Accepted,
    /// All of its work was done meanwhile.
    Needless,
}

impl<'a, G: Groups> Notices<'a, G> {
    fn new(groups: &'a G, shard: u16, context: &'a Context, definitions: &'a Definitions) -> Self {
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
            mail_retry: (Instant::now(), Duration::ZERO),
            people: BTreeMap::new(),
        }
    }

    async fn run(&mut self, leads: &impl Fn(GroupId) -> bool) {
        let mut delay = Duration::ZERO;
        loop {
            if !leads(GroupId::Shard(self.shard)) {
                *self = Self::new(self.groups, self.shard, self.context, self.definitions);
                self.context.metrics.remove(self.shard);
                delay = Duration::ZERO;
            } else if let Err(error) = self.poll().await {
                // The outcome of the last command is unknown, so read all rows again.
                *self = Self::new(self.groups, self.shard, self.context, self.definitions);
                delay = BACKOFF.next(delay);
                tracing::warn!(self.shard, error, retry_in_s = delay.as_secs_f64(), "cannot read or update notices");
            } else {
                delay = Duration::ZERO;
            }
            tokio::time::sleep(POLL_INTERVAL.max(delay)).await;
        }
    }

    /// Reads new notices, decides who is told now, and sends some of the messages.
    async fn poll(&mut self) -> Result<(), String> {
        let state = self.read_new().await?;
        let audiences = self.audiences(state.at).await?;
        self.store_changes(&audiences, state.at).await?;
        let due = self.due_messages(&audiences);
        self.report(state.at);
        if due.is_empty() {
            return Ok(());
        }
        // Right before sending, so that nobody is asked for something that was decided.
        let state = self.groups.state(GroupId::Shard(self.shard)).await.map_err(|e| e.0)?;
        let this = &*self;
        let sending = due.into_iter().map(|(receiver, message, notices)| {
            let state = &state;
            async move {
                let outcome = this.send(state, &receiver, message, &notices).await;
                (receiver, message, outcome)
            }
        });
        let outcomes: Vec<_> = stream::iter(sending).buffer_unordered(CONCURRENT_MAX).collect().await;
        for (receiver, message, outcome) in outcomes {
            self.record(receiver, message, outcome, state.at);
        }
        Ok(())
    }

    async fn read_new(&mut self) -> Result<GroupState, String> {
        let group = GroupId::Shard(self.shard);
        // A new leader may not have applied the last changes of the previous one.
        let state = match self.last_messages {
            None => self.groups.state(group).await,
            Some(_) => self.groups.state_with_own_writes(group).await,
        };
        let state = state.map_err(|e| e.0)?;
        if self.last_messages.is_none() {
            self.last_messages = Some(read::last_messages(&state).map_err(|e| e.0)?);
        }
        loop {
            let rows = read::notices(&state, self.next_unread, READ_ROWS_MAX).map_err(|e| e.0)?;
            let is_last = rows.len() < READ_ROWS_MAX;
            for (sequence, notice) in rows {
                if self.context.delivery.get().mail.is_none() {
                    let Notification { kind, org, run, process, step, groups, people, details, .. } = &notice;
                    tracing::info!(kind, org, %run, process, step, ?groups, ?people, %details, "notice");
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
            delivery: &delivery,
            now,
        };
        let mut by_address: BTreeMap<_, Vec<u64>> = BTreeMap::new();
        for (sequence, notice) in &self.waiting {
            let Notification { org, groups, people, kind, .. } = notice;
            by_address.entry((org, groups, people, kind == "work_opened")).or_default().push(*sequence);
        }
        let audience = |((org, groups, people, is_new), notices): ((&String, &Vec<String>, &Vec<String>, bool), _)| {
            Audience { receivers: directory.receivers(org, groups, people, is_new), notices }
        };
        Ok(by_address.into_iter().map(audience).collect())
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
        if self.context.delivery.get().mail.is_some() {
            let unreachable = audiences.iter().filter(|audience| audience.receivers.is_empty());
            self.context.metrics.no_receiver.inc_by(unreachable.map(|audience| audience.notices.len() as u64).sum());
        }
        let excess = self.waiting.len().saturating_sub(changes.delivered.len() + NOTICES_MAX);
        let dropped: Vec<_> =
            self.waiting.keys().filter(|n| !changes.delivered.contains(n)).take(excess).copied().collect();
        for sequence in dropped {
            let Notification { kind, org, run, step, .. } = &self.waiting[&sequence];
            tracing::error!(kind, org, %run, step, "too many notices wait; nobody else is told of this one");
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
        let outcome = self.groups.propose(GroupId::Shard(self.shard), Command::Shard(command)).await;
        outcome.map_err(|e| e.0)?.map_err(|refusal| refusal.message)?;
        self.waiting.retain(|sequence, _| !delivered.contains(sequence));
        for (receiver, new) in messages {
            match new {
                Some(new) => last_messages.insert(receiver, new),
                None => last_messages.remove(&receiver),
            };
        }
        Ok(())
    }

    /// Messages to send now, each with its notices.
    fn due_messages(&self, audiences: &[Audience]) -> Vec<(NoticeReceiver, LastMessage, Vec<Notification>)> {
        let (now, messages) = (Instant::now(), self.last_messages.iter().flatten());
        let (mail_at, mail_delay) = self.mail_retry;
        let is_due = |receiver: &NoticeReceiver| self.retries.get(receiver).is_none_or(|(at, _)| *at <= now);
        let unsent = messages.filter(|(receiver, message)| !message.is_sent && is_due(receiver));
        let (mails, channels): (Vec<_>, Vec<_>) = unsent.partition(|(receiver, _)| !is_channel(&receiver.address));
        // An unavailable mail server gets one message per pause.
        let mails_max = match (mail_at <= now, mail_delay.is_zero()) {
            (true, true) => MESSAGES_MAX,
            (true, false) => 1,
            (false, _) => 0,
        };
        let due = mails.into_iter().take(mails_max).chain(channels).take(MESSAGES_MAX);
        due.map(|(receiver, message)| {
            let mine = audiences.iter().filter(|audience| audience.receivers.contains(receiver));
            let sequences =
                mine.flat_map(|audience| &audience.notices).filter(|n| (message.from..message.until).contains(n));
            let notices =
                sequences.collect::<BTreeSet<_>>().into_iter().filter_map(|n| self.waiting.get(n)).cloned().collect();
            (receiver.clone(), *message, notices)
        })
        .collect()
    }

    async fn send(
        &self,
        state: &GroupState,
        receiver: &NoticeReceiver,
        message: LastMessage,
        notices: &[Notification],
    ) -> Outcome {
        let people = self.people.get(&receiver.org).map_or(&[][..], |(_, people)| people);
        let person = people.iter().find(|(_, person)| directory::is_address_of(person, &receiver.address));
        let zone = person.and_then(|(_, person)| person.choices.zone.as_deref());
        let public_url = &self.context.public_url;
        let letter = Letter::write(state, self.definitions, notices, (public_url, zone));
        let Some(letter) = letter.map_err(|e| DeliveryError::Failed(e.0))? else { return Ok(Sent::Needless) };
        let id = message_id(self.shard, receiver, message);
        let delivery = self.context.delivery.get();
        delivery.send(&receiver.address, &id, &letter, public_url).await.map(|()| Sent::Accepted)
    }

    fn record(&mut self, receiver: NoticeReceiver, message: LastMessage, outcome: Outcome, now: Timestamp) {
        let (metrics, is_mail) = (&self.context.metrics, !is_channel(&receiver.address));
        let is_done = match outcome {
            Ok(sent) => {
                if sent == Sent::Accepted {
                    metrics.sent.inc();
                }
                true
            }
            Err(error) => {
                metrics.failed.inc();
                let gives_up = error.is_refusal() && message.at.plus(GIVE_UP_AFTER) <= now;
                let address = if is_mail { &receiver.address } else { "a channel" };
                tracing::warn!(self.shard, address, %error, gives_up, "cannot send a notice");
                let (_, delay) = self.retries.get(&receiver).copied().unwrap_or((Instant::now(), Duration::ZERO));
                let delay = if error.is_refusal() { BACKOFF.max } else { BACKOFF.next(delay) };
                self.retries.insert(receiver.clone(), (Instant::now() + delay, delay));
                if error.is_server_unavailable() && is_mail {
                    let delay = BACKOFF.next(self.mail_retry.1);
                    self.mail_retry = (Instant::now() + delay, delay);
                    return;
                }
                gives_up
            }
        };
        if is_mail {
            self.mail_retry.1 = Duration::ZERO;
        }
        if is_done {
            self.retries.remove(&receiver);
            if let Some(message) = self.last_messages.get_or_insert_default().get_mut(&receiver) {
                message.is_sent = true;
            }
            self.sent.insert(receiver);
        }
    }

    fn report(&self, now: Timestamp) {
        let unsent = self
            .last_messages
            .iter()
            .flatten()
            .filter(|(_, message)| !message.is_sent)
            .map(|(_, message)| now.0 - message.at.0);
        self.context.metrics.set(self.shard, self.waiting.len(), unsent.max().unwrap_or(0).max(0) / 1000);
    }
}

/// The same for each attempt, so that receivers can ignore duplicates. Contains the time, since a restored shard can use a sequence
/// number again.
fn message_id(shard: u16, NoticeReceiver { org, address }: &NoticeReceiver, message: LastMessage) -> String {
    let receiver = hex(&Sha256::digest(format!("{org}\n{address}"))[..8]);
    format!("{shard}.{}.{:x}.{receiver}", message.until, message.at.0)
}
