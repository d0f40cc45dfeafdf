//! What a seed decides in advance: the cluster, its settings, the workload and the faults.

use std::time::Duration;

use quorate_proto::FeatureLevels;

use crate::aging;
use crate::clients::payments::race::WAVES_MS;
use crate::dice::Dice;
use crate::faults::{Fault, KINDS, Kind, LAST_KINDS};
use crate::ports::services::{Outage, Service};
use crate::swarm::features::{Feature, Features};

/// Larger clusters would need much time to move their replicas, and show nothing else.
const AGED_NODES_MAX: u16 = 5;
/// `simtests/mutants/hunt_guards.py` has the same two numbers.
const PAYDAY_EVERY: u64 = 10;
const PAYDAY_OF_ACTIONS_EVERY: u64 = 20;
/// These paydays begin with the previous release.
const OLD_PAYDAY_EVERY: u64 = 40;
const ACTIONS_EVERY: u64 = 4;

/// What the clients of a seed do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Story {
    Mixed,
    /// See [`crate::clients::payments::race`].
    Race,
    /// See [`crate::succession`].
    Succession,
    /// See [`crate::swarm`].
    Swarm,
}

impl Story {
    fn of(seed: u64) -> Self {
        match seed % 20 {
            9 => Self::Race,
            3 | 13 => Self::Succession,
            2 | 10 | 15 | 16 | 18 | 19 => Self::Swarm,
            _ => Self::Mixed,
        }
    }
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent choices")]
pub struct Setup {
    pub story: Story,
    /// Only the swarm has any.
    pub features: Features,
    pub nodes: u16,
    /// The initial nodes. The others join. 0: a single node without cluster settings.
    pub founders: u16,
    /// The zone of each machine, by its number.
    pub zones: [u8; 9],
    pub shards: u16,
    pub replication_factor: u16,
    /// Whether the nodes start with the release of an earlier feature level.
    pub old_release: bool,
    /// The feature level of that release. Below the floor, no client pays, and the upgrade stops all nodes.
    pub old_level: u32,
    /// The longest flush without a fault.
    pub flush_ms: u64,
    /// The longest way of a frame without a fault.
    pub latency_ms: u64,
    pub election_timeout_ms: u64,
    pub lease_ms: u64,
    pub remove_after: Option<Duration>,
    pub snapshot_entries: u64,
    /// The cluster starts [aged](crate::aging), and each step of a snapshot transfer takes up to this time.
    pub aged_snapshot_ms: Option<u64>,
    pub has_backup: bool,
    pub has_mail: bool,
    pub has_upload_store: bool,
    pub agents: u64,
    /// How long a client waits for an answer.
    pub patience_ms: u64,
    /// Faults start within this time.
    pub duration_ms: u64,
    /// One fast node, on which the clients of the bank hardly pause. A call costs the least CPU time there.
    pub is_payday: bool,
    /// Most payments are actions.
    pub has_actions: bool,
    /// The cluster of [`crate::large`].
    pub is_large: bool,
    /// No connection of a client breaks by chance.
    pub is_scripted: bool,
}

pub fn plan(seed: u64) -> (Setup, Vec<Fault>) {
    let levels = FeatureLevels::SERVED;
    let mut dice = Dice(Dice(seed).roll());
    let nodes = dice.of(&[1, 1, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 4, 4, 5, 5, 6, 7, 8, 9]);
    let (flush_ms, latency_ms) = match dice.between(1, 20) {
        1 => (dice.of(&[160, 400]), 2),
        2 => (2, dice.of(&[85, 150])),
        _ => (dice.of(&[1, 4, 20]), dice.of(&[1, 3, 15])),
    };
    let mut setup = Setup {
        story: Story::of(seed),
        features: Features::default(),
        nodes,
        founders: if nodes == 1 { dice.of(&[0, 1]) } else { dice.of(&[1, nodes.min(3), nodes.min(3), nodes]) },
        zones: dice.of(&[[0; 9], [0, 1, 2, 0, 1, 2, 0, 1, 2], [0, 0, 0, 1, 1, 2, 2, 3, 3]]),
        shards: dice.of(&[1, 1, 2, 2, 3, 4]),
        replication_factor: dice.of(&[1, 3, 3, 3, 3, 3, 3, 5]),
        old_release: dice.percent(25),
        old_level: levels.oldest - Dice(seed.rotate_left(8)).of(&[0, 0, 1, 2]),
        flush_ms,
        latency_ms,
        election_timeout_ms: dice.of(&[600, 600, 600, 600, 1000, 2000]),
        // A step with several calls must fit into a lease, since most agents here do not renew it.
        // A call needs up to twelve messages in a row, and an agent needs several calls in one lease.
        lease_ms: dice.of(&[1000, 2000, 5000]).max(12 * flush_ms).max(40 * latency_ms),
        remove_after: dice.percent(50).then_some(dice.ms(2000, 6000)),
        snapshot_entries: dice.of(&[16, 64, 10_000]),
        aged_snapshot_ms: None,
        has_backup: dice.percent(50),
        has_mail: dice.percent(30),
        has_upload_store: dice.percent(30),
        agents: dice.between(2, 4),
        patience_ms: dice.of(&[500, 2000, 12_000]) + 8 * (flush_ms + latency_ms),
        duration_ms: dice.between(8000, 20_000),
        is_payday: false,
        has_actions: seed.is_multiple_of(ACTIONS_EVERY),
        is_large: false,
        is_scripted: false,
    };
    if seed % PAYDAY_EVERY == 1 || seed.is_multiple_of(PAYDAY_OF_ACTIONS_EVERY) {
        setup =
            Setup { nodes: 1, founders: 0, old_release: false, flush_ms: 1, latency_ms: 1, is_payday: true, ..setup };
    }
    if seed.is_multiple_of(OLD_PAYDAY_EVERY) {
        // Only the members of a cluster can have an older feature level.
        setup = Setup { founders: 1, old_release: true, old_level: levels.oldest, ..setup };
    }
    match setup.story {
        Story::Mixed => mixed(seed, setup, dice),
        Story::Race => race(&setup, dice),
        Story::Succession => (succession(&setup, dice), Vec::new()),
        Story::Swarm => (swarm(&setup, dice), Vec::new()),
    }
}

fn mixed(seed: u64, mut setup: Setup, mut dice: Dice) -> (Setup, Vec<Fault>) {
    // With a few kinds for each seed, faults of one kind meet each other.
    let kinds: Vec<_> = (0..dice.between(2, 10)).map(|_| dice.of(KINDS)).collect();
    let mut faults: Vec<_> = (0..dice.between(2, 12))
        .map(|_| {
            let longest = dice.of(&[500, 3000, 10_000]);
            Fault {
                kind: dice.of(&kinds),
                at: dice.ms(2500, setup.duration_ms),
                lasts: dice.ms(10, longest),
                dice: Dice(dice.roll()),
            }
        })
        .collect();
    faults.extend(aimed_faults(&setup, &mut dice));
    faults.extend(deposed_leaders(&setup, Dice(!seed)));
    faults.extend(stop_button(&setup, Dice(seed.rotate_left(32))));
    faults.extend(missed_publications(&setup, Dice(seed.rotate_left(48))));
    faults.extend(fitting_fault(&setup, Dice(seed.rotate_left(16))));
    if setup.founders > 0 && !setup.is_payday && setup.nodes <= AGED_NODES_MAX && dice.percent(30) {
        setup.aged_snapshot_ms = Some(dice.of(&[400, 1200]));
        setup.snapshot_entries = aging::SNAPSHOT_ENTRIES;
        faults.extend(faults_of_age(&setup, &mut dice));
    }
    faults.sort_by_key(|fault| fault.at);
    // Slow disks and links cause elections, and then no result is exact.
    if setup.flush_ms + setup.latency_ms < 50 && !faults.iter().any(|fault| fault.kind.comes_last()) {
        let at = Duration::from_millis(setup.duration_ms);
        faults.push(Fault { kind: dice.of(LAST_KINDS), at, lasts: Duration::ZERO, dice: Dice(dice.roll()) });
    }
    (setup, faults)
}

/// Leaders are killed in each wave of the race, and shards are added in one.
fn race(setup: &Setup, mut dice: Dice) -> (Setup, Vec<Fault>) {
    let setup = Setup {
        nodes: 3,
        founders: 3,
        shards: dice.of(&[2, 3, 4]),
        replication_factor: 3,
        duration_ms: WAVES_MS[WAVES_MS.len() - 1] + 2000,
        ..for_payments(setup)
    };
    let others =
        [Kind::Isolate, Kind::Pause, Kind::ClocksJump, Kind::CrashAll, Kind::Outage(Service::Store, Outage::Failing)];
    let mut waves = WAVES_MS.map(|wave| (Kind::KillLeaders, wave)).to_vec();
    waves.extend([Kind::AddShards, dice.of(&others)].map(|kind| (kind, dice.of(&WAVES_MS))));
    let fault = |(kind, wave)| {
        let lead_ms = if kind == Kind::AddShards { 1500 } else { 0 };
        Fault { kind, at: dice.ms(wave - lead_ms, wave + 200), lasts: dice.ms(100, 1500), dice: Dice(dice.roll()) }
    };
    let mut faults: Vec<_> = waves.into_iter().map(fault).collect();
    faults.sort_by_key(|fault| fault.at);
    (setup, faults)
}

/// Its story has its own faults.
fn succession(setup: &Setup, mut dice: Dice) -> Setup {
    let (nodes, founders) = dice.of(&[(1, 0), (1, 0), (1, 1), (3, 3)]);
    Setup {
        nodes,
        founders,
        shards: setup.shards.min(2),
        // A recovery then finds all groups in one folder.
        replication_factor: nodes,
        has_backup: true,
        remove_after: None,
        // Both outlast an intent record in a slow store.
        lease_ms: 20_000,
        patience_ms: 15_000,
        ..for_payments(setup)
    }
}

/// Most seeds have one node, which costs the least CPU time. In the others, each shard has one replica, so a crash silences some
/// counters while other runs go on. The swarm has its own faults.
fn swarm(setup: &Setup, mut dice: Dice) -> Setup {
    let features = Features::draw(&mut dice);
    let has_limits = features.has(Feature::Limits) || features.has(Feature::SeveralLimits);
    let nodes = if has_limits && dice.percent(62) { 3 } else { 1 };
    Setup {
        features,
        nodes,
        // Only the members of a cluster can have an older feature level.
        founders: if nodes > 1 || features.has(Feature::OldLevel) { nodes } else { 0 },
        shards: if nodes > 1 { nodes } else { setup.shards.min(2) },
        replication_factor: 1,
        old_release: features.has(Feature::OldLevel),
        old_level: FeatureLevels::SERVED.newest - 1,
        has_backup: features.has(Feature::Restore),
        has_mail: false,
        remove_after: None,
        snapshot_entries: 10_000,
        // No claim ends during a fault.
        lease_ms: 60_000,
        patience_ms: 12_000,
        is_scripted: true,
        ..for_payments(setup)
    }
}

/// A fast cluster that has actions from its start.
fn for_payments(setup: &Setup) -> Setup {
    Setup {
        old_release: false,
        flush_ms: setup.flush_ms.min(20),
        latency_ms: setup.latency_ms.min(15),
        election_timeout_ms: 600,
        has_actions: true,
        ..*setup
    }
}

/// The names of a seed's faults, and its settings, such as `nodes=3`.
pub fn features(seed: u64) -> Vec<String> {
    let (setup, faults) = plan(seed);
    let Setup { story, nodes, founders, shards, replication_factor, old_release, has_backup, has_mail, .. } = setup;
    let settings = format!(
        "story={story:?} nodes={nodes} founders={founders} shards={shards} replication_factor={replication_factor} \
         old_release={old_release} has_backup={has_backup} has_mail={has_mail}"
    );
    let faults = faults.iter().map(|fault| format!("{:?}", fault.kind).replace(", ", ":"));
    let of_swarm = setup.features.iter().map(|feature| format!("feature={feature:?}"));
    faults.chain(of_swarm).chain(settings.split(' ').map(str::to_owned)).collect()
}

/// These do harm only in a narrow window of time, so they need many attempts. They overlap, since some need each other.
fn aimed_faults(setup: &Setup, dice: &mut Dice) -> Vec<Fault> {
    let chances =
        [(Kind::Stalls, 3, 40), (Kind::HeldMessages, 2, 30), (Kind::Crowd, 1, 30), (Kind::CrashAfterAnswers, 1, 15)];
    let fault = |(kind, nodes_min, chance)| {
        (setup.nodes >= nodes_min && dice.percent(chance)).then(|| Fault {
            kind,
            at: dice.ms(2500, setup.duration_ms / 2),
            lasts: dice.ms(4000, 10_000),
            dice: Dice(dice.roll()),
        })
    };
    chances.into_iter().filter_map(fault).collect()
}

/// Needs shards that can elect a leader without the old one.
fn deposed_leaders(setup: &Setup, mut dice: Dice) -> Option<Fault> {
    (setup.nodes.min(setup.replication_factor) >= 3 && dice.percent(40)).then(|| Fault {
        kind: Kind::DeposeLeaders,
        at: dice.ms(2500, setup.duration_ms / 2),
        lasts: dice.ms(2000, 8000),
        dice: Dice(dice.roll()),
    })
}

/// Needs leases on the catalog, and a third node that gives both sides a majority.
fn missed_publications(setup: &Setup, mut dice: Dice) -> Option<Fault> {
    (setup.nodes >= 3 && dice.percent(25)).then(|| Fault {
        kind: Kind::MissedPublications,
        at: dice.ms(2500, setup.duration_ms),
        lasts: dice.ms(2000, 5000),
        dice: Dice(dice.roll()),
    })
}

/// Paydays have the most calls that it can stop.
fn stop_button(setup: &Setup, mut dice: Dice) -> Option<Fault> {
    dice.percent(if setup.is_payday { 50 } else { 20 }).then(|| Fault {
        kind: Kind::StopButton,
        at: dice.ms(3000, setup.duration_ms),
        lasts: dice.ms(1000, 5000),
        dice: Dice(dice.roll()),
    })
}

/// These faults are possible only in some clusters, so the free choice seldom leads to one. For example, a node is removed only
/// from a healthy cluster with a spare node. So each mixed seed gets one that fits its cluster. A payday gets only an upgrade.
fn fitting_fault(setup: &Setup, mut dice: Dice) -> Option<Fault> {
    if setup.is_payday {
        let at = Duration::from_millis(setup.duration_ms / 2);
        return setup.old_release.then_some(Fault { kind: Kind::Upgrade, at, lasts: Duration::ZERO, dice });
    }
    let has_spare_node = setup.nodes > setup.replication_factor;
    let is_redundant = setup.nodes.min(setup.replication_factor) >= 3;
    let candidates = [
        (Kind::Upgrade, setup.old_release),
        (Kind::Remove, has_spare_node),
        (Kind::ScaleDown, has_spare_node && setup.nodes > setup.founders),
        (Kind::EmptyStore, setup.has_backup),
        (Kind::DamagedBackup, setup.has_backup),
        (Kind::Restore, setup.has_backup),
        // One data folder then lacks some shards.
        (Kind::Recover, has_spare_node),
        (Kind::WipedVolume, is_redundant),
        (Kind::CorruptDisk, is_redundant),
        (Kind::RollBack, is_redundant && setup.nodes == 3),
    ];
    let kinds: Vec<_> = candidates.into_iter().filter_map(|(kind, fits)| fits.then_some(kind)).collect();
    let kind = dice.any(&kinds)?;
    Some(Fault { kind, at: dice.ms(2500, 4000), lasts: dice.ms(500, 5000), dice: Dice(dice.roll()) })
}

/// What an old cluster is in the middle of when the other faults start.
fn faults_of_age(setup: &Setup, dice: &mut Dice) -> Vec<Fault> {
    let can_wipe = setup.founders >= 3 && setup.replication_factor >= 3;
    let replacement = if can_wipe && dice.percent(50) { Kind::WipeInTurn } else { Kind::ReplaceMachines };
    let chances = [(replacement, 70), (dice.of(&[Kind::Join, Kind::AddShards]), 30), (Kind::NearlyFullDisks, 30)];
    let fault = |(kind, chance)| {
        dice.percent(chance).then(|| Fault {
            kind,
            at: dice.ms(0, 500),
            lasts: Duration::from_millis(setup.duration_ms),
            dice: Dice(dice.roll()),
        })
    };
    chances.into_iter().filter_map(fault).collect()
}
