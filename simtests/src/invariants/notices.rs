//! Every notification reaches the webhook, and people get mail about every work item that stays open.

use quorate_service::jobs::notices::QUIET_TIME;
use serde_json::json;

use crate::clients::call::Call;
use crate::clients::owner::publish_source;
use crate::clients::processes::ROLE;
use crate::clients::{access, payments};
use crate::record::Run;
use crate::world::{sleep_ms, world};

pub async fn check() {
    let world = world();
    let written = world.record.with(|record| record.notifications.clone());
    eventually!(async || written
        .difference(&world.services.notifications.get())
        .next()
        .map_or(Ok(()), |id| Err(format!("{id} was not sent"))));
    if world.setup.has_mail {
        wait_for_mail().await;
        open_work_without_timers().await;
        wait_for_mail().await;
    }
}

/// A shard sends its first notice at once. The others wait for the end of the quiet time, and no timer causes a write until then.
async fn open_work_without_timers() {
    const NAME: &str = "quiet";
    let steps =
        json!([{ "id": "check", "approve": "Is it right?", "person": ROLE }, { "id": "end", "finish": "done" }]);
    let front = json!({ "name": NAME, "description": "One approval.", "steps": steps });
    eventually!(async || publish_source(NAME, format!("---\n{front}\n---\nBody.\n")).await);
    for _ in 0..4 {
        Call::write("agent-1", "start_run", json!({ "process": NAME, "inputs": {} })).send().await;
        sleep_ms(700).await;
    }
}

async fn wait_for_mail() {
    let world = world();
    eventually!(async || {
        let mailed = world.services.mailed.get();
        let is_unknown = |run: &Run| {
            let (id, open) = (run.id.to_string(), run.head().steps.iter().filter(|step| step.item.is_some()).count());
            // Mail to a group names no restricted run.
            run.started.process != access::NAME
                && !payments::is_process(&run.started.process)
                && !run.started.test
                && mailed.iter().filter(|link| link.contains(&id)).count() < open
        };
        let mut unknown = Run::all().into_iter().filter(is_unknown);
        let Some(run) = unknown.nth(world.services.only_counted.get()) else { return Ok(()) };
        // A receiver gets one message in this time.
        world.skip(QUIET_TIME);
        sleep_ms(2500).await;
        Err(format!("nobody got mail about the work in {}", run.id))
    });
}
