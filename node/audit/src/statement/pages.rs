//! Checks that no page of a long statement is missing. Its pages can be in several files, in any order.
//!
//! A page that is not the last one has a [`PageBreak`] at its end, and the next page has an equal one at its start.

use std::collections::BTreeMap;

use anyhow::bail;
use quorate_proto::amount::Amount;

use super::money::Currency;

/// What both sides of a page break have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PageLink {
    InterimBalance {
        account: String,
        currency: Currency,
        amount: Amount,
    },
    /// The number of the page before the break. `account` is `None` for the pages of a whole message.
    Page {
        account: Option<String>,
        number: u64,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Start,
    End,
}

/// A field by which a page says that another one comes before or after it.
pub(crate) struct PageBreak {
    /// The line number, which both breaks of a page share.
    pub(super) line: u64,
    pub(super) side: Side,
    pub(super) link: PageLink,
}

/// Each break comes with the name of its file.
pub(crate) fn check_breaks<'a>(all: impl Iterator<Item = (&'a str, &'a PageBreak)>) -> anyhow::Result<()> {
    let mut by_link = BTreeMap::<_, Vec<_>>::new();
    for (file, found) in all {
        by_link.entry(&found.link).or_default().push((file, found));
    }
    for breaks in by_link.values() {
        let places = |side: Side| -> Vec<_> {
            breaks.iter().filter(|(_, it)| it.side == side).map(|(file, it)| (file, it.line)).collect()
        };
        let (starts, ends) = (places(Side::Start), places(Side::End));
        // A page whose bookings add up to zero does not continue itself.
        let is_one_page = starts.len() == 1 && starts == ends;
        let advice = "give all pages of the statement";
        if let Some((file, line)) = starts.first().filter(|_| starts.len() > ends.len() || is_one_page) {
            bail!("{file}: line {line}: the page before this one is missing; {advice}");
        }
        if let Some((file, line)) = ends.last().filter(|_| ends.len() > starts.len()) {
            bail!("{file}: line {line}: the page after this one is missing; {advice}");
        }
    }
    Ok(())
}
