//! Finds the effects of a change of bindings that its author can easily miss.

use quorate_env::webhook_signature::standard_key;
use quorate_model::admin::{Applied, RunQuery};
use quorate_model::schedule::check;
use quorate_model::sentence::quantity;
use quorate_proto::Caller;
use quorate_proto::bindings::Bindings;
use quorate_proto::catalog::SetBindings;
use quorate_proto::released_texts::NEXT_TIMES_LABEL;
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::names::label;
use quorate_statemachine::catalog::{read, schedules};
use quorate_statemachine::store::Fatal;

use super::schedules::NEXT_TIMES;
use super::{OperationError, Operations};
use crate::api::runs::recount::Recount;

impl Operations {
    pub(super) async fn add_consequences(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        before: &Bindings,
        set: &SetBindings,
        applied: &mut Applied,
    ) -> Result<(), OperationError> {
        let (after, lines) = (&set.bindings, &mut applied.consequences);
        lines.extend(replaced_draft(catalog, set)?);
        for row in schedules::of_process(catalog, &set.org, &set.process)? {
            let name = &row.id.name;
            let has_new = after.schedules.keys().any(|name| !before.schedules.contains_key(name));
            if row.is_paused && !after.schedules.contains_key(name) && has_new {
                lines.push(format!("schedules.{name} is paused; under a new name, it starts runs again"));
            }
        }
        for name in before.inbound.keys().filter(|name| !after.inbound.contains_key(*name)) {
            lines.push(format!(
                "inbound.{name}: its URL gets 404; under a new name, a repeated delivery takes effect again"
            ));
        }
        let removed: Vec<_> =
            before.rules.outbound.keys().filter(|name| !after.rules.outbound.contains_key(*name)).collect();
        if !removed.is_empty() {
            let status = self.api.webhook_status(&set.org, &set.process).await?;
            for webhook in status.outbound.iter().filter(|webhook| removed.contains(&&webhook.name)) {
                let (name, count) = (&webhook.name, quantity(webhook.waiting, "waiting message"));
                if !status.complete {
                    lines.push(format!("outbound.{name}: drops {count}, and those of a shard that does not answer"));
                } else if webhook.waiting > 0 {
                    lines.push(format!("outbound.{name}: drops {count}"));
                }
            }
        }
        if after.rules.key.is_some()
            && after.rules.key != before.rules.key
            && read::head(catalog, &set.org, &set.process)?.is_some()
        {
            let query =
                RunQuery { process: Some(set.process.clone()), state: Some("open".to_owned()), ..RunQuery::default() };
            let open = match self.api.count_found_runs(caller, &query).await {
                Some(count) if count.has_more => Some(format!("over {} open runs", count.runs)),
                Some(count) => (count.runs > 0).then(|| quantity(count.runs as u64, "open run")),
                None => Some("open runs".to_owned()),
            };
            lines.extend(
                open.map(|open| {
                    format!("key: events by the new key do not reach {open}, and each can get a duplicate")
                }),
            );
        }
        if read::head(catalog, &set.org, &set.process)?.is_some() {
            let recount = Recount { api: &self.api, org: &set.org, process: &set.process };
            lines.extend(
                Box::pin(recount.consequences(&before.rules.controls.tools, &after.rules.controls.tools)).await?,
            );
        }
        applied.times = self.new_times(before, after);
        applied.warnings.extend(self.unusual_secrets(before, set));
        Ok(())
    }

    fn new_times(&self, before: &Bindings, after: &Bindings) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, new) in &after.schedules {
            let is_same = before.schedules.get(name).is_some_and(|old| old.cron == new.cron && old.zone == new.zone);
            let Some(times) = check(&new.cron, &new.zone).ok().filter(|_| !is_same) else { continue };
            let next: Vec<_> =
                times.all_after(self.api.clock().now()).take(NEXT_TIMES).map(|time| times.show(time)).collect();
            lines.push(format!("schedules.{name}: {} {NEXT_TIMES_LABEL}{}", times.describe(), next.join(", ")));
        }
        lines
    }

    /// The owner of a process must not learn a secret, so this gives the command that converts it.
    fn unusual_secrets(&self, before: &Bindings, set: &SetBindings) -> Vec<String> {
        let mut warnings = Vec::new();
        for (name, webhook) in &set.bindings.rules.outbound {
            let is_new = before.rules.outbound.get(name).is_none_or(|old| old.secret != webhook.secret);
            let value = self.api.secret(&set.org, &set.process, &webhook.secret);
            if is_new && value.is_some_and(|value| standard_key(value.as_bytes()).is_none()) {
                warnings.push(format!(
                    "outbound.{name}.secret: the libraries of Standard Webhooks take it in this form: whsec_$(printf %s \"$SECRET\" | base64)"
                ));
            }
        }
        warnings
    }
}

/// A draft that no version has.
fn replaced_draft(catalog: &GroupState, set: &SetBindings) -> Result<Option<String>, Fatal> {
    let (Some(new), Some(row)) = (&set.import, read::draft(catalog, &set.org, &set.process)?) else { return Ok(None) };
    let is_published =
        read::latest(catalog, &set.org, &set.process)?.is_some_and(|latest| latest.hash == row.draft.hash);
    if is_published || row.draft.hash == new.hash {
        return Ok(None);
    }
    let by = label(catalog, &set.org, &row.draft.by)?.unwrap_or(row.draft.by);
    Ok(Some(format!("replaces the unpublished draft that {by} imported at {}", row.imported_at)))
}
