//! The files with which a run has started (FILE-INPUT).
//!
//! They are [attached files](crate::shard::deletion::attached_files), so they are kept and erased with the run. Their rows also
//! describe them. Only an input with the form of a file id costs a read.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Object;
use agentprocess::{FieldType, IssueList, Process, truncate_for_issue};
use quorate_proto::{CheckedInput, FileId, InputCheck, InputFile, RunId, codec};
use quorate_views::{OrderedMap, input_file};

use super::change::WriteBatch;
use super::data::hex;
use super::event::Event;
use super::head::Pointer;
use super::journal::Journal;
use crate::shard::storage::keys::Key;
use crate::store::Fatal;

/// The input files of a run, by input name. Two inputs can have the same file.
pub type InputFiles = BTreeMap<String, InputFile>;

/// Returns the verified files, and adds an issue for each other one.
pub(crate) fn accept(process: &Process, checked: &[CheckedInput], issues: &mut IssueList) -> InputFiles {
    let mut files = InputFiles::new();
    for CheckedInput { input, check } in checked {
        // Bindings apply to all versions, and this one may declare another type.
        if !process.inputs.declared.iter().any(|field| field.name == *input && field.schema.kind == FieldType::String) {
            continue;
        }
        let name = truncate_for_issue(input);
        match check {
            InputCheck::Verified(file) => _ = files.insert(input.clone(), file.clone()),
            InputCheck::Missing => issues.add(format!("inputs.{name}: no such file; upload the file, and send its id")),
            InputCheck::Mismatch => issues.add(format!("inputs.{name}: hash mismatch; upload the file again")),
        }
    }
    files
}

pub(crate) fn attach(run: RunId, files: InputFiles, writes: &mut WriteBatch) {
    let mut rows: BTreeMap<FileId, InputFiles> = BTreeMap::new();
    for (input, file) in files {
        rows.entry(file.id).or_default().insert(input, file);
    }
    for (file, row) in rows {
        writes.put(&Key::FileUse { file, run }, Vec::new());
        writes.put(&Key::AttachedFile { run, file }, codec::encode(&row));
    }
}

/// The values of these inputs that have the form of a file id.
pub fn candidates(inputs: &Object) -> BTreeSet<FileId> {
    inputs.iter().filter_map(|(_, value)| value.as_str()?.parse().ok()).collect()
}

pub fn of_run(journal: &Journal) -> Result<InputFiles, Fatal> {
    let ids = journal.find(Pointer { revision: 1, index: 0 }, |event, _| {
        if let Event::Started(started) = event { Some(candidates(&started.inputs)) } else { None }
    })?;
    let mut files = InputFiles::new();
    for file in ids {
        let row = journal.store.get(Key::AttachedFile { run: journal.run, file }.writer().as_bytes())?;
        // The rows of other attached files are empty.
        if let Some(row) = row.filter(|row| !row.is_empty()) {
            files.extend(codec::decode::<InputFiles>(&row)?);
        }
    }
    Ok(files)
}

/// The files without their URLs.
pub(crate) fn views(journal: &Journal) -> Result<OrderedMap<input_file::InputFile>, Fatal> {
    Ok(of_run(journal)?.into_iter().map(|(input, file)| (input, view(file))).collect())
}

pub(crate) fn view(InputFile { id, name, content_type, bytes, sha256 }: InputFile) -> input_file::InputFile {
    input_file::InputFile { id: id.to_string(), name, content_type, bytes, sha256: hex(&sha256), url: String::new() }
}
