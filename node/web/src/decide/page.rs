//! The decision page.

use agentprocess::time::Timestamp;
use askama::Template;
use quorate_model::admin::RunCalls;
use quorate_model::bindings::is_for_pending_calls;
use quorate_model::story::{Story, Wording};
use quorate_model::view::StepDecision;
use quorate_model::view::own_part;
use quorate_service::api::FileInfos;

use super::amend::TICKED;
use super::approval::{Approval, read_changes};
use super::ballot::{DecisionOption, DecisionOptions, deciders, routes};
use super::briefing::Briefing;
use super::calls::CallCard;
use super::changes::{StepChanges, seen, since};
use super::issues::issue_lines;
use super::pending_call;
use super::proposal::Proposal;
use super::quotes::{self, Quote};
use super::upload::Limit;
use crate::Web;
use crate::actions::CallList;
use crate::error::PageError;
use crate::form::{self, Field, FormData};
use crate::frame::{Frame, Section};
use crate::inbox::filter::Filter;
use crate::item::decided::DecisionConfirmation;
use crate::item::run::{Item, Run};
use crate::item::take::DecisionEligibility;
use crate::lists::{Number, first_numbers};
use crate::prose;
use crate::story::{LabeledValue, Reader, cited_files, size};
use crate::time::Moment;
use crate::tour::Guide;
use crate::visitor::{Visitor, new_request};

/// What a form was sent with, to show it again.
#[derive(Default)]
pub(super) struct SubmittedForm {
    pub(super) posted: FormData,
    pub(super) issues: Vec<String>,
    /// Why it is shown again, if there are no issues.
    pub(super) message: String,
    /// Whether the person should send exactly the same again: its outcome is not known.
    pub(super) is_repeat: bool,
}

#[derive(Template)]
#[template(path = "decide.html")]
pub(super) struct Page {
    frame: Frame,
    guide: Option<Guide>,
    run: String,
    item: String,
    process: String,
    version: u32,
    done: Option<DecisionConfirmation>,
    changes: Vec<StepChanges>,
    message: String,
    /// The id of the control that each issue is about, and its text.
    issues: Vec<(String, String)>,
    is_test: bool,
    name: String,
    /// The label of the item's kind, such as “Approval”, unless the title of the step says it.
    kind: Option<&'static str>,
    /// An approval has no form to fill in, so its choice comes right after its question.
    is_approval: bool,
    approval: Approval,
    /// The proposed actions, if approving makes any. The page has another layout then.
    proposal: Option<Proposal>,
    quotes: Vec<Quote>,
    /// The run's actions, if its step is escalated and the question is not about all of them.
    actions: Option<CallList>,
    numbers: Vec<Number>,
    /// The person for whose answer the item waits.
    waits_for: Option<String>,
    /// The address of this page, and that of the inbox, both with the filter of the list.
    address: String,
    list: String,
    step: String,
    /// What the visitor has done in this run.
    own_part: Vec<String>,
    /// The instruction, as safe HTML.
    asked: String,
    /// The process's body, as safe HTML.
    body: String,
    briefing: Briefing,
    /// The calls that agents may ask for again after this decision.
    calls: Vec<CallCard>,
    omitted_calls: u64,
    inputs: Vec<LabeledValue>,
    started_by: String,
    started: Option<Moment>,
    work: Option<ResultForm>,
    /// The decisions on offer, or `None` if the visitor may not decide.
    ballot: Option<DecisionOptions>,
    standing: DecisionEligibility,
    deciders: String,
    due: Option<Moment>,
    /// The exact due time, shown only in print.
    exact_due: Option<Moment>,
    is_overdue: bool,
    request: String,
    snapshot: String,
    seen: String,
    /// The list of people to pick from, as safe HTML.
    people: String,
    posted: FormData,
    /// Whose answers the browser keeps.
    keeper: String,
}

/// The form for the result of a step.
struct ResultForm {
    /// The form shows only while this way is chosen.
    class: &'static str,
    fields: Vec<Field>,
    /// Ids, names and sizes of the files that were uploaded already.
    files: Vec<(String, String, String)>,
    needs_file: bool,
    limit: Limit,
    needs_link: bool,
    routes: Vec<DecisionOption>,
}

impl ResultForm {
    fn new((run, item): (&Run, &Item), limit: Limit, fields: Vec<Field>, posted: &FormData, files: &FileInfos) -> Self {
        let uploaded = |file: &String| files.get(file).map(|info| (file.clone(), info.name.clone(), size(info)));
        Self {
            limit,
            class: if item.view.is_escalated() { "on-third" } else { "" },
            fields,
            files: posted.all("uploaded").iter().filter_map(uploaded).collect(),
            needs_file: item.view.needs("file"),
            needs_link: item.view.needs("link"),
            routes: if item.view.is_escalated() { routes(run, item, posted) } else { Vec::new() },
        }
    }
}

impl Page {
    pub(super) async fn new(
        web: &Web,
        visitor: &Visitor,
        (run, item): (&Run, &Item),
        draft: SubmittedForm,
        (done, list): (Option<DecisionConfirmation>, &Filter),
    ) -> Result<Self, PageError> {
        let (clock, step) = (&visitor.clock, run.step(item));
        let posted = draft.posted;
        let (org, id) = (&visitor.caller.org, run.id()?);
        let standing = DecisionEligibility::read(web, visitor, id, item);
        let cases = web.api.cases(&visitor.caller, [id].into());
        let calls = web.api.run_calls(&visitor.caller, id, None);
        let (journal, names, standing, cases, calls) =
            tokio::join!(web.api.last_changes(&visitor.caller, id, None), web.names(org), standing, cases, calls);
        let RunCalls { mut calls, omitted: omitted_calls, .. } = calls?;
        calls.retain(|call| call.can_come_again(&step.id));
        let standing = standing?;
        let changes = read_changes(&journal?.changes, item)?;
        let mut approval = Approval::read(web, visitor, item, &standing, &changes, &names).await;
        let proposal = Proposal::new((run, item), &mut approval, &standing, &posted);
        let actions = if item.view.is_escalated() { CallList::of_run(web, visitor, id, None).await? } else { None };
        let shown = approval.allows.as_ref().map_or(0, |list| list.allowed.calls.len());
        let actions = actions.filter(|all| all.allowed.too_large.is_some() || all.allowed.calls.len() > shown);
        let mut story = Story::new(&run.view, &changes, Wording { name: &|who| run.who(&names, who), time: clock });
        story.shorten();
        let guide = Guide::for_decision(visitor, &run.view, &story);
        let said = proposal.as_ref().map_or_default(|_| quotes::take(&mut story, &approval, visitor));
        pending_call::omit_fixed_sentences(&mut story, run);
        let mut cited = cited_files(&story);
        let uploaded: Vec<_> = posted.all("uploaded").iter().filter_map(|file| file.parse().ok()).collect();
        let hidden = web.api.hidden_files(&visitor.caller, &uploaded).await?;
        cited.extend(uploaded.iter().filter(|file| !hidden.contains(*file)).map(ToString::to_string));
        let keeper =
            form::keeper(&visitor.caller, &web.api.bindings(org, &run.version.process.name).await?.rules.access);
        let files = web.api.file_infos(org, &cited).await?;
        let reader = Reader {
            view: &run.view,
            process: Some(&run.version.process),
            clock,
            files: &files,
            names: &names,
            tables: 0.into(),
        };
        let briefing = Briefing::new(web, &reader, (run, item), &story, &visitor.caller.id).await;

        let fields = form::fields(&item.view.output(), &posted, ("output", &draft.issues), clock);
        let issues = issue_lines(&fields, &draft.issues);
        let limit = if step.work().is_some() { Some(Limit::read(web, visitor).await?) } else { None };
        let work = limit.map(|limit| ResultForm::new((run, item), limit, fields, &posted, &files));
        let mut page = Self {
            guide,
            frame: visitor.frame(&format!("{}: {}", run.name(), run.titles.step(&step.id)), Section::Inbox),
            run: run.view.run.id.clone(),
            item: item.view.id.clone(),
            process: run.titles.process(&run.version.process.name),
            version: run.view.run.version,
            done,
            changes: posted.one("seen").map_or_default(|seen| since(&reader, seen)),
            message: draft.message,
            issues,
            is_test: run.view.run.mode == "test",
            name: run.name(),
            kind: Some(kind(item)).filter(|kind| {
                !run.titles.step(&step.id).to_lowercase().contains(&kind[..kind.len().min(6)].to_lowercase())
            }),
            is_approval: step.work().is_none(),
            approval,
            proposal,
            quotes: said.quotes,
            actions,
            numbers: cases.get(&id).map_or_default(|case| first_numbers(case, &run.titles, clock.locale)),
            waits_for: standing.asked.as_deref().map(|who| names.of(who)),
            address: list.add_to(&format!("/runs/{id}/items/{}", item.view.id), ""),
            list: list.address(),
            step: run.titles.step(&step.id),
            own_part: own_part(&run.view, &run.titles, &visitor.caller.id),
            asked: run.with_values(&item.view.text, clock),
            body: run.with_values(prose::without_title(&run.version.body), clock),
            briefing,
            calls: calls.into_iter().map(|call| CallCard::new(call, run, visitor)).collect(),
            omitted_calls,
            inputs: reader.inputs(),
            started_by: names.of(&run.view.run.started_by),
            started: Timestamp::parse(&run.view.run.started_at).map(|at| clock.moment(at)),
            work,
            ballot: standing.can_decide.then(|| DecisionOptions::new(run, item, &standing.offer, &posted)),
            standing,
            deciders: named_deciders(&reader, run, item),
            due: item.view.due.as_deref().and_then(Timestamp::parse).map(|due| clock.moment(due)),
            exact_due: item.view.due.as_deref().and_then(|due| reader.moment(due)),
            is_overdue: run.is_overdue(item),
            request: new_request(),
            snapshot: item.view.snapshot.clone(),
            seen: seen(run),
            people: form::address_list(web, visitor, &item.view.output()).await,
            posted,
            keeper,
        };
        page.briefing.warnings.extend(said.refusals);
        page.fit_to_calls(web, visitor, (run, item)).await;
        if draft.is_repeat {
            let sent = |name| page.posted.one(name).unwrap_or_default().to_owned();
            (page.request, page.snapshot, page.seen) = (sent("request"), sent("snapshot"), sent("seen"));
        }
        Ok(page)
    }

    /// Drops what would only repeat the calls, or approve unseen ones. Adds what a pending call has instead of inputs.
    async fn fit_to_calls(&mut self, web: &Web, visitor: &Visitor, (run, item): (&Run, &Item)) {
        if let Some(ballot) = self.ballot.as_mut().filter(|_| self.approval.is_incomplete) {
            ballot.remove_approval();
        }
        if is_for_pending_calls(&run.version.process) && (self.approval.allows.is_some() || self.actions.is_some()) {
            self.inputs.clear();
            self.quotes.retain(|quote| !quote.is_by_agent);
            self.quotes.push(pending_call::claim(run));
            self.briefing.warnings.extend(pending_call::warnings(run, item));
        }
        let Some(proposal) = &mut self.proposal else { return };
        self.frame.title = proposal.headline.headline.to_string();
        // Her rejections are quoted.
        let has_only_rejected = run
            .view
            .data
            .all_records()
            .all(|(_, record)| record.by != visitor.caller.id || record.has_decision(StepDecision::Rejected));
        if has_only_rejected && run.view.run.started_by != visitor.caller.id {
            self.own_part.clear();
        }
        // Without other results, only the claim and the calls can have changed.
        self.briefing.changed.take_if(|_| self.briefing.results.is_empty());
        if proposal.is_held {
            proposal.next_call = pending_call::next_call(web, visitor, (run, item)).await;
        }
        for (control, _) in self.issues.iter_mut().filter(|(control, _)| proposal.is_rejecting && control == "note") {
            "why".clone_into(control);
        }
    }

    /// Returns what the visitor typed into this field, or an empty string.
    fn typed(&self, name: &str) -> &str {
        self.posted.one(name).unwrap_or_default()
    }

    /// Whether the instruction contains values of the run.
    fn has_values(&self) -> bool {
        self.asked.contains(prose::VALUE_START)
    }

    /// Whether a return or a rework would make calls again.
    fn executes_calls_again(&self) -> bool {
        self.calls.iter().any(|call| call.found.is_executed_again())
    }

    /// Whether the form control with this id has an issue.
    fn is_wrong(&self, id: &str) -> bool {
        self.issues.iter().any(|(control, _)| control == id)
    }
}

fn kind(item: &Item) -> &'static str {
    match &*item.view.kind {
        _ if item.view.candidate().is_some() => "Unsure check",
        _ if item.view.is_escalated() => "Escalation",
        "approve" => "Approval",
        _ => "Task",
    }
}

fn named_deciders(reader: &Reader, run: &Run, item: &Item) -> String {
    let mut named = Item { view: item.view.clone(), step: item.step };
    named.view.assigned_to.person = item.view.assigned_to.person.as_deref().map(|person| reader.names.of(person));
    deciders(run, &named)
}
