//! Work items, delegates and rights.

use crate::admin::{
    AccessQuery, AccessReview, ApproveSomeRequest, CorrectRequest, DeputyList, EndSessionsRequest, EndedSessions,
    ExecutedByHandRequest, FoundRun, ReassignRequest, Reassignment, RemoveDeputyRequest, Rights, RightsQuery,
    SetDeputyRequest, SkipActionRequest, WorkPage, WorkQuery,
};

routes! {
    tag "work"

    /// Lists the open work items of a person or a group, the oldest first. Omits restricted runs that the caller may not read.
    GET "/work" as list_work
    ListWork() query(WorkQuery) -> WorkPage [422]

    /// Takes a work item of one of your groups. The other members then no longer get it.
    POST "/work/{item}/take" as take_item
    TakeItem(item: String) -> FoundRun [404, 409: "The item is closed or belongs to a person"]

    /// Skips the action that has stopped a step, such as one above a limit. The agents then execute the later actions. For those who may decide the item.
    POST "/work/{item}/skip-action" as skip_action
    SkipAction(item: String) body(SkipActionRequest) -> FoundRun [
        404,
        409: "The item is closed or has no such action, or the run's data have changed",
        422,
    ]

    /// Records that you have executed the action that has stopped a step yourself. It counts in its limits, and the agents execute the later actions.
    POST "/work/{item}/made-by-hand" as record_made_by_hand
    RecordExecutedByHand(item: String) body(ExecutedByHandRequest) -> FoundRun [
        404,
        409: "The item is closed or has no such action, or the run's data have changed",
        422,
    ]

    /// Approves a work item without some of its actions. If an earlier approval has shown them, the run goes back to that one first.
    POST "/work/{item}/approve-some" as approve_some
    ApproveSome(item: String) body(ApproveSomeRequest) -> FoundRun [
        404,
        409: "The item is closed or has no such action, or the run's data have changed",
        422,
    ]

    /// Corrects an argument that the rule marks as correctable. It approves nothing: each approval gets a new work item with the corrected call.
    POST "/work/{item}/correct" as correct
    CorrectAction(item: String) body(CorrectRequest) -> FoundRun [
        404,
        409: "The item is closed or has no such action, or the run's data have changed",
        422,
    ]

    /// Gives a taken work item back to its group. For the person who took it, owners and operators.
    POST "/work/{item}/release" as release_item
    ReleaseItem(item: String) -> FoundRun [404, 409: "The item is closed or not taken"]

    /// Says what somebody may do with a process or a run, and why. Every caller can ask for its own rights.
    GET "/rights" as explain_rights
    ExplainRights() query(RightsQuery) -> Rights [404, 422]

    /// Lists who reads a run, or what a person may do.
    GET "/rights/review" as review_access
    ReviewAccess() query(AccessQuery) -> AccessReview [404, 422]

    /// Signs a person out of the web UI in all browsers.
    POST "/sessions/end" as end_sessions
    EndSessions() body(EndSessionsRequest) -> EndedSessions [404, 422]

    /// Gives work items to another person or group, who gets one message about all of them. Each item has its own result: some may have been
    /// decided meanwhile. People who are not operators can reassign the items that are assigned to them alone.
    POST "/work/reassign" as reassign
    ReassignWork() body(ReassignRequest) -> Reassignment [422]

    /// Lists the delegates. People who are not operators see their own.
    GET "/deputies" as list_deputies
    ListDeputies() -> DeputyList []

    /// Names a delegate, who gets the open and new work items of a person during an absence. People who are not operators name their own.
    PUT "/deputies" as set_deputy
    SetDeputy() body(SetDeputyRequest) -> DeputyList [409: "Too many people have a delegate", 422]

    /// Removes the delegate of a person. Work that the delegate has got stays there. People who are not operators remove their own.
    POST "/deputies/remove" as remove_deputy
    RemoveDeputy() body(RemoveDeputyRequest) -> DeputyList [422]
}
