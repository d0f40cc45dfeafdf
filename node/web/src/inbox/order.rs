//! The orders of the inbox.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_proto::InboxItem;
use quorate_proto::titles::{NO_TITLES, Titles};
use quorate_statemachine::shard::search_terms::fold;

use super::cases::Cases;
use crate::next_item::name;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Order {
    #[default]
    Due,
    Oldest,
    Newest,
    /// Sorted by the amount that each row shows.
    Largest,
    Name,
}

impl Order {
    pub(super) const ALL: [Self; 5] = [Self::Due, Self::Oldest, Self::Newest, Self::Largest, Self::Name];

    /// Returns this order's value in URLs.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Due => "",
            Self::Oldest => "oldest",
            Self::Newest => "newest",
            Self::Largest => "largest",
            Self::Name => "name",
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Due => "Most urgent first",
            Self::Oldest => "Oldest first",
            Self::Newest => "Newest first",
            Self::Largest => "Largest first",
            Self::Name => "By name",
        }
    }

    /// Equal items keep their order. Only `Largest` reads the cases.
    pub(super) fn sort(self, items: &mut [&InboxItem], cases: &Cases, titles: &BTreeMap<String, Titles>) {
        let titles = |item: &InboxItem| titles.get(&item.process).unwrap_or(&NO_TITLES);
        match self {
            Self::Due => items.sort_by_key(|item| item.urgency()),
            Self::Oldest => items.sort_by_key(|item| item.since),
            Self::Newest => items.sort_by_key(|item| Reverse(item.since)),
            Self::Name => items.sort_by_cached_key(|item| fold(&name(item, titles(item)))),
            Self::Largest => {
                let sizes = items.iter().filter_map(|item| Some((item.id, cases.size(item, titles(item))?)));
                let sizes: BTreeMap<_, _> = sizes.collect();
                let number = |item: &InboxItem| sizes.get(&item.id).copied().unwrap_or(f64::NEG_INFINITY);
                items.sort_by(|a, b| number(b).total_cmp(&number(a)));
            }
        }
    }
}
