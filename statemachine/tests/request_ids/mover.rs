//! The steps of `node/service/src/jobs/homes.rs`, for explorations: the home of [`ID`] moves away from shard 0.

use quorate_proto::homes::{HomesCommand, MovedId, ShardHomes};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Outcome, Reply};
use quorate_statemachine::Machine;
use quorate_statemachine::layout::Layout;

use crate::shards::{ID, Shards};

pub fn home_in(layout: u16) -> u16 {
    Layout { initial: 1, shards: layout }.home("o", ID)
}

/// A move between two layouts. It moves no other ids.
#[derive(Clone, Debug)]
pub struct Mover {
    from: u16,
    to: u16,
    step: Step,
}

#[derive(Clone, Debug)]
enum Step {
    Send(Option<Vec<u8>>),
    Receive(Vec<MovedId>, Vec<u8>),
    /// Tell this shard and the later ones that the move has ended.
    End(u16),
}

impl Mover {
    /// Announces the move to all its shards.
    pub fn start(shards: &mut Shards, machine: &Machine, (from, to): (u16, u16)) -> Self {
        for shard in 0..to {
            shards.apply(machine, shard, &set(shard, from, to)).unwrap();
        }
        Self { from, to, step: Step::Send(None) }
    }

    /// `None` at the end.
    pub fn next(&self) -> Option<(u16, ShardCommand)> {
        let Self { from, to, step } = self.clone();
        match step {
            Step::Send(received) => Some((home_in(from), ShardCommand::Homes(HomesCommand::Send { to, received }))),
            Step::Receive(ids, _) => Some((home_in(to), ShardCommand::Homes(HomesCommand::Receive(ids)))),
            Step::End(shard) => (shard < to).then(|| (shard, set(shard, to, to))),
        }
    }

    pub fn handle_outcome(&mut self, shards: &mut Shards, outcome: Outcome) {
        self.step = match (self.step.clone(), outcome.unwrap()) {
            (Step::Send(_), Reply::Leaving(leaving)) => {
                let ids = leaving.ids.into_iter().map(|(_, id)| id).filter(|id| id.request == ID);
                Step::Receive(ids.collect(), leaving.until)
            }
            (Step::Send(_), _) => {
                shards.home = home_in(self.to);
                Step::End(0)
            }
            (Step::Receive(_, until), _) => Step::Send(Some(until)),
            (Step::End(shard), _) => Step::End(shard + 1),
        };
    }

    /// Another node continues, which knows only what the catalog has.
    pub fn restart(&mut self) {
        if !matches!(self.step, Step::End(_)) {
            self.step = Step::Send(None);
        }
    }

    pub fn finish(mut self, shards: &mut Shards, machine: &Machine) {
        while let Some((shard, command)) = self.next() {
            let outcome = shards.apply(machine, shard, &command);
            self.handle_outcome(shards, outcome);
        }
    }
}

fn set(shard: u16, from: u16, to: u16) -> ShardCommand {
    ShardCommand::Homes(HomesCommand::Set(ShardHomes { shard, initial: 1, from, to }))
}
