//! Merges the pages of several shards into one.

use quorate_proto::{Page, PageSize, RunListItem, WorkListItem};

/// Maximum total size of the items of a page, as JSON. A page with a single item may be larger.
pub(crate) const PAGE_BYTES_MAX: u64 = 2 << 20;
/// The size of a page for a call without `limit`. With the fields that are not counted, it stays below the 60,000 characters that
/// assistants take.
pub(crate) const DEFAULT_PAGE_BYTES: u64 = 50_000;

pub(crate) fn page_of(items: usize) -> PageSize {
    PageSize { items, bytes: PAGE_BYTES_MAX }
}

/// A row of a list over several shards.
pub(crate) trait ListRow {
    fn bytes(&self) -> u64;
}

impl ListRow for WorkListItem {
    fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl ListRow for RunListItem {
    fn bytes(&self) -> u64 {
        self.input_bytes
    }
}

/// Merges the pages of several shards, which may start at different positions.
pub(crate) fn merge<K: Copy + Ord, R: ListRow>(
    pages: impl IntoIterator<Item = Page<K, R>>,
    size: PageSize,
) -> Page<K, R> {
    let (mut rows, mut end) = (Vec::new(), None::<K>);
    for page in pages {
        rows.extend(page.rows);
        end = end.into_iter().chain(page.more).min();
    }
    rows.sort_by_key(|(key, _)| *key);
    // The shard whose page ended first may have more rows before the remaining rows of the others.
    if let Some(end) = &end {
        rows.retain(|(key, _)| key <= end);
    }
    let mut total = 0u64;
    let fitting = rows.iter().take(size.items).take_while(|(_, row)| {
        total = total.saturating_add(row.bytes());
        total <= size.bytes
    });
    let fitting = fitting.count().max(1);
    let mut merged = Page { rows, more: end };
    if merged.rows.len() > fitting {
        merged.rows.truncate(fitting);
        merged.more = merged.rows.last().map(|(key, _)| *key);
    }
    merged
}

#[cfg(test)]
mod tests {
    use agentprocess::json::Value;
    use agentprocess::time::Timestamp;
    use quorate_proto::{RunId, ShardedId, WorkKey};

    use super::*;

    fn merged(pages: &[(&[i64], Option<i64>)], items: usize, bytes: u64) -> (Vec<i64>, Option<i64>) {
        let run = RunId(ShardedId { shard: 0, random: [0; 10] });
        let key = |since: i64| WorkKey { since: Timestamp(since), run, position: 0 };
        let rows = |keys: &[i64]| keys.iter().map(|n| (key(*n), WorkListItem { item: Value::Null, bytes })).collect();
        let pages = pages.iter().map(|(keys, more)| Page { rows: rows(keys), more: more.map(key) });
        let page = merge(pages, PageSize { items, bytes: PAGE_BYTES_MAX });
        (page.rows.iter().map(|(key, _)| key.since.0).collect(), page.more.map(|key| key.since.0))
    }

    #[test]
    fn a_page_ends_where_the_first_shard_page_ended() {
        for (pages, limit, rows, more) in [
            (&[(&[1, 4, 6][..], None), (&[2, 3], Some(3))][..], 9, &[1, 2, 3][..], Some(3)),
            (&[(&[1, 4], Some(4)), (&[2, 3], Some(3))], 2, &[1, 2], Some(2)),
            (&[(&[1], None), (&[2], None)], 2, &[1, 2], None),
            (&[(&[], Some(7)), (&[8], None)], 2, &[], Some(7)),
        ] {
            assert_eq!(merged(pages, limit, 1), (rows.to_vec(), more));
        }
    }

    #[test]
    fn a_page_has_at_least_one_row_and_a_limited_size() {
        for (bytes, rows, more) in [
            (1, &[1, 2, 3][..], None),
            (PAGE_BYTES_MAX / 2, &[1, 2], Some(2)),
            (PAGE_BYTES_MAX / 2 + 1, &[1], Some(1)),
            (u64::MAX, &[1], Some(1)),
        ] {
            assert_eq!(merged(&[(&[1, 2, 3], None)], 5, bytes), (rows.to_vec(), more), "{bytes}");
        }
    }
}
