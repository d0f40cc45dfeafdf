//! Reads and checks a `PROCESS.md`.

use std::io::Read;
use std::path::Path;

use agentprocess::{Document, FILE_BYTES_MAX, Issue, ServerCapabilities};
use anyhow::Context;
use quorate_model::admin::{ErrorBody, ErrorDetails};
use quorate_model::bindings::{refuses_new_version, sentences, unapproved_writes, unchecked_routes};
use quorate_model::view::instruction::in_utc;
use quorate_model::view::shown::FormatWithTitles;
use quorate_proto::controls::{Controls, Gates};
use quorate_service::api::tools;
use quorate_service::operations::PROFILES;
use serde_json::json;

use super::bindings::{FILE_NAME, is_misnamed, read_rules, warn_of_unread_bindings};
use crate::output::terminal::line;
use crate::output::{print_error_body, print_unapproved_writes};

pub(super) struct ProcessFile {
    pub(super) bytes: Vec<u8>,
    /// Name of its folder, if the folder was given.
    pub(super) folder: Option<String>,
}

impl ProcessFile {
    /// `path`: the file, or its folder. Of a file that is too large, reads only enough to report this.
    pub(super) fn read(path: &Path) -> anyhow::Result<Self> {
        let error = || format!("cannot read {} (must be a PROCESS.md or a folder with one)", path.display());
        let (file, folder) = if path.is_dir() {
            let path = path.canonicalize().with_context(error)?;
            let folder = path.file_name().map(|name| name.to_string_lossy().into_owned());
            for entry in std::fs::read_dir(&path).with_context(error)? {
                let name = entry?.file_name();
                if name != "PROCESS.md" && name != FILE_NAME {
                    let name = name.to_string_lossy();
                    // Required by PUB-WHO.
                    if is_misnamed(&name) && !path.join(FILE_NAME).exists() {
                        eprintln!("warning: {name} is ignored; rename it to {FILE_NAME}");
                    } else {
                        eprintln!("warning: {name} is ignored; only PROCESS.md and {FILE_NAME} are imported");
                    }
                }
            }
            (path.join("PROCESS.md"), folder)
        } else {
            (path.to_owned(), None)
        };
        let mut bytes = Vec::new();
        let file = std::fs::File::open(&file).with_context(error)?;
        file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).with_context(error)?;
        Ok(Self { bytes, folder })
    }

    /// Prints all issues if the file is invalid.
    pub(super) fn document(&self, json: bool) -> anyhow::Result<Document> {
        quorate_workflow::read_process(self.folder.as_deref(), &self.bytes).map(|(document, _)| document).map_err(
            |issues| {
                let (code, message) = ("invalid".to_owned(), "The process is invalid. Fix all issues.".to_owned());
                print_error_body(&ErrorBody { error: ErrorDetails { code, message, issues: texts(&issues) } }, json)
            },
        )
    }

    /// Prints the result: all issues, or the hash and the warnings.
    pub(super) fn check(&self, path: &Path, json: bool) -> anyhow::Result<()> {
        let document = self.document(json)?;
        let tools: Vec<_> = tools().iter().map(|tool| tool.name).collect();
        let server = ServerCapabilities { profiles: &PROFILES, tools: &tools };
        let (process, hash) = (&document.process.name, &document.hash);
        let (warnings, not_offered) = (texts(&document.warnings), texts(&document.unsupported_features(&server)));
        let (rules, notes) = match read_rules(path, &document.process) {
            Ok(Some(bound)) => bound,
            Ok(None) => (Controls::default(), unchecked_routes(&document.process, &Gates::new())),
            Err(error) => {
                let mut lines = format!("{error:#}").lines().map(str::to_owned).collect::<Vec<_>>();
                let error = ErrorDetails { code: "invalid".to_owned(), message: lines.remove(0), issues: lines };
                return Err(print_error_body(&ErrorBody { error }, json));
            }
        };
        let issues: Vec<_> = notes.iter().filter(|note| refuses_new_version(note)).cloned().collect();
        if !issues.is_empty() {
            let message = "The server would refuse this as a new version. Fix all issues.".to_owned();
            let error = ErrorDetails { code: "invalid".to_owned(), message, issues };
            return Err(print_error_body(&ErrorBody { error }, json));
        }
        warn_of_unread_bindings(path);
        let writes = unapproved_writes(&document.process, &rules);
        if json {
            // The names are those of a draft.
            println!(
                "{}",
                json!({ "process": process, "hash": hash, "warnings": warnings, "notOffered": not_offered, "notes": notes, "unapprovedWrites": writes })
            );
            return Ok(());
        }
        println!("The process {process} is valid. Its content hash is {hash}");
        // The file may leave out the steps, so its author sees here which ones were inferred.
        for rule in sentences::actions(&rules.tools, &FormatWithTitles(&in_utc, &rules.titles)) {
            println!("actions: {}", line(&rule));
        }
        for warning in &warnings {
            println!("warning: {warning}");
        }
        for note in &notes {
            println!("note: {note}");
        }
        print_unapproved_writes(&writes);
        for issue in &not_offered {
            println!("cannot be published on this version of Quorate: {issue}");
        }
        Ok(())
    }
}

pub(super) fn texts(issues: &[Issue]) -> Vec<String> {
    issues.iter().map(ToString::to_string).collect()
}
