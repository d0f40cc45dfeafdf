//! The values and files of a run as people read them.

use std::sync::atomic::Ordering;

use agentprocess::json::{Object, Value};
use agentprocess::{FieldType, Fields};
use quorate_http::http::files::PDF;
use quorate_http::http::files::preview_type;
use quorate_model::input::FieldSpec;
use quorate_model::view::{self, shown};
use quorate_proto::FileInfo;

use super::Reader;
use crate::table::table;

/// The inputs of a pending call that repeat its action, or only serve the gateway.
const CALL_INPUTS: [&str; 8] = ["call", "tool", "arguments", "destination", "digest", "position", "session", "replica"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LabeledValue {
    pub(crate) label: String,
    pub(crate) text: String,
    pub(crate) help: String,
    /// A list of objects as safe HTML.
    pub(crate) table: Option<String>,
    /// The link to the file, if the value is an input file. `text` is then its name.
    pub(crate) file: Option<FileLink>,
}

impl LabeledValue {
    /// Whether the value needs the full width: a table or a PDF.
    pub(crate) fn is_wide(&self) -> bool {
        self.table.is_some() || self.file.as_ref().is_some_and(|file| file.is_pdf)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileLink {
    pub(crate) address: String,
    pub(crate) size: String,
    pub(crate) sha256: String,
    pub(crate) is_image: bool,
    pub(crate) is_pdf: bool,
}

#[expect(clippy::struct_excessive_bools, reason = "each shows one part of the row")]
pub(super) struct Evidence {
    pub(super) reference: String,
    pub(super) name: String,
    /// The size of a file, such as “182 KB”.
    pub(super) size: String,
    pub(super) sha256: Option<String>,
    pub(super) address: Option<String>,
    pub(super) is_file: bool,
    pub(super) is_image: bool,
    pub(super) is_pdf: bool,
    pub(super) has_preview: bool,
    /// The content of a short text.
    pub(super) text: Option<String>,
}

impl Reader<'_> {
    pub(crate) fn data(&self, declared: &Fields, values: &Object) -> Vec<LabeledValue> {
        let source = declared.source.clone().unwrap_or_default();
        let datum = |(name, value): (&str, &Value)| {
            let help = source.get(name).map_or_default(|source| FieldSpec::parse(source).help);
            let is_person =
                declared.declared.iter().any(|field| field.name == name && field.schema.kind == FieldType::Person);
            let person = value.as_str().filter(|_| is_person).map(|person| self.names.of(person));
            let (label, text) = (
                self.clock.titles.field(name),
                person.unwrap_or_else(|| shown::field(declared, name, value, self.clock)),
            );
            let number = self.tables.load(Ordering::Relaxed) + 1;
            let table = table(&format!("Table {number}: {label}"), value, self.clock);
            self.tables.fetch_add(usize::from(table.is_some()), Ordering::Relaxed);
            LabeledValue { label, text, help, table, file: None }
        };
        shown::as_declared(declared, values).iter().map(datum).collect()
    }

    pub(crate) fn inputs(&self) -> Vec<LabeledValue> {
        let nothing = Fields::default();
        let declared = self.process.map_or(&nothing, |process| &process.inputs);
        let mut inputs = shown::as_declared(declared, &self.view.data.inputs);
        if self.process.is_some_and(quorate_model::bindings::is_for_pending_calls) {
            for name in CALL_INPUTS {
                inputs.remove(name);
            }
        }
        let mut data = self.data(declared, &inputs);
        for (datum, (input, _)) in data.iter_mut().zip(inputs.iter()) {
            let Some(file) = self.view.input_files.get(input) else { continue };
            datum.text.clone_from(&file.name);
            datum.file = Some(FileLink {
                address: format!("/runs/{}/files/{}", self.view.run.id, file.id),
                size: bytes_text(file.bytes),
                sha256: file.sha256.clone(),
                is_image: is_image(&file.content_type),
                is_pdf: preview_type(&file.content_type) == Some(PDF),
            });
        }
        data
    }

    /// The name of a file, or a link as it is.
    pub(crate) fn evidence_name(&self, item: &view::Evidence) -> String {
        self.files.get(&item.reference).filter(|_| item.is_file()).map_or(&item.reference, |info| &info.name).clone()
    }

    pub(super) fn evidence(&self, items: &[view::Evidence], is_comment: bool) -> Vec<Evidence> {
        let available = self.view.file_urls();
        let evidence = |item: &view::Evidence| {
            let reference = item.reference.as_str();
            let info = self.files.get(reference).filter(|_| item.is_file());
            let address = if item.is_file() {
                (is_comment || available.contains_key(reference))
                    .then(|| format!("/runs/{}/files/{reference}", self.view.run.id))
            } else {
                // Agents write links. Others, such as `javascript:`, would run in this page.
                (reference.starts_with("https://") || reference.starts_with("http://")).then(|| reference.to_owned())
            };
            Evidence {
                reference: reference.to_owned(),
                name: self.evidence_name(item),
                size: info.map_or_default(size),
                sha256: item.sha256.clone(),
                address,
                is_file: item.is_file(),
                is_image: info.is_some_and(|info| is_image(&info.content_type)),
                is_pdf: info.is_some_and(|info| preview_type(&info.content_type) == Some(PDF)),
                has_preview: false,
                text: None,
            }
        };
        items.iter().map(evidence).collect()
    }
}

fn is_image(content_type: &str) -> bool {
    preview_type(content_type).is_some_and(|kind| kind.starts_with("image/"))
}

pub(crate) fn size(info: &FileInfo) -> String {
    bytes_text(info.bytes)
}

fn bytes_text(length: u64) -> String {
    match length {
        bytes @ 0..1000 => format!("{bytes} bytes"),
        bytes @ 1000..1_000_000 => format!("{} KB", bytes / 1000),
        bytes => format!("{}.{} MB", bytes / 1_000_000, bytes / 100_000 % 10),
    }
}
