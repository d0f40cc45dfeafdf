//! How the fields of a shard's keys are written and read.

use agentprocess::time::Timestamp;
use quorate_proto::bindings::Principal;
use quorate_proto::call_list::{CallFacet, CallKey};
use quorate_proto::call_state::KnownOutcome;
use quorate_proto::limits::{CounterId, UseId};
use quorate_proto::shard::NoticeReceiver;
use quorate_proto::webhooks::{DeliveryResult, WebhookId};
use quorate_proto::{Attempt, AuditKey, FileId, RunId, RunState, RunsKey, StuckCause, WorkKey};

use super::keys::Facet;
use crate::key_bytes::{Part, ReadPart, Reader, Writer};
use crate::shard::run::head::{Assigned, Pointer};
use crate::shard::run::timer::TimerKind;

/// `Type => method`: the type has that method of [`Writer`] and of [`Reader`].
macro_rules! scalars {
    ($($type:ty => $method:ident,)*) => {$(
        impl Part for $type {
            fn write(&self, key: Writer) -> Writer {
                key.$method(*self)
            }
        }

        impl ReadPart for $type {
            fn read(reader: &mut Reader) -> Option<Self> {
                reader.$method()
            }
        }
    )*};
}

/// The fields, one after another.
macro_rules! structs {
    ($($type:ident { $($field:ident),* },)*) => {$(
        impl Part for $type {
            fn write(&self, key: Writer) -> Writer {
                key$(.part(&self.$field))*
            }
        }

        impl ReadPart for $type {
            fn read(reader: &mut Reader) -> Option<Self> {
                Some(Self { $($field: ReadPart::read(reader)?),* })
            }
        }
    )*};
}

/// One byte for the variant, and then its fields.
macro_rules! enums {
    ($($type:ty { $($byte:literal $name:ident $(($($field:ident),*))?),* },)*) => {$(
        impl Part for $type {
            fn write(&self, key: Writer) -> Writer {
                match self {
                    $(Self::$name $(($($field),*))? => key.byte($byte)$($(.part($field))*)?,)*
                }
            }
        }

        impl ReadPart for $type {
            fn read(reader: &mut Reader) -> Option<Self> {
                match reader.byte()? {
                    $($byte => {
                        $($(let $field = ReadPart::read(reader)?;)*)?
                        Some(Self::$name $(($($field),*))?)
                    })*
                    _ => None,
                }
            }
        }
    )*};
}

/// The number of the variant, for an enum without fields that lists them in `ALL`.
macro_rules! numbered {
    ($($type:ident::$variants:ident),*) => {$(
        impl Part for $type {
            fn write(&self, key: Writer) -> Writer {
                key.byte(*self as u8)
            }
        }

        impl ReadPart for $type {
            fn read(reader: &mut Reader) -> Option<Self> {
                let byte = reader.byte()?;
                Self::$variants.into_iter().find(|variant| *variant as u8 == byte)
            }
        }
    )*};
}

scalars! { u16 => u16, u32 => u32, u64 => u64, Timestamp => instant, RunId => run, FileId => file, }

structs! {
    Attempt { home, number },
    AuditKey { at, number },
    CounterId { org, process, limit, currency, values },
    UseId { counter, call },
    NoticeReceiver { org, address },
    Pointer { revision, index },
    WebhookId { org, process, name },
    WorkKey { since, run, position },
}

enums! {
    Assigned { 0 Group(name), 1 Person(address), 2 Identity(id) },
    Principal { 0 Group(name), 1 Person(address), 2 Identity(id), 3 Agent(id), 4 Through(gateway, only) },
    CallFacet { 0 All, 1 Process(name), 2 Tool(name), 3 Agent(id), 4 Approver(id), 5 Outcome(outcome), 6 Term(term) },
    Facet {
        0 All, 1 Process(name), 2 State(state), 3 ProcessState(name, state), 4 Input(digest), 5 Outcome(outcome),
        6 Person(name), 7 Word(word), 8 Reader(principal), 9 RefusedCall
    },
}

numbered!(DeliveryResult::ALL, KnownOutcome::LISTED, RunState::ALL, StuckCause::ALL, TimerKind::ALL);

impl<T: Part> Part for Option<T> {
    fn write(&self, key: Writer) -> Writer {
        match self {
            Some(part) => key.byte(1).part(part),
            None => key.byte(0),
        }
    }
}

impl<T: ReadPart> ReadPart for Option<T> {
    fn read(reader: &mut Reader) -> Option<Self> {
        match reader.byte()? {
            0 => Some(None),
            1 => T::read(reader).map(Some),
            _ => None,
        }
    }
}

impl Part for Box<Principal> {
    fn write(&self, key: Writer) -> Writer {
        key.part(&**self)
    }
}

impl ReadPart for Box<Principal> {
    fn read(reader: &mut Reader) -> Option<Self> {
        Principal::read(reader).map(Box::new)
    }
}

impl Part for &str {
    fn write(&self, key: Writer) -> Writer {
        key.text(self)
    }
}

impl Part for String {
    fn write(&self, key: Writer) -> Writer {
        key.text(self)
    }
}

impl ReadPart for String {
    fn read(reader: &mut Reader) -> Option<Self> {
        reader.text()
    }
}

impl Part for [u8; 16] {
    fn write(&self, key: Writer) -> Writer {
        key.fixed(self)
    }
}

impl ReadPart for [u8; 16] {
    fn read(reader: &mut Reader) -> Option<Self> {
        reader.fixed()
    }
}

/// The latest call sorts first.
impl Part for CallKey {
    fn write(&self, key: Writer) -> Writer {
        key.instant_reversed(self.at).run(self.run).u64(!self.revision)
    }
}

impl ReadPart for CallKey {
    fn read(reader: &mut Reader) -> Option<Self> {
        Some(Self { at: reader.instant_reversed()?, run: reader.run()?, revision: !reader.u64()? })
    }
}

/// The latest start sorts first.
impl Part for RunsKey {
    fn write(&self, key: Writer) -> Writer {
        key.instant_reversed(self.started).run(self.run)
    }
}

impl ReadPart for RunsKey {
    fn read(reader: &mut Reader) -> Option<Self> {
        Some(Self { started: reader.instant_reversed()?, run: reader.run()? })
    }
}
