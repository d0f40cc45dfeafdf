//! The calls that use the same request id.

use std::sync::LazyLock;

use quorate_proto::shard::{Write, WriteAction};
use quorate_statemachine::Coordinator;

use crate::shards::{HOME, run, start, write};
use crate::support::{agent, person, submission};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// Claims a step in shard 1.
    Claim,
    /// Cancels the same run.
    Cancel,
    /// Claims a step in shard 2.
    ClaimInShard2,
    /// Starts a run in the home shard.
    Start,
    /// Starts a run. Each try can choose another shard, because shards were added.
    StartAnywhere,
    /// Cancels a run in the home shard.
    CancelHome,
    /// Claims a step in shard 1 that is not ready until another agent has completed its work.
    ClaimNotReady,
    /// The same in the home shard.
    ClaimNotReadyAtHome,
    /// Claims a step that does not exist.
    NoStep,
    /// Claims in a run that does not exist.
    NoRun,
    /// Starts a process that does not exist.
    NoProcess,
    /// Submits work that is not accepted.
    Unaccepted,
    /// Claims a step in shard 2 as another agent. Only the invariants use this call.
    Probe,
}

pub const CALLS: [Call; 12] = {
    use Call::*;
    [
        Claim,
        Cancel,
        ClaimInShard2,
        Start,
        StartAnywhere,
        CancelHome,
        ClaimNotReady,
        ClaimNotReadyAtHome,
        NoStep,
        NoRun,
        NoProcess,
        Unaccepted,
    ]
};

impl Call {
    /// Whether the answer depends on the work of another agent.
    pub fn needs_other_work(self) -> bool {
        matches!(self, Self::ClaimNotReady | Self::ClaimNotReadyAtHome)
    }

    pub fn write(self) -> Write {
        self.write_for_try(1, self.target())
    }

    pub fn fingerprint(self) -> [u8; 32] {
        static ALL: LazyLock<Vec<[u8; 32]>> =
            LazyLock::new(|| CALLS.iter().chain(&[Call::Probe]).map(|call| call.write().fingerprint).collect());
        ALL[self as usize]
    }

    /// The write of one try. Each try to start a run chooses a new run id.
    fn write_for_try(self, number: u8, target: u16) -> Write {
        let claim =
            |shard, number, step: &str| WriteAction::Claim { run: run(shard, number), step: step.to_owned(), key: 1 };
        let cancel = |shard| WriteAction::Cancel { run: run(shard, 1), reason: "No.".to_owned() };
        let a1 = agent("a1");
        match self {
            Self::Claim => write(&a1, claim(1, 1, "a")),
            Self::Cancel => write(&person("olga", &["g_ops"]), cancel(1)),
            Self::ClaimInShard2 => write(&a1, claim(2, 1, "a")),
            Self::Start => write(&a1, start(run(HOME, 100 + number), "p")),
            Self::StartAnywhere => write(&agent("a3"), start(run(target, 200 + number % 50), "p")),
            Self::CancelHome => write(&person("olga", &["g_ops"]), cancel(HOME)),
            Self::ClaimNotReady => write(&a1, claim(1, 2, "b")),
            Self::ClaimNotReadyAtHome => write(&a1, claim(HOME, 2, "b")),
            Self::NoStep => write(&a1, claim(1, 1, "none")),
            Self::NoRun => write(&a1, claim(2, 77, "a")),
            Self::NoProcess => write(&a1, start(run(HOME, 150 + number), "none")),
            Self::Unaccepted => {
                let token = quorate_proto::shard::Token { run: run(1, 2), step: 0, number: 1, holder: "a9".to_owned() };
                write(&agent("a9"), WriteAction::Submit { token, submission: submission("{}", "Bad.", None) })
            }
            Self::Probe => write(&agent("a2"), claim(2, 1, "a")),
        }
    }

    pub fn target(self) -> u16 {
        match self {
            Self::Start | Self::StartAnywhere | Self::CancelHome | Self::ClaimNotReadyAtHome | Self::NoProcess => HOME,
            Self::Claim | Self::Cancel | Self::ClaimNotReady | Self::NoStep | Self::Unaccepted => 1,
            Self::ClaimInShard2 | Self::NoRun | Self::Probe => 2,
        }
    }

    /// Starts a try on a node that knows no attempt numbers.
    pub fn start(self, number: u8) -> Coordinator {
        self.start_at(HOME, number)
    }

    /// The same on a node that knows this home.
    pub fn start_at(self, home: u16, number: u8) -> Coordinator {
        let anywhere = self == Self::StartAnywhere && number.is_multiple_of(2);
        let target = if anywhere { 1 } else { self.target() };
        Coordinator::new(self.write_for_try(number, target), home, target, 0)
    }

    /// Starts a try with another target shard.
    pub fn start_in(self, target: u16, number: u8) -> Coordinator {
        Coordinator::new(self.write_for_try(number, target), HOME, target, 0)
    }
}
