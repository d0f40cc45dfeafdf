//! The part of the page `/restored` that lists what is left to do.

use quorate_model::admin::{RestoreChecklist, RestoreStatus, RestoreTask, RestoreTaskKind as Kind, UndoneEntry};
use quorate_statemachine::undone::UndoneKind;

use crate::Web;
use crate::error::PageError;
use crate::visitor::Visitor;

const UNDONE_MAX: usize = 200;

/// The data of the template `restore_checklist.html`.
pub(super) struct Checklist {
    pub(super) list: RestoreChecklist,
    /// The changes that the restore undid, shown only to the server's operators.
    pub(super) undone: Option<UndoneChanges>,
}

/// The changes that a restore undid, without the steps, which the table of runs has.
pub(super) struct UndoneChanges {
    pub(super) count: u64,
    pub(super) items: Vec<UndoneEntry>,
    pub(super) has_more: bool,
}

pub(super) struct Link {
    pub(super) address: String,
    pub(super) text: &'static str,
}

impl Checklist {
    pub(super) async fn read(web: &Web, visitor: &Visitor) -> Result<Self, PageError> {
        let list = web.operations.restore_checklist(&visitor.inspector().await?).await?;
        let undone = match web.operations.server_operator(&visitor.caller).ok().filter(|_| list.restore.is_some()) {
            Some(operator) => Some(UndoneChanges::new(web.operations.restore_status(&operator).await?)),
            None => None,
        };
        Ok(Self { list, undone })
    }

    pub(super) fn has(&self, kind: Kind) -> bool {
        self.list.tasks.iter().any(|task| task.kind == kind)
    }

    pub(super) fn has_limits(&self) -> bool {
        self.has(Kind::ConfirmLimits)
    }

    /// Where a person does a task in the browser.
    pub(super) fn link(task: &RestoreTask) -> Option<Link> {
        let process = task.process.as_deref().filter(|_| task.obstacle.is_none())?;
        let link = |address: &str, text| Some(Link { address: address.to_owned(), text });
        match task.kind {
            Kind::ReconcileCalls => link("/stuck", "Answer for each call"),
            Kind::ConfirmLimits => link(&format!("/processes/{process}#limits"), "See and accept the counts"),
            Kind::ConfirmRuns => link("#runs", "Choose the runs"),
            Kind::CheckSteps => link("/stuck", "See the steps that people have got"),
            Kind::ApplyProcess => link(&format!("/processes/{process}"), "Open the process"),
            Kind::SkipRepeats | Kind::Release | Kind::OtherOrganizations | Kind::Unknown => None,
        }
    }

    pub(super) fn needs_terminal(task: &RestoreTask) -> bool {
        task.obstacle.is_none() && matches!(task.kind, Kind::SkipRepeats | Kind::Release | Kind::ReconcileCalls)
    }
}

impl UndoneChanges {
    fn new(RestoreStatus { mut counts, mut items, .. }: RestoreStatus) -> Self {
        counts.remove(UndoneKind::Step.name());
        items.retain(|item| counts.contains_key(&item.kind));
        let has_more = items.len() > UNDONE_MAX;
        items.truncate(UNDONE_MAX);
        Self { count: counts.values().sum(), items, has_more }
    }
}
