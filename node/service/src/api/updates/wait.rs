//! Lets a call with `waitSeconds` wait until its answer is no longer empty.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_proto::Caller;
use tokio::time::{Instant, sleep, timeout};

use super::subscriptions::Subscription;
use crate::api::calls::arguments::Arguments;
use crate::api::envelope::Envelope;
use crate::api::{Api, Tool, ToolId};

/// A waiting call also looks without a notification, for example if its caller has no subscription left.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);
const LOOK_INTERVAL_UNSUBSCRIBED: Duration = Duration::from_millis(500);

/// Whether `quorate_take` has found no step, or `quorate_pending_call` no change.
pub fn is_empty_answer(answer: &Envelope) -> bool {
    matches!(answer.data(), r#"{"claim":null}"# | r#"{"call":null}"#)
}

/// Tells a waiting call when to look again.
pub(crate) struct Watch(Option<Subscription>);

impl Watch {
    /// Waits until a resource may have changed. `false` if this node learns about no more changes.
    pub(crate) async fn may_have_changed(&self) -> bool {
        let Some(subscription) = &self.0 else {
            sleep(LOOK_INTERVAL_UNSUBSCRIBED).await;
            return true;
        };
        timeout(LOOK_INTERVAL, subscription.changed()).await != Ok(None)
    }
}

impl Api {
    pub(crate) async fn watch(&self, caller: &Caller, uris: BTreeSet<String>) -> Watch {
        Watch(self.subscribe(caller, uris).await.ok())
    }

    /// After the empty answer of a call that arrived at `start`: waits until there seems to be another. `false` once its `waitSeconds` are over.
    pub async fn wait_for_answer(&self, caller: &Caller, tool: &Tool, arguments: &[u8], start: Instant) -> bool {
        let Ok(arguments) = Arguments::parse(tool, &self.settings, arguments) else { return false };
        let left = Duration::from_secs(arguments.number("waitSeconds").unwrap_or(0)).saturating_sub(start.elapsed());
        let wait = async {
            if tool.id == ToolId::Take {
                self.wait_for_step(caller, &arguments).await
            } else {
                Box::pin(self.wait_for_pending_call(caller, &arguments)).await
            }
        };
        !left.is_zero() && timeout(left, wait).await.unwrap_or(false)
    }
}
