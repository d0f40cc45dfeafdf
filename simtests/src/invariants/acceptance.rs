//! Guarantee 3: only declared output completes a step. Each generated step requires one number, `n`.

use agentprocess::StepKind;
use quorate_statemachine::shard::event::{Event, Record};

use crate::record::Run;

pub fn check(run: &Run) {
    for (_, event) in run.events() {
        let Event::Completed { step, by, record: Record::Work(done), .. } = event else { continue };
        let (StepKind::Agent(work) | StepKind::Task { work, .. }) = &run.document.process.steps[*step as usize].kind
        else {
            violated!("step {step} of {} takes no work", run.id)
        };
        let is_declared = |name| work.output.declared.iter().any(|field| field.name == name);
        let has_output = done.output.iter().all(|(name, _)| is_declared(name))
            && done.output.get("n").is_some_and(|n| n.as_number().is_some());
        let has_evidence = work
            .evidence
            .iter()
            .flatten()
            .all(|kind| done.evidence.iter().any(|item| item.kind == *kind && item.sha256.is_some()));
        // The scripted evaluator passes no other summary. A person may overrule it.
        let has_passed = work.check.is_none() || !by.starts_with("agent") || done.summary.as_deref() == Some("done");
        require!(has_output && has_evidence && has_passed, "{} accepted {done:?}", run.id);
    }
}
