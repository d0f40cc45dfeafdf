//! The keys of the rows of webhooks. A webhook is written as organization, process and name.
//!
//! | Tag | Key | Value |
//! |---|---|---|
//! | 83 | `Message` webhook, sequence | [`quorate_proto::webhooks::WebhookMessage`] |
//! | 84 | `MessageOfRun` run, webhook, sequence | nothing; finds the messages of a run that is deleted |
//! | 85 | `Queue` webhook | [`quorate_proto::webhooks::WebhookQueue`] |
//! | 86 | `Deliveries` webhook, result | a list of [`quorate_proto::webhooks::InboundDelivery`], the latest first |

use std::ops::Range;

use quorate_proto::RunId;
use quorate_proto::webhooks::{DeliveryResult, WebhookId};

use crate::key_bytes::{Reader, Writer, range};
use crate::store::Fatal;

pub(super) const MESSAGE: u8 = 0x83;
pub(super) const MESSAGE_OF_RUN: u8 = 0x84;
pub(super) const QUEUE: u8 = 0x85;
pub(super) const DELIVERIES: u8 = 0x86;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WebhookKey {
    Message(WebhookId, u64),
    MessageOfRun(RunId, WebhookId, u64),
    Queue(WebhookId),
    Deliveries(WebhookId, DeliveryResult),
}

impl WebhookKey {
    pub(crate) fn write(&self) -> Writer {
        match self {
            Self::Message(webhook, sequence) => messages(webhook).u64(*sequence),
            Self::MessageOfRun(run, webhook, sequence) => {
                write_id(Writer::new(MESSAGE_OF_RUN).run(*run), webhook).u64(*sequence)
            }
            Self::Queue(webhook) => write_id(Writer::new(QUEUE), webhook),
            Self::Deliveries(webhook, result) => write_id(Writer::new(DELIVERIES), webhook).byte(*result as u8),
        }
    }

    pub(crate) fn read(tag: u8, r: &mut Reader) -> Option<Self> {
        Some(match tag {
            MESSAGE => Self::Message(read_id(r)?, r.u64()?),
            MESSAGE_OF_RUN => Self::MessageOfRun(r.run()?, read_id(r)?, r.u64()?),
            QUEUE => Self::Queue(read_id(r)?),
            DELIVERIES => Self::Deliveries(read_id(r)?, *DeliveryResult::ALL.get(usize::from(r.byte()?))?),
            _ => return None,
        })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        self.write().done()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (tag, rest) = bytes.split_first()?;
        Self::read(*tag, &mut Reader(rest))
    }
}

pub(super) fn damaged() -> Fatal {
    Fatal("a row of a webhook has a damaged key".to_owned())
}

/// The prefix of the messages of a webhook.
pub(super) fn messages(webhook: &WebhookId) -> Writer {
    write_id(Writer::new(MESSAGE), webhook)
}

pub(super) fn of_process(tag: u8, org: &str, process: &str) -> Range<Vec<u8>> {
    range(Writer::new(tag).text(org).text(process), None)
}

fn write_id(key: Writer, webhook: &WebhookId) -> Writer {
    key.text(&webhook.org).text(&webhook.process).text(&webhook.name)
}

fn read_id(r: &mut Reader) -> Option<WebhookId> {
    Some(WebhookId { org: r.text()?, process: r.text()?, name: r.text()? })
}
