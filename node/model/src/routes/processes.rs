//! Drafts, published processes with their versions and bindings, and rehearsals.

use super::content::{BindingsText, BindingsUpload, Csv, Markdown, ProcessUpload};
use crate::admin::{
    ActionLimits, Applied, ApplyRequest, BindingsFormat, BindingsQuery, CasePage, CaseQuery, Draft, DraftPage,
    FigureRunsQuery, FiguresQuery, GroupList, ImportQuery, ImportRequest, MapRequest, PageQuery, ProcessFigures,
    ProcessPage, PublishRequest, Published, RunPage, RunScheduleQuery, ScheduleList, ScheduleStatus, ScheduledRun,
    Version, VersionPage, WebhookStatus,
};
use crate::rehearsal::{Rehearsal, RehearsalRequest};

routes! {
    tag "drafts"

    /// Imports a PROCESS.md as a draft. Replaces an earlier draft of the process.
    POST "/drafts" as import
    ImportDraft() query(ImportQuery) body(ProcessUpload) -> Draft [
        409: "Another draft was imported at the same time",
        422: "The process is invalid; the response has all issues",
    ]

    /// Lists the drafts, sorted by process name.
    GET "/drafts" as list_drafts
    ListDrafts() query(PageQuery) -> DraftPage [422]

    /// Shows a draft.
    GET "/drafts/{process}" as show
    ShowDraft(process: String) -> Draft [404]

    /// Imports a PROCESS.md and its bindings.yaml as a draft. The bindings take effect when the draft is published.
    PUT "/drafts/{process}" as import_with_bindings
    ImportWithBindings(process: String) body(ImportRequest) -> Draft [
        404,
        409: "Another draft was imported at the same time",
        422: "A file is invalid; the response has all its issues",
    ]
}

routes! {
    tag "processes"

    /// Publishes the draft of a process as a new version, with its bindings. Adds no version if the latest version has the same content.
    POST "/processes/{process}/publish" as publish
    PublishDraft(process: String) body(PublishRequest) -> Published [
        404: "The process has no draft",
        409: "Another draft was imported since",
        422: "A role has no group, a role or group is unknown, or the server does not support a requirement",
    ]

    /// Imports, publishes and binds a process in one step. Changes only what differs.
    POST "/processes/{process}/apply" as apply_process
    ApplyProcess(process: String) body(ApplyRequest) -> Applied [
        404,
        409: "Somebody changed the process at the same time",
        422: "A file is invalid; the response has all its issues",
    ]

    /// Shows the bindings of a process or draft, with the fields of a bindings.yaml.
    GET "/processes/{process}/bindings" as show_bindings
    ShowBindings(process: String) query(BindingsFormat) -> BindingsText [404, 422]

    /// Replaces the bindings of a process or draft. Succeeds once all shards have them.
    PUT "/processes/{process}/bindings" as set_bindings
    SetBindings(process: String) query(BindingsQuery) body(BindingsUpload) -> Applied [
        404,
        409: "The bindings have changed since",
        422: "The bindings are invalid; the response has all issues",
    ]

    /// Lists the published processes, sorted by name. Includes retired ones.
    GET "/processes" as list
    ListProcesses() query(PageQuery) -> ProcessPage [422]

    /// Shows a process and its versions, newest first.
    GET "/processes/{process}" as show_process
    ShowProcess(process: String) query(PageQuery) -> VersionPage [404, 422]

    /// Shows a version.
    GET "/processes/{process}/versions/{version}" as show_version
    ShowVersion(process: String, version: u32) -> Version [404]

    /// Returns the PROCESS.md of a version, exactly as imported.
    GET "/processes/{process}/versions/{version}/source" as source
    ShowVersionSource(process: String, version: u32) -> Markdown [404]

    /// Shows the runs, outcomes, times, rates and advisory checks of a version in a period.
    GET "/processes/{process}/figures" as show_figures
    ShowFigures(process: String) query(FiguresQuery) -> ProcessFigures [404, 422]

    /// Exports the analytics as CSV, one value in each line.
    GET "/processes/{process}/figures/csv" as export_figures
    ExportFigures(process: String) query(FiguresQuery) -> Csv [404, 422]

    /// Lists the runs behind a number of the analytics.
    GET "/processes/{process}/figures/runs" as figure_runs
    ListFigureRuns(process: String) query(FigureRunsQuery) -> RunPage [404, 422]

    /// Exports the results that agents have submitted for a step, with their claims and what people decided. The audit log names the runs.
    GET "/processes/{process}/cases" as export_cases
    ExportCases(process: String) query(CaseQuery) -> CasePage [404, 422]

    /// Shows how much of each limit across runs is used.
    GET "/processes/{process}/limits" as show_action_limits
    ShowActionLimits(process: String) -> ActionLimits [404]

    /// Accepts the counters after a restore, so that limits no longer ask a person for each action.
    POST "/processes/{process}/limits/confirm" as confirm_limits
    ConfirmLimits(process: String) -> ActionLimits [404]

    /// Shows the latest deliveries of the inbound webhooks, and the waiting messages of the outbound ones.
    GET "/processes/{process}/webhooks" as show_webhooks
    ShowWebhooks(process: String) -> WebhookStatus [404]

    /// Sends the waiting messages of an outbound webhook again now. Does not wait for the receiver.
    POST "/processes/{process}/webhooks/{name}/retry" as retry_webhook
    RetryWebhook(process: String, name: String) -> WebhookStatus [404]

    /// Drops a waiting message that the receiver will never accept.
    DELETE "/processes/{process}/webhooks/{name}/messages/{message}" as discard_message
    DiscardMessage(process: String, name: String, message: String) -> WebhookStatus [
        404: "No such message waits. It may have been sent or discarded",
    ]

    /// Binds roles of a version to other groups. Existing work items keep their groups.
    PUT "/processes/{process}/versions/{version}/roles" as map
    MapRoles(process: String, version: u32) body(MapRequest) -> Version [404, 422]

    /// Retires a process: it cannot be started any more and is hidden from agents. Its runs continue.
    POST "/processes/{process}/retire" as retire
    RetireProcess(process: String) -> VersionPage [404]

    /// Restores a retired process.
    POST "/processes/{process}/restore" as restore
    RestoreProcess(process: String) -> VersionPage [404]

    /// Retires a version: it cannot be started any more. Its runs continue.
    POST "/processes/{process}/versions/{version}/retire" as retire_version
    RetireVersion(process: String, version: u32) -> Version [404, 409: "It is the latest version"]

    /// Restores a retired version.
    POST "/processes/{process}/versions/{version}/restore" as restore_version
    RestoreVersion(process: String, version: u32) -> Version [404]

    /// Lists the schedules of a process, with their next times and their history.
    GET "/processes/{process}/schedules" as list_schedules
    ListSchedules(process: String) -> ScheduleList [404]

    /// Pauses a schedule. It stays paused when its bindings change.
    POST "/processes/{process}/schedules/{name}/pause" as pause_schedule
    PauseSchedule(process: String, name: String) -> ScheduleStatus [404]

    /// Resumes a schedule. The times during the pause start nothing.
    POST "/processes/{process}/schedules/{name}/resume" as resume_schedule
    ResumeSchedule(process: String, name: String) -> ScheduleStatus [404]

    /// Starts a run with the inputs of a schedule now, even if it is paused or its last run is open.
    POST "/processes/{process}/schedules/{name}/run" as run_schedule
    RunSchedule(process: String, name: String) query(RunScheduleQuery) -> ScheduledRun [
        404,
        409: "An open run has the same key",
        422: "The inputs do not fit the latest version, or the schedule has no such time",
    ]

    /// Lists the groups of the settings. If the settings have none, the groups that processes use and those of the caller.
    GET "/groups" as list_groups
    ListGroups() -> GroupList []
}

routes! {
    tag "rehearsals"

    /// Rehearses a PROCESS.md: plays the moves, and says who can act next. Creates no run and notifies nobody.
    POST "/rehearsals" as play
    Rehearse() body(RehearsalRequest) -> Rehearsal [
        200: "The state after the moves; see `refused` for one that was not played",
        422: "The request or the process is invalid; the response has all issues",
    ]
}
