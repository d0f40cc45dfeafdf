//! Decides who gets a message now. A pure function, with a table of cases as its test.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::{Span, Timestamp};
use quorate_proto::shard::{LastMessage, NoticeReceiver};

/// The minimum time between two messages to one receiver. The second has all that happened meanwhile.
pub const QUIET_TIME: Span = Span(5 * 60_000);

/// Waiting notices with the same receivers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Audience {
    pub(super) receivers: BTreeSet<NoticeReceiver>,
    /// Sequence numbers in their order.
    pub(super) notices: Vec<u64>,
}

/// What to store in the shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    /// New messages, and receivers to forget.
    pub(super) messages: BTreeMap<NoticeReceiver, Option<LastMessage>>,
    /// Notices that all of their receivers know.
    pub(super) delivered: BTreeSet<u64>,
}

pub(super) fn plan(
    audiences: &[Audience],
    last_messages: &BTreeMap<NoticeReceiver, LastMessage>,
    now: Timestamp,
) -> Changes {
    let mut changes = Changes::default();
    let until = audiences.iter().filter_map(|audience| audience.notices.last()).max().map_or(0, |last| last + 1);
    let mut in_use = BTreeSet::new();
    // The last message is in the future after the shard's clock was set back.
    let is_over = |last: &LastMessage| last.is_sent && last.at.0.abs_diff(now.0) >= QUIET_TIME.0;
    for Audience { receivers, notices } in audiences {
        for receiver in receivers {
            in_use.insert(receiver);
            let last = last_messages.get(receiver);
            let from = last.map_or(0, |last| last.until);
            // The next message has to wait for the last one.
            let is_free = last.is_none_or(is_over);
            if is_free && notices.last().is_some_and(|newest| *newest >= from) {
                changes.messages.insert(receiver.clone(), Some(LastMessage { from, until, at: now, is_sent: false }));
            }
        }
        let knows =
            |receiver| last_messages.get(receiver).map_or(0, |last| if last.is_sent { last.until } else { last.from });
        let all_know = receivers.iter().map(knows).min().unwrap_or(u64::MAX);
        changes.delivered.extend(notices.iter().filter(|notice| **notice < all_know));
    }
    let unused = last_messages.iter().filter(|(receiver, last)| is_over(last) && !in_use.contains(receiver));
    changes.messages.extend(unused.map(|(receiver, _)| (receiver.clone(), None)));
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(10_000_000);
    const RECENTLY: Timestamp = Timestamp(NOW.0 - 1000);
    const EARLIER: Timestamp = Timestamp(NOW.0 - 5 * 60_000);

    fn receiver(name: &str) -> NoticeReceiver {
        NoticeReceiver { org: "demo".to_owned(), address: name.to_owned() }
    }

    /// Audiences, what the receivers know, new messages, and the notices that all know.
    type Case<'a> =
        (&'a [(&'a str, &'a [u64])], &'a [(&'a str, LastMessage)], &'a [(&'a str, Option<LastMessage>)], &'a [u64]);

    #[test]
    fn receivers_get_one_message_at_a_time() {
        let message = |from, until, at, is_sent| LastMessage { from, until, at, is_sent };
        let new = |from, until| Some(message(from, until, NOW, false));
        let cases: [Case; 10] = [
            // The first notice is sent at once, to all.
            (&[("a b", &[0])], &[], &[("a", new(0, 1)), ("b", new(0, 1))], &[]),
            // All that waits is one message.
            (&[("a", &[3, 5]), ("a b", &[4])], &[], &[("a", new(0, 6)), ("b", new(0, 6))], &[]),
            // The last message was not accepted yet.
            (&[("a", &[0, 1])], &[("a", message(0, 1, EARLIER, false))], &[], &[]),
            // The last message was just sent, so the next one waits.
            (&[("a", &[0, 1])], &[("a", message(0, 1, RECENTLY, true))], &[], &[0]),
            (&[("a", &[1])], &[("a", message(0, 1, EARLIER, true))], &[("a", new(1, 2))], &[]),
            // The clock was set back.
            (&[("a", &[1])], &[("a", message(0, 1, Timestamp::MAX, true))], &[("a", new(1, 2))], &[]),
            // One of two receivers knows it.
            (&[("a b", &[0])], &[("a", message(0, 1, EARLIER, true)), ("b", message(0, 1, EARLIER, false))], &[], &[]),
            (&[("a b", &[0])], &[("a", message(0, 1, EARLIER, true)), ("b", message(0, 1, EARLIER, true))], &[], &[0]),
            // Nobody gets it.
            (&[("", &[7])], &[], &[], &[7]),
            // Old receivers are forgotten after the quiet time.
            (&[], &[("a", message(0, 1, RECENTLY, true)), ("b", message(0, 1, EARLIER, true))], &[("b", None)], &[]),
        ];
        for (audiences, last_messages, messages, delivered) in cases {
            let audience = |(names, notices): &(&str, &[u64])| Audience {
                receivers: names.split_whitespace().map(receiver).collect(),
                notices: notices.to_vec(),
            };
            let audiences: Vec<_> = audiences.iter().map(audience).collect();
            let last_messages = last_messages.iter().map(|(name, message)| (receiver(name), *message)).collect();
            let expected = Changes {
                messages: messages.iter().map(|(name, message)| (receiver(name), *message)).collect(),
                delivered: delivered.iter().copied().collect(),
            };
            assert_eq!(plan(&audiences, &last_messages, NOW), expected, "{audiences:?} {last_messages:?}");
        }
    }
}
