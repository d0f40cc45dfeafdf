//! Finds out whether this node refuses tokens that it should accept.
//!
//! Such a node looks healthy otherwise. It has one of two faults for an issuer:
//!
//! - The issuer does not answer, and the node has none of its keys. A background task asks, so that this is known without callers.
//! - The node refuses the tokens that the issuer has signed, and accepts none. Then a setting is wrong, such as the audience. Only
//!   tokens with a valid signature count, so that strangers cannot raise an alert.

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use quorate_env::live::Live;
use quorate_model::view::shown::one_line;
use tokio::time::Instant;

use super::Authenticator;
use super::issuer::Issuer;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The number of refusals in a row that suggests wrong settings. One or two are the mistake of a client.
const REFUSALS_MIN: u32 = 3;
/// An accepted token shows for this time that the settings work. A refused one shows the opposite.
const EVIDENCE_TTL: Duration = Duration::from_mins(15);
const REASON_CHARS_MAX: usize = 400;

/// What became of the tokens that one issuer has signed, since the settings were read.
#[derive(Default)]
pub(super) struct TokenOutcomes(Mutex<History>);

#[derive(Default)]
struct History {
    accepted_at: Option<Instant>,
    refused: Option<Refusals>,
}

/// Refusals without an accepted token in between.
struct Refusals {
    count: u32,
    last_at: Instant,
    last_reason: String,
}

impl TokenOutcomes {
    pub(super) fn accepted(&self) {
        *self.history() = History { accepted_at: Some(Instant::now()), refused: None };
    }

    /// `/readyz` shows the reason, so it must not name a person.
    pub(super) fn refused(&self, reason: &str) {
        let mut history = self.history();
        let earlier = history.refused.as_ref().filter(|it| it.last_at.elapsed() < EVIDENCE_TTL);
        let count = earlier.map_or(0, |it| it.count).saturating_add(1);
        let last_reason = one_line(reason, REASON_CHARS_MAX);
        history.refused = Some(Refusals { count, last_at: Instant::now(), last_reason });
    }

    /// Why the last token was refused, if all are.
    fn reason_to_refuse_all(&self) -> Option<String> {
        let history = self.history();
        let refused = history.refused.as_ref()?;
        let has_accepted = history.accepted_at.is_some_and(|at| at.elapsed() < EVIDENCE_TTL);
        let is_recent = refused.last_at.elapsed() < EVIDENCE_TTL;
        (refused.count >= REFUSALS_MIN && is_recent && !has_accepted).then(|| refused.last_reason.clone())
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An issuer that does not answer.
pub(super) struct Outage {
    pub(super) error: String,
    /// Whether the node still verifies tokens with the keys that it fetched earlier.
    pub(super) has_keys: bool,
}

impl Authenticator {
    /// Returns the problems of all issuers, for `/readyz` and the cluster's status.
    pub fn problems(&self) -> Vec<String> {
        self.issuers.iter().filter_map(problem).collect()
    }

    pub(super) async fn check_issuers(&self) {
        join_all(self.issuers.iter().map(Issuer::check)).await;
    }
}

fn problem(issuer: &Issuer) -> Option<String> {
    let name = &issuer.config.issuer;
    if let Some(Outage { error, has_keys }) = issuer.outage() {
        let error = one_line(&error, REASON_CHARS_MAX);
        return Some(if has_keys {
            format!(
                "it cannot refresh the keys of {name}: {error}; it uses the old ones for a day, but not after a restart"
            )
        } else {
            format!("it cannot check the tokens of {name}: {error}; check the issuer, and the network between the two")
        });
    }
    let reason = issuer.verdicts.reason_to_refuse_all()?;
    Some(format!("it refuses all tokens of {name}: {reason}; check its auth settings with quorate auth explain"))
}

/// Keeps the keys of the issuers fresh, and notices an issuer that does not answer. Never returns.
pub async fn watch_issuers(authenticator: Live<Authenticator>) {
    loop {
        authenticator.get().check_issuers().await;
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// The metric `token_issuer_failing`.
pub struct IssuerHealth(pub Live<Authenticator>);

impl fmt::Debug for IssuerHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("IssuerHealth")
    }
}

impl Collector for IssuerHealth {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let help = "Whether this node accepts no token of an issuer, by reason (unavailable, refused)";
        let mut family = encoder.encode_descriptor("token_issuer_failing", help, None, MetricType::Gauge)?;
        for issuer in &self.0.get().issuers {
            let is_unavailable = issuer.outage().is_some_and(|outage| !outage.has_keys);
            let is_refused = issuer.verdicts.reason_to_refuse_all().is_some();
            for (reason, is_failing) in [("unavailable", is_unavailable), ("refused", is_refused)] {
                let labels = [("issuer", issuer.config.issuer.as_str()), ("reason", reason)];
                ConstGauge::new(i64::from(is_failing)).encode(family.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}
