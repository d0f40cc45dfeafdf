//! Carries the earlier calls of a process to the counters of its [new or changed limits](quorate_statemachine::shard::limits::recount).
//!
//! The shards keep all progress, and each step can be repeated. So the node that changes the bindings begins at once, and the job of the
//! limits does whatever is left.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use quorate_model::sentence::quantity;
use quorate_proto::codec::Named;
use quorate_proto::counters::{CounterAnswer, CounterCommand, CounterQuery};
use quorate_proto::limits::CounterId;
use quorate_proto::recount::{
    CallTally, EarlierUse, RecountCommand, RecountPage, RecountQuery, RecountStep, Stage, Wanted,
};
use quorate_proto::tools::ToolRules;
use quorate_proto::{GroupId, Refusal};
use quorate_statemachine::shard::limits::recount::changed_limits;
use tokio::time::timeout;

use super::counters::UNEXPECTED;
use crate::api::Api;
use crate::api::envelope::retry;

/// How long a change of bindings works on the recount, and how long its dry run counts.
const WAIT_MAX: Duration = Duration::from_secs(3);

pub(crate) struct Recount<'a> {
    pub(crate) api: &'a Api,
    pub(crate) org: &'a str,
    pub(crate) process: &'a str,
}

/// What other rules would take in.
struct Preview {
    /// The tally of each limit, by the limit's name.
    tallies: BTreeMap<String, CallTally>,
    /// False if the time was too short, or a shard did not answer.
    is_complete: bool,
}

impl Recount<'_> {
    /// Starts the recount after the shards have got new rules. With few earlier calls, no action then has to wait.
    pub(crate) async fn begin(&self) {
        let whole = async {
            let shards = self.shards().await?;
            let senders: Vec<_> = shards.iter().map(|shard| self.send_all(*shard)).collect();
            try_join_all(senders).await?;
            self.finish(&shards).await
        };
        if !matches!(timeout(WAIT_MAX, whole).await, Ok(Ok(()))) {
            tracing::debug!(process = self.process, "the job of the limits goes on to take in the earlier calls");
        }
    }

    async fn send_all(&self, shard: u16) -> Result<(), Refusal> {
        while self.send_page(shard).await? {}
        Ok(())
    }

    /// One step for one shard. Returns whether the next can follow at once.
    pub(crate) async fn advance(&self, shard: u16) -> Result<bool, Refusal> {
        if self.send_page(shard).await? {
            return Ok(true);
        }
        self.finish(&[shard]).await.map(|()| false)
    }

    /// Sends one page of a shard's earlier calls. Returns whether the shard has more.
    async fn send_page(&self, shard: u16) -> Result<bool, Refusal> {
        let RecountPage { number, stage, uses, more, .. } = self.ask(shard, Wanted::Uses {}).await?;
        if stage >= Stage::Sent {
            return Ok(false);
        }
        let mut by_counter = BTreeMap::<CounterId, Vec<EarlierUse>>::new();
        for earlier in uses {
            by_counter.entry(earlier.call.id.counter.clone()).or_default().push(earlier);
        }
        let searches: Vec<_> = by_counter.keys().map(|counter| self.api.locate_counter(counter)).collect();
        let homes = try_join_all(searches).await?;
        let mut by_home = BTreeMap::<u16, Vec<EarlierUse>>::new();
        for (home, uses) in homes.into_iter().zip(by_counter.into_values()) {
            by_home.entry(home).or_default().extend(uses);
        }
        let counts: Vec<_> =
            by_home.into_iter().map(|(home, uses)| self.propose(home, number, RecountStep::Count(uses))).collect();
        try_join_all(counts).await?;
        let next = if more.is_some() { Stage::Sending { after: more } } else { Stage::Sent };
        self.propose(shard, number, RecountStep::Advance(next)).await.map(|()| more.is_some())
    }

    /// Lets the actions of these shards go on, if all shards have sent their calls for the same bindings.
    async fn finish(&self, waiting: &[u16]) -> Result<(), Refusal> {
        let stages = self.stages().await?;
        let number = stages.values().map(|page| page.number).max().unwrap_or_default();
        if stages.values().any(|page| page.number < number || page.stage < Stage::Sent) {
            return Ok(());
        }
        let open = waiting.iter().filter(|shard| stages.get(shard).is_some_and(|page| page.stage == Stage::Sent));
        let ends: Vec<_> = open.map(|shard| self.propose(*shard, number, RecountStep::Advance(Stage::Done))).collect();
        try_join_all(ends).await.map(drop)
    }

    /// Whether the counters may still lack earlier calls.
    pub(crate) async fn is_running(&self) -> Result<bool, Refusal> {
        Ok(self.stages().await?.values().any(|page| page.stage != Stage::Done))
    }

    async fn stages(&self) -> Result<BTreeMap<u16, RecountPage>, Refusal> {
        let shards = self.shards().await?;
        let questions: Vec<_> = shards.iter().map(|shard| self.ask(*shard, Wanted::Stage {})).collect();
        let pages = try_join_all(questions).await?;
        Ok(shards.into_iter().zip(pages).collect())
    }

    /// Describes the effect of changed bindings: one line for each limit that takes in earlier calls, and one for what they cannot know.
    pub(crate) async fn consequences(&self, before: &ToolRules, after: &ToolRules) -> Result<Vec<String>, Refusal> {
        let changed = changed_limits(before, after);
        if changed.is_empty() {
            return Ok(Vec::new());
        }
        let preview = self.preview(after).await?;
        let at_least = if preview.is_complete { "" } else { "at least " };
        let mut lines = Vec::new();
        for name in &changed {
            let tally = preview.tallies.get(name).copied().unwrap_or_default();
            let counted = quantity(tally.counted, "earlier call");
            let left = match tally.not_judged {
                0 => String::new(),
                count => format!(", and leaves out {at_least}{count} whose value, amount or currency it cannot judge"),
            };
            lines.push(format!("limits.{name}: the limit {name} takes in {at_least}{counted}{left}"));
        }
        lines.push(
            "limits: actions wait until those calls are counted. A new or changed limit cannot know the calls of deleted or erased runs, \
             nor what people did without a proposed action"
                .to_owned(),
        );
        Ok(lines)
    }

    async fn preview(&self, rules: &ToolRules) -> Result<Preview, Refusal> {
        let parts: Vec<_> = self.shards().await?.into_iter().map(|shard| self.preview_shard(shard, rules)).collect();
        let mut whole = Preview { tallies: BTreeMap::new(), is_complete: true };
        for part in join_all(parts).await {
            whole.is_complete &= part.is_complete;
            whole.add(part.tallies);
        }
        Ok(whole)
    }

    async fn preview_shard(&self, shard: u16, rules: &ToolRules) -> Preview {
        let mut preview = Preview { tallies: BTreeMap::new(), is_complete: false };
        let pages = async {
            let mut after = None;
            while let Ok(page) = self.ask(shard, Wanted::Preview { rules: Box::new(rules.clone()), after }).await {
                preview.add(page.tallies);
                after = page.more;
                if after.is_none() {
                    return true;
                }
            }
            false
        };
        let is_complete = timeout(WAIT_MAX, pages).await.unwrap_or(false);
        Preview { is_complete, ..preview }
    }

    async fn shards(&self) -> Result<Vec<u16>, Refusal> {
        let number = |group| if let GroupId::Shard(shard) = group { Some(shard) } else { None };
        Ok(self.api.all_shards().await?.into_iter().filter_map(number).collect())
    }

    async fn ask(&self, shard: u16, wanted: Wanted) -> Result<RecountPage, Refusal> {
        let query = RecountQuery { org: self.org.to_owned(), process: self.process.to_owned(), wanted };
        let answer = self.api.ask_counters(shard, CounterQuery::Recount(Named(query))).await?;
        if let CounterAnswer::Recount(Named(page)) = answer { Ok(page) } else { Err(retry(UNEXPECTED)) }
    }

    async fn propose(&self, shard: u16, number: u64, step: RecountStep) -> Result<(), Refusal> {
        let command = RecountCommand { org: self.org.to_owned(), process: self.process.to_owned(), number, step };
        self.api.change_counters(shard, CounterCommand::Recount(Named(command))).await
    }
}

impl Preview {
    fn add(&mut self, tallies: BTreeMap<String, CallTally>) {
        for (limit, part) in tallies {
            let sum = self.tallies.entry(limit).or_default();
            sum.counted += part.counted;
            sum.not_judged += part.not_judged;
        }
    }
}
