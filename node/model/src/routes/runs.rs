//! Runs, their tool calls, pauses of writes, and retention.

use super::content::Csv;
use crate::admin::{
    ActionsQuery, CallPage, CallQuery, CancelRuns, CancelledRuns, ConfirmRuns, ConfirmedRuns, DeletionStatus,
    EndClaimRequest, EndedClaim, EraseRunRequest, ErasedRun, EscalateRequest, EscalatedStep, EscalationGroups,
    FoundRun, HoldRequest, LegalHold, PauseDeletionRequest, ReconcileCallRequest, ReconciledCall, RemindRequest,
    Reminders, RemoveReaderRequest, RestoredQuery, RestoredRuns, RetentionPreview, RetentionTimes, ReturnGroupRequest,
    ReturnedGroup, RunActions, RunCalls, RunPage, RunQuery, StopReason, StuckRuns, UnreconciledCalls,
    UnreconciledQuery, WritePauseList, WritesChange, WritesChanged,
};

routes! {
    tag "runs"

    /// Lists the pauses of writes.
    GET "/writes/pauses" as list_pauses
    ListPauses() -> WritePauseList []

    /// Pauses the writes of a process, a tool, an agent or the organization. After the status 200, no further call of that scope begins.
    POST "/writes/pause" as pause_writes
    PauseWrites() body(WritesChange) -> WritesChanged [404: "No such process", 409: "There are too many pauses", 422]

    /// Ends a pause of writes. The steps that have waited go back to the agents.
    POST "/writes/resume" as resume_writes
    ResumeWrites() body(WritesChange) -> WritesChanged [409: "A protected process needs a second person", 422]

    /// Finds runs by words of their inputs, process, version, state, outcome, people and age.
    GET "/runs" as search
    SearchRuns() query(RunQuery) -> RunPage [422]

    /// Lists steps that do not go on without help, by cause.
    GET "/runs/stuck" as stuck
    ListStuckRuns() -> StuckRuns []

    /// Shows a run, and who is to act.
    GET "/runs/{run}" as show_run
    ShowRun(run: String) -> FoundRun [404]

    /// Cancels runs. Each run has its own result: some may have ended meanwhile.
    POST "/runs/cancel" as cancel
    CancelManyRuns() body(CancelRuns) -> CancelledRuns [422]

    /// Asks the operators to cancel a run. For the person who started it, who need not be an operator. The run continues meanwhile.
    POST "/runs/{run}/request-stop" as request_stop
    RequestStop(run: String) body(StopReason) -> FoundRun [404, 409: "The run has ended or has an open request", 422]

    /// Declines the request to stop a run. The person who asked is told the reason.
    POST "/runs/{run}/decline-stop" as decline_stop
    DeclineStop(run: String) body(StopReason) -> FoundRun [404, 409: "The run has ended or has no open request", 422]

    /// Takes away the right to read a restricted run that earlier work has given.
    POST "/runs/{run}/remove-reader" as remove_reader
    RemoveReader(run: String) body(RemoveReaderRequest) -> FoundRun [
        404,
        409: "The reader has no part or still has work",
        422,
    ]

    /// Sets a legal hold: the run is not deleted, however long ago it ended.
    POST "/runs/{run}/hold" as hold
    HoldRun(run: String) body(HoldRequest) -> LegalHold [
        404: "There is no such run, or it was deleted",
        409: "The run has a legal hold already",
        422,
    ]

    /// Releases a legal hold. If the run's retention time has ended, it is deleted soon.
    POST "/runs/{run}/release" as release
    ReleaseRun(run: String) body(HoldRequest) -> LegalHold [
        404: "There is no such run, or it was deleted",
        409: "The run has no legal hold",
        422,
    ]

    /// Erases an ended run with its files, its entries in the audit log and its request ids, whatever its retention time is. The audit
    /// log gets one entry about this. The run is not stored in the archive.
    POST "/runs/{run}/erase" as erase
    EraseRun(run: String) body(EraseRunRequest) -> ErasedRun [
        404: "There is no such run, or it was deleted",
        409: "The run has a legal hold or has not ended",
        422,
    ]

    /// Gives an agent step to the escalation group of its process. The step must be ready, or its lease must have ended again and again.
    POST "/runs/{run}/escalate" as escalate
    EscalateStep(run: String) body(EscalateRequest) -> EscalatedStep [
        404: "There is no such run or step",
        409: "An agent holds the step, or it does not wait for one",
        422,
    ]

    /// Ends the claim of a step, so that another agent can claim it at once. Its holder is not stopped, but can no longer submit.
    POST "/runs/{run}/end-claim" as end_claim
    EndClaim(run: String) body(EndClaimRequest) -> EndedClaim [
        404: "There is no such run or step",
        409: "No agent or another one holds the step, or a model checks its work",
        422,
    ]

    /// Lists the tool calls that may write and those that were refused, newest first. Each person gets those of the runs that they may read.
    GET "/calls" as list_calls
    ListCalls() query(CallQuery) -> CallPage [422]

    /// Exports all calls that match as CSV.
    GET "/calls/csv" as export_calls
    ExportCalls() query(CallQuery) -> Csv [422: "The query is invalid, or too many calls match"]

    /// Lists the tool calls that wait for a person, also in runs that have ended. An owner gets those of their processes.
    GET "/unsettled-calls" as unsettled_calls
    ListUnreconciledCalls() query(UnreconciledQuery) -> UnreconciledCalls [422]

    /// Lists the tool calls of a run, and what a return or a rework does with each.
    GET "/runs/{run}/calls" as run_calls
    ListRunCalls(run: String) -> RunCalls [404: "There is no such run"]

    /// Shows the actions of a run, or what approving one of its work items allows. For all people who may read the run.
    GET "/runs/{run}/actions" as run_actions
    ShowRunActions(run: String) query(ActionsQuery) -> RunActions [404: "There is no such run or work item", 422]

    /// Records whether a tool call happened, skips an action, or allows a second effect. A step that has waited only for this goes back to the agents.
    POST "/runs/{run}/settle-call" as settle_call
    ReconcileCall(run: String) body(ReconcileCallRequest) -> ReconciledCall [
        404: "There is no such run, step or call",
        409: "The call is running or reconciled, or the answer contradicts its outcome",
        422,
    ]

    /// Groups the open escalations by process, step and note.
    GET "/escalations" as escalation_groups
    ListEscalationGroups() -> EscalationGroups []

    /// Returns the steps of a group to the agents. Each step has its own result: people may have decided some meanwhile.
    POST "/escalations/{group}/return" as return_group
    ReturnGroup(group: String) body(ReturnGroupRequest) -> ReturnedGroup [422]

    /// Lists the runs whose writing steps wait after a restore, with what the backup knows of each. An owner gets those of their processes.
    GET "/restored-runs" as restored_runs
    ListRestoredRuns() query(RestoredQuery) -> RestoredRuns [422]

    /// Lets restored runs write again. Each run has its own result. A step that needs a check still goes to a person.
    POST "/restored-runs/confirm" as confirm_runs
    ConfirmRestoredRuns() body(ConfirmRuns) -> ConfirmedRuns [422]

    /// Shows how long runs are kept after their end, together with their files and request ids.
    GET "/retention" as retention
    ShowRetention() -> RetentionTimes []

    /// Shows the rules that all nodes have agreed on, whether deletion is paused, and how many runs the rules delete now.
    GET "/retention/preview" as preview
    PreviewRetention() -> RetentionPreview []

    /// Pauses the deletion of old runs, files and backups in all organizations. Operators can still erase runs.
    POST "/retention/pause" as pause_deletion
    PauseDeletion() body(PauseDeletionRequest) -> DeletionStatus [422]

    /// Ends the pause of deletion in all organizations, and confirms that the time of this node is right. Look at the preview first. Also
    /// ends maintenance mode after a restore, and the cluster then takes over its stores.
    POST "/retention/resume" as resume_deletion
    ResumeDeletion() -> DeletionStatus [409: "The cluster cannot take over a store"]

    /// Reminds people of the open work items of runs: of each item once a day, and three times at most.
    POST "/runs/remind" as remind
    RemindPeople() body(RemindRequest) -> Reminders [422]
}
