//! Shows people by name and address. Runs and the audit log keep their identity ids.

use std::collections::BTreeSet;
use std::time::Duration;

use agentprocess::Process;
use agentprocess::json::{Object, Value};
use quorate_model::sentence::subject_name;
use quorate_model::view::{Run, RunContext, RunView, own_part};
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::pauses::PauseScope;
use quorate_proto::titles::Titles;
use quorate_proto::{Caller, Command, GroupId, Refusal, RunId};
use quorate_raft::blocker::BlockReason;
use quorate_raft::groups::{GroupState, Groups};
use quorate_statemachine::catalog::names::{NameRow, by_id, id_of, label};
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::catalog::{auditors, bindings, pauses};
use quorate_statemachine::rights;
use quorate_statemachine::shard::subject::subject;

use crate::api::Api;
use crate::api::envelope::{self, Envelope, retry, unexpected};

/// Time limit for reading names. After it, ids are shown instead.
const NAMES_LIMIT: Duration = Duration::from_secs(1);

/// The people of an organization. It holds a state of the catalog, so drop it soon.
#[derive(Clone, Default)]
pub struct Names {
    /// The catalog's state, or `None` if it did not answer.
    catalog: Option<GroupState>,
    org: String,
}

impl Names {
    pub async fn read(groups: &dyn Groups, org: &str) -> Self {
        let catalog = tokio::time::timeout(NAMES_LIMIT, groups.state_with_own_writes(GroupId::Catalog)).await;
        Self { catalog: catalog.ok().and_then(Result::ok), org: org.to_owned() }
    }

    /// Returns the names of another organization, from the same state of the catalog.
    #[must_use]
    pub fn in_organization(&self, org: &str) -> Self {
        Self { catalog: self.catalog.clone(), org: org.to_owned() }
    }

    /// Returns a name such as “Mira Lee (mira@example.com)” for an identity id or an address. An agent or unknown person stays as it is.
    pub fn of(&self, who: &str) -> String {
        self.find(who).unwrap_or_else(|| who.to_owned())
    }

    /// Returns the titles in the bindings of a process. There are none if the catalog did not answer.
    pub fn titles(&self, process: &str) -> Titles {
        let rules = self.catalog.as_ref().and_then(|catalog| bindings::rules(catalog, &self.org, process).ok()?);
        rules.map_or_default(|row| row.rules.controls.titles)
    }

    /// The identity id of the person with this address, if the two differ.
    pub fn id_of(&self, address: &str) -> Option<String> {
        id_of(self.catalog.as_ref()?, &self.org, address).ok()?
    }

    /// Returns the name of the person with this identity id or address, if she is known.
    pub fn find(&self, who: &str) -> Option<String> {
        label(self.catalog.as_ref()?, &self.org, who).ok()?
    }
}

impl Api {
    /// Stores the name and the address in a person's token, and whether she is an auditor, unless that is known.
    pub async fn name_person(&self, caller: &Caller, name: Option<String>) -> Result<(), Refusal> {
        self.mark_auditor(caller).await?;
        // A name does not say whether such an id is also a verified address. Reassignment has to know.
        if caller.person.is_none() && agentprocess::is_valid_person(&caller.id) {
            let known = self.read(GroupId::Catalog, |state| catalog::person(state, &caller.org, &caller.id)).await?;
            if known.is_none() {
                self.remember_person(caller, None).await?;
            }
        }
        let new = NameRow { name, address: caller.person.clone().filter(|address| *address != caller.id) };
        if new == NameRow::default() {
            return Ok(());
        }
        let known = self.read(GroupId::Catalog, |catalog| by_id(catalog, &caller.org, &caller.id)).await?;
        if known.as_ref().is_some_and(|known| new.clone().or(known.clone()) == *known) {
            return Ok(());
        }
        if let (Some(old), Some(new)) = (known.and_then(|known| known.address), &new.address) {
            Box::pin(self.keep_work(caller, &old, new)).await?;
        }
        let (org, id) = (caller.org.clone(), caller.id.clone());
        let command = CatalogCommand::NamePerson { org, id, name: new.name, address: new.address };
        self.groups.propose(GroupId::Catalog, Command::Catalog(command)).await?.map(|_| ())
    }

    async fn mark_auditor(&self, caller: &Caller) -> Result<(), Refusal> {
        let is_auditor = rights::change(caller).is_err();
        let changed =
            self.read(GroupId::Catalog, |state| auditors::changed(state, &caller.org, &caller.id, is_auditor));
        if changed.await?.is_some() {
            let command = CatalogCommand::MarkAuditor { org: caller.org.clone(), id: caller.id.clone(), is_auditor };
            self.groups.propose(GroupId::Catalog, Command::Catalog(command)).await??;
        }
        Ok(())
    }

    /// The resource with the [`RunContext`] of a run.
    pub(crate) async fn read_context(&self, caller: &Caller, run: &str) -> Option<Envelope> {
        let mut arguments = Object::new();
        arguments.set("runId", run);
        let answer = self.call(&caller.without_verdicts(), "get_run", arguments.to_string()).await?;
        if answer.error_code.is_some() {
            return Some(answer);
        }
        Some(match self.run_context(caller, answer.data()).await {
            Ok(context) => envelope::ok(&context),
            Err(refusal) => envelope::refused(&refusal),
        })
    }

    /// `view` is the answer of `get_run`.
    async fn run_context(&self, caller: &Caller, view: &str) -> Result<Value, Refusal> {
        let view: RunView = serde_json::from_str(view).map_err(|_| unexpected("no view of a run"))?;
        let (org, run) = (&caller.org, &view.run);
        let version = self.read(GroupId::Catalog, |state| catalog::version(state, org, &run.process, run.version));
        let version = version.await?.ok_or_else(|| retry("this node does not know the process of this run yet"))?;
        let id: RunId = run.id.parse().map_err(|_| unexpected("no id of a run"))?;
        let open = if run.has_ended() { None } else { Some(self.find_run(caller, id).await?) };
        let names = Names::read(&*self.groups, org).await;
        let people = view.people().into_iter().filter_map(|who| Some((who.to_owned(), names.find(who)?))).collect();
        let case = subject(&version.process, &view.data.inputs).map(|(field, value)| subject_name(&field, &value));
        let requester = Some(names.of(&run.started_by));
        let titles = names.titles(&run.process);
        let mut own_part = own_part(&view, &titles, &caller.id);
        for item in &view.work_items {
            let excluded = open.as_ref().and_then(|open| open.item_rules.get(&item.id)?.exclusion(caller));
            own_part.extend(excluded.map(|reason| format!("You cannot decide the step {}. {reason}", item.step_id)));
        }
        let reports = self.reports(caller, id).await?;
        let input_files = self.input_files(caller, &view).await?;
        let write_pauses = self.write_pauses(org, run).await?;
        let choices = choices(&version.process);
        let context = RunContext {
            fields: declared(&version.process)
                .map(|(place, fields)| (place, fields.declared.iter().map(|field| field.name.clone()).collect()))
                .collect(),
            titles,
            is_pending_call: quorate_model::bindings::is_for_pending_calls(&version.process),
            body: version.body,
            people,
            own_part,
            case,
            requester,
            stop_request: open.as_ref().and_then(|open| open.stop_request.clone()),
            write_pauses,
            held_events: open.as_ref().map_or_default(|open| open.held_events.clone()),
            more_held_events: open.as_ref().is_some_and(|open| open.more_held_events),
            reports,
            choices,
            input_files,
            offers: open.map_or_default(|open| open.offers),
        };
        let text = serde_json::to_vec(&context).unwrap_or_default();
        agentprocess::json::parse(&text, 8).map_err(|_| retry("cannot write the context of the run"))
    }

    async fn write_pauses(&self, org: &str, run: &Run) -> Result<Vec<String>, Refusal> {
        if run.has_ended() {
            return Ok(Vec::new());
        }
        let starter = Some(run.started_by.as_str());
        let scopes = self.read(GroupId::Catalog, |state| pauses::concerning(state, org, &run.process, starter)).await?;
        let blocked = self.block_reason_of(org, &run.process).await?.map(BlockReason::sentence);
        Ok(scopes.iter().map(PauseScope::sentence).chain(blocked).collect())
    }
}

/// Returns the declared fields of a process, under `inputs` or `steps.ID`.
fn declared(process: &Process) -> impl Iterator<Item = (String, &agentprocess::Fields)> {
    let outputs = process.steps.iter().filter_map(|step| Some((format!("steps.{}", step.id), &step.work()?.output)));
    outputs.chain([("inputs".to_owned(), &process.inputs)])
}

/// Returns the paths of the fields with a `one_of`. See [`RunContext::choices`].
fn choices(process: &Process) -> BTreeSet<String> {
    let mut choices = BTreeSet::new();
    for (place, fields) in declared(process) {
        let fields = fields.declared.iter().filter(|field| field.schema.one_of.is_some());
        choices.extend(fields.map(|field| format!("{place}.{}", field.name)));
    }
    choices
}
