//! The operator pauses payments while agents make them, and resumes them.

use std::time::Duration;

use quorate_model::admin::WritesChange;
use quorate_service::operations::Owner;
use tokio::time::sleep;

use super::Fault;
use crate::clients::owner::operate;
use crate::clients::payments::order::CHEQUE;
use crate::clients::payments::{PROCESSES, has_outcomes};
use crate::invariants::{liveness, pauses};
use crate::report;
use crate::world::elapsed;

impl Fault {
    pub(super) async fn press_stop_button(&mut self) -> Option<()> {
        has_outcomes().then_some(())?;
        let end = elapsed() + self.lasts;
        while elapsed() < end {
            let scopes = [("process", Some(PROCESSES[0])), ("tool", Some(CHEQUE)), ("organization", None)];
            let (scope, name) = self.dice.of(&scopes);
            let is_confirmed = change(scope, name, true).await.is_ok();
            let since = elapsed();
            report::note(format_args!("the pause of the {scope} is confirmed: {is_confirmed}"));
            sleep(self.dice.ms(200, 1000)).await;
            if is_confirmed {
                report::count("event", "ConfirmedPause");
                pauses::check(name, since);
            }
            let resumed = change(scope, name, false).await;
            if is_confirmed && resumed.is_err() {
                liveness::wait_until(async || change(scope, name, false).await).await;
            }
            sleep(Duration::from_secs(1)).await;
        }
        Some(())
    }
}

/// Pauses or resumes writes.
pub async fn change(scope: &'static str, name: Option<&'static str>, pauses: bool) -> Result<(), String> {
    operate(move |operations, operator, id| async move {
        let owner: Owner = operations.allow(operator.shared()).await?;
        let change =
            WritesChange { scope: scope.to_owned(), name: name.map(str::to_owned), reason: "fraud".to_owned() };
        if pauses {
            operations.pause_writes(&owner, id, &change).await.map(drop)
        } else {
            operations.resume_writes(&owner, id, &change).await.map(drop)
        }
    })
    .await
}
