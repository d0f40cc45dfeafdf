//! The files with which a run starts (FILE-INPUT).

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::{FieldType, Fields};
use quorate_model::view::{self, Change, EventKind, InputFiles, RunView};
use quorate_proto::shard::FileCheck;
use quorate_proto::{Caller, CheckedInput, Code, FileId, FileInfo, GroupId, InputCheck, InputFile, Refusal};
use quorate_statemachine::catalog::{bindings, read as catalog};
use quorate_statemachine::shard::run::input_files::candidates;
use quorate_views::Fields as _;

use crate::api::envelope::{self, Envelope, unexpected};
use crate::api::{Api, FileInfos};

/// The inputs of a version, for those who start it with texts and files.
pub struct StartFields {
    pub inputs: Fields,
    /// The names of the inputs that are bound as files.
    pub files: BTreeSet<String>,
}

impl Api {
    /// Checks the inputs that are `bound` as files. The state machine reports the faults, together with those of the other inputs.
    pub(crate) async fn check_input_files(
        &self,
        caller: &Caller,
        bound: &BTreeSet<String>,
        inputs: &Object,
    ) -> Result<Vec<CheckedInput>, Refusal> {
        let given: Vec<_> = bound.iter().filter_map(|input| Some((input, inputs.get(input)?.as_str()?))).collect();
        let ids: Vec<FileId> = given.iter().filter_map(|(_, id)| id.parse().ok()).collect();
        let infos = self.citable_files(caller, &ids).await?;
        let known = infos.keys().filter_map(|id| id.parse().ok()).collect();
        let facts = self.check_files(&caller.org, known, "inputs").await?;
        let check = |text: &str| {
            let id: FileId = text.parse().ok()?;
            let FileInfo { name, content_type, bytes } = infos.get(text)?.clone();
            match *facts.get(&id)? {
                FileCheck::Verified(sha256) => {
                    Some(InputCheck::Verified(InputFile { id, name, content_type, bytes, sha256 }))
                }
                FileCheck::Mismatch => Some(InputCheck::Mismatch),
                FileCheck::NotAFile | FileCheck::Missing | FileCheck::Unread => None,
            }
        };
        let checked = given
            .into_iter()
            .map(|(input, id)| CheckedInput { input: input.clone(), check: check(id).unwrap_or(InputCheck::Missing) });
        Ok(checked.collect())
    }

    /// The names and sizes of those files that exist, and that the caller may cite (ACCESS).
    pub async fn citable_files(&self, caller: &Caller, files: &[FileId]) -> Result<FileInfos, Refusal> {
        if files.is_empty() {
            return Ok(FileInfos::new());
        }
        let hidden = self.hidden_files(caller, files).await?;
        let visible = files.iter().filter(|file| !hidden.contains(file)).map(FileId::to_string).collect();
        self.file_infos(&caller.org, &visible).await
    }

    /// The input files of a run that the caller has read, with new URLs.
    pub async fn input_files(&self, caller: &Caller, run: &RunView) -> Result<InputFiles, Refusal> {
        if candidates(&run.data.inputs).is_empty() {
            return Ok(InputFiles::new());
        }
        let id = run.run.id.parse().map_err(|_| unexpected("no id of a run"))?;
        let first =
            self.last_changes(caller, id, Some(2)).await?.changes.pop().ok_or_else(|| unexpected("no first change"))?;
        let started =
            Change::read_fields(&first).map_err(unexpected)?.events.into_iter().next().map(|event| event.kind);
        let files = if let Some(EventKind::Started(started)) = started { started.input_files.0 } else { Vec::new() };
        if files.is_empty() {
            return Ok(InputFiles::new());
        }
        let key = self.signing_key().await?;
        let signer = self.own_signer(&caller.org, &key);
        Ok(files
            .into_iter()
            .map(|(input, file)| (input, view::InputFile { url: signer.url(&file.id), ..file }))
            .collect())
    }

    /// Returns the start fields of this version, or of the latest. It may be retired, since a repeated start gets its original answer.
    pub async fn start_fields(&self, org: &str, process: &str, version: Option<u32>) -> Result<StartFields, Refusal> {
        let row = self.read(GroupId::Catalog, |state| {
            let Some(head) = catalog::head(state, org, process)? else { return Ok(None) };
            catalog::version(state, org, process, version.unwrap_or(head.latest))
        });
        let not_found = || Refusal::new(Code::NotFound, "No such process or version in this organization.");
        let inputs = row.await?.ok_or_else(not_found)?.process.inputs;
        let mut files = self.file_inputs(org, process).await?;
        files.retain(|name| {
            inputs.declared.iter().any(|field| field.name == *name && field.schema.kind == FieldType::String)
        });
        Ok(StartFields { inputs, files })
    }

    /// The resource of [`view::FILE_INPUTS_SCHEME`].
    pub(crate) async fn read_file_inputs(&self, org: &str, process: &str) -> Envelope {
        match self.file_inputs(org, process).await {
            Ok(names) => envelope::ok(&names.into_iter().map(Value::from).collect::<Vec<_>>().into()),
            Err(refusal) => envelope::refused(&refusal),
        }
    }

    async fn file_inputs(&self, org: &str, process: &str) -> Result<BTreeSet<String>, Refusal> {
        let row = self.read(GroupId::Catalog, |state| bindings::rules(state, org, process)).await?;
        Ok(row.map_or_default(|row| row.rules.files))
    }
}
