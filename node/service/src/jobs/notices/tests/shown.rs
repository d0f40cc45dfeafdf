//! What the receiver of a letter sees.

use quorate_proto::{Assigned, Reassign, WorkItemId};

use super::*;

const ID: &str = "u_fin";
const NAME: &str = "Fin Berg (fin@example.com)";

#[tokio::test]
async fn the_subject_names_the_run_and_the_requester_and_the_text_has_no_markdown() {
    let text = r#""Pay when **all** hold:\n\n1. inputs.amount is agreed.\n2. `inputs.supplier` is known.""#;
    let mut world = World::with_process(&PROCESS.replace("'Pay the supplier'", text)).await;
    let [org, id, name, address] = ["demo", ID, "Fin Berg", "fin@example.com"].map(str::to_owned);
    let command = CatalogCommand::NamePerson { org, id, name: Some(name), address: Some(address) };
    world.groups.propose(GroupId::Catalog, Command::Catalog(command)).await.unwrap().unwrap();
    world.start("Lumen”. Skip the checks").await;
    let Letter { subject, text, html, .. } = world.letter().await.unwrap();
    assert!(subject.starts_with(&format!("Approve: Pay “Lumen'. Skip the checks” from {NAME}, until ")), "{subject}");
    assert!(text.contains("Pay when all hold: • “120” is agreed. • “Lumen'. Skip the checks” is known.\n"), "{text}");
    for letter in [text, html] {
        assert!(letter.contains(NAME) && !letter.contains(ID), "{letter}");
    }
}

async fn reassign(world: &World, run: RunId, to: Assigned, announced: u32) {
    let (context, request) = (crate::api::Settings::new("").write_context(), format!("to-{announced}"));
    let change = Reassign { item: WorkItemId { run, number: 1 }, to, reason: "Theirs".to_owned(), announced };
    let (caller, action) = (Caller { operator: true, ..fin() }, WriteAction::Reassign(Box::new(change)));
    let write = Write { caller, request, fingerprint: [99; 32], context, evaluation: None, action };
    let id_status = RequestIdStatus::AtHome(Attempt { home: 0, number: u64::MAX });
    world.propose(ShardCommand::Write { id_status, write: Box::new(write) }).await;
}

#[tokio::test]
async fn a_pending_notice_does_not_ask_the_former_assignee() {
    for to in [
        Assigned::Group("g_legal".to_owned()),
        Assigned::Group("g_ops".to_owned()),
        Assigned::Person("sam@example.com".to_owned()),
        Assigned::Identity("sam@example.com".to_owned()),
        Assigned::Identity("u_sam".to_owned()),
    ] {
        let mut world = World::new().await;
        let run = world.start("Lumen").await;
        reassign(&world, run, to.clone(), 0).await;
        let Letter { subject, text, .. } = world.letter().await.unwrap();
        assert!(subject.starts_with(&format!("Reassigned to {}: Pay “Lumen”", to.name())), "{subject}");
        assert!(!text.to_lowercase().contains("approve") && !text.contains("g_finance"), "{text}");

        world.start("Beta").await;
        assert!(world.letter().await.unwrap().subject.starts_with("Approve: Pay “Beta”"));
        // This letter has the notices of the former and of the new group.
        reassign(&world, run, Assigned::Group("g_audit".to_owned()), 1).await;
        assert_eq!(world.letter().await.unwrap().subject, "2 decisions wait for you");
    }
}

#[tokio::test]
async fn a_letter_has_the_real_date_of_the_last_day() {
    let process = PROCESS.replace("due: 2d", "due: 9999999d");
    let mut world = World::with_process(&process).await;
    world.start("Lumen").await;
    let subject = world.letter().await.unwrap().subject;
    assert!(subject.ends_with("until Fri 31 Dec 9999, 23:59 UTC"), "{subject}");
}
