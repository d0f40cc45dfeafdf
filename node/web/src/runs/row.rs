//! A run in a list.

use agentprocess::time::Timestamp;
use quorate_model::admin::FoundRun;
use quorate_proto::{Case, Refusal, RunId};
use quorate_service::api::Names;

use super::moves::{ActorBadge, StateBadge};
use crate::Web;
use crate::error::PageError;
use crate::lists::{Number, Versions, first_numbers};
use crate::time::{Clock, Moment};
use crate::visitor::Visitor;

pub(super) struct Row {
    pub(super) run: FoundRun,
    pub(super) name: String,
    pub(super) process: String,
    pub(super) numbers: Vec<Number>,
    pub(super) requester: String,
    pub(super) tag: StateBadge,
    pub(super) outcome: Option<String>,
    /// The titles of the open steps, and of those that were possibly done twice.
    pub(super) steps: String,
    pub(super) possibly_twice: String,
    pub(super) who: Vec<ActorBadge>,
    pub(super) due: Option<Moment>,
    pub(super) started: Moment,
}

pub(super) async fn rows(web: &Web, visitor: &Visitor, runs: Vec<FoundRun>) -> Result<Vec<Row>, PageError> {
    let (org, catalog) = (&visitor.caller.org, web.catalog().await.map_err(Refusal::from)?);
    let versions = Versions::read(&catalog, org, runs.iter().map(|run| (&*run.process, run.version)).collect())?;
    let ids = runs.iter().filter_map(|run| run.id.parse().ok()).collect();
    let (cases, names) = tokio::join!(web.api.cases(&visitor.caller, ids), web.names(org));
    let row = |run: FoundRun| {
        let case = run.id.parse::<RunId>().ok().and_then(|id| cases.get(&id));
        Row::new(run, case, &versions, &names, &visitor.clock)
    };
    Ok(runs.into_iter().map(row).collect())
}

impl Row {
    fn new(run: FoundRun, case: Option<&Case>, versions: &Versions, names: &Names, clock: &Clock) -> Self {
        let titles = names.titles(&run.process);
        let who = run.open.iter().map(|step| {
            let mut who = ActorBadge::of(step).named(names);
            if let Some(group) = step.assigned_to.as_ref().and_then(|to| to.group.as_deref()) {
                who.name = versions.group_name((&run.process, run.version), &titles, &step.id, group);
            }
            who
        });
        let moment = |text: &str| clock.moment(Timestamp::parse(text).unwrap_or(Timestamp(0)));
        let due = run.open.iter().filter_map(|step| step.due.as_deref()).min();
        let process = versions.get((&run.process, run.version)).map(|row| &row.process);
        Self {
            name: run.name(&titles),
            process: titles.process(&run.process),
            tag: StateBadge::of_run(&run),
            outcome: run.outcome.as_deref().map(|outcome| titles.outcome(process, outcome).to_owned()),
            steps: run.open.iter().map(|step| titles.step(&step.id)).collect::<Vec<_>>().join(", "),
            possibly_twice: run.possibly_twice.iter().map(|step| titles.step(step)).collect::<Vec<_>>().join(", "),
            who: who.collect(),
            numbers: case.map_or_default(|case| first_numbers(case, &titles, clock.locale)),
            requester: names.of(&run.started_by),
            due: due.map(moment),
            started: moment(&run.started_at),
            run,
        }
    }
}
