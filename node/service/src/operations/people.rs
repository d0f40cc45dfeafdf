//! What people do besides single decisions: they comment and ask, approve several items at once, and suggest drafts.

use agentprocess::time::Timestamp;
use quorate_proto::catalog::{CatalogCommand, ChangeId, SuggestedBindings, SuggestedFiles};
use quorate_proto::comment::{COMMENT_CHARS_MAX, Comment, Question};
use quorate_proto::shard::{Decide, Decision, Notification, ShardCommand, WriteAction};
use quorate_proto::views::NoticeDetails;
use quorate_proto::{Assigned, Code, Command, GroupId, RunId, ShardedId};
use quorate_statemachine::catalog::suggestions::{self, Suggestion};
use quorate_statemachine::shard::run::notices::Receivers;
use quorate_views::View as _;

use super::drafts::to_strings;
use super::take::item_id;
use super::{Human, OperationError, Operations, Publisher, Viewer};
use crate::jobs::notices::DRAFT_SUGGESTED;

const SUGGESTION_BYTES_MAX: usize = 256 << 10;

pub struct NewComment {
    pub text: String,
    /// The id of an upload.
    pub file: Option<String>,
    /// For a question: the id of its work item, and the address or identity id of the person to ask.
    pub question: Option<(String, String)>,
}

impl Operations {
    /// The shard checks who may comment and ask.
    pub async fn comment(
        &self,
        caller: &Human,
        id: ChangeId,
        run: RunId,
        new: NewComment,
    ) -> Result<(), OperationError> {
        let text = new.text.trim().replace("\r\n", "\n");
        let length = text.chars().count();
        if !(1..=COMMENT_CHARS_MAX).contains(&length) {
            let message = format!("A comment has 1 to {COMMENT_CHARS_MAX} characters. This one has {length}.");
            return Err(OperationError::new(Code::Invalid, message));
        }
        let mut comment = Comment { text, file: None, question: None };
        if let Some((item, to)) = new.question {
            let item = item_id(&item)?;
            if item.run != run {
                return Err(OperationError::new(Code::NotFound, "This run has no such item."));
            }
            comment.question = Some(Question { item: item.number, to: self.asked_person(caller, run, to).await? });
        }
        if let Some(file) = &new.file {
            comment.file = Some(self.api.check_comment_file(caller, file).await?);
        }
        Ok(self.api.repair_run(caller, id, run, WriteAction::Comment { run, comment: Box::new(comment) }).await?)
    }

    async fn asked_person(&self, caller: &Human, run: RunId, name: String) -> Result<Assigned, OperationError> {
        if agentprocess::is_valid_person(&name) {
            return Ok(Assigned::Person(name));
        }
        let run = self.api.find_run(caller, run).await?;
        let is_requester = !run.started_by_agent && run.started_by == name;
        if is_requester || self.colleagues(caller).await?.iter().any(|colleague| colleague.id == name) {
            return Ok(Assigned::Identity(name));
        }
        Err(OperationError::new(
            Code::Invalid,
            "Name the person to ask by an e-mail address, or choose one from the list.",
        ))
    }

    /// Approves one of `count` items that the caller has chosen at once. `snapshot` is that of the data that the caller saw.
    pub async fn approve_among(
        &self,
        caller: &Human,
        id: ChangeId,
        (item, snapshot): (String, String),
        count: u32,
    ) -> Result<(), OperationError> {
        let run = item_id(&item)?.run;
        let decide = Decide { run, work_item: item, snapshot, decision: Decision::ApprovedAmong { count } };
        Ok(self.api.repair_run(caller, id, run, WriteAction::Decide(Box::new(decide))).await?)
    }

    /// Hands a `PROCESS.md` with its bindings to the owners of its process, or else to the operators, and tells them.
    pub async fn suggest_draft(
        &self,
        caller: &Human,
        id: ChangeId,
        source: String,
        bindings: Option<SuggestedBindings>,
    ) -> Result<(), OperationError> {
        let bindings_bytes =
            bindings.as_ref().map_or(0, |(SuggestedBindings::Text(text) | SuggestedBindings::Of(text))| text.len());
        if source.len() + bindings_bytes > SUGGESTION_BYTES_MAX {
            let message = format!(
                "A draft that you hand over has at most {} KiB. Send this one as a file.",
                SUGGESTION_BYTES_MAX >> 10
            );
            return Err(OperationError::new(Code::Invalid, message));
        }
        let (document, _) = (self.read_process)(None, source.as_bytes()).map_err(|issues| {
            OperationError::invalid("Fix all issues before you hand it over.", to_strings(&issues))
        })?;
        let (org, process) = (caller.org.clone(), document.process.name);
        let is_new = suggestions::source(&self.catalog().await?, &org, &process, &caller.id)?.is_none();
        let by = caller.id.clone();
        let command = if let Some(bindings) = bindings {
            let suggested = Box::new(SuggestedFiles { source, bindings });
            CatalogCommand::SuggestWithBindings { org: org.clone(), process: process.clone(), by, suggested }
        } else {
            CatalogCommand::Suggest { org: org.clone(), process: process.clone(), by, source: Some(source) }
        };
        self.change_catalog(caller, id, command).await?;
        if is_new {
            let Receivers { groups, people } =
                Receivers::owners(&self.api.bindings(&org, &process).await?.rules.access);
            let details = NoticeDetails::by(caller).into_json();
            let (kind, at, step) = (DRAFT_SUGGESTED.to_owned(), Timestamp::default(), String::new());
            let run = RunId(ShardedId { shard: 0, random: [0; 10] });
            let notice = Notification { kind, at, org, run, process, step, groups, people, details };
            self.api
                .groups()
                .propose(GroupId::Shard(0), Command::Shard(ShardCommand::Tell(Box::new(notice))))
                .await??;
        }
        Ok(())
    }

    pub async fn suggested_drafts(&self, caller: &Viewer) -> Result<Vec<Suggestion>, OperationError> {
        let catalog = self.catalog().await?;
        let all = suggestions::all(&catalog, &caller.org, catalog.at)?;
        Ok(all.into_iter().filter(|found| caller.check(&found.process).is_ok()).collect())
    }

    pub async fn dismiss_draft(
        &self,
        caller: &Publisher,
        id: ChangeId,
        process: String,
        by: String,
    ) -> Result<(), OperationError> {
        caller.check(&process)?;
        self.change_catalog(caller, id, CatalogCommand::Suggest { org: caller.org.clone(), process, by, source: None })
            .await
            .map(drop)
    }
}
