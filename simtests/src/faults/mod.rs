//! The faults. Each one ends by itself, and undoes what it did to machines and links.

mod aimed;
mod backups;
pub mod disasters;
mod guide;
mod hardware;
pub mod lasting;
mod operations;
mod routines;
pub mod stop_button;
mod volumes;

use std::time::Duration;

use quorate_proto::GroupId;
use tokio::sync::RwLock;
use tokio::time::sleep;

use crate::dice::Dice;
use crate::machine::Machine;
use crate::ports::services::Outage::{self, Failing, Silent};
use crate::ports::services::Service::{self, Evaluator, Mail, Store, Webhook};
use crate::report;
use crate::world::{elapsed, world};

macro_rules! kinds {
    ($($name:ident),* $(,)?; $($special:ident),* $(,)?; $($last:ident),* $(,)?) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Kind {
            $($name,)*
            Outage(Service, Outage),
            $($special,)*
            $($last,)*
        }

        /// The plan has a rule for each of these, and chooses freely from [`KINDS`].
        pub const SPECIAL_KINDS: &[Kind] = &[$(Kind::$special,)* $(Kind::$last,)*];

        /// A seed without a disaster can end with one of these.
        pub const LAST_KINDS: &[Kind] = &[$(Kind::$last,)*];

        pub const KINDS: &[Kind] = &[
            $(Kind::$name,)*
            Kind::Outage(Evaluator, Silent), Kind::Outage(Evaluator, Failing),
            Kind::Outage(Mail, Silent), Kind::Outage(Mail, Failing),
            Kind::Outage(Webhook, Silent), Kind::Outage(Webhook, Failing),
            Kind::Outage(Store, Silent), Kind::Outage(Store, Failing),
        ];
    };
}

kinds! {
    Crash, PowerCut, CrashAll, Restart, Pause, ZoneAway,
    Isolate, Split, OneWay, CutSomeLinks, Delay, ResetConnections, BreakSnapshots,
    SlowDisk, SlowDisks, FailingDisk, FullDisk,
    ClockSkew, WrongClock, ClocksJump, ClocksAhead,
    Upgrade, OtherSettings, Join, Drain, Remove, ScaleDown, AddShards, BackUp, EmptyStore,
    DamagedBackup, RefusedBases,
    WipedVolume, OldVolume, ClonedVolume, CorruptDisk,
    Restore, Recover, RollBack;
    Stalls, HeldMessages, DeposeLeaders, CrashAfterAnswers, Crowd, NearlyFullDisks, WipeInTurn, ReplaceMachines,
    KillLeaders, StopButton, MissedPublications;
    Burst, CatchUp, DrainLeader, FillLeader, IsolateLeader, UnreadyNode, RecoverFromRemoved,
}

impl Kind {
    /// These end the cluster or need a healthy one, so they come after the checks.
    pub fn comes_last(self) -> bool {
        matches!(self, Self::Restore | Self::Recover | Self::RollBack) || LAST_KINDS.contains(&self)
    }

    /// With these, a node forgets or contradicts what it has promised. The cluster survives that only without a second fault.
    fn happens_alone(self) -> bool {
        matches!(self, Self::OldVolume | Self::ClonedVolume | Self::WrongClock | Self::ClocksAhead)
            || (matches!(self, Self::WipedVolume | Self::CorruptDisk) && world().setup.founders == 1)
    }
}

pub struct Fault {
    pub kind: Kind,
    pub at: Duration,
    pub lasts: Duration,
    pub dice: Dice,
}

impl Fault {
    pub async fn happen(mut self) {
        static RUNNING: RwLock<()> = RwLock::const_new(());
        sleep(self.at.saturating_sub(elapsed())).await;
        let _turn = if self.kind.happens_alone() {
            (Some(RUNNING.write().await), None)
        } else {
            (None, Some(RUNNING.read().await))
        };
        world().has_had_fault.set(true);
        let (kind, target) = (self.kind, self.target());
        report::note(format_args!("FAULT {kind:?} at m{} for {:?}", target.number, self.lasts));
        let happened = self.apply(target).await.is_some();
        report::note(format_args!(
            "FAULT {kind:?} at m{} {}",
            target.number,
            if happened { "has ended" } else { "was not possible" }
        ));
        if happened {
            report::count("fault", &format!("{kind:?}"));
        }
    }

    /// Prefers leaders.
    fn target(&mut self) -> &'static Machine {
        let (any, group) = (
            self.dice.of(&world().machines.get()),
            self.dice.of(&[None, Some(GroupId::Catalog), Some(GroupId::Shard(0))]),
        );
        group
            .and_then(|group| world().nodes().into_iter().find(|node| node.groups.leads(group)))
            .map_or(any, |leader| leader.machine)
    }

    /// `None` if the fault makes no sense in this cluster, or a careful operator would not risk it now.
    async fn apply(mut self, target: &'static Machine) -> Option<()> {
        let (number, chosen) = (target.number, self.dice.roll());
        let touches = move |from: u16, to: u16| from == number || to == number;
        let is_chosen = move |bit: u16| chosen >> (bit % 64) & 1 == 1;
        match self.kind {
            Kind::Crash => self.crash(target, &[target]).await,
            Kind::CrashAll => self.crash(target, &world().machines.get()).await,
            Kind::PowerCut => self.cut_power(&[target]).await,
            Kind::ZoneAway => self.take_zone_away(target).await,
            Kind::Restart => self.while_held(target.stop().await).await,
            Kind::Pause => self.pause(target).await?,
            Kind::Isolate => self.isolate(target).await,
            Kind::Split => self.cut(|from, to| is_chosen(from) != is_chosen(to)).await,
            Kind::OneWay => self.cut(|from, to| number == if is_chosen(0) { from } else { to }).await,
            Kind::CutSomeLinks => self.cut(|from, to| is_chosen(from * 7 + to) && is_chosen(from + to * 5)).await,
            Kind::Delay => self.disturb_links(touches, |link| &mut link.slower_ms, chosen % 500).await,
            Kind::Stalls => self.stall_links(target).await,
            Kind::HeldMessages => self.hold_messages().await,
            Kind::DeposeLeaders => self.depose_leaders().await,
            Kind::MissedPublications => self.miss_publications().await,
            Kind::CrashAfterAnswers => self.crash_after_answers().await,
            Kind::KillLeaders => self.kill_leaders().await,
            Kind::StopButton => self.press_stop_button().await?,
            Kind::Crowd => self.crowd().await,
            Kind::ResetConnections => self.reset_connections(target).await,
            Kind::BreakSnapshots => {
                self.while_held(target.crash()).await;
                self.disturb_links(touches, |link| &mut link.breaks_snapshots, 1).await;
            }
            Kind::SlowDisk => self.disturb_disks(&[target], |disk| &mut disk.slower_ms, chosen % 2000).await,
            Kind::SlowDisks => {
                self.disturb_disks(&world().machines.get(), |disk| &mut disk.slower_ms, chosen % 800).await;
            }
            Kind::FailingDisk => self.disturb_disks(&[target], |disk| &mut disk.failing, 1).await,
            Kind::FullDisk => self.fill_disk(target).await,
            Kind::NearlyFullDisks => self.keep_disks_nearly_full().await,
            Kind::ClockSkew => self.skew_clock(target).await,
            Kind::WrongClock => self.set_wrong_clock(target).await?,
            Kind::ClocksAhead => self.set_all_clocks_ahead().await?,
            Kind::ClocksJump => world().skip(agentprocess::time::Span(self.dice.of(&[59_000, 360_000, 90_000_000]))),
            Kind::Outage(service, outage) => {
                world().services.outages.with(|outages| *outages.entry((service, outage)).or_default() += 1);
                sleep(self.lasts).await;
                world().services.outages.with(|outages| *outages.entry((service, outage)).or_default() -= 1);
            }
            Kind::Upgrade => self.upgrade().await?,
            Kind::OtherSettings => self.change_settings(target).await,
            Kind::Join => self.join().await?,
            Kind::Drain => self.drain(target).await?,
            Kind::Remove => self.remove(target).await?,
            Kind::ScaleDown => self.scale_down().await?,
            Kind::AddShards => self.add_shards(target).await?,
            Kind::BackUp | Kind::EmptyStore => self.back_up(target).await?,
            Kind::DamagedBackup => self.damage_backup(target).await?,
            Kind::RefusedBases => self.refuse_bases().await?,
            Kind::WipedVolume => volumes::wipe(target).await?,
            Kind::WipeInTurn => self.wipe_in_turn().await?,
            Kind::ReplaceMachines => self.replace_machines().await?,
            Kind::OldVolume => self.use_old_volume(target).await?,
            Kind::ClonedVolume => self.clone_volume(target).await?,
            Kind::CorruptDisk => volumes::corrupt(target).await?,
            Kind::Restore => self.restore().await?,
            Kind::Recover => self.recover().await?,
            Kind::RollBack => self.roll_back().await?,
            Kind::Burst => routines::burst().await?,
            Kind::CatchUp => routines::catch_up().await?,
            Kind::DrainLeader => self.drain_leader().await?,
            Kind::FillLeader => routines::fill_leader().await?,
            Kind::IsolateLeader => self.isolate_leader().await?,
            Kind::UnreadyNode => routines::make_unready(target).await?,
            Kind::RecoverFromRemoved => self.recover_from_removed().await?,
        }
        Some(())
    }

    /// Keeps a guard for the duration of the fault.
    async fn while_held<T>(&self, _guard: T) {
        sleep(self.lasts).await;
    }
}
