//! Faults that wait for the one moment in which they can do harm. At a random time, they would rarely hit it.

use std::time::{Duration, Instant};

use quorate_proto::GroupId;
use tokio::time::{sleep, timeout};

use super::Fault;
use super::hardware::disturb_links_during;
use crate::clients::{deposed_leader, owner, processes};
use crate::invariants::raft;
use crate::machine::RunningNode;
use crate::ports::messages::{Trap, WRITE};
use crate::world::{sleep_ms, within_every, world};
use crate::{clients, report};

/// How long a fault waits for its moment.
const PATIENCE: Duration = Duration::from_secs(3);

impl Fault {
    /// A machine loses its unflushed writes as soon as its answer has arrived. After an answer to a client, all machines may.
    pub(super) async fn crash_after_answers(&mut self) {
        let end = Instant::now() + self.lasts;
        while Instant::now() < end {
            let kind = self.dice.of(&[WRITE, WRITE, "append", "vote", "propose", "api"]);
            if let Some((group, leader)) = self.any_leader().filter(|_| kind == "vote") {
                start_election(group, leader);
            }
            if let Ok(Some(number)) = timeout(PATIENCE, world().messages.next_answer(kind)).await {
                report::note(format_args!("m{number} has just answered a request of the kind {kind}"));
                report::count("event", "CrashAfterAnswer");
                let crashes_all = kind == WRITE && self.dice.percent(50);
                for machine in world().machines.get() {
                    if crashes_all || machine.number == number {
                        machine.crash();
                    }
                }
            }
            sleep(self.dice.ms(500, 2500)).await;
        }
    }

    /// Single messages from and to a leader arrive after the next leader has committed an entry. Meanwhile a client reads at the old one.
    pub(super) async fn hold_messages(&mut self) {
        let (end, messages) = (Instant::now() + self.lasts, &world().messages);
        while Instant::now() < end {
            sleep(self.dice.ms(100, 600)).await;
            let Some((group, leader)) = self.any_leader() else { continue };
            let (machine, before) = (leader.machine, raft::leader(group));
            let _client = clients::read_writes_at(machine);
            let percent = self.dice.of(&[10, 30, 100]);
            report::note(format_args!("{percent} % of the messages of m{} wait for an election", machine.number));
            messages.trap.set(Some(Trap { machine: machine.number, percent }));
            sleep(self.dice.ms(20, 400)).await;
            // Without any answer, a leader sends no more heartbeats. Then the election happens behind its back.
            if percent < 100 {
                messages.trap.set(None);
                start_election(group, leader);
            }
            let limit = Instant::now() + PATIENCE;
            while raft::leader(group) == before && Instant::now() < limit {
                sleep_ms(20).await;
            }
            if raft::leader(group) != before {
                report::count("event", "HeldPastElection");
            }
            sleep(self.dice.ms(1, 600)).await;
            messages.trap.set(None);
            messages.releases.with(|releases| *releases += 1);
        }
    }

    pub(super) async fn depose_leaders(&mut self) {
        let end = Instant::now() + self.lasts;
        while Instant::now() < end {
            self.depose_leader().await;
            sleep(self.dice.ms(500, 2500)).await;
        }
    }

    /// The leader of a shard is cut off until another one has changed a run. So its state is outdated, and its log ends with entries that
    /// it must truncate. A client calls it meanwhile. Often it crashes while it repairs its log.
    async fn depose_leader(&mut self) -> Option<()> {
        let run = timeout(PATIENCE, deposed_leader::start_run()).await.ok()??;
        let (group, run) = (GroupId::Shard(run.0.shard), run.to_string());
        let leaders = || world().nodes().into_iter().filter(move |node| node.groups.leads(group));
        let old = leaders().next()?;
        let number = old.machine.number;
        raft::members()
            .iter()
            .find(|(id, members)| *id == group && members.has_majority(|node| node != old.groups.node()))?;

        report::note(format_args!("m{number} is cut off until another node leads {group:?}"));
        let calls = async {
            deposed_leader::write_at(&old, &run).await;
            let is_elected = async || leaders().find(|node| node.machine.number != number).ok_or_else(String::new);
            let new = within_every(2 * PATIENCE, 20, is_elected).await.ok()?;
            deposed_leader::advance_and_ask(&new, &old, &run).await
        };
        disturb_links_during(|from, to| [from, to].contains(&number), |link| &mut link.cut, 1, calls).await;
        if self.dice.percent(50) {
            self.wait_for_activity(old.machine).await;
            old.machine.crash();
        }
        Some(())
    }

    pub(super) async fn miss_publications(&mut self) {
        let end = Instant::now() + self.lasts;
        while Instant::now() < end {
            self.miss_publication().await;
            sleep(self.dice.ms(200, 800)).await;
        }
    }

    /// A node starts runs under its lease on the catalog. It loses only its link to the catalog's leader, and a new version is published.
    async fn miss_publication(&mut self) -> Option<()> {
        let catalog_leader = world().nodes().into_iter().find(|node| node.groups.leads(GroupId::Catalog))?.machine;
        let (_, starter) = self.any_leader().filter(|(_, node)| node.machine.number != catalog_leader.number)?;
        let process = self.dice.of(&processes::NAMES);
        let _client = clients::start_runs_at(starter.machine, process);
        sleep(self.dice.ms(100, 400)).await;

        let ends = [catalog_leader.number, starter.machine.number];
        report::note(format_args!("the link between {ends:?} is cut during a publication of {process}"));
        let publication = async {
            timeout(PATIENCE, owner::publish(process)).await.ok()?.ok()?;
            report::count("event", "MissedPublication");
            sleep_ms(400).await;
            Some(())
        };
        disturb_links_during(
            |from, to| ends.contains(&from) && ends.contains(&to),
            |link| &mut link.cut,
            1,
            publication,
        )
        .await;
        Some(())
    }

    /// One leader after another crashes right after a write.
    pub(super) async fn kill_leaders(&mut self) {
        let end = Instant::now() + self.lasts;
        while Instant::now() < end {
            if let Some((_, leader)) = self.any_leader() {
                self.wait_for_activity(leader.machine).await;
                leader.machine.crash();
            }
            sleep(self.dice.ms(500, 2000)).await;
        }
    }

    pub(super) async fn crowd(&mut self) {
        let end = Instant::now() + self.lasts;
        while Instant::now() < end {
            clients::crowd::call_together().await;
            sleep(self.dice.ms(100, 800)).await;
        }
    }

    fn any_leader(&mut self) -> Option<(GroupId, RunningNode)> {
        let mut leaders = Vec::new();
        for node in world().nodes() {
            let led = node.groups.stats().into_iter().filter(|replica| replica.leads);
            leaders.extend(led.map(|replica| (replica.group, node.clone())));
        }
        self.dice.any(&leaders)
    }
}

fn start_election(group: GroupId, leader: RunningNode) {
    tokio::task::spawn_local(async move {
        leader.ask(|node| async move { node.groups.transfer_leader_to_any(group).await }).await
    });
}
