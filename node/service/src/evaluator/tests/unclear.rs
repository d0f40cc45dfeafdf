//! A response without a clear answer never becomes a pass.

use super::*;

const YES: &str = r#"{"answer": "yes", "confidence": 1}"#;
const NO: &str = r#"{"answer": "no", "confidence": 1}"#;

#[tokio::test]
async fn an_improbable_label_is_no_answer() {
    for first in ["<think>", "**"] {
        for (kind, passing) in ["yes", "A", "1"].into_iter().enumerate() {
            let server = Server::start(vec![completion(&[(first, 0.999), (passing, 1e-6)])]).await;
            assert_eq!(ask_openai(&server, kind).await, None, "{first} {passing}");
        }
    }
    let server = Server::start(vec![completion(&[("yes", 0.55), ("**", 0.45)]), said(NO)]).await;
    assert_eq!(ask_openai(&server, 0).await, Some(EvaluatorAnswer::YesNo(number("0"))), "the model is asked for JSON");
}

#[tokio::test]
async fn a_doubtful_no_is_not_a_yes() {
    let server = Server::start(vec![said(r#"{"answer": "no", "confidence": 0.05}"#)]).await;
    assert_eq!(ask_openai(&server, 0).await, None);
}

#[tokio::test]
async fn reasoning_and_unfinished_text_are_no_answer() {
    let draft = Value::from(format!("I could say {YES}, but"));
    let cut_off =
        format!(r#"{{"model":"tiny-1","choices":[{{"finish_reason":"length","message":{{"content":{draft}}}}}]}}"#);
    for (reply, expected) in [
        (Reply::Json(cut_off), None),
        (said(&format!("<think>Perhaps {YES}")), None),
        (said(&format!("<think>Perhaps {YES}</think>I cannot say.")), None),
        (said(&format!("<think>Perhaps {YES}</think>{NO}")), Some(EvaluatorAnswer::YesNo(number("0")))),
    ] {
        assert_eq!(ask_openai(&Server::start(vec![reply]).await, 0).await, expected);
    }
}

/// `1` can start `12`, and `I` can start `I cannot say`.
#[tokio::test]
async fn the_start_of_another_answer_is_not_a_label() {
    for (choices, first) in [(30, "1"), (10, "I")] {
        let one_of = (0..choices).map(|n| (format!("c{n}"), String::new())).collect();
        let kind = QuestionKind::Choice { one_of, pass: Vec::new(), unsure: Vec::new(), confidence: None };
        let server = Server::start(vec![completion(&[(first, 1.0)])]).await;
        assert_eq!(ask_question(&server, Question { ask: "Which?".to_owned(), kind }).await, None, "{first}");
    }
}
