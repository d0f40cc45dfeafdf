//! An author saves and hands over drafts, with and without their bindings. Nobody publishes them.

use quorate_proto::catalog::{CatalogCommand, DraftBindings, ImportDraft, SuggestedBindings, SuggestedFiles};

use super::owner::{change_catalog, remember_source};
use super::processes::generate;
use super::{OPERATOR, ORG};
use crate::dice::dice;

const NAME: &str = "drafted";
const BINDINGS: &str = "protected: true";

pub async fn write() -> Option<()> {
    let source = generate(NAME);
    change_catalog(if dice().percent(50) { any_import(source) } else { any_suggestion(source) }).await.ok()
}

fn any_import(source: String) -> CatalogCommand {
    let document = remember_source(&source);
    let draft = Box::new(ImportDraft {
        org: ORG.to_owned(),
        source,
        process: document.process.clone(),
        body: document.body.clone(),
        hash: document.hash.clone(),
        by: OPERATOR.to_owned(),
    });
    if dice().percent(30) {
        return CatalogCommand::ImportDraft(draft);
    }
    CatalogCommand::ImportWithBindings { draft, bindings: DraftBindings { text: BINDINGS.to_owned(), seen_number: 0 } }
}

fn any_suggestion(source: String) -> CatalogCommand {
    let [org, process, by] = [ORG, NAME, OPERATOR].map(str::to_owned);
    if dice().percent(30) {
        return CatalogCommand::Suggest { org, process, by, source: dice().percent(50).then_some(source) };
    }
    let suggested = Box::new(SuggestedFiles { source, bindings: SuggestedBindings::Text(BINDINGS.to_owned()) });
    CatalogCommand::SuggestWithBindings { org, process, by, suggested }
}
