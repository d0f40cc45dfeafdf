//! Each way in which a person can answer.

use std::sync::atomic::{AtomicU64, Ordering};

use agentprocess::json::Value;
use quorate_proto::catalog::ChangeId;
use quorate_proto::question::{Answer, Offer};
use quorate_proto::shard::{Decide, Decision, WriteAction};
use quorate_proto::tools::{CallAnswer, Reconciliation};
use quorate_proto::{Assigned, Caller, Reassign, Reply};

use crate::api::tests::server::{TestGroups, at, text, wait};
use crate::api::tests::tool_calls::Refund;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    Approve,
    ApproveSeveral,
    LeaveOut,
    Correct,
    Reject,
    Return,
    ReturnSeveral,
    Skip,
    ExecutedByHand,
    Complete,
    Fail,
    /// To this group.
    Reassign(&'static str),
    Confirm,
    /// About the first call of this step.
    Reconcile(&'static str, CallAnswer),
    Free(&'static str),
}

impl Way {
    pub(super) const OF_ITEMS: [Self; 13] = [
        Self::Approve,
        Self::ApproveSeveral,
        Self::LeaveOut,
        Self::Correct,
        Self::Reject,
        Self::Confirm,
        Self::Return,
        Self::ReturnSeveral,
        Self::Skip,
        Self::ExecutedByHand,
        Self::Complete,
        Self::Fail,
        Self::Reassign("g_third"),
    ];

    pub(super) fn of_call(step: &'static str) -> Vec<Self> {
        let answers = [CallAnswer::Happened, CallAnswer::NotHappened, CallAnswer::Again, CallAnswer::Skip];
        answers.into_iter().map(|answer| Self::Reconcile(step, answer)).chain([Self::Free(step)]).collect()
    }

    pub(super) fn answer(self) -> Answer {
        match self {
            Self::Approve => Answer::Approve,
            Self::ApproveSeveral => Answer::ApproveSeveral,
            Self::LeaveOut => Answer::LeaveOut,
            Self::Correct => Answer::Correct,
            Self::Reject => Answer::Reject,
            Self::Return => Answer::Return,
            Self::ReturnSeveral => Answer::ReturnSeveral,
            Self::Skip => Answer::Skip,
            Self::ExecutedByHand => Answer::ExecutedByHand,
            Self::Complete => Answer::Complete,
            Self::Fail => Answer::Fail,
            Self::Reassign(_) => Answer::Reassign,
            Self::Confirm => Answer::Confirm,
            Self::Reconcile(_, answer) => answer.into(),
            Self::Free(_) => Answer::Free,
        }
    }
}

impl<G: TestGroups> Refund<'_, G> {
    /// An error is the message of the refusal. The tool `decide` has no reply of a shard.
    pub(super) fn answer(&self, who: &Caller, way: Way) -> Result<Option<Reply>, String> {
        let (run, note) = (self.run.parse().unwrap(), "T-4711".to_owned());
        let item = || text(&self.item(), "id").parse().unwrap();
        let decide = |decision| {
            let item = self.item();
            let [work_item, snapshot] = ["id", "snapshot"].map(|field| text(&item, field));
            WriteAction::Decide(Box::new(Decide { run, work_item, snapshot, decision }))
        };
        let action = match way {
            Way::Approve | Way::Reject | Way::Return | Way::Fail => {
                return self.decide_with(who, &format!(r#""decision":"{}","note":"n""#, way.answer().as_str()));
            }
            Way::Complete => return self.decide_with(who, r#""decision":"completed","output":{}"#),
            Way::ApproveSeveral => decide(Decision::ApprovedAmong { count: 2 }),
            Way::LeaveOut => decide(Decision::LeftOut { actions: vec![2], note }),
            Way::Correct => {
                decide(Decision::Corrected { action: 1, pointer: "/amount".to_owned(), value: "300".to_owned(), note })
            }
            Way::Skip => decide(Decision::Skipped { note }),
            Way::ExecutedByHand => decide(Decision::ExecutedByHand { reference: note }),
            Way::ReturnSeveral => WriteAction::ReturnByOperator { item: item(), note },
            Way::Reassign(group) => {
                let to = Assigned::Group(group.to_owned());
                WriteAction::Reassign(Box::new(Reassign { item: item(), to, reason: note, announced: 0 }))
            }
            Way::Confirm => WriteAction::Confirm { run, note },
            Way::Reconcile(step, answer) => {
                let reconciliation = Box::new(Reconciliation { answer, note });
                WriteAction::ReconcileCall { run, step: step.to_owned(), number: 1, reconciliation }
            }
            Way::Free(step) => WriteAction::FreeCall { run, step: step.to_owned(), number: 1, reason: note },
        };
        let reply = wait(self.server.api.repair_with_reply(who, new_change(), run, action));
        self.server.groups.check();
        reply.map(Some).map_err(|refusal| refusal.message)
    }

    /// `fields` are the decision and what belongs to it.
    pub(super) fn decide_with(&self, who: &Caller, fields: &str) -> Result<Option<Reply>, String> {
        let item = self.item();
        let [id, snapshot] = ["id", "snapshot"].map(|field| text(&item, field));
        let about = format!(r#""runId":"{}","workItemId":"{id}","snapshot":"{snapshot}""#, self.run);
        let answer = self.write(who, "decide", &format!("{about},{fields}"));
        self.server.groups.check();
        at(&answer, "error").map(Value::to_string).map_or(Ok(None), Err)
    }

    /// For the open work item. Empty without one.
    pub(super) fn offer(&self, who: &Caller) -> Offer {
        let found = wait(self.server.api.find_run(who, self.run.parse().unwrap())).unwrap();
        found.offers.into_values().next().unwrap_or_default()
    }
}

pub(in crate::api::tests) fn new_change() -> ChangeId {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    ChangeId { request: u128::from(COUNT.fetch_add(1, Ordering::Relaxed)).to_be_bytes(), body: [88; 16] }
}
