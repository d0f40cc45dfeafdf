//! One item in the table for several approvals. The table shows it whole, or leaves it out with the reason.

use agentprocess::json::Object;
use quorate_model::bindings::is_for_pending_calls;
use quorate_model::story::{Story, Wording};
use quorate_model::view::allowed::{Allowed, Sums};
use quorate_model::view::instruction::Values;
use quorate_model::view::{Actions, Change, shown};
use quorate_proto::WorkItemId;
use quorate_proto::question::Answer;
use quorate_service::api::Names;
use quorate_views::pending_call::PendingCallInputs;

use super::together::Target;
use crate::Web;
use crate::actions::CallList;
use crate::backend::read_view;
use crate::error::PageError;
use crate::item::objections::objections;
use crate::item::run::Run;
use crate::item::take::DecisionEligibility;
use crate::time::Clock;
use crate::visitor::Visitor;

/// The heading of the first column.
const REQUESTER_LABEL: &str = "Requester";
/// Maximum length of a cell, in characters.
const CELL_MAX: usize = 2000;
/// Maximum number of rows for what one item allows: its calls and their arguments.
const CALL_ROWS_MAX: usize = 40;
pub(super) const CALL_BYTES_MAX: u64 = 64 << 10;
/// The inputs that the table shows of a call that a gateway holds.
const PENDING_CALL_INPUTS: [&str; 3] =
    [PendingCallInputs::EARLIER, PendingCallInputs::AGENT_REASON, PendingCallInputs::REQUESTER];

pub(super) struct Row {
    pub(super) id: WorkItemId,
    pub(super) snapshot: String,
    pub(super) name: String,
    pub(super) is_test: bool,
    pub(super) asked: String,
    /// The text of each cell, with its column.
    pub(super) cells: Vec<(String, String)>,
    pub(super) allows: Option<CallList>,
    /// The sums of the amounts in the run data.
    pub(super) data_sums: Sums,
    needed_because: Vec<String>,
    /// Why it needs its own page.
    pub(super) obstacle: Option<String>,
}

impl Row {
    /// Returns the text of this column, or an empty string.
    pub(super) fn cell(&self, column: &str) -> &str {
        self.cells.iter().find(|(label, _)| label == column).map_or("", |(_, text)| text)
    }

    /// Reads an item's row, or `None` if it is no open approval of this step. Call [`Self::add_actions`] next.
    pub(super) async fn read(
        web: &Web,
        visitor: &Visitor,
        names: &Names,
        target: &Target,
        id: WorkItemId,
    ) -> Result<Option<Self>, PageError> {
        let (caller, clock) = (&visitor.caller, &visitor.clock);
        let run = Run::read(web, caller, &id.run.to_string()).await?;
        let item =
            run.item(&id.to_string()).filter(|item| item.view.step_id == target.step && item.view.kind == "approve");
        let Some(item) = item.filter(|_| run.view.run.process == target.process) else { return Ok(None) };
        // In this order, an answer that closes a question is in the journal.
        let standing = DecisionEligibility::read(web, visitor, id.run, &item).await?;
        let journal = web.api.last_changes(caller, id.run, None).await?;
        let changes: Vec<Change> = journal.changes.iter().map(read_view).collect::<Result<_, _>>()?;
        let story = Story::new(&run.view, &changes, Wording { name: &str::to_owned, time: clock });
        let objection = objections(&standing, &changes, &target.step, &caller.id, names).into_iter().next();
        let (mut cells, data_sums) = data(&run, clock);
        cells.insert(0, (REQUESTER_LABEL.to_owned(), names.of(&run.view.run.started_by)));
        let has_long_cell = cells.iter().any(|(_, text)| text.chars().nth(CELL_MAX).is_some());
        let other = story
            .needs_own_page(&target.step)
            .or(standing.offer.refusal(Answer::ApproveSeveral).map(str::to_owned))
            .or(standing.asked.is_some().then(|| "It waits for an answer.".to_owned()))
            .or(has_long_cell.then(|| "Its data are too long for this table.".to_owned()));
        Ok(Some(Self {
            id,
            name: run.name(),
            is_test: run.view.run.mode == "test",
            asked: Values { data: &run.view.data.json, time: clock }.plain_with_titles(&item.view.text),
            cells,
            allows: None,
            data_sums,
            needed_because: standing.needed_because,
            obstacle: standing.obstacle.or(objection.map(|it| it.heading)).or(other),
            snapshot: item.view.snapshot,
        }))
    }

    /// `actions` must have been read after the run, so that they are not older than the snapshot. `None` if they are not known.
    pub(super) fn add_actions(&mut self, actions: Option<&Actions>, clock: &Clock) {
        let allowed = actions.map_or_default(|actions| Allowed::of(actions, clock));
        let reasons = allowed.reasons(&self.needed_because);
        if !reasons.is_empty() {
            self.cells.push(("Why it needs you".to_owned(), reasons.join(" ")));
        }
        if let Some(warning) = allowed.limits.warnings.first() {
            self.obstacle.get_or_insert(format!("{}.", warning.heading));
        }
        self.allows = CallList::new(allowed).map(|list| CallList { is_narrow: true, ..list });
        let is_too_long = |list: &CallList| {
            list.allowed.too_large.is_some() || list.rows() > CALL_ROWS_MAX || list.has_longer_value(CELL_MAX)
        };
        let why = match &self.allows {
            _ if actions.is_none() => "The server cannot say now what approving does.".to_owned(),
            Some(list) if is_too_long(list) => format!("It is too long for this table: {}.", list.allowed.summary()),
            Some(_) | None => return,
        };
        self.obstacle.get_or_insert(why);
    }
}

/// The inputs and outputs by their column, and the sums of their amounts.
fn data(run: &Run, clock: &Clock) -> (Vec<(String, String)>, Sums) {
    let (mut cells, mut sums) = (Vec::<(String, String)>::new(), Sums::new(clock.locale));
    let outputs = run.version.process.steps.iter().filter_map(|step| {
        Some((Some(&step.id), &step.work()?.output, run.view.data.step(&step.id)?.record.as_ref()?.output.as_ref()?))
    });
    // The other inputs of a pending call repeat its arguments, with their secrets.
    let mut inputs = Object::new();
    let is_held = is_for_pending_calls(&run.version.process);
    for (name, value) in run.view.data.inputs.iter().filter(|(name, _)| !is_held || PENDING_CALL_INPUTS.contains(name))
    {
        inputs.set(name, value.clone());
    }
    for (step, declared, values) in [(None, &run.version.process.inputs, &inputs)].into_iter().chain(outputs) {
        let title = step.map(|step| clock.titles.step(step));
        sums.add(&Sums::of_data(title.as_deref().unwrap_or_default(), values, clock));
        let source = title.map_or_default(|title| format!(" ({title})"));
        for (name, value) in shown::as_declared(declared, values).iter() {
            let file = run.view.input_files.get(name).filter(|_| step.is_none()).map(|file| file.name.clone());
            let mut label = clock.titles.field(name) + &source;
            while label == REQUESTER_LABEL || cells.iter().any(|(taken, _)| *taken == label) {
                label.push('′');
            }
            cells.push((label, file.unwrap_or_else(|| shown::field(declared, name, value, clock))));
        }
    }
    (cells, sums)
}
