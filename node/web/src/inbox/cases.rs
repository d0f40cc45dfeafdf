//! The amounts in the rows of the inbox. If approving allows calls, a row shows those, since the run's own numbers can be others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::view::Locale;
use quorate_model::view::allowed::{Allowed, Headline};
use quorate_model::view::shown::FormatWithTitles;
use quorate_proto::titles::{NO_TITLES, Titles};
use quorate_proto::{Case, InboxItem, RunId, WorkItemId};

use super::row::Kind;
use crate::Web;
use crate::actions::HeadlineHtml;
use crate::lists::{Number, Versions, first_numbers};
use crate::visitor::Visitor;

/// Maximum size of one item's actions. With more, its row shows only their number.
const BYTES_MAX: u64 = 32 << 10;
const TIME_LIMIT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Cases {
    of_runs: BTreeMap<RunId, Case>,
    failed_checks: BTreeSet<RunId>,
    /// The summaries of approvals that allow calls, or of which that is not known.
    allowed: BTreeMap<WorkItemId, Summary>,
}

#[derive(Default)]
struct Summary {
    headline: Option<Headline>,
    has_actions: bool,
    size: Option<f64>,
    limit_mark: Option<&'static str>,
}

impl Cases {
    pub(super) async fn read(
        web: &Web,
        visitor: &Visitor,
        items: &[&InboxItem],
        versions: &Versions,
        titles: &BTreeMap<String, Titles>,
    ) -> Self {
        let approvals: Vec<_> = items.iter().filter(|item| Kind::of(item, versions) == Kind::Approval).collect();
        let ids: Vec<_> = approvals.iter().map(|item| item.id).collect();
        let runs: BTreeSet<_> = items.iter().map(|item| item.id.run).collect();
        let found = tokio::time::timeout(TIME_LIMIT, web.allowed_by(&visitor.caller, ids, BYTES_MAX));
        let failed = web.api.failed_checks(&visitor.caller, runs.clone());
        let (of_runs, failed_checks, found) = tokio::join!(web.api.cases(&visitor.caller, runs), failed, found);
        let found = found.ok().and_then(Result::ok).unwrap_or_default();
        let mut summaries = BTreeMap::new();
        for item in approvals {
            let format = FormatWithTitles(&visitor.clock, titles.get(&item.process).unwrap_or(&NO_TITLES));
            let summary = match found.get(&item.id).map(|actions| Allowed::of(actions, &format)) {
                Some(allowed) if allowed.is_empty() => continue,
                Some(allowed) => {
                    let size = allowed.too_large.map(|_| f64::INFINITY).or(allowed.sums.largest());
                    let has_actions = allowed.calls.iter().any(|call| call.action.is_some());
                    Summary { headline: Some(allowed.headline()), has_actions, size, limit_mark: allowed.limits.mark() }
                }
                None => Summary::default(),
            };
            summaries.insert(item.id, summary);
        }
        Self { of_runs, failed_checks, allowed: summaries }
    }

    pub(super) fn of(&self, item: &InboxItem) -> Option<&Case> {
        self.of_runs.get(&item.id.run)
    }

    pub(super) fn has_failed_check(&self, item: &InboxItem) -> bool {
        self.failed_checks.contains(&item.id.run)
    }

    pub(super) fn summary(&self, item: &InboxItem) -> Option<String> {
        self.allowed.get(&item.id)?.headline.as_ref().map(Headline::to_string)
    }

    pub(super) fn headline(&self, item: &InboxItem) -> Option<HeadlineHtml> {
        let headline = self.allowed.get(&item.id).filter(|summary| summary.has_actions)?.headline.clone()?;
        Some(HeadlineHtml { headline })
    }

    pub(super) fn limit_mark(&self, item: &InboxItem) -> Option<&'static str> {
        self.allowed.get(&item.id)?.limit_mark
    }

    pub(super) fn numbers(&self, item: &InboxItem, titles: &Titles, locale: Locale) -> Vec<Number> {
        let case = self.of(item).filter(|_| !self.allowed.contains_key(&item.id));
        case.map_or_default(|case| first_numbers(case, titles, locale))
    }

    /// Returns the amount by which “Largest first” sorts an item.
    pub(super) fn size(&self, item: &InboxItem, titles: &Titles) -> Option<f64> {
        let of_run = || Some(self.numbers(item, titles, Locale::default()).first()?.value);
        self.allowed.get(&item.id).map_or_else(of_run, |summary| summary.size)
    }
}
