//! What the receiver of a letter sees.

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
