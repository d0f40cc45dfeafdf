//! Messages that ensure that at most one call takes effect with a request id, whichever shard executes it
//! (`docs/contributors/adr/request-ids.md`).

use serde::{Deserialize, Serialize};

/// The state of a write's request id when the write is proposed to the shard that executes it (the target shard).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestIdStatus {
    /// The target shard is also the id's home, so it checks the id itself. The number is one more than the last attempt
    /// number of this shard that the proposer knows: every refusal takes a number, and makes earlier proposals stale.
    AtHome(Attempt),
    /// The home reserved the id for this call.
    Reserved(Attempt),
    /// A call took effect with the id. If it was the same call, the target shard returns the recorded reply. Otherwise
    /// it refuses this one, at its place in ERR-ORDER.
    Used,
}

/// One attempt to use a request id. The home shard never gives the same number twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Attempt {
    /// The id's home shard.
    pub home: u16,
    /// The number that the home gave it.
    pub number: u64,
}

impl Attempt {
    /// The number of all reservations from format 1, whose journals lack the real numbers. A home shard starts with 1.
    pub const MIGRATED: u64 = 0;
}

/// A reserved request id: only this attempt can take effect, and only in the shard `target`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    pub target: u16,
    pub attempt: Attempt,
}

/// A request id that its home shard reserved for a call in another shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReservedRequest {
    pub org: String,
    pub request: String,
    pub attempt: Attempt,
}

/// The call that has a request id, as the id's old home tells the new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdHolder {
    pub fingerprint: [u8; 32],
    pub reservation: Reservation,
}

/// Coordinates a request id between shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestCommand {
    /// Asks the home shard to reserve the id for a call that `target` executes, unless another call has it.
    Reserve { home: u16, target: u16, fingerprint: [u8; 32] },
    /// Asks the target shard whether a call took effect with the id. If not, prevents this attempt from ever doing so.
    Fence(Attempt),
    /// Asks the home shard to free the id if it is reserved for this attempt.
    Release(Attempt),
}

/// A shard's reply to the coordinator of a call. Callers never see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestReply {
    /// The reply to `Reserve` and to a write at home: the id is reserved for this call. An earlier try may have chosen another
    /// target.
    Reserved(Reservation),
    /// The reply to `Reserve` and to a write at home: the id is reserved for another call.
    ReservedByOther(Reservation),
    /// The reply to `Reserve` and `Fence`: another call took effect here with the id.
    Used,
    /// The reply to `Fence`: the attempt can no longer take effect.
    Fenced,
    /// The reply to a write: the attempt can no longer take effect, because of a refusal or fence. `last` is the shard's last
    /// attempt number.
    Stale { last: u64 },
    /// The reply to `Reserve`, `Release` and a write at home: ask the shard `home` instead, after it has received `holder`.
    Moved { home: u16, holder: Option<IdHolder> },
}
