//! Sends the planned messages of a shard. Each attempt is a task, so a slow receiver delays no other one.

use std::collections::BTreeSet;

use agentprocess::time::{Span, Timestamp};
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_env::delivery::{DeliveryError, MAIL_CONNECTIONS_MAX, channel_name, is_channel};
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::GroupId;
use quorate_proto::shard::{LastMessage, NoticeReceiver};
use quorate_proto::{Caller, CallerKind};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::people::four_eyes::ExcludedPeople;
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, timeout};

use super::directory::is_address_of;
use super::plan::Audience;
use super::restricted::letter_for;
use super::{BACKOFF, Notices, POLL_INTERVAL, RETRY_MAX, updates};
use crate::api::Names;

/// How many e-mails, and how many messages to channels, are started before their outcomes are stored.
const MESSAGES_MAX: usize = 50;
/// Maximum number of connections to the mail server. Channels do not count: each has at most one attempt at a time.
pub(super) const CONCURRENT_MAX: usize = MAIL_CONNECTIONS_MAX;
/// An address that the mail server refuses is given up after this time. It may be a mistake in the settings.
const GIVE_UP_AFTER: Span = Span(3_600_000);

pub(super) type Outcome = Result<SendResult, DeliveryError>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendResult {
    Accepted,
    /// The message was not sent, because all its work was done meanwhile.
    Needless,
}

impl Notices<'_> {
    /// Starts the messages that are due. Waits at most [`POLL_INTERVAL`] for free connections to the mail server.
    pub(super) async fn send_due(&mut self, audiences: &[Audience]) -> Result<(), String> {
        let (channels, mails): (Vec<_>, Vec<_>) =
            self.due_messages().into_iter().partition(|(receiver, _)| is_channel(&receiver.address));
        if channels.is_empty() && (mails.is_empty() || !self.may_start_mail()) {
            return Ok(());
        }
        // Each message chooses its organization.
        let names = Names::read(self.groups, "").await;
        // Right before sending, so that nobody is asked for something that was decided.
        let state = self.groups.state(GroupId::Shard(self.shard)).await.map_err(|e| e.0)?;
        for (receiver, message) in channels.into_iter().take(MESSAGES_MAX) {
            self.start((&state, &names), audiences, receiver, message);
        }
        let deadline = Instant::now() + POLL_INTERVAL;
        for (receiver, message) in mails.into_iter().take(MESSAGES_MAX) {
            while !self.may_start_mail() {
                if !timeout(deadline - Instant::now(), self.record_next(state.at)).await.unwrap_or(Ok(false))? {
                    return Ok(());
                }
            }
            self.start((&state, &names), audiences, receiver, message);
        }
        Ok(())
    }

    /// First attempts come first, so that failing receivers cannot keep all connections.
    fn due_messages(&self) -> Vec<(NoticeReceiver, LastMessage)> {
        let now = Instant::now();
        let retry_at = |receiver: &NoticeReceiver| self.retries.get(receiver).map(|(at, _)| *at);
        let due = self.last_messages.iter().flatten().filter(|(receiver, message)| {
            !message.is_sent && !self.in_flight.contains(receiver) && retry_at(receiver).is_none_or(|at| at <= now)
        });
        let mut due: Vec<_> = due.map(|(receiver, message)| (receiver.clone(), *message)).collect();
        due.sort_by_key(|(receiver, _)| retry_at(receiver));
        due
    }

    /// An unavailable mail server gets one message per pause.
    fn may_start_mail(&self) -> bool {
        let (at, backoff) = self.mail_retry;
        let running = self.in_flight.iter().filter(|receiver| !is_channel(&receiver.address)).count();
        at <= Instant::now() && running < if backoff.delay().is_zero() { CONCURRENT_MAX } else { 1 }
    }

    fn start(
        &mut self,
        (state, names): (&GroupState, &Names),
        audiences: &[Audience],
        receiver: NoticeReceiver,
        message: LastMessage,
    ) {
        let mine = audiences.iter().filter(|audience| audience.receivers.contains(&receiver));
        let sequences: BTreeSet<_> =
            mine.flat_map(|audience| &audience.notices).filter(|n| (message.from..message.until).contains(n)).collect();
        let mut notices: Vec<_> = sequences.into_iter().filter_map(|n| self.waiting.get(n)).cloned().collect();
        let people = self.people.get(&receiver.org).map_or(&[][..], |(_, people)| people);
        let person = people.iter().find(|(_, person)| is_address_of(person, &receiver.address));
        let zone = person.and_then(|(_, person)| person.choices.zone.as_deref());
        let (public_url, delivery) = (self.context.public_url.clone(), self.context.delivery.get());
        let names = names.in_organization(&receiver.org);
        let identity = person.map(|(id, _)| id.clone()).or_else(|| names.id_of(&receiver.address));
        let excludes = |item| {
            let own = identity.as_deref().into_iter().chain([receiver.address.as_str()]);
            ExcludedPeople::of_item(state, self.definitions, item).is_ok_and(|excluded| excluded.reason(own).is_some())
        };
        // Nobody is asked for an approval that excludes them.
        notices.retain(|notice| updates::is_update(notice) || !updates::work_item(notice).is_some_and(excludes));
        let groups = person.map_or_default(|(_, person)| person.groups.clone());
        // As at her last sign-in.
        let reader = Caller {
            person: Some(receiver.address.clone()),
            operator: groups.contains(&self.context.operators),
            groups,
            ..Caller::new(
                &receiver.org,
                CallerKind::Human,
                identity.clone().unwrap_or_else(|| receiver.address.clone()),
            )
        };
        let known_as = (receiver.address.as_str(), person.map(|(id, _)| id.as_str()));
        let letter = letter_for(known_as, &reader, state, self.definitions, notices, (&public_url, zone, &names));
        let id = message_id(self.shard, &receiver, message);
        self.in_flight.insert(receiver.clone());
        let attempt = tokio::spawn(async move {
            let outcome = match letter {
                Ok(Some(letter)) => {
                    delivery.send(&receiver.address, &id, &letter, &public_url).await.map(|()| SendResult::Accepted)
                }
                Ok(None) => Ok(SendResult::Needless),
                Err(error) => Err(DeliveryError::Failed(error.0)),
            };
            (receiver, message, outcome)
        });
        self.attempts.push(AbortOnDropHandle::new(attempt));
    }

    /// Waits until an attempt ends. `false`: none is running.
    pub(super) async fn record_next(&mut self, now: Timestamp) -> Result<bool, String> {
        let Some(ended) = self.attempts.next().await else { return Ok(false) };
        let (receiver, message, outcome) = ended.map_err(|e| e.to_string())?;
        self.record(receiver, message, outcome, now);
        Ok(true)
    }

    pub(super) fn record_finished(&mut self, now: Timestamp) -> Result<(), String> {
        while let Some(ended) = self.attempts.next().now_or_never().flatten() {
            let (receiver, message, outcome) = ended.map_err(|e| e.to_string())?;
            self.record(receiver, message, outcome, now);
        }
        Ok(())
    }

    fn record(&mut self, receiver: NoticeReceiver, message: LastMessage, outcome: Outcome, now: Timestamp) {
        self.in_flight.remove(&receiver);
        let (metrics, is_mail) = (&self.context.metrics, !is_channel(&receiver.address));
        let is_done = match outcome.map_err(DeliveryError::for_log) {
            Ok(sent) => {
                if sent == SendResult::Accepted {
                    metrics.sent.inc();
                }
                true
            }
            Err(error) => {
                metrics.failed.inc();
                let gives_up = matches!(error, DeliveryError::Permanent(_))
                    || (error.is_refusal() && message.at.plus(GIVE_UP_AFTER) <= now);
                metrics.abandoned.inc_by(gives_up.into());
                let address = if is_mail { receiver.address.clone() } else { self.describe_channel(&receiver) };
                tracing::warn!(self.shard, address, %error, gives_up, "cannot send a notification");
                let (at, backoff) = self.retries.entry(receiver.clone()).or_insert((Instant::now(), BACKOFF));
                let delay = if error.is_refusal() { RETRY_MAX } else { backoff.next_delay() };
                *at = Instant::now() + delay.max(error.retry_after());
                if error.is_server_unavailable() && is_mail {
                    // Attempts that fail together count once.
                    if self.mail_retry.0 <= Instant::now() {
                        self.mail_retry.0 = Instant::now() + self.mail_retry.1.next_delay();
                    }
                    return;
                }
                gives_up
            }
        };
        if is_mail {
            self.mail_retry.1.reset();
        }
        if is_done {
            self.retries.remove(&receiver);
            if let Some(message) = self.last_messages.get_or_insert_default().get_mut(&receiver) {
                message.is_sent = true;
            }
            self.sent.insert(receiver);
        }
    }

    /// Names a chat channel for the log, without the secret in its URL.
    fn describe_channel(&self, NoticeReceiver { org, address }: &NoticeReceiver) -> String {
        let organizations = self.context.organizations.get();
        let mut groups = organizations.get(org).into_iter().flat_map(|organization| &organization.members);
        let group = groups.find(|(_, members)| members.iter().any(|member| channel_name(member) == *address));
        group.map_or_else(|| "a channel".to_owned(), |(group, _)| format!("a channel of {group} in {org}"))
    }
}

/// Returns an id that each attempt shares, so that receivers can ignore duplicates. It has the time: a restored shard can use a sequence
/// number again.
fn message_id(shard: u16, NoticeReceiver { org, address }: &NoticeReceiver, message: LastMessage) -> String {
    let receiver = hex(&Sha256::digest(format!("{org}\n{address}"))[..8]);
    format!("{shard}.{}.{:x}.{receiver}", message.until, message.at.0)
}
