//! Everything in one simulation. A process simulates one seed, so there is one world.

use std::sync::OnceLock;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use quorate_env::clock::system_time;
use quorate_proto::FeatureLevels;

use crate::clients::History;
use crate::machine::{Machine, RunningNode};
use crate::plan::Setup;
use crate::ports::messages::Messages;
use crate::ports::network::Links;
use crate::ports::services::Services;
use crate::record::Record;
use crate::shared::Shared;

static WORLD: OnceLock<World> = OnceLock::new();

pub struct World {
    pub setup: Setup,
    /// Disks report flushes that they have not done. The simulation must fail then.
    pub late_flush: bool,
    /// The machines that should be in the cluster.
    pub machines: Shared<Vec<&'static Machine>>,
    /// The machines in the setting `cluster.join`.
    pub join_list: Shared<Vec<u16>>,
    pub links: Links,
    pub messages: Messages,
    pub services: Services,
    /// The levels of the release that a node gets at its next start.
    pub release: Shared<FeatureLevels>,
    /// The id of the cluster, once a node has started.
    pub cluster: Shared<Option<[u8; 16]>>,
    pub record: Shared<Record>,
    pub history: Shared<History>,
    /// How far a clock that may have counted was ever ahead.
    pub skew_max: Shared<Span>,
    /// Until this virtual time, all machines had booted with clocks that were a year ahead, or some groups still had that time.
    pub clocks_ahead_until: Shared<Duration>,
    pub has_had_fault: Shared<bool>,
    skipped: Shared<Span>,
}

pub fn world() -> &'static World {
    WORLD.get().expect("the world is created first")
}

impl World {
    pub fn create(setup: Setup, late_flush: bool) {
        let levels = FeatureLevels::SERVED;
        let release = Shared::new(if setup.old_release {
            FeatureLevels { oldest: setup.old_level, newest: setup.old_level }
        } else {
            levels
        });
        WORLD.get_or_init(|| Self {
            join_list: Shared::new((1..=setup.founders).collect()),
            setup,
            late_flush,
            machines: Shared::default(),
            links: Links::default(),
            messages: Messages::default(),
            services: Services::default(),
            release,
            cluster: Shared::default(),
            record: Shared::default(),
            history: Shared::default(),
            skew_max: Shared::new(Span(0)),
            clocks_ahead_until: Shared::default(),
            has_had_fault: Shared::new(false),
            skipped: Shared::new(Span(0)),
        });
    }

    /// The true time of day.
    pub fn now(&self) -> Timestamp {
        system_time().plus(self.skipped.get())
    }

    pub fn are_clocks_ahead(&self) -> bool {
        self.clocks_ahead_until.get() > elapsed()
    }

    /// Time passes in an instant, also in the uptime of the machines. So waits of minutes and days end within a short simulation.
    pub fn skip(&self, span: Span) {
        self.skipped.with(|skipped| skipped.0 += span.0);
    }

    pub fn nodes(&self) -> Vec<RunningNode> {
        self.machines.get().into_iter().filter_map(Machine::node).collect()
    }
}

/// The virtual time since the start.
pub fn elapsed() -> Duration {
    madsim::time::TimeHandle::try_current().map_or_default(|time| time.elapsed())
}

pub async fn sleep_ms(milliseconds: u64) {
    tokio::time::sleep(Duration::from_millis(milliseconds)).await;
}

/// Repeats a check until it succeeds. After the limit, returns its last error.
pub async fn within<T>(limit: Duration, check: impl AsyncFnMut() -> Result<T, String>) -> Result<T, String> {
    within_every(limit, 400, check).await
}

pub async fn within_every<T>(
    limit: Duration,
    pause_ms: u64,
    mut check: impl AsyncFnMut() -> Result<T, String>,
) -> Result<T, String> {
    let end = elapsed() + limit;
    loop {
        match check().await {
            Err(_) if elapsed() < end => sleep_ms(pause_ms).await,
            result => return result.map_err(|why| format!("after {limit:?}: {why}")),
        }
    }
}
