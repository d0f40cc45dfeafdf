//! Turns what was posted into a call of `decide`. Uploads the files of the form first.

use std::sync::Arc;

use agentprocess::IssueList;
use agentprocess::json::{Object, Value};
use axum::body::Body;
use axum::extract::{DefaultBodyLimit, Form, FromRequest as _, Multipart, Request};
use axum::http::StatusCode;
use quorate_http::http::body::{BodyReader, RequestBody};
use quorate_http::http::upload::{Upload, encoded_file_name, is_multipart};
use quorate_model::admin::{ErrorDetails, ExecutedByHandRequest, SkipActionRequest};
use quorate_model::view::AsView;
use quorate_proto::released_texts::EVIDENCE_ISSUE;
use quorate_proto::{Caller, RunId};
use serde::de::IgnoredAny;
use serde_json::json;

use super::amend::{self, TICKED};
use super::approval::informed_caller;
use super::ballot::{EXECUTED_BY_HAND, ROUTE, SKIPPED};
use crate::Web;
use crate::error::PageError;
use crate::form::{self, FormData};
use crate::item::decided::CORRECTED;
use crate::item::run::{Item, Run};
use crate::time::Clock;
use crate::visitor::Visitor;

/// Reads a form, and stores its files with the tool `upload`. Returns the issues of files that were refused.
///
/// The memory for the whole form is reserved first, as for a call of `upload` over MCP.
pub(crate) async fn receive(
    web: &Web,
    caller: &Caller,
    run: &str,
    bodies: &BodyReader,
    request: Request,
) -> Result<(FormData, Vec<String>), PageError> {
    let (parts, body) = request.into_parts();
    let (body, _permit) = match bodies.read(body, caller).await {
        Ok(RequestBody::Complete(body, permit)) => (body, permit),
        Ok(RequestBody::WithoutArguments(_) | RequestBody::TooLarge) => {
            let max = bodies.bytes_max / 4 * 3 / 1_000_000;
            return Err(refused(&format!(
                "The files of a form may have {max} MB together. Go back: your answers are still there."
            )));
        }
        Err(StatusCode::SERVICE_UNAVAILABLE) => return Err(busy()),
        Err(_) => return Err(refused("The form did not arrive completely. Go back and send it again.")),
    };
    let is_multipart = is_multipart(&parts.headers);
    let mut request = Request::from_parts(parts, Body::from(body));
    // The reader has checked the size.
    DefaultBodyLimit::disable().apply(&mut request);
    if !is_multipart {
        let form = Form::<Vec<(String, String)>>::from_request(request, &()).await;
        let Form(pairs) = form.map_err(|_| refused("This is not a form."))?;
        return Ok((pairs.into_iter().collect(), Vec::new()));
    }
    let mut fields = Multipart::from_request(request, &()).await.map_err(|_| refused("This is not a form."))?;
    let (mut posted, mut issues) = (FormData::default(), Vec::new());
    while let Some(field) = fields.next_field().await.map_err(|_| refused("The form is damaged."))? {
        let name = field.name().unwrap_or_default().to_owned();
        let file = encoded_file_name(field.headers()).or_else(|| field.file_name().map(str::to_owned));
        let content_type = field.content_type().unwrap_or("application/octet-stream").to_owned();
        let content = field.bytes().await.map_err(|_| refused("The form is damaged."))?;
        let Some(file) = file else {
            posted.add(name, String::from_utf8_lossy(&content).into_owned());
            continue;
        };
        // Browsers send this if no file was chosen.
        if file.is_empty() && content.is_empty() {
            continue;
        }
        let arguments = upload(run, posted.one("request").unwrap_or_default(), &file, &content_type, &content);
        drop(content);
        let _running = bodies.memory.start_call(caller).await.map_err(|_| busy())?;
        let _memory = bodies.memory.reserve_call(caller, arguments.as_bytes()).await.map_err(|_| busy())?;
        // The start form has a control for each input file.
        let input = name.strip_prefix("field.");
        match web
            .call_with_text::<AsView<quorate_views::server::Upload>>(caller, "upload", arguments.into_bytes())
            .await
        {
            Ok(AsView(stored)) if input.is_some() => posted.set(name, stored.id),
            Ok(AsView(stored)) => posted.add("uploaded".to_owned(), stored.id),
            Err(PageError::Refused(error)) if error.code != "retry" => {
                let why = if error.issues.is_empty() { vec![error.message] } else { error.issues };
                let place =
                    input.map_or_else(|| format!("{EVIDENCE_ISSUE}{file}"), |input| format!("inputs.{input}: {file}"));
                issues.extend(why.iter().map(|why| format!("{place}: {}", why.trim_start_matches("contentBase64: "))));
            }
            Err(error) => return Err(error),
        }
    }
    Ok((posted, issues))
}

/// The arguments as text. The request id depends on the file, so that sending a form twice stores its files once. It starts with
/// the id of the run, if that is valid, so that the file goes to the run's shard.
fn upload(run: &str, request: &str, name: &str, content_type: &str, content: &[u8]) -> String {
    let file = Upload { name, content_type, content };
    let prefix = run.parse::<RunId>().map_or_default(|run| format!("{run}:"));
    file.arguments(&(prefix + &file.request_id(request)))
}

/// The answer that a choice stands for. `None` if nothing was chosen.
pub(super) fn decision(posted: &FormData) -> Option<&str> {
    if amend::correction(posted).is_some() {
        return Some(CORRECTED);
    }
    let chosen = posted.filled("decision")?;
    if chosen == TICKED {
        return Some("approved");
    }
    let completes = matches!(chosen, "accepted" | "corrected") || chosen.starts_with(ROUTE);
    Some(if completes { "completed" } else { chosen })
}

pub(super) fn is_refusal(posted: &FormData) -> bool {
    matches!(decision(posted), Some("rejected" | "failed"))
}

/// The page of actions has a field of its own for the note of a refusal.
pub(super) fn note(posted: &FormData) -> Option<&str> {
    posted.filled("why").filter(|_| is_refusal(posted)).or(posted.filled("note"))
}

/// Warns of addresses in the result that the server has never seen. The tool is not called then, so the other issues of the
/// result come along.
pub(super) async fn warnings(
    web: &Web,
    visitor: &Visitor,
    (run, item): (&Run, &Item),
    posted: &mut FormData,
) -> Result<Vec<String>, PageError> {
    let has_result = decision(posted) == Some("completed") && posted.one("decision") != Some("accepted");
    let Some(work) = run.step(item).work().filter(|_| has_result) else { return Ok(Vec::new()) };
    let warnings = form::warn_of_strangers(web, visitor, ("output", &item.view.output()), posted).await?;
    let mut issues = IssueList::default();
    if !warnings.is_empty() {
        work.output.validate("output", &form::read(&item.view.output(), posted, &visitor.clock), &mut issues);
    }
    Ok([issues.into_vec(), warnings].concat())
}

pub(super) async fn decide(
    web: &Web,
    visitor: &Visitor,
    run: &str,
    item: &Item,
    posted: &FormData,
) -> Result<(), PageError> {
    let field = |name| posted.one(name).unwrap_or_default().replace("\r\n", "\n");
    let (item_id, form) = (item.view.id.clone(), posted.one("request").unwrap_or_default());
    if decision(posted) == Some(SKIPPED) {
        let (human, request) =
            (visitor.human()?, SkipActionRequest { snapshot: field("snapshot"), note: field("note") });
        let change = visitor.form_change(form, json!(["skip_action", item_id, request]));
        let skip =
            web.change(change, async move |operations, id| operations.skip_action(&human, id, &item_id, request).await);
        return skip.await.map(drop);
    }
    if decision(posted) == Some(EXECUTED_BY_HAND) {
        let (human, request) =
            (visitor.human()?, ExecutedByHandRequest { snapshot: field("snapshot"), reference: field("note") });
        let change = visitor.form_change(form, json!(["record_made_by_hand", item_id, request]));
        let record = web.change(change, async move |operations, id| {
            operations.record_executed_by_hand(&human, id, &item_id, request).await
        });
        return record.await.map(drop);
    }
    if decision(posted) == Some(CORRECTED) {
        return amend::correct(web, visitor, &item_id, posted).await;
    }
    if decision(posted) == Some("approved") && amend::has_ticks(posted) {
        let left_out = amend::left_out(web, visitor, &item_id, posted).await?;
        if !left_out.is_empty() {
            return amend::approve_some(web, visitor, &item_id, posted, left_out).await;
        }
    }
    let informed = informed_caller(&visitor.caller, posted);
    let arguments = arguments(run, item, posted, &visitor.clock);
    web.call::<IgnoredAny>(informed.as_ref().unwrap_or(&visitor.caller), "decide", &arguments).await.map(drop)
}

/// The arguments of the tool `decide`.
fn arguments(run: &str, item: &Item, posted: &FormData, clock: &Clock) -> Object {
    let (mut arguments, chosen) = (Object::new(), posted.one("decision").unwrap_or_default());
    arguments.set("runId", run).set("workItemId", item.view.id.as_str());
    arguments.set("snapshot", posted.one("snapshot").unwrap_or_default());
    arguments.set("decision", decision(posted).unwrap_or_default());
    arguments.set("requestId", posted.filled("request").map_or_default(|id| format!("{run}:{id}")));
    if decision(posted) != Some("completed") {
        set_if_filled(&mut arguments, "note", note(posted));
        return arguments;
    }
    // Without an output, the tool takes the submitted work.
    if chosen == "accepted" {
        return arguments;
    }
    arguments.set("output", form::read(&item.view.output(), posted, clock));
    arguments.set("evidence", evidence(posted));
    set_if_filled(&mut arguments, "summary", posted.filled("summary"));
    if item.view.next.is_some() {
        set_if_filled(&mut arguments, "next", chosen.strip_prefix(ROUTE).or(posted.filled("next")));
        set_if_filled(&mut arguments, "reason", posted.filled("reason"));
    }
    arguments
}

fn set_if_filled(arguments: &mut Object, name: &str, text: Option<&str>) {
    if let Some(text) = text {
        arguments.set(name, text.replace("\r\n", "\n"));
    }
}

fn evidence(posted: &FormData) -> Vec<Value> {
    let item = |kind: &str, reference: &str| {
        let mut item = Object::new();
        item.set("kind", kind).set("ref", reference);
        Value::from(item)
    };
    let links =
        posted.all("links").iter().flat_map(|links| links.lines()).map(str::trim).filter(|link| !link.is_empty());
    let files = posted.all("uploaded").iter().filter(|file| !file.is_empty());
    files.map(|file| item("file", file)).chain(links.map(|link| item("link", link))).collect()
}

fn refused(message: &str) -> PageError {
    PageError::Refused(ErrorDetails { code: "invalid".to_owned(), message: message.to_owned(), issues: Vec::new() })
}

fn busy() -> PageError {
    let message = "This node has no free memory for files now. Go back and send the form again.".to_owned();
    PageError::Refused(ErrorDetails { code: "retry".to_owned(), message, issues: Vec::new() })
}

/// The extractor through which handlers get the body reader.
pub(super) type Bodies = axum::Extension<Arc<BodyReader>>;

#[cfg(test)]
mod tests {
    use super::upload;

    #[test]
    fn the_request_id_of_a_file_starts_with_its_run() {
        let arguments = |run| upload(run, "r", "a.txt", "text/plain", b"a");
        assert!(arguments("r_0004ech4d6wgfxchejwg").contains(r#""requestId":"r_0004ech4d6wgfxchejwg:"#));
        assert_eq!(arguments(r#"no "run""#), arguments(""));
    }
}
