//! Faults of processes, links, disks and clocks.

use std::time::{Duration, Instant};

use futures_util::future::join;
use madsim::runtime::Handle;
use quorate_cluster::cluster::fitness::HealthLimits;
use quorate_env::network::limits::{KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT};
use quorate_proto::GroupId;
use quorate_statemachine::catalog::read::deletion;
use tokio::time::{sleep, timeout};

use super::Fault;
use super::operations::wait_for_redundancy;
use crate::invariants::{liveness, retention, status, timers};
use crate::machine::Machine;
use crate::ports::disk::DiskFaults;
use crate::ports::network::{LinkFaults, Stall};
use crate::world::{elapsed, within, world};
use crate::{clients, report};

/// More than a simulation ever boots.
const MACHINES_MAX: u16 = 26;

impl Fault {
    /// Returns right after one of the next writes or flushes. The scheduler runs ready tasks in random order, so the tasks of the node
    /// are then at any of their awaits, not only at those that wait for time.
    pub(super) async fn wait_for_activity(&mut self, machine: &Machine) {
        for _ in 0..self.dice.between(0, 12) {
            if timeout(Duration::from_millis(500), machine.disk.activity.notified()).await.is_err() {
                return;
            }
        }
    }

    pub(super) async fn crash(&mut self, target: &Machine, machines: &[&'static Machine]) {
        self.wait_for_activity(target).await;
        let (node, _holds) = (
            target.node().map(|node| node.groups.node()),
            machines.iter().map(|machine| machine.crash()).collect::<Vec<_>>(),
        );
        sleep(self.lasts).await;
        status::check_dead_node(node).await;
    }

    /// Unlike after a crash, nothing refuses connections.
    pub(super) async fn cut_power(&self, machines: &[&'static Machine]) {
        let _holds: Vec<_> = machines.iter().map(|machine| machine.crash()).collect();
        self.cut(|from, to| machines.iter().any(|machine| [from, to].contains(&machine.number))).await;
    }

    /// For longer than the limit after which dead nodes are removed.
    pub(super) async fn take_zone_away(&mut self, target: &Machine) {
        self.lasts = 2 * self.lasts + world().setup.remove_after.unwrap_or_default();
        let zone: Vec<_> =
            world().machines.get().into_iter().filter(|machine| machine.zone() == target.zone()).collect();
        self.cut_power(&zone).await;
    }

    pub(super) async fn pause(&mut self, target: &Machine) -> Option<()> {
        self.wait_for_activity(target).await;
        let process = target.process()?.id();
        Handle::current().pause(process);
        // It answers no pings.
        self.cut(|_, to| to == target.number).await;
        Handle::current().resume(process);
        Some(())
    }

    pub(super) async fn isolate(&self, target: &Machine) {
        join(
            self.cut(|from, to| [from, to].contains(&target.number)),
            timeout(self.lasts, status::check_isolated_node(target)),
        )
        .await
        .1
        .ok();
    }

    pub(super) async fn cut(&self, links: impl Fn(u16, u16) -> bool) {
        self.disturb_links(links, |link| &mut link.cut, 1).await;
    }

    pub(super) async fn disturb_links(
        &self,
        links: impl Fn(u16, u16) -> bool,
        fault: fn(&mut LinkFaults) -> &mut u64,
        amount: u64,
    ) {
        disturb_links_during(links, fault, amount, sleep(self.lasts)).await;
    }

    /// One machine after another receives nothing for a while, and then everything that it has missed. A stall can be long
    /// enough for an election, but rarely ends a busy connection. Meanwhile a client reads at this machine.
    pub(super) async fn stall_links(&mut self, mut target: &'static Machine) {
        let (end, longest) = (Instant::now() + self.lasts, KEEP_ALIVE_INTERVAL + KEEP_ALIVE_TIMEOUT);
        while Instant::now() < end {
            let _client = clients::read_writes_at(target);
            self.wait_for_activity(target).await;
            let (start, lasts) = (Instant::now(), longest.saturating_sub(self.dice.ms(1, 400)));
            report::note(format_args!("the links to m{} stall for {lasts:?}", target.number));
            let stall = Stall { start, end: start + lasts, speed: self.dice.of(&[3, 10, 30]) };
            world().links.stalls.with(|stalls| stalls.insert(target.number, stall));
            // Until the queue has drained.
            sleep(lasts + lasts / (stall.speed - 1)).await;
            target = self.target();
        }
    }

    pub(super) async fn reset_connections(&mut self, target: &Machine) {
        for _ in 0..5 {
            self.wait_for_activity(target).await;
            world().links.reset(target.number);
            sleep(self.lasts / 5).await;
        }
    }

    pub(super) async fn disturb_disks(
        &self,
        machines: &[&Machine],
        fault: fn(&mut DiskFaults) -> &mut u64,
        amount: u64,
    ) {
        for machine in machines {
            machine.disk.faults.with(|disk| *fault(disk) += amount);
        }
        sleep(self.lasts).await;
        for machine in machines {
            machine.disk.faults.with(|disk| *fault(disk) -= amount);
        }
    }

    pub(super) async fn fill_disk(&self, target: &Machine) {
        join(
            self.disturb_disks(&[target], |disk| &mut disk.full, 1),
            timeout(self.lasts, status::check_full_disk(target)),
        )
        .await
        .1
        .ok();
    }

    /// All disks are close to the limit for new runs, and cross it in both directions. Then the operator makes them larger.
    pub(super) async fn keep_disks_nearly_full(&mut self) {
        let (end, machines) = (Instant::now() + self.lasts, world().machines.get());
        let limit_mib = HealthLimits::default().disk_free_bytes_min >> 20;
        while Instant::now() < end {
            for machine in &machines {
                let free_mib = self.dice.between(limit_mib - 100, limit_mib + 500);
                machine.disk.faults.with(|disk| disk.free_mib = Some(free_mib));
            }
            sleep(self.dice.ms(500, 3000)).await;
        }
        for machine in &machines {
            machine.disk.faults.with(|disk| disk.free_mib = None);
        }
    }

    /// Beside other faults, the nodes cannot always tell which clock is right. So this one may count.
    pub(super) async fn skew_clock(&mut self, target: &Machine) {
        let step = self.dice.of(&[100, 400, 700, 3000]);
        world().skew_max.with(|skew| skew.0 += step);
        let sign = self.dice.of(&[-1, 1]);
        self.step_clock(target, sign * step.cast_signed()).await;
    }

    /// In a healthy cluster, a clock that is an hour ahead must never count.
    pub(super) async fn set_wrong_clock(&mut self, target: &'static Machine) -> Option<()> {
        wait_for_redundancy().await?;
        if self.dice.percent(30) {
            target.crash();
        }
        self.step_clock(target, 3_600_000).await;
        wait_for_redundancy().await
    }

    /// All clocks are a year ahead for a while. No node takes that time, even if it restarts.
    ///
    /// Only machines that boot with such clocks must believe them. Then deletion pauses, and the groups are set back afterwards.
    /// Sometimes the clocks are soon wrong again, while the disks still have the wrong times of the groups.
    pub(super) async fn set_all_clocks_ahead(&mut self) -> Option<()> {
        let restarts = self.dice.percent(60);
        let reboots = restarts && self.dice.percent(50);
        self.set_all_clocks_ahead_once(restarts, reboots).await?;
        if reboots && self.dice.percent(50) {
            self.set_all_clocks_ahead_once(true, false).await;
        }
        Some(())
    }

    async fn set_all_clocks_ahead_once(&self, restarts: bool, reboots: bool) -> Option<()> {
        const YEAR_MS: i64 = 365 * 24 * 3_600_000;
        within(Duration::from_secs(5), liveness::is_healthy).await.ok()?;
        // A ready node stores its time within a second.
        sleep(Duration::from_secs(3)).await;
        liveness::is_healthy().await.ok()?;
        for node in world().nodes() {
            deletion(&node.groups.local_state(GroupId::Catalog).ok()?).ok()?.confirmed?;
        }
        let machines = world().machines.get();
        if reboots {
            world().clocks_ahead_until.set(Duration::MAX);
        }
        for machine in &machines {
            if restarts {
                machine.crash();
            }
            machine.reboots.with(|count| *count += u32::from(reboots));
            machine.clock_ahead_ms.with(|ahead| *ahead += YEAR_MS);
        }
        // Longer than a round of retention.
        sleep(self.lasts + Duration::from_secs(10)).await;
        if reboots {
            retention::check_is_paused().await;
        }
        for machine in &machines {
            machine.clock_ahead_ms.with(|ahead| *ahead -= YEAR_MS);
        }
        timers::check_clocks_are_reset().await;
        if reboots {
            world().clocks_ahead_until.set(elapsed());
        } else {
            timers::check_no_lease_is_too_long();
        }
        Some(())
    }

    async fn step_clock(&self, target: &Machine, step_ms: i64) {
        target.clock_ahead_ms.with(|ahead| *ahead += step_ms);
        sleep(self.lasts).await;
        target.clock_ahead_ms.with(|ahead| *ahead -= step_ms);
    }
}

pub(super) async fn disturb_links_during<T>(
    links: impl Fn(u16, u16) -> bool,
    fault: fn(&mut LinkFaults) -> &mut u64,
    amount: u64,
    work: impl Future<Output = T>,
) -> T {
    let all = (1..=MACHINES_MAX).flat_map(|from| (1..=MACHINES_MAX).map(move |to| (from, to)));
    let ways: Vec<_> = all.filter(|(from, to)| from != to && links(*from, *to)).collect();
    world().links.faults.with(|links| {
        for way in &ways {
            *fault(links.entry(*way).or_default()) += amount;
        }
    });
    let result = work.await;
    world().links.faults.with(|links| {
        for way in &ways {
            *fault(links.entry(*way).or_default()) -= amount;
        }
    });
    result
}
