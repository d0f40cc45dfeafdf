//! Adds [what the limits know](quorate_statemachine::shard::limits::forecast) to the views of open approvals.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agentprocess::json::{self, Object, Value};
use quorate_proto::actions::ActionsOf;
use quorate_proto::ask;
use quorate_proto::codec::Named;
use quorate_proto::counters::{CounterAnswer, CounterQuery};
use quorate_proto::forecast::{LimitFinding, Probe};
use quorate_proto::{Caller, Refusal, WorkItemId};
use quorate_statemachine::shard::limits::forecast::{CounterReadings, findings};
use quorate_views::actions::Actions;

use super::counters::UNEXPECTED;
use crate::api::Api;
use crate::api::envelope::retry;

/// Time limit for a forecast. A lost shard must not keep people from their approvals: they read that its limits are unknown.
const WAIT_MAX: Duration = Duration::from_secs(1);
const DEPTH_MAX: usize = 4;

impl Api {
    /// `views` are of one shard, which has shown them to the reader.
    pub(super) async fn add_limit_findings(
        &self,
        reader: &Caller,
        views: &mut [(ActionsOf, Object)],
    ) -> Result<(), Refusal> {
        let limited = views.iter_mut().filter(|(_, view)| view.get(Actions::LIMITS).is_some());
        let limited: BTreeMap<_, _> =
            limited.filter_map(|(of, view)| Some((WorkItemId { run: of.run, number: of.item? }, view))).collect();
        let Some(shard) = limited.keys().next().map(|item| item.run.0.shard) else { return Ok(()) };
        let query = CounterQuery::Probes { reader: Box::new(reader.clone()), items: limited.keys().copied().collect() };
        let CounterAnswer::Probes(Named(probes)) = self.ask_counters(shard, query).await? else {
            return Err(retry(UNEXPECTED));
        };
        let counted = self.read_counters(&probes).await;
        for (item, view) in limited {
            let own: Vec<_> = probes.iter().filter(|probe| probe.item == item).collect();
            view.set(Actions::LIMITS, to_json(&findings(&own, &counted)).ok_or_else(|| retry(UNEXPECTED))?);
        }
        Ok(())
    }

    /// Asks each node once, which costs less than finding the shard of each counter.
    async fn read_counters(&self, probes: &[Probe]) -> CounterReadings {
        let demands = probes.iter().flat_map(|probe| &probe.demands);
        let wanted: BTreeSet<_> = demands.map(|demand| demand.counter.clone()).collect();
        let mut counted = CounterReadings { counters: BTreeMap::new(), is_complete: true };
        if wanted.is_empty() {
            return counted;
        }
        let query = ask::Counters { query: Box::new(CounterQuery::Used(wanted.into_iter().collect())) };
        let gathered = self.query_groups(self.groups.shards().groups().collect(), query, WAIT_MAX).await;
        counted.is_complete = gathered.unanswered.is_empty();
        for answer in gathered.answers {
            if let CounterAnswer::Used(found) = answer {
                counted.counters.extend(found);
            }
        }
        counted
    }
}

fn to_json(findings: &[LimitFinding]) -> Option<Value> {
    json::parse(&serde_json::to_vec(findings).ok()?, DEPTH_MAX).ok()
}
