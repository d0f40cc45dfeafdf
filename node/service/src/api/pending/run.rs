//! Reads what became of a pending call from its run. An owner can add steps to the process, so only `propose` and `make` have a meaning.

use agentprocess::json::{self, Value};
use agentprocess::time::Timestamp;
use quorate_proto::actions::ActionsOf;
use quorate_proto::condition::{at, at_mut};
use quorate_proto::{Caller, Refusal};
use quorate_statemachine::shard::change::SERVER;
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_statemachine::shard::tools::masking::pending_call;
use quorate_views::actions::{Action, Actions};
use quorate_views::pending_call::{
    CONTENT, CorrectedValue, EXECUTE, NOT_EXECUTED, PROPOSE, PendingCall, PendingCallInputs, REFUSED, RESULT,
    RunProgress,
};
use quorate_views::record::{Record, StepDecision};
use quorate_views::run::{Ended, RunAnswer};
use quorate_views::{Lenient as _, OrderedMap, View as _};

use super::history::Order;
use crate::api::Api;
use crate::api::envelope::unexpected;
use crate::api::resources::RUN;
use crate::api::sha256::Sha256;

/// The run of one pending call.
pub(super) struct CallRun {
    view: RunAnswer,
    pub(super) inputs: PendingCallInputs,
    /// By the id of the step.
    records: OrderedMap<Record>,
    /// Read only if a person has decided, or the call has a problem.
    actions: Actions,
}

impl Api {
    /// Any other run is not found.
    pub(super) async fn call_run(&self, reader: &Caller, id: &str) -> Result<Box<CallRun>, Refusal> {
        let answer = Box::pin(self.read_resource(reader, &format!("{RUN}{id}"))).await.ok_or_else(run_not_found)?;
        if let Some(refusal) = answer.refusal() {
            return Err(refusal);
        }
        let view = json::parse(answer.data().as_bytes(), json::DEPTH_MAX).map_err(|e| unexpected(e.message))?;
        let mut run = CallRun::new(RunAnswer::from_json(&view).map_err(unexpected)?).ok_or_else(run_not_found)?;
        // Until a decision, a correction has no effect.
        if run.has_problem() || run.records().any(|record| record.decision.as_str().is_some()) {
            let of = ActionsOf { run: id.parse().map_err(|_| run_not_found())?, item: None };
            run.actions = self.actions(reader, of).await?;
        }
        Ok(run)
    }
}

impl CallRun {
    fn new(view: RunAnswer) -> Option<Box<Self>> {
        let data = view.data.get()?;
        pending_call(&data.inputs)?;
        let records = data.records().map(|(step, record)| (step.to_owned(), record)).collect();
        let inputs = PendingCallInputs::read_lenient(&data.inputs);
        Some(Box::new(Self { view, inputs, records, actions: Actions::default() }))
    }

    pub(super) fn id(&self) -> &str {
        &self.view.run.id
    }

    pub(super) fn process(&self) -> &str {
        &self.view.run.process
    }

    pub(super) fn order(&self) -> Order<'_> {
        Order { position: self.inputs.position, started_at: &self.view.run.started_at, id: self.id() }
    }

    /// The time of the last change in RFC 3339, so that texts compare as times do.
    pub(super) fn updated_at(&self) -> &str {
        &self.view.run.updated_at
    }

    pub(super) fn ended_at(&self) -> Option<Timestamp> {
        Timestamp::parse(&self.ended()?.at)
    }

    pub(super) fn progress(&self) -> RunProgress {
        let has_item = !self.view.work_items.is_empty();
        let run = &self.view.run;
        let is_ended_by = |who: &str| self.ended().is_some_and(|ended| ended.by == who);
        let has_failed = self.action().is_some_and(|action| action.state == "failed");
        match self.route(EXECUTE) {
            Some(NOT_EXECUTED) => RunProgress::NotExecuted,
            Some(_) => RunProgress::Done,
            None if (has_item || is_ended_by(SERVER)) && has_failed => RunProgress::Failed,
            None if self.ended().is_none() && has_item => RunProgress::Waiting,
            None if self.ended().is_none() => RunProgress::Running,
            None if self.was_allowed() && !self.is_unsent() => RunProgress::Unknown,
            None if run.state == "cancelled" && is_ended_by(&run.started_by) => RunProgress::Withdrawn,
            None if self.rejection().is_some() => RunProgress::Rejected,
            None if self.route(PROPOSE) == Some(REFUSED) => RunProgress::Refused,
            None => RunProgress::NotExecuted,
        }
    }

    /// Whether it has gone to a person unsent, and belongs to another session than the agent's present one.
    pub(super) fn is_stranded(&self, present_session: Option<&str>) -> bool {
        let own = self.inputs.session.as_deref();
        self.has_problem() && self.is_unsent() && own.is_some() && own != present_session
    }

    pub(super) fn is_corrected(&self) -> bool {
        self.action().is_some_and(|action| !action.corrected.is_empty())
    }

    /// The arguments that the agent has asked for, with the corrections.
    pub(super) fn corrected_arguments(&self) -> Value {
        let mut arguments = Value::from(self.inputs.arguments.clone().unwrap_or_default());
        for CorrectedValue { pointer, to, .. } in self.corrections() {
            if let Some(value) = at_mut(&mut arguments, &pointer) {
                *value = to;
            }
        }
        arguments
    }

    /// The note of the rejection, if there is one.
    pub(super) fn rejection(&self) -> Option<&str> {
        let record = self.records().find(|record| record.has_decision(StepDecision::Rejected))?;
        Some(record.note.as_deref().unwrap_or_default())
    }

    /// A sentence for those who decide about a later call of the same agent.
    pub(super) fn as_predecessor(&self) -> String {
        let fate = match self.progress() {
            RunProgress::Waiting if self.has_problem() && self.is_unsent() => "could not be made",
            RunProgress::Waiting | RunProgress::Running => "comes first",
            RunProgress::Done if self.is_corrected() => "was made with a correction",
            RunProgress::Done => "is done",
            RunProgress::Failed => "has failed",
            RunProgress::Rejected => "was rejected",
            RunProgress::Withdrawn => "was withdrawn",
            RunProgress::Refused | RunProgress::NotExecuted => "was not made",
            RunProgress::Unknown => "has an unknown outcome",
        };
        format!("An earlier call of this agent {fate}: {}, in the run {}.", self.inputs.call, self.id())
    }

    pub(super) fn view(&self, public_url: &str) -> PendingCall {
        let state = self.progress();
        let problem = self.action().filter(|_| self.has_problem());
        let result = if state == RunProgress::Done {
            self.output(RESULT).or(self.summary(EXECUTE))
        } else {
            problem.and_then(|action| action.result.as_str()).filter(|text| !text.is_empty())
        };
        let call = PendingCall {
            id: self.id().to_owned(),
            process: self.process().to_owned(),
            url: String::new(),
            agent: self.inputs.agent.clone(),
            tool: self.inputs.tool.clone(),
            state,
            has_problem: self.has_problem(),
            reason: self.reason(),
            result: result.map(str::to_owned),
            result_cut: problem.is_some_and(|action| action.result_cut),
            content: self.output(CONTENT).map(str::to_owned),
            corrections: self.corrections(),
            notes: self.notes(),
            started_at: self.view.run.started_at.clone(),
            updated_at: String::new(),
            etag: String::new(),
        };
        // Each node can have its own URL.
        let hash = Sha256::digest(call.clone().into_json().to_string().as_bytes());
        let url = format!("{public_url}/runs/{}", self.id());
        PendingCall { url, updated_at: self.updated_at().to_owned(), etag: agentprocess::hex(&hash[..8]), ..call }
    }

    fn reason(&self) -> String {
        let ending = self.ended().and_then(|ended| ended.note.as_deref()).unwrap_or_default();
        match self.progress() {
            RunProgress::Waiting => {
                let escalation = self.view.work_items.first().and_then(|item| item.escalation.as_ref());
                escalation.map_or_default(|escalation| escalation.note.clone())
            }
            RunProgress::Rejected => self.rejection().unwrap_or_default().to_owned(),
            RunProgress::Refused => self.summary(PROPOSE).unwrap_or_default().to_owned(),
            RunProgress::NotExecuted => {
                self.summary(EXECUTE).map_or_else(|| format!("Its run has ended. {ending}"), str::to_owned)
            }
            RunProgress::Unknown => ending.to_owned(),
            RunProgress::Running | RunProgress::Done | RunProgress::Failed | RunProgress::Withdrawn => String::new(),
        }
    }

    fn corrections(&self) -> Vec<CorrectedValue> {
        let Some(action) = self.action() else { return Vec::new() };
        let arguments = Value::from(action.arguments.clone());
        let values = action.corrected.iter().filter_map(|corrected| {
            let to = at(&arguments, &corrected.pointer)?.clone();
            let from = corrected.from.clone().unwrap_or(Value::Null);
            Some(CorrectedValue { pointer: corrected.pointer.clone(), from, to })
        });
        values.collect()
    }

    fn notes(&self) -> Vec<String> {
        let of_corrections = self.actions.amendments.iter().map(|amended| amended.amendment.note.as_str());
        let approvals = self.records().filter(|record| record.has_decision(StepDecision::Approved));
        let all = of_corrections.chain(approvals.filter_map(|record| record.note.as_deref()));
        let mut notes: Vec<_> = all.filter(|note| !note.trim().is_empty()).map(str::to_owned).collect();
        notes.dedup();
        notes
    }

    /// Whether it was allowed, and has then gone to a person or has ended early.
    fn has_problem(&self) -> bool {
        let is_stopped = !self.view.work_items.is_empty() || self.ended().is_some();
        self.was_allowed() && is_stopped && self.route(EXECUTE).is_none()
    }

    fn was_allowed(&self) -> bool {
        self.view.steps.iter().any(|step| step.id == EXECUTE && step.state.is_some())
    }

    fn action(&self) -> Option<&Action> {
        self.actions.actions.first()
    }

    fn is_unsent(&self) -> bool {
        self.action().is_some_and(|action| matches!(&*action.state, "open" | "not_made" | "expired"))
    }

    fn ended(&self) -> Option<&Ended> {
        self.view.run.ended.as_ref()
    }

    fn records(&self) -> impl Iterator<Item = &Record> {
        self.records.iter().map(|(_, record)| record)
    }

    fn route(&self, step: &str) -> Option<&str> {
        self.records.get(step)?.next.as_deref()
    }

    fn summary(&self, step: &str) -> Option<&str> {
        self.records.get(step)?.summary.as_deref()
    }

    /// A text in the output of the executing step.
    fn output(&self, field: &str) -> Option<&str> {
        self.records.get(EXECUTE)?.output.as_ref()?.get(field)?.as_str()
    }
}
