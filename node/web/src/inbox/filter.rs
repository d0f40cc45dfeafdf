//! Filters of the inbox. The address has the present one. A cookie has those that the person saved, so that any node knows them.

use axum::http::{HeaderMap, HeaderValue};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use quorate_model::sentence::title;
use quorate_proto::{Caller, InboxItem};
use quorate_statemachine::shard::data::hex;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::order::Order;
use super::row::Kind;
use crate::Web;
use crate::lists::{Versions, with_query};
use crate::session::cookie;

/// Maximum number of saved filters, which have the keys 6 to 9.
const SAVED_MAX: usize = 4;
/// Maximum length of a search text, in characters.
const SEARCH_MAX: usize = 100;
const SAVED_FOR_S: u64 = 365 * 24 * 3600;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum InboxCategory {
    #[default]
    All,
    Approvals,
    Tasks,
    FromAgents,
    /// Only the items that no colleague can decide instead.
    Mine,
}

impl InboxCategory {
    pub(super) const ALL: [Self; 5] = [Self::All, Self::Approvals, Self::Tasks, Self::FromAgents, Self::Mine];

    /// Returns this filter's value in URLs.
    fn word(self) -> &'static str {
        match self {
            Self::All => "",
            Self::Approvals => "approvals",
            Self::Tasks => "tasks",
            Self::FromAgents => "from-agents",
            Self::Mine => "mine",
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::All => "All",
            Self::Approvals => "Approvals",
            Self::Tasks => "Tasks",
            Self::FromAgents => "From agents",
            Self::Mine => "Only mine",
        }
    }

    fn has(self, item: &InboxItem, versions: &Versions) -> bool {
        match self {
            Self::All => true,
            Self::Mine => item.group.is_none(),
            Self::Approvals => Kind::of(item, versions) == Kind::Approval,
            Self::Tasks => Kind::of(item, versions) == Kind::Task,
            Self::FromAgents => Kind::of(item, versions) == Kind::Escalation,
        }
    }
}

/// The part of the address after the question mark.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Address {
    show: String,
    q: String,
    process: String,
    sort: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Filter {
    pub(super) show: InboxCategory,
    pub(super) search: String,
    /// The process to show, or empty for all.
    pub(super) process: String,
    pub(super) order: Order,
}

impl From<Address> for Filter {
    fn from(address: Address) -> Self {
        let show = InboxCategory::ALL.into_iter().find(|show| show.word() == address.show);
        let order = Order::ALL.into_iter().find(|order| order.word() == address.sort);
        let text = |text: &str| -> String { text.trim().chars().take(SEARCH_MAX).collect() };
        Self {
            show: show.unwrap_or_default(),
            search: text(&address.q),
            process: text(&address.process),
            order: order.unwrap_or_default(),
        }
    }
}

pub(super) struct FilterLink {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) is_chosen: bool,
    pub(super) count: Option<usize>,
    /// The key that opens it.
    pub(super) key: usize,
}

impl Filter {
    /// Returns the selected filter's value in URLs.
    pub(super) fn word(&self) -> &'static str {
        self.show.word()
    }

    pub(super) fn is_everything(&self) -> bool {
        *self == Self::default()
    }

    /// The names and values of an [`Address`].
    pub(super) fn fields(&self) -> [(&str, &str); 4] {
        [("show", self.show.word()), ("q", &self.search), ("process", &self.process), ("sort", self.order.word())]
    }

    pub(crate) fn address(&self) -> String {
        self.add_to("/", "")
    }

    /// The pages of work items keep the filter of their list. `decided` is the item that the person has just decided, if any.
    pub(crate) fn add_to(&self, path: &str, decided: &str) -> String {
        with_query(path, self.fields().into_iter().chain([("decided", decided)]))
    }

    /// The shards have applied the search.
    pub(super) fn has(&self, item: &InboxItem, versions: &Versions) -> bool {
        (self.process.is_empty() || self.process == item.process) && self.show.has(item, versions)
    }

    /// The link to `show`, with the rest of this filter. `items` are all that the search found, if the page has them all.
    pub(super) fn view(&self, show: InboxCategory, items: Option<&[InboxItem]>, versions: &Versions) -> FilterLink {
        let filter = Self { show, ..self.clone() };
        FilterLink {
            name: show.name().to_owned(),
            address: filter.address(),
            is_chosen: show == self.show,
            count: items.map(|items| items.iter().filter(|item| filter.has(item, versions)).count()),
            key: InboxCategory::ALL.iter().position(|one| *one == show).unwrap_or_default() + 1,
        }
    }

    fn name(&self) -> String {
        let process = title(&self.process);
        let names = [self.show.name(), &self.search, &process, self.order.name()];
        let given = names.into_iter().zip(self.fields()).filter(|(_, (_, value))| !value.is_empty());
        given.map(|(name, _)| name).collect::<Vec<_>>().join(", ")
    }
}

/// The filters that a person saved, the latest last.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SavedFilters {
    /// The cookie's name. Several people can use one browser.
    cookie: String,
    filters: Vec<Filter>,
}

impl SavedFilters {
    pub(super) fn of(headers: &HeaderMap, caller: &Caller) -> Self {
        let person = Sha256::digest(format!("{}\n{}", caller.org, caller.id));
        let name = format!("filters-{}", hex(&person[..4]));
        let filters = cookie(headers, &name).unwrap_or_default().split('.').filter_map(|filter| {
            let mut values = filter.split('~').map(|value| percent_decode_str(value).decode_utf8_lossy().into_owned());
            let mut next = || values.next().unwrap_or_default();
            let address = Address { show: next(), q: next(), process: next(), sort: next() };
            Some(Filter::from(address)).filter(|filter| !filter.is_everything())
        });
        Self { filters: filters.take(SAVED_MAX).collect(), cookie: name }
    }

    pub(super) fn toggle(mut self, filter: &Filter) -> Self {
        if self.filters.contains(filter) {
            self.filters.retain(|saved| saved != filter);
        } else if !filter.is_everything() {
            self.filters.push(filter.clone());
            let surplus = self.filters.len().saturating_sub(SAVED_MAX);
            self.filters.drain(..surplus);
        }
        self
    }

    pub(super) fn cookie(&self, web: &Web) -> HeaderValue {
        web.set_cookie(&self.cookie, &self.text(), SAVED_FOR_S)
    }

    fn text(&self) -> String {
        let encode = |(_, value): (&str, &str)| utf8_percent_encode(value, NON_ALPHANUMERIC).to_string();
        let filter = |filter: &Filter| filter.fields().map(encode).join("~");
        self.filters.iter().map(filter).collect::<Vec<_>>().join(".")
    }

    pub(super) fn views(&self, present: &Filter) -> Vec<FilterLink> {
        let view = |(key, filter): (usize, &Filter)| FilterLink {
            name: filter.name(),
            address: filter.address(),
            is_chosen: filter == present,
            count: None,
            key,
        };
        (InboxCategory::ALL.len() + 1..).zip(&self.filters).map(view).collect()
    }
}
