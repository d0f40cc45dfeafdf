//! Turns the answers of an evaluator into a verdict.

use agentprocess::json::Number;
use agentprocess::time::Timestamp;
use agentprocess::{Check, Question, QuestionKind};
use quorate_proto::{Evaluation, EvaluatorAnswer, Thresholds};
use quorate_statemachine::shard::verdict::{judge, rounded};

fn number(text: &str) -> Number {
    Number::parse(text).unwrap()
}

fn some(text: &str) -> Option<Number> {
    (!text.is_empty()).then(|| number(text))
}

/// Results of answers, and the verdict's issues. All questions ask `Q`.
fn judged(kind: QuestionKind, answers: &[EvaluatorAnswer]) -> Vec<String> {
    let questions = vec![Question { ask: "Q".to_owned(), kind }];
    let each = answers.iter().map(|answer| {
        let thresholds = Thresholds { pass: number("0.9"), fail: None, confidence: number("0.8") };
        let evaluation = Evaluation {
            model: "m".to_owned(),
            answers: Some(vec![answer.clone()]),
            truncated: false,
            thresholds,
            may_have_members: true,
        };
        let check = Check { questions: questions.clone(), advisory: false };
        let verdict = judge(&check, &evaluation, Timestamp(0));
        format!("{} {}", verdict.result.as_str(), verdict.issues.join(" ")).trim_end().to_owned()
    });
    each.collect()
}

/// R/K-01, R/K-04
#[test]
fn yes_no_thresholds() {
    let judged = |pass: &str, fail: &str, answers: &[&str]| {
        let answers: Vec<_> = answers.iter().map(|p| EvaluatorAnswer::YesNo(number(p))).collect();
        judged(QuestionKind::YesNo { pass: some(pass), fail: some(fail) }, &answers)
    };
    assert_eq!(judged("", "", &["0.9", "0.90", "0.89999"]), ["pass", "pass", "fail check: Q → no (0.9)"]);
    let unsure = |p| format!("unsure check: Q → no ({p})");
    assert_eq!(
        judged("0.8", "0.5", &["0.8", "0.79", "0.5", "0.49"]),
        ["pass".to_owned(), unsure("0.79"), unsure("0.5"), "fail check: Q → no (0.49)".to_owned()]
    );
}

/// R/K-02, R/K-04
#[test]
fn choice_thresholds() {
    let kind = |confidence| QuestionKind::Choice {
        one_of: ["good", "unclear", "bad"].map(|name| (name.to_owned(), String::new())).into(),
        pass: vec!["good".to_owned()],
        unsure: vec!["unclear".to_owned()],
        confidence: some(confidence),
    };
    let answer = |name: &str, c: &str| EvaluatorAnswer::Choice { name: name.to_owned(), confidence: number(c) };
    let answers = [
        answer("good", "0.8"),
        answer("good", "0.79"),
        answer("unclear", "0.95"),
        answer("bad", "0.9"),
        answer("bad", "0.5"),
    ];
    let expected = [
        "pass",
        "unsure check: Q → good (0.79)",
        "unsure check: Q → unclear (0.95)",
        "fail check: Q → bad (0.9)",
        "unsure check: Q → bad (0.5)",
    ];
    assert_eq!(judged(kind("0.8"), &answers), expected);
    assert_eq!(judged(kind(""), &answers), expected, "the server's default");
    assert_eq!(judged(kind("0.4"), &[answer("good", "0.5"), answer("other", "1")]), ["pass", "error"]);
}

/// R/K-03, R/K-04
#[test]
fn rubric_thresholds() {
    let levels = ["None.", "One.", "Both."].map(str::to_owned).into();
    let kind = QuestionKind::Rubric { levels, pass: 1, confidence: some("0.8") };
    let answer = |level, c: &str| EvaluatorAnswer::Rubric { level, confidence: number(c) };
    let answers =
        [answer(2, "0.8"), answer(1, "0.8"), answer(0, "0.9"), answer(2, "0.6"), answer(0, "0.6"), answer(3, "1")];
    let expected = [
        "pass",
        "pass",
        "fail check: Q → level 0: None. (0.9)",
        "unsure check: Q → level 2: Both. (0.6)",
        "unsure check: Q → level 0: None. (0.6)",
        "error",
    ];
    assert_eq!(judged(kind, &answers), expected);
}

#[test]
fn an_answer_of_another_kind_is_an_error() {
    let kind = QuestionKind::YesNo { pass: None, fail: None };
    assert_eq!(judged(kind, &[EvaluatorAnswer::Rubric { level: 1, confidence: number("1") }]), ["error"]);
}

#[test]
fn displayed_numbers_have_two_decimals() {
    let shown = ["0", "1", "0.124", "0.125", "0.12500001", "1e-7", "0.995", "0.9949", "0.10", "0.6"]
        .map(|n| rounded(&number(n)));
    assert_eq!(shown, ["0", "1", "0.12", "0.13", "0.13", "0", "1", "0.99", "0.1", "0.6"]);
}
