//! Actions as HTML: what an approval allows, and what has become of a run's actions (ACTIONS).

pub(crate) mod controls;
mod sheet;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use askama::Template;
use quorate_model::view::allowed::{Allowed, AllowedCall, Sums};
use quorate_model::view::shown::FormatWithNames;
use quorate_model::view::{Actions, Locale};
use quorate_proto::actions::ActionsOf;
use quorate_proto::{Caller, Grant, Refusal, RunId, WorkItemId};

use crate::Web;
use crate::visitor::Visitor;

use controls::Controls;
use sheet::CallTable;
pub(crate) use sheet::HeadlineHtml;

/// The calls with all their arguments, without a heading.
#[derive(Template)]
#[template(path = "allowed.html")]
pub(crate) struct CallList {
    pub(crate) allowed: Allowed,
    pub(crate) controls: Controls,
    /// Whether the page has [`Self::headline`] above the list.
    pub(crate) has_headline: bool,
    /// Whether it stands in the cell of a table, which has no room for columns.
    pub(crate) is_narrow: bool,
}

/// The summary of a run's executed actions. Its amount can differ from the amount in the run's inputs.
pub(crate) struct Executed {
    pub(crate) headline: HeadlineHtml,
    /// The number of the run's other actions, such as failed or skipped ones.
    pub(crate) others: usize,
}

impl CallList {
    /// Returns the list, or `None` if there is nothing to show.
    pub(crate) fn new(allowed: Allowed) -> Option<Self> {
        (!allowed.is_empty()).then(|| Self {
            allowed,
            controls: Controls::default(),
            has_headline: false,
            is_narrow: false,
        })
    }

    /// The actions of a run, or those that a decided item showed, with their states.
    pub(crate) async fn of_run(
        web: &Web,
        visitor: &Visitor,
        run: RunId,
        item: Option<u32>,
    ) -> Result<Option<Self>, Refusal> {
        let actions = web.api.actions(&visitor.caller, ActionsOf { run, item }).await?;
        let names = web.names(&visitor.caller.org).await;
        Ok(Self::new(Allowed::of_run(&actions, &FormatWithNames(&visitor.clock, &|id| names.of(id)))))
    }

    fn all_calls(&self) -> impl Iterator<Item = &AllowedCall> {
        self.allowed
            .calls
            .iter()
            .chain(&self.allowed.left_out)
            .chain(&self.allowed.removed)
            .chain(&self.allowed.executed)
    }

    /// Counts the rows: one for each call and each argument.
    pub(crate) fn rows(&self) -> usize {
        self.all_calls().map(|call| 1 + call.arguments.len() + call.dropped.len()).sum()
    }

    /// Whether a value is folded, or has more characters.
    pub(crate) fn has_longer_value(&self, chars: usize) -> bool {
        let mut arguments = self.all_calls().flat_map(|call| &call.arguments);
        arguments.any(|argument| argument.is_folded || argument.value.chars().nth(chars).is_some())
    }

    pub(crate) fn headline(&self) -> HeadlineHtml {
        HeadlineHtml { headline: self.allowed.headline() }
    }

    /// Returns `None` if no action is known to be executed.
    pub(crate) fn executed(&self, locale: Locale) -> Option<Executed> {
        let mut executed = self.allowed.clone();
        executed.calls.retain(|call| matches!(call.state.as_str(), "done" | "made_by_hand"));
        executed.sums = Sums::new(locale);
        for call in &executed.calls {
            executed.sums.add(&call.sums);
        }
        (!executed.calls.is_empty()).then(|| Executed {
            headline: HeadlineHtml { headline: executed.headline() },
            others: self.allowed.calls.len() - executed.calls.len(),
        })
    }

    fn sheet(&self) -> CallTable<'_> {
        CallTable {
            calls: &self.allowed.calls,
            columns: self.allowed.columns().filter(|_| !self.is_narrow),
            controls: Some(&self.controls),
            has_headline: self.has_headline,
        }
    }

    /// The calls that approving does not make, each group with its heading.
    fn past(&self) -> Vec<(&'static str, CallTable<'_>)> {
        let Allowed { left_out, removed, executed, .. } = &self.allowed;
        [("Left out", left_out), ("No longer proposed", removed), ("Earlier in this run", executed)]
            .into_iter()
            .filter(|(_, calls)| !calls.is_empty())
            .map(|(heading, calls)| (heading, CallTable { calls, columns: None, controls: None, has_headline: false }))
            .collect()
    }
}

impl Web {
    /// What these work items allow, with one query for each shard. An answer with more than `bytes_max` has only `too_large`.
    pub(crate) async fn allowed_by(
        &self,
        reader: &Caller,
        items: impl IntoIterator<Item = WorkItemId>,
        bytes_max: u64,
    ) -> Result<BTreeMap<WorkItemId, Actions>, Refusal> {
        let wanted: Vec<_> = items.into_iter().map(|id| ActionsOf { run: id.run, item: Some(id.number) }).collect();
        let found = self.api.actions_of_several(reader, &wanted, bytes_max).await?.into_iter();
        Ok(found.filter_map(|(of, actions)| Some((WorkItemId { run: of.run, number: of.item? }, actions))).collect())
    }
}

/// The caller for a decision on a page that has shown all actions.
pub(crate) fn having_seen_actions(caller: &Caller) -> Caller {
    let mut caller = caller.clone();
    caller.grant(Grant::Actions);
    caller
}
