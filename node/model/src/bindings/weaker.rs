//! Finds what a change of a process may allow that its rules did not allow before. In doubt, a change counts as weaker.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::{Assignee, Process, Step, StepKind, Target};
use quorate_proto::bindings::{InboundAction, Principal};
use quorate_proto::condition::split_path;
use quorate_proto::controls::Controls;
use quorate_proto::tools::{Approved, ToolRule, ToolRules};

use super::BindingsFile;

/// One line for each part of the bindings that gets weaker.
pub fn weaker_rules(old: &BindingsFile, new: &BindingsFile) -> Vec<String> {
    let (before, after) = (&old.bindings.rules, &new.bindings.rules);
    let mut lines = Vec::new();
    let mut add = |is_weaker: bool, line: String| lines.extend(is_weaker.then_some(line));
    for (step, needs) in &before.controls.gates {
        for need in needs {
            // Fewer comparisons make a need apply more often.
            let mut kept =
                after.controls.gates.get(step).into_iter().flatten().filter(|new| new.approval == need.approval);
            let is_kept = kept.any(|new| {
                new.condition.0.iter().all(|part| need.condition.0.contains(part))
                    && new.formerly.iter().all(|id| need.formerly.contains(id))
            });
            add(
                !is_kept,
                format!(
                    "gates.{step}: the need for {} is removed, has another condition, or also accepts a former approval",
                    need.approval
                ),
            );
        }
    }
    for (step, rule) in &before.four_eyes {
        let now = after.four_eyes.get(step).cloned().unwrap_or_default();
        let [was, is] = [before, after].map(|rules| rules.controls.excluded.get(step).cloned().unwrap_or_default());
        let is_kept = (now.requester || !rule.requester)
            && rule.approvers_of.is_subset(&now.approvers_of)
            && was.workers_of.is_subset(&is.workers_of)
            && was.people_in.is_subset(&is.people_in);
        add(!is_kept, format!("four_eyes.{step}: people who were excluded can decide"));
    }
    let widens = |old: Option<&BTreeSet<Principal>>, new: Option<&BTreeSet<Principal>>| {
        old.is_some_and(|old| new.is_none_or(|new| !new.is_subset(old)))
    };
    for (event, senders) in &before.controls.senders {
        add(widens(Some(senders), after.controls.senders.get(event)), format!("events.{event}: others can send it"));
    }
    add(
        widens(before.access.readers.as_ref(), after.access.readers.as_ref()),
        "access.readers: others can read all runs".to_owned(),
    );
    add(
        widens(before.access.starters.as_ref(), after.access.starters.as_ref()),
        "access.starters: others can start runs".to_owned(),
    );
    for step in before.access.agents.keys().chain(after.access.agents.keys()).collect::<BTreeSet<_>>() {
        let [old, new] = [before, after].map(|rules| rules.access.agents.get(step).or(rules.access.agents.get("*")));
        add(widens(old, new), format!("access.agents.{step}: other agents can work"));
    }
    for step in before.controls.one_by_one.difference(&after.controls.one_by_one) {
        add(true, format!("one_by_one: {step} can be approved as one of several"));
    }
    // Another currency, or two swapped titles, would change what approvers believe.
    add(
        before.controls.protected && before.controls.titles != after.controls.titles,
        "titles: approvers read other titles or units".to_owned(),
    );
    if before.controls.is_strict() {
        add(
            before.controls.protected && !after.controls.protected,
            "protected: one person can change all rules".to_owned(),
        );
        add(
            !after.controls.withdraw_at.is_subset(&before.controls.withdraw_at),
            "withdraw_at: requesters can cancel their runs at other steps".to_owned(),
        );
        add(before.access.owners != after.access.owners, "access.owners: the owners change".to_owned());
        add(old.escalations != new.escalations, "escalations: another group decides them".to_owned());
        for (role, group) in &old.roles {
            add(new.roles.get(role).is_some_and(|new| new != group), format!("roles.{role}: another group decides"));
        }
        // Runs that a trigger starts have no requester, whom a rule could exclude.
        for (name, webhook) in &new.bindings.inbound {
            let what = if webhook.action == InboundAction::Start { "starts runs" } else { "sends events" };
            add(
                old.bindings.inbound.get(name) != Some(webhook),
                format!("inbound.{name}: a new or changed webhook {what}"),
            );
        }
        for (name, schedule) in &new.bindings.schedules {
            let is_same = old.bindings.schedules.get(name) == Some(schedule);
            add(!is_same, format!("schedules.{name}: a new or changed schedule starts runs"));
        }
        // Its messages are signed, and may make another system act.
        for (name, webhook) in &after.outbound {
            add(
                before.outbound.get(name) != Some(webhook)
                    || before.controls.outbound.get(name) != after.controls.outbound.get(name),
                format!("outbound.{name}: a new or changed webhook reports runs"),
            );
        }
        add(before.key.is_some() && before.key != after.key, "key: one case can have several open runs".to_owned());
        lines.extend(weaker_tools(&before.controls.tools, &after.controls.tools));
    }
    lines
}

fn weaker_tools(old: &ToolRules, new: &ToolRules) -> Vec<String> {
    let keeps = |old: &Approved, new: &Approved| {
        old.approvals.is_subset(&new.approvals)
            && old.values.iter().all(|(name, path)| new.values.get(name) == Some(path))
    };
    let is_kept = |old: &ToolRule, new: &ToolRule| {
        keeps(&old.approved, &new.approved)
            && (!old.names_arguments()
                || (new.names_arguments()
                    && new.free.is_subset(&old.free)
                    && new.approved.values == old.approved.values))
            && old.calls.is_none_or(|old| new.calls.is_some_and(|new| new <= old))
            && (old.repeatable, old.hash_only) == (new.repeatable, new.hash_only)
    };
    let mut lines = Vec::new();
    for step in old.steps.keys().filter(|step| !new.steps.contains_key(*step)) {
        lines.push(format!("tools.{step}: the step can use other tools"));
    }
    for (step, tools) in new.steps.iter().filter(|_| !old.steps.is_empty()) {
        for (tool, _) in tools.iter().filter(|(tool, rule)| old.rule(step, tool).is_none_or(|old| !is_kept(old, rule)))
        {
            lines.push(format!("tools.{step}: {tool} is new, or has other limits"));
        }
    }
    let named = [old, new].into_iter().flat_map(|rules| rules.steps.values()).flat_map(BTreeMap::keys);
    for tool in named.collect::<BTreeSet<_>>().into_iter().filter(|_| !old.steps.is_empty()) {
        if old.writes(tool) != new.writes(tool) && new.writes(tool) != Some(true) && old.writes(tool) != Some(false) {
            lines.push(format!("tools: {tool} may count as reading"));
        }
    }
    // Another system pays for a receipt.
    for (step, _) in new.receipts.iter().filter(|(step, receipt)| old.receipts.get(*step) != Some(receipt)) {
        lines.push(format!("receipts.{step}: a new or changed receipt vouches for runs"));
    }
    lines
}

/// How a new version differs in what rules rely on: step ids, routes, who decides, and the steps that rules protect or read.
pub fn changed_steps(old: &Process, new: &Process, Controls { gates, tools, .. }: &Controls) -> Vec<String> {
    let paths = gates.values().flatten().flat_map(|need| &need.condition.0).map(|part| part.path.as_str());
    let sources = paths.chain(tools.paths()).filter_map(|path| split_path(path)?.0);
    let guarded: BTreeSet<_> = gates.keys().map(String::as_str).chain(sources).collect();
    let mut lines = Vec::new();
    for step in &new.steps {
        let id = &step.id;
        let Some(before) = old.steps.iter().find(|before| before.id == *id) else {
            lines.push(format!("the step {id} is new"));
            continue;
        };
        let output = |step: &Step| step.work().map(|work| work.output.declared.clone());
        if before.kind_name() != step.kind_name() || performer(old, before) != performer(new, step) {
            lines.push(format!("somebody else does the step {id}"));
        } else if edges(old, before) != edges(new, step) {
            lines.push(format!("the step {id} has other routes"));
        } else if guarded.contains(id.as_str()) && (before.text() != step.text() || output(before) != output(step)) {
            lines.push(format!("the step {id}, which a rule relies on, has other instructions or outputs"));
        }
    }
    let removed = old.steps.iter().filter(|step| new.step_index(&step.id).is_none());
    lines.extend(removed.map(|step| format!("the step {} is removed", step.id)));
    if old.steps.first().map(|step| &step.id) != new.steps.first().map(|step| &step.id) {
        lines.push("runs begin with another step".to_owned());
    }
    lines
}

/// For a step that waits for an event, that event.
fn performer(process: &Process, step: &Step) -> Option<String> {
    if let StepKind::WaitFor { event, .. } = &step.kind {
        return Some(event.clone());
    }
    step.person().map(|person| match person {
        Assignee::Role(role) => format!("role {role}"),
        Assignee::Initiator => "initiator".to_owned(),
        Assignee::Path(path) => process.path_name(path),
    })
}

fn edges<'a>(process: &'a Process, step: &'a Step) -> Vec<&'a str> {
    let mut targets = step.next_targets();
    match &step.kind {
        StepKind::Approve { on_reject, .. } => targets.extend(on_reject.map(Target::Step)),
        StepKind::WaitFor { on_timeout, timeout, .. } => targets.extend(timeout.map(|_| *on_timeout)),
        StepKind::Parallel { branches, .. } => targets.extend(branches.iter().copied().map(Target::Step)),
        StepKind::Finish { outcome } => return vec![outcome],
        StepKind::Agent(_) | StepKind::Task { .. } | StepKind::Wait { .. } | StepKind::WaitUntil { .. } => {}
    }
    targets.into_iter().map(|target| process.target_name(target)).collect()
}
