//! Prints who has approved the calls of an audit log.

use quorate_audit::log::{ApprovalCounts, Approvals, BrokenRule, ExecutedByHand, Override, UnapprovedCall};
use quorate_model::sentence::quantity;

use crate::output::terminal::complete_table;

pub(super) fn print(approvals: &Approvals) {
    if approvals.tools.is_empty() {
        println!("The log has no call that was executed.");
    } else {
        print_tables(approvals);
        print_broken_rules(approvals);
        print_overrides(approvals);
    }
    print_executed_by_hand(&approvals.executed_by_hand);
    let Approvals { not_executed, refused, of_test_runs, .. } = approvals;
    if not_executed + refused + of_test_runs > 0 {
        println!(
            "Not counted: {} not executed, {refused} refused, {of_test_runs} of test runs.",
            quantity(*not_executed, "call")
        );
    }
}

fn print_broken_rules(approvals: &Approvals) {
    if approvals.broken_rules.is_empty() {
        return;
    }
    println!("\nNot shown to follow the rule: {}", quantity(approvals.broken_rules.len() as u64, "call"));
    let row = |call: &BrokenRule| [call.at.clone(), call.id.to_string(), call.tool.clone(), call.breach.to_string()];
    let header = ["BEGAN", "CALL", "TOOL", "REASON"];
    println!("{}", complete_table(header, &approvals.broken_rules.iter().map(row).collect::<Vec<_>>()));
}

fn print_overrides(approvals: &Approvals) {
    if approvals.overrides.is_empty() {
        return;
    }
    println!("\nAllowed despite a limit or a restore: {}", quantity(approvals.overrides.len() as u64, "call"));
    let row = |call: &Override| [call.at.clone(), call.id.to_string(), call.tool.clone(), call.allowed_by.clone()];
    let header = ["BEGAN", "CALL", "TOOL", "ALLOWED BY"];
    println!("{}", complete_table(header, &approvals.overrides.iter().map(row).collect::<Vec<_>>()));
}

fn print_executed_by_hand(all: &[ExecutedByHand]) {
    if all.is_empty() {
        return;
    }
    println!("\nExecuted by hand, outside of all limits: {}", quantity(all.len() as u64, "case"));
    let row = |found: &ExecutedByHand| {
        let call = found.call.map_or_default(|call| format!(" {call}"));
        let limits: Vec<_> = found.stopped_by.iter().map(|name| format!("limit {name}")).collect();
        [
            found.at.clone(),
            format!("{} {}{call}", found.run, found.step),
            found.tool.clone().unwrap_or_else(|| "the step's open actions".to_owned()),
            found.by.clone(),
            if limits.is_empty() { &found.question } else { &limits }.join(", "),
        ]
    };
    let header = ["RECORDED", "CALL", "TOOL", "BY", "STOPPED BY"];
    println!("{}", complete_table(header, &all.iter().map(row).collect::<Vec<_>>()));
}

fn print_tables(approvals: &Approvals) {
    let row = |(tool, counts): (&String, &ApprovalCounts)| {
        let ApprovalCounts { calls, approved_by_others: others, approved_by_requester: own, not_approved } = counts;
        [tool.clone(), calls.to_string(), others.to_string(), own.to_string(), not_approved.to_string()]
    };
    let header = ["TOOL", "CALLS", "APPROVED BY OTHERS", "BY THE REQUESTER", "BY NOBODY"];
    println!("{}\n", complete_table(header, &approvals.tools.iter().map(row).collect::<Vec<_>>()));
    if approvals.exceptions.is_empty() {
        return println!("Each call was approved by somebody other than its requester.");
    }
    println!("Not approved, or approved by the requester: {}", quantity(approvals.exceptions.len() as u64, "call"));
    let passed = approvals.exceptions.iter().filter(|call| call.passed_approval_if).count();
    if passed > 0 {
        println!("Of these, {passed} passed a threshold, and so needed no approval. --rules accepts that.");
        println!("Their runs can have other approvals, which did not show the call and do not count here.");
    }
    let unknown = approvals.exceptions.iter().filter(|call| call.has_unknown_approvers()).count();
    if unknown > 0 {
        println!("Of these, {unknown} may have had approvals that a restore has lost. --rules accepts that.");
    }
    let row = |call: &UnapprovedCall| {
        [call.at.clone(), call.id.to_string(), call.tool.clone(), call.requester.clone(), approvers_text(call)]
    };
    let header = ["BEGAN", "CALL", "TOOL", "REQUESTER", "APPROVED BY"];
    println!("{}", complete_table(header, &approvals.exceptions.iter().map(row).collect::<Vec<_>>()));
}

fn approvers_text(call: &UnapprovedCall) -> String {
    if !call.approved_by.is_empty() {
        call.approved_by.join(", ")
    } else if call.passed_approval_if {
        "nobody (none needed)".to_owned()
    } else if call.has_unknown_approvers() {
        "unknown (lost in a restore)".to_owned()
    } else {
        "nobody".to_owned()
    }
}
