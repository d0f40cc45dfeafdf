//! Tests with a local HTTP server that answers as the test says.
#![expect(clippy::unwrap_used, reason = "tests")]

mod hosted;
mod unclear;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use agentprocess::json::{self, Number, Object, Value};
use agentprocess::{Question, QuestionKind};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use quorate_adapters::evaluator::http::Http;
use quorate_adapters::evaluator::openai::OpenAi;
use quorate_adapters::http_client::client;
use quorate_env::evaluator::{Evaluated, EvaluatorRequest};
use quorate_proto::{Caller, CallerKind, EvaluatorAnswer};

use super::{Endpoint, Evaluator, Limits, Scripted};
use crate::api::Evaluate;

#[derive(Clone)]
enum Reply {
    Json(String),
    Status(u16),
    /// One byte every 20 ms.
    Drip,
    /// 10 MB.
    Large,
    /// No response.
    Hang,
}

struct Server {
    url: String,
    requests: Arc<Mutex<Vec<Value>>>,
}

impl Server {
    /// The last reply is repeated.
    async fn start(replies: Vec<Reply>) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (received, count) = (Arc::clone(&requests), Arc::new(AtomicUsize::new(0)));
        let router = Router::new().fallback(move |body: Bytes| {
            received.lock().unwrap().push(json::parse(&body, 100).unwrap());
            let number = count.fetch_add(1, Ordering::Relaxed);
            respond(replies[number.min(replies.len() - 1)].clone())
        });
        tokio::spawn(async { axum::serve(listener, router).await });
        Self { url, requests }
    }

    fn count(&self) -> usize {
        self.requests.lock().unwrap().len()
    }
}

async fn respond(reply: Reply) -> Response {
    match reply {
        Reply::Json(text) => text.into_response(),
        Reply::Status(status) => StatusCode::from_u16(status).unwrap().into_response(),
        Reply::Large => format!("{{\"model\":\"{}\"}}", "x".repeat(10_000_000)).into_response(),
        Reply::Drip => {
            let drip = futures_util::stream::unfold((), |()| async {
                tokio::time::sleep(Duration::from_millis(20)).await;
                Some((Ok::<_, std::io::Error>(Bytes::from_static(b" ")), ()))
            });
            Body::from_stream(drip).into_response()
        }
        Reply::Hang => std::future::pending().await,
    }
}

fn number(text: &str) -> Number {
    Number::parse(text).unwrap()
}

fn questions() -> Vec<Question> {
    let one_of =
        [("states", "It states it."), ("hedges", "It hedges.")].map(|(a, b)| (a.to_owned(), b.to_owned())).into();
    let levels = vec!["None.".to_owned(), "All.".to_owned()];
    let (pass, unsure) = (vec!["states".to_owned()], Vec::new());
    let kinds = [
        QuestionKind::YesNo { pass: None, fail: None },
        QuestionKind::Choice { one_of, pass, unsure, confidence: None },
        QuestionKind::Rubric { levels, pass: 1, confidence: None },
    ];
    kinds.map(|kind| Question { ask: "Right?".to_owned(), kind }).into()
}

fn request(summary: &str) -> EvaluatorRequest {
    let (mut json, mut submission) = (Object::new(), Object::new());
    submission.set("summary", summary);
    json.set("instructions", "Do it.").set("submission", submission);
    EvaluatorRequest { questions: questions(), json }
}

fn caller(org: &str) -> Caller {
    Caller::new(org, CallerKind::Agent, "a1")
}

fn evaluator(endpoint: impl Endpoint + 'static, timeout_ms: u64) -> Evaluator {
    Evaluator::new(Box::new(endpoint), Limits { timeout: Duration::from_millis(timeout_ms), concurrent_max: 8 })
}

async fn ask(evaluator: &Evaluator) -> Option<Evaluated> {
    evaluator.evaluate(&caller("demo"), &request("Done.")).await
}

const GOOD: &str = r#"{"model":"m","tokens":7,"answers":[{"probability":0.93},{"choice":"states","confidence":0.9},{"level":1,"confidence":1}]}"#;

fn expected() -> Vec<EvaluatorAnswer> {
    vec![
        EvaluatorAnswer::YesNo(number("0.93")),
        EvaluatorAnswer::Choice { name: "states".to_owned(), confidence: number("0.9") },
        EvaluatorAnswer::Rubric { level: 1, confidence: number("1") },
    ]
}

fn http(server: &Server) -> Http {
    Http::new(client(Duration::from_secs(10)).unwrap(), &server.url, Some("key".to_owned()))
}

#[tokio::test]
async fn an_http_evaluator_answers_even_if_its_first_try_fails() {
    for first in [Reply::Json(GOOD.to_owned()), Reply::Status(500), Reply::Json("nonsense".to_owned()), Reply::Large] {
        let server = Server::start(vec![first, Reply::Json(GOOD.to_owned())]).await;
        let evaluator = evaluator(http(&server), 20_000);
        let evaluated = ask(&evaluator).await.unwrap();
        assert_eq!((evaluated.model.as_str(), evaluated.tokens, evaluated.answers), ("m", 7, expected()));
    }
}

#[tokio::test]
async fn faults_of_an_evaluator_end_within_its_time_limit() {
    let json = |text: &str| Reply::Json(text.to_owned());
    let faults = [
        Reply::Hang,
        Reply::Drip,
        Reply::Large,
        Reply::Status(500),
        Reply::Status(302),
        json(""),
        json("[]"),
        json(r#"{"model":"m","answers":[]}"#),
        json(&GOOD.replace("0.93", "1.01")),
        json(&GOOD.replace("0.93", "\"yes\"")),
        json(&GOOD.replace("\"states\"", "\"other\"")),
        json(&GOOD.replace("\"level\":1", "\"level\":2")),
        json(&GOOD.replace("0.93", &format!("0.{}", "9".repeat(500)))),
    ];
    for fault in faults {
        let server = Server::start(vec![fault]).await;
        let (evaluator, start) = (evaluator(http(&server), 2000), Instant::now());
        assert_eq!(ask(&evaluator).await, None);
        assert!(start.elapsed() < Duration::from_secs(5), "{:?}", start.elapsed());
        assert_eq!(server.count(), 2, "two tries");
    }
    let refused = Http::new(client(Duration::from_secs(1)).unwrap(), "http://127.0.0.1:1", None);
    assert_eq!(ask(&evaluator(refused, 1000)).await, None);
}

#[tokio::test]
async fn slow_checks_of_one_organization_do_not_delay_others() {
    let server = Server::start(vec![Reply::Hang]).await;
    let evaluator = Arc::new(evaluator(http(&server), 1500));
    let blocked = (0..20).map(|_| {
        let evaluator = Arc::clone(&evaluator);
        tokio::spawn(async move { ask(&evaluator).await })
    });
    let blocked: Vec<_> = blocked.collect();
    while server.count() < 2 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    // A quarter of the permits for each member.
    let permit = evaluator.permits.acquire("other", "a1", 1);
    assert!(tokio::time::timeout(Duration::from_millis(500), permit).await.is_ok());
    assert_eq!(server.count(), 2);
    for check in blocked {
        assert_eq!(check.await.unwrap(), None);
    }
}

/// A chat completion whose first token has these alternatives.
fn completion(alternatives: &[(&str, f64)]) -> Reply {
    let top: Vec<String> = alternatives
        .iter()
        .map(|(token, p)| format!(r#"{{"token":"{token}","logprob":{},"bytes":null}}"#, p.ln()))
        .collect();
    let token = alternatives[0].0;
    Reply::Json(format!(
        r#"{{"id":"c","object":"chat.completion","model":"tiny-1","usage":{{"total_tokens":40}},"choices":[{{"index":0,
            "message":{{"role":"assistant","content":"{token}"}},"finish_reason":"length",
            "logprobs":{{"content":[{{"token":"{token}","logprob":0,"top_logprobs":[{}]}}]}}}}]}}"#,
        top.join(",")
    ))
}

/// A chat completion without log-probabilities.
fn said(text: &str) -> Reply {
    let content = Value::from(text);
    Reply::Json(format!(r#"{{"model":"tiny-1","choices":[{{"message":{{"role":"assistant","content":{content}}}}}]}}"#))
}

async fn ask_openai(server: &Server, kind: usize) -> Option<EvaluatorAnswer> {
    ask_question(server, questions().swap_remove(kind)).await
}

async fn ask_question(server: &Server, question: Question) -> Option<EvaluatorAnswer> {
    let client = client(Duration::from_secs(10)).unwrap();
    let endpoint = OpenAi::new(client, &format!("{}/v1/", server.url), "tiny".to_owned(), None);
    let request = EvaluatorRequest { questions: vec![question], ..request("Done.") };
    let evaluated = evaluator(endpoint, 2000).evaluate(&caller("demo"), &request).await?;
    assert_eq!(evaluated.model, "tiny-1");
    evaluated.answers.into_iter().next()
}

#[tokio::test]
async fn log_probabilities_become_confidences() {
    let answers = [
        (0, vec![(" Yes", 0.5), ("yes", 0.1), ("no", 0.2), ("maybe", 0.2)], EvaluatorAnswer::YesNo(number("0.6"))),
        (0, vec![("No", 0.9), ("yes", 0.1)], EvaluatorAnswer::YesNo(number("0.1"))),
        (
            1,
            vec![("B", 0.6), ("A", 0.2)],
            EvaluatorAnswer::Choice { name: "hedges".to_owned(), confidence: number("0.6") },
        ),
        (2, vec![("1", 0.8)], EvaluatorAnswer::Rubric { level: 1, confidence: number("0.8") }),
        (0, vec![("no", 0.8), ("**", 0.2)], EvaluatorAnswer::YesNo(number("0"))),
        (0, vec![("no", 1.0), ("yes", 1.0)], EvaluatorAnswer::YesNo(number("0.5"))),
    ];
    for (kind, alternatives, expected) in answers {
        let server = Server::start(vec![completion(&alternatives)]).await;
        assert_eq!(ask_openai(&server, kind).await, Some(expected));
        let sent = server.requests.lock().unwrap()[0].to_string();
        assert!(sent.contains(r#""logprobs":true"#) && sent.contains("Do it.") && sent.contains("Right?"), "{sent}");
    }
}

#[tokio::test]
async fn without_log_probabilities_the_model_answers_with_json() {
    let answers = [
        (0, r#"{"answer": "no", "confidence": 0.9}"#, Some(EvaluatorAnswer::YesNo(number("0.1")))),
        (1, "```json\n{\"answer\": \"A\", \"confidence\": 1}\n```", {
            Some(EvaluatorAnswer::Choice { name: "states".to_owned(), confidence: number("1") })
        }),
        (
            2,
            r#"{"answer": "0", "confidence": 0.25}"#,
            Some(EvaluatorAnswer::Rubric { level: 0, confidence: number("0.25") }),
        ),
        (2, r#"{"answer": "7", "confidence": 0.25}"#, None),
        (0, r#"{"answer": "no", "confidence": 7}"#, None),
        (0, "}{", None),
        (0, "I cannot say.", None),
    ];
    for (kind, text, expected) in answers {
        let server = Server::start(vec![said("yes"), said(text)]).await;
        assert_eq!(ask_openai(&server, kind).await, expected, "{text}");
    }
}

#[tokio::test]
async fn a_chat_endpoint_that_talks_nonsense_or_is_slow_gives_no_answer() {
    for fault in
        [Reply::Json("{}".to_owned()), Reply::Json("x".to_owned()), Reply::Drip, Reply::Large, Reply::Status(429)]
    {
        let server = Server::start(vec![fault]).await;
        assert_eq!(ask_openai(&server, 0).await, None);
    }
}

#[tokio::test]
async fn the_script_answers_as_the_summary_says() {
    let evaluator = evaluator(Scripted, 1000);
    let mut answers = Vec::new();
    for summary in ["Done.", "Done. [fail]", "Done. [unsure]"] {
        let evaluated = evaluator.evaluate(&caller("demo"), &request(summary)).await.unwrap();
        answers.push(evaluated.answers);
    }
    let choice =
        |name: &str, confidence| EvaluatorAnswer::Choice { name: name.to_owned(), confidence: number(confidence) };
    let level = |level, confidence| EvaluatorAnswer::Rubric { level, confidence: number(confidence) };
    let yes_no = |probability| EvaluatorAnswer::YesNo(number(probability));
    assert_eq!(answers[0], [yes_no("1"), choice("states", "1"), level(1, "1")]);
    assert_eq!(answers[1], [yes_no("0"), choice("hedges", "1"), level(0, "1")]);
    assert_eq!(answers[2], [yes_no("0"), choice("states", "0"), level(1, "0")]);
}

/// The model of `tests/system/services/openai-proof` answers `yes` or `no` to everything, and prefers `yes`.
#[tokio::test]
#[ignore = "make check NAME=openai-evaluator starts the server"]
async fn a_real_server_answers_with_log_probabilities() {
    let url = std::env::var("QUORATE_OPENAI_URL").unwrap();
    let openai = OpenAi::new(client(Duration::from_secs(10)).unwrap(), &url, "tiny".to_owned(), None);
    let evaluator = evaluator(openai, 20_000);
    let yes_no = EvaluatorRequest { questions: questions()[..1].to_vec(), ..request("Done.") };
    let evaluated = evaluator.evaluate(&caller("demo"), &yes_no).await.unwrap();
    assert_eq!((evaluated.model.as_str(), evaluated.answers), ("tiny", vec![EvaluatorAnswer::YesNo(number("0.7311"))]));
    assert!(evaluated.tokens > 0);
    assert_eq!(ask(&evaluator).await, None, "yes is no answer to a choice or a rubric");
}
