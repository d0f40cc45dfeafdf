//! Open questions, and the files of comments (RUN-COMMENT).

use std::time::Duration;

use agentprocess::json::Object;
use quorate_model::admin::FoundRun;
use quorate_model::view;
use quorate_proto::{Caller, InputCheck, InputFile, Refusal, RunId, ask};
use quorate_views::Fields;

use crate::api::Api;
use crate::api::envelope::{invalid, unexpected};

const TIME_LIMIT: Duration = Duration::from_secs(1);

impl Api {
    /// The runs with an open question to the caller, or about a work item of theirs. Omits those of shards that do not answer soon.
    pub async fn runs_with_questions(&self, caller: &Caller) -> Vec<FoundRun> {
        let query = ask::Questions { caller: Box::new(caller.clone()) };
        let answers = self.query_groups(self.groups.shards().groups().collect(), query, TIME_LIMIT).await.answers;
        let rows = answers.into_iter().flat_map(|page| page.rows);
        rows.filter_map(|(_, row)| view::read(&row.item).ok()).collect()
    }

    /// Refuses an upload that is missing or damaged, or that the caller may not cite.
    pub(crate) async fn check_comment_file(&self, caller: &Caller, id: &str) -> Result<InputFile, Refusal> {
        let mut files = Object::new();
        files.set("file", id);
        match self.check_input_files(caller, &["file".to_owned()].into(), &files).await?.pop().map(|file| file.check) {
            Some(InputCheck::Verified(file)) => Ok(file),
            Some(InputCheck::Missing | InputCheck::Mismatch) | None => {
                Err(invalid(vec!["file: the server does not have it; choose it again".to_owned()]))
            }
        }
    }

    /// The signed URL of a file. `None` unless a comment of the run has it.
    pub async fn comment_file_url(&self, reader: &Caller, run: RunId, file: &str) -> Result<Option<String>, Refusal> {
        let changes = self.long_journal(reader, run, None).await?.changes;
        let has_file = |change: view::Change| {
            change.comment().and_then(|comment| comment.file.as_ref()).is_some_and(|found| found.id == file)
        };
        let changes =
            changes.iter().map(view::Change::read_fields).collect::<Result<Vec<_>, _>>().map_err(unexpected)?;
        if !changes.into_iter().any(has_file) {
            return Ok(None);
        }
        Ok(Some(self.own_signer(&reader.org, &self.signing_key().await?).url(file)))
    }
}
