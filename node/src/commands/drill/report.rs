//! The result of a drill, as JSON and as text.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use quorate_cli::output::terminal::complete_table;
use serde::Serialize;

use super::check::{Counts, Gap, Violation, check, gaps};
use super::ledger::{Event, EventKind, Ledger, seconds};
use super::runs::{Record, Run};

/// The shortest gap that is listed.
const NOTABLE_GAP_MS_MIN: u64 = 250;
/// The longest gaps are listed. On a slow cluster, all would hide the other events.
const GAPS_MAX: usize = 16;
/// Maximum number of different errors that are listed, the most frequent first.
const ERRORS_MAX: usize = 50;

/// What a drill was asked to do.
pub(super) struct Setup {
    pub(super) started_at: Timestamp,
    pub(super) cluster: Option<String>,
    pub(super) nodes: usize,
    pub(super) shards: usize,
    pub(super) urls: Vec<String>,
    pub(super) watch: bool,
    pub(super) local: bool,
    pub(super) rate: u32,
    pub(super) max_gap_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Verdict {
    Passed,
    Failed,
    /// Nothing is known to be wrong, but something was not checked or not undone.
    Incomplete,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    pub(super) verdict: Verdict,
    pub(super) summary: String,
    /// `null` for a single node.
    pub(super) cluster: Option<String>,
    pub(super) started_at: String,
    pub(super) duration_ms: u64,
    /// The drill's mode: `local`, `watch` or `move_leaders`.
    pub(super) mode: &'static str,
    /// The shards that got writes.
    pub(super) shards: Vec<u16>,
    #[serde(flatten)]
    pub(super) counts: Counts,
    /// The number of calls that failed. Their writes were sent again, unless they were refused.
    pub(super) errors: usize,
    pub(super) longest_gap_ms: u64,
    /// The time between two writes to a shard. A gap cannot be measured more exactly.
    pub(super) resolution_ms: u64,
    /// The longest gaps that are much longer than that, the longest first.
    pub(super) gaps: Vec<Gap>,
    pub(super) violations: Vec<Violation>,
    /// Why the drill is incomplete.
    pub(super) problems: Vec<String>,
    /// What the drill does not prove.
    pub(super) notes: Vec<String>,
    pub(super) urls: Vec<UrlCounts>,
    pub(super) error_reasons: Vec<ErrorReason>,
    pub(super) timeline: Vec<Event>,
    pub(super) per_second: Vec<SecondCounts>,
}

#[derive(Serialize)]
pub(super) struct UrlCounts {
    pub(super) url: String,
    pub(super) acknowledged: usize,
    pub(super) errors: usize,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ErrorReason {
    pub(super) url: String,
    pub(super) reason: String,
    pub(super) count: usize,
    pub(super) first_ms: u64,
    pub(super) last_ms: u64,
}

#[derive(Clone, Copy, Default, Serialize)]
pub(super) struct SecondCounts {
    pub(super) acknowledged: u64,
    pub(super) errors: u64,
}

impl Report {
    /// `records` has one item for each run. `others`: what the drill could not do or undo.
    pub(super) fn new(setup: Setup, ledger: &Ledger, runs: &[Run], records: &[Record], others: Vec<String>) -> Self {
        let (counts, violations) = check(ledger, runs, records, &setup.urls);
        let resolution_ms = (runs.len() as u64 * 1000).div_ceil(setup.rate.into());
        let mut gaps = gaps(ledger, runs);
        gaps.sort_by_key(|gap| std::cmp::Reverse(gap.ms));
        let longest_gap_ms = gaps.first().map_or(0, |gap| gap.ms);
        gaps.truncate(GAPS_MAX);
        gaps.retain(|gap| gap.ms >= NOTABLE_GAP_MS_MIN.max(4 * resolution_ms));

        let mut problems = Vec::new();
        for (run, record) in runs.iter().zip(records) {
            problems.extend(record.as_ref().err().map(|why| format!("Shard {} is not checked: {why}", run.shard)));
        }
        if counts.acknowledged == 0 {
            problems.push("No write was acknowledged, so there was nothing to check.".to_owned());
        }
        let has_moved = ledger.events.iter().any(|event| event.kind == EventKind::Leader);
        if !setup.watch && !has_moved {
            let advice = if setup.local {
                "Let the drill run to its end"
            } else {
                "See quorate cluster status, or raise --seconds"
            };
            problems.push(format!("No leader has moved. {advice}."));
        }
        problems.extend(others);
        let (verdict, summary) = judge(&counts, longest_gap_ms, setup.max_gap_ms, problems.is_empty());
        let error_reasons = error_reasons(ledger, &setup.urls);
        Self {
            verdict,
            summary,
            started_at: setup.started_at.to_string(),
            duration_ms: ledger.until_ms,
            mode: if setup.local {
                "local"
            } else if setup.watch {
                "watch"
            } else {
                "move_leaders"
            },
            shards: runs.iter().map(|run| run.shard).collect(),
            counts,
            errors: ledger.errors.len(),
            longest_gap_ms,
            resolution_ms,
            violations,
            problems,
            notes: notes(&setup, runs.len(), has_moved),
            urls: url_counts(ledger, &setup.urls),
            timeline: timeline(ledger, &gaps, &error_reasons),
            gaps,
            error_reasons,
            per_second: per_second(ledger),
            cluster: setup.cluster,
        }
    }

    /// The main figures, each with its name.
    pub(super) fn figures(&self) -> Vec<(&'static str, String)> {
        let counts = &self.counts;
        let mut figures = vec![
            ("Acknowledged writes", counts.acknowledged.to_string()),
            ("Lost", counts.lost.to_string()),
            ("Doubled", counts.doubled.to_string()),
            ("Longest gap", format!("{} ms", self.longest_gap_ms)),
            ("Errors", self.errors.to_string()),
        ];
        let rare = [
            ("Wrong answers", counts.wrong_answers),
            ("Refused", counts.refused),
            ("Never answered", counts.unknown),
            ("Not checked", counts.unchecked),
        ];
        figures.extend(rare.into_iter().filter(|(_, count)| *count > 0).map(|(name, count)| (name, count.to_string())));
        figures
    }

    pub(super) fn text(&self) -> String {
        let mut parts = Vec::new();
        if !self.timeline.is_empty() {
            let rows: Vec<_> = self.timeline.iter().map(|event| [seconds(event.at_ms), event.text.clone()]).collect();
            parts.push(complete_table(["TIME", "EVENT"], &rows));
        }
        let row = |url: &UrlCounts| [url.url.clone(), url.acknowledged.to_string(), url.errors.to_string()];
        parts.push(complete_table(["URL", "ACKNOWLEDGED", "ERRORS"], &self.urls.iter().map(row).collect::<Vec<_>>()));
        if !self.violations.is_empty() {
            let row = |found: &Violation| [seconds(found.at_ms), found.shard.to_string(), found.text.clone()];
            let rows: Vec<_> = self.violations.iter().map(row).collect();
            parts.push(complete_table(["TIME", "SHARD", "VIOLATION"], &rows));
        }
        let figures: Vec<_> = self.figures().iter().map(|(name, value)| format!("{name:<20} {value}")).collect();
        parts.push(figures.join("\n"));
        let remarks: Vec<_> = self.notes.iter().chain(&self.problems).chain([&self.summary]).cloned().collect();
        parts.push(remarks.join("\n"));
        format!("\n{}", parts.join("\n\n"))
    }
}

fn judge(counts: &Counts, gap_ms: u64, max_gap_ms: Option<u64>, is_complete: bool) -> (Verdict, String) {
    let Counts { lost, doubled, wrong_answers, .. } = counts;
    if lost + doubled + wrong_answers > 0 {
        (Verdict::Failed, format!("Failed: {lost} lost, {doubled} doubled, {wrong_answers} answered wrongly."))
    } else if let Some(max) = max_gap_ms.filter(|max| gap_ms > *max) {
        (Verdict::Failed, format!("Failed: a shard acknowledged no write for {gap_ms} ms, and the limit is {max} ms."))
    } else if is_complete {
        (Verdict::Passed, "Passed: every acknowledged write is stored exactly once.".to_owned())
    } else {
        (Verdict::Incomplete, "Incomplete: no loss was found, but the drill could not do all of its steps.".to_owned())
    }
}

fn notes(setup: &Setup, runs: usize, has_moved: bool) -> Vec<String> {
    let mut notes = Vec::new();
    if setup.watch && !has_moved && setup.nodes > 1 {
        notes.push("The drill saw no change of leader. To test a failover, stop a node that leads a shard.".to_owned());
    }
    if setup.local && has_moved {
        notes.push(
            "Errors at a node that is down are expected. The drill retries those calls at another node.".to_owned(),
        );
    }
    if setup.urls.len() < setup.nodes {
        notes.push(
            "The cluster has more nodes than the drill had URLs. To call each node, name it with --node.".to_owned(),
        );
    }
    if runs < setup.shards {
        notes.push(format!("The drill wrote to {runs} of {} shards.", setup.shards));
    }
    notes
}

fn url_counts(ledger: &Ledger, urls: &[String]) -> Vec<UrlCounts> {
    let counts = |(node, url): (usize, &String)| UrlCounts {
        url: url.clone(),
        acknowledged: ledger
            .writes
            .iter()
            .filter(|write| write.node == node && write.outcome.is_acknowledged())
            .count(),
        errors: ledger.errors.iter().filter(|error| error.node == node).count(),
    };
    urls.iter().enumerate().map(counts).collect()
}

fn error_reasons(ledger: &Ledger, urls: &[String]) -> Vec<ErrorReason> {
    let mut reasons = BTreeMap::new();
    for error in &ledger.errors {
        let same = reasons.entry((error.node, &error.reason)).or_insert_with(|| ErrorReason {
            url: urls[error.node].clone(),
            reason: error.reason.clone(),
            count: 0,
            first_ms: error.at_ms,
            last_ms: error.at_ms,
        });
        same.count += 1;
        same.last_ms = error.at_ms;
    }
    let mut reasons: Vec<_> = reasons.into_values().collect();
    reasons.sort_by_key(|reason| std::cmp::Reverse(reason.count));
    reasons.truncate(ERRORS_MAX);
    reasons
}

fn timeline(ledger: &Ledger, gaps: &[Gap], errors: &[ErrorReason]) -> Vec<Event> {
    let mut events = ledger.events.clone();
    events.extend(gaps.iter().map(|Gap { shard, from_ms, ms }| Event {
        at_ms: *from_ms,
        kind: EventKind::Gap,
        text: format!("Shard {shard} acknowledges no write for {ms} ms."),
    }));
    events.extend(errors.iter().map(|ErrorReason { url, reason, count, first_ms, last_ms }| {
        let calls = match count {
            1 => format!("A call to {url} fails"),
            _ => format!("{count} calls to {url} fail until {}", seconds(*last_ms)),
        };
        Event { at_ms: *first_ms, kind: EventKind::Error, text: format!("{calls}: {reason}") }
    }));
    events.sort_by_key(|event| event.at_ms);
    events
}

/// Answers after the last new write count for the last second.
fn per_second(ledger: &Ledger) -> Vec<SecondCounts> {
    let last = usize::try_from(ledger.until_ms.saturating_sub(500) / 1000).unwrap_or(0);
    let index = |ms: u64| usize::try_from(ms / 1000).unwrap_or(last).min(last);
    let mut all = vec![SecondCounts::default(); last + 1];
    for write in ledger.writes.iter().filter(|write| write.outcome.is_acknowledged()) {
        all[index(write.at_ms)].acknowledged += 1;
    }
    for error in &ledger.errors {
        all[index(error.at_ms)].errors += 1;
    }
    all
}
