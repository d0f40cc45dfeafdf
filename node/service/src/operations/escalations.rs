//! Groups escalations by their cause, and returns a group to the agents.
//!
//! After an outage, many steps have notes that differ only in details: "order 4711: HTTP 503" and "order 4712: HTTP 503" are one group.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use agentprocess::time::Timestamp;
use futures_util::StreamExt as _;
use quorate_model::admin::{
    ESCALATIONS_MAX, EscalationGroup, EscalationGroups, NotReturned, ReturnGroupRequest, ReturnedGroup, StuckStep,
};
use quorate_proto::catalog::ChangeId;
use quorate_proto::question::Answer;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Code, Refusal, WorkItemId};
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::questions::table::Denial;
use sha2::{Digest, Sha256};

use super::{Inspector, OperationError, Operations, Owner};
use crate::api::envelope::retry;

const GROUPS_MAX: usize = 200;
const EXAMPLES_MAX: usize = 3;
const LINE_CHARS_MAX: usize = 200;
/// Maximum length of a note, as for the decision `returned`.
const NOTE_CHARS_MAX: usize = 4000;
const ID_BYTES: usize = 5;
/// The number of steps to return at the same time.
const CONCURRENCY: usize = 32;

/// An escalated step.
struct Escalation {
    group: String,
    item: WorkItemId,
    process: String,
    step: String,
    /// The first line of its note.
    line: String,
    since: String,
    tool_calls: BTreeMap<String, u64>,
    question: Vec<String>,
    needs_own_decision: bool,
}

impl Escalation {
    fn read(listed: StuckStep) -> Result<Self, Refusal> {
        let StuckStep { run, step_id: step, since, escalation, tool_calls, question, needs_own_decision, .. } = listed;
        let item = run.open.iter().find(|open| open.id == step).and_then(|open| open.work_item.as_ref()?.parse().ok());
        let (item, escalation) = item.zip(escalation).ok_or_else(|| retry("unexpected answer of the shard"))?;
        let line = first_line(&escalation.note);
        // An agent can write the same note as the server.
        let cause = if needs_own_decision { format!("{} {line}", question.join(" ")) } else { line.clone() };
        Ok(Self {
            group: group_id(&run.process, &step, &cause),
            item,
            process: run.process,
            step,
            line,
            since,
            tool_calls,
            question,
            needs_own_decision,
        })
    }
}

fn first_line(note: &str) -> String {
    note.trim_start().lines().next().unwrap_or_default().trim_end().chars().take(LINE_CHARS_MAX).collect()
}

/// Ignores punctuation, and all ASCII words with a digit: counts, times, addresses and ids.
fn group_id(process: &str, step: &str, line: &str) -> String {
    let words = line.split(|c: char| !(c.is_ascii_alphanumeric() || matches!(c, '-' | '_')));
    let words: Vec<_> = words.filter(|word| !word.is_empty() && !word.contains(|c: char| c.is_ascii_digit())).collect();
    // Many scripts have no spaces between their words and a number.
    let other_letters: String = line.chars().filter(|c| !c.is_ascii() && c.is_alphabetic()).collect();
    hex(&Sha256::digest([process, step, &words.join(" "), &other_letters].join("\n"))[..ID_BYTES])
}

impl Operations {
    /// Groups the open escalations by process, step and note.
    pub async fn escalation_groups(&self, caller: &Inspector) -> Result<EscalationGroups, OperationError> {
        let (mut groups, mut read) = (BTreeMap::new(), 0);
        let add = |listed| {
            read += 1;
            if read > ESCALATIONS_MAX {
                return Ok(false);
            }
            let Escalation {
                group: id,
                item,
                process,
                step,
                line: note,
                since,
                tool_calls,
                question,
                needs_own_decision,
            } = Escalation::read(listed)?;
            let (first, last, examples) = (since.clone(), String::new(), Vec::new());
            let new = EscalationGroup {
                id: id.clone(),
                process,
                step,
                note,
                count: 0,
                first,
                last,
                examples,
                tool_calls: BTreeMap::new(),
                question,
                needs_own_decision,
            };
            let group = groups.entry(id).or_insert(new);
            group.count += 1;
            group.last = since;
            for (tool, calls) in tool_calls {
                *group.tool_calls.entry(tool).or_default() += calls;
            }
            if group.examples.len() < EXAMPLES_MAX {
                group.examples.push(item.run.to_string());
            }
            Ok(true)
        };
        let is_complete = self.api.read_escalations(caller, add).await?;
        let mut groups: Vec<_> = groups.into_values().collect();
        groups.sort_by(|a, b| b.count.cmp(&a.count).then_with(|| a.first.cmp(&b.first)));
        let has_more = !is_complete || groups.len() > GROUPS_MAX;
        groups.truncate(GROUPS_MAX);
        Ok(EscalationGroups { groups, has_more })
    }

    /// Returns the steps of a group to the agents, the oldest first. A repeated change returns no step of a run twice, even if it was
    /// escalated again.
    pub async fn return_group(
        &self,
        caller: &Owner,
        id: ChangeId,
        group: &str,
        request: ReturnGroupRequest,
    ) -> Result<ReturnedGroup, OperationError> {
        let (until, limit) = check(group, &request)?;
        let ReturnGroupRequest { note, dry_run, .. } = request;
        let (mut items, mut read, mut is_past_until) = (Vec::new(), 0, false);
        let add = |listed| {
            let found = Escalation::read(listed)?;
            is_past_until = until.is_some_and(|until| Timestamp::parse(&found.since) > Some(until));
            read += 1;
            let is_member = found.group == group;
            if is_past_until || read > ESCALATIONS_MAX || (is_member && items.len() == limit) {
                return Ok(false);
            }
            items.extend(is_member.then_some((found.item, found.needs_own_decision)));
            Ok(true)
        };
        let is_complete = self.api.read_escalations(caller, add).await?;
        let mut result =
            ReturnedGroup { has_more: !is_complete && !is_past_until, dry_run, ..ReturnedGroup::default() };
        if dry_run {
            for (item, needs_own_decision) in items {
                let run = item.run.to_string();
                if needs_own_decision {
                    let error = Denial::NotOffered.refusal(Answer::ReturnSeveral).into();
                    result.failed.push(NotReturned { run, error });
                } else {
                    result.returned.push(run);
                }
            }
            return Ok(result);
        }
        self.reserve_change(caller, id).await?;
        // Each further step could wait for its time limit, too.
        let (is_unavailable, note) = (&AtomicBool::new(false), &note);
        let return_one = |(item, _): (WorkItemId, bool)| async move {
            if is_unavailable.load(Ordering::Relaxed) {
                return None;
            }
            let action = WriteAction::ReturnByOperator { item, note: note.clone() };
            let outcome = self.api.repair_run(caller, id, item.run, action).await;
            is_unavailable.fetch_or(outcome.as_ref().is_err_and(|error| error.code == Code::Retry), Ordering::Relaxed);
            Some((item.run.to_string(), outcome))
        };
        let outcomes: Vec<_> = futures_util::stream::iter(items).map(return_one).buffered(CONCURRENCY).collect().await;
        for outcome in outcomes {
            match outcome {
                Some((run, Ok(()))) => result.returned.push(run),
                Some((run, Err(refusal))) => result.failed.push(NotReturned { run, error: refusal.into() }),
                None => result.has_more = true,
            }
        }
        Ok(result)
    }
}

/// Validates the request, and returns its `until` and `limit`.
fn check(group: &str, request: &ReturnGroupRequest) -> Result<(Option<Timestamp>, usize), OperationError> {
    let mut issues = Vec::new();
    if group.len() != 2 * ID_BYTES || !group.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
        issues.push("group: must be the id of a group in the list of escalations".to_owned());
    }
    if !request.dry_run && request.note.trim().is_empty() || request.note.chars().count() > NOTE_CHARS_MAX {
        issues.push(format!("note: required, with at most {NOTE_CHARS_MAX} characters"));
    }
    let until = request.until.as_deref().map(Timestamp::parse);
    if until == Some(None) {
        issues.push("until: must be a time such as 2026-10-06T09:00:00Z".to_owned());
    }
    let limit = request.limit.unwrap_or(ESCALATIONS_MAX);
    if !(1..=ESCALATIONS_MAX).contains(&limit) {
        issues.push(format!("limit: must be from 1 to {ESCALATIONS_MAX}"));
    }
    if issues.is_empty() {
        Ok((until.flatten(), limit))
    } else {
        Err(OperationError::invalid("The request is invalid.", issues))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_that_differ_in_details_are_one_group() {
        let id = |note: &str| group_id("p", "a", &first_line(note));
        for (one, other, is_same) in [
            ("order 4711: HTTP 503 after 2.5 s", "order 4712: HTTP 502 after 31 s", true),
            ("r_0a1b failed at 2026-10-06T09:00:00Z", "r_9zzq failed at 2026-10-07T10:30:00Z", true),
            ("request 3f2a9c1e-aaaa-4bbb-abcd-0123456789ab", "request 00000000-1111-4222-8333-444444444444", true),
            ("\n The script failed.\r\nTraceback: a", "The script failed.\nTraceback: b", true),
            ("The service is down", "The customer is unknown", false),
            ("服务不可用", "客户不存在", false),
            ("订单4711服务不可用", "订单4711客户不存在", false),
            ("订单4711服务不可用", "订单4712服务不可用", true),
        ] {
            assert_eq!(id(one) == id(other), is_same, "{one} and {other}");
        }
        assert_ne!(group_id("p", "a", "x"), group_id("p", "b", "x"));
        assert_ne!(group_id("p", "a", "x"), group_id("q", "a", "x"));
    }
}
