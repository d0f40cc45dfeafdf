//! Compares the ledger of a drill with what the cluster has stored.

use std::collections::BTreeMap;

use serde::Serialize;

use super::ledger::{Ledger, Outcome, Write};
use super::runs::{Record, Run};

/// Maximum number of findings listed of each kind. The counts are always complete.
const LISTED_MAX: usize = 20;

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Counts {
    pub(super) acknowledged: usize,
    pub(super) refused: usize,
    /// The number of writes that were never answered.
    pub(super) unknown: usize,
    /// The number of writes that were acknowledged, but not stored.
    pub(super) lost: usize,
    /// The number of writes that were stored more than once.
    pub(super) doubled: usize,
    /// Refused but stored, or acknowledged and later refused.
    pub(super) wrong_answers: usize,
    /// The record of their run was not read.
    pub(super) unchecked: usize,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Violation {
    /// `lost`, `doubled` or `wrong_answer`.
    pub(super) kind: &'static str,
    pub(super) shard: u16,
    /// When the write was answered.
    pub(super) at_ms: u64,
    pub(super) text: String,
}

/// A time in which a shard acknowledged no write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Gap {
    pub(super) shard: u16,
    pub(super) from_ms: u64,
    pub(super) ms: u64,
}

/// `records` has one item for each run. `urls` are those of the nodes.
pub(super) fn check(ledger: &Ledger, runs: &[Run], records: &[Record], urls: &[String]) -> (Counts, Vec<Violation>) {
    let (mut counts, mut violations) = (Counts::default(), Vec::new());
    for (index, (run, record)) in runs.iter().zip(records).enumerate() {
        let mut stored: BTreeMap<&str, usize> = BTreeMap::new();
        for name in record.iter().flatten().flatten() {
            *stored.entry(name).or_default() += 1;
        }
        let mut add = |kind, count: &mut usize, at_ms, text| {
            *count += 1;
            if *count <= LISTED_MAX {
                violations.push(Violation { kind, shard: run.shard, at_ms, text });
            }
        };
        if *record == Ok(None) {
            add(
                "lost",
                &mut counts.lost,
                0,
                format!("The start of run {} was acknowledged, but the run is gone.", run.id),
            );
        }
        for Write { name, node, at_ms, outcome, .. } in ledger.writes.iter().filter(|write| write.run == index) {
            match outcome {
                Outcome::Acknowledged | Outcome::Contradicted => counts.acknowledged += 1,
                Outcome::Refused => counts.refused += 1,
                Outcome::Unknown => counts.unknown += 1,
            }
            let (times, url) = (stored.get(name.as_str()).copied().unwrap_or(0), &urls[*node]);
            if *outcome == Outcome::Contradicted {
                let text = format!("Write {name} was acknowledged by {url}, but its repetition was refused.");
                add("wrong_answer", &mut counts.wrong_answers, *at_ms, text);
            }
            if record.is_err() {
                counts.unchecked += 1;
            } else if times > 1 {
                add("doubled", &mut counts.doubled, *at_ms, format!("Write {name} is stored {times} times."));
            } else if times == 0 && outcome.is_acknowledged() {
                let text = format!("Write {name} was acknowledged by {url}, but is not stored.");
                add("lost", &mut counts.lost, *at_ms, text);
            } else if times == 1 && *outcome == Outcome::Refused {
                let text = format!("Write {name} was refused by {url}, but is stored.");
                add("wrong_answer", &mut counts.wrong_answers, *at_ms, text);
            }
        }
    }
    violations.sort_by_key(|violation| violation.at_ms);
    (counts, violations)
}

/// All times between two acknowledged writes of a run, before the first one, and after the last one.
pub(super) fn gaps(ledger: &Ledger, runs: &[Run]) -> Vec<Gap> {
    let mut gaps = Vec::new();
    for (index, run) in runs.iter().enumerate() {
        let writes = || ledger.writes.iter().filter(|write| write.run == index);
        let mut times: Vec<_> =
            writes().filter(|write| write.outcome.is_acknowledged()).map(|write| write.at_ms).collect();
        times.sort_unstable();
        // After the last new write, a shard is silent because nothing is sent, unless it had not answered by then.
        let is_silent = times.last().is_none_or(|last| *last < ledger.until_ms);
        let last_needed = times.iter().position(|time| *time >= ledger.until_ms);
        times.truncate(last_needed.map_or(times.len(), |position| position + 1));
        times.extend(is_silent.then_some(ledger.until_ms));
        times.insert(0, 0);
        gaps.extend(times.windows(2).map(|pair| Gap { shard: run.shard, from_ms: pair[0], ms: pair[1] - pair[0] }));
    }
    gaps
}
