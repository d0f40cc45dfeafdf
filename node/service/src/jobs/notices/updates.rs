//! Messages that ask for no single decision: many items were reassigned, a run has ended, somebody wants to stop one, or nobody may
//! approve. They become part of the letter about work, if the receiver gets one at the same time.

use agentprocess::time::Timestamp;
use askama::Template;
use quorate_env::delivery::{Item, Letter};
use quorate_model::admin::{FoundRun, RunCalls};
use quorate_model::view;
use quorate_model::view::instruction::quoted;
use quorate_model::view::shown::one_line as cut;
use quorate_proto::bindings::Access;
use quorate_proto::shard::Notification;
use quorate_proto::shard::ShardCommand;
use quorate_proto::views::NoticeDetails;
use quorate_proto::{Command, RunId, ShardedId};
use quorate_proto::{Query, QueryAnswer, WorkItemId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::people::follow_up::{self, ANSWER, POSSIBLY_TWICE, QUESTION};
use quorate_statemachine::shard::people::refused_calls::REFUSED_CALL;
use quorate_statemachine::shard::people::review::{self, DEPUTY_EXCLUDED, NO_APPROVER};
use quorate_statemachine::shard::run::notices::Receivers;
use quorate_statemachine::shard::tools::unreconciled::UNRECONCILED_CALL;
use quorate_statemachine::shard::webhooks::counts::WEBHOOK_REFUSES;
use quorate_statemachine::shard::{Definitions, query, read, search};
use quorate_statemachine::store::Fatal;
use quorate_views::View as _;

use crate::api::Names;

/// The kinds of notices to the owners of a process. They name no run.
pub(crate) const WEAKER_RULES: &str = "weaker_rules";
pub(crate) const NO_AGENT: &str = "no_agent";
pub(crate) const DRAFT_SUGGESTED: &str = "draft_suggested";
/// Maximum number of updates in a message. Further ones are only counted.
const UPDATES_MAX: usize = 50;
/// Maximum length of a text in an update, in characters.
const TEXT_MAX: usize = 300;
const SUBJECT_MAX: usize = 150;

#[derive(Template)]
#[template(path = "updates.txt")]
struct PlainText<'a> {
    items: &'a [Item],
    more: usize,
    public_url: &'a str,
    /// The letter about work has its own beginning and end.
    is_alone: bool,
}

#[derive(Template)]
#[template(path = "updates.html")]
struct Html<'a> {
    items: &'a [Item],
    more: usize,
    public_url: &'a str,
    is_alone: bool,
}

/// Whether it concerns only one person.
pub(super) fn is_personal(kind: &str) -> bool {
    matches!(kind, "run_ended" | "stop_declined" | QUESTION | ANSWER)
}

/// Tells the owners of a process, or the operators if it has none.
pub(crate) fn tell_owners(kind: &str, org: &str, process: &str, access: &Access, details: NoticeDetails) -> Command {
    let Receivers { groups, people } = Receivers::owners(access);
    Command::Shard(ShardCommand::Tell(Box::new(Notification {
        kind: kind.to_owned(),
        at: Timestamp::default(),
        org: org.to_owned(),
        run: RunId(ShardedId { shard: 0, random: [0; 10] }),
        process: process.to_owned(),
        step: String::new(),
        groups,
        people,
        details: details.into_json(),
    })))
}

pub(super) fn is_about_process(notice: &Notification) -> bool {
    [WEAKER_RULES, NO_AGENT, WEBHOOK_REFUSES, DRAFT_SUGGESTED].contains(&notice.kind.as_str())
}

pub(super) fn work_item(notice: &Notification) -> Option<WorkItemId> {
    NoticeDetails::of(&notice.details).item?.parse().ok()
}

pub(super) fn is_update(notice: &Notification) -> bool {
    is_personal(&notice.kind)
        || is_about_process(notice)
        || matches!(
            notice.kind.as_str(),
            "work_reassigned"
                | "stop_requested"
                | NO_APPROVER
                | DEPUTY_EXCLUDED
                | POSSIBLY_TWICE
                | UNRECONCILED_CALL
                | REFUSED_CALL
        )
}

/// Adds updates and finished items to the letter about work, or writes a letter of their own.
pub(super) fn add_to(
    work: Option<Letter>,
    state: &GroupState,
    definitions: &Definitions,
    (updates, mut items): (&[Notification], Vec<Item>),
    (public_url, names): (&str, &Names),
) -> Result<Option<Letter>, Fatal> {
    for notice in updates {
        items.extend(item(state, definitions, notice, public_url, names)?);
    }
    let subject = match items.as_slice() {
        [] => return Ok(work),
        [only] => cut(&only.ask, SUBJECT_MAX),
        [first, others @ ..] => format!("{}, and {} more", cut(&first.ask, SUBJECT_MAX), others.len()),
    };
    let (more, is_alone) = (items.len().saturating_sub(UPDATES_MAX), work.is_none());
    items.truncate(UPDATES_MAX);
    let failed = |error| Fatal(format!("cannot write a notification: {error}"));
    let text = PlainText { items: &items, more, public_url, is_alone }.render().map_err(failed)?;
    let html = Html { items: &items, more, public_url, is_alone }.render().map_err(failed)?;
    let Some(mut letter) = work else { return Ok(Some(Letter { subject, text, html, items, more: 0 })) };
    letter.text = format!("{}\n\n{text}", letter.text.trim_end());
    let end = letter.html.rfind("</body>").unwrap_or(letter.html.len());
    letter.html.insert_str(end, &html);
    letter.items.extend(items);
    Ok(Some(letter))
}

/// Builds the message item for an update, or returns `None` if the run was deleted or the problem is solved.
fn item(
    state: &GroupState,
    definitions: &Definitions,
    notice: &Notification,
    public_url: &str,
    names: &Names,
) -> Result<Option<Item>, Fatal> {
    let titles = names.titles(&notice.process);
    if is_about_process(notice) {
        return Ok(Some(about_process(notice, &titles.process(&notice.process), public_url)));
    }
    let Some((_, row)) = search::run(state, definitions, &notice.org, notice.run, None, state.at)?.rows.pop() else {
        return Ok(None);
    };
    let unreadable = |error| Fatal(format!("run {}: cannot read the data for a notification: {error}", notice.run));
    let run: FoundRun = view::read(&row.item).map_err(unreadable)?;
    let details = NoticeDetails::of(&notice.details);
    let mut note = details.reason.map(|reason| format!("{}: {reason}", details.by.unwrap_or_default()));
    let name = run.name(&titles);
    let mut url = format!("{public_url}/runs/{}", run.id);
    let ask = match notice.kind.as_str() {
        "work_reassigned" => {
            url = format!("{public_url}/");
            format!("{} work items are reassigned to you", details.count.unwrap_or_default())
        }
        "stop_requested" if run.stop_request.is_none() => return Ok(None),
        "stop_requested" => format!("Request to stop a run: {name}"),
        NO_APPROVER | DEPUTY_EXCLUDED => {
            let Some(item) = work_item(notice) else { return Ok(None) };
            if !review::is_stuck(state, item)? {
                return Ok(None);
            }
            url = format!("{public_url}/reassign?item={item}");
            let (ask, why) = if notice.kind == NO_APPROVER {
                ("Nobody may approve", "Each known assignee is an auditor, or is excluded by a rule.")
            } else {
                (
                    "An approval stays with an absent person",
                    "The absent person or the delegate is excluded from it, or a group would read a restricted run.",
                )
            };
            note = Some(format!("{}: {why} Reassign it to somebody else.", titles.step(&notice.step)));
            format!("{ask}: {name}")
        }
        QUESTION | ANSWER => {
            let revision = details.revision.unwrap_or_default();
            let (comment, by) = follow_up::comment(state, notice.run, revision)?;
            let file = comment.file.map_or_default(|file| format!(" (with the file {})", file.name));
            note = Some(format!("{}{file}", quoted(&cut(&comment.text, TEXT_MAX - 2))));
            let by = cut(&names.of(&by), TEXT_MAX / 4);
            if notice.kind == QUESTION {
                url.push_str("/comments");
                format!("{by} has a question: {name}")
            } else {
                let item = run.open.iter().find(|step| step.id == notice.step).and_then(|step| step.work_item.as_ref());
                url.extend(item.map(|item| format!("/items/{item}")));
                format!("{by} has answered: {name}")
            }
        }
        POSSIBLY_TWICE | UNRECONCILED_CALL | REFUSED_CALL => {
            let Some(news) = about_calls(state, definitions, notice, &titles.step(&notice.step))? else {
                return Ok(None);
            };
            url.push_str(news.page);
            note = Some(news.note);
            format!("{} {name}", news.ask)
        }
        "stop_declined" => format!("Your run is not stopped: {name}"),
        _ => {
            note = read::run_summary(state, &notice.org, notice.run)?.and_then(|summary| summary.ended?.note);
            match &run.outcome {
                Some(outcome) => format!("Your run ended as {outcome}: {name}"),
                None => format!("Your run was cancelled: {name}"),
            }
        }
    };
    Ok(Some(Item {
        title: cut(&ask, TEXT_MAX),
        ask: cut(&ask, TEXT_MAX),
        process: run.process,
        run: run.id,
        url,
        waits_for: String::new(),
        due: None,
        is_overdue: false,
        facts: Vec::new(),
        notes: note.map(|note| cut(&note, TEXT_MAX)).into_iter().collect(),
        then: Vec::new(),
        allows: None,
    }))
}

struct CallNews {
    /// The name of the run follows it.
    ask: String,
    note: String,
    /// Follows the address of the run.
    page: &'static str,
}

/// Describes a step's waiting calls, or returns `None` if none waits any more. It names no argument, since those can be secret.
fn about_calls(
    state: &GroupState,
    definitions: &Definitions,
    Notification { kind, org, run, .. }: &Notification,
    step: &str,
) -> Result<Option<CallNews>, Fatal> {
    let news = |ask: &str, note, page| Ok(Some(CallNews { ask: ask.to_owned(), note, page }));
    if kind == POSSIBLY_TWICE {
        let note =
            format!("{step} was completed after an earlier claim had ended without a result. Check its effects.");
        return news(&format!("{step} was possibly done twice:"), note, "");
    }
    if kind == REFUSED_CALL {
        let note = format!("{step}: an agent has tried a call that the rules do not allow. Read what it was, and why.");
        return news("A tool call was refused:", note, "");
    }
    let calls = Query::ToolCalls { org: org.clone(), run: *run, only: None };
    let QueryAnswer::ToolCalls(Some(found)) = query::answer(state, definitions, state.at, &calls)? else {
        return Ok(None);
    };
    let found = RunCalls::read(&found).map_err(|error| Fatal(format!("run {run}: cannot read its calls: {error}")))?;
    let waiting: Vec<_> = found.calls.iter().filter(|call| call.unreconciled).collect();
    if waiting.is_empty() {
        Ok(None)
    } else if waiting.iter().all(|call| call.has_failed()) {
        let note = format!("{step}: the rest of the step waits. Check that the call had no effect, and answer.");
        news("A tool call has failed:", note, "/calls")
    } else {
        news(
            "Did this tool call happen?",
            format!("{step}: look for the call in the other system, and answer."),
            "/calls",
        )
    }
}

fn about_process(notice: &Notification, title: &str, public_url: &str) -> Item {
    let Notification { kind, process, .. } = notice;
    let NoticeDetails { by, webhook, protected, weaker, .. } = NoticeDetails::of(&notice.details);
    let by = by.unwrap_or_default();
    let (ask, page) = if kind == WEBHOOK_REFUSES {
        (
            format!("The webhook {} of {title} keeps refusing deliveries", webhook.unwrap_or_default()),
            format!("/{process}/webhooks"),
        )
    } else if kind == NO_AGENT {
        (format!("Steps of {title} wait until you name their agents in access.agents"), format!("/{process}/bindings"))
    } else if kind == DRAFT_SUGGESTED {
        (cut(&format!("{by} suggests a draft of {title}"), TEXT_MAX), String::new())
    } else {
        let verb = if protected == Some(true) { "agrees to" } else { "sets" };
        (cut(&format!("{by} {verb} weaker rules for {title}"), TEXT_MAX), format!("/{process}/bindings"))
    };
    Item {
        title: ask.clone(),
        ask,
        process: process.clone(),
        run: String::new(),
        url: format!("{public_url}/processes{page}"),
        waits_for: String::new(),
        due: None,
        is_overdue: false,
        facts: Vec::new(),
        notes: weaker.iter().flatten().take(UPDATES_MAX).map(|line| cut(line, TEXT_MAX)).collect(),
        then: Vec::new(),
        allows: None,
    }
}
