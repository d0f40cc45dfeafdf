//! The note of a question has no part in what the shard decides.

use agentprocess::json::Value;
use quorate_proto::codec;
use quorate_proto::question::{Answer, QuestionKind};
use quorate_statemachine::shard::event::{Event, JournalRow};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::Store as _;

use super::scenes::{ALL_RULES, Run, Stage, begins, bindings, member, reach_mail, shard, start};
use super::ways::Way;
use crate::api::tests::actions::ABOVE_100;
use crate::api::tests::server::{at, caller, text};

fn with_items() -> impl Iterator<Item = QuestionKind> {
    QuestionKind::ALL.iter().copied().filter(|question| *question != QuestionKind::DoneCall)
}

/// `None` unless the server has asked a question.
fn note(run: &Run<'_>) -> Option<String> {
    let item = run.item();
    let is_asked = at(&item, "escalation.by").and_then(Value::as_str) == Some("server");
    (is_asked && at(&item, "escalation.check").is_none_or(Value::is_null)).then(|| text(&item, "escalation.note"))
}

/// The shard cannot read what it does not have. A restore writes its doubts outside of the log, in the frozen words of 0.4.0.
#[test]
fn no_note_of_a_question_is_stored() {
    let mut count = 0;
    for question in with_items() {
        let stage = Stage::new();
        let run = stage.ask(question, ALL_RULES);
        let Some(note) = note(&run) else { continue };
        let first_line = note.lines().next().unwrap().as_bytes();
        for (key, row) in stage.new.groups.store(shard(&run)).rows() {
            let has_note = row.windows(first_line.len()).any(|part| part == first_line);
            assert!(!has_note || matches!(Key::decode(key), Some(Key::Doubts { .. })), "{question:?}");
        }
        count += 1;
    }
    assert_eq!(count, 12);
}

/// Replaces each note in the journal of the run.
fn scramble(run: &Run<'_>) {
    let mut store = run.server.groups.store(shard(run));
    let is_journal = |key: &[u8]| matches!(Key::decode(key), Some(Key::Journal { .. }));
    let rows = store.rows().filter(|(key, _)| is_journal(key));
    let rows: Vec<(_, JournalRow)> = rows.map(|(key, row)| (key.to_vec(), codec::decode(row).unwrap())).collect();
    for (key, mut row) in rows {
        for event in &mut row.events {
            if let Event::Escalated { note, .. }
            | Event::Returned { note, .. }
            | Event::Restored { summary: note, .. } = event
            {
                "Twas brillig.".clone_into(note);
            }
        }
        store.put(key, codec::encode(&row));
    }
    run.server.groups.set_store(shard(run), store);
}

#[test]
fn nonsense_in_the_stored_notes_changes_no_choice_and_no_state() {
    for question in with_items() {
        let [plain, scrambled] = [false, true].map(|scrambles| {
            let stage = Stage::new();
            let run = stage.ask(question, ALL_RULES);
            let mut seen = Vec::new();
            for who in ["mira", "lee", "sam"].map(member) {
                if scrambles {
                    scramble(&run);
                }
                let offer = run.offer(&who);
                let is_returned = offer.has(Answer::Return) && run.answer(&who, Way::Return).is_ok();
                seen.push((offer, is_returned, run.states()));
            }
            (seen, begins(&run))
        });
        assert_eq!(plain, scrambled, "{question:?}");
    }
}

#[test]
fn an_agent_that_writes_the_note_of_a_question_asks_nothing_more() {
    for question in with_items() {
        let Some(note) = note(&Stage::new().ask(question, "")) else { continue };
        let stage = Stage::new();
        let run = start(&stage.new, &bindings(ABOVE_100, ALL_RULES));
        run.with(&reach_mail(&run), "escalate", &format!(r#""note":{}"#, Value::from(note)));
        let offer = run.offer(&caller("olga"));
        assert_eq!(offer.question, ["escalation"]);
        assert_eq!(offer.answers, ["returned", "completed", "failed", "reassigned"], "{question:?}");
    }
}

/// Each return needs the permit of the table, and `return_step` demands it.
#[test]
#[expect(clippy::disallowed_methods, reason = "it reads the sources")]
fn one_place_returns_a_step() {
    let mut folders = vec![std::path::PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../../statemachine/src"))];
    let mut found = Vec::new();
    while let Some(folder) = folders.pop() {
        for path in folder.read_dir().unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                folders.push(path);
            } else if std::fs::read_to_string(&path)
                .unwrap()
                .replace(char::is_whitespace, "")
                .contains("emit(Event::Returned")
            {
                found.push(path.file_name().unwrap().to_owned());
            }
        }
    }
    assert_eq!(found, ["return_step.rs"]);
}
