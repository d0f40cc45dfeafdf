//! `quorate backup waive`, `quorate backup move` and `quorate cluster reclaim`.

use quorate_model::admin::{MoveRequest, MovedIntentRecords, ReclaimRequest, Reclaimed, StoreWaiver, WaiveRequest};
use quorate_model::routes;

use crate::client::Client;
use crate::output::terminal::{confirm, line};

pub async fn waive(client: &Client, url: &str, yes: bool) -> anyhow::Result<()> {
    let request = |dry_run| routes::WaiveStore { body: WaiveRequest { url: url.to_owned(), dry_run } };
    let planned = client.send(request(true)).await?;
    let end = if planned.temporary {
        "The override ends once the store works again."
    } else {
        "The cluster will not read that store again."
    };
    eprintln!("{}\n{end} The audit log gets this decision with your name.\n", planned.risk);
    confirm(&format!("Go on without {}?", line(&planned.url)), yes)?;
    let print = |done: &StoreWaiver| println!("The cluster goes on without {}.", line(&done.url));
    client.run(request(false), print).await
}

pub async fn move_intent_records(client: &Client, from: &str) -> anyhow::Result<()> {
    let mut total = MovedIntentRecords { copied: 0, next: None };
    loop {
        let body = MoveRequest { from: from.to_owned(), after: total.next };
        let part = client.send(routes::MoveStore { body }).await?;
        total = MovedIntentRecords { copied: total.copied + part.copied, next: part.next };
        if total.next.is_none() {
            break;
        }
        eprintln!("Intent records copied so far: {}.", total.copied);
    }
    client.print(&total, |total| {
        println!("Intent records copied: {}. The cluster no longer needs {}.", total.copied, line(from));
        println!("Its backups were not copied. Keep it as long as you may want to restore a time before the move.");
    })
}

pub(crate) async fn reclaim(client: &Client, yes: bool) -> anyhow::Result<()> {
    let request = |dry_run| routes::ReclaimStores { body: ReclaimRequest { dry_run } };
    let planned = client.send(request(true)).await?;
    eprintln!(
        "Cluster {} has taken over the stores, and has reported no call. It will count as replaced, and its runs and decisions since \
         its restore are lost. This cluster duplicates the messages and the times of schedules that it has handled meanwhile.\n",
        line(&planned.from)
    );
    confirm("Take the stores back?", yes)?;
    let print = |done: &Reclaimed| println!("This cluster owns its stores again. Stop cluster {}.", line(&done.from));
    client.run(request(false), print).await
}
