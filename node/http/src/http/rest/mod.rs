//! `/api/v1`: the tools that other systems need, as plain HTTP (`docs/reference/http.md`).
//!
//! A route turns its request into the arguments of a tool, and the envelope into a status and a body. Bodies stay text until the
//! tool parses them, so numbers keep their digits.

mod client;
mod document;
mod failure;
mod form;

use std::sync::Arc;

use agentprocess::json::{self, Object, Value};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{StatusCode, header};
use axum::response::Response;
use axum::routing::{any, get, post};
use quorate_model::view::RunView;
use quorate_proto::{Caller, Code, Refusal};
use quorate_service::api::envelope::{self, Envelope, invalid, retry};
use quorate_service::api::{Api, DEPTH_MAX, EventByKey, ToolId};
use quorate_views::encoding::decode;
use serde::de::IgnoredAny;

use super::upload::{Upload, is_multipart};

use client::Client;
pub(super) use document::openapi;
use failure::Failure;
pub(crate) use failure::status_of;

/// [`super::public`] adds the authentication and the limits.
pub fn routes(api: Arc<Api>) -> Router {
    let unknown = || async { Failure::from(Refusal::new(Code::NotFound, "No such route. See /api/v1/openapi.json.")) };
    Router::new()
        .route("/api/v1/processes/{process}/runs", post(start_run))
        .route("/api/v1/processes/{process}/keys/{key}", get(get_run_by_key))
        .route("/api/v1/processes/{process}/keys/{key}/events/{event}", post(send_event_by_key))
        .route("/api/v1/runs", get(list_runs))
        .route("/api/v1/runs/{run}", get(get_run))
        .route("/api/v1/runs/{run}/input-files", get(input_files))
        .route("/api/v1/runs/{run}/events/{event}", post(send_event))
        .route("/api/v1/files", post(upload))
        .route("/api/v1/work/take", post(|client, body| work(ToolId::Take, client, body)))
        .route("/api/v1/work/renew", post(|client, body| work(ToolId::Renew, client, body)))
        .route("/api/v1/work/give-back", post(|client, body| work(ToolId::GiveBack, client, body)))
        .route("/api/v1/work/submit", post(|client, body| work(ToolId::SubmitAndTake, client, body)))
        .route("/api/v1/work/escalate", post(|client, body| work(ToolId::Escalate, client, body)))
        .method_not_allowed_fallback(|| async {
            Failure::http(StatusCode::METHOD_NOT_ALLOWED, "This route takes another method. See the header Allow.")
        })
        .route("/api/v1/{*unknown}", any(unknown))
        .with_state(api)
}

async fn start_run(mut client: Client, body: Body) -> Result<Response, Failure> {
    let mut arguments = client.query(&["version", "mode"])?;
    let request = client.request_id()?;
    let body = client.read(body, ToolId::StartRun).await?;
    arguments.set("process", client.path("process")).set("requestId", request.as_str());
    let inputs = if is_multipart(&client.headers) {
        let version = arguments.get("version").and_then(Value::as_u64).and_then(|number| number.try_into().ok());
        form::inputs(&client, version, &request, body).await?.into()
    } else {
        body
    };
    let arguments = with_object(&arguments, "inputs", &inputs)?;
    drop(inputs);
    client.answer(StatusCode::CREATED, ToolId::StartRun, arguments).await
}

/// A call of the agent's loop. The body has the arguments of its tool, except for the request id.
async fn work(tool: ToolId, mut client: Client, body: Body) -> Result<Response, Failure> {
    client.query(&[])?;
    let request = Value::from(client.request_id()?);
    let body = object_text("body", &client.read(body, tool).await?)?;
    let fields = body.trim_start()[1..].trim_start();
    let arguments = format!(r#"{{"requestId":{request}{}{fields}"#, if fields.starts_with('}') { "" } else { "," });
    drop(body);
    client.answer(StatusCode::OK, tool, arguments).await
}

async fn get_run(client: Client) -> Result<Response, Failure> {
    let mut arguments = client.query(&[])?;
    arguments.set("runId", client.path("run"));
    client.answer(StatusCode::OK, ToolId::GetRun, arguments.to_string()).await
}

async fn list_runs(client: Client) -> Result<Response, Failure> {
    let mut arguments = client.query(&["process", "state", "inputs", "limit", "cursor"])?;
    let arguments = match arguments.remove("inputs").as_ref().and_then(Value::as_str) {
        Some(inputs) => with_object(&arguments, "inputs", inputs.as_bytes())?,
        None => arguments.to_string(),
    };
    client.answer(StatusCode::OK, ToolId::ListRuns, arguments).await
}

async fn send_event(mut client: Client, body: Body) -> Result<Response, Failure> {
    let mut arguments = client.query(&[])?;
    arguments.set("runId", client.path("run")).set("name", client.path("event")).set("requestId", client.request_id()?);
    let body = client.read(body, ToolId::SendEvent).await?;
    let arguments = if body.is_empty() { arguments.to_string() } else { with_object(&arguments, "data", &body)? };
    drop(body);
    client.answer(StatusCode::OK, ToolId::SendEvent, arguments).await
}

async fn upload(mut client: Client, body: Body) -> Result<Response, Failure> {
    let query = client.query(&["name"])?;
    let name = query.get("name").and_then(Value::as_str);
    let request = client.request_id()?;
    let body = client.read(body, ToolId::Upload).await?;
    let arguments = if is_multipart(&client.headers) {
        let parts = form::parts(&client.headers, body).await?;
        let file = parts.first().filter(|_| parts.len() == 1).and_then(form::Part::file);
        let file = file.ok_or_else(|| Failure::issue("body: send one file, such as curl -F file=@invoice.pdf"))?;
        Upload { name: name.unwrap_or(file.name), ..file }.arguments(&request)
    } else {
        let name =
            name.ok_or_else(|| Failure::issue("name: missing; add one to the URL, such as ?name=invoice.pdf"))?;
        let stated = client.headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
        // curl states this type unless it is told another one.
        let content_type = stated.filter(|kind| *kind != "application/x-www-form-urlencoded").unwrap_or(form::ANY_TYPE);
        let content = body;
        Upload { name, content_type, content: &content }.arguments(&request)
    };
    client.answer(StatusCode::CREATED, ToolId::Upload, arguments).await
}

async fn input_files(client: Client) -> Result<Response, Failure> {
    client.query(&[])?;
    let run = client.path("run");
    let work = move |api: Arc<Api>, caller: Arc<Caller>, _| async move {
        let view = read_run(&api, &caller, &run).await?;
        let view: RunView = serde_json::from_str(view.data()).map_err(|_| unexpected())?;
        let files = serde_json::to_vec(&api.input_files(&caller, &view).await?).map_err(|_| unexpected())?;
        Ok(envelope::ok(&json::parse(&files, DEPTH_MAX).map_err(|_| unexpected())?))
    };
    client.answer_with(StatusCode::OK, ToolId::GetRun, Bytes::new(), work).await
}

async fn get_run_by_key(client: Client) -> Result<Response, Failure> {
    let test = is_test(&client)?;
    let process = client.path("process");
    let key = client.path("key");
    let work = move |api: Arc<Api>, caller: Arc<Caller>, _| async move {
        let run = api.run_by_key(&caller, &process, &key, test).await?;
        read_run(&api, &caller, &run.to_string()).await
    };
    client.answer_with(StatusCode::OK, ToolId::GetRun, Bytes::new(), work).await
}

async fn send_event_by_key(mut client: Client, body: Body) -> Result<Response, Failure> {
    let mut event = EventByKey {
        process: client.path("process"),
        key: client.path("key"),
        test: is_test(&client)?,
        name: client.path("event"),
        data: None,
        request: client.request_id()?,
    };
    let body = client.read(body, ToolId::SendEvent).await?;
    client.check_length(json::measure(&body).compact)?;
    let work = move |api: Arc<Api>, caller: Arc<Caller>, body: Bytes| async move {
        if !body.is_empty() {
            let data = json::parse(object_text("data", &body)?.as_bytes(), DEPTH_MAX - 1);
            if let Value::Object(data) = data.map_err(|error| invalid(vec![format!("data: {}", error.message)]))? {
                event.data = Some(data);
            }
        }
        Ok(envelope::ok(&api.send_event_by_key(&caller, event).await?))
    };
    client.answer_with(StatusCode::OK, ToolId::SendEvent, body, work).await
}

fn is_test(client: &Client) -> Result<bool, Failure> {
    match client.query(&["mode"])?.get("mode").and_then(Value::as_str) {
        None | Some("live") => Ok(false),
        Some("test") => Ok(true),
        Some(_) => Err(Failure::issue("mode: expected one of live, test")),
    }
}

async fn read_run(api: &Api, caller: &Caller, run: &str) -> Result<Envelope, Refusal> {
    let arguments = format!(r#"{{"runId":{}}}"#, Value::from(run));
    let answer = api.call(caller, "get_run", arguments).await.ok_or_else(unexpected)?;
    answer.error_code.and_then(|_| answer.refusal()).map_or(Ok(answer), Err)
}

fn unexpected() -> Refusal {
    retry("unexpected answer of the shard")
}

/// The text of the arguments, with one more whose JSON the client has sent.
fn with_object(arguments: &Object, name: &str, sent: &[u8]) -> Result<String, Refusal> {
    let others = arguments.to_string();
    let comma = if arguments.is_empty() { "" } else { "," };
    Ok(format!(r#"{{"{name}":{}{comma}{}"#, object_text(name, sent)?, &others[1..]))
}

/// Checks that the text is exactly one JSON object, so that it cannot add other arguments. An empty text is an empty object.
fn object_text(name: &str, sent: &[u8]) -> Result<String, Refusal> {
    let issue = |why: &str| invalid(vec![format!(r#"{name}: {why}; send a JSON object, such as {{"amount": 12}}"#)]);
    let text = decode(sent, None).map_err(|error| invalid(vec![format!("{name}: {error}")]))?;
    if text.trim().is_empty() {
        return Ok("{}".to_owned());
    }
    serde_json::from_str::<IgnoredAny>(&text).map_err(|error| issue(&error.to_string()))?;
    if text.trim_start().starts_with('{') { Ok(text) } else { Err(issue("expected object")) }
}
