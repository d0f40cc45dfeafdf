//! Finds items by what their rows show. Shards search the inputs, but know neither titles nor how the reader sees a number.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::{Inbox, InboxItem, InboxQuery, Refusal};
use quorate_statemachine::shard::search_terms::fold;

use super::cases::Cases;
use crate::Web;
use crate::error::PageError;
use crate::lists::{Versions, person_named};
use crate::next_item::name;
use crate::visitor::Visitor;

/// Maximum number of items that are searched, starting with the most urgent.
const ITEMS_MAX: usize = 1000;

pub(super) async fn find(web: &Web, visitor: &Visitor, query: &InboxQuery) -> Result<Inbox, PageError> {
    let (mut inbox, shown) = tokio::try_join!(in_shards(web, visitor, query), in_rows(web, visitor, query))?;
    let known: BTreeSet<_> = inbox.items.iter().map(|item| item.id).collect();
    inbox.items.extend(shown.into_iter().filter(|item| !known.contains(&item.id)));
    inbox.items.sort_by_key(InboxItem::urgency);
    inbox.items.truncate(query.limit);
    Ok(inbox)
}

async fn in_shards(web: &Web, visitor: &Visitor, query: &InboxQuery) -> Result<Inbox, PageError> {
    let inbox = web.api.inbox(query.clone()).await?;
    if inbox.items.is_empty()
        && let Some(search) = person_named(web, visitor, &query.search).await
    {
        return Ok(web.api.inbox(InboxQuery { search, ..query.clone() }).await?);
    }
    Ok(inbox)
}

/// The items whose rows have all words of the search.
async fn in_rows(web: &Web, visitor: &Visitor, query: &InboxQuery) -> Result<Vec<InboxItem>, PageError> {
    let words = fold(&query.search);
    let urgent = web.api.inbox(InboxQuery { search: String::new(), limit: ITEMS_MAX, ..query.clone() }).await?.items;
    let catalog = web.catalog().await.map_err(Refusal::from)?;
    let wanted = urgent.iter().map(|item| (&*item.process, item.version)).collect();
    let versions = Versions::read(&catalog, &visitor.caller.org, wanted)?;
    let names = web.names(&visitor.caller.org).await;
    let mut titles = BTreeMap::new();
    for item in &urgent {
        titles.entry(item.process.clone()).or_insert_with(|| names.titles(&item.process));
    }
    let items: Vec<_> = urgent.iter().collect();
    let cases = Cases::read(web, visitor, &items, &versions, &titles).await;
    let mut found = Vec::new();
    for item in urgent {
        let Some(titles) = titles.get(&item.process) else { continue };
        let mut shown = vec![name(&item, titles), titles.step(&item.step), titles.process(&item.process)];
        shown.extend(cases.summary(&item));
        for number in cases.numbers(&item, titles, visitor.clock.locale) {
            shown.extend([number.label, number.text, number.value.to_string()]);
        }
        let text = fold(&shown.join("\n"));
        if words.split_whitespace().all(|word| text.contains(word)) {
            found.push(item);
        }
    }
    Ok(found)
}
