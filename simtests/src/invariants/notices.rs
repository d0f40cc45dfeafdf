//! Every notification reaches the webhook, and people get mail about every work item that stays open.

use quorate_service::jobs::notices::QUIET_TIME;

use crate::record::Run;
use crate::world::{sleep_ms, world};

pub async fn check() {
    let world = world();
    let written = world.record.with(|record| record.notifications.clone());
    eventually!(async || written
        .difference(&world.services.notifications.get())
        .next()
        .map_or(Ok(()), |id| Err(format!("{id} was not sent"))));
    if !world.setup.has_mail {
        return;
    }
    eventually!(async || {
        let mailed = world.services.mailed.get();
        let is_unknown = |run: &Run| {
            let (id, open) = (run.id.to_string(), run.head().steps.iter().filter(|step| step.item.is_some()).count());
            !run.started.test && mailed.iter().filter(|link| link.contains(&id)).count() < open
        };
        let Some(run) = Run::all().into_iter().find(is_unknown) else { return Ok(()) };
        // A receiver gets one message in this time.
        world.skip(QUIET_TIME);
        sleep_ms(2500).await;
        Err(format!("nobody got mail about the work in {}", run.id))
    });
}
