//! Messages about restricted runs (ACCESS).

use quorate_proto::bindings::{InstallRules, RunRules};

use super::*;
use crate::api::tests::logs::log_of;
use crate::jobs::notices::restricted::letter_for;

async fn restrict(world: &World) {
    let mut rules = RunRules::default();
    rules.access.readers = Some(BTreeSet::new());
    let install = InstallRules { org: "demo".to_owned(), process: "pay".to_owned(), number: 1, rules };
    world.propose(ShardCommand::InstallRules(Box::new(install))).await;
}

async fn mail_to(world: &World, address: &str) -> Option<String> {
    let names = crate::api::Names::read(&world.groups, "demo").await;
    let state = world.groups.state(SHARD).await.unwrap();
    let notices = read::notices(&state, 0, 100).unwrap().into_iter().map(|(_, notice)| notice).collect();
    let letter = letter_for((address, None), &fin(), &state, &Definitions::new(), notices, (PUBLIC_URL, None, &names));
    letter.unwrap().map(|letter| format!("{}\n{}{}", letter.subject, letter.text, letter.html))
}

#[tokio::test]
async fn a_channel_gets_no_content_no_id_and_no_count() {
    let (url, requests) = channel(0).await;
    let mut world = World::new().await;
    let earlier = world.start("Canary").await;
    restrict(&world).await;
    let later = world.start("Canary").await;
    Notices::new(&world.groups, 0, &context(&[("g_finance", &url)], None), &Definitions::new()).poll_and_wait().await;
    let body = requests.lock().unwrap()[0].1.to_string();
    assert_eq!(body.matches(r#""ask":"Work waits in Pay""#).count(), 1, "{body}");
    for secret in ["Canary", "u_fin", &earlier.to_string(), &later.to_string()] {
        assert!(!body.contains(secret), "{body}");
    }
}

#[tokio::test]
async fn only_a_person_whom_the_run_names_gets_its_content_by_mail() {
    let mut world = World::new().await;
    restrict(&world).await;
    let run = world.start("Canary").await;
    assert!(mail_to(&world, "fin@example.com").await.unwrap().contains("Canary"));
    let mail = mail_to(&world, "finance-list@example.com").await.unwrap();
    assert!(
        mail.starts_with("Work waits in Pay\n") && !mail.contains("Canary") && !mail.contains(&run.to_string()),
        "{mail}"
    );
    world.approve(run).await;
    assert_eq!(mail_to(&world, "finance-list@example.com").await, None);
}

#[tokio::test]
async fn without_a_mail_server_the_log_has_ids_and_no_run_data() {
    let mut world = World::new().await;
    restrict(&world).await;
    let run = world.start("Canary").await;
    world.write(WriteAction::RequestStop { run, reason: "Canary is ill.".to_owned() }).await;
    let context = context(&[], None);
    let log = log_of(Notices::new(&world.groups, 0, &context, &Definitions::new()).poll_and_wait()).await;
    assert!(log.contains("stop_requested") && log.contains(&run.to_string()), "{log}");
    assert!(!log.contains("Canary") && !log.contains("@example.com"), "{log}");
}
