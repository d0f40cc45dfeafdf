//! Stand-ins for hosted models, which refuse some parameters or reason before they answer.

use axum::http::{HeaderMap, Uri};
use futures_util::future::BoxFuture;
use serde_json::json;

use super::*;
use crate::api::tests::logs::log_of;
use crate::evaluator::EvaluatorError;

const NO: &str = r#"{"answer": "no", "confidence": 1}"#;

type Requests = Arc<Mutex<Vec<serde_json::Value>>>;

/// An Azure deployment. `refuse` returns why it does not accept a request. It says yes by a label, and no in JSON.
async fn deployment(refuse: fn(&serde_json::Value) -> Option<&'static str>) -> (OpenAi, Requests) {
    let requests = Requests::default();
    let seen = Arc::clone(&requests);
    let router = Router::new().fallback(move |uri: Uri, headers: HeaderMap, body: String| {
        assert_eq!(uri, "/deployments/d/chat/completions?api-version=1");
        assert_eq!(headers["api-key"], "model-key");
        let request: serde_json::Value = serde_json::from_str(&body).unwrap();
        let refusal = refuse(&request);
        let reply = if request["logprobs"] == true { completion(&[("yes", 1.0)]) } else { said(NO) };
        seen.lock().unwrap().push(request);
        async move {
            let Some(message) = refusal else { return respond(reply).await };
            (StatusCode::BAD_REQUEST, json!({ "error": { "message": message } }).to_string()).into_response()
        }
    });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/deployments/d/?api-version=1", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, router).await });
    let client = client(Duration::from_secs(10)).unwrap();
    (OpenAi::new(client, &url, "m".to_owned(), Some("model-key".to_owned())), requests)
}

/// The probability of yes, and the requests that it took.
async fn ask_once(openai: &OpenAi, requests: &Requests) -> (Result<EvaluatorAnswer, String>, Vec<serde_json::Value>) {
    let yes_no = EvaluatorRequest { questions: questions()[..1].to_vec(), ..request("Done.") };
    let answer = openai.ask(&yes_no).await.map(|evaluated| evaluated.answers[0].clone());
    (answer.map_err(|error| error.to_string()), std::mem::take(&mut *requests.lock().unwrap()))
}

#[tokio::test]
async fn a_reasoning_model_gets_only_the_parameters_that_it_accepts() {
    let (openai, requests) = deployment(|request| {
        let refusals = [
            ("max_tokens", "'max_tokens' is not supported; use 'max_completion_tokens'"),
            ("temperature", "'temperature' does not support 0"),
            ("logprobs", "'logprobs' is not supported"),
        ];
        refusals.into_iter().find(|refusal| request.get(refusal.0).is_some()).map(|refusal| refusal.1)
    })
    .await;
    let openai = openai.with_reasoning_effort(Some("low".to_owned()));
    assert_eq!(ask_once(&openai, &requests).await.0, Ok(EvaluatorAnswer::YesNo(number("0"))));
    let (answer, sent) = ask_once(&openai, &requests).await;
    assert_eq!((answer, sent.len()), (Ok(EvaluatorAnswer::YesNo(number("0"))), 1), "refusals are remembered");
    assert_eq!((&sent[0]["max_completion_tokens"], &sent[0]["reasoning_effort"]), (&json!(4096), &json!("low")));
}

#[tokio::test]
async fn fewer_alternatives_still_give_probabilities() {
    let (openai, requests) =
        deployment(|request| (request["top_logprobs"] == 20).then_some("'top_logprobs' must be at most 5")).await;
    for count in [2, 1] {
        let (answer, sent) = ask_once(&openai, &requests).await;
        assert_eq!((answer, sent.len()), (Ok(EvaluatorAnswer::YesNo(number("1"))), count));
    }
}

#[tokio::test]
async fn refused_material_has_its_reason_and_changes_no_later_check() {
    let (openai, requests) = deployment(|_| Some("max_tokens and the prompt are too long for model-key")).await;
    for _ in 0..2 {
        let (answer, sent) = ask_once(&openai, &requests).await;
        assert_eq!(answer.unwrap_err(), "status 400 Bad Request: max_tokens and the prompt are too long for ***");
        assert_eq!((sent.len(), &sent[0]["max_tokens"], &sent[0]["top_logprobs"]), (5, &json!(1), &json!(20)));
    }
}

#[tokio::test]
async fn the_first_token_of_reasoning_is_no_answer() {
    let Reply::Json(yes) = completion(&[("Yes", 1.0)]) else { panic!("not JSON") };
    let thinking = yes.replace(r#""content":"Yes""#, r#""content":null,"reasoning_content":"Yes""#);
    let server = Server::start(vec![Reply::Json(thinking), said(NO)]).await;
    assert_eq!(ask_openai(&server, 0).await, Some(EvaluatorAnswer::YesNo(number("0"))));
}

#[tokio::test]
async fn an_answer_in_a_list_of_parts_is_read() {
    let parts = json!([{ "type": "thinking", "thinking": [] }, { "type": "text", "text": NO }]);
    let reply =
        || Reply::Json(json!({ "model": "tiny-1", "choices": [{ "message": { "content": parts } }] }).to_string());
    let server = Server::start(vec![reply(), reply()]).await;
    assert_eq!(ask_openai(&server, 0).await, Some(EvaluatorAnswer::YesNo(number("0"))));
}

struct Slow(Duration);

impl Endpoint for Slow {
    fn ask<'a>(&'a self, request: &'a EvaluatorRequest) -> BoxFuture<'a, Result<Evaluated, EvaluatorError>> {
        Box::pin(async move {
            tokio::time::sleep(self.0).await;
            Scripted.ask(request).await
        })
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_model_can_use_the_whole_time_limit() {
    for (seconds, answers, errors) in [(19, true, 0), (21, false, 1)] {
        let evaluator = evaluator(Slow(Duration::from_secs(seconds)), 20_000);
        assert_eq!((ask(&evaluator).await.is_some(), evaluator.metrics.errors.get()), (answers, errors));
    }
}

#[tokio::test]
async fn an_error_that_quotes_the_material_stays_out_of_the_log() {
    let (openai, _) = deployment(|_| Some("Invalid input: Canary earns 90,000")).await;
    let log = log_of(async { assert!(ask(&evaluator(openai, 60_000)).await.is_none()) }).await;
    assert!(log.contains("status 400") && !log.contains("Canary"), "{log}");
}
