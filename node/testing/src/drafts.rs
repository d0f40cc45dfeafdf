//! A small process.

use agentprocess::Document;
use quorate_proto::catalog::{CatalogCommand, ImportDraft};

const SOURCE: &str =
    "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: Work., next: z }\n  - { id: z, finish: ok }\n---\n";

pub fn import_draft() -> CatalogCommand {
    let Document { process, body, hash, .. } = Document::read(SOURCE.as_bytes()).unwrap();
    let (org, source, by) = ("o".to_owned(), SOURCE.to_owned(), "u".to_owned());
    CatalogCommand::ImportDraft(Box::new(ImportDraft { org, source, process, body, hash, by }))
}
