//! Messages about the end of a run, and about questions.

use super::*;
use crate::api::Names;
use crate::jobs::notices::updates::{add_to, is_update};

/// A run of fin that somebody else has cancelled.
async fn cancelled_run(world: &mut World) {
    let run = world.start("Acme <b>").await;
    let caller = Caller { id: "u_olga".to_owned(), operator: true, ..fin() };
    let (context, request) = (crate::api::Settings::new("").write_context(), "cancel".to_owned());
    let action = WriteAction::Cancel { run, reason: "Ordered twice".to_owned() };
    let write = Write { caller, request, fingerprint: [99; 32], context, evaluation: None, action };
    let id_status = RequestIdStatus::AtHome(Attempt { home: 0, number: u64::MAX });
    world.propose(ShardCommand::Write { id_status, write: Box::new(write) }).await;
}

#[tokio::test]
async fn the_end_of_a_run_is_a_letter_or_a_part_of_one() {
    let mut world = World::new().await;
    cancelled_run(&mut world).await;
    let state = world.groups.state(SHARD).await.unwrap();
    let notices = read::notices(&state, 0, 100).unwrap().into_iter().map(|(_, notice)| notice);
    let ended: Vec<_> = notices.filter(is_update).collect();
    let letter = add_to(None, &state, &Definitions::new(), (&ended, Vec::new()), (PUBLIC_URL, &Names::default()))
        .unwrap()
        .unwrap();
    assert_eq!(letter.subject, "Your run was cancelled: Acme <b>");
    assert!(letter.text.contains("Ordered twice") && !letter.html.contains("<b>"), "{}", letter.html);

    world.start("Beta").await;
    let both = add_to(
        world.letter().await,
        &state,
        &Definitions::new(),
        (&ended, Vec::new()),
        (PUBLIC_URL, &Names::default()),
    )
    .unwrap()
    .unwrap();
    assert!(both.subject.contains("Approve") && both.text.contains("Your run was cancelled"), "{}", both.text);
    assert_eq!((both.items.len(), both.html.matches("</body>").count()), (2, 1));
}

#[tokio::test]
async fn operators_do_not_get_the_messages_of_a_requester_without_an_address() {
    let (url, requests) = channel(0).await;
    let (mut world, definitions) = (World::new().await, Definitions::new());
    let context = context(&[("g_ops", &url)], None);
    cancelled_run(&mut world).await;
    Notices::new(&world.groups, 0, &context, &definitions).poll_and_wait().await;
    assert_eq!(requests.lock().unwrap().len(), 0);
}

#[tokio::test]
async fn a_question_and_its_answer_each_send_a_message() {
    use quorate_proto::comment::{Comment, Question};

    let mut world = World::new().await;
    let run = world.start("Acme").await;
    let comment = |text: &str, question| WriteAction::Comment {
        run,
        comment: Box::new(Comment { text: text.to_owned(), file: None, question }),
    };
    let to = quorate_proto::Assigned::Person("Kim@example.com".to_owned());
    world.write(comment("Why <b>\nthis?", Some(Question { item: 1, to }))).await;
    let caller =
        Caller { id: "u_kim".to_owned(), person: Some("kim@example.com".to_owned()), groups: BTreeSet::new(), ..fin() };
    let (context, request) = (crate::api::Settings::new("").write_context(), "answer".to_owned());
    let write =
        Write { caller, request, fingerprint: [99; 32], context, evaluation: None, action: comment("Because.", None) };
    let id_status = RequestIdStatus::AtHome(Attempt { home: 0, number: u64::MAX });
    world.propose(ShardCommand::Write { id_status, write: Box::new(write) }).await;

    let state = world.groups.state(SHARD).await.unwrap();
    let notices: Vec<_> =
        read::notices(&state, 0, 100).unwrap().into_iter().map(|(_, notice)| notice).filter(is_update).collect();
    let expected = [
        ("Kim@example.com", "u_fin has a question: Acme", "“Why <b> this?”", "/comments"),
        ("Fin@example.com", "u_kim has answered: Acme", "“Because.”", "/items/w_"),
    ];
    assert_eq!(notices.len(), expected.len());
    for (notice, (to, subject, text, page)) in notices.into_iter().zip(expected) {
        // The log has the details of a notice.
        assert!(notice.people == [to] && !notice.details.to_string().contains("Why"), "{notice:?}");
        let letter =
            add_to(None, &state, &Definitions::new(), (&[notice], Vec::new()), (PUBLIC_URL, &Names::default()))
                .unwrap()
                .unwrap();
        assert_eq!(letter.subject, subject);
        assert!(
            letter.text.contains(text) && letter.text.contains(&format!("{run}{page}")) && !letter.html.contains("<b>"),
            "{}",
            letter.text
        );
    }
}
