//! Calls that move a run forward: each does what the run's next step needs.

use agentprocess::json::Value;
use agentprocess::time::Span;
use quorate_proto::RunId;
use quorate_proto::shard::{Decide, Decision, ShardCommand, WriteAction};

use super::ops::{Driver, Work, callers, may_decide, pick};
use super::{at, text, token};

/// The choices where a run can move forward in several ways.
#[derive(Clone, Debug)]
pub struct Progress {
    /// Chooses an open step.
    pub step: usize,
    /// Chooses the next step of submitted work.
    pub route: usize,
    /// Whether to reject an approval.
    pub reject: bool,
}

impl Driver {
    /// The next call for a run. `None` if it has no open step.
    pub fn progress(&mut self, run: RunId, choice: &Progress) -> Option<ShardCommand> {
        let view = self.world.peek(run)?;
        let is_open = |step: &&Value| matches!(at(step, "state").as_str(), Some("ready" | "claimed" | "waiting"));
        let is_parallel = |step: &&Value| text(step, "kind") == "parallel";
        let steps = at(&view, "steps").as_array().unwrap();
        let open: Vec<&Value> = steps.iter().filter(is_open).filter(|step| !is_parallel(step)).collect();
        let step = pick(&open, choice.step)?;
        let (id, state) = (text(step, "id"), text(step, "state"));
        let items = at(&view, "workItems").as_array().unwrap();
        if let Some(item) = items.iter().find(|item| text(item, "stepId") == id) {
            return self.decide_item(run, item, choice);
        }
        let agent = callers().remove(0);
        match state.as_str() {
            "ready" => Some(self.write(&agent, WriteAction::Claim { run, step: id, key: 1 })),
            "claimed" => {
                let position = self.process_of(run)?.step_index(&id)?;
                let of_step = |c: &&quorate_proto::Claim| c.run == run && c.step as usize == position;
                let claim = self.claims.iter().rev().find(of_step)?.clone();
                let submission = self.submission(run, position, &good_work(choice))?;
                Some(self.write_with_token(&claim, None, WriteAction::Submit { token: token(&claim), submission }))
            }
            // The step waits: let time pass, or send the event that these processes wait for.
            _ if choice.route.is_multiple_of(3) => {
                self.world.advance(Span(10 * 60_000));
                Some(ShardCommand::Tick { run: Some(run) })
            }
            _ => Some(self.write(&agent, WriteAction::SendEvent { run, name: "go".to_owned(), data: None })),
        }
    }

    fn decide_item(&mut self, run: RunId, item: &Value, choice: &Progress) -> Option<ShardCommand> {
        let decisions = at(at(item, "decide"), "decisions").as_array().unwrap();
        let offers = |name: &str| decisions.iter().any(|d| d.as_str() == Some(name));
        let decision = if offers("completed") {
            let position = self.process_of(run)?.step_index(&text(item, "stepId"))?;
            Decision::Completed(self.submission(run, position, &good_work(choice))?)
        } else if choice.reject && offers("rejected") {
            Decision::Rejected { note: "Again.".to_owned() }
        } else {
            Decision::Approved { note: None }
        };
        let by = may_decide(&callers(), item)?.clone();
        let (work_item, snapshot) = (text(item, "id"), text(item, "snapshot"));
        Some(self.write(&by, WriteAction::Decide(Box::new(Decide { run, work_item, snapshot, decision }))))
    }
}

fn good_work(choice: &Progress) -> Work {
    Work { bad: false, route: choice.route, size: 20 }
}
